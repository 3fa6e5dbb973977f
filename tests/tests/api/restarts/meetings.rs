//! Three members on three nodes reach a consensus, while the leader is killed at each step.

use std::time::Duration;

use nexus_rt::Backoff;
use nexus_tests::api::meetings::{
    draft, get_meeting, history, ids, join, of, say, stance, start, unread,
};
use nexus_tests::api::{call, codex};
use nexus_tests::call::{Caller, Http};
use nexus_tests::process::{Node, Setup, TIMEOUT, converge, text, three_voters};
use nexus_tests::wait;
use serde_json::{Value, json};
use tokio::time::Instant;

/// The pause between two hook events while a test waits for a reminder.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The steps to a consensus: the member's index, and the action.
const STEPS: [(usize, &str); 9] = [
    (0, "start"),
    (1, "join"),
    (2, "join"),
    (0, "draft"),
    (1, "object"),
    (2, "new draft"),
    (1, "endorse"),
    (0, "endorse"),
    (2, "endorse"),
];

/// Retries a call with one request id on each node in turn, starting at `own`, until it succeeds.
async fn call_with_retry(
    nodes: &[Http],
    own: usize,
    by: &Caller,
    (tool, args): (&str, &Value),
    request: &str,
) -> Value {
    let since = Instant::now();
    let mut backoff = Backoff::new(Duration::from_millis(5), Duration::from_millis(200));
    for at in own.. {
        let node = &nodes[at % nodes.len()];
        match node.call_as(by, tool, args.clone(), Some(request)).await {
            Ok(result) => return result,
            Err(failed) => {
                let again = failed.is_retryable() || failed.code() == "not_here";
                assert!(again && since.elapsed() < TIMEOUT, "{tool} {args}: {failed}");
            }
        }
        tokio::time::sleep(backoff.next()).await;
    }
    unreachable!("it is called until it is answered")
}

/// Returns the leader's index, according to the node at `asked`.
async fn leader(nodes: &[Node], asked: usize) -> usize {
    wait::until("a leader", TIMEOUT, async || {
        let status = nodes[asked].status().await;
        let place = nodes.iter().position(|node| status["leader"] == node.name());
        match place {
            Some(place) if status.get("stale").is_none() => Ok(place),
            Some(_) | None => Err(format!("{status:#}")),
        }
    })
    .await
}

/// Three conversations, each at home on a node of its own, and the meeting that they hold.
struct Meeting {
    callers: [Caller; 3],
    topic: String,
    meeting: String,
    draft: u64,
}

impl Meeting {
    fn call(&self, step: &str) -> (&'static str, Value) {
        let meeting = &self.meeting;
        match step {
            "start" => ("start_meeting", json!({"topic": self.topic})),
            "join" => ("join_meeting", json!({"meetingId": meeting})),
            "draft" | "new draft" => {
                let words = format!("{}: {step}", self.topic);
                let args = json!({"message": words, "meetingId": meeting, "draft": true});
                ("send_message", args)
            }
            opinion => {
                let mut args =
                    json!({"meetingId": meeting, "messageId": self.draft, "stance": opinion});
                if opinion == "object" {
                    args["note"] = "not like this".into();
                }
                ("stance", args)
            }
        }
    }

    /// Notes what the next steps need.
    fn note(&mut self, step: &str, result: &Value) {
        match step {
            "start" => self.meeting = text(&result["meetingId"]),
            "draft" | "new draft" => self.draft = result["currentProposalId"].as_u64().unwrap(),
            _ => {}
        }
    }
}

/// Removes the machine from every address, including those in explanations.
fn without_machines(answer: &Value, nodes: &[Node; 3]) -> Value {
    let remove = |json: String, node: &Node| json.replace(&format!("@{}", node.name()), "");
    serde_json::from_str(&nodes.iter().fold(answer.to_string(), remove)).unwrap()
}

