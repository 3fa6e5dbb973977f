//! The quick build, which users install: it names itself, and its test hooks stay off.

use std::path::PathBuf;

use nexus_rt::Timings;
use nexus_tests::command::{binary, conformance_binary};
use nexus_tests::process::{Node, Setup, TIMEOUT, text};
use nexus_tests::wait;
use serde_json::json;

const CENTURY_MILLIS: u64 = 100 * 365 * 24 * 3_600 * 1_000;

/// Starts a node with every input of a test hook, and returns the hooks that took effect.
async fn active_hooks(binary: PathBuf) -> Vec<&'static str> {
    let setup = Setup {
        binary: Some(binary),
        variables: vec![(Timings::SPEED_VARIABLE.into(), "2".into())],
        log: "info,nexus_node::app=debug".into(),
        ..Setup::default()
    };
    let mut node = Node::with("desk", setup);
    node.start(&[]).await;
    let timers = wait::until("the timers", TIMEOUT, async || {
        node.log().split_once("down_after: ").map(|it| it.1.to_owned()).ok_or(node.log())
    })
    .await;

    let client = nexus_rt::http::plain_client().build().unwrap();
    let list = client
        .post(format!("{}/mcp", node.http().url()))
        .bearer_auth(node.http().token())
        .header("accept", "application/json, text/event-stream")
        .json(&json!({"jsonrpc": "2.0", "id": 1, "method": "tools/list"}));
    let tools = list.send().await.unwrap().text().await.unwrap();
    assert!(tools.contains("start_meeting"), "{tools}");

    std::fs::write(node.data().join("clock-ahead"), CENTURY_MILLIS.to_string()).unwrap();
    let added = node.nexus(&["task", "add", "Now", "--json"]).await.success().json();
    let hooks = [
        ("timers", !timers.starts_with("10s")),
        ("fixtures", tools.contains("test_simple_text")),
        ("clock", !text(&added["task"]["created_at"]).starts_with("20")),
    ];
    hooks.into_iter().filter_map(|(name, is_on)| is_on.then_some(name)).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_test_binary_obeys_the_inputs_of_test_hooks() {
    assert_eq!(active_hooks(binary()).await, [""; 0]);
    assert_eq!(active_hooks(conformance_binary().unwrap()).await, ["timers", "fixtures", "clock"]);
}

/// The linker drops the functions that `main` cannot reach, whatever the input.
#[test]
fn installed_binaries_lack_the_functions_that_turn_test_hooks_on() {
    let switches = ["conformance_main", "apply_test_speed", "fixtures7turn_on", "clock7turn_on"];
    let linked = |binary: PathBuf| {
        let mut grep = std::process::Command::new("grep");
        grep.env("LC_ALL", "C").args(["-aoF", "-e", "KnownBug8put_back", "-e"]);
        String::from_utf8(grep.arg(switches.join("\n")).arg(binary).output().unwrap().stdout)
            .unwrap()
    };
    let of_tests = linked(conformance_binary().unwrap());
    assert!(switches.iter().all(|name| of_tests.contains(name)), "{of_tests}");
    for name in ["nexus", "nexus-hook", "nexus-client"] {
        let installed = binary().with_file_name(name);
        assert!(installed.is_file());
        assert_eq!(linked(installed), "", "{name}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn version_doctor_and_bench_say_how_to_get_the_optimised_build() {
    let node = Node::new("desk");
    for words in [&["--version"][..], &["version"], &["doctor"], &["bench", "--clients", "x"]] {
        let printed = node.nexus(words).await.to_string();
        let is_named = printed.contains("quick build") && printed.contains("ops/up --release");
        assert_eq!(is_named, nexus_rt::QUICK_BUILD_NOTICE.is_some(), "{printed}");
    }
}
