//! A control does what it says, to what the window shows.

use nexus_tests::api::bus::person_call;
use nexus_tests::api::{call, codex, instance};
use nexus_tests::browser::Browser;
use nexus_tests::process::{Node, text};
use nexus_tests::repos::Team;
use nexus_tests::skip;
use serde_json::{Value, json};

use super::{fill, link, submit};

/// Records each question of the page in `question`, and answers it with `answer`.
const ASK: &str = "window.answer = false; \
                   window.confirm = (words) => { window.question = words; return answer; }; 0";

async fn sign_in(node: &Node) -> Option<Browser> {
    let mut browser = Browser::start().await.map_err(|why| skip("the controls", why)).ok()?;
    browser.set_viewport((1280, 800), false);
    browser.open(&link(node, "anna").await);
    Some(browser)
}

fn visit(browser: &mut Browser, node: &Node, path: &str) {
    browser.open(&format!("{}{path}", node.http().url()));
    browser.wait_until_live();
}

/// Waits until an element that matches a selector has these words, and is inside the window.
fn wait_until_seen(browser: &mut Browser, selector: &str, words: &str) {
    browser.wait_for(&format!(
        "[...document.querySelectorAll({})].some((it) => {{
            const {{ top, bottom }} = it.getBoundingClientRect();
            return it.checkVisibility() && it.innerText?.includes({}) && top >= 0
                && bottom <= innerHeight;
        }})",
        json!(selector),
        json!(words)
    ));
}

async fn task(node: &Node, id: &str) -> Value {
    call(node, &instance("test"), "get_task", json!({"taskId": id})).await
}

