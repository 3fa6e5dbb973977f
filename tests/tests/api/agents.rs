//! Coding agents across machines: permissions, runs, crash recovery and the web UI. The agent is a
//! script that imitates Claude Code.

mod answers;
mod approvals;
mod inbox;
mod interfaces;
mod lists;
mod measure;
mod moves;
mod notifications;
mod own_machines;
mod pages;
mod pauses;
mod permissions;
mod remote;
mod revocation;
mod search;
mod tokenless;
mod web_sessions;

use std::path::PathBuf;

use nexus_tests::agent::{Home, SESSION as KNOWN};
use nexus_tests::browser::Browser;
use nexus_tests::call::Caller;
use nexus_tests::process::{Node, Setup, TIMEOUT, text};
use nexus_tests::{skip, wait};
use serde_json::{Value, json};

/// A machine whose user has Claude Code, and a session of it.
struct Desk {
    home: Home,
    node: Node,
}

impl Desk {
    async fn start() -> Self {
        Self::with(json!({})).await
    }

    async fn with(settings: Value) -> Self {
        let home = Home::new();
        let mut setup = home.setup();
        setup.settings.as_object_mut().unwrap().extend(settings.as_object().unwrap().clone());
        Self::start_in(home, setup).await
    }

    /// Starts a desk whose `HOME` is the session's folder. Otherwise that folder is in the real
    /// `~/.cache`, where a guest can run only with a grant that names the folder.
    async fn with_user_home() -> Self {
        let home = Home::new();
        let mut setup = home.setup();
        setup.variables.push(("HOME".to_owned(), home.path().display().to_string()));
        Self::start_in(home, setup).await
    }

    async fn start_in(home: Home, setup: Setup) -> Self {
        home.write_session(
            home.path(),
            "why does the kiln test flake",
            "It reads the clock **twice**.",
        );
        let mut node = Node::with("desk", setup);
        node.start(&[]).await;
        Self { home, node }
    }

    fn resume_file(&self) -> PathBuf {
        self.home.resume_file()
    }
}

/// Joins a machine without agents.
async fn sofa(desk: &Node) -> Node {
    guest("sofa", desk).await
}

async fn guest(name: &str, desk: &Node) -> Node {
    let nowhere = ("NEXUS_AGENTS_HOME".to_owned(), "/nonexistent".to_owned());
    let setup = Setup { variables: vec![nowhere], ..Setup::default() };
    let mut node = Node::with(name, setup);
    node.join_via(desk, &["--learner"]).await;
    node
}

async fn get(node: &Node, path: &str) -> Value {
    node.http().get(path).await.unwrap_or_else(|failed| panic!("{path}: {failed}"))
}

/// Posts something, and returns the code of its refusal, or `ok`.
async fn outcome(node: &Node, path: &str, body: Value) -> String {
    let answer = node.http().post(&format!("/api/coding/{path}"), &body).await;
    answer.map_or_else(|failed| failed.code().to_owned(), |_| "ok".to_owned())
}

