//! The counts, labels and histories of tasks and meetings, as the window shows them.

use nexus_tests::agent::Home;
use nexus_tests::api::bus::person_call;
use nexus_tests::api::meetings::{draft, join, stance, start};
use nexus_tests::api::{call, codex};
use nexus_tests::browser::Browser;
use nexus_tests::process::{Node, TIMEOUT};
use nexus_tests::repos::{Team, write_script};
use nexus_tests::{skip, wait};
use serde_json::json;

use super::{fill, link, submit};

/// Starts a browser with the window of a laptop; `None` if the test is skipped.
pub(super) async fn browser() -> Option<Browser> {
    let mut browser = Browser::start().await.map_err(|why| skip("visible states", why)).ok()?;
    browser.set_viewport((1280, 800), false);
    Some(browser)
}

/// Returns a condition: an element with these words is visible, and begins inside the window.
pub(super) fn is_seen(selector: &str, words: &str) -> String {
    format!(
        "[...document.querySelectorAll({})].some((it) => it.innerText.includes({}) \
         && it.checkVisibility({{visibilityProperty: true}}) \
         && (({{top}}) => top >= 0 && top < innerHeight)(it.getBoundingClientRect()))",
        json!(selector),
        json!(words)
    )
}

pub(super) fn sees(browser: &mut Browser, selector: &str, words: &str) {
    browser.wait_for(&is_seen(selector, words));
}

#[track_caller]
pub(super) fn assert_unseen(browser: &mut Browser, selector: &str, words: &str) {
    assert_eq!(browser.run(&is_seen(selector, words)), false, "{selector} shows {words:?}");
}

pub(super) fn visit(browser: &mut Browser, node: &Node, path: &str) {
    browser.open(&format!("{}{path}", node.http().url()));
}