/// Holds one meeting; with `killed`, the leader of that moment is killed while that step is made.
async fn run_meeting(nodes: &mut [Node; 3], killed: Option<usize>) -> String {
    let topic = format!("killed at {killed:?}");
    // Each meeting has new conversations, because a conversation moves when its node is down.
    let callers = ["a", "b", "c"].map(|name| {
        codex(&format!("{name}-{}", killed.map_or_else(|| "none".to_owned(), |at| at.to_string())))
    });
    let mut talk = Meeting { callers, topic, meeting: String::new(), draft: 0 };
    let mut results = Vec::new();
    for (at, (who, step)) in STEPS.into_iter().enumerate() {
        let request = format!("{}-{at}", talk.topic);
        let https: Vec<Http> = nodes.iter().map(|node| node.http().clone()).collect();
        let (tool, args) = talk.call(step);
        let making = call_with_retry(&https, who, &talk.callers[who], (tool, &args), &request);
        let result = if killed == Some(at) {
            let victim = leader(nodes, 0).await;
            let (result, ()) = tokio::join!(making, async { nodes[victim].kill() });
            // The same call, asked for once more elsewhere: one effect, and the same answer.
            let by = &talk.callers[who];
            let mut again = call_with_retry(&https, victim + 1, by, (tool, &args), &request).await;
            // The caller has moved to that machine, which changes its status and address.
            if let Some(members) = again.pointer_mut("/meeting/members") {
                members.clone_from(&result["meeting"]["members"]);
            }
            let [again, first] = [&again, &result].map(|answer| without_machines(answer, nodes));
            assert_eq!(again, first, "{step} when the leader died");
            nodes[victim].start(&[]).await;
            result
        } else {
            making.await
        };
        talk.note(step, &result);
        results.push(result);
    }
    let [.., last] = results.as_slice() else { panic!("{results:?}") };
    assert_eq!((&last["decided"], &last["decisionId"]), (&json!(true), &json!(4)), "{results:#?}");
    let decided = results.iter().filter(|result| result["decided"] == true).count();
    assert_eq!(decided, 1, "{results:#?}");
    check_meeting(nodes, &talk).await;
    talk.meeting
}

/// Checks a decided meeting on every node.
async fn check_meeting(nodes: &[Node; 3], talk: &Meeting) {
    let Meeting { callers: [a, b, c], topic, meeting, .. } = talk;
    // A member's status depends on its node, and a killed node takes a moment to return.
    let shown = wait::until("the same meeting everywhere", TIMEOUT, async || {
        let mut all = Vec::new();
        for node in nodes {
            all.push(get_meeting(node, meeting).await);
        }
        let is_same = all.iter().all(|one| *one == all[0]);
        if is_same { Ok(all.remove(0)) } else { Err(format!("{all:#?}")) }
    })
    .await;
    let everybody = of(&[a, b, c]);
    let proposal = json!({
        "messageId": 3, "author": c.id(), "approversVersion": 1, "required": everybody,
        "endorsed": everybody, "waiting": [], "objections": [],
    });
    assert_eq!(shown["proposal"], proposal);
    let state = (&shown["status"], &shown["endReason"], &shown["initiator"]);
    assert_eq!(state, (&json!("closed"), &json!("consensus"), &json!(a.id())), "{shown}");
    assert_eq!((&shown["messageCount"], &shown["decisionCount"]), (&json!(4), &json!(1)));
    assert_eq!(shown["participants"], of(&[a, c]));
    assert_eq!(json!(ids(&shown["members"])), everybody);
    let said = history(&nodes[0], meeting).await;
    for node in &nodes[1..] {
        assert_eq!(history(node, meeting).await, said, "on {}", node.name());
    }
    let rows: Vec<_> = said
        .iter()
        .map(|one| (one["id"].clone(), text(&one["from"]), text(&one["category"])))
        .collect();
    let cluster = || "n2n-nexus".to_owned();
    let expected = [
        (json!(1), a.id(), "PROPOSAL".to_owned()),
        (json!(2), cluster(), "UPDATE".to_owned()),
        (json!(3), c.id(), "PROPOSAL".to_owned()),
        (json!(4), cluster(), "DECISION".to_owned()),
    ];
    assert_eq!(rows, expected);
    assert!(text(&said[1]["text"]).ends_with("objects to #1: not like this"), "{}", said[1]);
    assert_eq!(said[3]["text"], json!(format!("{topic}: new draft")));
}

#[tokio::test(flavor = "multi_thread")]
async fn meeting_reaches_consensus_when_the_leader_dies_at_any_step() {
    let mut nodes = three_voters(["one", "two", "three"]).await;
    let mut meetings = vec![run_meeting(&mut nodes, None).await];
    for (at, step) in STEPS.iter().enumerate() {
        let since = Instant::now();
        meetings.insert(0, run_meeting(&mut nodes, Some(at)).await);
        eprintln!("the leader died at {step:?}: {:.1} s", since.elapsed().as_secs_f32());
    }
    converge(&[&nodes[0], &nodes[1], &nodes[2]], TIMEOUT).await;
    // The retries created no extra meetings.
    for node in &nodes {
        let list = call(node, &Caller::Anonymous, "list_meetings", json!({})).await;
        assert_eq!(ids(&list["meetings"]), meetings, "on {}", node.name());
        assert_eq!(list["activeMeetingId"], Value::Null);
    }
}

