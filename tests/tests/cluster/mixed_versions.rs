//! An earlier release and this one share a cluster, and this one opens the earlier data folder.
//!
//! `ops/test --releases` builds the earlier releases, and runs these tests.

use std::path::PathBuf;

use nexus_tests::call::Caller;
use nexus_tests::process::{Node, Setup, TIMEOUT, converge, start_voters, wait_upgraded};
use nexus_tests::repos::{Link, PROJECT, TeamSetup};
use nexus_tests::wait;
use serde_json::json;

fn old_binary() -> PathBuf {
    std::env::var_os("NEXUS_TEST_OLD_BINARY").expect("NEXUS_TEST_OLD_BINARY is set").into()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the binary of an earlier release"]
async fn mixed_versions_agree_and_the_old_folder_opens() {
    let old = Node::with("old", Setup { binary: Some(old_binary()), ..Setup::default() });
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

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the binary of a release before state version 9"]
async fn older_node_prevents_repositories_but_not_offers() {
    let mut setup = TeamSetup::new(Link::Loopback);
    setup.nodes[0].binary = Some(old_binary());
    let team = setup.start_mixed().await;
    team.create_project(&[]).await;
    let (old, new) = (&team.machines[0], &team.machines[1]);
    let refused = new.try_nexus(&["repo", "add", PROJECT]).await;
    assert!(!refused.status.success() && refused.stderr.contains("upgrade nexus"), "{refused}");
    assert_eq!(new.git(&["remote"]).await, "origin");

    // Each worker builds on the diff of the other one.
    let mut earlier: Vec<String> = Vec::new();
    for (number, worker) in [new, old, new].into_iter().enumerate() {
        worker.nexus(&["task", "offer", PROJECT]).await;
        let (title, after) = (format!("Step {number}"), earlier.join(","));
        let arguments = if earlier.is_empty() { Vec::new() } else { vec!["--after", &after] };
        let script = format!("files=$(echo *); echo $files > step-{number}");
        let id = team.add_task(&title, &script, &arguments).await;
        team.wait_for_stage(&id, "review").await;
        assert_eq!(team.agent.turns(&id)[0].machine, worker.name());
        let seen: String = (0..number).map(|before| format!(" step-{before}")).collect();
        let diff = new.nexus(&["task", "show", &id, "--diff"]).await;
        assert!(diff.contains(&format!("+README.md{seen}\n")), "{diff}");
        old.nexus(&["task", "accept", &id]).await;
        worker.nexus(&["task", "offer", PROJECT, "--most", "0"]).await;
        earlier.push(id);
    }
}
