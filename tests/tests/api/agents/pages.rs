//! The list of agents and an agent's page in the web UI.

use nexus_tests::agent::SESSION;
use nexus_tests::api::{call, codex};
use nexus_tests::browser::Browser;
use nexus_tests::call::Caller;
use nexus_tests::process::{Node, TIMEOUT, text};
use nexus_tests::web::Session;
use nexus_tests::{skip, wait};
use reqwest::Method;
use serde_json::{Value, json};

use crate::agents::{Desk, sofa, wait_for_run};

async fn login_link(node: &Node) -> String {
    text(&node.nexus(&["open", "--as", "anna", "--json"]).await.json()["url"])
}

async fn sign_in(node: &Node) -> Session {
    Session::sign_in(&login_link(node).await).await
}

/// Starts the desk, and signs anna in with a browser. Returns `None` if the test is skipped.
async fn desk_with_browser() -> Option<(Desk, Browser)> {
    let mut browser = Browser::start().await.map_err(|why| skip("an agent's page", why)).ok()?;
    let desk = Desk::start().await;
    browser.set_viewport((1280, 800), false);
    browser.open(&login_link(&desk.node).await);
    Some((desk, browser))
}

fn session_url(desk: &Desk) -> String {
    format!("{}/agents/claude:{SESSION}@desk", desk.node.http().url())
}

/// Appends a failed test run with this output to the desk's session.
fn append_failure(desk: &Desk, output: &str) {
    let input = json!({"command": "make test"});
    append_call(desk, "Bash", &input, &format!("Exit code 2\n{output}"), true);
}

