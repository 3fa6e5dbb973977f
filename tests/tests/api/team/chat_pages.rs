//! The Chat and Docs sections of the web UI.

use std::time::Duration;

use nexus_tests::browser::Browser;
use nexus_tests::process::{Node, text};
use nexus_tests::skip;
use nexus_tests::web::Session;
use nexus_tests::webhook::{HANG, Webhook};
use reqwest::Method;
use serde_json::{Value, json};

use crate::team::{Agent, anna, assert_has, desk};

async fn login_link(node: &Node) -> String {
    let link: Value = anna(node, &["open", "--json"]).await.parse().unwrap();
    text(&link["url"])
}

/// Returns a node with the agent `one`, and a session of anna, whom the cluster knows.
async fn start() -> (Node, Session) {
    let node = desk().await;
    anna(&node, &["room", "join", "dev"]).await;
    Agent::start(&node, "one").await;
    let session = Session::sign_in(&login_link(&node).await).await;
    (node, session)
}

async fn page(session: &Session, path: &str) -> String {
    let (status, page) = session.get(path).await;
    assert_eq!(status, 200, "{path}: {page}");
    page
}

/// Posts an encoded form, and checks that it is accepted.
async fn submit(session: &Session, path: &str, form: &str) {
    let (status, page) = session.post(path, form).await;
    assert_eq!(status, 303, "{path} {form}: {page}");
}

/// Returns the text between two others.
fn between<'a>(page: &'a str, before: &str, after: &str) -> &'a str {
    let (_, rest) = page.split_once(before).unwrap_or_else(|| panic!("no {before} in {page}"));
    rest.split(after).next().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn room_stays_unread_until_the_page_reports_it_seen() {
    let (node, session) = start().await;
    let one = Agent(&node, "one");
    one.join(false).await;
    anna(&node, &["room", "rate-limit", "off", "dev"]).await;
    one.say("**Staging** is <b>slow</b>\u{202e}").await.unwrap();
    one.say("Found it, @anna").await.unwrap();
    let room = page(&session, "/chat/dev").await;
    assert_has(&room, "<strong>Staging</strong> is &lt;b&gt;slow&lt;/b&gt;\\u202e");
    assert_has(&room, "chat-continued");
    assert_has(&page(&session, "/chat").await, ">2 unread<");
    submit(&session, "/chat/dev", "do=seen&upto=1").await;
    assert_has(&page(&session, "/chat").await, ">1 unread<");
    submit(&session, "/chat/dev", "do=seen&upto=2").await;
    assert!(!page(&session, "/chat").await.contains(" unread<"));

    // The mention is still in the Inbox, and is answered in its room.
    let inbox = page(&session, "/").await;
    assert_has(&inbox, "/chat/dev?message=2#message-2");
    let mention = between(&inbox, "name=\"mention\" value=\"", "\"");
    submit(&session, "/chat/dev", &format!("do=say&text=Thanks&author=one&mention={mention}"))
        .await;
    assert_has(&one.messages().await.concat(), "@one Thanks");
    assert!(!page(&session, "/").await.contains("name=\"mention\""));
}

#[tokio::test(flavor = "multi_thread")]
async fn earlier_messages_are_loaded_on_demand() {
    let (node, session) = start().await;
    for number in 1..=101 {
        let message = json!({"meetingId": "global", "message": format!("Step {number}")});
        Agent(&node, "one").call("send_message", message).await;
    }
    let has = |page: &str, id: u64| page.contains(&format!("id=\"message-{id}\""));
    let newest = page(&session, "/chat").await;
    assert!(has(&newest, 51) && has(&newest, 101) && !has(&newest, 50), "{newest}");
    assert_has(&newest, "data-part=\"/chat?before=51\"");
    let earlier = page(&session, "/chat?before=51").await;
    assert!(has(&earlier, 1) && has(&earlier, 50) && !has(&earlier, 51), "{earlier}");
    let around = page(&session, "/chat?message=20").await;
    assert!(has(&around, 20) && !has(&around, 101) && around.contains("chat-target"), "{around}");
}

