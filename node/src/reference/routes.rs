//! The reference of HTTP routes, from the source of the route tables.
//!
//! A router cannot list its routes, so this module reads the calls of `route`. Each call needs a
//! comment line `// METHOD: Purpose` above it for each of its methods.

use std::collections::BTreeMap;

use super::{markdown_table, source, source_paths};

const METHODS: [&str; 7] = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"];

/// The server that gives the binary to invited machines. It has its own port, and is not the API.
const BOOTSTRAP_PATH: &str = "node/http/src/bootstrap.rs";

/// The server for agent tokens. The page names its routes in a paragraph.
const AGENTS_PATH: &str = "node/http/src/agents.rs";

/// The values of string constants, by name.
type Constants = BTreeMap<String, String>;

pub(super) fn page() -> String {
    let constants = path_constants();
    let mut files = source_paths("node/http/src");
    files.retain(|file| file != BOOTSTRAP_PATH && file != AGENTS_PATH);
    files.push("node/web/src/server.rs".to_owned());
    let mut routes: Vec<[String; 3]> =
        files.iter().flat_map(|file| routes_in(file, &source(file), &constants)).collect();
    routes.sort_by_key(|[_, path, _]| path.clone());
    let routes = markdown_table(["Method", "Path", "Purpose"], routes);
    format!(
        "# HTTP routes

[HTTP](README.md#http) explains authentication, responses and retries. Parameters are in
parentheses; `adapter/contract/src` defines the bodies. Internal routes may change between versions.

Routes under `/api/coding` use the records and error codes of nanoMuse. Most take `device` to select
another machine.

Agent tokens work only on their own socket and TLS port. Those serve `/api/tools`,
`/api/tools/call`, `/mcp`, `POST /api/hook`, `/api/wait`, `/health`, and `GET /api/nodes`, which
lists the TLS addresses of all machines.

{routes}
"
    )
}

/// Returns the constants that route tables use for paths.
fn path_constants() -> Constants {
    let mut files = source_paths("adapter/contract/src");
    files.push("adapter/src/proof.rs".to_owned());
    let parse = |line: &str| {
        let (name, value) = line.strip_prefix("pub const PATH")?.split_once(": &str = \"")?;
        Some((format!("PATH{name}"), value.strip_suffix("\";")?.to_owned()))
    };
    let texts: Vec<String> = files.iter().map(|file| source(file)).collect();
    texts.iter().flat_map(|text| text.lines()).filter_map(parse).collect()
}

/// Returns the method, path and purpose of each route in a file.
fn routes_in(file: &str, text: &str, constants: &Constants) -> Vec<[String; 3]> {
    let mut routes = Vec::new();
    for (at, call) in text.match_indices(".route(") {
        let (path, handlers) = arguments(&text[at + call.len()..]).split_once(',').unwrap();
        // This handler only reports that a route does not exist.
        if handlers.trim() == "any(unknown_action)" {
            continue;
        }
        let path = resolve_path(path.trim(), constants);
        let methods = methods_of(handlers);
        assert!(!methods.is_empty(), "{file}: cannot find the methods of {path}");
        let above = text[..at].trim_end().lines().rev();
        let comments: Vec<&str> = above.map_while(|line| line.trim().strip_prefix("// ")).collect();
        for method in methods {
            let start = format!("{method}: ");
            let purpose = comments.iter().find_map(|line| line.strip_prefix(start.as_str()));
            let purpose = purpose
                .unwrap_or_else(|| panic!("{file}: add `// {method}: Purpose` above {path}"));
            let purpose = if purpose.ends_with("(internal)") { "Internal" } else { purpose };
            routes.push([method.to_owned(), format!("`{path}`"), purpose.to_owned()]);
        }
    }
    routes
}

/// Returns the arguments of a call, given the text after its opening parenthesis.
fn arguments(text: &str) -> &str {
    let mut depth = 1;
    let end = text.find(|character: char| {
        depth += i32::from(character == '(') - i32::from(character == ')');
        depth == 0
    });
    &text[..end.expect("the call ends")]
}

/// Returns the methods in an expression such as `get(list).post(create)`.
fn methods_of(handlers: &str) -> Vec<&'static str> {
    let called = handlers.match_indices('(').filter_map(|(at, _)| {
        handlers[..at].rsplit(|it: char| !(it.is_alphanumeric() || it == '_')).next()
    });
    called.filter_map(|name| METHODS.into_iter().find(|it| it.eq_ignore_ascii_case(name))).collect()
}

/// Evaluates a path: a constant, a string literal, or a `format!` of constants.
fn resolve_path(expression: &str, constants: &Constants) -> String {
    let mut path = match expression.split('"').nth(1) {
        Some(literal) => literal.to_owned(),
        None => format!("{{{}}}", expression.rsplit("::").next().unwrap()),
    };
    for (name, value) in constants {
        path = path.replace(&format!("{{{name}}}"), value);
    }
    assert!(path.starts_with('/'), "cannot find the value of {expression}");
    path.replace("{{", "{").replace("}}", "}")
}

#[test]
#[should_panic(expected = "add `// POST: Purpose` above /api/new/{id}")]
fn method_without_a_description_fails() {
    let constants = Constants::from([("PATH_NEW".to_owned(), "/api/new".to_owned())]);
    let text = "// GET: Show it\n.route(&format!(\"{PATH_NEW}/{{id}}\"), get(show).post(change))";
    routes_in("new.rs", text, &constants);
}
