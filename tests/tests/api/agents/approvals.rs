//! Approvals: of access requests to unattended machines, and of runs that agents request.

use nexus_tests::agent::SESSION;
use nexus_tests::browser::Browser;
use nexus_tests::call::Caller;
use nexus_tests::process::{Node, TIMEOUT, text};
use nexus_tests::terminal::Terminal;
use nexus_tests::{skip, wait};
use serde_json::{Value, json};

use crate::agents::{Desk, get, guest, outcome, sofa};

/// Has a machine ask to see the agents of the desk; returns whether it may.
async fn can_read(node: &Node) -> bool {
    node.http().get("/api/coding/sessions?device=desk").await.is_ok()
}

#[tokio::test(flavor = "multi_thread")]
async fn unattended_machine_uses_its_settings_and_remote_approvers() {
    let desk = Desk::with(json!({"agentRights": [{"who": "Sofa", "rights": ["approve"]}]})).await;
    assert!(desk.node.nexus(&["agents"]).await.stderr.contains("an unknown machine: sofa"));
    let sofa = sofa(&desk.node).await;
    let lap = guest("lap", &desk.node).await;
    let listed = desk.node.nexus(&["agents"]).await.success().stdout;
    assert!(listed.contains("Granted to sofa here: approve, from agentRights"), "{listed}");
    assert!(desk.node.nexus(&["access", "deny", "sofa"]).await.stderr.contains("agentRights"));
    let answer = async |node: &Node, words: &[&str]| {
        node.nexus(&[&["access"], words, &["--on", "desk"]].concat()).await
    };
    let unasked = answer(&sofa, &["allow", "lap", "read"]).await;
    assert!(unasked.stderr.contains("no pending access request from lap"), "{unasked}");
    assert!(!can_read(&lap).await && !can_read(&sofa).await);
    let shown = sofa.nexus(&["agents"]).await.success().to_string();
    assert!(shown.contains("nexus access allow lap read --on desk"), "{shown}");
    for (node, words, why) in [
        (&lap, ["allow", "lap", "read"], "needs the `approve` permission"),
        (&sofa, ["allow", "sofa", "read"], "no pending access request"),
        (&sofa, ["allow", "all", "read"], "no pending access request"),
        (&sofa, ["allow", "lap", "steer"], "cannot grant more"),
        (&sofa, ["allow", "lap", "read,approve"], "cannot grant more"),
    ] {
        let refused = answer(node, &words).await;
        assert!(!refused.status.success() && refused.stderr.contains(why), "{refused}");
    }
    assert!(!can_read(&lap).await);
    let allowed = answer(&sofa, &["allow", "lap", "read"]).await.success();
    assert!(
        allowed.stdout.contains("Granted to lap on desk: read") && can_read(&lap).await,
        "{allowed}"
    );

    // A request can also be denied.
    let prompt = json!({"agent": "claude", "text": "x", "device": "desk", "by": "person:anna"});
    assert_eq!(outcome(&lap, "send", prompt.clone()).await, "not_allowed");
    let _ended = answer(&sofa, &["deny", "lap"]).await.success();
    let refused = lap.http().post("/api/coding/send", &prompt).await.unwrap_err().to_string();
    assert!(refused.contains("denied your request") && can_read(&lap).await, "{refused}");
}

#[tokio::test(flavor = "multi_thread")]
async fn approver_grants_others_in_the_web_ui_but_not_themselves() {
    let mut browser = match Browser::start().await {
        Ok(browser) => browser,
        Err(why) => return skip("approving on the page", why),
    };
    let desk = Desk::start().await;
    let sofa = sofa(&desk.node).await;
    let lap = guest("lap", &desk.node).await;
    let _ended = desk.node.nexus(&["access", "allow", "person:anna", "read"]).await.success();
    let prompt = |by: &str| json!({"agent": "claude", "text": "x", "device": "desk", "by": by});
    assert_eq!(outcome(&lap, "send", prompt("person:anna")).await, "not_allowed");
    let _ended = desk.node.nexus(&["access", "allow", "person:anna", "approve"]).await.success();
    assert_eq!(outcome(&lap, "send", prompt("person:anna")).await, "not_allowed");
    let own =
        sofa.nexus(&["access", "allow", "lap", "steer", "--on", "desk", "--as", "anna"]).await;
    assert!(!own.status.success(), "{own}");
    assert_eq!(outcome(&lap, "send", prompt("person:ben")).await, "not_allowed");
    browser.open(&text(&sofa.nexus(&["open", "--as", "anna", "--json"]).await.json()["url"]));
    browser.open(&format!("{}/permissions", sofa.http().url()));
    browser.wait_for_text("#requests form", "ben at lap");
    browser.click("#requests button[value=once]");
    browser.wait_for("!document.querySelector('#requests')");
    assert_eq!(outcome(&lap, "send", prompt("person:ben")).await, "ok");
    let grant = get(&desk.node, "/api/coding/grants").await["grants"][0].take();
    assert!(grant["who"] == "lap" && grant["until"].is_string(), "{grant}");
    assert_eq!(grant["rights"], json!(["send"]), "a yes grants only what was missing");
}

