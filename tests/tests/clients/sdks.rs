//! The official TypeScript and Python SDKs of MCP as clients, over stdio and HTTP, in both protocol
//! versions.
//!
//! Skipped, with a line that says why, where they are not installed.

use std::time::Duration;

use nexus_contract::catalog;
use nexus_tests::command::{self, Running};
use nexus_tests::process::{Node, three_voters};
use nexus_tests::sdks::{Sdk, Sdks};
use nexus_tests::skip;
use serde_json::{Value, json};

/// The timeout of one SDK client.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(60);

/// Returns the description of the server for an SDK client.
fn target(node: &Node, is_http: bool) -> Value {
    if is_http {
        let http = node.http();
        return json!({"url": format!("{}/mcp", http.url()), "token": http.token()});
    }
    json!({"command": command::binary(), "args": ["mcp"], "env": {"NEXUS_ROOT": node.data()}})
}

/// Checks what a client saw, and returns what it sent.
fn check(saw: &Value, language: &str, wire: &str) -> String {
    assert_eq!((&saw["wire"], &saw["server"]), (&json!(wire), &json!("n2n-nexus")), "{saw:#}");
    let names: Vec<&str> = catalog::all().iter().map(|tool| tool.name).collect();
    assert_eq!(saw["tools"], json!(names));
    let text = format!("from {language}, {wire}");
    assert_eq!(saw["sent"]["structuredContent"]["ok"], true, "{saw:#}");
    assert_eq!(saw["read"]["structuredContent"]["messages"][0]["text"], text, "{saw:#}");
    assert_eq!(saw["refused"]["isError"], true);
    let said = saw["refused"]["content"][0]["text"].as_str().unwrap();
    assert!(said.starts_with("Invalid arguments for send_message: message: "), "{said}");
    assert_eq!(saw["document"]["structuredContent"]["docId"], "sdk", "{saw:#}");
    let uris = saw["resources"].as_array().unwrap();
    for uri in ["nexus://strategy", "nexus://documents/sdk"] {
        assert!(uris.contains(&json!(uri)), "{uris:?}");
    }
    assert_eq!(saw["templates"][0], "nexus://documents/{docId}");
    assert_eq!(saw["text"], "# text");
    // An SDK may show the older code as the newer.
    assert!([json!(-32602), json!(-32002)].contains(&saw["missing"]), "{saw:#}");
    assert_eq!(saw["prompts"], json!(["use-nexus"]));
    assert!(saw["prompt"].as_str().unwrap().contains("read_messages"), "{saw:#}");
    text
}

#[tokio::test(flavor = "multi_thread")]
async fn the_official_sdks_list_and_call_on_both_wires_over_stdio_and_http() {
    let sdks = match Sdks::find() {
        Ok(sdks) => sdks,
        Err(why) => {
            skip("the clients of the official SDKs", why);
            return;
        }
    };
    let nodes = three_voters(["lead", "typescript", "python"]).await;
    let mut sent = Vec::new();
    for (sdk, language, node) in
        [(Sdk::TypeScript, "typescript", &nodes[1]), (Sdk::Python, "python", &nodes[2])]
    {
        for wire in ["2025-11-25", "2026-07-28"] {
            for is_http in [false, true] {
                let client = sdks.client(sdk, wire, &target(node, is_http));
                let ended = Running::start(client).wait(CLIENT_TIMEOUT).await;
                assert!(ended.status.success(), "{language}, {wire}, HTTP {is_http}: {ended}");
                sent.push(check(&ended.json(), language, wire));
            }
        }
    }
    let history = nodes[0].http().history().await.unwrap();
    let texts: Vec<&str> = history.iter().map(|it| it["text"].as_str().unwrap()).collect();
    assert_eq!(texts, sent);
}

/// Runs the test above without the SDKs.
#[tokio::test]
async fn a_missing_prerequisite_fails_in_ci_and_is_recorded_elsewhere() {
    let name = "sdks::the_official_sdks_list_and_call_on_both_wires_over_stdio_and_http";
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let skips = folder.path().join("skips");
    let run_with_ci = |ci: &str| {
        let mut test = std::process::Command::new(std::env::current_exe().unwrap());
        test.args(["--exact", name]).env("CI", ci);
        test.env("NEXUS_TEST_SDKS", folder.path()).env("NEXUS_TEST_SKIPS", &skips);
        command::run(test)
    };

    let in_ci = run_with_ci("true").await;
    assert!(in_ci.code() != 0 && in_ci.stdout.contains("CI skips no test"), "{in_ci}");
    assert!(!skips.exists());

    let _passed = run_with_ci("false").await.success();
    let recorded = std::fs::read_to_string(&skips).unwrap();
    assert_eq!(recorded.lines().count(), 1, "{recorded}");
    assert!(recorded.contains("\tthe clients of the official SDKs: "), "{recorded}");
}
