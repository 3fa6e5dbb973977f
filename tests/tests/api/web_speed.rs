//! Measures the web UI with much data, beside the same pages with almost none:
//!
//! ```text
//! cargo build && cargo test -p nexus-tests --test api -- --ignored --nocapture --test-threads 1 \
//!     web_speed
//! ```
//!
//! Each test can be run alone. The figures are printed with their targets, and never checked.
//! `search_speed` measures the search of sessions.

mod data;

use std::fmt;
use std::time::Duration;

use nexus_contract::approvals::PATH_APPROVALS;
use nexus_tests::agent::{Home, SESSION};
use nexus_tests::approval::Dialog;
use nexus_tests::browser::Browser;
use nexus_tests::process::{Node, text};
use nexus_tests::repos::Team;
use nexus_tests::web::Session;
use nexus_tests::webhook::Webhook;
use serde_json::json;
use tokio::time::Instant;

/// The number of samples of a page.
const ROUNDS: usize = 7;
/// The same for approvals. Twice this many stay within the burst that a webhook gets at once.
const APPROVAL_ROUNDS: usize = 5;
/// Resolves once the page has been painted, and its scripts are idle.
const PAINTED: &str = "new Promise((done) => requestAnimationFrame(() => setTimeout(done)))";

/// The samples of one figure, in their order. The first one meets cold caches.
#[derive(Default)]
struct Samples(Vec<Duration>);

impl fmt::Display for Samples {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut sorted = self.0.clone();
        sorted.sort();
        write!(out, "{:>7.1?} (first {:>7.1?})", sorted[sorted.len() / 2], self.0[0])
    }
}

async fn link(node: &Node) -> String {
    text(&node.nexus(&["open", "--as", "anna", "--json"]).await.success().json()["url"])
}

async fn open_browser(node: &Node) -> Browser {
    let mut browser = Browser::start().await.unwrap();
    browser.set_viewport((1280, 800), false);
    browser.open(&link(node).await);
    browser.wait_until_live();
    browser
}

/// Measures the time until a page has arrived.
async fn server_time(session: &Session, path: &str) -> Samples {
    let mut samples = Samples::default();
    for _ in 0..ROUNDS {
        let since = Instant::now();
        let (status, page) = session.get(path).await;
        samples.0.push(since.elapsed());
        assert_eq!(status, 200, "{path}: {page}");
    }
    samples
}

/// Measures the time until Chromium has painted a page on which an element shows these words.
fn usable_time(browser: &mut Browser, path: &str, (selector, words): (&str, &str)) -> Samples {
    // The session's own address saves the lookup that a typed address needs.
    let url = text(&browser.run(&format!("location.origin + session.url({})", json!(path))));
    let mut samples = Samples::default();
    for _ in 0..ROUNDS {
        let since = Instant::now();
        browser.open(&url);
        browser.wait_for_text(selector, words);
        browser.run(PAINTED);
        samples.0.push(since.elapsed());
    }
    samples
}

/// Measures the time until an approval on the desk is on the sofa's screen, and at a webhook.
async fn approval_times(desk: &Node, sofa: &Node, person: &str) -> [Samples; 2] {
    // An item that anna has seen is not sent to her, so the webhook is another person's.
    let webhook = Webhook::start(&[]).await;
    let mut browser = open_browser(sofa).await;
    let _added = desk.nexus(&["notify", "add", &webhook.url, "--as", person]).await.success();
    let mut on_screen = Samples::default();
    let mut at_webhook = Samples::default();
    for round in 0..2 * APPROVAL_ROUNDS {
        let id = format!("{person}{round}");
        let since = Instant::now();
        let dialog = Dialog::open(desk, &id, person, &format!("make {id}"));
        // Waiting for one of them would delay the look at the other, so they take turns.
        let times_screen = round.is_multiple_of(2);
        if times_screen {
            browser.wait_for_text(".approval-command", &id);
            browser.run(PAINTED);
            on_screen.0.push(since.elapsed());
        }
        webhook.wait_for(round + 1).await;
        if !times_screen {
            at_webhook.0.push(since.elapsed());
        }
        desk.http().post(PATH_APPROVALS, &json!({"id": id, "allow": false})).await.unwrap();
        dialog.decision().await;
        browser.wait_for("!document.querySelector('.approval')");
    }
    [on_screen, at_webhook]
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "measures, by hand"]
async fn measure_pages_and_approvals_in_a_large_cluster() {
    let home = Home::new();
    home.write_session(home.path(), "why does the kiln test flake", "It reads the clock twice.");
    // The tests' settings turn the rate limit off.
    let mut desk = Node::with("desk", home.setup());
    desk.start(&[]).await;
    let sofa = Node::join("sofa", &desk, &["--learner"]).await;
    let _granted = desk.nexus(&["access", "allow", "sofa", "steer"]).await.success();
    let paths = Box::pin(data::add_one_of_each(&desk)).await;
    let session = Session::sign_in(&link(&desk).await).await;

    let mut baselines = Vec::new();
    for path in &paths {
        baselines.push(server_time(&session, path).await);
    }
    let [screen_baseline, webhook_baseline] = approval_times(&desk, &sofa, "ben").await;
    let since = Instant::now();
    let (messages, tasks) = data::fill(&desk).await;
    eprintln!("\nadded {messages} messages and {tasks} tasks in {:.0?}", since.elapsed());
    rustix::fs::sync();

    eprintln!("{:<24} {:<24} page (target: 100 ms)", "full", "nearly empty");
    for (path, baseline) in paths.iter().zip(&baselines) {
        eprintln!("{}  {baseline}  {path}", server_time(&session, path).await);
    }
    let [screen, webhook] = approval_times(&desk, &sofa, "cleo").await;
    eprintln!("{screen}  {screen_baseline}  an approval on another machine's screen (target: 1 s)");
    eprintln!("{webhook}  {webhook_baseline}  an approval at a webhook (target: 1 s)");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "measures, by hand"]
