//! Two owners and a temporary machine. The lap is the only worker, and has no sandbox.

use nexus_tests::process::text;
use nexus_tests::repos::{Link, Machine, PROJECT, Team, TeamSetup};
use nexus_tests::webhook::Webhook;

use super::{ADD_CART, DESK, LAP, MINI, assert_has, assert_no_failure, head};

/// Starts the machines, and adds the repository on the lap with these arguments.
async fn colleagues(arguments: &[&str]) -> Team {
    let team = Box::pin(TeamSetup::new(Link::Loopback).start_colleagues()).await;
    team.create_project(&[]).await;
    team.machines[LAP].add_repository(arguments).await;
    team
}

/// Changes a shared setting from a machine that is no worker, which leaves the change pending.
async fn propose(machine: &Machine, flag: &str, value: &str) {
    let add = ["repo", "add", PROJECT, "--sandbox=false", "--max-agents", "0", flag, value];
    let ended = machine.try_nexus(&add).await;
    assert_eq!(ended.code(), 5, "{ended}");
}

/// Adds a task on one machine, and returns its id.
async fn add_task(team: &Team, at: usize, title: &str) -> String {
    team.agent.set_script(title, &format!("{ADD_CART}; touch '{title}'"));
    let add = ["task", "add", title, "-c", "it works", "--project", PROJECT, "--json"];
    text(&team.machines[at].try_nexus(&add).await.success().json()["task_id"])
}

/// Returns the lines of a machine's audit log that name another machine.
async fn audit(machine: &Machine, from: &str) -> Vec<String> {
    let log = machine.node.nexus(&["access", "audit"]).await.success().stdout;
    log.lines().filter(|line| line.contains(from)).map(str::to_owned).collect()
}

async fn origin_tip(team: &Team) -> String {
    team.machines[LAP].git_in(&team.origin(), &["rev-parse", "main"]).await
}

async fn owner_of(machine: &Machine) -> String {
    let status = machine.node.http().get("/api/cluster").await.unwrap();
    let members = status["members"].as_array().unwrap();
    text(&members.iter().find(|it| it["name"] == machine.name()).unwrap()["owner"])
}

