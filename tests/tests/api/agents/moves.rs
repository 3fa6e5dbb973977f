//! Moving a session and its working directory to another machine, and resuming from a copy after a
//! crash. The agent is a script that imitates Claude Code.

use std::path::{Path, PathBuf};
use std::process::Command;

use nexus_tests::agent::{Home, SESSION};
use nexus_tests::browser::Browser;
use nexus_tests::command::Running;
use nexus_tests::process::{Node, TIMEOUT, text};
use nexus_tests::repos::write_file;
use nexus_tests::{skip, wait};
use serde_json::{Value, json};

/// Two machines whose users have Claude Code, and one that only votes. The first has a session in a
/// repository with a change that is not committed.
pub(crate) struct Team {
    pub(crate) desk: Node,
    pub(crate) sofa: Node,
    _third: Node,
    desk_home: Home,
    sofa_home: Home,
}

impl Team {
    pub(crate) async fn start() -> Self {
        let desk_home = Home::new();
        let sofa_home = Home::new();
        let folder = desk_home.path().join("kiln");
        std::fs::create_dir(&folder).unwrap();
        std::fs::write(folder.join("clock.rs"), "one\n").unwrap();
        for arguments in
            [&["init", "-q", "-b", "main"][..], &["add", "-A"], &["commit", "-qm", "one"]]
        {
            git(&folder, arguments);
        }
        std::fs::write(folder.join("clock.rs"), "two\n").unwrap();
        desk_home.write_session(
            &folder,
            "why does the kiln test flake",
            "It reads the clock twice.",
        );
        let mut desk = Node::with("desk", desk_home.setup());
        desk.start(&[]).await;
        let mut sofa = Node::with("sofa", sofa_home.setup());
        sofa.join_via(&desk, &["--voter"]).await;
        let third = Node::join("third", &desk, &["--voter"]).await;
        wait::until("three voters", TIMEOUT, async || {
            let status = desk.status().await;
            if status["tolerance"] == 1 { Ok(()) } else { Err(status) }
        })
        .await;
        for (node, other) in [(&desk, "sofa"), (&sofa, "desk")] {
            let _ended = node.nexus(&["access", "allow", other, "steer"]).await.success();
        }
        Self { desk, sofa, _third: third, desk_home, sofa_home }
    }

    fn there(&self) -> PathBuf {
        self.sofa_home.path().join("kiln")
    }
}

