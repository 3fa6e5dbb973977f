//! An earlier release and this one share a cluster, and this one opens the earlier data folder.
//!
//! Build or download the earlier release, then:
//!
//! ```text
//! NEXUS_TEST_OLD_BINARY=/path/to/nexus cargo nextest run --run-ignored only mixed_versions
//! ```

use nexus_tests::call::Caller;
use nexus_tests::process::{Node, Setup, TIMEOUT, converge, start_voters, wait_upgraded};
use nexus_tests::wait;
use serde_json::json;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the binary of an earlier release"]
async fn mixed_versions_agree_and_the_old_folder_opens() {
    let binary = std::env::var_os("NEXUS_TEST_OLD_BINARY").expect("NEXUS_TEST_OLD_BINARY is set");
    let old = Node::with("old", Setup { binary: Some(binary.into()), ..Setup::default() });
    let [mut old, one, two] = start_voters([old, Node::new("one"), Node::new("two")]).await;
    for node in [&old, &one, &two] {
        let agent = Caller::Codex(node.name().to_owned());
        let document = json!({"docId": node.name(), "title": "Notes", "content": "kept"});
        let task = json!({"title": node.name(), "criteria": ["it works"]});
        for (tool, input) in [("sync_global_doc", document), ("create_task", task)] {
            node.http().call_as(&agent, tool, input, None).await.unwrap();
        }
    }
    converge(&[&old, &one, &two], TIMEOUT).await;

    // Errors that cross machines keep their codes in both directions.
    let prompt = |device: &str| json!({"agent": "claude", "text": "x", "device": device});
    for (from, to) in [(&old, &one), (&one, &old)] {
        wait::until("a refusal", TIMEOUT, async || {
            let answer = from.http().post("/api/coding/send", &prompt(to.name())).await;
            let code = answer.map_or_else(|error| error.code().to_owned(), |_| "ok".to_owned());
            if code == "not_allowed" { Ok(()) } else { Err(code) }
        })
        .await;
    }

    old.terminate().await;
    let (data, settings) = (Some(old.data().to_owned()), serde_json::Value::Null);
    let mut new = Node::with("old", Setup { data, settings, ..Setup::default() });
    new.start(&[]).await;
    wait_upgraded(&new).await;
    converge(&[&new, &one, &two], TIMEOUT).await;
    let read = json!({"docId": "old"});
    let document = new.http().call_as(&Caller::Anonymous, "get_global_doc", read, None).await;
    assert_eq!(document.unwrap()["content"], "kept");
}
