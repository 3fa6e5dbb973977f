//! An agent plans a task, a person edits the plan, and the parent ends with a combined answer.

use nexus_tests::command::{self, Output};
use nexus_tests::process::{TIMEOUT, text};
use nexus_tests::repos::{Task, Team, write_file};
use nexus_tests::web::Session;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::{DESK, assert_has, assert_no_failure, team_with_clones};

/// The duration of each subtask's turn in the benchmark.
const TURN_SECONDS: u64 = 10;

/// Returns the line of a script that answers with these subtasks.
pub(super) fn propose(subtasks: &Value) -> String {
    let escaped = json!({"subtasks": subtasks}).to_string().replace('"', "\\\"");
    format!("answer='My approach.\\n{escaped}'")
}

/// Waits for a proposal with at least this revision. Questions and edits raise the revision too.
pub(super) async fn wait_for_proposal(team: &Team, id: &str, revision: u64) {
    let is_proposed = |Task(shown): &Task| {
        let task = &shown["task"];
        task["situation"] == "plan_proposed" && task["plan"]["revision"].as_u64() >= Some(revision)
    };
    team.wait_for(id, "a proposal", is_proposed).await;
}

fn subtasks(parent: &Task) -> Vec<String> {
    parent.0["task"]["plan"]["subtasks"].as_array().unwrap().iter().map(text).collect()
}

async fn edit(team: &Team, editor: &str, arguments: &[&str]) -> Output {
    let all = [&["task", "approve-start", "--edit"][..], arguments].concat();
    let mut confirm = team.available().command(&all);
    confirm.env("VISUAL", editor).env("TMPDIR", team.folder());
    command::run(confirm).await
}

