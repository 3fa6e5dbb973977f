//! `nexus join`, beside a running node and without one.

use std::net::UdpSocket;
use std::process::Command;

use nexus_tests::command::Running;
use nexus_tests::process::{Node, TIMEOUT, text};
use nexus_tests::wait;
use serde_json::Value;

/// Returns the words after `nexus` in an invite's command.
fn words(invite: &Value) -> Vec<&str> {
    invite["joinCommand"].as_str().unwrap().split(' ').skip(1).collect()
}

async fn status(node: &Node) -> Value {
    node.nexus(&["status", "--json"]).await.success().json()
}

#[tokio::test(flavor = "multi_thread")]
async fn running_node_joins_and_a_failed_try_changes_nothing() {
    let (desk, lap) = tokio::join!(Node::bootstrap("desk"), Node::bootstrap("lap"));
    let say = ["call", "send_message", r#"{"message": "before the join"}"#];
    drop(lap.nexus(&say).await.success());
    let invite = desk.invite(&["--mine"]).await;
    let before = status(&lap).await;

    // A firewall drops the packets.
    let silent = UdpSocket::bind("127.0.0.1:0").unwrap();
    let seed = silent.local_addr().unwrap();
    let code = text(&invite["code"]);
    let failed = lap.nexus(&["join", &code, "--mine", "--seed", &seed.to_string()]).await;
    let rule = format!("sudo ufw allow {}/udp", seed.port());
    assert!(failed.code() == 1 && failed.stderr.contains(&rule), "{failed}");
    assert!(failed.stderr.contains("Local Network") && failed.stderr.contains("Firewall"));
    assert_eq!(status(&lap).await["cluster"], before["cluster"]);
    let history = lap.nexus(&["call", "read_messages", r#"{"afterId": 0}"#]).await.success();
    assert!(history.stdout.contains("before the join"), "{history}");

    let joined = lap.nexus(&words(&invite)).await.success();
    assert_eq!(status(&lap).await["cluster"], desk.status().await["cluster"], "{joined}");
    assert!(!before["cluster"].is_null(), "{before}");
    let mut beside = std::fs::read_dir(lap.data().parent().unwrap()).unwrap().flatten();
    let kept = beside.find(|it| it.file_name().to_string_lossy().starts_with("data."));
    let kept = kept.unwrap_or_else(|| panic!("the old data is gone: {joined}")).path();
    assert!(joined.to_string().contains(kept.to_str().unwrap()), "{joined}");

    // The other machine would be left behind.
    let other = Node::bootstrap("other").await;
    let refused = lap.nexus(&words(&other.invite(&[]).await)).await;
    assert!(refused.code() != 0 && refused.stderr.contains("--discard"), "{refused}");
    assert_eq!(status(&lap).await["cluster"], desk.status().await["cluster"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn machine_without_a_node_joins_and_keeps_running() {
    let desk = Node::bootstrap("desk").await;
    let lap = Node::new("lap");
    let invite = desk.invite(&[]).await;
    let ports = ["--name=lap", "--http=127.0.0.1:0", "--cluster=127.0.0.1:0", "--no-mdns"];
    let mut join = lap.command(&[&words(&invite)[..], &ports].concat());
    join.env("NEXUS_AGENTS_HOME", lap.data().with_file_name("home"));
    let joined = nexus_tests::command::run(join).await;
    let written = lap.nexus(&["call", "send_message", r#"{"message": "from the lap"}"#]).await;
    let stopped = lap.nexus(&["down"]).await;
    assert_eq!([&joined, &written, &stopped].map(|it| it.code()), [0; 3], "{joined}\n{written}");
    wait::until("the message", TIMEOUT, async || {
        let history = desk.http().history().await.unwrap();
        if history.len() == 1 { Ok(()) } else { Err(format!("{history:?}")) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn killed_join_leaves_the_node_running_and_can_be_repeated() {
    let (desk, lap) = tokio::join!(Node::bootstrap("desk"), Node::bootstrap("lap"));
    let invite = desk.invite(&[]).await;
    let before = status(&lap).await;

    desk.freeze();
    let joining = Running::start(lap.command(&words(&invite)));
    wait::file(&lap.data().join("joining"), TIMEOUT).await;
    let lock = std::fs::read(lap.data().join("lock")).unwrap();
    let child = serde_json::from_slice::<Value>(&lock).unwrap()["pid"].to_string();
    assert!(Command::new("kill").args(["-KILL", &child]).status().unwrap().success());

    let failed = joining.wait(TIMEOUT).await;
    assert!(failed.code() == 1 && failed.stderr.contains("interrupted"), "{failed}");
    assert_eq!(status(&lap).await["cluster"], before["cluster"]);

    desk.thaw();
    drop(lap.nexus(&words(&invite)).await.success());
    assert_eq!(status(&lap).await["cluster"], desk.status().await["cluster"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn killing_the_command_cancels_its_join() {
    let (desk, lap) = tokio::join!(Node::bootstrap("desk"), Node::bootstrap("lap"));
    let invite = desk.invite(&[]).await;
    let before = status(&lap).await;

    // With --discard, `nexus up` keeps trying, so only the cancellation brings the node back.
    desk.freeze();
    let seed = text(&invite["addresses"][0]);
    let arguments = ["up", "--join", &text(&invite["code"]), "--seed", &seed, "--discard"];
    let mut joining = lap.command(&arguments).spawn().unwrap();
    wait::file(&lap.data().join("joining"), TIMEOUT).await;
    joining.kill().unwrap();
    joining.wait().unwrap();

    wait::until("the old node", TIMEOUT, async || {
        let shown = lap.nexus(&["status", "--json"]).await;
        let is_back = shown.code() == 0 && shown.json()["cluster"] == before["cluster"];
        if is_back { Ok(()) } else { Err(shown.to_string()) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn join_that_was_admitted_without_an_answer_keeps_the_old_node_and_resumes() {
    // The only signer is off, so the leader admits the machine, but has no certificate for it.
    let mut desk = Node::bootstrap("desk").await;
    let (pi, lap) = tokio::join!(Node::join("pi", &desk, &[]), Node::bootstrap("lap"));
    let invite = pi.invite(&[]).await;
    let before = status(&lap).await;
    desk.terminate().await;

    let failed = lap.nexus(&words(&invite)).await;
    assert!(failed.code() == 1 && failed.stderr.contains("no signer is online"), "{failed}");
    assert_eq!(status(&lap).await["cluster"], before["cluster"]);

    desk.start(&[]).await;
    drop(lap.nexus(&words(&invite)).await.success());
    assert_eq!(status(&lap).await["members"].as_array().unwrap().len(), 3);
}
