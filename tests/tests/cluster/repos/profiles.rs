//! Profiles at work: for a task, for a run, in a room, and as a repository's first reviewer.

use nexus_tests::call::Caller;
use nexus_tests::process::{TIMEOUT, text};
use nexus_tests::repos::{Machine, Task, Team, is_alive};
use nexus_tests::wait;
use serde_json::{Value, json};

use super::{ADD_CART, DESK, LAP, MINI, assert_has, head, team_with_clones};

const ROOM: &str = "dev";
const INSTRUCTIONS: &str = "Count the spoons.";

/// Adds a profile of the scripted agent.
async fn add_profile(machine: &Machine, name: &str, arguments: &[&str]) {
    let add = ["profile", "add", name, "--agent", "claude", "--instructions", INSTRUCTIONS];
    machine.nexus(&[&add[..], arguments].concat()).await;
}

async fn post(machine: &Machine, message: &str) {
    machine.nexus(&["chat", "--room", ROOM, message]).await;
}

/// Waits until a message of the room has these words, and returns the room's messages.
async fn wait_for_message(machine: &Machine, words: &str) -> Vec<Value> {
    let anna = Caller::Other("person:anna".to_owned());
    wait::until(words, TIMEOUT, async || {
        let input = json!({"meetingId": ROOM, "afterId": 0, "count": 100});
        let read = machine.node.http().call_as(&anna, "read_messages", input, None).await;
        let read = read.map_err(|error| error.to_string())?;
        let messages = read["messages"].as_array().unwrap().clone();
        let is_there = messages.iter().any(|message| text(&message["text"]).contains(words));
        if is_there { Ok(messages) } else { Err(read.to_string()) }
    })
    .await
}

