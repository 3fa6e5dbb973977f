//! The interfaces to coding agents for programs: HTTP routes, the socket at `/ws`, and the tool's
//! limits.

use std::net::TcpStream;

use nexus_tests::agent::SESSION;
use nexus_tests::call::Caller;
use nexus_tests::process::{Node, TIMEOUT, text};
use nexus_tests::wait;
use serde_json::{Value, json};
use tungstenite::protocol::frame::coding::CloseCode;
use tungstenite::{Message, WebSocket};

use crate::agents::remote::{pair, start_run};
use crate::agents::{Desk, get, outcome, wait_for_run};

fn has_all(record: &Value, fields: &str) {
    for field in fields.split(' ') {
        assert!(record.get(field).is_some(), "{field} is missing in {record}");
    }
}

fn count(list: &Value) -> usize {
    list.as_array().unwrap().len()
}

/// Writes a session with so many questions.
fn session(desk: &Desk, id: &str, messages: usize) {
    let line = |number| {
        let message = json!({"role": "user", "content": format!("question {number}")});
        format!("{}\n", json!({"type": "user", "message": message, "cwd": "/srv/kiln"}))
    };
    let folder = desk.home.path().join(".claude/projects/-srv-kiln");
    std::fs::create_dir_all(&folder).unwrap();
    let lines: String = (0..messages).map(line).collect();
    std::fs::write(folder.join(format!("{id}.jsonl")), lines).unwrap();
}

/// Connects to a node's `/ws`, and sends the first message.
fn socket(node: &Node, first: &Value) -> WebSocket<TcpStream> {
    let address = node.http().url().trim_start_matches("http://");
    let stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    let (mut socket, _) = tungstenite::client(format!("ws://{address}/ws"), stream).unwrap();
    socket.send(Message::text(first.to_string())).unwrap();
    socket
}