#[tokio::test(flavor = "multi_thread")]
async fn plan_is_corrected_edited_and_combined_after_its_worker_is_lost() {
    let mut team = Team::with_project(&[], &["--full", "--setup", "touch set-up"]).await;
    let cycle = propose(&json!([{"title": "A", "after": [2]}, {"title": "B", "after": [1]}]));
    let valid = propose(&json!([{"title": "A"}, {"title": "Extra"}, {"title": "B", "after": [1]}]));
    let script = format!(
        "[ $mode = default ] && [ ! -e set-up ] || exit 1
        case $turn in 1) answer='Percent?';; 2) {cycle};; 3) {valid};;
        *) answer=\"It has $(cat b.txt).\";; esac"
    );
    // Unless git ignores the output of setup, it is merged and reaches the parent's last turn.
    let first = "echo set-up >> .gitignore; echo coupons > a.txt; answer='Added the model.'";
    team.agent.set_script("A", first);
    team.agent.set_script("Checkout", "cp a.txt b.txt");
    let id = team.add_task("Support coupons", &script, &["--plan"]).await;
    assert_eq!(team.wait_for_stage(&id, "review").await.code()["outcome"], "question");
    team.available().nexus(&["task", "reply", &id, "Yes."]).await;
    wait_for_proposal(&team, &id, 1).await;
    let corrected = team.agent.wait_for_turn(&id, 3).await;
    assert_has(&corrected.prompt, "nexus rejected your plan");
    assert_has(&team.available().nexus(&["task", "list"]).await, "plan ready");
    assert_has(&team.available().nexus(&["task", "show", &id]).await, "Subtask 3: B");

    assert_has(&edit(&team, "false", &[&id]).await.stderr, "the editor `false` failed");
    assert_has(&edit(&team, "sed -i d", &[&id]).await.stderr, "no subtasks");
    let editor = r"sed -i -e /Extra/d -e 's/: B$/: Checkout\nRepository: nowhere/'";
    let refused = edit(&team, editor, &[&id]).await.stderr;
    assert_has(&refused, "nowhere");
    let kept = refused.split("--from ").nth(1).unwrap().split('`').next().unwrap();
    let arguments = [id.as_str(), "--from", kept.trim_matches('\'')];
    let _confirmed = edit(&team, "sed -i /nowhere/d", &arguments).await.success();

    let ids = subtasks(&team.task(&id).await);
    assert_eq!(ids.len(), 2);
    assert_has(&team.agent.wait_for_turn(&ids[1], 1).await.prompt, "goal: Support coupons");
    team.wait_for_stage(&ids[1], "review").await;
    team.land(&ids[0]).await;
    assert_has(&team.available().nexus(&["task", "show", &id]).await, "1 of 2 done");
    team.machines[Team::position(&corrected.machine)].lose_power();
    team.land(&ids[1]).await;
    let done = team.wait_for_stage(&id, "done").await;
    assert_no_failure(&done);
    assert_eq!(done.0["task"]["plan"]["answer"], "It has coupons.");
    assert_has(&team.agent.wait_for_turn(&id, 4).await.prompt, "Added the model.");
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_plans_reach_a_person_and_a_failed_last_turn_lists_the_answers() {
    let team = team_with_clones(&[]).await;
    let desk = &team.machines[DESK];
    desk.add_repository(&[]).await;
    let many = propose(&Value::from(vec![json!({"title": "A"}); 500]));
    let unknown = propose(&json!([{"title": "A", "repository": "nowhere"}]));
    let script = format!("case $turn in 2) {many};; 3) {unknown};; esac");
    let id = team.add_task("Count", &script, &["--plan"]).await;
    team.wait_for_stage(&id, "escalated").await;
    assert_has(&desk.nexus(&["inbox"]).await, "no valid plan");
    assert_eq!(team.agent.turns(&id).len(), 3);

    team.agent.set_script("Count", &propose(&json!([{"title": "A"}])));
    desk.nexus(&["task", "reassign", &id]).await;
    wait_for_proposal(&team, &id, 1).await;
    desk.nexus(&["task", "reply", &id, "Think again."]).await;
    wait_for_proposal(&team, &id, 2).await;
    assert_has(&team.agent.wait_for_turn(&id, 5).await.prompt, "The last proposed plan");
    assert_has(&desk.nexus(&["task", "show", &id, "--plan"]).await, "Subtask 1: A\n");

    team.agent.set_script("Count", "answer='Outcome: gave up'");
    team.agent.set_script("A", "answer='It is 7.'");
    desk.nexus(&["task", "approve-start", &id]).await;
    team.land(&subtasks(&team.task(&id).await)[0]).await;
    let done = team.wait_for_stage(&id, "done").await;
    assert_has(&text(&done.0["task"]["plan"]["answer"]), "It is 7.");
}

#[tokio::test(flavor = "multi_thread")]
async fn plan_is_edited_confirmed_and_followed_in_the_web_ui() {
    let team = team_with_clones(&[]).await;
    let desk = &team.machines[DESK];
    desk.add_repository(&[]).await;
    let link: Value = desk.nexus(&["open", "--json"]).await.parse().unwrap();
    let session = Session::sign_in(&text(&link["url"])).await;
    assert_has(&session.get("/tasks").await.1, "on desk gets this task");
    let id = team.add_task("Count", &propose(&json!([{"title": "<i>A"}])), &["--plan"]).await;
    wait_for_proposal(&team, &id, 1).await;
    let path = format!("/tasks/{id}");
    assert_has(&session.get("/").await.1, "A plan is ready to confirm");
    assert_has(&session.get("/tasks?status=attention").await.1, "Plan ready");
    assert_has(&session.get(&path).await.1, ">&lt;i&gt;A</textarea>");

    team.agent.set_script("Count", "answer='The sum is 7.'");
    team.agent.set_script("B", "answer='It is 7.'");
    let form = "do=confirm_plan&title-1=A&remove-1=on&title-2=B";
    for rest in ["", "revision=9", "revision=1&after-2=2", "revision=1&project-2=nowhere"] {
        let (status, page) = session.post(&path, &format!("{form}&{rest}")).await;
        assert!((400..500).contains(&status), "{rest}: {page}");
    }
    let refused = session.post(&path, &format!("{form}&revision=1&project-2=nowhere")).await.1;
    assert_has(&refused, "Subtask 2: unknown repository");
    assert_eq!(session.post(&path, &format!("{form}&revision=1")).await.0, 303);
    let page = session.get(&path).await.1;
    assert_has(&page, "0 of 1 done");
    assert_has(&page, "proposed a plan");
    assert_has(&page, "confirmed the plan");
    for field in ["title", "details", "criteria"] {
        assert!(!page.contains(&format!("name=\"{field}\"")), "{field}: {page}");
    }
    assert_eq!(session.post(&path, "do=edit&priority=high").await.0, 303);
    team.land(&subtasks(&team.task(&id).await)[0]).await;
    team.wait_for_stage(&id, "done").await;
    assert_has(&session.get(&path).await.1, "Combined answer");
}