#[tokio::test(flavor = "multi_thread")]
async fn request_for_steer_needs_a_confirmation_in_the_web_ui() {
    let mut browser = match Browser::start().await {
        Ok(browser) => browser,
        Err(why) => return skip("confirming steer", why),
    };
    let desk = Desk::start().await;
    let lap = guest("lap", &desk.node).await;
    let grants = async || get(&desk.node, "/api/coding/grants").await;
    let refused = lap.http().get("/api/coding/copies?device=desk").await.unwrap_err();
    assert_eq!(grants().await["requests"][0]["access"], "steer", "{refused}");
    browser.open(&text(&desk.node.nexus(&["open", "--json"]).await.json()["url"]));
    browser.open(&format!("{}/permissions", desk.node.http().url()));
    browser.wait_for_text("#requests form", "wants to steer");
    browser.run("window.confirm = (words) => { window.question = words; return false; }; 0");
    browser.click("#requests button[value=once]");
    browser.wait_for("window.question?.includes('run any command')");
    assert_ne!(grants().await["grants"][0]["access"], "steer");
    browser.run("window.confirm = () => true; 0");
    browser.click("#requests button[value=once]");
    browser.wait_for("!document.querySelector('#requests')");
    assert_eq!(grants().await["grants"][0]["access"], "steer");
}

#[tokio::test(flavor = "multi_thread")]
async fn confirm_orders_requires_approval_to_send_and_stop() {
    let desk = Desk::with(json!({"confirmOrders": true})).await;
    let caller = Caller::Codex("other".to_owned());
    let call = async |input: &Value, request| {
        desk.node.http().call_as(&caller, "coding_agents", input.clone(), Some(request)).await
    };
    let say = async |word| {
        let asked = wait::until("the question", TIMEOUT, async || {
            let list = get(&desk.node, "/api/coding/approvals").await;
            let first = list["approvals"][0].clone();
            if first["input"].is_null() { Err(list) } else { Ok(first) }
        });
        let asked = asked.await;
        let _ended =
            desk.node.nexus(&["agents", "answer", &text(&asked["id"]), word]).await.success();
        text(&asked["input"]["command"])
    };
    call(&json!({"action": "sessions"}), "look").await.unwrap();
    let send = json!({"action": "send", "agent": "claude", "session_id": SESSION, "text": "wait"});
    let silence = call(&send, "early").await.unwrap();
    assert!(text(&silence["note"]).contains("Not done yet"), "{silence}");
    assert_eq!(get(&desk.node, "/api/coding").await["runs"], json!([]));
    let words = format!(
        "codex:other wants to send a prompt to Claude Code on desk, in session \
         \"{SESSION}\": \"wait\""
    );
    assert_eq!(say("yes").await, words);
    let run = wait::until("the run that was allowed", TIMEOUT, async || {
        let view = get(&desk.node, "/api/coding").await;
        view["runs"][0].get("id").cloned().ok_or(view)
    });
    let run = run.await;
    for _ in 0..2 {
        assert_eq!(call(&send, "later").await.unwrap()["runs"][0]["run_id"], run);
    }

    // An approval covers one call.
    let (_in_time, _) = tokio::join!(call(&send, "again"), say("no"));
    assert!(call(&send, "again").await.unwrap_err().to_string().contains("denied this request"));
    assert_eq!(get(&desk.node, "/api/coding").await["runs"].as_array().unwrap().len(), 1);
    let stop = json!({"action": "stop", "run_id": run});
    let (_in_time, words) = tokio::join!(call(&stop, "stop"), say("yes"));
    assert_eq!(call(&stop, "stop").await.unwrap()["stopped"], true);
    assert_eq!(words, format!("codex:other wants to stop {run}"));
    assert_eq!(get(&desk.node, "/api/coding").await["runs"][0]["status"], "stopped");
}

#[tokio::test(flavor = "multi_thread")]
async fn owner_grants_or_denies_access_in_the_web_ui() {
    let mut browser = match Browser::start().await {
        Ok(browser) => browser,
        Err(why) => return skip("letting in on the page", why),
    };
    let desk = Desk::start().await;
    let sofa = sofa(&desk.node).await;
    browser.open(&text(&desk.node.nexus(&["open", "--as", "ben", "--json"]).await.json()["url"]));
    let mut press = |button: &str| {
        browser.click(&format!("#inbox > [id^=access-] button[value={button}]"));
        browser.wait_for("!document.querySelector('#inbox > [id^=access-]')");
    };
    assert!(!can_read(&sofa).await);
    press("always");
    let grants = get(&desk.node, "/api/coding/grants").await["grants"].take();
    assert_eq!(grants, json!([{"who": "sofa", "access": "read", "rights": ["read"]}]));
    let prompt = json!({"agent": "claude", "text": "x", "device": "desk"});
    assert_eq!(outcome(&sofa, "send", prompt.clone()).await, "not_allowed");
    press("never");
    let refused = sofa.http().post("/api/coding/send", &prompt).await.unwrap_err().to_string();
    assert!(
        refused.contains("denied your request to control") && can_read(&sofa).await,
        "{refused}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_prompt_in_a_terminal_waits_for_the_answer_to_its_request() {
    if let Some(why) = Terminal::missing() {
        return skip("a prompt that waits for a permission", why);
    }
    let desk = Desk::start().await;
    let binary = nexus_tests::command::binary();
    let script = "\"$0\" runs start claude 'fix it' --on desk; echo ended $?; read -r line";
    for (name, answer, outcome) in [
        ("lap", &["deny", "lap"][..], "denied your request"),
        ("sofa", &["allow", "sofa", "send"], "ended 0"),
    ] {
        let node = guest(name, &desk.node).await;
        let arguments = ["-c", script, binary.to_str().unwrap()];
        let terminal = Terminal::start(&node.command_of("/bin/sh".as_ref(), &arguments));
        terminal.shows("Waiting for the answer").await;
        assert_eq!(get(&desk.node, "/api/coding").await["runs"], json!([]));
        drop(desk.node.nexus(&[&["access"], answer].concat()).await.success());
        terminal.shows(outcome).await;
    }
}