/// Appends the call of a tool and its result to the desk's session. The tool's name is their id.
fn append_call(desk: &Desk, tool: &str, input: &Value, output: &str, is_error: bool) {
    let line = |kind: &str, block: Value| json!({"type": kind, "message": {"content": [block]}});
    let call = json!({"type": "tool_use", "id": tool, "name": tool, "input": input});
    let result = json!({
        "type": "tool_result", "tool_use_id": tool, "is_error": is_error, "content": output,
    });
    let mut projects = std::fs::read_dir(desk.home.path().join(".claude/projects")).unwrap();
    let file = projects.next().unwrap().unwrap().path().join(format!("{SESSION}.jsonl"));
    let before = std::fs::read_to_string(&file).unwrap();
    let call = line("assistant", call);
    let result = line("user", result);
    std::fs::write(file, format!("{before}{call}\n{result}\n")).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_command_is_visible_and_its_output_loads_on_demand() {
    let desk = Desk::start().await;
    let filler = "x".repeat(50_000);
    append_failure(&desk, &format!("{filler}middle{filler}\n<script>FAILED"));
    let session = sign_in(&desk.node).await;
    let (status, page) = session.get(&format!("/agents/claude:{SESSION}")).await;
    assert_eq!(status, 200, "{page}");
    for part in ["tool-failed", "Exit code 2", "&lt;script&gt;FAILED", "as an instruction"] {
        assert!(page.contains(part), "{part}: {page}");
    }
    assert!(!page.contains("xmiddle") && !page.contains("<script>FAILED"));
    let (_, rest) = page.split_once("data-part=\"/agents/").unwrap();
    let details = rest.split_once('"').unwrap().0.replace("&amp;", "&");
    assert!(session.get(&format!("/agents/{details}")).await.1.contains("xmiddle"));
    let printed = desk.node.nexus(&["sessions", SESSION]).await.success().stdout;
    assert!(printed.contains("make test (failed with exit code 2)"), "{printed}");
    assert_eq!(printed.matches("characters omitted. Open this call").count(), 1, "{printed}");

    // The details need the same permission as the transcript.
    let other = sofa(&desk.node).await;
    let refused = sign_in(&other).await.get(&format!("/agents/{details}")).await.1;
    assert!(refused.contains("permission") && !refused.contains("xmiddle"), "{refused}");
}

#[tokio::test(flavor = "multi_thread")]
async fn agent_without_a_session_is_listed_once_and_has_a_page() {
    let desk = Desk::start().await;
    let caller = Caller::Codex("lone".to_owned());
    let name = json!({"name": "lone"});
    desk.node.http().call_as(&caller, "set_profile", name, None).await.unwrap();
    let session = sign_in(&desk.node).await;
    let list = session.get("/agents").await.1;
    for id in ["codex:lone".to_owned(), format!("claude:{SESSION}")] {
        assert_eq!(list.matches(&format!("id=\"agent-{id}\"")).count(), 1, "{list}");
    }
    assert!(list.contains("value=\"claude@desk\"") && !list.contains("cursor@desk"), "{list}");
    assert!(!list.contains("agent-person:"), "{list}");
    assert!(session.get("/agents/codex:lone").await.1.contains("Arrives as a note"));
    assert_eq!(session.get("/agents/codex:nobody").await.0, 404);
}

#[tokio::test(flavor = "multi_thread")]
async fn fork_starts_the_agent_with_a_copy_of_the_session() {
    let desk = Desk::start().await;
    let session = sign_in(&desk.node).await;
    let request = session.request(Method::POST, &format!("/agents/claude:{SESSION}@desk"));
    let request = request.header("origin", desk.node.http().url());
    let request = request.header("content-type", "application/x-www-form-urlencoded");
    let answer = request.body("do=fork&text=again").send().await.unwrap();
    assert!(answer.status().is_redirection(), "{answer:?}");
    wait::until("the fork", TIMEOUT, async || {
        let given = std::fs::read_to_string(desk.home.path().join("arguments")).unwrap_or_default();
        if given.contains(&format!("--resume {SESSION} --fork-session")) {
            Ok(())
        } else {
            Err(given)
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn transcript_names_the_recipient_of_a_message_sent_through_nexus() {
    let desk = Desk::start().await;
    call(&desk.node, &codex("two"), "set_profile", json!({"name": "potter"})).await;
    // The call has only the recipient's id, and its result has the name.
    let input = json!({"to": "codex:two", "text": "The kiln is **hot**"});
    let sent = call(&desk.node, &codex("one"), "send", input.clone()).await;
    append_call(&desk, "mcp__n2n-nexus__send", &input, &sent.to_string(), false);
    append_call(&desk, "mcp__mail__send", &input, &sent.to_string(), false);
    append_call(&desk, "mcp__n2n-nexus__reply", &input, "no such message", true);

    let page = sign_in(&desk.node).await.get(&format!("/agents/claude:{SESSION}")).await.1;
    let labels = page.split("class=\"tool-label\">").skip(1);
    let labels: Vec<_> = labels.map(|rest| rest.split_once('<').unwrap().0).collect();
    assert_eq!(labels, ["Sent to potter:", "mail/send", "Not sent:"], "{page}");
    assert!(page.contains("<bdi>The kiln is hot</bdi>"), "{page}");
}

#[tokio::test(flavor = "multi_thread")]
async fn stop_button_ends_the_run() {
    let Some((desk, mut browser)) = desk_with_browser().await else { return };
    browser.open(&session_url(&desk));
    browser.click("#composer textarea");
    assert_eq!(browser.run("document.querySelector('#stop') === null"), true);
    browser.type_text("wait for me");
    browser.click("#composer .primary");
    browser.wait_for_text(".turn-run", "Look");
    let run = text(&browser.run("document.querySelector('.turn-run').id"));

    browser.click("#stop button[value=stop]");
    let path = format!("/api/coding/runs/{run}");
    let ended = wait_for_run(&desk.node, &path, |run| run["ended_at"].is_number()).await;
    assert_eq!(ended["status"], "stopped", "{ended}");
    browser.wait_for_text(".turn-run", "Stopped");
    browser.wait_for("!document.querySelector('#stop, .turn-running')");
    assert_eq!(browser.errors(), Vec::<String>::new());
}

#[tokio::test(flavor = "multi_thread")]
async fn times_are_relative_for_a_week_and_in_the_language_of_the_browser() {
    let Some((desk, mut browser)) = desk_with_browser().await else { return };
    // The session is from 2026-03-02T09:00:01Z, which is March 1 in some time zones.
    let day = browser.run("new Date('2026-03-02T09:00:01Z').getDate()").to_string();
    let times = [
        ("2026-03-02T09:00:59Z", ["just now", "刚刚"]),
        ("2026-03-02T09:05:59Z", ["5m ago", "5分钟前"]),
        ("2026-03-02T12:59:00Z", ["3h ago", "3小时前"]),
        ("2026-03-08T09:00:01Z", ["6d ago", "6天前"]),
        ("2026-03-09T09:00:01Z", ["Mar DAY", "3月DAY日"]),
        ("2027-03-02T09:00:01Z", ["Mar DAY, 2026", "2026年3月DAY日"]),
    ];
    let languages = [("en-US", "March DAY, 2026"), ("zh-CN", "2026年3月DAY日")];
    let time = "document.querySelector('.turn-speaker time')";
    for (column, (language, tooltip)) in languages.into_iter().enumerate() {
        browser.set_language(language);
        browser.run_on_load(&format!(
            "Object.defineProperty(navigator, 'languages', \
             {{value: ['{language}'], configurable: true}})"
        ));
        for (now, expected) in times {
            browser.run_on_load(&format!(
                "Date = class extends Date {{ \
                 constructor(...all) {{ super(...(all.length ? all : ['{now}'])); }} }}"
            ));
            browser.open(&session_url(&desk));
            // The script adds the tooltip when it rewrites the text.
            browser.wait_for(&format!("{time}.title"));
            let shown = text(&browser.run(&format!("{time}.textContent")));
            assert_eq!(shown, expected[column].replace("DAY", &day), "{language} at {now}");
        }
        let title = text(&browser.run(&format!("{time}.title")));
        assert!(title.contains(&tooltip.replace("DAY", &day)), "{title}");
    }
    assert_eq!(browser.errors(), Vec::<String>::new());
}