fn git(folder: &Path, arguments: &[&str]) -> String {
    let mut git = Command::new("git");
    git.args(["-c", "user.name=a", "-c", "user.email=a@localhost"]).args(arguments);
    let output = git.current_dir(folder).output().unwrap();
    assert!(output.status.success(), "git {arguments:?}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// Sends a prompt to the session on the machine `on`, and returns the finished run.
async fn say(node: &Node, words: &str, on: &str) -> Result<Value, String> {
    let prompt = json!({
        "agent": "claude", "text": words, "session_id": SESSION, "device": on, "wait": true,
    });
    node.http().post("/api/coding/send", &prompt).await.map_err(|error| error.to_string())
}

/// Returns the hook output for a prompt that is typed into Claude Code.
async fn prompt_hook(node: &Node) -> Value {
    let input = json!({"hook_event_name": "UserPromptSubmit", "session_id": SESSION});
    let call = json!({"client": "claude", "input": input});
    node.http().post("/api/hook", &call).await.unwrap()["output"].take()
}

#[tokio::test(flavor = "multi_thread")]
async fn session_moves_to_another_machine_and_back() {
    let mut team = Team::start().await;
    let desk = &team.desk;
    let sofa = &team.sofa;
    assert_eq!(prompt_hook(desk).await["decision"], Value::Null);
    let moved = desk.nexus(&["move", "5f0c", "--to", "sofa", "--json"]).await.json();
    assert_eq!((&moved["device"], &moved["session_id"]), (&json!("sofa"), &json!(SESSION)));
    assert_eq!(moved["workspace"], json!(team.there()));
    assert_eq!(std::fs::read_to_string(team.there().join("clock.rs")).unwrap(), "two\n");
    assert_eq!(git(&team.there(), &["status", "--short"]), " M clock.rs\n");

    // The session resumes there with its history, and nowhere else.
    let run = say(desk, "mend it", "sofa").await.unwrap();
    assert_eq!((&run["status"], &run["resumed"]), (&json!("done"), &json!(true)), "{run}");
    let session = sofa.nexus(&["sessions", "5f0c", "--on", "sofa", "--json"]).await.json();
    assert_eq!(session["messages"], 4, "{session}");
    let refused = say(desk, "mend it twice", "desk").await.unwrap_err();
    assert!(refused.contains("has moved to sofa"), "{refused}");
    let held = prompt_hook(desk).await;
    assert_eq!(held["decision"], "block", "{held}");
    assert!(text(&held["reason"]).contains("--to desk"), "{held}");
    let again = desk.nexus(&["move", "5f0c", "--on", "desk", "--to", "sofa"]).await;
    assert!(again.stderr.contains("already on sofa"), "{again}");

    std::fs::write(team.there().join("clock.rs"), "three\n").unwrap();
    team.desk_home.write_session(&team.desk_home.path().join("kiln"), "another way", "Yes.");
    let back = desk.nexus(&["move", "5f0c", "--to", "desk", "--json"]).await.success().json();
    let kept = Path::new(&text(&back["set_aside"])).join(format!("1-{SESSION}.jsonl"));
    assert!(std::fs::read_to_string(kept).unwrap().contains("another way"));
    let here = team.desk_home.path().join("kiln/clock.rs");
    assert_eq!(std::fs::read_to_string(here).unwrap(), "three\n");
    assert_eq!(say(sofa, "and now", "desk").await.unwrap()["status"], "done");
    assert_eq!(prompt_hook(desk).await["decision"], Value::Null);

    // Hooks know about the move even when their node is down.
    let input = json!({"hook_event_name": "UserPromptSubmit", "session_id": SESSION}).to_string();
    for (node, is_closed) in [(&mut team.desk, false), (&mut team.sofa, true)] {
        node.kill();
        let hook = Running::with_stdin(node.command(&["hook", "claude"]), input.as_bytes());
        let told = hook.wait(TIMEOUT).await.success();
        assert_eq!(
            told.stdout.contains("this session is moving or has moved"),
            is_closed,
            "{told}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn session_of_a_container_stays_on_its_machine_and_in_its_folder() {
    let team = Team::start().await;
    let desk = &team.desk;
    let record = desk.data().join(format!("coding/containers/sessions/claude:{SESSION}"));
    write_file(&record, &desk.data().display().to_string());
    for option in ["--keep-copy", "--to"] {
        let refused = desk.nexus(&["move", "5f0c", option, "sofa"]).await;
        assert!(refused.stderr.contains("cannot move or copy"), "{refused}");
    }
    assert!(!team.there().exists());
    let refused = say(desk, "fix it", "desk").await.unwrap_err();
    assert!(refused.contains("send with its profile"), "{refused}");

    // The error shows that the recorded folder was chosen, and not the transcript's.
    let add = ["profile", "add", "boxed", "--agent", "claude", "--image", "shop/dev"];
    let _ended = desk.nexus(&add).await.success();
    let prompt = json!({"agent": "profile:boxed", "text": "fix it", "session_id": SESSION});
    let refused = desk.http().post("/api/coding/send", &prompt).await.unwrap_err().to_string();
    assert!(refused.contains("would see your home"), "{refused}");
}

#[tokio::test(flavor = "multi_thread")]
async fn session_resumes_from_a_copy_after_a_crash() {
    let mut team = Team::start().await;
    let keep = ["move", "5f0c", "--keep-copy", "on", "sofa", "--json"];
    let useless = team.desk.nexus(&["move", "5f0c", "--keep-copy", "third"]).await;
    assert!(useless.stderr.contains("nexus access allow third steer"), "{useless}");
    let copies = team.desk.nexus(&keep).await.json();
    assert!(copies["copies"][0]["as_of"].is_string(), "{copies}");
    // Each turn updates the copy.
    assert_eq!(say(&team.desk, "mend it", "desk").await.unwrap()["status"], "done");
    let before = text(&copies["copies"][0]["as_of"]);
    wait::until("a new copy", TIMEOUT, async || {
        let copies = team.desk.nexus(&["move", "--json"]).await.json();
        let as_of = text(&copies["copies"][0]["as_of"]);
        if as_of > before { Ok(()) } else { Err(copies) }
    })
    .await;
    team.desk.kill();
    let take = ["move", "5f0c", "--on", "desk", "--to", "sofa", "--json"];
    let moved = wait::until("the copy goes on", TIMEOUT, async || {
        let ended = team.sofa.nexus(&take).await;
        if ended.status.success() { Ok(ended.json()) } else { Err(format!("{ended}")) }
    })
    .await;
    assert!(moved["as_of"].is_string(), "{moved}");
    assert_eq!(std::fs::read_to_string(team.there().join("clock.rs")).unwrap(), "two\n");
    let session = team.sofa.nexus(&["sessions", "5f0c", "--on", "sofa", "--json"]).await.json();
    assert_eq!(session["messages"], 4, "{session}");
    assert_eq!(say(&team.sofa, "go on", "sofa").await.unwrap()["status"], "done");

    // The old machine returns, and its session is blocked.
    team.desk.start(&[]).await;
    wait::until("the desk knows", TIMEOUT, async || {
        let held = prompt_hook(&team.desk).await;
        if held["decision"] == "block" { Ok(()) } else { Err(held) }
    })
    .await;
    let refused = say(&team.desk, "mend it twice", "desk").await.unwrap_err();
    assert!(refused.contains("has moved to sofa"), "{refused}");

    // After a move back to the desk, copying resumes automatically.
    wait_reachable(&team.desk, "sofa").await;
    let _ended = team.desk.nexus(&["move", "5f0c", "--to", "desk"]).await.success();
    assert_eq!(say(&team.desk, "once more", "desk").await.unwrap()["status"], "done");
    wait::until("a copy after its return", TIMEOUT, async || {
        let copies = team.sofa.nexus(&["move", "--json"]).await.json();
        if copies["copies"][0]["from"] == "desk" { Ok(()) } else { Err(copies) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn web_ui_resumes_a_copy_in_the_given_folder() {
    let mut browser = match Browser::start().await {
        Ok(browser) => browser,
        Err(why) => return skip("a copy on the page", why),
    };
    let mut team = Team::start().await;
    let _ended = team.desk.nexus(&["move", "5f0c", "--keep-copy", "sofa"]).await.success();
    browser.open(&text(&team.sofa.nexus(&["open", "--as", "anna", "--json"]).await.json()["url"]));
    team.desk.kill();
    browser.open(&format!("{}/agents/claude:{SESSION}@desk", team.sofa.http().url()));
    let button = "document.querySelector('button[value=move]')";
    browser.wait_for(&format!("{button}?.innerText === 'Resume from the copy'"));
    browser.run(&format!("{button}.form.folder.value = '~/oven'; {button}.click()"));
    browser.wait_for("document.querySelector('#transcript ~ #composer textarea')");
    let folder = team.sofa_home.path().join("oven");
    assert_eq!(std::fs::read_to_string(folder.join("clock.rs")).unwrap(), "two\n");
    assert!(!team.there().exists());
    assert_eq!(say(&team.sofa, "go on", "sofa").await.unwrap()["workspace"], json!(folder));
}

/// Waits until a machine's last run has this output.
async fn wait_for_output(node: &Node, words: &str) -> Value {
    wait::until(words, TIMEOUT, async || {
        let mut view = node.http().get("/api/coding").await.unwrap();
        if view["runs"][0]["output"] == words { Ok(view["runs"].take()) } else { Err(view) }
    })
    .await
}

/// Starts a blocking run on the desk, and queues a prompt behind it.
async fn start_and_queue(desk: &Node, next: &str) {
    let prompt = |words: &str| {
        json!({
            "agent": "claude", "text": words, "session_id": SESSION, "freedom": "read-only",
        })
    };
    desk.http().post("/api/coding/send", &prompt("wait")).await.unwrap();
    wait_for_output(desk, "Look").await;
    desk.http().post("/api/coding/send", &prompt(next)).await.unwrap();
}

/// Begins a move from the desk, and returns once the log has it.
async fn begin_move(desk: &Node) -> Running {
    let moving = Running::start(desk.command(&["move", "5f0c", "--to", "sofa"]));
    wait::until("the session is closed", TIMEOUT, async || {
        let held = prompt_hook(desk).await;
        if held["decision"] == "block" { Ok(()) } else { Err(moving.stderr()) }
    })
    .await;
    moving
}

#[tokio::test(flavor = "multi_thread")]
async fn queued_prompts_survive_any_failure_during_a_move() {
    let mut team = Team::start().await;
    // The target dies: the session stays on the desk.
    start_and_queue(&team.desk, "one").await;
    let moving = begin_move(&team.desk).await;
    team.sofa.kill();
    let failed = moving.wait(TIMEOUT).await;
    assert!(failed.stderr.contains("The session stays on desk"), "{failed}");
    wait_for_output(&team.desk, "Looking at: one").await;
    team.sofa.start(&[]).await;
    wait_reachable(&team.desk, "sofa").await;

    // The coordinator dies: the session is blocked on both sides until a person moves it.
    start_and_queue(&team.desk, "two").await;
    let _moving = begin_move(&team.desk).await;
    team.desk.kill();
    team.desk.start(&[]).await;
    wait_reachable(&team.desk, "sofa").await;
    wait_reachable(&team.sofa, "desk").await;
    let refused = say(&team.sofa, "early", "sofa").await.unwrap_err();
    assert!(refused.contains("on its way to sofa"), "{refused}");
    let _ended = team.desk.nexus(&["move", "5f0c", "--to", "desk"]).await.success();

    // The command dies: the move completes, and the queued prompts keep their permission mode.
    start_and_queue(&team.desk, "three").await;
    drop(begin_move(&team.desk).await);
    let runs = wait_for_output(&team.sofa, "Looking at: three").await;
    let freedoms: Vec<_> =
        runs.as_array().unwrap().iter().map(|run| text(&run["freedom"])).collect();
    assert_eq!(freedoms, ["read-only"; 2]);
    let left = team.desk.http().get("/api/coding").await.unwrap()["runs"][0].take();
    assert_eq!((&left["status"], &left["output"]), (&json!("stopped"), &json!("")), "{left}");
    assert_eq!(left["error"], "the session was being moved to sofa");
}

/// Waits until a machine gets answers from another one, and both are up to date.
async fn wait_reachable(node: &Node, other: &str) {
    let path = format!("/api/coding?device={other}");
    wait::until(other, TIMEOUT, async || {
        node.http().get("/api/peers").await?;
        node.http().get(&path).await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_move_is_refused_while_another_agent_works_in_the_target_folder() {
    let team = Team::start().await;
    git(
        team.sofa_home.path(),
        &["clone", "-q", team.desk_home.path().join("kiln").to_str().unwrap()],
    );
    git(&team.there(), &["checkout", "-qb", "hotfix"]);
    let prompt = json!({"agent": "claude", "text": "wait", "workspace": team.there()});
    team.sofa.http().post("/api/coding/send", &prompt).await.unwrap();
    wait_for_output(&team.sofa, "Look").await;
    let refused = team.desk.nexus(&["move", "5f0c", "--to", "sofa"]).await;
    assert!(refused.stderr.contains("another agent"), "{refused}");
    assert_eq!(git(&team.there(), &["branch", "--show-current"]), "hotfix\n");
    std::fs::write(team.sofa_home.resume_file(), "").unwrap();
    let moved = wait::until("the move", TIMEOUT, async || {
        let ended = team.desk.nexus(&["move", "5f0c", "--to", "sofa"]).await;
        if ended.status.success() { Ok(ended) } else { Err(format!("{ended}")) }
    });
    let moved = moved.await;
    assert!(moved.stderr.contains("from branch hotfix to branch main"), "{moved}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_move_without_the_steer_permission_is_a_permission_error() {
    let team = Team::start().await;
    let _ended = team.desk.nexus(&["access", "allow", "sofa", "read"]).await.success();
    let take = ["move", "5f0c", "--on", "desk", "--to", "sofa"];
    let refused = team.sofa.nexus(&take).await;
    let expected = "error: permission denied: you may not steer the agents of desk; ask a person \
        on that machine for permission\nhint: on that machine, run `nexus access allow sofa \
        steer`\n";
    assert!(refused.code() == 1 && refused.stderr.ends_with(expected), "{refused}");
    let refused = team.sofa.nexus(&[&take[..], &["--json"]].concat()).await;
    let body: Value = serde_json::from_str(&refused.stdout).unwrap();
    assert_eq!(body["code"], "busy", "{refused}");
    assert_eq!(body["details"]["reason"], "not_allowed", "{refused}");
}

/// Long-polls for the session's news as an idle waiter, and confirms the announcement.
async fn announcement(node: &Node, waiter: &str) -> String {
    let mut call =
        json!({"client": "claude", "sessionId": SESSION, "kind": "idle", "waiter": waiter});
    let answer = node.http().post("/api/wait", &call).await.unwrap();
    assert!(answer["text"].is_string(), "{waiter}: {answer}");
    call["shown"] = answer["number"].clone();
    node.http().post("/api/wait", &call).await.unwrap();
    text(&answer["text"])
}

#[tokio::test(flavor = "multi_thread")]
async fn unread_messages_are_announced_again_after_a_move() {
    let team = Team::start().await;
    let desk = &team.desk;
    let sofa = &team.sofa;
    let input = json!({"hook_event_name": "SessionStart", "session_id": SESSION, "cwd": "/kiln"});
    desk.http().post("/api/hook", &json!({"client": "claude", "input": input})).await.unwrap();
    let agent = format!("claude:{SESSION}");
    wait::until("the message is sent", TIMEOUT, async || {
        let ended = desk.nexus(&["send", &agent, "ping"]).await;
        if ended.status.success() { Ok(()) } else { Err(format!("{ended}")) }
    })
    .await;
    let first = announcement(desk, "first").await;
    assert!(first.contains("ping"), "{first}");

    // The target refuses the folder, and the session returns.
    std::fs::create_dir(team.there()).unwrap();
    std::fs::write(team.there().join("mine"), "").unwrap();
    let to_sofa = ["move", "5f0c", "--to", "sofa"];
    let (again, failed) = tokio::join!(announcement(desk, "second"), desk.nexus(&to_sofa));
    assert!(failed.stderr.contains("The session stays on desk"), "{failed}");
    assert!(again.contains("1 direct message, announced earlier, is still unread"), "{again}");

    std::fs::remove_file(team.there().join("mine")).unwrap();
    let _ended = desk.nexus(&to_sofa).await.success();
    // The message counts as new if the log does not have the desk's announcement yet.
    let there = announcement(sofa, "third").await;
    assert!(there.contains("direct message"), "{there}");
}
