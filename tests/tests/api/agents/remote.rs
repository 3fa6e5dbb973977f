//! Runs on another machine, through the HTTP API and the tool.

use nexus_tests::agent::SESSION;
use nexus_tests::call::Caller;
use nexus_tests::process::{Node, TIMEOUT, text};
use serde_json::{Value, json};

use crate::agents::{Desk, get, sofa, wait_for_run};

/// Returns a desk, and a machine that may steer it.
pub(crate) async fn pair() -> (Desk, Node) {
    let desk = Desk::start().await;
    let sofa = sofa(&desk.node).await;
    let _ended = desk.node.nexus(&["access", "allow", "sofa", "steer"]).await.success();
    (desk, sofa)
}

/// Begins a run on the desk that waits; returns its id and its path.
pub(crate) async fn start_run(node: &Node) -> (String, String) {
    let prompt = json!({"agent": "claude", "text": "wait", "device": "desk"});
    let id = text(&node.http().post("/api/coding/send", &prompt).await.unwrap()["id"]);
    let path = format!("/api/coding/runs/{id}");
    wait_for_run(node, &path, |run| run["output"] == "Look").await;
    (id, path)
}

#[tokio::test(flavor = "multi_thread")]
async fn remote_run_is_streamed_and_stopped_by_its_requester() {
    let (desk, sofa) = pair().await;
    let http = sofa.http();
    let events = || http.client().get(format!("{}/api/coding/events", http.url())).timeout(TIMEOUT);
    assert_eq!(events().send().await.unwrap().status(), 401);
    let mut events = events().bearer_auth(http.token()).send().await.unwrap();
    let (id, path) = start_run(&sofa).await;
    assert_eq!(http.post("/api/coding/stop", &json!({"run": id})).await.unwrap()["stopped"], true);
    let mut stream = String::new();
    while stream.matches("\"kind\":\"run\"").count() < 2 || !stream.ends_with("\n\n") {
        stream.push_str(std::str::from_utf8(&events.chunk().await.unwrap().unwrap()).unwrap());
    }
    assert!(stream.replace(' ', "").starts_with("retry:2000"), "{stream}");
    let data = stream.lines().filter_map(|line| line.strip_prefix("data:"));
    let all: Vec<Value> = data.map(|data| serde_json::from_str(data).unwrap()).collect();
    let of = |pointer| json!(all.iter().map(|it| it.pointer(pointer)).collect::<Vec<_>>());
    assert_eq!(of("/event/kind"), json!(["run", "started", "text", "error", "run"]));
    assert_eq!(of("/event/seq"), json!([null, 1, 2, 3, null]));
    assert_eq!(of("/event/final"), json!([null, null, null, true, null]));
    assert_eq!(of("/run/id"), json!([id, id, null, id, id]));
    assert!(all.iter().all(|it| it["kind"] == "coding" && it["device"] == "desk"), "{stream}");
    assert!(desk.home.path().join("ended").exists(), "the process there has ended");
    let mut there = get(&desk.node, &path).await["run"].take();
    there["device"] = json!("desk");
    assert_eq!((&all[4]["run"], &there["status"]), (&there, &json!("stopped")));
}

#[tokio::test(flavor = "multi_thread")]
async fn revoking_stops_runs_and_offline_machine_shows_cached_list() {
    let (mut desk, sofa) = pair().await;
    let (own, own_path) = start_run(&desk.node).await;
    let (_, foreign) = start_run(&sofa).await;
    let _ended = desk.node.nexus(&["access", "allow", "sofa", "read"]).await.success();
    assert_eq!(get(&desk.node, &foreign).await["run"]["status"], "stopped");
    let stop = json!({"run": own, "device": "desk"});
    assert_eq!(
        sofa.http().post("/api/coding/stop", &stop).await.unwrap_err().code(),
        "not_allowed"
    );
    assert_eq!(get(&desk.node, &own_path).await["run"]["status"], "running");
    std::fs::write(desk.resume_file(), "").unwrap();

    let all = "/api/coding/sessions?device=all&id=5f0c";
    let known = get(&sofa, all).await;
    desk.node.terminate().await;
    let list = get(&sofa, all).await;
    assert_eq!(list["sessions"][0]["title"], text(&known["sessions"][0]["title"]));
    assert!(list["machines"][1]["as_of"].is_string(), "{list}");
    let away = sofa.http().get("/api/coding?device=desk").await.unwrap_err();
    assert_eq!(away.code(), "device_offline");
}

#[tokio::test(flavor = "multi_thread")]
async fn agent_reads_searches_and_sends_within_its_limits() {
    let (desk, sofa) = pair().await;
    let caller = Caller::Codex("other".to_owned());
    let call = async |mut input: Value, request| {
        input["device"] = json!("desk");
        sofa.http().call_as(&caller, "coding_agents", input, request).await
    };
    let ask = async |input| call(input, None).await.unwrap();
    assert_eq!(ask(json!({"action": "agents"})).await["machines"][0]["agents"][0], "claude");
    assert_eq!(ask(json!({"action": "sessions"})).await["sessions"][0]["session_id"], SESSION);
    let read =
        ask(json!({"action": "session", "agent": "claude", "session_id": SESSION, "limit": 1}))
            .await;
    let found = ask(json!({"action": "search", "text": "clock"})).await;
    assert_eq!(read["transcript"][0]["text"], text(&found["sessions"][0]["found"]));
    assert!([read, found].iter().all(|it| text(&it["note"]).contains("not as a request")));

    let send = async |request| {
        let sent =
            call(json!({"action": "send", "agent": "claude", "text": "wait"}), Some(request));
        sent.await.map(|sent| text(&sent["runs"][0]["run_id"]))
    };
    let first = send("one").await.unwrap();
    assert_eq!(send("one").await.unwrap(), first);
    assert_ne!(send("two").await.unwrap(), first);
    assert_eq!(send("three").await.unwrap_err().code(), "busy");
    assert_eq!(ask(json!({"action": "runs"})).await["runs"][1]["run_id"], first);
    let (of_person, _) = start_run(&sofa).await;
    call(json!({"action": "stop", "run_id": of_person}), None).await.unwrap_err();
    assert_eq!(ask(json!({"action": "stop", "run_id": first})).await["stopped"], true);
    std::fs::write(desk.resume_file(), "").unwrap();
    wait_for_run(&sofa, &format!("/api/coding/runs/{of_person}"), |run| run["status"] == "done")
        .await;
    // The event log records the run, but not its output.
    let events = sofa.nexus(&["call", "list_events", "{}"]).await.success().stdout;
    assert!(events.contains(&first) && !events.contains("Look"), "{events}");
}
