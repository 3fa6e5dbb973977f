//! A laptop leaves a cluster of two, with the vote or without it.

use std::time::Duration;

use nexus_tests::process::{TIMEOUT, text};
use nexus_tests::repos::{Link, Machine, Team, TeamSetup};
use nexus_tests::terminal::Terminal;
use nexus_tests::web::Session;
use nexus_tests::{skip, wait};
use serde_json::json;
use tokio::time::Instant;

use super::{ADD_CART, DESK, LAP, assert_has};

/// The exit code without a majority.
const NO_QUORUM: i32 = 4;

async fn start() -> Team {
    let mut setup = TeamSetup::new(Link::proxy());
    setup.halve_timers();
    setup.start_with_laptop().await
}

async fn restart(machine: &mut Machine) {
    machine.node.kill();
    machine.node.start(&[]).await;
}

async fn count_tasks(machine: &Machine, title: &str) -> usize {
    machine.nexus(&["task", "list", "--all"]).await.matches(title).count()
}

async fn wait_for_empty_queue(machine: &Machine) {
    wait::until("an empty queue", TIMEOUT, async || {
        let list = machine.node.http().get("/api/outbox").await.unwrap();
        let is_done =
            list["actions"].as_array().unwrap().iter().all(|it| it["refusal"].is_string());
        if is_done { Ok(()) } else { Err(list) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn queued_changes_apply_once_and_an_outdated_approval_reaches_the_inbox() {
    let mut team = start().await;
    team.create_project(&[]).await;
    team.machines[DESK].add_repository(&[]).await;
    let cart = team.add_task("Cart", ADD_CART, &[]).await;
    let tax = team.add_task("Tax", "echo $turn > tax.txt", &[]).await;
    let docs = team.add_task("Docs", "echo $turn > docs.txt", &[]).await;
    let mut commits = Vec::new();
    for id in [&cart, &tax, &docs] {
        commits.push(team.wait_for_stage(id, "review").await.commit());
    }
    // The laptop has no clone, and was told nothing about the repository.
    let lap = &team.machines[LAP];
    wait::until("a copy on the laptop", TIMEOUT, async || {
        let replicas = std::fs::read_dir(lap.node.data().join("repos")).into_iter().flatten();
        let replica = replicas.flatten().next().ok_or("no replica")?.path();
        let folder = format!("--git-dir={}", replica.display());
        let found = lap.try_git(&[&folder, "cat-file", "-e", &commits[0]]).await;
        found.status.success().then_some(()).ok_or("no result")
    })
    .await;
    lap.task(&docs).await.unwrap();

    team.cut_off(LAP);
    let lap = &team.machines[LAP];
    let refused = lap.try_nexus(&["task", "add", "Not queued"]).await;
    assert!(refused.code() != 0 && !refused.stdout.contains("queued as"), "{refused}");
    let unnamed = lap.try_nexus(&["task", "approve", &cart, "--queue"]).await;
    assert!(unnamed.code() == NO_QUORUM && unnamed.stderr.contains("--commit"), "{unnamed}");
    for change in [
        &["add", "Buy a cable"][..],
        &["comment", &cart, "Seen on the train"],
        &["approve", &cart, "--commit", &commits[0]],
        &["approve", &tax, "Tax is right", "--commit", &commits[1]],
        &["request-changes", &docs, "Say more"],
        &["add", "Withdrawn"],
    ] {
        assert_has(&lap.nexus(&[&["task"], change, &["--queue"]].concat()).await, "Not done yet");
    }
    assert_has(&lap.node.nexus(&["status"]).await.to_string(), "VPN");
    lap.nexus(&["inbox", "--discard", "6"]).await;
    restart(&mut team.machines[LAP]).await;
    assert_has(&team.machines[LAP].nexus(&["task"]).await, "1. Add a task: Buy a cable");
    assert_has(&team.machines[LAP].nexus(&["task", "show", &cart]).await, "+cart");

    team.machines[DESK].nexus(&["task", "request-changes", &tax, "Use the new rate"]).await;
    team.wait_for(&tax, "a new result", |it| it.stage() == "review" && it.commit() != commits[1])
        .await;
    team.reconnect();
    let desk = &team.machines[DESK];
    let lap = &team.machines[LAP];
    wait_for_empty_queue(lap).await;
    let landed = team.wait_for_stage(&cart, "done").await;
    assert_eq!(landed.0["steps"].to_string().matches("Seen on the train").count(), 1);
    assert_has(&team.agent.wait_for_turn(&docs, 2).await.prompt, "Say more");
    assert_eq!(count_tasks(desk, "Buy a cable").await, 1);
    assert_eq!(count_tasks(desk, "Withdrawn").await, 0);
    assert_eq!(team.task(&tax).await.stage(), "review");
    let inbox = lap.nexus(&["inbox"]).await;
    for part in ["was not applied: Approve commit", "has changed since", "> Tax is right"] {
        assert_has(&inbox, part);
    }
    lap.nexus(&["inbox", "--discard", "4"]).await;
    assert!(!lap.nexus(&["inbox"]).await.contains("was not applied"));
}

#[tokio::test(flavor = "multi_thread")]
async fn laptop_with_the_vote_works_alone_and_gives_it_back() {
    let mut team = start().await;
    let begun = team.machines[LAP].node.nexus(&["machine", "away", "--for", "5s"]).await.success();
    assert_has(&begun.stdout, "has the vote");
    assert_has(
        &team.machines[DESK].node.nexus(&["machine", "away", "--cancel"]).await.stderr,
        "only lap",
    );
    team.cut_off(LAP);
    team.machines[LAP].nexus(&["task", "add", "First stop"]).await;
    // A clean stop would usually hand the vote over.
    team.machines[LAP].node.terminate().await;
    team.machines[LAP].node.start(&[]).await;
    let desk = &team.machines[DESK];
    let lap = &team.machines[LAP];
    lap.nexus(&["task", "add", "Second stop"]).await;
    assert_has(&desk.nexus(&["task", "add", "At home", "--queue"]).await, "Not done yet");
    let refused = desk.node.nexus(&["machine", "away"]).await;
    assert_eq!(refused.code(), NO_QUORUM, "{refused}");
    wait::until("the desk's absence", TIMEOUT, async || {
        let peers = lap.node.status().await["members"].clone();
        if peers[DESK]["state"] == "down" { Ok(()) } else { Err(peers) }
    })
    .await;

    team.reconnect();
    let desk = &team.machines[DESK];
    wait::until("the end of the trip", TIMEOUT * 2, async || {
        let status = desk.node.status().await;
        if status["away"].is_null() && status["leader"] == "desk" { Ok(()) } else { Err(status) }
    })
    .await;
    wait_for_empty_queue(desk).await;
    for title in ["First stop", "Second stop", "At home"] {
        assert_eq!(count_tasks(desk, title).await, 1, "{title}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn answers_in_the_inbox_are_queued_and_not_asked_for_again() {
    if let Some(why) = Terminal::missing() {
        return skip("the Inbox in a terminal", why);
    }
    let mut team = start().await;
    team.create_project(&[]).await;
    team.machines[DESK].add_repository(&[]).await;
    let cart = team.add_task("Cart", ADD_CART, &[]).await;
    let tax = team.add_task("Tax", "echo $turn > tax.txt", &[]).await;
    let docs = team.add_task("Docs", "echo $turn > docs.txt", &[]).await;
    let mut epochs = Vec::new();
    for id in [&cart, &tax, &docs] {
        epochs.push(team.wait_for_stage(id, "review").await.board()["epoch"].clone());
    }
    team.machines[LAP].task(&docs).await.unwrap();
    let link = team.machines[LAP].try_nexus(&["open", "--json"]).await.success().json();
    let session = Session::sign_in(&text(&link["url"])).await;

    team.cut_off(LAP);
    let lap = &team.machines[LAP];
    let form =
        format!("do=approve_tasks&approve-{tax}-{}=on&approve-{docs}-{}=on", epochs[1], epochs[2]);
    let (status, page) = session.post("/", &format!("{form}&request=batch")).await;
    assert!(status == 200 && page.contains("Queued. It is applied"), "{status} {page}");
    let terminal = Terminal::start_and_stay(&lap.command(&["inbox"]));
    terminal.answer("[y] approve", "y").await;
    terminal.shows("Not done yet").await;
    terminal.shows("exit code 0").await;
    let listed = lap.nexus(&["inbox"]).await;
    assert!(!listed.contains("nexus task approve"), "{listed}");
    assert_eq!(team.task(&cart).await.stage(), "review");

    team.reconnect();
    for id in [&cart, &tax, &docs] {
        team.wait_for_stage(id, "done").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a benchmark: see ops/docs/dev/benchmarks.md"]
async fn measure_a_hundred_queued_actions() {
    let mut team = TeamSetup::new(Link::proxy()).start_with_laptop().await;
    for round in 0..3 {
        team.cut_off(LAP);
        for number in 0..100 {
            let title = format!("To-do {round}.{number}");
            team.machines[LAP].nexus(&["task", "add", &title, "--queue"]).await;
        }
        tokio::time::sleep(Duration::from_secs(30)).await;
        team.reconnect();
        let since = Instant::now();
        wait_for_empty_queue(&team.machines[LAP]).await;
        let took = since.elapsed();
        let input = json!({"limit": 500});
        let caller = nexus_tests::call::Caller::Anonymous;
        let all = team.machines[DESK].node.http().call_as(&caller, "list_tasks", input, None).await;
        let all = all.unwrap()["tasks"].as_array().unwrap().clone();
        let prefix = format!("To-do {round}.");
        assert_eq!(all.iter().filter(|it| text(&it["title"]).starts_with(&prefix)).count(), 100);
        println!("100 actions were applied {took:.2?} after the link returned");
    }
}
