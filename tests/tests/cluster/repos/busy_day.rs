//! A seeded colleague merges, closes, pushes, runs CI again and breaks the target at random
//! moments. In the end, every task agrees with the forge and with git. `NEXUS_TEST_SEED` repeats
//! the choices, but not their timing.

mod colleague;
mod outcome;

use std::time::Duration;

use colleague::Colleague;
use nexus_tests::gitea::Gitea;
use nexus_tests::github::GitHub;
use nexus_tests::process::TIMEOUT;
use nexus_tests::random::Rng;
use nexus_tests::repos::{Task, Team};
use nexus_tests::wait;

use super::forge::Forge;
use super::pull_requests::polling_team_with;

/// One task in four adds a line to the same file. A fix takes long enough to be overtaken.
const AGENT: &str = r#"if [ ! -e item-$task ]; then
  echo new > item-$task
  [ $((task % 4)) != 1 ] || echo "task $task" >> CHANGES
fi
sed -i '/^[<=>]\{7\}/d' CHANGES
case "$prompt" in *pull-request.md*)
  feedback=.git/attachments/pull-request.md
  if grep -q 'CI failed\|Please' $feedback && ! grep -q yes BROKEN; then
    tool sh -c "echo turn $turn >> fix-$task"
    sleep $((task % 3 * 2))
  fi
  for key in $(grep -o '^Thread line-[0-9]*' $feedback | cut -d' ' -f2); do
    answer="$answer\nReply to $key: Here is my answer."
  done;;
esac"#;
/// The number of the colleague's actions for each task, before everything is finished.
const ACTIONS: usize = 8;
/// The pause between two actions.
const PAUSE: Duration = Duration::from_millis(500);

/// Returns all tasks, including the follow-up tasks, each with its number.
async fn all_tasks(team: &Team) -> Vec<(String, Task)> {
    let mut tasks = Vec::new();
    for id in (1..).map(|id: u32| id.to_string()) {
        let Ok(task) = team.available().task(&id).await else { break };
        tasks.push((id, task));
    }
    tasks
}

/// Answers what a task asks of its owner. A command may fail, because the forge was faster.
async fn answer(team: &Team, random: &mut Rng, id: &str, task: &Task) {
    let problem = task.code()["pull_request_problem"].as_str().unwrap_or_default();
    let is_unwanted = task.code()["pull_request"].is_null() && random.below(3) == 0;
    let arguments: &[&str] = match task.stage() {
        "pending_approval" if is_unwanted => &["cancel", id, "it is no longer needed"],
        "pending_approval" => &["approve-start", id],
        "review" => &["approve", id],
        "done" if problem.contains("three rounds") => &["reopen", id, "Continue"],
        _ => return,
    };
    drop(team.available().try_nexus(&[&["task"], arguments].concat()).await);
}

#[expect(clippy::print_stderr, reason = "the seed repeats a failed run")]
async fn live_a_day(team: &Team, forge: &Forge<'_>, count: usize) {
    let (mut random, seed) = Rng::seeded();
    eprintln!("NEXUS_TEST_SEED={seed}");
    team.add_repository(&["--land", "pr", "--max-agents", "2", "--check", "! grep '<<<' CHANGES"])
        .await;
    for id in 1..=count {
        let before = (id - 1).to_string();
        let after = if id % 3 == 0 { vec!["--after", &before] } else { Vec::new() };
        team.add_task("Add an item", AGENT, &after).await;
        let follow_up = format!("Follow up on task {id}: Add an item");
        team.agent.set_script(&follow_up, AGENT);
    }

    let mut colleague = Colleague::new(team, forge, Rng(random.below(u64::MAX)));
    let limit = TIMEOUT * u32::try_from(count).unwrap();
    wait::until("the colleague's actions", limit, async || {
        tokio::time::sleep(PAUSE).await;
        for (id, task) in all_tasks(team).await {
            if random.below(3) == 0 {
                answer(team, &mut random, &id, &task).await;
            }
        }
        colleague.run_ci().await;
        colleague.act().await;
        let actions = colleague.actions.values().sum::<usize>();
        let is_over = actions >= count * ACTIONS
            || (forge.pulls("all").await.len() >= count && forge.pulls("open").await.is_empty());
        if is_over { Ok(()) } else { Err(actions) }
    })
    .await;

    let tasks = wait::until("all tasks to agree with the forge", limit, async || {
        tokio::time::sleep(PAUSE).await;
        colleague.finish_all().await;
        let tasks = all_tasks(team).await;
        for (id, task) in &tasks {
            answer(team, &mut random, id, task).await;
        }
        outcome::is_settled(&colleague, &tasks).await.map(|()| tasks)
    })
    .await;
    outcome::check(&colleague, &tasks).await;
    eprintln!("{} follow-up tasks, after {:?}", tasks.len() - count, colleague.actions);
}

async fn start_team() -> Team {
    polling_team_with(&[("CHANGES", "start\n"), ("BROKEN", "no\n")]).await
}

async fn on_gitea(count: usize) {
    let Some(gitea) = Gitea::start().await else { return };
    let team = start_team().await;
    let mut project = gitea.host(&team).await;
    project.move_to_organization(&team).await;
    Box::pin(live_a_day(&team, &Forge::Gitea(project), count)).await;
}

async fn on_github(count: usize) {
    let team = start_team().await;
    let Some(server) = GitHub::start(&team) else { return };
    for machine in &team.machines {
        server.install(machine, "").await;
    }
    Box::pin(live_a_day(&team, &Forge::GitHub(server), count)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn six_tasks_agree_with_a_busy_colleague_on_gitea() {
    on_gitea(6).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn six_tasks_agree_with_a_busy_colleague_on_github() {
    on_github(6).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes minutes: ops/test --repos runs it"]
async fn twenty_tasks_agree_with_a_busy_colleague_on_gitea() {
    on_gitea(20).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes minutes: ops/test --repos runs it"]
async fn twenty_tasks_agree_with_a_busy_colleague_on_github() {
    on_github(20).await;
}
