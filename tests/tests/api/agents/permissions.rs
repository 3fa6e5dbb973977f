//! Individual permissions for a machine's agents, their scopes and limits, and the audit log.

use std::path::PathBuf;

use nexus_tests::agent::{SESSION, repository};
use nexus_tests::browser::Browser;
use nexus_tests::call::Caller;
use nexus_tests::process::{Node, TIMEOUT, text};
use nexus_tests::{skip, wait};
use serde_json::{Value, json};

use crate::agents::remote::start_run;
use crate::agents::{Desk, get, outcome, sofa, wait_for_run};

async fn pair() -> (Desk, Node) {
    let desk = Desk::start().await;
    let sofa = sofa(&desk.node).await;
    (desk, sofa)
}

async fn allow(desk: &Desk, terms: &[&str]) {
    let _ended = desk.node.nexus(&[&["access", "allow", "sofa"], terms].concat()).await.success();
}

fn prompt(more: Value) -> Value {
    let mut prompt = json!({"agent": "claude", "text": "x", "device": "desk", "wait": true});
    prompt.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    prompt
}

async fn get_outcome(node: &Node, path: &str) -> String {
    let sign = if path.contains('?') { '&' } else { '?' };
    let answer = node.http().get(&format!("/api/coding/{path}{sign}device=desk")).await;
    answer.map_or_else(|failed| failed.code().to_owned(), |_| "ok".to_owned())
}

fn folder(desk: &Desk, name: &str) -> PathBuf {
    let folder = desk.home.path().canonicalize().unwrap().join(name);
    std::fs::create_dir_all(&folder).unwrap();
    folder
}