#[tokio::test(flavor = "multi_thread")]
async fn plan_lands_in_two_repositories() {
    let team = team_with_clones(&[]).await;
    let desk = &team.machines[DESK];
    desk.add_repository(&[]).await;
    let blog = desk.home().join("blog");
    desk.git_in(desk.home(), &["init", "blog"]).await;
    write_file(&blog.join("README.md"), "# News\n");
    desk.git_in(&blog, &["add", "--all"]).await;
    desk.git_in(&blog, &["commit", "-m", "Start the blog"]).await;
    desk.nexus(&["repo", "add", "blog", "--sandbox=false"]).await;

    team.agent.set_script("A", "echo coupons > a.txt; answer='The code is SAVE.'");
    team.agent.set_script("B", "echo news > b.txt; answer='Announced it.'");
    let plan = json!([{"title": "A"}, {"title": "B", "repository": "blog", "after": [1]}]);
    let id = team.add_task("Coupons", &propose(&plan), &["--plan"]).await;
    wait_for_proposal(&team, &id, 1).await;
    assert_has(&team.agent.wait_for_turn(&id, 1).await.prompt, "- blog: its README");
    team.agent.set_script("Coupons", "answer='Both are done.'");
    desk.nexus(&["task", "approve-start", &id]).await;
    let ids = subtasks(&team.task(&id).await);
    team.land(&ids[0]).await;
    assert_has(&team.agent.wait_for_turn(&ids[1], 1).await.prompt, "The code is SAVE.");
    team.land(&ids[1]).await;
    let done = team.wait_for_stage(&id, "done").await;
    assert_eq!(done.0["task"]["plan"]["answer"], "Both are done.");
    assert_has(&team.agent.wait_for_turn(&id, 2).await.prompt, "Announced it.");
    for (clone, files) in [(desk.clone_folder(), "README.md\na.txt"), (blog, "README.md\nb.txt")] {
        desk.git_in(&clone, &["fetch", "nexus", "main"]).await;
        assert_eq!(desk.git_in(&clone, &["ls-tree", "--name-only", "FETCH_HEAD"]).await, files);
    }
}

/// Returns the seconds from the confirmation of twelve subtasks until all are in review.
async fn measure(team: &Team) -> f64 {
    let plan = Value::from_iter((1..=12).map(|number| {
        let title = format!("Part {number}");
        team.agent.set_script(&title, &format!("sleep {TURN_SECONDS}; echo done > $task.txt"));
        json!({"title": title})
    }));
    let id = team.add_task("Twelve parts", &propose(&plan), &["--plan"]).await;
    wait_for_proposal(team, &id, 1).await;
    let since = Instant::now();
    team.available().nexus(&["task", "approve-start", &id]).await;
    for subtask in subtasks(&team.task(&id).await) {
        team.wait_within(TIMEOUT * 4, &subtask, "review", |task| task.stage() == "review").await;
    }
    since.elapsed().as_secs_f64()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a benchmark of about three minutes, which needs an idle machine"]
async fn measure_twelve_subtasks() {
    let team = team_with_clones(&[]).await;
    let options = ["--check", "true", "--max-agents", "1"];
    team.machines[DESK].add_repository(&options).await;
    let one = measure(&team).await;
    team.add_repository(&options).await;
    let three = measure(&team).await;
    let ratio = three / one;
    println!("one worker: {one:.1} s, three: {three:.1} s, ratio: {ratio:.2} (target: 0.4)");
}