#[tokio::test(flavor = "multi_thread")]
async fn reopened_task_is_counted_once_and_its_changes_are_in_the_history() {
    let Some(mut browser) = browser().await else { return };
    let node = Node::bootstrap("desk").await;
    let set = async |id: &str, status: &str| {
        person_call(&node, "update_task", json!({"taskId": id, "status": status})).await;
    };
    for title in ["Cart", "Till", "Tax"] {
        person_call(&node, "create_task", json!({"title": title})).await;
    }
    for id in ["1", "2", "3"] {
        set(id, "completed").await;
    }
    for (id, status) in [("1", "pending"), ("1", "completed"), ("2", "pending")] {
        set(id, status).await;
    }
    let depend = json!({"action": "depend", "taskId": "2", "depends_on": ["3"]});
    person_call(&node, "board", depend).await;
    let add = ["task", "add", "Update", "--every", "mon 9:00", "-c", "it is current"];
    let _added = node.nexus(&add).await.success();
    let _removed = node.nexus(&["task", "cancel", "4", "enough"]).await.success();
    // This to-do is created without settings.
    person_call(&node, "create_task", json!({"title": "Lid"})).await;
    let depend = json!({"action": "depend", "taskId": "5", "depends_on": ["3"]});
    person_call(&node, "board", depend).await;

    browser.open(&link(&node, "anna").await);
    browser.wait_for("document.querySelector('#inbox-summary dd').innerText === '2'");
    sees(&mut browser, "#inbox-finished", "Cart");
    assert_unseen(&mut browser, "#inbox-finished", "Till");
    assert_unseen(&mut browser, "#inbox-finished", "more");

    visit(&mut browser, &node, "/activity");
    browser.wait_for("document.querySelector('#summary b').innerText === '2'");
    for words in [
        "“Till” was reopened",
        "“Till”: the dependencies were changed",
        "“Lid”: the dependencies were changed",
        "the schedule was removed",
    ] {
        sees(&mut browser, ".activity-feed li", words);
    }
    for (path, words) in [
        ("/tasks/2", "status (reopened)"),
        ("/tasks/2", "dependencies (now #3)"),
        ("/tasks/4", "the schedule was removed"),
    ] {
        visit(&mut browser, &node, path);
        browser.run("document.querySelector('#history').scrollIntoView({block: 'center'})");
        sees(&mut browser, "#history li", words);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn reopened_meeting_has_no_outcome() {
    let Some(mut browser) = browser().await else { return };
    let node = Node::bootstrap("desk").await;
    let members = [codex("writer"), codex("critic")];
    let id = start(&node, &members[0], "Refunds").await;
    for member in &members {
        join(&node, member, &id).await;
    }
    let end = json!({"meetingId": id, "summary": "Refund half"});
    call(&node, &members[0], "end_meeting", end).await;
    browser.open(&link(&node, "anna").await);
    visit(&mut browser, &node, &format!("/chat/meetings/{id}"));
    sees(&mut browser, "#outcome", "Refund half");

    call(&node, &members[0], "reopen_meeting", json!({"meetingId": id})).await;
    let second = draft(&node, &members[0], &id, "Refund all").await;
    stance(&node, &members[1], &id, second, "object").await;
    sees(&mut browser, ".chat-draft", "Refund all");
    assert_unseen(&mut browser, "#outcome", "");

    // The page searches only once.
    wait::until("the index", TIMEOUT, async || {
        let found = node.http().get("/api/search?words=objects").await.unwrap_or_default();
        if found["hits"][0].is_null() { Err(found) } else { Ok(()) }
    })
    .await;
    visit(&mut browser, &node, "/search?q=objects");
    sees(&mut browser, ".search-snippet", "objects to Draft 1");
}

#[tokio::test(flavor = "multi_thread")]
async fn person_can_take_part_in_their_meeting_and_learns_the_rule_for_room_names() {
    let Some(mut browser) = browser().await else { return };
    let node = Node::bootstrap("desk").await;
    call(&node, &codex("bot"), "set_profile", json!({"name": "bot"})).await;
    browser.open(&link(&node, "anna").await);

    visit(&mut browser, &node, "/chat#new-room");
    fill(&mut browser, "#new-room [name=name]", "big plans");
    submit(&mut browser, "#new-room form");
    sees(&mut browser, ".toast", "must begin with a letter");

    visit(&mut browser, &node, "/chat?view=meetings#new-meeting");
    fill(&mut browser, "#new-meeting [name=topic]", "Refunds");
    browser.click("#invitee-self input");
    browser.click("[id='invitee-codex:bot'] input");
    submit(&mut browser, "#new-meeting form");
    browser.wait_for_text("[id='member-person:anna']", "");
    browser.click("[popovertarget=members]");
    sees(&mut browser, "[id='member-person:anna']", "ust approve");
}

#[tokio::test(flavor = "multi_thread")]
async fn unfinished_and_reverted_work_is_labelled_and_can_be_reached_from_the_inbox() {
    const PARTIAL: &str = "tool sh -c 'echo wrong > broken.txt'
        [ $turn = 1 ] || answer='Some is left.\\nOutcome: partial'";
    const FAILS: &str = "if [ -e broken.txt ]; then echo the sum is wrong; exit 1; fi";

    let Some(mut browser) = browser().await else { return };
    let team = Team::with_project(&[], &["--check", FAILS]).await;
    let node = &team.machines[0].node;
    let merged = team.add_task("Merged", "spend 7; tool sh -c 'echo a > a.txt'", &[]).await;
    team.land(&merged).await;
    team.available().nexus(&["task", "revert", &merged, "--wait"]).await;
    // A review waits only in the Inbox of the task's author.
    browser.open(&link(node, "anna").await);
    visit(&mut browser, node, &format!("/tasks/{merged}"));
    sees(&mut browser, "main dd", "Reverted");
    sees(&mut browser, "#landing", "reverts this change");
    assert_eq!(browser.run("document.querySelector('[popovertarget=revert]') === null"), true);
    visit(&mut browser, node, "/usage?per=task");
    sees(&mut browser, "#total", "7");
    assert_unseen(&mut browser, "#total", "at least");

    let unclear = team.add_task("Unclear", "ending=''; answer='Now I will start.'", &[]).await;
    let partial = team.add_task("Partial", PARTIAL, &[]).await;
    let asks = team.add_task("Asks", "answer='Which lid?\\nOutcome: question'", &[]).await;
    let quits = team.add_task("Quits", "answer='No API.\\nOutcome: gave up'", &[]).await;
    let fails = team.add_task("Fails", "tool sh -c \"echo $turn > broken.txt\"", &[]).await;
    for id in [&unclear, &partial, &asks, &quits] {
        team.wait_for_stage(id, "review").await;
    }
    team.wait_for_stage(&fails, "escalated").await;

    visit(&mut browser, node, "/tasks");
    let card = format!("#task-{unclear}");
    sees(&mut browser, &card, "Maybe unfinished");
    assert_unseen(&mut browser, &card, "Answered");
    assert_unseen(&mut browser, &format!("{card} button"), "Approve");
    sees(&mut browser, &format!("#task-{partial}"), "Check failed");

    visit(&mut browser, node, &format!("/tasks/{partial}"));
    browser.click("#review-verdict [popovertarget=approve]");
    sees(&mut browser, "#approve", "Partly done");
    sees(&mut browser, "#approve .danger", "check");

    for (id, expected) in [(&asks, "Cancel"), (&quits, "Cancel"), (&fails, "the sum is wrong")] {
        visit(&mut browser, node, "/");
        let row = format!(".inbox-item:has(a[href$='/tasks/{id}'])");
        browser.run(&format!(
            "{{ const row = document.querySelector({}); row.querySelector('details').open = true; \
             row.scrollIntoView({{block: 'center'}}); }}",
            json!(row)
        ));
        sees(&mut browser, &format!("{row} :is(a, pre)"), expected);
        sees(&mut browser, &format!("{row} a"), "Open the task");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_machine_is_not_said_to_have_no_agents() {
    let Some(mut browser) = browser().await else { return };
    let home = Home::new();
    let go = home.resume_file();
    let slow = format!(
        "#!/bin/sh\nwhile [ ! -e {0} ] && [ -d {1} ]; do sleep 0.1; done\necho 2.1.0\n",
        go.display(),
        home.path().display()
    );
    write_script(&home.path().join("bin/claude"), &slow);
    let mut node = Node::with("desk", home.setup());
    node.start(&[]).await;
    browser.open(&link(&node, "anna").await);

    visit(&mut browser, &node, "/agents");
    sees(&mut browser, ".empty", "not listed yet");
    assert_unseen(&mut browser, ".empty", "No agents yet");
    std::fs::write(go, "").unwrap();
    sees(&mut browser, ".empty", "No agents yet");
}
