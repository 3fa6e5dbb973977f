//! `nexus invite --mine` grants `steer` between one person's machines, and to no other machine.

use nexus_tests::process::{Node, TIMEOUT, text};
use nexus_tests::terminal::Terminal;
use nexus_tests::{skip, wait};
use serde_json::Value;

use crate::agents::get;

/// Joins a machine that does not vote, so that it can go offline.
async fn own(name: &str, inviter: &Node) -> Node {
    Node::join(name, inviter, &["--learner", "--mine"]).await
}

/// Joins with the code of an invite, through any machine, and with further arguments.
async fn join(name: &str, invite: &Value, through: &Node, more: &[&str]) -> Node {
    let status = through.status().await;
    let mut members = status["members"].as_array().unwrap().iter();
    let seed = text(&members.find(|it| it["name"] == through.name()).unwrap()["addresses"][0]);
    let code = text(&invite["code"]);
    let mut node = Node::new(name);
    node.start(&[&["--join", code.as_str(), "--seed", seed.as_str()], more].concat()).await;
    node
}

/// Returns a machine's grants as `WHO ACCESS`, sorted.
async fn grants(node: &Node) -> Vec<String> {
    let list = get(node, "/api/coding/grants").await;
    let all = list["grants"].as_array().unwrap().iter();
    let mut all: Vec<String> =
        all.map(|it| format!("{} {}", text(&it["who"]), text(&it["access"]))).collect();
    all.sort();
    all
}

async fn wait_for_grants(node: &Node, expected: &[&str]) {
    wait::until(&format!("the grants of {}", node.name()), TIMEOUT, async || {
        let found = grants(node).await;
        if found == expected { Ok(()) } else { Err(format!("{found:?}")) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn three_own_machines_need_no_manual_grant() {
    let desk = Node::bootstrap("desk").await;
    let lap = own("lap", &desk).await;
    assert!(lap.log().contains("Granted steer to desk."), "{}", lap.log());
    let pi = own("pi", &lap).await;
    wait_for_grants(&desk, &["lap steer", "pi steer"]).await;
    wait_for_grants(&lap, &["desk steer", "pi steer"]).await;
    wait_for_grants(&pi, &["desk steer", "lap steer"]).await;
    for from in [&desk, &lap, &pi] {
        for to in ["desk", "lap", "pi"] {
            wait::until("a list of sessions", TIMEOUT, async || {
                let ended = from.nexus(&["sessions", "--on", to]).await;
                if ended.status.success() { Ok(()) } else { Err(ended) }
            })
            .await;
        }
    }
    let audit = get(&desk, "/api/coding/audit?limit=100").await;
    let mut entries = audit["entries"].as_array().unwrap().iter();
    assert!(entries.any(|it| it["text"] == "pi: steer (--mine)" && it["from"] == "lap"), "{audit}");
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_is_granted_unless_both_machines_say_mine() {
    let desk = Node::bootstrap("desk").await;
    // An open invite with `--mine` must not apply to a machine that used another code.
    let unused = desk.invite(&["--learner", "--mine"]).await;
    assert!(text(&unused["command"]).ends_with(" --mine"), "{unused}");
    let mut plain = Node::new("plain");
    plain.join_as_colleague(&desk, &["--learner"]).await;
    plain.share_owner_of(&desk).await;
    let invite = desk.invite(&["--learner"]).await;
    assert!(!invite.to_string().contains("--mine"), "{invite}");
    let forger = join("forger", &invite, &desk, &["--mine"]).await;
    wait::until("the refusal", TIMEOUT, async || {
        let log = forger.log();
        if log.contains("did not confirm --mine") { Ok(()) } else { Err(log) }
    })
    .await;
    let silent = join("silent", &unused, &desk, &[]).await;

    let lap = own("lap", &desk).await;
    wait_for_grants(&desk, &["lap steer"]).await;
    wait_for_grants(&lap, &["desk steer"]).await;
    for other in [&plain, &forger, &silent] {
        assert!(grants(other).await.is_empty(), "{}", other.name());
        assert!(!other.nexus(&["sessions", "--on", "desk"]).await.status.success());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_denied_own_machine_is_never_granted_again() {
    let mut desk = Node::bootstrap("desk").await;
    let lap = own("lap", &desk).await;
    let pi = own("pi", &desk).await;
    wait_for_grants(&lap, &["desk steer", "pi steer"]).await;
    wait_for_grants(&desk, &["lap steer", "pi steer"]).await;
    let _denied = desk.nexus(&["access", "deny", "pi"]).await.success();
    desk.terminate().await;
    desk.start(&[]).await;

    // lap still lists pi, and also the machine that pi invites. The last one shows that desk has
    // merged that list.
    let _proxy = own("proxy", &pi).await;
    wait_for_grants(&lap, &["desk steer", "pi steer", "proxy steer"]).await;
    let _tower = own("tower", &lap).await;
    wait_for_grants(&desk, &["lap steer", "tower steer"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_removed_own_machine_passes_nothing_on_to_its_name() {
    let desk = Node::bootstrap("desk").await;
    let mut lap = own("lap", &desk).await;
    wait_for_grants(&desk, &["lap steer"]).await;
    lap.terminate().await;
    let _removed = desk.nexus(&["node", "remove", "lap"]).await.success();
    let _namesake = Node::join("lap", &desk, &["--learner"]).await;
    let pi = own("pi", &desk).await;
    wait_for_grants(&desk, &["pi steer"]).await;
    wait_for_grants(&pi, &["desk steer"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn own_machines_that_were_offline_catch_up() {
    let mut desk = Node::bootstrap("desk").await;
    let mut lap = own("lap", &desk).await;
    wait_for_grants(&lap, &["desk steer"]).await;
    let invite = lap.invite(&["--learner", "--mine"]).await;
    lap.terminate().await;
    let mut pi = join("pi", &invite, &desk, &["--mine"]).await;
    assert!(pi.log().contains("has not confirmed --mine yet"), "{}", pi.log());
    assert!(grants(&pi).await.is_empty());
    pi.terminate().await;
    desk.terminate().await;
    for node in [&mut desk, &mut pi, &mut lap] {
        node.start(&[]).await;
    }
    wait_for_grants(&desk, &["lap steer", "pi steer"]).await;
    wait_for_grants(&lap, &["desk steer", "pi steer"]).await;
    wait_for_grants(&pi, &["desk steer", "lap steer"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn mine_implies_voter_unless_a_role_is_given() {
    let desk = Node::bootstrap("desk").await;
    assert_eq!(desk.invite(&["--mine"]).await["role"], "voter");
    assert_eq!(desk.invite(&["--mine", "--learner"]).await["role"], "learner");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_invite_on_a_terminal_asks_whose_machine_it_is() {
    if let Some(why) = Terminal::missing() {
        return skip("the question of nexus invite", why);
    }
    let desk = Node::bootstrap("desk").await;
    let binary = nexus_tests::command::binary();
    let script = "\"$0\" invite; echo ended $?; read -r line";
    for (keys, is_mine) in [(&["Enter"][..], false), (&["y", "Enter"][..], true)] {
        let arguments = ["-c", script, binary.to_str().unwrap()];
        let terminal = Terminal::start(&desk.command_of("/bin/sh".as_ref(), &arguments));
        terminal.shows("[y/N]").await;
        terminal.press(keys);
        terminal.shows("ended 0").await;
        // Long lines wrap anywhere.
        let screen = terminal.screen().replace('\n', "");
        assert_eq!(screen.contains("--mine"), is_mine, "{screen}");
    }
}
