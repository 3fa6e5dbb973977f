//! An earlier release and this one share a cluster, and this one opens the earlier data folder.
//!
//! `ops/test --upgrade` builds the last release, and runs its tests. `--releases` runs them all.

use std::cell::Cell;
use std::path::PathBuf;
use std::time::Duration;

use nexus_tests::call::Caller;
use nexus_tests::process::{Node, Setup, TIMEOUT, converge, start_voters, wait_upgraded};
use nexus_tests::repos::{Link, PROJECT, Team, TeamSetup};
use nexus_tests::wait;
use serde_json::json;

use crate::repos::assert_no_failure;

/// The pause that keeps a writer below its rate limit.
const WRITE_INTERVAL: Duration = Duration::from_millis(20);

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
    let data = Some(old.data().to_owned());
    let settings = serde_json::Value::Null;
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
    let old = &team.machines[0];
    let new = &team.machines[1];
    let refused = new.try_nexus(&["repo", "add", PROJECT]).await;
    assert!(!refused.status.success() && refused.stderr.contains("upgrade nexus"), "{refused}");
    assert_eq!(new.git(&["remote"]).await, "origin");

    // Each worker builds on the diff of the other one.
    let mut earlier: Vec<String> = Vec::new();
    for (number, worker) in [new, old, new].into_iter().enumerate() {
        worker.nexus(&["task", "offer", PROJECT]).await;
        let title = format!("Step {number}");
        let after = earlier.join(",");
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

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the binary of a release from state version 13 to 20"]
async fn older_node_shows_unfinished_work_as_such() {
    let mut setup = TeamSetup::new(Link::Loopback);
    setup.nodes[0].binary = Some(old_binary());
    let team = setup.start_mixed().await;
    team.create_project(&[]).await;
    let old = &team.machines[0];
    let new = &team.machines[1];
    wait::until("the state version of the older node", TIMEOUT, async || {
        let trusted = new.try_nexus(&["consent", "always", "--all"]).await;
        if trusted.status.success() { Ok(()) } else { Err(trusted.stderr) }
    })
    .await;
    new.add_repository(&["--check", "true"]).await;
    for (title, ending, words) in [
        ("Partial", r"answer='Half.\nOutcome: partial'", "only a part of the task"),
        ("Unclear", "answer=Next; ending=", "may be incomplete"),
        ("Waiting", r"answer='Which fee?\nOutcome: waiting'", "Which fee?"),
    ] {
        let id = team.add_task(title, &format!("echo half > {title}; {ending}"), &[]).await;
        team.wait_for_stage(&id, "review").await;
        let shown = old.nexus(&["task", "show", &id]).await;
        assert!(shown.contains(words), "{shown}");
    }
}

/// Writes numbered documents through a node until `is_done`, and returns their ids.
async fn write_documents(node: &Node, is_done: &Cell<bool>) -> Vec<String> {
    let agent = Caller::Codex(node.name().to_owned());
    let mut written = Vec::new();
    while !is_done.get() {
        let id = format!("{}-{}", node.name(), written.len());
        let document = json!({"docId": id, "title": "Notes", "content": id});
        node.http().call_as(&agent, "sync_global_doc", document, None).await.unwrap();
        written.push(id);
        tokio::time::sleep(WRITE_INTERVAL).await;
    }
    written
}

/// Upgrades one machine while the next one takes writes, and returns the acknowledged ones.
async fn upgrade_under_writes(team: &mut Team, at: usize) -> Vec<String> {
    let [upgraded, other] = team.machines.get_disjoint_mut([at, (at + 1) % 3]).unwrap();
    let is_done = Cell::new(false);
    let upgrade = async {
        upgraded.node.terminate().await;
        upgraded.node.install_current_release();
        upgraded.node.start(&[]).await;
        is_done.set(true);
    };
    let (written, ()) = tokio::join!(write_documents(&other.node, &is_done), upgrade);
    let nodes: Vec<_> = team.machines.iter().map(|machine| &machine.node).collect();
    converge(&nodes, TIMEOUT).await;
    written
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the binary of an earlier release"]
async fn rolling_upgrade_keeps_writes_and_tasks_in_every_stage() {
    let mut setup = TeamSetup::new(Link::Loopback);
    setup.nodes.iter_mut().for_each(|node| node.binary = Some(old_binary()));
    let mut team = setup.start_mixed().await;
    team.create_project(&[]).await;
    // Otherwise the change of the check below would wait for consent.
    for machine in &team.machines {
        machine.node.trust_all().await;
    }
    let [hold, upgraded] = ["hold", "upgraded"].map(|name| team.agent.signal_file(name));
    let check = format!("while [ -e {hold:?} ] && [ ! -e {upgraded:?} ]; do sleep 0.2; done");
    team.add_repository(&["--check", &check]).await;
    let in_review = team.add_task("In review", "echo kept > reviewed.txt", &[]).await;
    let merging = team.add_task("Merging", "echo kept > merging.txt", &[]).await;
    team.wait_for_stage(&in_review, "review").await;
    team.wait_for_stage(&merging, "review").await;
    team.agent.signal("hold");
    // With another command, the queue cannot reuse the pass of the review.
    team.available().add_repository(&["--check", &format!("{check} # again")]).await;
    team.approve(&merging).await;
    let script = "[ $turn != 1 ] || tool sh -c 'echo kept > running.txt'; await upgraded";
    let running = team.add_task("Running", script, &[]).await;
    team.wait_for_checkpoint(&running, "running.txt").await;
    let waiting =
        team.add_task("Waiting", "cp running.txt waiting.txt", &["--after", &running]).await;

    let mut written = Vec::new();
    for at in 0..team.machines.len() {
        written.extend(Box::pin(upgrade_under_writes(&mut team, at)).await);
    }
    wait_upgraded(&team.available().node).await;
    assert_eq!(team.task(&merging).await.stage(), "merging");
    // The upgrading page asks for this step: a task may now continue on another machine's commits.
    for machine in &team.machines {
        wait_upgraded(&machine.node).await;
        machine.node.trust_all().await;
    }
    team.agent.signal("upgraded");

    assert_no_failure(&team.wait_for_stage(&merging, "done").await);
    for id in [&in_review, &running, &waiting] {
        assert_no_failure(&team.land(id).await);
    }
    for machine in &team.machines {
        machine.pull().await;
        for name in ["reviewed.txt", "merging.txt", "running.txt", "waiting.txt"] {
            assert_eq!(machine.read(name).as_deref(), Some("kept\n"), "{name}");
        }
        for id in &written {
            let read = json!({"docId": id});
            let found =
                machine.node.http().call_as(&Caller::Anonymous, "get_global_doc", read, None).await;
            assert_eq!(found.unwrap()["content"], **id);
        }
    }
}
