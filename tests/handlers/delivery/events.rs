//! The text that each hook event returns: online peers, and each notification once.

use nexus_tests::process::{TIMEOUT, text};
use nexus_tests::wait;
use serde_json::{Value, json};

use super::{Conversation, assert_no_news};
use crate::node::Node;

/// Reports `SessionStart`, and returns the text for the model.
async fn started(conversation: &Conversation<'_>, source: &str) -> String {
    let answer = conversation.event("SessionStart", json!({"source": source})).await;
    text(&answer["output"]["hookSpecificOutput"]["additionalContext"])
}

#[tokio::test(flavor = "multi_thread")]
async fn introduction_lists_five_online_peers() {
    let node = Node::bootstrap("desk").await;
    let mut others = Vec::new();
    for session in ["gone", "a", "b", "c", "d", "e", "hears"] {
        others.push(Conversation::start(&node, session).await);
    }
    let [gone, .., hears] = others.as_slice() else { panic!() };
    gone.event("SessionEnd", json!({"reason": "other"})).await;
    gone.wait_for_status("offline").await;
    others[5].wait_for_status("idle").await;
    hears.hook_text("Stop").await;
    let new = Conversation { node: &node, session: "new".to_owned() };
    let introduced = async {
        hears.wait_for_status("listening").await;
        started(&new, "startup").await
    };
    let shown = tokio::select! {
        news = hears.wait("idle", "w", json!({})) => panic!("{news}"),
        shown = introduced => shown,
    };
    assert!(shown.contains("hears on desk (reacts to a message at once)"), "{shown}");
    assert!(shown.contains("e on desk (idle, sees a message at its next prompt)"), "{shown}");
    assert_eq!(shown.matches(" on desk (").count(), 5, "{shown}");
    assert!(shown.contains("; and 1 more."), "{shown}");
    assert!(!shown.contains("gone"), "{shown}");
}

/// A kind of notification.
#[derive(Debug, Clone, Copy)]
enum News {
    Mail,
    Notice,
    Meeting,
}

impl News {
    /// Triggers the notification, and returns words that its text must contain.
    async fn happen(
        self,
        a: &Conversation<'_>,
        b: &Conversation<'_>,
        meeting: &Value,
    ) -> &'static str {
        match self {
            Self::Mail => {
                a.send("b", "a letter", json!({})).await;
                "1 new direct message"
            }
            Self::Notice => {
                a.event("UserPromptSubmit", json!({"automatic": false})).await;
                a.wait_for_status("working").await;
                let note = json!({"wake": false, "notifyWhenIdle": true});
                b.send("a", "tell me when you are done", note).await;
                a.hook_text("Stop").await;
                "a has ended its turn."
            }
            Self::Meeting => {
                let said = json!({"message": "a word", "meetingId": meeting});
                a.call("send_message", said).await;
                "Meeting \"Release\""
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn hooks_announce_mail_notices_and_meetings_once() {
    let node = Node::bootstrap("desk").await;
    let a = Conversation::start(&node, "a").await;
    let b = Conversation::start(&node, "b").await;
    let meeting = a.call("start_meeting", json!({"topic": "Release"})).await["meetingId"].clone();
    b.call("join_meeting", json!({"meetingId": meeting})).await;
    for event in ["UserPromptSubmit", "PostToolUse", "Stop"] {
        for news in [News::Mail, News::Notice, News::Meeting] {
            b.prompt().await;
            let words = news.happen(&a, &b, &meeting).await;
            // A notice is written asynchronously.
            let shown = wait::until(&format!("{news:?} at {event}"), TIMEOUT, async || {
                let shown = b.hook_text(event).await;
                if shown.contains(words) { Ok(shown) } else { Err(shown) }
            })
            .await;
            assert!(!shown.contains("Automatic turn"), "there is no limit: {shown}");
            let again = b.hook_text(event).await;
            assert!(!again.contains(words), "{news:?} at {event} comes twice: {again}");
            b.call("read", json!({"count": 50})).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn async_member_is_not_woken_by_a_meeting() {
    let node = Node::bootstrap("desk").await;
    let a = Conversation::start(&node, "a").await;
    let b = Conversation::start(&node, "b").await;
    let meeting = a.call("start_meeting", json!({"topic": "Release"})).await["meetingId"].clone();
    b.call("join_meeting", json!({"meetingId": meeting, "mode": "async"})).await;
    for (tool, args, words) in [
        ("send_message", json!({"message": "a word", "meetingId": meeting}), "1 new message #1"),
        ("end_meeting", json!({"meetingId": meeting, "summary": "all said"}), "\"all said\""),
    ] {
        b.prompt().await;
        a.call(tool, args).await;
        assert_eq!(b.hook_text("Stop").await, "", "{tool}");
        assert_no_news(b.wait("idle", tool, json!({}))).await;
        let shown = b.prompt().await;
        assert!(shown.contains(words), "{tool}: {shown}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn non_waking_message_waits_for_the_next_prompt() {
    let node = Node::bootstrap("desk").await;
    let a = Conversation::start(&node, "a").await;
    let b = Conversation::start(&node, "b").await;
    b.hook_text("Stop").await;
    a.send("b", "thanks", json!({"wake": false, "expectsReply": false})).await;
    assert_no_news(b.wait("idle", "w", json!({}))).await;
    let shown = b.prompt().await;
    assert!(shown.contains("\"thanks\" (no reply needed)"), "{shown}");
    assert!(!shown.contains("reply tool"), "{shown}");
}

#[tokio::test(flavor = "multi_thread")]
async fn woken_turn_starts_with_newer_messages_only() {
    let node = Node::bootstrap("desk").await;
    let a = Conversation::start(&node, "a").await;
    let b = Conversation::start(&node, "b").await;
    b.hook_text("Stop").await;
    a.send("b", "first", json!({})).await;
    let news = b.wait("idle", "w", json!({})).await;
    assert!(text(&news["text"]).contains("\"first\""), "{news}");
    a.send("b", "second", json!({})).await;
    let answer = b.event("UserPromptSubmit", json!({"automatic": true})).await;
    let shown = text(&answer["output"]["hookSpecificOutput"]["additionalContext"]);
    assert!(shown.contains("1 new direct message") && shown.contains("\"second\""), "{shown}");
    assert!(!shown.contains("first") && !shown.contains("earlier"), "{shown}");
    assert_eq!(b.prompt().await, "", "both texts were shown whole");
}

#[tokio::test(flavor = "multi_thread")]
async fn mail_waits_for_a_conversation_that_has_ended() {
    let node = Node::bootstrap("desk").await;
    let a = Conversation::start(&node, "a").await;
    let b = Conversation::start(&node, "b").await;
    b.event("SessionEnd", json!({"reason": "other"})).await;
    b.wait_for_status("offline").await;
    let sent = a.send("codex:b", "for tomorrow", json!({})).await;
    assert_eq!(sent["to"]["status"], "offline", "{sent}");
    let shown = started(&b, "resume").await;
    assert!(shown.ends_with("1 direct message is unread."), "{shown}");
    assert!(b.prompt().await.contains("\"for tomorrow\""));
    let read = b.call("read", json!({})).await;
    assert_eq!(read["messages"][0]["text"], "for tomorrow", "{read}");
}
