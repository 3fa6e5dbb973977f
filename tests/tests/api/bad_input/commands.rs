//! Command lines that are wrong.

use serde_json::json;

use super::{CheckedNode, refused};

#[tokio::test(flavor = "multi_thread")]
async fn commands_print_errors_to_stderr() {
    let mut intact = CheckedNode::new().await;
    for (arguments, code, words) in [
        (&["call", "send_message", "{"][..], 2, &["argument is not JSON", "give an object"][..]),
        (&["call", "send_mesage", "{}"], 1, &["send_mesage", "unknown_tool"]),
        (&["call", "send_message", "{}"], 1, &["Invalid arguments for send_message: message"]),
        (&["node", "remove", "nobody"], 1, &["\"nobody\" does not exist", "intact"]),
        (&["invite", "revoke", "zzzzzz"], 1, &["zzzzzz"]),
        (&["invite", "revoke", "../x"], 2, &["nexus invite list"]),
        (&["invite", "--ttl", "1y"], 2, &["--ttl", "1h"]),
        (&["invite", "--voter", "--learner"], 2, &["--voter", "--learner"]),
        (&["statsu"], 2, &["statsu", "status"]),
        (&["start"], 2, &["did you mean `nexus up`?"]),
    ] {
        let ended = intact.node.nexus(arguments).await;
        refused(&ended, code, words);
        intact.check(&arguments.join(" ")).await;
    }
    let help = intact.node.nexus(&["help", "--all"]).await.success();
    assert!(help.stdout.contains("Exit codes:"), "{help}");
    let broken = intact.node.command(&["status"]).env("NEXUS_TOKEN", "a\nb").output().unwrap();
    assert_eq!(broken.status.code(), Some(2), "{broken:?}");
    assert!(String::from_utf8_lossy(&broken.stderr).contains("NEXUS_TOKEN"), "{broken:?}");
    let wrong = intact.node.command(&["status"]).env("NEXUS_TOKEN", "wrong").output().unwrap();
    let said = String::from_utf8_lossy(&wrong.stderr);
    assert_eq!(wrong.status.code(), Some(1), "{said}");
    assert!(said.contains("token is wrong"), "{said}");
    let ended = intact.node.nexus(&["call", "send_message", "{}", "--json"]).await;
    assert_eq!((ended.code(), &ended.json()["code"]), (1, &json!("invalid_arguments")));
    intact.check("json errors").await;
}