#[tokio::test(flavor = "multi_thread")]
async fn vote_is_settled_and_reopened_in_its_room() {
    let (node, session) = start().await;
    Agent(&node, "one").join(false).await;
    let votes = "/chat?view=votes";
    submit(&session, votes, "do=open&room=dev&question=Which%3F&options=a%0Ab").await;
    let room = page(&session, "/chat/dev").await;
    assert!(room.matches("id=\"vote-1\"").count() == 1 && !room.contains("Options: a"), "{room}");
    submit(&session, votes, "do=settle&id=1&round=1&option=b").await;
    assert_has(&page(&session, "/chat/dev").await, "Decided by anna.");
    assert_eq!(session.post(votes, "do=settle&id=1&round=1&option=a").await.0, 409);
    submit(&session, votes, "do=reopen&id=1&text=New+numbers").await;
    assert_eq!(page(&session, "/chat/dev").await.matches("id=\"vote-1\"").count(), 1);
    assert_has(&page(&session, votes).await, "New numbers");
}

#[tokio::test(flavor = "multi_thread")]
async fn draft_appears_once_before_and_after_its_adoption() {
    let (node, session) = start().await;
    let one = Agent(&node, "one");
    let id = text(&one.call("start_meeting", json!({"topic": "Rounding"})).await["meetingId"]);
    let path = format!("/chat/meetings/{id}");
    submit(&session, &path, "do=join").await;
    let draft = json!({"meetingId": id, "message": "Round half up.", "draft": true});
    let number = one.call("send_message", draft).await["messageId"].clone();
    one.call("stance", json!({"meetingId": id, "messageId": number, "stance": "endorse"})).await;
    assert_eq!(page(&session, &path).await.matches("Round half up.").count(), 1);
    submit(&session, &path, &format!("do=endorse&message={number}")).await;
    let ended = page(&session, &path).await;
    assert!(ended.matches("Round half up.").count() == 1 && ended.contains("Adopted"), "{ended}");
}

#[tokio::test(flavor = "multi_thread")]
async fn opening_a_conversation_leaves_its_question_unread() {
    let (node, session) = start().await;
    let one = Agent(&node, "one");
    let path = "/chat/with/codex:one";
    one.call("send", json!({"to": "anna", "text": "Done.", "expectsReply": false})).await;
    let question = json!({"to": "anna", "text": "Deploy?", "expectsReply": true});
    let question = text(&one.call("send", question).await["messageId"]);
    assert_has(&page(&session, path).await, "Replying to “Deploy?”");
    assert_has(&page(&session, "/chat").await, ">2 unread<");
    submit(&session, path, &format!("do=seen&upto={question}")).await;
    assert_has(&page(&session, "/chat").await, ">1 unread<");
    submit(&session, path, &format!("do=reply&message={question}&text=Yes")).await;
    assert!(!page(&session, "/chat").await.contains(" unread<"));
    assert_eq!(one.messages().await, ["Yes"]);
    assert_eq!(session.get("/chat/with/codex:nobody").await.0, 404);
}

#[tokio::test(flavor = "multi_thread")]
async fn reply_leaves_the_other_question_of_its_sender_unread() {
    let (node, session) = start().await;
    let one = Agent(&node, "one");
    let ask = |words: &str| json!({"to": "anna", "text": words, "expectsReply": true});
    let first = text(&one.call("send", ask("Deploy?")).await["messageId"]);
    one.call("send", ask("Drop the old table?")).await;

    submit(&session, "/chat/with/codex:one", &format!("do=reply&message={first}&text=Yes")).await;

    assert_has(&page(&session, "/chat").await, ">1 unread<");
    assert_has(&page(&session, "/").await, "Drop the old table?");
}