#[tokio::test(flavor = "multi_thread")]
async fn card_of_a_question_or_a_surrender_cannot_be_approved() {
    let team = Team::with_project(&[], &[]).await;
    let node = &team.machines[0].node;
    let Some(mut browser) = sign_in(node).await else { return };
    for (title, answer) in
        [("Copy", r"No API.\nOutcome: gave up"), ("Tax", r"Net?\nOutcome: question")]
    {
        let id = team.add_task(title, &format!("answer='{answer}'"), &[]).await;
        team.wait_for_stage(&id, "review").await;
        let refused = team.available().try_nexus(&["task", "approve", &id, "--wait"]).await;
        assert!(refused.code() == 1 && refused.stderr.contains("or cancel the task"), "{refused}");
    }

    visit(&mut browser, node, "/tasks?view=board");
    for title in ["Copy", "Tax"] {
        wait_until_seen(&mut browser, ".board-card", title);
    }
    // A drag clicks the control that leads to the column.
    let approvals = ".board-card :is([value=accept], [data-to=completed])";
    assert_eq!(browser.run(&format!("document.querySelectorAll('{approvals}').length")), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn retry_names_the_dependency_that_it_drops() {
    let node = Node::bootstrap("desk").await;
    let Some(mut browser) = sign_in(&node).await else { return };
    person_call(&node, "create_task", json!({"title": "Copy", "criteria": ["copied"]})).await;
    let second = json!({"title": "Drop", "criteria": ["gone"], "depends_on": ["1"]});
    person_call(&node, "create_task", second).await;
    person_call(&node, "board", json!({"action": "cancel", "taskId": "1"})).await;

    visit(&mut browser, &node, "/tasks/2");
    wait_until_seen(&mut browser, "#page-actions [value=assign]", "Start without task 1");
    wait_until_seen(&mut browser, "#send", "Start without task 1");
    browser.click("#page-actions [value=assign]");
    wait_until_seen(&mut browser, "#history li", "emoved the dependency on task 1");
}

#[tokio::test(flavor = "multi_thread")]
async fn emptied_fields_are_removed_or_refused() {
    let node = Node::bootstrap("desk").await;
    let Some(mut browser) = sign_in(&node).await else { return };
    for start in [false, true] {
        let task =
            json!({"title": "Cart", "criteria": ["sums"], "max_tokens": 900, "start": start});
        person_call(&node, "create_task", task).await;
    }
    let empty = |browser: &mut Browser, id: &str| {
        visit(browser, &node, &format!("/tasks/{id}#edit"));
        browser.wait_for("document.querySelector('#edit:popover-open')");
        fill(browser, "#edit [name=tokens]", "");
        fill(browser, "#edit [name=criteria]", " ");
        submit(browser, "#edit form");
    };

    empty(&mut browser, "1");
    wait_until_seen(&mut browser, "#history li", "criteria, token budget");
    let draft = task(&node, "1").await["draft"].take();
    assert!(draft["max_tokens"].is_null() && draft["criteria"][0].is_null(), "{draft}");

    // A started task needs criteria.
    empty(&mut browser, "2");
    wait_until_seen(&mut browser, "#edit .toast", "1 to 20 acceptance criteria");
    assert_eq!(task(&node, "2").await["board"]["max_tokens"], 900);
}

#[tokio::test(flavor = "multi_thread")]
async fn reply_to_a_bot_asks_for_an_answer() {
    let node = Node::bootstrap("desk").await;
    let Some(mut browser) = sign_in(&node).await else { return };
    let bot = instance("bot");
    call(&node, &bot, "read", json!({})).await;
    visit(&mut browser, &node, &format!("/chat/with/{}", bot.id()));
    for order in ["List the files", "Count them", "Sort them"] {
        wait_until_seen(&mut browser, "#composer label", "Expect a reply");
        fill(&mut browser, "#composer textarea", order);
        submit(&mut browser, "#composer");
        browser.wait_for("document.querySelector('#composer textarea').value === ''");
        let read = call(&node, &bot, "read", json!({})).await;
        let last = read["messages"].as_array().unwrap().last().unwrap().clone();
        assert!(last["text"] == order && last["expectsReply"] == true, "{read}");

        let answer = format!("{order}: done. Anything else?");
        let reply = json!({"messageId": last["messageId"], "text": answer, "expectsReply": true});
        call(&node, &bot, "reply", reply).await;
        wait_until_seen(&mut browser, "#composer .truncate", order);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn opener_and_those_who_have_posted_can_vote() {
    let node = Node::bootstrap("desk").await;
    let Some(mut browser) = sign_in(&node).await else { return };
    call(&node, &codex("one"), "room", json!({"action": "join", "name": "dev"})).await;
    call(&node, &codex("one"), "room", json!({"action": "leave", "name": "dev"})).await;
    person_call(&node, "send_message", json!({"meetingId": "dev", "message": "Hello"})).await;

    visit(&mut browser, &node, "/chat/dev#new-vote");
    fill(&mut browser, "#new-vote [name=question]", "Drop the database?");
    fill(&mut browser, "#new-vote [name=options]", "yes\nno");
    submit(&mut browser, "#new-vote form");
    wait_until_seen(&mut browser, ".vote .chat-stances", "pat");
    assert_eq!(browser.run("document.querySelector('.vote-default')"), Value::Null);
    browser.click(".vote > form .vote-option[value=no]");
    wait_until_seen(&mut browser, ".vote", "An option wins with 2 votes.");

    let stranger = node.nexus(&["decide", "vote", "1", "yes", "--as", "ben"]).await;
    assert!(stranger.stderr.contains("had not joined its room or posted there"), "{stranger}");
    person_call(&node, "decide", json!({"action": "vote", "id": 1, "option": "no"})).await;
    wait_until_seen(&mut browser, ".vote", "Decided by vote.");

    let open = ["decide", "open", "Ship?", "yes", "no", "--room", "dev", "--within", "1s"];
    drop(node.nexus(&open).await.success());
    wait_until_seen(&mut browser, ".vote", "Time ran out without a result.");
}

#[tokio::test(flavor = "multi_thread")]
async fn denial_is_announced_and_enter_grants_only_the_ticked_permission() {
    let node = Node::bootstrap("desk").await;
    let Some(mut browser) = sign_in(&node).await else { return };
    let mut lap = Node::new("lap");
    lap.join_as_colleague(&node, &["--learner"]).await;
    drop(node.nexus(&["access", "allow", "lap", "read"]).await.success());

    visit(&mut browser, &node, "/permissions");
    browser.run(ASK);
    let revoke = "#access .row [value=deny]";
    wait_until_seen(&mut browser, revoke, "Revoke and deny");
    browser.click(revoke);
    browser.wait_for("window.question?.includes('then need your consent')");
    browser.run("window.answer = true");
    browser.click(revoke);
    wait_until_seen(&mut browser, "#access .row", "Denied");
    browser.click("#page-actions [popovertarget=grant]");
    wait_until_seen(&mut browser, "#grant .callout", "also lifts that denial");

    fill(&mut browser, "#grant [name=who]", "lap");
    browser.click("#grant [value=permit]");
    browser.click("#single [name=send]");
    browser.press("Enter");
    wait_until_seen(&mut browser, "#access .row", "Send prompts");
    let shown = text(&browser.run("document.querySelector('#access').innerText"));
    assert!(!shown.contains("Read sessions") && !shown.contains("Denied"), "{shown}");
}

#[tokio::test(flavor = "multi_thread")]
async fn reopening_a_decided_meeting_asks_first_and_names_its_author() {
    let node = Node::bootstrap("desk").await;
    let Some(mut browser) = sign_in(&node).await else { return };
    let [one, two] = ["one", "two"].map(codex);
    let id = text(&call(&node, &one, "start_meeting", json!({"topic": "Tax"})).await["meetingId"]);
    call(&node, &two, "join_meeting", json!({"meetingId": id})).await;
    let draft = json!({"meetingId": id, "message": "Net.", "draft": true});
    let draft = call(&node, &one, "send_message", draft).await["messageId"].take();
    let stance = json!({"meetingId": id, "messageId": draft, "stance": "endorse"});
    call(&node, &one, "stance", stance.clone()).await;
    assert_eq!(call(&node, &two, "stance", stance).await["decided"], true);

    visit(&mut browser, &node, &format!("/chat/meetings/{id}"));
    browser.run(ASK);
    browser.click("#chat-closed [value=reopen]");
    browser.wait_for("window.question?.includes('no longer stands')");
    wait_until_seen(&mut browser, "#chat-closed", "Reopen");
    browser.run("window.answer = true");
    browser.click("#chat-closed [value=reopen]");
    wait_until_seen(&mut browser, "[role=log] *", "anna reopened the meeting.");
}

#[tokio::test(flavor = "multi_thread")]
async fn edit_of_a_deleted_document_can_be_saved_as_a_new_one() {
    let node = Node::bootstrap("desk").await;
    let Some(mut browser) = sign_in(&node).await else { return };
    let document = json!({"docId": "plan", "title": "Plan", "content": "Sell pots."});
    call(&node, &codex("one"), "sync_global_doc", document).await;
    visit(&mut browser, &node, "/documents/plan?edit=save");
    fill(&mut browser, "#editor textarea", "Sell pans.");
    drop(node.nexus(&["doc", "delete", "plan"]).await.success());

    browser.click("#save");
    wait_until_seen(&mut browser, "#conflict", "Someone has deleted this document");
    assert_eq!(node.nexus(&["doc", "show", "plan"]).await.code(), 1);
    wait_until_seen(&mut browser, "#overwrite", "Save as a new document");
    browser.click("#overwrite");
    wait_until_seen(&mut browser, "#document", "Sell pans.");
    wait_until_seen(&mut browser, "main h1", "Plan");
}