async fn measure_plans_and_schedules_among_ten_thousand_tasks() {
    let team = Box::pin(Team::with_project(&[], &["--agent", "claude", "--check", "true"])).await;
    let desk = &team.machines[0];
    let mut parts = vec![json!({"title": "First"})];
    parts.extend((2..=50).map(|number| json!({"title": format!("Part {number}"), "after": [1]})));
    let plan = json!({"subtasks": parts}).to_string().replace('"', "\\\"");
    team.agent.set_script("First", "answer='Which glaze?'");
    for title in ["Proposed", "Running"] {
        let id = team.add_task(title, &format!("answer='{plan}'"), &["--plan"]).await;
        team.wait_for_stage(&id, "review").await;
    }
    desk.nexus(&["task", "approve-start", "2"]).await;
    team.wait_for_stage("3", "review").await;
    desk.nexus(&["task", "add", "Audit", "--every", "12h"]).await;
    desk.nexus(&["task", "add", "Sweep"]).await;
    data::fill_board(&desk.node).await;
    rustix::fs::sync();

    let session = Session::sign_in(&link(&desk.node).await).await;
    eprintln!("\ntarget: 100 ms");
    for (name, path) in [
        ("the Inbox", "/"),
        ("the board", "/tasks"),
        ("Needs input", "/tasks?status=attention"),
        ("the list of schedules", "/tasks?status=scheduled"),
        ("the preview of a new task", "/tasks?preview=yes&mode=start&every=mon-fri+9:00"),
        ("the editor of a plan of 50", "/tasks/1"),
        ("a parent of 50", "/tasks/2"),
        ("a subtask with a question", "/tasks/3"),
        ("a schedule", "/tasks/53"),
        ("a to-do", "/tasks/54"),
    ] {
        eprintln!("{}  {name}", server_time(&session, path).await);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "measures, by hand"]
async fn measure_a_diff_of_five_hundred_files() {
    let files = data::source_files(500);
    let files: Vec<_> = files.iter().map(|(path, text)| (path.as_str(), text.as_str())).collect();
    let team =
        Box::pin(Team::with_project(&files, &["--agent", "claude", "--check", "true"])).await;
    let node = &team.machines[0].node;
    let session = Session::sign_in(&link(node).await).await;
    let mut browser = open_browser(node).await;
    eprintln!();
    for (name, files) in [("1 file", files[0].0), ("500 files", "src/*/*.rs")] {
        let script = format!("sed -i '/0(/s/price/discounted/g' {files}");
        let id = team.add_task("Rename", &script, &[]).await;
        team.wait_for_stage(&id, "review").await;
        let path = format!("/tasks/{id}/review?submission=1");
        let server = server_time(&session, &path).await;
        let usable = usable_time(&mut browser, &path, (".diff-added", "discounted"));
        eprintln!("a diff of {name}: server {server}, usable {usable} (target: 1 s)");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "measures, by hand"]
async fn measure_a_transcript_of_ten_thousand_turns() {
    eprintln!();
    for turns in [1, 10_000] {
        let home = Home::new();
        data::write_transcript(&home, turns);
        let mut node = Node::with("desk", home.setup());
        node.start(&[]).await;
        let session = Session::sign_in(&link(&node).await).await;
        let path = format!("/agents/claude:{SESSION}@desk");
        let server = server_time(&session, &path).await;
        let last = format!("Turn {turns} is done");
        let usable = usable_time(&mut open_browser(&node).await, &path, ("#transcript", &last));
        eprintln!("turns: {turns}, server {server}, usable {usable} (target: 1 s)");
        let middle = server_time(&session, &format!("{path}?turn={turns}")).await;
        eprintln!("  its middle, as a search links to it: server {middle}");
    }
}