/// Waits for a request whose change has these words, and answers it.
async fn answer(machine: &Machine, kind: &str, words: &str, answer: &[&str]) {
    let (id, change) = machine.node.wait_for_consent_request(kind).await;
    assert!(change.contains(words), "{change}");
    assert_eq!(machine.node.consent_requests().await.len(), 1);
    let inbox = machine.nexus(&["inbox"]).await;
    assert!(inbox.contains(&id), "{inbox}");
    machine.nexus(&[&["access"], answer, &[id.as_str()]].concat()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn colleagues_get_from_an_invite_to_a_merged_task_with_two_decisions() {
    let team = colleagues(&[]).await;
    let author = &team.machines[DESK];
    let owner = &team.machines[LAP];
    author.add_repository(&["--max-agents", "0"]).await;
    let before = head(&team).await;

    let task = add_task(&team, DESK, "Add a cart").await;
    owner.node.wait_for_consent_request("task").await;
    assert!(team.agent.turns(&task).is_empty());
    let asked = owner.node.consent_requests().await.remove(0);
    assert_eq!(asked["people"][0], owner_of(author).await);
    answer(owner, "task", "it works", &["consent"]).await;

    team.wait_for_stage(&task, "review").await;
    assert_has(&author.try_nexus(&["task", "approve", &task]).await.stderr, "another person");
    owner.nexus(&["task", "approve", &task]).await;

    assert_no_failure(&team.wait_for_stage(&task, "done").await);
    assert_ne!(head(&team).await, before);
    for machine in [author, owner] {
        assert!(machine.node.consent_requests().await.is_empty());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn inbox_leaves_a_review_and_a_single_copy_to_the_repositorys_owner() {
    let team = colleagues(&[]).await;
    let author = &team.machines[DESK];
    let owner = &team.machines[LAP];
    let reviews = async |machine: &Machine| {
        let inbox = machine.try_nexus(&["inbox", "--json"]).await.success().json();
        let items = inbox["pending"]["items"].as_array().unwrap();
        items.iter().filter(|item| item["kind"] == "review").count()
    };

    let task = add_task(&team, DESK, "Add a cart").await;
    answer(owner, "task", "Its repository is", &["consent"]).await;
    team.wait_for_stage(&task, "review").await;
    assert_eq!([reviews(author).await, reviews(owner).await], [0, 1]);

    owner.nexus(&["task", "approve", &task]).await;
    assert_no_failure(&team.wait_for_stage(&task, "done").await);
    assert_has(&owner.nexus(&["inbox"]).await, "single copy");
    let inbox = author.nexus(&["inbox"]).await;
    assert!(!inbox.contains("single copy"), "{inbox}");
}

#[tokio::test(flavor = "multi_thread")]
async fn temporary_machine_is_refused_or_asks_and_is_audited() {
    let team = colleagues(&["--check", "true"]).await;
    let lap = &team.machines[LAP];
    let temporary = &team.machines[MINI];
    temporary.add_repository(&["--max-agents", "0"]).await;
    drop(lap.node.nexus(&["token", "create", "box"]).await.success());
    lap.nexus(&["access", "deny", "mini"]).await;
    let first_head = head(&team).await;
    let webhook = Webhook::start(&[]).await;

    let task = add_task(&team, MINI, "Add a cart").await;
    team.wait_for(&task, "the wait for consent", |it| it.waiting().contains("consent")).await;
    assert!(team.agent.turns(&task).is_empty());
    answer(lap, "task", "it works", &["consent"]).await;
    team.wait_for_stage(&task, "review").await;

    let mut refusals = Vec::new();
    for arguments in [
        &["repo", "add", PROJECT, "--setup", "touch $HOME/ran"][..],
        &["repo", "add", PROJECT, "--land", "push"],
        &["repo", "add", PROJECT, "--check", ""],
        &["task", "approve", &task],
        &["notify", "add", &webhook.url],
    ] {
        refusals.push(temporary.try_nexus(arguments).await);
    }
    refusals.push(temporary.node.nexus(&["token", "revoke", "box"]).await);
    refusals.push(temporary.node.nexus(&["quota", "1MiB"]).await);
    temporary.commit("Unchecked", &[("unchecked.txt", "")]).await;
    refusals.push(temporary.try_git(&["push", "nexus", "main"]).await);
    for refused in refusals {
        assert!(!refused.status.success() && refused.stderr.contains("temporary"), "{refused}");
    }

    let audit = audit(lap, "mini").await;
    for action in ["settings", "approve", "webhook", "token", "quota", "push"] {
        let is_listed = audit.iter().any(|it| it.contains(action) && it.contains("refused"));
        assert!(is_listed, "{action}: {audit:#?}");
    }
    assert_eq!([head(&team).await, origin_tip(&team).await], [first_head.as_str(); 2]);
    assert_eq!(team.task(&task).await.stage(), "review");
    assert!(!lap.home().join("ran").exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn colleagues_task_and_push_ask_until_trusted_and_again_after_deny() {
    let team = colleagues(&["--check", "true", "--land", "push"]).await;
    let desk = &team.machines[DESK];
    let lap = &team.machines[LAP];
    let before = origin_tip(&team).await;
    let task = add_task(&team, DESK, "First").await;
    answer(lap, "task", "it works", &["consent"]).await;
    team.wait_for_stage(&task, "review").await;
    assert_has(&desk.try_nexus(&["task", "approve", &task]).await.stderr, "repository's approvers");
    // As its approver, the desk may approve without a clone, from which it would push by itself.
    lap.add_repository(&["--approver", "anna@desk", "--approver", "bert@lap"]).await;
    team.approve(&task).await;
    lap.node.wait_for_consent_request("push").await;
    assert_eq!(origin_tip(&team).await, before);

    // The waiting push does not block the owner's work.
    let own = add_task(&team, LAP, "Own").await;
    team.wait_for_stage(&own, "review").await;
    lap.nexus(&["task", "approve", &own]).await;
    team.wait_for_stage(&own, "done").await;

    answer(lap, "push", "desk", &["consent", "--always"]).await;
    assert_no_failure(&team.wait_for_stage(&task, "done").await);
    let shown = lap.nexus(&["task", "show", &task]).await;
    assert!(shown.contains("anna@desk"), "{shown}");
    assert!(audit(lap, "desk").await.iter().any(|line| line.contains("approve")));
    team.land(&add_task(&team, DESK, "Second").await).await;
    assert_eq!(origin_tip(&team).await, head(&team).await);

    lap.nexus(&["access", "deny", desk.name()]).await;
    let declined = add_task(&team, DESK, "Third").await;
    answer(lap, "task", "it works", &["decline"]).await;
    team.wait_for_stage(&declined, "escalated").await;
    assert!(team.agent.turns(&declined).is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn colleagues_settings_and_project_file_run_only_after_consent() {
    let team = colleagues(&["--check", "true"]).await;
    let desk = &team.machines[DESK];
    let lap = &team.machines[LAP];
    let marker = lap.home().join("ran");
    let setup = format!("touch {}", marker.display());
    propose(desk, "--setup", &setup).await;
    // A flag for this machine alone applies at once.
    desk.add_repository(&["--max-agents", "0"]).await;
    lap.node.wait_for_consent_request("settings").await;
    team.wait_for_stage(&add_task(&team, LAP, "With the old settings").await, "review").await;
    answer(lap, "settings", &setup, &["decline"]).await;
    assert!(audit(lap, "desk").await.iter().any(|line| line.contains("settings")));

    propose(desk, "--land", "push").await;
    lap.node.wait_for_consent_request("settings").await;
    lap.nexus(&["access", "deny", desk.name()]).await;
    assert!(lap.node.consent_requests().await.is_empty());

    desk.commit("Add a setup", &[(".nexus.toml", &format!("setup = '{setup}'\n"))]).await;
    desk.git(&["push", "nexus", "main"]).await;
    let task = add_task(&team, LAP, "On the new head").await;
    lap.node.wait_for_consent_request("head").await;
    assert!(!marker.exists() && team.agent.turns(&task).is_empty());
    answer(lap, "head", &setup, &["consent"]).await;
    assert_no_failure(&team.wait_for_stage(&task, "review").await);
    assert!(marker.exists());
}