#[tokio::test(flavor = "multi_thread")]
async fn document_keeps_its_revisions_until_it_is_deleted() {
    let (node, session) = start().await;
    let path = "/documents/rounding-rules";
    submit(&session, "/documents", "do=create&title=Rounding+rules&text=Upwards").await;
    let editor = page(&session, &format!("{path}?edit=save")).await;
    let first = between(&editor, "name=\"read_at\" value=\"", "\"");
    let theirs = json!({"docId": "rounding-rules", "title": "Rounding rules", "content": "Even"});
    Agent(&node, "one").call("get_global_doc", json!({"docId": "rounding-rules"})).await;
    Agent(&node, "one").call("sync_global_doc", theirs).await;
    let stale = format!("do=save&title=Rounding+rules&text=Mine&read_at={first}");
    let (_, conflict) = session.post(path, &stale).await;
    for part in ["nothing was saved", "Even", ">Mine</textarea>"] {
        assert_has(&conflict, part);
    }

    let current = page(&session, path).await;
    assert_eq!(current.matches("?revision=").count(), 2, "{current}");
    let newest = between(&current, "?revision=", "\"");
    assert_has(&page(&session, &format!("{path}?revision={newest}")).await, "Upwards");
    let restored = page(&session, &format!("{path}?edit=save&revision={first}")).await;
    assert_has(&restored, ">Upwards</textarea>");
    assert_has(&page(&session, "/documents?q=RULES").await, path);
    assert!(!page(&session, "/documents?q=other").await.contains(path));

    submit(&session, path, "do=delete").await;
    submit(&session, "/documents", "do=create&title=Rounding+rules&text=Again").await;
    assert_eq!(session.get(&format!("{path}?revision={first}")).await.0, 404);
}

/// Saves `base` and then `theirs` as an agent, and posts `own` as an edit of `base`. Each is a
/// title and a text. Returns the form and the response.
async fn edit_concurrently(
    node: &Node,
    session: &Session,
    [base, own, theirs]: [(&str, &str); 3],
) -> (String, (u16, String)) {
    let document = |(title, text)| json!({"docId": "plan", "title": title, "content": text});
    Agent(node, "one").try_call("get_global_doc", json!({"docId": "plan"})).await.ok();
    Agent(node, "one").call("sync_global_doc", document(base)).await;
    let editor = page(session, "/documents/plan?edit=save").await;
    let hidden = |name: &str| between(&editor, &format!("name=\"{name}\" value=\""), "\"");
    Agent(node, "one").call("sync_global_doc", document(theirs)).await;

    let (title, text) = own;
    let text = text.replace('\n', "%0D%0A");
    let read_at = hidden("read_at");
    let before = hidden("before_title");
    let form = format!("do=save&title={title}&text={text}&read_at={read_at}&before_title={before}");
    let response = session.post("/documents/plan", &form).await;
    (form, response)
}

async fn saved_plan(node: &Node) -> Value {
    let saved = Agent(node, "one").call("get_global_doc", json!({"docId": "plan"})).await;
    json!([saved["title"], saved["content"]])
}

