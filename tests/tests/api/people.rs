//! People who talk in a terminal: `nexus send`, `inbox`, `chat` and `call --as`.

use nexus_tests::command::Output;
use nexus_tests::process::{Node, text};

/// Runs a command as somebody.
async fn run_as(node: &Node, who: &str, arguments: &[&str]) -> Output {
    node.nexus(&[arguments, &["--as", who]].concat()).await
}

#[tokio::test(flavor = "multi_thread")]
async fn people_find_each_other_by_name_from_any_machine() {
    let one = Node::bootstrap("one").await;
    let other = Node::join("other", &one, &[]).await;
    assert!(run_as(&other, "ben", &["inbox"]).await.success().stdout.contains("No new messages"));

    let sent =
        run_as(&one, "Anna", &["send", "BEN", "are", "you there?\nIt is late."]).await.success();
    assert_eq!(sent.stdout, "Sent to ben.\n");
    let read = run_as(&other, "ben", &["inbox"]).await.success();
    assert!(
        read.stdout.starts_with("Waiting for you: 1\nanna, ")
            && read.stdout.contains("\n  It is late.\n"),
        "{read}"
    );
    let id = read.stdout.split(['(', ',']).find(|part| part.starts_with("dm-")).unwrap();
    let _answered = run_as(&other, "ben", &["send", "--answer", id, "yes"]).await.success();
    let read = run_as(&one, "anna", &["inbox", "--json"]).await.success().json();
    assert_eq!(
        (&read["messages"][0]["text"], &read["messages"][0]["replyTo"]),
        (&"yes".into(), &id.into())
    );

    let _said = run_as(&one, "anna", &["chat", "good night"]).await.success();
    let chat = run_as(&other, "ben", &["chat"]).await.success();
    assert!(chat.stdout.starts_with("anna, ") && chat.stdout.ends_with("  good night\n"), "{chat}");
    let started =
        run_as(&one, "anna", &["call", "start_meeting", r#"{"topic": "x"}"#, "--json"]).await;
    let meeting = text(&started.success().json()["result"]["meetingId"]);
    let _there = run_as(&other, "ben", &["chat", "--meeting", &meeting, "here"]).await.success();
    let peers = one.nexus(&["peers", "--verbose"]).await.success();
    assert!(peers.stdout.contains("person:anna") && peers.stdout.contains("person:ben"), "{peers}");

    let receipts = run_as(&one, "anna", &["receipts"]).await.success();
    assert!(
        receipts.stdout.contains(" ben ") && !receipts.stdout.contains("person:"),
        "{receipts}"
    );
    let misspelled = one.nexus(&["receipts", "anja"]).await;
    assert!(misspelled.stderr.contains("did you mean anna?"), "{misspelled}");

    for (arguments, says) in [
        (
            &["send", "nobody", "hello"][..],
            "named nobody is online (not_found)\nhint: `nexus peers` shows",
        ),
        (&["send", "ben", ""], "text: is empty"),
        (&["send", "--answer", "dm-000000000999", "x"], "`nexus inbox` shows the ids"),
        (&["chat", "--meeting", "none", "x"], "none does not exist"),
        (&["chat", "--room", "dev", "x"], "`nexus room join dev` creates one"),
    ] {
        let ended = run_as(&one, "anna", arguments).await;
        assert!(ended.code() == 1 && ended.stderr.contains(says), "{arguments:?}: {ended}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_word_that_looks_like_a_subcommand_is_not_taken_as_text() {
    let node = Node::bootstrap("one").await;
    for word in ["list", "LS", "show"] {
        assert_eq!(node.nexus(&["chat", word]).await.success().stdout, "No messages yet.\n");
    }
    let _listed = node.nexus(&["remind", "list"]).await.success();
    for words in
        [&["chat", "help"][..], &["chat", "list", "dev"], &["backup", "list"], &["export", "help"]]
    {
        assert_eq!(node.nexus(words).await.code(), 2, "{words:?}");
    }
    let _posted = node.nexus(&["chat", "--", "list"]).await.success();
    let _posted = node.nexus(&["chat", "list", "is", "done"]).await.success();
    let said = node.http().history().await.expect("the node answers");
    let said: Vec<_> = said.iter().map(|message| text(&message["text"])).collect();
    assert_eq!(said, ["list", "list is done"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn question_stays_in_the_inbox_until_it_is_dismissed() {
    let node = Node::bootstrap("one").await;
    let inbox = async || run_as(&node, "ben", &["inbox", "--list"]).await.success().stdout;
    drop(inbox().await);
    for text in ["Which port?", "It is late."] {
        drop(run_as(&node, "anna", &["send", "ben", text]).await.success());
    }
    assert!(inbox().await.contains("Waiting for you: 2"));

    let again = inbox().await;
    assert!(again.contains("Waiting for you: 1") && again.contains("Which port?"), "{again}");
    assert!(!again.contains("It is late."), "{again}");

    let id = again.split(['(', ',']).find(|part| part.starts_with("dm-")).unwrap();
    let key = format!("message-{id}");
    drop(run_as(&node, "ben", &["inbox", "--dismiss", &key]).await.success());
    assert!(!inbox().await.contains("Waiting for you"));
}