#[tokio::test(flavor = "multi_thread")]
async fn each_permission_allows_only_its_own_actions() {
    let desk = Desk::with_user_home().await;
    let sofa = sofa(&desk.node).await;
    let (mut own, mut path) = start_run(&desk.node).await;
    // The letters: read, send, full mode, stop another's run, interrupt a turn, move.
    for (rights, may) in [
        ("", "------"),
        ("read", "r-----"),
        ("send", "-s----"),
        ("stop", "---xi-"),
        ("read,send", "rs----"),
        ("send,full", "-sf---"),
        ("approve", "------"),
        ("steer", "rsfxim"),
    ] {
        if !rights.is_empty() {
            allow(&desk, &[rights]).await;
        }
        let turn = json!({"agent": "claude", "session_id": SESSION, "device": "desk"});
        let outcomes = [
            ('r', get_outcome(&sofa, "sessions").await),
            ('s', outcome(&sofa, "send", prompt(json!({"session_id": SESSION}))).await),
            (
                'f',
                outcome(&sofa, "send", prompt(json!({"session_id": SESSION, "freedom": "full"})))
                    .await,
            ),
            ('x', outcome(&sofa, "stop", json!({"run": own, "device": "desk"})).await),
            ('i', outcome(&sofa, "interrupt", turn).await),
            ('m', get_outcome(&sofa, "copies").await),
        ];
        let letter = |(letter, outcome): &(char, String)| match outcome.as_str() {
            "ok" => *letter,
            "not_allowed" => '-',
            _ => '?',
        };
        assert_eq!(outcomes.iter().map(letter).collect::<String>(), may, "{rights}: {outcomes:?}");
        let is_stopped = get(&desk.node, &path).await["run"]["status"] == "stopped";
        assert_eq!(is_stopped, may.contains('x'), "{rights}");
        if is_stopped {
            wait_for_run(&desk.node, &path, |run| run["ended_at"].is_number()).await;
            (own, path) = start_run(&desk.node).await;
        }
    }

    // With only `send`, a machine sees and stops just its own runs, and has two at a time.
    allow(&desk, &["send"]).await;
    let (first, _) = start_run(&sofa).await;
    let (second, path) = start_run(&sofa).await;
    let third = prompt(json!({"by": "person:another"}));
    assert_eq!(outcome(&sofa, "send", third).await, "busy");
    assert_eq!(get_outcome(&sofa, &format!("runs/{own}")).await, "not_allowed");
    let view = get(&sofa, "/api/coding?device=desk").await;
    assert_eq!(view["may"], json!([{"rights": ["send"]}]));
    assert!(view["runs"][0]["id"] == second && !view.to_string().contains(&own), "{view}");
    let stopped = sofa.http().post("/api/coding/stop", &json!({"run": first})).await;
    assert_eq!(stopped.unwrap()["stopped"], true);
    allow(&desk, &["read"]).await;
    assert_eq!(get(&desk.node, &path).await["run"]["status"], "stopped");

    // With only `stop`, the full id of the run or session is required.
    allow(&desk, &["stop"]).await;
    for (what, said) in [(own, "stopped"), (format!("claude:{SESSION}"), "nothing is running")] {
        let ended = sofa.nexus(&["runs", "stop", &what, "--on", "desk"]).await.success();
        assert_eq!(ended.stdout.trim(), said);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn folder_of_logins_is_neither_granted_nor_requested() {
    let desk = Desk::with_user_home().await;
    let sofa = sofa(&desk.node).await;
    let keys = folder(&desk, ".ssh");
    let command = ["access", "allow", "sofa", "read,send", "--folder", keys.to_str().unwrap()];
    let refused = desk.node.nexus(&command).await;
    assert!(!refused.status.success() && refused.stderr.contains("holds logins"), "{refused}");

    assert_eq!(outcome(&sofa, "send", prompt(json!({"workspace": keys}))).await, "not_allowed");
    assert_eq!(get(&desk.node, "/api/coding/grants").await, json!({"grants": [], "requests": []}));
}

#[tokio::test(flavor = "multi_thread")]
async fn command_in_the_inbox_grants_only_the_requested_folder() {
    let (desk, sofa) = pair().await;
    let shop = folder(&desk, "shop");
    let private = folder(&desk, "private");
    assert_eq!(outcome(&sofa, "send", prompt(json!({"workspace": shop}))).await, "not_allowed");

    let inbox = desk.node.nexus(&["inbox"]).await.success();
    let words = inbox.stdout.split_whitespace().chain(inbox.stderr.split_whitespace());
    let said = words.collect::<Vec<_>>().join(" ");
    let shown = shop.display().to_string();
    assert!(said.contains(&format!("only in {shown}, where its agents may edit")), "{said}");
    assert!(said.contains(&format!("allow sofa send --folder {shown} --for 1h")), "{said}");
    assert!(!said.contains("all folders"), "{said}");

    allow(&desk, &["send", "--folder", &shown, "--for", "1h"]).await;
    assert_eq!(outcome(&sofa, "send", prompt(json!({"workspace": shop}))).await, "ok");
    assert_eq!(outcome(&sofa, "send", prompt(json!({"workspace": private}))).await, "not_allowed");
}

#[tokio::test(flavor = "multi_thread")]
async fn permissions_apply_only_to_their_agents_and_folders() {
    let (desk, sofa) = pair().await;
    let shop = folder(&desk, "shop");
    let private = folder(&desk, "private");
    std::os::unix::fs::symlink(&private, shop.join("out")).unwrap();
    let shown = shop.display().to_string();
    let link = desk.home.path().join("link");
    std::os::unix::fs::symlink(&shop, &link).unwrap();
    for (terms, remedy) in [
        (vec!["steer", "--folder", &shown], "use read,send,stop"),
        (vec!["read", "--folder", "/no/such"], "\"/no/such\" not found"),
        (vec!["full"], "grant send"),
    ] {
        let refused = desk.node.nexus(&[&["access", "allow", "sofa"], &terms[..]].concat()).await;
        assert!(!refused.status.success() && refused.stderr.contains(remedy), "{refused}");
    }
    let limited = json!({"who": "sofa", "access": "read", "folders": [shop]});
    assert_eq!(outcome(&desk.node, "grants", limited).await, "usage");
    assert_eq!(get(&desk.node, "/api/coding/grants").await["grants"], json!([]));
    allow(&desk, &["Read,", "send,stop", "--agent", "claude", "--folder", link.to_str().unwrap()])
        .await;
    let grant = get(&desk.node, "/api/coding/grants").await["grants"][0].take();
    assert_eq!((&grant["folders"], &grant["agents"]), (&json!([shop]), &json!(["claude"])));
    let events = desk.node.nexus(&["call", "list_events", "{}"]).await.success().stdout;
    assert!(events.contains("may read, send, stop with claude in /"), "{events}");

    // The existing session's folder is the home, which is outside the grant.
    let session = format!("sessions/claude/{SESSION}");
    for path in ["", "?since=1", "/changes", "/timeline"].map(|rest| format!("{session}{rest}")) {
        assert_eq!(get_outcome(&sofa, &path).await, "not_allowed", "{path}");
    }
    let turn = json!({"agent": "claude", "session_id": SESSION, "device": "desk"});
    assert_eq!(outcome(&sofa, "interrupt", turn).await, "not_allowed");
    assert_eq!(get_outcome(&sofa, "usage").await, "not_allowed");
    assert_eq!(get(&sofa, "/api/coding/search?words=clock").await["hits"], json!([]));
    for more in [
        json!({"workspace": private}),
        json!({"workspace": shop.join("out")}),
        json!({"workspace": shop.join("../private")}),
        json!({"workspace": shop, "agent": "codex"}),
        json!({"workspace": shop, "session_id": SESSION}),
        json!({"session_id": SESSION}),
    ] {
        assert_eq!(outcome(&sofa, "send", prompt(more.clone())).await, "not_allowed", "{more}");
    }
    for (folder, code) in [
        ("shop/typo".into(), "usage"),
        (shop.join("typo"), "usage"),
        (private.join("x"), "not_allowed"),
    ] {
        assert_eq!(outcome(&sofa, "send", prompt(json!({"workspace": folder}))).await, code);
    }
    assert!(!desk.home.path().join("arguments").exists(), "no program was started");
    let refused =
        sofa.nexus(&["runs", "start", "claude", "x", "--on", "desk", "--folder", "/"]).await;
    assert!(refused.stderr.contains(&format!("Claude Code in {shown}")), "{refused}");
    assert_eq!(get(&desk.node, "/api/coding/grants").await["requests"], json!([]));

    // Without a folder, it works in the one that is allowed.
    let run = sofa.http().post("/api/coding/send", &prompt(json!({}))).await.unwrap();
    assert_eq!((&run["status"], &run["workspace"]), (&json!("done"), &json!(shop)));
    let listed = get(&sofa, "/api/coding/sessions?device=desk").await["sessions"].take();
    assert_eq!((listed.as_array().unwrap().len(), &listed[0]["id"]), (1, &run["session_id"]));
    repository(desk.home.path()).await;
    let changes = format!("sessions/claude/{}/changes", text(&run["session_id"]));
    assert_eq!(get_outcome(&sofa, &changes).await, "not_allowed", "they reach beyond the folder");
    repository(&shop).await;
    assert_eq!(get_outcome(&sofa, &changes).await, "ok");
    let (own, _) = start_run(&desk.node).await;
    assert_eq!(outcome(&sofa, "stop", json!({"run": own, "device": "desk"})).await, "not_allowed");
    assert_eq!(get(&sofa, "/api/coding?device=desk").await["runs"].as_array().unwrap().len(), 1);

    // A narrower grant stops the runs that it does not cover.
    let (_, path) = start_run(&sofa).await;
    allow(&desk, &["send", "--folder", private.to_str().unwrap()]).await;
    let run = get(&desk.node, &path).await["run"].take();
    assert_eq!(run["status"], "stopped");
    assert_eq!(run["error"], "the sender's permission was revoked or has expired");
}

#[tokio::test(flavor = "multi_thread")]
async fn guest_cannot_escalate_through_its_agent_or_a_session() {
    let mut desk = Desk::with_user_home().await;
    let sofa = sofa(&desk.node).await;
    allow(&desk, &["read,send,stop"]).await;
    let (_, path) = start_run(&sofa).await;
    let session = text(&get(&sofa, &path).await["run"]["session_id"]);
    let tool = async |caller| {
        let input = json!({"action": "sessions"});
        desk.node.http().call_as(&caller, "coding_agents", input, None).await
    };
    let used_in = async |session: &str| {
        let hook = json!({
            "hook_event_name": "PreToolUse", "session_id": session, "tool_use_id": session,
            "tool_name": "mcp__n2n-nexus__coding_agents", "cwd": "/",
        });
        desk.node.http().hook("claude", &hook).await.unwrap();
        Caller::Claude { tool_use: session.to_owned(), instance: format!("mcp-{}", &session[..8]) }
    };
    let unknown = Caller::Claude { tool_use: "none".into(), instance: "mcp-0a1b2c3d".into() };
    for caller in [used_in(&session).await, unknown] {
        let refused = tool(caller).await.unwrap_err().to_string();
        assert!(refused.contains("cannot use other agents"), "{refused}");
    }
    tool(used_in(SESSION).await).await.unwrap();

    // Answering the run's approvals requires `steer`. Only a run outside the sandbox has any.
    allow(&desk, &["read,send,stop,full"]).await;
    let asking = prompt(json!({"text": "ask", "session_id": SESSION, "wait": false}));
    let asking = sofa.http().post("/api/coding/send", &asking).await.unwrap();
    let asked = wait::until("the question", TIMEOUT, async || {
        let list = get(&desk.node, "/api/coding/approvals").await;
        list["approvals"][0]["id"].as_str().map(str::to_owned).ok_or(list)
    });
    let answer = json!({"id": asked.await, "allow": true});
    assert_ne!(outcome(&sofa, "approvals", answer).await, "ok");
    assert_eq!(get(&sofa, "/api/coding/approvals").await["approvals"], json!([]));
    let stopped = desk.node.http().post("/api/coding/stop", &json!({"run": asking["id"]})).await;
    assert_eq!(stopped.unwrap()["stopped"], true, "the machine's own people stop anybody's");

    // A run keeps its owner across a restart.
    allow(&desk, &["send"]).await;
    desk.node.kill();
    desk.node.start(&[]).await;
    wait::until("the end of its run", TIMEOUT, async || {
        let found = sofa.http().get(&path).await.map_err(|failed| failed.to_string())?;
        (found["run"]["status"] == "stopped").then_some(()).ok_or(found.to_string())
    })
    .await;

    // A guest's prompt neither joins another's turn nor goes into a background session.
    let own = json!({"agent": "claude", "text": "wait", "session_id": SESSION});
    let own = desk.node.http().post("/api/coding/send", &own).await.unwrap();
    let now = prompt(json!({"session_id": SESSION, "now": true, "wait": false}));
    let next = sofa.http().post("/api/coding/send", &now).await.unwrap();
    assert!(next["status"] == "queued" && next["id"] != own["id"], "{next}");
    let says = json!({"pid": std::process::id(), "sessionId": SESSION, "jobId": "j"});
    std::fs::write(folder(&desk, ".claude/sessions").join("1.json"), says.to_string()).unwrap();
    std::fs::write(desk.resume_file(), "").unwrap();
    let path = format!("/api/coding/runs/{}", text(&next["id"]));
    let held = wait_for_run(&sofa, &path, |run| run["ended_at"].is_number()).await;
    assert!(text(&held["error"]).contains("cannot be restricted to"), "{held}");
}

#[tokio::test(flavor = "multi_thread")]
async fn expired_grant_stops_its_runs_and_restores_the_old_one() {
    let (desk, sofa) = pair().await;
    allow(&desk, &["read"]).await;
    allow(&desk, &["steer", "--for", "1h"]).await;
    let (_, path) = start_run(&sofa).await;
    assert!(get(&desk.node, "/api/coding/grants").await["grants"][0]["until"].is_string());
    allow(&desk, &["steer", "--for", "1s"]).await;
    wait_for_run(&desk.node, &path, |run| run["status"] == "stopped").await;
    assert_eq!(outcome(&sofa, "send", prompt(json!({}))).await, "not_allowed");
    let grants = get(&desk.node, "/api/coding/grants").await["grants"].take();
    let before = json!({"who": "sofa", "access": "read", "rights": ["read"]});
    assert_eq!(grants, json!([before]));
    wait::until("the log to have it back", TIMEOUT, async || {
        let events = sofa.nexus(&["call", "list_events", "{}"]).await.success().stdout;
        events.contains("expired; may read").then_some(()).ok_or(events)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_machine_that_only_sends_has_twenty_runs_a_minute() {
    let (desk, sofa) = pair().await;
    allow(&desk, &["send"]).await;
    // On a busy machine, the first runs may be a minute old before the limit is reached.
    let mut starts = Vec::new();
    let refused = wait::until("the rate limit", 3 * TIMEOUT, async || {
        match sofa.http().post("/api/coding/send", &prompt(json!({}))).await {
            Ok(run) => starts.push(run["started_at"].as_f64().unwrap()),
            Err(refused) => return Ok(refused),
        }
        Err(format!("{} runs were accepted", starts.len()))
    })
    .await;
    assert!(refused.to_string().contains("runs per minute"), "{refused}");
    assert!(starts.len() >= 20, "refused after {} runs", starts.len());
    let too_many = starts.windows(21).find(|runs| runs[20] - runs[0] < 59.9);
    assert_eq!(too_many, None, "21 runs runs per minute");
    assert_eq!(outcome(&desk.node, "send", prompt(json!({}))).await, "ok");
}

#[tokio::test(flavor = "multi_thread")]
async fn both_machines_audit_requests_but_not_answers() {
    let (mut desk, sofa) = pair().await;
    let long = format!("{}, and a secret end", "mend ".repeat(20));
    let send = prompt(json!({"text": long, "session_id": SESSION, "by": "person:anna"}));
    assert_eq!(outcome(&sofa, "send", send.clone()).await, "not_allowed");
    allow(&desk, &["steer"]).await;
    let run = sofa.http().post("/api/coding/send", &send).await.unwrap();
    for _ in 0..3 {
        get(&sofa, &format!("/api/coding/sessions/claude/{SESSION}?device=desk")).await;
    }
    let noted = async |node: &Node| {
        wait::until("the end of the run", TIMEOUT, async || {
            let notes = node.nexus(&["access", "audit", "--json"]).await.json()["entries"].take();
            if notes.to_string().contains(r#""end""#) { Ok(notes) } else { Err(notes) }
        })
        .await
    };
    noted(&desk.node).await;
    desk.node.kill();
    desk.node.start(&[]).await;
    for node in [&desk.node, &sofa] {
        let notes = noted(node).await;
        let all = notes.as_array().unwrap();
        let of = |action: &str| all.iter().filter(|it| it["action"] == action).collect::<Vec<_>>();
        let ([sent, refused], [end], [_read]) =
            (&of("send")[..], &of("end")[..], &of("session")[..])
        else {
            panic!("{notes}")
        };
        let mut requests = all.iter().filter(|it| it["action"] != "owner");
        assert!(requests.all(|it| it["from"] == "sofa" && it["on"] == "desk"), "{notes}");
        assert_eq!(
            [&refused["outcome"], &sent["outcome"], &end["outcome"]],
            ["not_allowed", "ok", "done"]
        );
        assert_eq!(
            [&sent["by"], &sent["agent"], &sent["session"]],
            ["person:anna", "claude", &SESSION[..12]]
        );
        assert_eq!(
            [&sent["run"], &end["run"], &sent["workspace"]],
            [&run["id"], &run["id"], &run["workspace"]]
        );
        assert_eq!(
            (text(&sent["text"]), text(&sent["text_sha256"]).len()),
            (format!("{}…", &long[..99]), 64)
        );
        let file = std::fs::read_to_string(node.data().join("coding/audit.jsonl")).unwrap();
        assert!(sent["at"].is_string() && !file.contains("Looking") && !file.contains("secret"));
    }
    assert!(desk.node.nexus(&["access", "audit"]).await.success().stdout.contains("person:anna"));
}

#[tokio::test(flavor = "multi_thread")]
async fn permissions_are_granted_and_revoked_on_a_phone() {
    let mut browser = match Browser::start().await {
        Ok(browser) => browser,
        Err(why) => return skip("rights on a phone", why),
    };
    let (desk, sofa) = pair().await;
    let shop = folder(&desk, "<i>shop");
    browser.set_viewport((390, 800), false);
    browser.open(&text(&desk.node.nexus(&["open", "--as", "ben", "--json"]).await.json()["url"]));
    browser.open(&format!("{}/permissions", desk.node.http().url()));
    browser.wait_for("document.querySelector('#single')");
    browser.run(&format!(
        "document.querySelector('#page-actions .primary').click(); \
         const fields = document.querySelector('#single').closest('form').elements; \
         fields.who.value = 'sofa'; fields.for.value = '2H'; fields.folders.value = {}; \
         fields.codex.click()",
        json!(shop)
    ));
    for choice in ["[value=permit]", "[name=read]", "[name=send]"] {
        browser.click(&format!("#grant {choice}"));
    }
    browser.press("Enter");
    browser.wait_for(
        "document.querySelector('#grant-sofa')?.textContent.includes('<i>shop · Expires')",
    );
    assert_eq!(browser.run("document.documentElement.scrollWidth <= 390"), true);
    let may = json!([{"rights": ["read", "send"], "agents": ["codex"], "folders": [shop]}]);
    assert_eq!(get(&sofa, "/api/coding?device=desk").await["may"], may);
    browser.run("document.querySelector('#grant-sofa button').click()");
    browser.wait_for("!document.querySelector('#grant-sofa')");
    assert_eq!(get_outcome(&sofa, "sessions").await, "not_allowed");

    // Enter does not get past the question about steering.
    browser.run("window.confirm = (question) => { window.asked = question; return false }");
    browser.click("#page-actions .primary");
    browser.click("#grant [value=steer]");
    browser.run("document.querySelector('#grant [name=who]').value = 'sofa'");
    browser.press("Enter");
    browser.wait_for("window.asked?.startsWith('Grant steering?')");
    assert_eq!(get_outcome(&sofa, "sessions").await, "not_allowed");
    assert_eq!(browser.errors(), Vec::<String>::new());
}

#[tokio::test(flavor = "multi_thread")]
async fn relative_folders_start_at_the_home_of_the_target_machine() {
    let (desk, sofa) = pair().await;
    let shop = folder(&desk, "shop");
    allow(&desk, &["send", "--folder", shop.to_str().unwrap()]).await;
    folder(&desk, "private");
    for name in ["private", "~", "~/shop/../private"] {
        let outside = prompt(json!({"workspace": name}));
        assert_eq!(outcome(&sofa, "send", outside).await, "not_allowed", "{name}");
    }
    for name in ["shop", "~/shop"] {
        let start = ["runs", "start", "claude", "x", "--on", "desk", "--json", "--folder", name];
        assert_eq!(sofa.nexus(&start).await.success().json()["workspace"], json!(shop));
    }
}