#[tokio::test(flavor = "multi_thread")]
async fn edits_that_do_not_overlap_are_merged() {
    let (node, session) = start().await;
    for (edits, merged) in [
        ([("A", "a\nb\nc"), ("A", "a\nb\nC\nd"), ("A", "x\nb\nc")], ["A", "x\nb\nC\nd"]),
        ([("A", "a\r\nb\r\nc"), ("A", "a\nb\nC"), ("A", "x\r\nb\r\nc")], ["A", "x\nb\nC"]),
        ([("A", "a\n"), ("A", "b\n"), ("Renamed", "a\n")], ["Renamed", "b\n"]),
        ([("A", "a"), ("Renamed", "a"), ("A", "b")], ["Renamed", "b"]),
        ([("A", "a"), ("B", "b"), ("B", "b")], ["B", "b"]),
    ] {
        let (form, (status, _)) = edit_concurrently(&node, &session, edits).await;
        assert_eq!((status, saved_plan(&node).await), (303, json!(merged)), "{edits:?}");
        // The response may get lost.
        submit(&session, "/documents/plan", &form).await;
        assert_eq!(saved_plan(&node).await, json!(merged), "{edits:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn overlapping_edits_are_saved_only_by_overwriting() {
    let (node, session) = start().await;
    let long = "line\n".repeat(5_001);
    let longer = format!("{long}end");
    for (edits, shown, overwritten) in [
        // The other edit's rename and last line are kept. The heading looks like a conflict marker.
        (
            [("A", "a\n=======\nc"), ("A", "own\n=======\nc"), ("B", "other\n=======\nC")],
            "other",
            ["B", "own\n=======\nC"],
        ),
        ([("A", "a"), ("Own", "a"), ("Other", "b")], "becomes", ["Own", "b"]),
        ([("A", &long), ("A", "own"), ("A", &longer)], "own", ["A", "own"]),
    ] {
        let (form, (status, conflict)) = edit_concurrently(&node, &session, edits).await;
        assert_eq!(status, 200, "{conflict}");
        assert_has(between(&conflict, "document-conflict", "editor-actions"), shown);
        for more in ["", "&overwrite=2020-01-01T00:00:00.000Z"] {
            assert_eq!(session.post("/documents/plan", &format!("{form}{more}")).await.0, 200);
        }
        assert_eq!(saved_plan(&node).await, json!(edits[2]));

        let revision = between(&conflict, "name=\"overwrite\" value=\"", "\"");
        submit(&session, "/documents/plan", &format!("{form}&overwrite={revision}")).await;
        assert_eq!(saved_plan(&node).await, json!(overwritten));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn enter_completes_a_name_and_then_sends() {
    let mut browser = match Browser::start().await {
        Ok(browser) => browser,
        Err(why) => return skip("the composer", why),
    };
    let (node, _session) = start().await;
    browser.open(&login_link(&node).await);
    browser.wait_for("document.querySelector('main h1')");
    browser.open(&format!("{}/chat/dev", node.http().url()));
    browser.wait_for("document.readyState === 'complete' && document.querySelector('#composer')");
    browser.run(
        "window.field = document.querySelector('#composer textarea'); field.focus(); \
         window.enter = (more) => field.dispatchEvent(new KeyboardEvent('keydown', \
         { key: 'Enter', bubbles: true, cancelable: true, ...more })); \
         field.value = 'Look, @o'; field.dispatchEvent(new Event('input', { bubbles: true }))",
    );
    assert_eq!(browser.run("enter({}); field.value"), json!("Look, @one "));
    assert_eq!(browser.run("enter({ shiftKey: true }) && enter({ isComposing: true })"), true);
    browser.run("enter({})");
    browser.wait_for("document.querySelector('#message-1 .mention')?.textContent === '@one'");
    assert_eq!(browser.errors(), Vec::<String>::new());
}

/// Opens the room `dev` as anna, in a browser that has the focus.
async fn open_room(browser: &mut Browser, node: &Node) {
    browser.set_viewport((1280, 800), false);
    browser.open(&login_link(node).await);
    browser.open(&format!("{}/chat/dev", node.http().url()));
    let tab = browser.current_tab();
    browser.show_tab(&tab);
}

#[tokio::test(flavor = "multi_thread")]
async fn copy_button_puts_a_code_block_on_the_clipboard() {
    let mut browser = match Browser::start().await {
        Ok(browser) => browser,
        Err(why) => return skip("the copy button", why),
    };
    let (node, _session) = start().await;
    let one = Agent(&node, "one");
    one.join(false).await;
    let code = "if a < b && c {\n\tprintln!(\"hot\");\n}";
    one.say(&format!("Run `this`:\n\n```sh\nmake\n```\n\n```rust\n{code}\n```")).await.unwrap();
    open_room(&mut browser, &node).await;

    // The confirmation disappears after a moment, so the test records it.
    browser.run(
        "new MutationObserver(([it]) => window.confirmation ??= it.target.dataset.localCopied)\
         .observe(document.body, {subtree: true, attributeFilter: ['data-local-copied']})",
    );
    browser.click(".markdown-code + .markdown-code [data-copy]");
    browser.wait_for("window.confirmation === 'Copied'");
    browser.click("#composer textarea");
    browser.press("Ctrl-v");
    let pasted = "document.querySelector('#composer textarea').value";
    browser.wait_for(pasted);
    assert_eq!(browser.run(pasted), code);
    assert_eq!(browser.errors(), Vec::<String>::new());
}

#[tokio::test(flavor = "multi_thread")]
async fn mention_shown_in_a_focused_room_is_not_sent_to_a_webhook() {
    let mut browser = match Browser::start().await {
        Ok(browser) => browser,
        Err(why) => return skip("a mention in a focused room", why),
    };
    let (node, _session) = start().await;
    let one = Agent(&node, "one");
    let two = Agent::start(&node, "two").await;
    one.join(false).await;
    anna(&node, &["room", "join", "ops"]).await;
    two.call("room", json!({"action": "join", "name": "ops"})).await;
    let webhook = Webhook::start(&[HANG]).await;
    anna(&node, &["notify", "add", &webhook.url]).await;
    browser.record_streams();
    open_room(&mut browser, &node).await;
    browser.wait_for("streams.some((it) => it.readyState === 1 && it.url.includes('reading'))");

    // The first request hangs, so that the mention is shown in time on a slow machine too.
    two.call("send", json!({"to": "anna", "text": "retried"})).await;
    webhook.wait_for(1).await;
    one.say("In this room, @anna").await.unwrap();
    browser.wait_for_text("#chat-log", "In this room");
    webhook.wait_for(2).await;
    two.call("send_message", json!({"meetingId": "ops", "message": "Elsewhere, @anna"})).await;
    let texts = webhook.texts(3).await;
    assert_eq!(texts[..2], ["retried"; 2]);
    assert_has(&text(&texts[2]), "Elsewhere");
    assert_eq!(browser.errors(), Vec::<String>::new());
}

#[tokio::test(flavor = "multi_thread")]
async fn stream_forbids_the_reuse_of_its_connection() {
    let (_node, session) = start().await;
    for path in ["/", "/live"] {
        let request = session.request(Method::GET, path).header("accept", "text/event-stream");
        let stream = request.send().await.unwrap();
        assert_eq!(stream.headers()["content-type"], "text/event-stream", "{path}");
        assert_eq!(stream.headers()["connection"], "close", "{path}");
    }
}

/// Returns the next version of a page from its stream.
async fn next_version(stream: &mut reqwest::Response) -> String {
    let mut event = Vec::new();
    while !event.ends_with(b"\n\n") {
        let chunk = tokio::time::timeout(Duration::from_secs(20), stream.chunk()).await;
        event.extend_from_slice(&chunk.expect("the page is updated").unwrap().unwrap());
    }
    String::from_utf8(event).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn open_inbox_drops_a_mention_that_was_read_elsewhere() {
    let (node, session) = start().await;
    let one = Agent(&node, "one");
    one.join(false).await;
    one.say("Found it, @anna").await.unwrap();
    let request = session.request(Method::GET, "/").header("accept", "text/event-stream");
    let mut stream = request.send().await.unwrap();
    assert_has(&next_version(&mut stream).await, "name=\"mention\"");
    anna(&node, &["inbox"]).await;
    while next_version(&mut stream).await.contains("name=\"mention\"") {}
}

#[tokio::test(flavor = "multi_thread")]
async fn activity_does_not_count_a_reopened_task_as_done() {
    let (_node, session) = start().await;
    submit(&session, "/tasks", "do=add&title=Sweep").await;
    submit(&session, "/tasks/1", "do=hand_in").await;
    assert_has(&page(&session, "/activity").await, "<b>1</b> <span>Task done</span>");
    submit(&session, "/tasks/1", "do=reopen").await;
    assert_has(&page(&session, "/activity").await, "<b>0</b> <span>Tasks done</span>");
}
