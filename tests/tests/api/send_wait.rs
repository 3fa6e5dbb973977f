//! `nexus send --wait`.

use nexus_tests::api::delivery::Conversation;
use nexus_tests::api::mail::register;
use nexus_tests::api::{call, codex, instance, texts};
use nexus_tests::command::Running;
use nexus_tests::process::{Node, TIMEOUT, three_voters};
use nexus_tests::wait;
use serde_json::{Value, json};

const ASK: [&str; 6] = ["send", "shop", "green?", "--wait", "--as", "anna"];

/// Asks the agent, and returns the command once it has printed this reason for waiting.
async fn ask(node: &Node, flags: &[&str], reason: &str) -> Running {
    let running = Running::start(node.command(&[ASK.as_slice(), flags].concat()));
    wait::until(reason, TIMEOUT, async || {
        let notes = running.stderr();
        if notes.contains(reason) { Ok(()) } else { Err(notes) }
    })
    .await;
    running
}

/// Waits until the agent can read the question, and replies to it.
async fn reply(node: &Node, text: &str) {
    let agent = codex("shop");
    let id: Value = wait::until("the question", TIMEOUT, async || {
        let read = node.http().call_as(&agent, "read", json!({}), None).await;
        let read = read.map_err(|error| error.to_string())?;
        read["messages"][0].get("messageId").cloned().ok_or_else(|| read.to_string())
    })
    .await;
    call(node, &agent, "reply", json!({"messageId": id, "text": text})).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn wait_prints_a_reply_or_a_plain_message_and_leaves_mail_unread() {
    let node = Node::bootstrap("desk").await;
    register(&node, &codex("shop"), "shop").await;
    let to_anna = |text: &str| json!({"to": "anna", "text": text});

    let running = ask(&node, &[], "Waiting for shop: the agent is idle").await;
    call(&node, &codex("other"), "send", to_anna("unrelated")).await;
    reply(&node, "yes\nall").await;
    assert_eq!(running.wait(TIMEOUT).await.success().stdout, "yes\nall\n");

    let running = ask(&node, &["--json"], "Waiting for shop").await;
    call(&node, &codex("shop"), "send", to_anna("before reading")).await;
    call(&node, &codex("shop"), "read", json!({})).await;
    call(&node, &codex("shop"), "send", to_anna("still")).await;
    let result = running.wait(TIMEOUT).await.success().json();
    assert_eq!(result["reply"]["text"], "still", "{result}");

    let inbox = node.nexus(&["inbox", "--as", "anna", "--json"]).await.json();
    assert_eq!(texts(&inbox), ["unrelated", "yes\nall", "before reading", "still"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn two_waits_on_one_agent_get_their_own_answer_or_the_reason() {
    let node = Node::bootstrap("desk").await;
    let agent = Conversation::start(&node, "shop").await;
    let first = ask(&node, &[], "Waiting for shop").await;
    let second = ask(&node, &[], "Waiting for shop").await;
    agent.prompt().await;
    let read = agent.call("read", json!({})).await;

    agent.send("anna", "Yes.", json!({})).await;
    let id = &read["messages"][1]["messageId"];
    agent.call("reply", json!({"messageId": id, "text": "No."})).await;
    assert_eq!(second.wait(TIMEOUT).await.success().stdout, "No.\n");

    assert!(agent.hook_text("Stop").await.contains("waits for an answer"));
    agent.hook_text("Stop").await;
    let output = first.wait(TIMEOUT).await;
    assert!(output.code() == 1 && output.stdout.is_empty(), "{output}");
    assert!(output.stderr.contains("no reply from shop: it has ended its turn"), "{output}");
}

#[tokio::test(flavor = "multi_thread")]
async fn wait_fails_after_its_timeout_and_refuses_invalid_flags() {
    let node = Node::bootstrap("desk").await;
    register(&node, &codex("shop"), "shop").await;
    for (flag, code, error) in [
        ("--timeout=1s", 6, "no reply from shop within 1s: the agent is idle"),
        ("--timeout=soon", 2, "soon"),
        ("--no-answer", 2, "--no-answer"),
    ] {
        let output = node.nexus(&[ASK.as_slice(), [flag].as_slice()].concat()).await;
        assert!(output.code() == code && output.stderr.contains(error), "{output}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn wait_names_a_pause_and_ends_after_it() {
    let node = Node::bootstrap("desk").await;
    let agent = instance("shop");
    call(&node, &agent, "read", json!({})).await;
    drop(node.nexus(&["pause"]).await.success());
    let read = call(&node, &agent, "read", json!({"waitSeconds": 50}));
    let resume = async {
        let running = ask(&node, &[], "paused until its owner runs `nexus resume`").await;
        drop(node.nexus(&["resume"]).await.success());
        running
    };
    let (read, running) = tokio::join!(read, resume);

    let answer = json!({"messageId": read["messages"][0]["messageId"], "text": "yes"});
    call(&node, &agent, "reply", answer).await;
    assert_eq!(running.wait(TIMEOUT).await.success().stdout, "yes\n");
}

#[cfg(target_os = "linux")]
#[tokio::test(flavor = "multi_thread")]
async fn wait_on_a_full_disk_fails_and_leaves_the_reply_unread() {
    let node = Node::bootstrap("desk").await;
    register(&node, &codex("shop"), "shop").await;
    let mut command = node.command(&ASK);
    command.stdout(std::fs::File::options().write(true).open("/dev/full").unwrap());
    let asking = command.stderr(std::process::Stdio::piped()).spawn().unwrap();
    reply(&node, "yes").await;

    let ended = asking.wait_with_output().unwrap();
    let said = String::from_utf8(ended.stderr).unwrap();
    assert!(ended.status.code() == Some(1) && said.contains("cannot write to standard"), "{said}");
    assert_eq!(texts(&node.nexus(&["inbox", "--as", "anna", "--json"]).await.json()), ["yes"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn wait_survives_a_queued_message_and_a_new_leader() {
    let [mut leader, desk, mut lap] = three_voters(["leader", "desk", "lap"]).await;
    register(&desk, &codex("shop"), "shop").await;
    leader.kill();
    lap.kill();
    let running = ask(&desk, &[], "the message is queued").await;
    lap.start(&[]).await;
    reply(&desk, "yes").await;
    assert_eq!(running.wait(TIMEOUT).await.success().stdout, "yes\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn wait_marks_the_reply_as_read_if_nothing_else_is_unread() {
    let node = Node::bootstrap("desk").await;
    register(&node, &codex("shop"), "shop").await;
    for text in ["yes", "still"] {
        let running = ask(&node, &[], "Waiting for shop").await;
        reply(&node, text).await;
        assert_eq!(running.wait(TIMEOUT).await.success().stdout.trim_end(), text);
    }
    let inbox = node.nexus(&["inbox", "--as", "anna", "--json"]).await.json();
    assert!(texts(&inbox).is_empty(), "{inbox}");
}
