//! Golden files, in which every change of the interface shows as a diff.
//!
//! `UPDATE_GOLDENFILES=1 cargo test -p nexus-contract` writes them again.

use std::collections::BTreeSet;
use std::path::PathBuf;

use nexus_contract::catalog::{self, ToolSet};
use nexus_contract::{CONTRACT_VERSION, ErrorCode};
use serde_json::{Map, Value, json};

/// The maximum size of the response to `tools/list` with all tools.
const ALL_BYTES_MAX: usize = 30_500;
/// The maximum size with the set `core`, in which every parameter is described.
const CORE_BYTES_MAX: usize = 12_500;

fn golden(name: &str, value: &Value) {
    let package = std::env::var_os("CARGO_MANIFEST_DIR").unwrap();
    let path = PathBuf::from(package).join("golden").join(name);
    let text = serde_json::to_string_pretty(&sorted(value)).unwrap() + "\n";
    if std::env::var_os("UPDATE_GOLDENFILES").is_some() {
        std::fs::write(&path, &text).unwrap();
    }
    let stored = std::fs::read_to_string(&path).unwrap_or_default();
    assert_eq!(
        stored,
        text,
        "{} is out of date; run UPDATE_GOLDENFILES=1 cargo test -p nexus-contract and review the \
         diff",
        path.display()
    );
}