/// Waits until a run satisfies a condition, and returns it.
async fn wait_for_run(node: &Node, path: &str, is: impl Fn(&Value) -> bool) -> Value {
    wait::until(path, TIMEOUT, async || {
        let found = get(node, path).await["run"].take();
        if is(&found) { Ok(found) } else { Err(found) }
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn remote_access_follows_granted_permissions() {
    let desk = Desk::start().await;
    let sofa = sofa(&desk.node).await;
    let list = sofa.nexus(&["sessions", "--json"]).await.json();
    let machine = list["machines"].as_array().unwrap().iter().find(|it| it["name"] == "desk");
    let refusal = "you need permission to see the agents of desk: on desk, run \
                   `nexus access allow sofa read`";
    assert!(text(&machine.unwrap()["trouble"]).contains(refusal), "{list}");
    assert_eq!(list["sessions"], json!([]));
    // Listing all machines creates no access request. Naming one machine does.
    assert_eq!(
        desk.node.nexus(&["agents", "--json"]).await.json()["grants"]["requests"],
        json!([])
    );
    let refused = sofa.nexus(&["sessions", "--on", "desk"]).await;
    assert!(refused.stderr.contains("nexus access allow sofa read"), "{refused:?}");
    let asked = &desk.node.nexus(&["agents", "--json"]).await.json()["grants"]["requests"][0];
    assert_eq!((&asked["machine"], &asked["access"]), (&json!("sofa"), &json!("read")));

    let _ended = desk.node.nexus(&["access", "allow", "sofa", "read"]).await.success();
    let seen = wait::until("the session", TIMEOUT, async || {
        let list = sofa.nexus(&["sessions", "--json"]).await.json();
        list["sessions"].as_array().unwrap().first().cloned().ok_or(list)
    });
    let seen = seen.await;
    assert_eq!((&seen["id"], &seen["device"]), (&json!(KNOWN), &json!("desk")));
    assert_eq!(seen["title"], "why does the kiln test flake");
    let table = sofa.nexus(&["sessions"]).await.success().stdout;
    let short = table.lines().nth(1).unwrap().split_whitespace().next().unwrap();
    assert!(KNOWN.starts_with(short) && short.len() < KNOWN.len(), "{table}");
    let said = sofa.nexus(&["sessions", short]).await.success();
    assert!(said.stdout.contains("It reads the clock **twice**."), "{said:?}");
    let prompt = ["runs", "start", "claude", "mend it", "--on", "desk"];
    assert!(sofa.nexus(&prompt).await.stderr.contains("need permission to control"));

    let _ended = desk.node.nexus(&["access", "allow", "SOFA", "steer"]).await.success();
    let said = wait::until("an answer", TIMEOUT, async || {
        let ended = sofa.nexus(&prompt).await;
        if ended.status.success() { Ok(ended.stdout) } else { Err(format!("{ended:?}")) }
    });
    assert_eq!(said.await.trim(), "Looking at: mend it");

    // The remote machine can also answer the run's approvals.
    let run = sofa.nexus(&["runs", "start", "claude", "ask", "--on", "desk", "--detach"]).await;
    let asked = wait::until("the question", TIMEOUT, async || {
        let list = get(&sofa, "/api/coding/approvals").await;
        let first = list["approvals"][0].clone();
        if first.is_null() { Err(list) } else { Ok(first) }
    });
    let asked = asked.await;
    assert_eq!((&asked["tool"], &asked["input"]["command"]), (&json!("Bash"), &json!("make")));
    let _ended = sofa.nexus(&["agents", "answer", &text(&asked["id"]), "yes"]).await.success();
    let shown = sofa.nexus(&["runs", "show", run.stdout.trim(), "--on", "desk"]).await.success();
    assert!(shown.stdout.contains("Looking at: ask, allowed"), "{shown}");

    // A run that an agent starts is read-only.
    let other = Caller::Codex("other".to_owned());
    let prompt = json!({"action": "send", "agent": "claude", "text": "wait", "device": "desk"});
    let sent = sofa.http().call_as(&other, "coding_agents", prompt, None).await.unwrap();
    assert_eq!(sent["runs"][0]["status"], "running", "{sent}");
    let run = desk.home.path().join("arguments");
    wait::until("a run that only reads", TIMEOUT, async || {
        let arguments = std::fs::read_to_string(&run).unwrap_or_default();
        if arguments.contains("--disallowedTools=Edit,Write") { Ok(()) } else { Err(arguments) }
    })
    .await;
    std::fs::write(desk.resume_file(), "").unwrap();

    let found = sofa.nexus(&["agents", "search", "CLOCK", "twice", "--json"]).await.json();
    assert_eq!(found["hits"][0]["id"], KNOWN, "{found}");

    let _ended = desk.node.nexus(&["access", "deny", "sofa"]).await.success();
    wait::until("a refusal", TIMEOUT, async || {
        let ended = sofa.nexus(&["sessions", "--on", "desk"]).await;
        if ended.status.success() { Err(format!("{ended:?}")) } else { Ok(()) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn runs_queue_per_session_and_stop_when_the_node_dies() {
    let mut desk = Desk::start().await;
    let prompt = |text: &str| json!({"agent": "claude", "text": text, "session_id": KNOWN});
    let post = async |node: &Node, path: &str, body: Value| node.http().post(path, &body).await;
    let first = post(&desk.node, "/api/coding/send", prompt("wait one")).await.unwrap();
    let second = post(&desk.node, "/api/coding/send", prompt("two")).await.unwrap();
    let path = |run: &Value| format!("/api/coding/runs/{}", text(&run["id"]));
    assert_eq!((&first["status"], &second["status"]), (&json!("running"), &json!("queued")));
    // Its first word is there before it has finished.
    let live = wait_for_run(&desk.node, &path(&first), |run| run["output"] == "Look").await;
    assert_eq!((&live["session_id"], &live["resumed"]), (&json!(KNOWN), &json!(true)));
    let listed = get(&desk.node, "/api/coding/sessions").await["sessions"][0].take();
    assert_eq!((&listed["status"], &listed["run"]), (&json!("running"), &first["id"]));
    std::fs::write(desk.resume_file(), "").unwrap();
    let done = wait_for_run(&desk.node, &path(&second), |run| run["status"] == "done").await;
    assert_eq!(done["output"], "Looking at: two");
    let session = get(&desk.node, &format!("/api/coding/sessions/claude/{KNOWN}")).await;
    let said = session["transcript"].as_array().unwrap().iter().map(|it| text(&it["text"]));
    let said: Vec<String> = said.skip(2).collect();
    assert_eq!(said, ["wait one", "Looking at: wait one", "two", "Looking at: two"]);

    std::fs::remove_file(desk.resume_file()).unwrap();
    let lost = post(&desk.node, "/api/coding/send", prompt("wait three")).await.unwrap();
    wait_for_run(&desk.node, &path(&lost), |run| run["output"] == "Look").await;
    let ended = desk.home.path().join("ended");
    assert!(!ended.exists());
    desk.node.kill();
    wait::until("the agent's end with its node", TIMEOUT, async || std::fs::metadata(&ended)).await;
    desk.node.start(&[]).await;
    let lost = wait_for_run(&desk.node, &path(&lost), |run| run["ended_at"].is_number()).await;
    assert_eq!(lost["status"], "stopped", "{lost}");
    assert!(!text(&lost["error"]).is_empty(), "{lost}");
}

#[tokio::test(flavor = "multi_thread")]
async fn bad_coding_requests_return_the_documented_codes() {
    let desk = Desk::start().await;
    let sessions = "/api/coding/sessions";
    for (path, status, code) in [
        (format!("{sessions}/aider/1"), 404, "unknown_agent"),
        (format!("{sessions}/claude/none"), 404, "no_session"),
        (format!("{sessions}/claude/..%2F..%2F{KNOWN}"), 404, "no_session"),
        (format!("{sessions}/claude/*"), 404, "no_session"),
        (format!("{sessions}/claude/%00"), 404, "no_session"),
        ("/api/coding?device=nowhere".to_owned(), 404, "no_device"),
        ("/api/coding/runs/run_none".to_owned(), 404, "no_run"),
        ("/api/coding/search".to_owned(), 400, "usage"),
        (format!("{sessions}?agent=aider"), 404, "unknown_agent"),
        ("/api/coding/restart".to_owned(), 400, "unknown_action"),
    ] {
        let failed = desk.node.http().get(&path).await.unwrap_err().to_string();
        assert!(failed.contains(code) && failed.contains(&status.to_string()), "{path}: {failed}");
    }
    for (body, code) in [
        (json!({"agent": "claude", "text": "  "}), "usage"),
        (json!({"agent": "claude"}), "usage"),
        (json!({"agent": "aider", "text": " "}), "unknown_agent"),
        (json!({"agent": "cursor", "text": " "}), "usage"),
        (json!({"agent": "claude", "text": "x", "workspace": "/".repeat(1_001)}), "too_large"),
        (json!({"agent": "claude", "text": "x", "workspace": "relative"}), "usage"),
        (json!({"agent": "claude", "text": "x", "session_id": "../x"}), "no_session"),
        (json!({"agent": "cursor", "text": "x"}), "not_installed"),
        (json!({"agent": "claude", "text": "x".repeat(20_001)}), "too_large"),
    ] {
        let failed = desk.node.http().post("/api/coding/send", &body).await.unwrap_err();
        assert!(failed.to_string().contains(code), "{code}: {failed}");
    }
    let stopped = desk.node.http().post("/api/coding/stop", &json!({"run_id": "run_none"})).await;
    assert_eq!(stopped.unwrap(), json!({"stopped": false}));
    for body in [json!({}), json!({"run": ""})] {
        assert_eq!(outcome(&desk.node, "stop", body).await, "usage");
    }
    assert_eq!(get(&desk.node, "/api/coding").await["runs"], json!([]), "no run is made");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_phone_reads_and_steers_an_agent_on_another_machine() {
    let mut browser = match Browser::start().await {
        Ok(browser) => browser,
        Err(why) => return skip("agents on a phone", why),
    };
    let desk = Desk::start().await;
    let sofa = sofa(&desk.node).await;
    browser.set_viewport((390, 800), true);
    let link = text(&sofa.nexus(&["open", "--as", "anna", "--json"]).await.json()["url"]);
    browser.open(&link);
    browser.open(&format!("{}/agents", sofa.http().url()));
    browser.click("#agents-foot a[href='/permissions']");
    browser.click("#access-desk button[value=ask]");
    // The desk's owner approves the access request.
    let link = text(&desk.node.nexus(&["open", "--as", "ben", "--json"]).await.json()["url"]);
    wait::until("the question", TIMEOUT, async || {
        let list = desk.node.nexus(&["agents", "--json"]).await.json();
        if list["grants"]["requests"] == json!([]) { Err(list) } else { Ok(()) }
    })
    .await;
    browser.open(&link);
    browser.click("#inbox > [id^=access-] button[value=once]");
    browser.wait_for("!document.querySelector('#inbox > [id^=access-]')");
    let grants = desk.node.nexus(&["agents", "--json"]).await.json()["grants"]["grants"].take();
    assert!(grants[0]["until"].is_string() && grants[0]["access"] == "read", "{grants}");
    let _ended = desk.node.nexus(&["access", "allow", "sofa", "steer"]).await.success();

    browser.open(&format!("{}/agents", sofa.http().url()));
    browser.wait_for("document.querySelector('.agent-row a.row-title')");
    browser.run("document.querySelector('.agent-row a.row-title').click()");
    browser.wait_for("document.querySelector('.turn-text strong')?.innerText === 'twice'");
    browser.run(
        "document.querySelector('#composer textarea').value = 'wait for me'; \
         document.querySelector('#composer .primary').click()",
    );
    browser.wait_for("document.querySelector('[role=log]').innerText.includes('Look')");
    std::fs::write(desk.resume_file(), "").unwrap();
    browser
        .wait_for("document.querySelector('main').innerText.includes('Looking at: wait for me')");
    assert_eq!(browser.errors(), Vec::<String>::new());
}