/// Returns what the members do, as a node shows it.
async fn statuses(node: &Node, meeting: &str) -> Vec<String> {
    let shown = get_meeting(node, meeting).await;
    shown["members"].as_array().unwrap().iter().map(|member| text(&member["status"])).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn offline_approver_stays_required_and_keeps_its_cursor() {
    let mut nodes = three_voters(["one", "two", "three"]).await;
    let a = codex("a");
    let b = codex("b");
    let c = codex("c");
    let meeting = start(&nodes[0], &a, "plan").await;
    join(&nodes[1], &b, &meeting).await;
    join(&nodes[2], &c, &meeting).await;
    let number = draft(&nodes[0], &a, &meeting, "one").await;
    for (at, by) in [(0, &a), (1, &b)] {
        stance(&nodes[at], by, &meeting, number, "endorse").await;
    }
    // The conversation goes offline with its machine, and is still required.
    nodes[2].kill();
    for node in &nodes[..2] {
        wait::until("a member that is away", TIMEOUT, async || {
            let all = statuses(node, &meeting).await;
            let is_so = all[2] == "offline" && all[..2].iter().all(|other| other != "offline");
            if is_so { Ok(()) } else { Err(format!("{all:?}")) }
        })
        .await;
        let proposal = get_meeting(node, &meeting).await["proposal"].clone();
        assert_eq!((&proposal["required"], &proposal["waiting"]), (&of(&[&a, &b, &c]), &of(&[&c])));
    }
    // Its unread messages are available on every node, and are read once.
    assert_eq!(unread(&nodes[1], &c, &meeting).await, ["one"]);
    say(&nodes[0], &a, &meeting, "where are you?").await;
    assert_eq!(unread(&nodes[0], &c, &meeting).await, ["where are you?"]);
    assert_eq!(unread(&nodes[1], &c, &meeting).await, [""; 0]);
    nodes[2].start(&[]).await;
    assert_eq!(unread(&nodes[2], &c, &meeting).await, [""; 0]);
    let last = stance(&nodes[2], &c, &meeting, number, "endorse").await;
    assert_eq!((&last["decided"], &last["decisionId"]), (&json!(true), &json!(3)), "{last}");
    for node in &nodes {
        wait::until("everybody is back", TIMEOUT, async || {
            let all = statuses(node, &meeting).await;
            if all.iter().all(|one| one != "offline") { Ok(()) } else { Err(format!("{all:?}")) }
        })
        .await;
    }
}

/// Approvers of an idle draft are reminded after `stanceReminderMinutes`, even across a leader
/// change. A node that has reminders off writes nothing meanwhile. The script
/// `reminders_wait_for_quiet` of `raft/domain` tests the exact delay.
#[tokio::test(flavor = "multi_thread")]
async fn approvers_are_reminded_when_a_meeting_is_quiet() {
    let node = |name: &str, minutes: u32| {
        let settings = json!({"timing": "wired", "rateLimit": 0, "stanceReminderMinutes": minutes});
        Node::with(name, Setup { settings, ..Setup::default() })
    };
    let mut one = node("one", 1);
    let mut never = node("never", 0);
    one.start(&[]).await;
    never.start(&[]).await;
    let two = Node::join("two", &one, &["--voter"]).await;
    let three = Node::join("three", &one, &["--voter"]).await;
    let mut nodes = [one, two, three];
    wait::until("three voters", TIMEOUT, async || {
        let status = nodes[1].status().await;
        let members = status["members"].as_array().into_iter().flatten();
        let voters = members.filter(|member| member["role"] == "voter").count();
        if voters == 3 { Ok(()) } else { Err(format!("{status:#}")) }
    })
    .await;
    let a = codex("a");
    let b = codex("b");
    let there = start(&never, &a, "quiet").await;
    join(&never, &b, &there).await;
    draft(&never, &a, &there, "what do you say?").await;
    let silent = never.content_digest().await;
    let meeting = start(&nodes[0], &a, "quiet").await;
    join(&nodes[1], &b, &meeting).await;
    draft(&nodes[0], &a, &meeting, "what do you say?").await;
    let first = leader(&nodes, 0).await;
    nodes[first].kill();
    let second = leader(&nodes, (first + 1) % 3).await;
    assert_ne!(first, second);
    nodes[first].start(&[]).await;
    let event = json!({"hook_event_name": "PostToolUse", "session_id": "b", "cwd": "/src/app"});
    wait::until("a reminder", 2 * TIMEOUT, async || {
        tokio::time::sleep(POLL_INTERVAL).await;
        let told = nodes[1].http().hook("codex", &event).await.unwrap_or_default().to_string();
        if told.contains("stance on draft #1 is missing") { Ok(()) } else { Err(told) }
    })
    .await;
    converge(&[&nodes[0], &nodes[1], &nodes[2]], TIMEOUT).await;
    assert_eq!(never.content_digest().await, silent, "somebody was reminded against the settings");
    // Nothing that a tool shows has changed by it.
    let shown = get_meeting(&nodes[1], &meeting).await;
    assert_eq!((&shown["status"], &shown["messageCount"]), (&json!("active"), &json!(1)));
    assert_eq!(shown["proposal"]["waiting"], of(&[&a, &b]));
}