/// Sorts the keys, so that the files do not depend on how other crates configure `serde_json`.
fn sorted(value: &Value) -> Value {
    match value {
        Value::Object(fields) => {
            let mut keys: Vec<&String> = fields.keys().collect();
            keys.sort();
            let mut out = Map::new();
            for key in keys {
                out.insert(key.clone(), sorted(&fields[key]));
            }
            Value::Object(out)
        }
        Value::Array(items) => items.iter().map(sorted).collect(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => value.clone(),
    }
}

#[test]
fn tools_are_as_recorded() {
    golden("tools.json", &json!({"contractVersion": CONTRACT_VERSION, "tools": catalog::listed()}));
}

/// Covers what clients see of every tool, and what is checked.
#[test]
fn the_contract_is_as_recorded() {
    let tools: Vec<Value> = catalog::all()
        .iter()
        .map(|tool| {
            json!({
                "listed": tool.listed(),
                "arguments": tool.input_schema,
                "result": *tool.output_schema,
            })
        })
        .collect();
    golden("contract.json", &json!({"contractVersion": CONTRACT_VERSION, "tools": tools}));
}

#[test]
fn errors_are_as_recorded() {
    let errors: Vec<Value> = ErrorCode::ALL
        .iter()
        .map(|code| {
            json!({
                "code": code.as_str(),
                "status": code.status(),
                "mayPass": code.is_retryable(),
                "advice": code.advice(),
            })
        })
        .collect();
    golden("errors.json", &json!({ "errors": errors }));
}

#[test]
fn every_code_has_one_name_everywhere() {
    let mut seen = BTreeSet::new();
    for code in ErrorCode::ALL {
        assert_eq!(serde_json::to_value(code).unwrap(), json!(code.as_str()));
        assert_eq!(serde_json::from_value::<ErrorCode>(json!(code.as_str())).unwrap(), *code);
        assert!(seen.insert(code.as_str()), "{code} is listed twice");
    }
    assert_eq!(seen.len(), 26, "a code that is not in ALL is not in the golden file");
    assert_eq!(serde_json::from_value::<ErrorCode>(json!("brand_new")).unwrap(), ErrorCode::Other);
}

/// All tools: name, title, the hints for read-only, destructive and idempotent, and whether the
/// result's schema is listed.
const TABLE: [(&str, &str, [bool; 3], bool); 46] = {
    const READS: [bool; 3] = [true, false, true];
    const ADDS: [bool; 3] = [false, false, false];
    const ADDS_ONCE: [bool; 3] = [false, false, true];
    const REPLACES: [bool; 3] = [false, true, false];
    const REPLACES_ONCE: [bool; 3] = [false, true, true];
    [
        ("peers", "Peers", READS, true),
        ("set_profile", "Set Profile", REPLACES_ONCE, true),
        ("send", "Send Direct Message", ADDS, false),
        ("read", "Read Direct Messages", ADDS, true),
        ("reply", "Reply", ADDS, false),
        ("broadcast", "Broadcast", ADDS, false),
        ("listen", "Listen", REPLACES_ONCE, false),
        ("send_message", "Post Message", ADDS, false),
        ("read_messages", "Read Messages", ADDS, true),
        ("list_meetings", "List Meetings", READS, true),
        ("start_meeting", "Start Meeting", ADDS, false),
        ("end_meeting", "End Meeting", REPLACES_ONCE, false),
        ("archive_meeting", "Archive Meeting", REPLACES_ONCE, false),
        ("reopen_meeting", "Reopen Meeting", REPLACES, false),
        ("join_meeting", "Join Meeting", ADDS_ONCE, false),
        ("leave_meeting", "Leave Meeting", REPLACES, false),
        ("stance", "Stance", ADDS, true),
        ("invite_to_meeting", "Invite", ADDS, false),
        ("create_task", "Create Task", ADDS, false),
        ("get_task", "Get Task", READS, true),
        ("list_tasks", "List Tasks", READS, true),
        ("update_task", "Update Task", ADDS_ONCE, false),
        ("cancel_task", "Cancel Task", REPLACES, false),
        ("sync_project_assets", "Sync Project", REPLACES_ONCE, false),
        ("upload_project_asset", "Upload Asset", REPLACES, false),
        ("update_project", "Update Project", REPLACES_ONCE, false),
        ("rename_project", "Rename Project", REPLACES, false),
        ("search_projects", "Search Projects", READS, true),
        ("get_global_topology", "Get Topology", READS, true),
        ("get_project", "Get Project", READS, true),
        ("host_delete_project", "Delete Project", REPLACES, false),
        ("update_global_strategy", "Update Strategy", REPLACES_ONCE, false),
        ("get_global_strategy", "Get Strategy", READS, true),
        ("list_global_docs", "List Documents", READS, true),
        ("get_global_doc", "Get Document", READS, true),
        ("sync_global_doc", "Sync Document", REPLACES_ONCE, false),
        ("list_events", "List Events", READS, true),
        ("host_maintenance", "Maintain Chat", REPLACES, false),
        ("receipts", "Receipts", READS, false),
        ("coding_agents", "Coding Agents", REPLACES, false),
        ("board", "Task Board", ADDS, false),
        ("room", "Rooms", ADDS, false),
        ("decide", "Decide", ADDS, false),
        ("remind", "Remind", ADDS, false),
        ("principles", "Principles", ADDS, false),
        ("search", "Search", READS, false),
    ]
};

#[test]
fn catalog_matches_the_table_of_tools() {
    let whole: Vec<_> = catalog::all()
        .iter()
        .map(|tool| {
            let hints = tool.hints;
            assert!(!hints.open_world, "{}", tool.name);
            let three = [hints.read_only, hints.destructive, hints.idempotent];
            (tool.name, tool.title, three, tool.publishes_output)
        })
        .collect();
    assert_eq!(whole, TABLE);
    let count = |is: fn(&[bool; 3]) -> bool| whole.iter().filter(|(_, _, h, _)| is(h)).count();
    assert_eq!(count(|hints| hints[0]), 13, "tools that only read");
    assert_eq!(count(|hints| !hints[0] && !hints[1]), 17, "tools that only add");
    assert_eq!(count(|hints| hints[1]), 16, "tools that replace or remove");
    assert_eq!(whole.iter().filter(|(_, _, _, listed)| *listed).count(), 15);
}

#[test]
fn every_tool_is_complete() {
    for tool in catalog::all() {
        for (side, schema) in [("input", &tool.input_schema), ("output", &*tool.output_schema)] {
            assert_eq!(schema["type"], "object", "{} {side}", tool.name);
            assert!(!schema.contains_key("additionalProperties"), "{} {side}", tool.name);
            let text = Value::Object(schema.clone()).to_string();
            for noise in ["$schema", "$ref", "$defs", "\"format\"", "oneOf"] {
                assert!(!text.contains(noise), "{} {side} has {noise}: {text}", tool.name);
            }
        }
        let listed = tool.listed();
        // Clients never see our own keys, such as `x-brief`.
        assert!(!listed.to_string().contains("\"x-"), "{listed}");
        for hint in ["readOnlyHint", "destructiveHint", "idempotentHint", "openWorldHint"] {
            assert!(listed["annotations"][hint].is_boolean(), "{} lacks {hint}", tool.name);
        }
        assert_eq!(listed.get("outputSchema").is_some(), tool.publishes_output, "{}", tool.name);
        assert!((20..=160).contains(&tool.description.len()), "{}", tool.name);
        // Clients see every field with its name and type.
        let names = |schema: &Map<String, Value>| {
            let fields = schema.get("properties").and_then(Value::as_object);
            fields.map(|fields| fields.keys().cloned().collect::<BTreeSet<_>>()).unwrap_or_default()
        };
        assert_eq!(names(&tool.listed_input()), names(&tool.input_schema), "{}", tool.name);
        if let Some(output) = tool.listed_output() {
            assert_eq!(names(&output), names(&tool.output_schema), "{}", tool.name);
        }
        for (field, schema) in tool.listed_input()["properties"].as_object().into_iter().flatten() {
            assert!(schema.get("type").or(schema.get("anyOf")).is_some(), "{}.{field}", tool.name);
            let Some(text) = schema.get("description") else { continue };
            let length = text.as_str().unwrap().len();
            assert!((5..=80).contains(&length), "{}.{field}: {text}", tool.name);
        }
    }
}

#[test]
fn tools_are_found_by_name() {
    for tool in catalog::all() {
        assert_eq!(catalog::find(tool.name).unwrap().name, tool.name);
    }
    assert!(catalog::find("no_such_tool").is_none());
}

#[test]
fn sets_are_chosen_by_name() {
    let names: Vec<&str> = ToolSet::VARIANTS.into_iter().map(ToolSet::as_str).collect();
    assert_eq!(names, ["all", "core"]);
    for set in ToolSet::VARIANTS {
        assert_eq!(ToolSet::from_name(set.as_str()), Some(set));
        for tool in set.tools() {
            assert!(set.contains(tool.name) && catalog::find(tool.name).is_some(), "{}", tool.name);
        }
    }
    assert_eq!((ToolSet::from_name("Core"), ToolSet::default()), (None, ToolSet::All));
    assert_eq!(ToolSet::All.tools().count(), catalog::all().len());
    let core: Vec<&str> = catalog::all()
        .iter()
        .map(|tool| tool.name)
        .filter(|name| ToolSet::Core.contains(name))
        .collect();
    let expected = [
        "peers",
        "set_profile",
        "send",
        "read",
        "reply",
        "listen",
        "send_message",
        "read_messages",
        "stance",
        "list_tasks",
        "update_task",
        "board",
        "search",
    ];
    assert_eq!(core, expected);
}

#[test]
fn basic_messaging_tools_are_always_loaded() {
    let has = |tool: &&Value| tool["_meta"] == json!({"anthropic/alwaysLoad": true});
    let listed = catalog::listed();
    let first: Vec<&str> =
        listed.iter().filter(has).filter_map(|tool| tool["name"].as_str()).collect();
    assert_eq!(first, ["peers", "send", "read", "reply"]);
}

#[test]
fn lists_are_small_and_stable() {
    let response = |set: ToolSet| {
        let mut tools: Vec<Value> = set.tools().map(nexus_contract::ToolSpec::listed).collect();
        // That is for clients; no model sees it.
        tools
            .iter_mut()
            .filter_map(Value::as_object_mut)
            .for_each(|tool| drop(tool.remove("_meta")));
        json!({"jsonrpc": "2.0", "id": 1, "result": {"tools": tools}}).to_string()
    };
    for (set, bytes_max) in [(ToolSet::All, ALL_BYTES_MAX), (ToolSet::Core, CORE_BYTES_MAX)] {
        let text = response(set);
        assert_eq!(text, response(set));
        println!("tools/list, {}: {} of {bytes_max} bytes", set.as_str(), text.len());
        assert!(text.len() <= bytes_max, "{} takes {} bytes", set.as_str(), text.len());
    }
}

#[test]
fn every_parameter_of_a_core_tool_is_described() {
    for tool in ToolSet::Core.tools() {
        for (name, schema) in tool.listed_input()["properties"].as_object().unwrap() {
            let description = schema["description"].as_str().unwrap_or_default();
            assert!(!description.is_empty(), "{name} of {}", tool.name);
        }
    }
}

/// Returns the paths of the arrays in a schema, and for each whether it has `items`.
fn arrays(schema: &Value, path: &str) -> Vec<(String, bool)> {
    let mut found = Vec::new();
    let types = schema.get("type").unwrap_or(&Value::Null);
    if types == "array" || types.as_array().is_some_and(|all| all.contains(&json!("array"))) {
        found.push((path.to_owned(), schema.get("items").is_some_and(Value::is_object)));
    }
    for (key, part) in schema.as_object().into_iter().flatten() {
        found.extend(arrays(part, &format!("{path}.{key}")));
    }
    found.extend(schema.as_array().into_iter().flatten().flat_map(|part| arrays(part, path)));
    found
}

#[test]
fn every_array_has_items() {
    let mut found = Vec::new();
    for tool in ToolSet::All.tools() {
        found.extend(arrays(&json!([tool.listed(), tool.input_schema]), tool.name));
    }
    assert!(found.iter().any(|(path, _)| path == "start_meeting.inputSchema.properties.with"));
    found.retain(|(_, has_items)| !has_items);
    assert_eq!(found, []);
}