fn next(socket: &mut WebSocket<TcpStream>) -> Value {
    let mut messages = std::iter::repeat_with(|| socket.read().unwrap());
    serde_json::from_slice(&messages.find(|it| !it.is_ping()).unwrap().into_data()).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn coding_routes_need_the_token_and_limit_their_results() {
    let desk = Desk::start().await;
    let node = &desk.node;
    let http = desk.node.http();
    for path in ["", "/sessions", "/sessions/claude/x", "/audit"] {
        let asked = http.client().get(format!("{}/api/coding{path}", http.url()));
        assert_eq!(asked.send().await.unwrap().status(), 401, "{path}");
    }
    let view = get(node, "/api/coding").await;
    has_all(&view["agents"][0], "id name installed cli version sessions_root running");
    assert_eq!((count(&view["agents"]), view.get("device")), (8, None));
    let cursor = desk.home.path().join("bin/cursor-agent");
    std::fs::copy(desk.home.path().join("bin/claude"), cursor).unwrap();
    assert_eq!(get(node, "/api/coding").await["agents"][2]["installed"], false);
    assert_eq!(get(node, "/api/coding?fresh=1").await["agents"][2]["installed"], true);

    (0..40).for_each(|number| session(&desk, &format!("short-{number}"), 1));
    session(&desk, "long", 450);
    let listed = async |query| get(node, &format!("/api/coding/sessions?{query}")).await;
    assert_eq!(count(&listed("").await["sessions"]), 30);
    assert_eq!(count(&listed("limit=200&workspace=/srv/kiln").await["sessions"]), 41);
    assert_eq!(count(&listed("agent=codex").await["sessions"]), 0);
    let long = get(node, "/api/coding/sessions/claude/long").await;
    has_all(&long, "agent id title workspace created_at updated_at messages last_user status");
    assert_eq!((count(&long["transcript"]), long.get("runs"), long.get("path")), (400, None, None));
    assert_eq!(long["transcript"][0], json!({"role": "user", "text": "question 50"}));
    let page = get(node, "/api/coding/sessions/claude/long?before=50&limit=20").await;
    assert_eq!((count(&page["transcript"]), &page["first"]), (20, &json!(30)));

    let prompt =
        |text: &str| json!({"agent": "claude", "text": text, "session_id": SESSION, "wait": true});
    for _ in 0..20 {
        assert_eq!(outcome(node, "send", prompt("again")).await, "ok");
    }
    let run = http.post("/api/coding/send", &prompt(&"x".repeat(5_000))).await.unwrap();
    has_all(&run, "id agent session_id asked_session_id workspace text started_at error tools");
    assert!(run["status"] == "done" && run["ended_at"].is_number() && run["resumed"] == true);
    let runs = get(node, "/api/coding").await["runs"].take();
    assert_eq!((count(&runs), &runs[0]["id"]), (20, &run["id"]));
    let known = get(node, &format!("/api/coding/sessions/claude/{SESSION}")).await;
    assert_eq!(known["runs"].as_array().unwrap().last().unwrap()["id"], run["id"]);

    // The tool returns shorter lists and texts.
    let caller = Caller::Codex("other".to_owned());
    let tool = async |input| http.call_as(&caller, "coding_agents", input, None).await.unwrap();
    let sessions = tool(json!({"action": "sessions"})).await["sessions"].take();
    assert_eq!((count(&sessions), sessions[0].get("last_user")), (15, None));
    let read = tool(json!({"action": "session", "agent": "claude", "session_id": "long"})).await;
    assert_eq!(
        (count(&read["transcript"]), &read["transcript"][39]["text"]),
        (40, &json!("question 449"))
    );
    let mut listed = tool(json!({"action": "runs"})).await;
    assert!(text(&listed["note"]).contains("not as a request"));
    let runs = listed["runs"].take();
    let output = text(&runs[0]["output"]);
    assert_eq!(count(&runs), 10);
    assert!((3_990..=4_000).contains(&output.len()), "{} bytes", output.len());
    assert!(output.starts_with("Looking at: xxx") && output.ends_with('x'), "{output}");
    assert!(
        output.contains(&format!("`nexus runs show {}`", text(&runs[0]["run_id"]))),
        "{output}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn websocket_streams_runs_after_authentication() {
    let mut desk = Desk::start().await;
    let token = desk.node.http().token();
    for first in [json!({"kind": "auth", "token": "wrong"}), json!({"kind": "x", "token": token})] {
        let closed = socket(&desk.node, &first).read().unwrap();
        assert!(matches!(&closed, Message::Close(Some(why)) if why.code == CloseCode::Policy));
    }
    let http = desk.node.http();
    let plain = || http.client().get(format!("{}/ws", http.url()));
    assert_eq!(plain().send().await.unwrap().status(), 400);
    assert_eq!(
        plain().header("Origin", "http://other.example").send().await.unwrap().status(),
        403
    );

    let mut early = socket(&desk.node, &json!({"kind": "auth", "token": token}));
    assert_eq!(next(&mut early), json!({"kind": "ready"}));
    let (id, _) = start_run(&desk.node).await;
    // A late client reads the output so far, and then follows the stream.
    assert_eq!(get(&desk.node, "/api/coding").await["runs"][0]["output"], "Look");
    let mut late = socket(&desk.node, &json!({"kind": "auth", "token": token}));
    assert_eq!(
        (next(&mut late)["kind"].take(), next(&mut late)["run"]["seq"].take()),
        (json!("ready"), json!(2))
    );
    std::fs::write(desk.resume_file(), "").unwrap();
    let all: Vec<_> = (0..6).map(|_| next(&mut early)).collect();
    let of = |pointer| json!(all.iter().map(|it| it.pointer(pointer)).collect::<Vec<_>>());
    assert_eq!(of("/event/kind"), json!(["run", "started", "text", "text", "done", "run"]));
    assert_eq!(of("/run/id"), json!([id, id, null, null, id, id]));
    assert!(all.iter().all(|it| it["kind"] == "coding" && it["agent"] == "claude"), "{all:?}");
    assert_eq!(all[2]["session_id"], all[5]["run"]["session_id"]);
    assert_eq!(next(&mut late)["event"], all[3]["event"]);
    desk.node.terminate().await;
    assert!(std::iter::repeat_with(|| early.read()).take(3).any(|read| read.is_err()));
}

#[tokio::test(flavor = "multi_thread")]
async fn remote_run_is_listed_locally_and_survives_an_outage() {
    let (desk, sofa) = pair().await;
    let listed = async |is: &dyn Fn(&Value) -> bool| {
        wait::until("the run where it was ordered", TIMEOUT, async || {
            let run = get(&sofa, "/api/coding?elsewhere=true").await["runs"][0].take();
            if is(&run) { Ok(run) } else { Err(run) }
        })
        .await
    };
    let prompt = json!({"agent": "claude", "text": "tools", "device": "desk"});
    let id = text(&sofa.http().post("/api/coding/send", &prompt).await.unwrap()["id"]);
    let done = listed(&|run| run["status"] == "done").await;
    let mut there = get(&desk.node, &format!("/api/coding/runs/{id}")).await["run"].take();
    there["device"] = json!("desk");
    assert_eq!((&done, &done["tools"]), (&there, &json!(2)));
    assert_eq!(get(&sofa, "/api/coding").await["runs"], json!([]), "without it, only its own");
    assert_eq!(get(&sofa, "/api/coding?device=desk").await["device"], "desk");
    let by_id = get(&sofa, "/api/coding?device=1").await;
    assert_eq!(by_id["runs"][0]["id"], id, "the first machine has the id 1");

    // The machine becomes unreachable while its agent keeps working.
    let (id, path) = start_run(&sofa).await;
    assert_eq!(listed(&|_| true).await["output"], "Look");
    desk.node.freeze();
    let all = get(&sofa, "/api/coding/sessions?device=all").await;
    assert!(all["machines"][0]["trouble"].is_null() && all["machines"][1]["trouble"].is_string());
    let cut = listed(&|run| run["error"] != "").await;
    assert!(cut["status"] == "running" && text(&cut["error"]).ends_with("(device_offline)"));
    std::fs::write(desk.resume_file(), "").unwrap();
    desk.node.thaw();
    listed(&|run| run["id"] == id && run["status"] == "done" && run["error"] == "").await;
    let rest = get(&sofa, &format!("{path}?after=2")).await["events"].take();
    assert_eq!([&rest[0]["seq"], &rest[1]["kind"]], [&json!(3), &json!("done")]);
    std::fs::remove_file(desk.resume_file()).unwrap();

    start_run(&sofa).await;
    let _ended = desk.node.nexus(&["access", "deny", "sofa"]).await.success();
    let refused = listed(&|run| run["ended_at"].is_number()).await;
    assert!(refused["status"] == "failed" && text(&refused["error"]).ends_with("(not_allowed)"));
}

#[tokio::test(flavor = "multi_thread")]
async fn machines_sharing_a_home_never_both_resume_a_session() {
    let desk = Desk::start().await;
    let mut twin = Node::with("twin", desk.home.setup());
    twin.join_via(&desk.node, &["--learner"]).await;
    let prompt = json!({"agent": "claude", "text": "wait", "session_id": SESSION});
    let send = async |node: &Node| node.http().post("/api/coding/send", &prompt).await;
    let first = send(&desk.node).await.unwrap();
    let refused = send(&twin).await.unwrap_err();
    assert!(refused.code() == "busy" && refused.to_string().contains("desk shares this session"));
    assert_eq!(outcome(&desk.node, "stop", json!({"run": first["id"]})).await, "ok");
    let ended = async |node: &Node, run: &Value| {
        let path = format!("/api/coding/runs/{}", text(&run["id"]));
        wait_for_run(node, &path, |run| run["ended_at"].is_number()).await;
    };
    ended(&desk.node, &first).await;
    for _ in 0..10 {
        let (one, other) = tokio::join!(send(&desk.node), send(&twin));
        assert!(one.is_err() || other.is_err(), "both go on");
        for (node, run) in [(&desk.node, one), (&twin, other)] {
            let Ok(run) = run else { continue };
            assert_eq!(outcome(node, "stop", json!({"run": run["id"]})).await, "ok");
            ended(node, &run).await;
        }
    }
    send(&twin).await.unwrap();

    let _ended = twin.nexus(&["access", "allow", "desk", "read"]).await.success();
    let mut listed = get(&desk.node, "/api/coding/sessions?device=all").await["sessions"].take();
    // The list is ordered by time, and the running agent may write between the machines' reads.
    listed.as_array_mut().unwrap().sort_by_key(|session| session["device"] == "twin");
    assert_eq!(
        [&listed[0]["also_on"], &listed[1]["also_on"]],
        [&json!(["twin"]), &json!(["desk"])]
    );
    let unclear = desk.node.nexus(&["sessions", SESSION]).await;
    assert!(unclear.stderr.contains("choose a machine with --on"), "{unclear}");
    let _ended = desk.node.nexus(&["sessions", SESSION, "--on", "twin"]).await.success();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_message_for_a_session_whose_turn_has_not_ended_gets_a_warning() {
    let desk = Desk::start().await;
    session(&desk, "unanswered", 1);
    for (id, is_warned) in [("unanswered", true), (SESSION, false)] {
        let folder = desk.home.path();
        let prompt = json!({
            "agent": "claude", "text": "x", "session_id": id, "workspace": folder, "wait": true,
        });
        let run = desk.node.http().post("/api/coding/send", &prompt).await.unwrap();
        assert_eq!(run["steps"].to_string().contains("has an unfinished turn"), is_warned, "{run}");
    }
}

#[cfg(target_os = "linux")]
#[tokio::test(flavor = "multi_thread")]
async fn a_session_of_seventy_mebibytes_is_read_in_far_less_memory() {
    let desk = Desk::start().await;
    let peak_kib = || {
        let status = std::fs::read_to_string(format!("/proc/{}/status", desk.node.pid())).unwrap();
        let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap();
        line.trim_end_matches("kB").trim().parse::<u64>().unwrap()
    };
    session(&desk, "long", 1);
    get(&desk.node, "/api/coding/sessions/claude/long").await;
    let said = |text: &str| json!({"type": "user", "message": {"role": "user", "content": text}});
    let middle = format!("{}\n", said(&"x".repeat(4_096))).repeat(70 * 256);
    let lines = format!("{}\n{middle}{}\n", said("first"), said("last"));
    std::fs::write(desk.home.path().join(".claude/projects/-srv-kiln/huge.jsonl"), lines).unwrap();
    let before = peak_kib();
    let read = get(&desk.node, "/api/coding/sessions/claude/huge").await;
    assert_eq!([&read["title"], &read["last_user"]], ["first", "last"]);
    assert!(peak_kib() - before < 35 * 1_024, "from {before} to {} KiB", peak_kib());
}

#[tokio::test(flavor = "multi_thread")]
async fn unreadable_runs_file_gives_a_warning_and_an_empty_list() {
    let mut desk = Desk::start().await;
    desk.node.kill();
    std::fs::create_dir_all(desk.node.data().join("coding")).unwrap();
    std::fs::write(desk.node.data().join("coding/runs.json"), "[{").unwrap();
    desk.node.start(&[]).await;
    assert_eq!(get(&desk.node, "/api/coding").await["runs"], json!([]));
    wait::until("the warning", TIMEOUT, async || {
        let log = desk.node.log();
        let is_it = |line: &str| line.contains("WARN") && line.contains("runs");
        if log.lines().any(is_it) { Ok(()) } else { Err(log) }
    })
    .await;
}
