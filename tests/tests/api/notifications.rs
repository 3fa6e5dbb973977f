//! `nexus notify`: webhooks whose machine is killed, commands, and the desktop.

use nexus_tests::command::{self, Output};
use nexus_tests::process::{Node, TIMEOUT, three_voters};
use nexus_tests::wait;
use nexus_tests::webhook::{SECRET, Webhook};
use serde_json::Value;

async fn notify(node: &Node, arguments: &[&str]) -> Output {
    node.nexus(&[&["notify"], arguments, &["--as", "anna"]].concat()).await
}

/// Makes anna known, so that she can get messages.
async fn introduce_anna(node: &Node) {
    let _known = node.nexus(&["inbox", "--as", "anna"]).await.success();
}

async fn tell_anna(node: &Node, text: &str) {
    let _sent = node.nexus(&["send", "anna", text, "--as", "ben"]).await.success();
}

#[tokio::test(flavor = "multi_thread")]
async fn webhook_keeps_working_after_the_leader_that_added_it_is_killed() {
    let [mut first, second, third] = three_voters(["first", "second", "third"]).await;
    let webhook = Webhook::start(&[]).await;
    let added = notify(&first, &["add", &webhook.url]).await.success();
    for part in ["title or first line", "--no-text", "the local address"] {
        assert!(added.stdout.contains(part) && !added.stdout.contains(SECRET), "{part}: {added}");
    }
    tell_anna(&second, "one").await;
    wait::until("the recorded delivery", TIMEOUT, async || {
        let list = notify(&third, &["list"]).await.success();
        if list.stdout.contains("sent by first") { Ok(()) } else { Err(list) }
    })
    .await;
    first.kill();
    tell_anna(&third, "two").await;
    webhook.wait_for(2).await;
    first.start(&[]).await;
    tell_anna(&third, "three").await;
    assert_eq!(webhook.texts(3).await, ["one", "two", "three"]);
    for node in [&first, &second, &third] {
        assert!(!node.log().contains(SECRET));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn colleague_cannot_see_or_change_a_webhook_and_a_removed_machine_loses_its_own() {
    let desk = Node::bootstrap("desk").await;
    let lap = Node::join("lap", &desk, &["--learner"]).await;
    let mut colleague = Node::new("ben");
    colleague.join_as_colleague(&desk, &["--learner"]).await;
    let own = Webhook::start(&[]).await;
    let other = Webhook::start(&[]).await;
    let _added = notify(&desk, &["add", &own.url]).await.success();

    // Trust changes nothing about that.
    let _trusted = desk.nexus(&["access", "trust", "ben"]).await.success();
    for arguments in [&["add", other.url.as_str()][..], &["remove", "1"], &["list"]] {
        let refused = notify(&colleague, arguments).await;
        assert!(refused.stderr.contains("belongs to"), "{refused}");
    }

    let machines = async || {
        let list = notify(&desk, &["list", "--json"]).await.success().json();
        Vec::from_iter(list["targets"].as_array().unwrap().iter().map(|it| it["machine"].clone()))
    };
    let _added = notify(&lap, &["add", &other.url]).await.success();
    assert_eq!(machines().await, ["desk", "lap"]);
    lap.trust_all().await;
    let _removed = desk.nexus(&["node", "remove", "lap"]).await.success();
    assert_eq!(machines().await, ["desk"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn command_exists_only_on_its_machine_and_survives_a_restart() {
    let mut one = Node::bootstrap("one").await;
    let other = Node::join("other", &one, &["--learner"]).await;
    introduce_anna(&one).await;
    tell_anna(&one, "backlog").await;
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let file = folder.path().join("notices");
    let append = format!("cat >> '{}'", file.display());
    let added = notify(&one, &["add", "--command", &append, "--json"]).await.success().json();
    assert_eq!([&added["target"]["id"], &added["target"]["address"]], ["command-1", "cat …"]);
    assert!(notify(&other, &["list"]).await.success().stdout.contains("No webhooks or commands"));
    one.terminate().await;
    one.start(&[]).await;
    tell_anna(&one, "$(exit 1) new").await;
    let notices = wait::until("the command's output", TIMEOUT, async || {
        let notices = std::fs::read_to_string(&file).unwrap_or_default();
        if notices.ends_with('\n') { Ok(notices) } else { Err(notices) }
    });
    let notice: Value = serde_json::from_str(&notices.await).unwrap();
    assert_eq!(notice["text"], "$(exit 1) new");

    let _added = notify(&one, &["add", "--command", "echo broken >&2; exit 3"]).await.success();
    let tested = notify(&one, &["test"]).await;
    assert!(tested.code() == 1 && tested.stdout.contains("Sent to command-1"), "{tested}");
    let list = notify(&one, &["list"]).await.success();
    assert!(list.stdout.contains("exit status: 3: broken"), "{list}");
    let _removed = notify(&one, &["remove", "command-2"]).await.success();
    let _tested = notify(&one, &["test", "--json"]).await.success();
}

#[cfg(target_os = "linux")]
#[tokio::test(flavor = "multi_thread")]
async fn desktop_shows_new_items_and_a_click_opens_them() {
    use std::os::unix::fs::PermissionsExt as _;

    use nexus_tests::desktop::Desktop;
    use nexus_tests::process::Setup;

    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let Some(desktop) = Desktop::start(folder.path()).await else {
        return nexus_tests::skip("desktop notifications", "there is no dbus-daemon");
    };
    let opener = folder.path().join("xdg-open");
    let opened = folder.path().join("opened");
    std::fs::write(&opener, format!("#!/bin/sh\necho \"$1\" > '{}'\n", opened.display())).unwrap();
    std::fs::set_permissions(&opener, std::fs::Permissions::from_mode(0o755)).unwrap();
    let mut variables = desktop.variables();
    // The node finds no browser but this one.
    variables.push(("PATH".to_owned(), folder.path().display().to_string()));
    let mut node = Node::with("desk", Setup { variables, ..Setup::default() });
    node.start(&[]).await;
    introduce_anna(&node).await;
    let turned_on = notify(&node, &["desktop", "on"]).await.success();
    assert_eq!(turned_on.stdout, "Desktop notifications are on for anna.\n");

    tell_anna(&node, "1 < 2 & 3").await;
    assert_eq!(desktop.wait_for(1).await[0].1, "1 &lt; 2 &amp; 3");
    let link = wait::until("the opened link", TIMEOUT, async || {
        desktop.click(1).await;
        let link = std::fs::read_to_string(&opened).unwrap_or_default();
        if link.ends_with('\n') { Ok(link) } else { Err(link) }
    });
    assert!(link.await.starts_with(&format!("{}/", node.http().url())));

    let _off = notify(&node, &["desktop", "off"]).await.success();
    tell_anna(&node, "while it is off").await;
    let _on = notify(&node, &["desktop", "on"]).await.success();
    tell_anna(&node, "afterwards").await;
    assert_eq!(desktop.wait_for(2).await[1].1, "afterwards");
}
