//! Cluster basics: startup, shutdown, leadership handover, and removing members.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use nexus_rt::Jobs;
use nexus_tests::call::{CallError, CallOptions, Http};
use nexus_tests::process::{Node, TIMEOUT, converge, text, three_voters};
use nexus_tests::wait;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::Instant;

fn writer(request: Option<&str>) -> CallOptions<'_> {
    CallOptions { instance: "writer", request }
}

async fn say(node: &Node, message: &str) -> u64 {
    let said = node.http().call("send_message", json!({"message": message}), writer(None)).await;
    said.unwrap_or_else(|failed| panic!("{message}: {failed}"))["messageId"].as_u64().unwrap()
}

async fn texts(node: &Node) -> Vec<String> {
    node.http().history().await.unwrap().iter().map(|message| text(&message["text"])).collect()
}

async fn wait_ready(node: &Node) -> Duration {
    let since = Instant::now();
    wait::until("a linearizable read", TIMEOUT, async || node.http().get("/ready").await).await;
    since.elapsed()
}

#[tokio::test(flavor = "multi_thread")]
async fn single_node_serves_after_start_and_after_a_crash() {
    let mut node = Node::new("sole");
    let first = node.start(&[]).await;
    let served = wait_ready(&node).await;
    let line = node.ready_line().to_owned();
    let words: Vec<&str> = line.split(' ').collect();
    assert!(words[2].starts_with("http=http://127.0.0.1:"), "{line}");
    assert_eq!((words[3], words.len()), ("node=sole", 5), "{line}");
    let cluster = words[4].strip_prefix("cluster=").unwrap().to_owned();
    assert_eq!(say(&node, "before").await, 1);
    let status = node.status().await;
    assert_eq!(status["cluster"], cluster.as_str());
    assert_eq!((&status["leader"], &status["quorum"]), (&json!("sole"), &json!(1)));
    assert_eq!(status["members"][0]["role"], "voter");

    node.kill();
    let again = node.start(&[]).await;
    let served_again = wait_ready(&node).await;
    assert!(node.ready_line().ends_with(&cluster), "{}", node.ready_line());
    assert_eq!(texts(&node).await, ["before"]);
    assert_eq!(say(&node, "after").await, 2);
    eprintln!(
        "first start ready in {} ms (+{} ms to a read), after a kill in {} ms (+{} ms)",
        first.as_millis(),
        served.as_millis(),
        again.as_millis(),
        served_again.as_millis()
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn node_shuts_down_cleanly_and_commands_report_it() {
    let mut node = Node::bootstrap("sole").await;
    say(&node, "kept").await;
    let address = node.http().url().to_owned();
    let down = node.nexus(&["down"]).await.success();
    assert_eq!(down.stdout.trim(), "Stopped the node.");
    assert!(node.wait_for_exit().await.success(), "{}", node.log());
    assert!(!node.data().join("endpoint.json").exists());
    let client = nexus_rt::http::plain_client().build().unwrap();
    assert!(client.get(format!("{address}/health")).send().await.is_err());
    // Every verb says that no node runs, with its own exit code and what to type.
    for verb in [
        &["status"][..],
        &["down"],
        &["peers"],
        &["invite", "--voter"],
        &["call", "list_events"],
        &["node", "remove", "x"],
    ] {
        let ended = node.nexus(verb).await;
        assert_eq!((ended.code(), ended.stdout.as_str()), (3, ""), "{verb:?}: {ended}");
        assert!(ended.stderr.contains("error: nexus is not running"), "{verb:?}: {ended}");
        assert!(ended.stderr.contains("nexus up"), "{verb:?}: {ended}");
        let mut json: Vec<&str> = verb.to_vec();
        json.push("--json");
        let ended = node.nexus(&json).await;
        assert_eq!((ended.code(), &ended.json()["code"]), (3, &json!("node_unreachable")));
    }
    node.start(&[]).await;
    assert_eq!(texts(&node).await, ["kept"]);
    node.terminate().await;
}

/// Writes messages until `stop` is set, and records the longest pause between two responses.
async fn write(http: Http, stop: Arc<AtomicBool>, longest: Arc<std::sync::Mutex<Duration>>) {
    let mut last = Instant::now();
    for count in 0_u64.. {
        if stop.load(Ordering::Acquire) {
            return;
        }
        let request = format!("steady-{count}");
        // One caller can give 1,000 ids a day.
        let instance = format!("steady-{}", count / 500);
        let who = CallOptions { instance: &instance, request: Some(&request) };
        let said = http.call("send_message", json!({"message": request}), who).await;
        assert!(said.is_ok(), "{}", said.unwrap_err());
        let mut longest = longest.lock().unwrap();
        *longest = (*longest).max(last.elapsed());
        last = Instant::now();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn stopping_leader_hands_over_leadership() {
    let [mut one, two, three] = three_voters(["one", "two", "three"]).await;
    let jobs = Jobs::new();
    let stop = Arc::new(AtomicBool::new(false));
    let longest = Arc::new(std::sync::Mutex::new(Duration::ZERO));
    jobs.spawn("writer", write(two.http().clone(), Arc::clone(&stop), Arc::clone(&longest)));
    wait_for_messages(&two, 20).await;
    let usual = std::mem::take(&mut *longest.lock().unwrap());
    let stopped = one.terminate().await;
    wait_for_messages(&two, two.http().history().await.unwrap().len() + 20).await;
    stop.store(true, Ordering::Release);
    assert!(jobs.shutdown(TIMEOUT).await.is_empty());
    let gap = *longest.lock().unwrap();
    eprintln!(
        "hand-over: longest pause between two answers {} ms ({} ms before), stopped in {} ms",
        gap.as_millis(),
        usual.as_millis(),
        stopped.as_millis()
    );
    let status = two.status().await;
    assert!(status["leader"] == "two" || status["leader"] == "three", "{status:#}");
    one.start(&[]).await;
    converge(&[&one, &two, &three], TIMEOUT).await;
    let all = texts(&one).await;
    let steady: Vec<String> = (0..all.len()).map(|count| format!("steady-{count}")).collect();
    assert_eq!(all, steady);
}

async fn wait_for_messages(node: &Node, messages: usize) {
    wait::until("enough messages", TIMEOUT, async || {
        let count = texts(node).await.len();
        if count >= messages { Ok(()) } else { Err(format!("{count} of {messages}")) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn write_with_unknown_outcome_is_retried_by_request_id() {
    let [one, two, three] = three_voters(["one", "two", "three"]).await;
    assert_eq!(say(&one, "first").await, 1);
    for given in [None, Some("mine")] {
        two.freeze();
        three.freeze();
        // The leader does not know yet that it is alone, and writes the entry down.
        let (tool, args, named) = match given {
            Some(_) => ("send_message", json!({"message": "asked for again"}), "messageId"),
            None => ("create_task", json!({}), "task_id"),
        };
        let answer = one.http().call(tool, args.clone(), writer(given)).await;
        two.thaw();
        three.thaw();
        let id = match given {
            // For a message, the node asks again by itself.
            Some(given) => {
                assert_eq!(answer.unwrap()["state"], "queued-local");
                given.to_owned()
            }
            None => {
                let failed = answer.unwrap_err();
                assert_eq!(failed.code(), "unknown_outcome", "{failed}");
                let CallError::Refused { status, body } = failed else { unreachable!() };
                assert_eq!(status, 504);
                text(&body["requestId"])
            }
        };
        wait::until("a quorum", TIMEOUT, async || {
            let read = one.http().call("list_events", json!({}), writer(None)).await;
            let read = read.unwrap_or_else(|failed| panic!("{failed}"));
            let queued = one.status().await["queued"].clone();
            if read.get("stale").is_none() && queued == 0 { Ok(()) } else { Err(read) }
        })
        .await;
        let repeat = async |node: &Node| {
            let said = node.http().call(tool, args.clone(), writer(Some(&id))).await;
            let said = said.unwrap_or_else(|failed| panic!("{id} on {}: {failed}", node.name()));
            said[named].clone()
        };
        let said = repeat(&one).await;
        if given.is_some() {
            // A caller's request id works on every node. A generated one works only on its own
            // node.
            for node in [&one, &two, &three] {
                assert_eq!(repeat(node).await, said);
            }
        } else {
            assert_eq!(repeat(&one).await, said);
        }
        let other = json!({"message": "another"});
        let reused = one.http().call("send_message", other, writer(Some(&id))).await.unwrap_err();
        assert_eq!(reused.code(), "conflict", "{reused}");
    }
    let all = texts(&three).await;
    assert_eq!(all.len(), 2, "{all:?}");
    converge(&[&one, &two, &three], TIMEOUT).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn removed_member_rejoins_with_a_new_id() {
    let [one, mut two, three] = three_voters(["one", "two", "three"]).await;
    let id = member(&one.status().await, "two").unwrap()["id"].clone();
    say(&one, "with two").await;
    two.kill();
    let unknown = one.nexus(&["node", "remove", "nobody"]).await;
    assert_eq!(unknown.code(), 1, "{unknown}");
    assert!(unknown.stderr.contains("one, two, three"), "the members are named: {unknown}");
    let removed = one.nexus(&["node", "remove", "two", "--lost"]).await.success();
    assert!(removed.stdout.contains("two"), "{removed}");
    for node in [&one, &three] {
        wait::until("two members", TIMEOUT, async || {
            let status = node.status().await;
            let gone = member(&status, "two").is_none();
            if gone { Ok(()) } else { Err(format!("{status:#}")) }
        })
        .await;
    }
    say(&three, "without two").await;
    // The removed node learns of its removal, and says how to rejoin.
    two.launch(&[]);
    let ended = wait::until("the removed node's end, or word of it", TIMEOUT, async || {
        let log = two.log();
        if log.contains("removed") || log.contains("not a member") { Ok(log) } else { Err(log) }
    })
    .await;
    assert!(ended.contains("--join") || ended.contains("join"), "what to do is said: {ended}");
    two.kill();
    let invite = one.invite(&["--voter"]).await;
    let code = text(&invite["code"]);
    let seed = text(&invite["addresses"][0]);
    two.start(&["--join", &code, "--seed", &seed]).await;
    let status = wait::until("its return as a new member", TIMEOUT, async || {
        let status = one.status().await;
        let role = member(&status, "two").map(|member| member["role"].clone());
        if role == Some(json!("voter")) { Ok(status) } else { Err(format!("{status:#}")) }
    })
    .await;
    let new = member(&status, "two").unwrap()["id"].as_u64().unwrap();
    assert!(new > id.as_u64().unwrap(), "{status:#}");
    converge(&[&one, &two, &three], TIMEOUT).await;
    assert_eq!(texts(&two).await, ["with two", "without two"]);
}

/// Proxies three clients to a node, and freezes the node once it has proved its identity to all of
/// them.
async fn hang_in_calls(node: &Node, front: TcpListener) {
    let address = node.http().url().strip_prefix("http://").unwrap();
    let mut pairs = Vec::new();
    for _ in 0..3 {
        let (mut client, _) = front.accept().await.unwrap();
        let mut server = TcpStream::connect(address).await.unwrap();
        let mut bytes = [0; 4096];
        let asked = client.read(&mut bytes).await.unwrap();
        server.write_all(&bytes[..asked]).await.unwrap();
        let answered = server.read(&mut bytes).await.unwrap();
        client.write_all(&bytes[..answered]).await.unwrap();
        pairs.push((client, server));
    }
    node.freeze();
    let pass = async |pair: Option<(TcpStream, TcpStream)>| {
        let (mut client, mut server) = pair.unwrap();
        copy_bidirectional(&mut client, &mut server).await.ok();
    };
    tokio::join!(pass(pairs.pop()), pass(pairs.pop()), pass(pairs.pop()));
}

#[tokio::test(flavor = "multi_thread")]
async fn call_to_a_hung_node_is_retried_with_the_reported_id() {
    let node = Node::bootstrap("sole").await;
    wait_ready(&node).await;
    let args = r#"{"message": "once"}"#;
    let front = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = front.local_addr().unwrap().to_string();
    let call = async |arguments: &[&str]| {
        node.nexus(&[&["call", "--endpoint", &address], arguments].concat()).await
    };
    let write = ["send_message", args];
    let write_json = ["send_message", args, "--json"];
    let calls = async { tokio::join!(call(&write), call(&write_json), call(&["list_events"])) };
    let (wrote, json, looked) = tokio::select! {
        ended = calls => ended,
        () = hang_in_calls(&node, front) => panic!("the node answered"),
    };
    // A node that hangs from the start was sent nothing.
    let unsent = node.nexus(&["call", "send_message", args]).await;
    node.thaw();
    assert_eq!(unsent.code(), 3, "{unsent}");
    assert!(unsent.stderr.contains("nothing was done"), "{unsent}");
    // A read has no unknown outcome.
    assert_eq!(looked.code(), 3, "{looked}");
    assert!(looked.stderr.contains("nothing was done"), "{looked}");
    assert_eq!((wrote.code(), json.code()), (4, 4), "{wrote}\n{json}");
    let hint = wrote.stderr.lines().find_map(|line| line.strip_prefix("hint: call again with "));
    let hint = hint.and_then(|hint| hint.strip_prefix("--request-id "));
    let id = hint.and_then(|hint| hint.strip_suffix(": it takes effect only once"));
    let id = id.unwrap_or_else(|| panic!("no id is named: {wrote}"));
    assert!(wrote.stderr.contains("may or may not have been done"), "{wrote}");
    let other = text(&json.json()["requestId"]);
    assert_ne!(id, other);
    let mut numbers = Vec::new();
    for _ in 0..2 {
        for id in [id, &other] {
            let said = node.nexus(&["call", "send_message", args, "--request-id", id]).await;
            numbers.push(said.success().json()["messageId"].as_u64().unwrap());
        }
    }
    assert_eq!((numbers[0], numbers[1]), (numbers[2], numbers[3]), "{numbers:?}");
    assert_eq!(texts(&node).await, ["once", "once"], "two calls, each once");
}

/// Waits until a node says that it is not ready, with this code; returns what it says.
async fn wait_unready(node: &Node, code: &str) -> Value {
    wait::until(&format!("/ready with {code}"), TIMEOUT, async || {
        match node.http().get("/ready").await {
            Err(CallError::Refused { status: 503, body }) if body["code"] == code => Ok(body),
            other => Err(format!("{other:?}")),
        }
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn node_without_quorum_is_unready_and_reports_staleness() {
    let [mut one, mut two, mut three] = three_voters(["one", "two", "three"]).await;
    for node in [&one, &two, &three] {
        wait_ready(node).await;
    }
    say(&one, "heard by all").await;
    converge(&[&one, &two, &three], TIMEOUT).await;
    // A follower detects the lost quorum without any tool call.
    one.kill();
    three.kill();
    let body = wait_unready(&two, "no_quorum").await;
    let error = text(&body["error"]);
    for words in ["writes are blocked because no majority", "one", "three", "out of date"] {
        assert!(error.contains(words), "{words}: {error}");
    }
    assert_eq!((&body["ok"], &body["retryAfter"]), (&json!(false), &json!(1)));
    assert_eq!(two.http().get("/health").await.unwrap()["ready"], false);
    let latest = &["call", "read_messages", r#"{"latest": true}"#][..];
    for (verb, code) in [(latest, 0), (&["status"], 4)] {
        let ended = two.nexus(verb).await;
        assert_eq!(ended.code(), code, "{verb:?}: {ended}");
        let words = ": showing this machine's data as of 20";
        assert!(ended.stderr.contains(words), "{verb:?}: {ended}");
    }
    // After a start it has heard nobody yet.
    two.kill();
    two.start(&[]).await;
    wait_unready(&two, "starting").await;
    for (verb, code) in [(latest, 0), (&["status"], 4)] {
        let ended = two.nexus(verb).await;
        assert_eq!(ended.code(), code, "{verb:?}: {ended}");
        let words = ": showing this machine's data, which may be outdated (last change: 20";
        assert!(ended.stderr.contains(words), "{verb:?}: {ended}");
    }
    let status = two.status().await;
    let words = "not known since this node's start; its last entry is of 20";
    assert!(text(&status["asOf"]).starts_with(words), "{status:#}");
    // A quorum is enough.
    three.start(&[]).await;
    for node in [&two, &three] {
        wait_ready(node).await;
    }
    // A leader that is alone knows it too.
    let status = two.status().await;
    let leader = text(&status["leader"]);
    let (alone, other) = if leader == "two" { (&two, &mut three) } else { (&three, &mut two) };
    other.kill();
    wait_unready(alone, "no_quorum").await;
    other.start(&[]).await;
    for node in [alone, other] {
        wait_ready(node).await;
    }
}

fn member<'a>(status: &'a Value, name: &str) -> Option<&'a Value> {
    status["members"].as_array()?.iter().find(|member| member["name"] == name)
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_recover_from_a_full_outage_and_address_changes() {
    let [mut one, mut two, mut three] = three_voters(["one", "two", "three"]).await;
    say(&two, "before").await;
    for node in [&mut one, &mut two, &mut three] {
        node.kill();
    }
    let since = Instant::now();
    for node in [&mut one, &mut two, &mut three] {
        node.start(&[]).await;
    }
    for node in [&one, &two, &three] {
        wait_ready(node).await;
    }
    eprintln!("three nodes serve {} ms after all died", since.elapsed().as_millis());
    assert_eq!(texts(&three).await, ["before"]);
    // A machine that gets another address tells the others itself.
    let mut nodes = [one, two, three];
    for moving in 0..nodes.len() {
        let node = &mut nodes[moving];
        node.kill();
        node.change_address();
        node.start(&[]).await;
        wait_ready(node).await;
        say(node, &format!("{} moved", node.name())).await;
        // The next node to move must know this address first.
        converge(&nodes.each_ref(), TIMEOUT).await;
    }
    let [one, ..] = &nodes;
    assert_eq!(texts(one).await, ["before", "one moved", "two moved", "three moved"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn members_that_both_moved_meet_at_a_seed() {
    let mut first = Node::bootstrap("first").await;
    let mut second = Node::join("second", &first, &[]).await;
    converge(&[&first, &second], TIMEOUT).await;
    // Neither knows the other's new address, so only a seed connects them.
    second.terminate().await;
    first.terminate().await;
    first.change_address();
    second.change_address();
    first.start(&[]).await;
    let seed = text(&first.status().await["members"][0]["addresses"][0]);
    second.start(&["--seed", &seed]).await;
    converge(&[&first, &second], TIMEOUT).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn n2n_nexus_commands_work_or_name_their_replacement() {
    let node = Node::bootstrap("sole").await;
    for word in ["discover", " Discover"] {
        let _status = node.nexus(&["status", "--endpoint", word]).await.success();
    }
    for (word, instead) in [("serve", "`nexus up`"), ("autostart", "nexus service install")] {
        let ended = node.nexus(&[word]).await;
        assert_eq!(ended.code(), 2, "{word}: {ended}");
        assert!(ended.stderr.contains(instead), "{word}: {ended}");
    }
}