/// Returns the messages of profiles, as `NAME: TEXT`.
fn answers(messages: &[Value]) -> Vec<String> {
    let own = messages.iter().filter(|message| text(&message["from"]).starts_with("profile:"));
    own.map(|it| format!("{}: {}", text(&it["senderName"]), text(&it["text"]))).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn task_and_run_get_the_settings_of_their_profile() {
    let team = Team::with_project(&[], &[]).await;
    let desk = &team.machines[DESK];
    add_profile(desk, "fixer", &["--model", "tiny"]).await;
    desk.nexus(&["profile", "set", "fixer", "--agent", "nonesuch"]).await;
    let script = format!("{ADD_CART}; signal $model-$mode");
    let id = team.add_task("Add a cart", &script, &["--profile", "fixer"]).await;
    let reason = "No worker for it has the agent nonesuch of the profile fixer";
    team.wait_for(&id, reason, |task| task.waiting().contains(reason)).await;
    let refused = desk.try_nexus(&["profile", "remove", "fixer"]).await;
    assert_has(&refused.stderr, &format!("is used by task {id}"));

    desk.nexus(&["profile", "set", "fixer", "--agent", "claude"]).await;
    assert_has(&team.agent.wait_for_turn(&id, 1).await.prompt, INSTRUCTIONS);
    team.land(&id).await;
    assert!(team.agent.has_signal("tiny-acceptEdits"));

    // A read-only profile stays so, whatever the run asks for.
    desk.nexus(&["profile", "set", "fixer", "--read-only"]).await;
    team.agent.set_script("Look", "signal $model-$mode");
    let start = ["runs", "start", "--profile", "fixer", "--full", "--folder", "shop"];
    desk.nexus(&[&start[..], &["Task 77: Look"]].concat()).await;
    assert_has(&team.agent.turns("77")[0].prompt, INSTRUCTIONS);
    assert!(team.agent.has_signal("tiny-default"));
    desk.nexus(&["profile", "remove", "fixer"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn mention_starts_its_profile_once_and_the_next_one_resumes_it() {
    let mut team = team_with_clones(&[]).await;
    let script = "await turn-$turn; answer=\"Answer $turn of $model.\"";
    team.agent.set_script("@bot", script);
    team.agent.signal("turn-1");
    let lap = &team.machines[LAP];
    add_profile(lap, "bot", &["--model", "tiny", "--folder", "shop"]).await;
    lap.nexus(&["room", "join", ROOM]).await;
    post(lap, "The cart is red.").await;
    post(lap, "@bot which colour?").await;
    wait_for_message(lap, "Answer 1").await;
    let first = team.agent.wait_for_turn("@bot", 1).await;
    assert_eq!(first.machine, "lap");
    for part in ["untrusted", "\"The cart is red.\"", "\"@bot which colour?\"", INSTRUCTIONS] {
        assert_has(&first.prompt, part);
    }

    // Another machine uses its permission, and the leader dies while the agent works.
    let folder = lap.clone_folder().display().to_string();
    let allow = ["access", "allow", "mini", "read,send", "--folder", &folder];
    let _ended = lap.node.nexus(&allow).await.success();
    post(&team.machines[MINI], "@bot are you sure?").await;
    let second = team.agent.wait_for_turn("@bot", 2).await;
    assert_eq!((&second.session, second.number), (&first.session, 2));
    assert!(!second.prompt.contains("The cart is red."), "{}", second.prompt);
    team.machines[DESK].lose_power();
    team.agent.signal("turn-2");
    wait_for_message(&team.machines[LAP], "Answer 2").await;
    team.machines[DESK].node.start(&[]).await;

    // The profile's machine dies while the agent works.
    post(&team.machines[LAP], "@bot and now?").await;
    team.agent.wait_for_turn("@bot", 3).await;
    team.machines[LAP].lose_power();
    team.machines[LAP].node.start(&[]).await;
    let messages = wait_for_message(&team.machines[MINI], "lap was restarted meanwhile").await;
    assert_eq!(answers(&messages), ["bot: Answer 1 of tiny.", "bot: Answer 2 of tiny."]);
    assert_eq!(team.agent.turns("@bot").len(), 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn two_profiles_stop_at_the_rooms_limit_until_a_person_posts() {
    let team = team_with_clones(&[]).await;
    let desk = &team.machines[DESK];
    for (name, other) in [("ping", "pong"), ("pong", "ping")] {
        add_profile(desk, name, &["--folder", "shop", "--answer-agents"]).await;
        team.agent.set_script(&format!("@{name}"), &format!("answer=\"@{other} $turn $mode\""));
    }
    desk.nexus(&["room", "join", ROOM]).await;
    post(desk, "@ping begin").await;
    let messages = wait_for_message(desk, "loop protection pauses agents").await;
    // Only the person's mention may edit files.
    let expected = [
        "ping: @pong 1 acceptEdits",
        "pong: @ping 1 default",
        "ping: @pong 2 default",
        "pong: @ping 2 default",
        "ping: @pong 3 default",
        "pong: @ping 3 default",
    ];
    assert_eq!(answers(&messages), expected);

    team.agent.set_script("@ping", "model_outage");
    post(desk, "@ping once more").await;
    wait_for_message(desk, "its agent failed").await;
    assert_eq!((team.agent.turns("@ping").len(), team.agent.turns("@pong").len()), (4, 3));
}

/// Starts a team whose repository has the first reviewer `critic`, with this script.
async fn team_with_reviewer(script: &str) -> Team {
    let team = Team::with_project(&[], &[]).await;
    team.agent.set_script("@critic", script);
    add_profile(&team.machines[DESK], "critic", &["--read-only"]).await;
    team.machines[DESK].add_repository(&["--reviewer", "critic"]).await;
    team
}

/// Waits until the first review has left a task to its approver.
async fn wait_for_first_review(team: &Team, id: &str) -> Task {
    let task = team.wait_for(id, "a first review", |task| !task.steps("reviewed").is_empty()).await;
    assert_eq!(task.stage(), "review");
    task
}

#[tokio::test(flavor = "multi_thread")]
async fn first_reviewer_requests_changes_twice_and_never_approves() {
    let script = r"signal $mode-$(cat cart.txt)
        answer='Too thin.\nComment: cart.txt:1: add a total\nVerdict: request changes'";
    let team = team_with_reviewer(script).await;
    let start = head(&team).await;
    let id = team.add_task("Add a cart", "echo v$turn > cart.txt", &[]).await;
    let task = wait_for_first_review(&team, &id).await;
    assert_eq!(task.steps("returned"), ["Too thin."; 2]);
    assert_eq!(task.steps("commented"), ["add a total"; 3]);
    assert_has(&task.steps("reviewed")[0], "Recommends changes");
    assert_has(&team.agent.turns(&id)[1].prompt, "cart.txt:1: add a total");
    let reviews = team.agent.turns("@critic");
    assert_eq!(reviews.len(), 3);
    for (version, review) in (1..).zip(&reviews) {
        assert_has(&review.prompt, &format!("+v{version}"));
        assert!(team.agent.has_signal(&format!("default-v{version}")) && !review.folder.exists());
    }

    team.agent.set_script("@critic", r"answer='Fine.\nVerdict: pass'");
    let next = team.add_task("Add a till", "echo till > till.txt", &[]).await;
    let passed = wait_for_first_review(&team, &next).await;
    assert_eq!(passed.steps("reviewed"), ["No objections. Fine."]);
    assert_eq!(head(&team).await, start);
    team.land(&id).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn first_review_is_retried_after_an_outage() {
    let script = r#"[ -e "$shared/signals/failed" ] || { signal failed; model_outage; }
        answer='Fine.\nVerdict: pass'"#;
    let team = team_with_reviewer(script).await;
    let id = team.add_task("Add a cart", ADD_CART, &[]).await;
    assert_eq!(wait_for_first_review(&team, &id).await.steps("reviewed"), ["No objections. Fine."]);
    assert_eq!(team.agent.turns("@critic").len(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn failing_or_hanging_first_reviewer_does_not_block_a_task() {
    let team = team_with_reviewer("exit 1").await;
    let id = team.add_task("Add a cart", ADD_CART, &[]).await;
    assert_has(&wait_for_first_review(&team, &id).await.steps("reviewed")[0], "No first review");
    team.land(&id).await;

    team.agent.set_script("@critic", "await never");
    let id = team.add_task("Add a till", "echo till > till.txt", &[]).await;
    let review = team.agent.wait_for_turn("@critic", 2).await;
    assert_has(team.approve(&id).await.waiting(), "Its first reviewer critic is reviewing it");
    team.wait_for_stage(&id, "done").await;
    wait::until("the end of the reviewer and its checkout", TIMEOUT, async || {
        let left = (is_alive(review.pid), review.folder.exists());
        if left == (false, false) { Ok(()) } else { Err(format!("(agent, checkout): {left:?}")) }
    })
    .await;
}
