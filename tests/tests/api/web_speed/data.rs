//! The data of the measurements: a cluster's content, source files and a transcript.

use std::time::Duration;

use futures::future::join_all;
use nexus_tests::agent::{Home, SESSION};
use nexus_tests::api::call;
use nexus_tests::call::Caller;
use nexus_tests::process::{Node, text};
use nexus_tests::repos::write_file;
use serde_json::{Value, json};
use tokio::time::Instant;

const MESSAGES: usize = 100_000;
const TASKS: usize = 10_000;
/// The number of concurrent callers, whose writes share the log's flushes.
const CALLERS: usize = 100;
/// The time after which filling stops, however far it is.
const FILL_TIMEOUT: Duration = Duration::from_secs(180);
/// The pages whose paths are known beforehand.
const PAGES: [&str; 25] = [
    "/",
    "/agents",
    "/agents/codex:one",
    "/tasks",
    "/tasks?view=list",
    "/tasks?project=shop",
    "/tasks/1",
    "/tasks/1/review?submission=1",
    "/chat",
    "/chat/dev",
    "/chat/with/codex:one",
    "/chat?view=meetings",
    "/chat?view=votes",
    "/documents",
    "/documents/plan",
    "/documents?view=principles",
    "/more",
    "/activity",
    "/projects",
    "/projects/shop",
    "/repositories",
    "/machines",
    "/permissions",
    "/usage",
    "/notifications",
];

/// Adds something for each page to show, and returns the paths of all pages.
pub(super) async fn add_one_of_each(node: &Node) -> Vec<String> {
    let one = Caller::Codex("one".to_owned());
    let anna = Caller::Other("person:anna".to_owned());
    let task = json!({
        "title": "Add a cart", "criteria": ["it works"], "project": "shop", "owner": one.id(),
    });
    let submission = json!({"action": "hand_in", "taskId": "1", "diff": "+cart\n"});
    let document = json!({"docId": "plan", "title": "Plan", "content": "Sell **pots**."});
    for (by, tool, args) in [
        (&one, "set_profile", json!({"name": "one"})),
        (&anna, "room", json!({"action": "join", "name": "dev"})),
        (&anna, "send_message", json!({"message": "hello", "meetingId": "global"})),
        (&anna, "send_message", json!({"message": "hello", "meetingId": "dev"})),
        (&one, "send", json!({"to": "anna", "text": "Shall I begin?"})),
        (&anna, "create_task", task),
        (&one, "board", submission),
        (&one, "sync_global_doc", document),
    ] {
        call(node, by, tool, args).await;
    }
    let meeting = call(node, &one, "start_meeting", json!({"topic": "Prices"})).await;
    let more = [
        format!("/chat/meetings/{}", text(&meeting["meetingId"])),
        format!("/agents/claude:{SESSION}@desk"),
        // The results load afterwards, and `search_speed` measures them.
        "/search?q=cart".to_owned(),
    ];
    PAGES.into_iter().map(str::to_owned).chain(more).collect()
}

/// Adds the tasks, and the messages of the global chat and a room. Returns how many messages and
/// tasks it added in time.
pub(super) async fn fill(node: &Node) -> (usize, usize) {
    let since = Instant::now();
    let add = async |caller: usize| {
        // Rooms rate-limit agents, but not people.
        let by = Caller::Other(format!("person:p{caller}"));
        call(node, &by, "room", json!({"action": "join", "name": "dev"})).await;
        let mut messages = 0_usize;
        let mut tasks = 0_usize;
        while messages < MESSAGES / CALLERS && since.elapsed() < FILL_TIMEOUT {
            if messages.is_multiple_of(MESSAGES / TASKS) {
                let title = format!("Glaze pot {caller}-{tasks}");
                let task = json!({"title": title, "criteria": ["it shines"], "project": "shop"});
                call(node, &by, "create_task", task).await;
                tasks += 1;
            }
            let room = if messages.is_multiple_of(2) { "global" } else { "dev" };
            let words =
                format!("Pot **{messages}** is in the kiln: see `src/kiln.rs`, line {caller}.");
            call(node, &by, "send_message", json!({"message": words, "meetingId": room})).await;
            messages += 1;
        }
        (messages, tasks)
    };
    let counts = join_all((0..CALLERS).map(add)).await;
    (counts.iter().map(|count| count.0).sum(), counts.iter().map(|count| count.1).sum())
}

/// Adds tasks that no worker takes. A tenth of them are schedules, and a tenth to-dos.
pub(super) async fn fill_board(node: &Node) {
    let add = async |caller: usize| {
        let by = Caller::Other(format!("person:p{caller}"));
        for number in 0..TASKS / CALLERS {
            let mut task = match number % 10 {
                0 => json!({"every": "12h", "time_zone": "UTC"}),
                1 => json!({"priority": "high"}),
                _ => json!({"start": true}),
            };
            task["title"] = json!(format!("Glaze pot {caller}-{number}"));
            task["project"] = json!("elsewhere");
            call(node, &by, "create_task", task).await;
        }
    };
    join_all((0..CALLERS).map(add)).await;
}

/// Returns the paths and contents of source files with 100 lines each.
pub(super) fn source_files(count: usize) -> Vec<(String, String)> {
    let file = |number: usize| {
        let line =
            |at: usize| format!("fn total_{number}_{at}(price: u32) -> u32 {{ price + 1 }}\n");
        let path = format!("src/part_{:02}/file_{number:03}.rs", number / 25);
        (path, (0..100).map(line).collect::<String>())
    };
    (0..count).map(file).collect()
}

/// Writes a session in which each turn has a prompt, a command with its output, and an answer.
pub(super) fn write_transcript(home: &Home, turns: usize) {
    let line = |kind: &str, content: Value| {
        let line = json!({
            "type": kind, "message": {"role": kind, "content": content}, "sessionId": SESSION,
            "cwd": "/srv", "timestamp": "2026-03-02T09:00:01.000Z",
        });
        format!("{line}\n")
    };
    let output = "test kiln::fires ... ok\n".repeat(40);
    let turn = |number: usize| {
        let id = format!("tool-{number}");
        let input = json!({"command": "cargo test"});
        let call = json!({"type": "tool_use", "id": id, "name": "Bash", "input": input});
        let result = json!({"type": "tool_result", "tool_use_id": id, "content": output});
        let answer = format!("Turn {number} is done.\n\n```rust\nlet pots = {number};\n```");
        [
            line("user", json!(format!("Fire pot {number}"))),
            line("assistant", json!([call])),
            line("user", json!([result])),
            line("assistant", json!([{"type": "text", "text": answer}])),
        ]
        .concat()
    };
    let file = home.path().join(format!(".claude/projects/-srv/{SESSION}.jsonl"));
    write_file(&file, &(1..=turns).map(turn).collect::<String>());
}
