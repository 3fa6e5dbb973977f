//! Pull requests reach their merge through failed CI, review threads, praise, edited descriptions,
//! conflicts and a killed worker. People only review and approve.

use std::time::Duration;

use nexus_tests::gitea::Gitea;
use nexus_tests::github::GitHub;
use nexus_tests::process::{TIMEOUT, text};
use nexus_tests::repos::Team;
use nexus_tests::wait;
use serde_json::json;

use super::forge::Forge;
use super::pull_requests::{number, polling_team_with, wait_for_alerts};
use super::{DESK, MINI, assert_has};

/// Two tasks in five add a line to the same file.
const AGENT: &str = r#"if [ ! -e item-$task ]; then
  echo new > item-$task
  [ $((task % 5)) -gt 1 ] || echo "task $task" >> CHANGES
fi
sed -i '/^[<=>]\{7\}/d' CHANGES
case "$prompt" in *pull-request.md*)
  feedback=.git/attachments/pull-request.md
  ! grep -q 'CI failed\|Please' $feedback || echo fixed > item-$task
  for key in $(grep -o '^Thread line-[0-9]*' $feedback | cut -d' ' -f2); do
    answer="$answer\nReply to $key: Here is my answer."
  done;;
esac"#;
const ADDED: &str = "Run the migration before deploying.";

/// Gives a pull request what a colleague would, depending on its task's number.
async fn review(team: &Team, forge: &Forge<'_>, id: usize, pull: u64) {
    let body = format!("{}\n\n{ADDED}", text(&forge.get(&format!("pulls/{pull}")).await["body"]));
    forge.try_call(&format!("PATCH pulls/{pull}"), json!({"body": body})).await.unwrap();
    let comments = format!("POST issues/{pull}/comments");
    let file = format!("item-{id}");
    if id % 5 < 2 {
        super::pull_requests::push_as_reviewer(
            team,
            &id.to_string(),
            &format!("note-{id}"),
            "mine\n",
        )
        .await;
    }
    match id % 5 {
        0 => drop(forge.try_call(&comments, json!({"body": "LGTM, thanks!"})).await.unwrap()),
        1 => forge.comment_on_line(pull, &file, "Please rename this.").await,
        2 => forge.fail_ci(pull).await,
        3 => forge.comment_on_line(pull, &file, "Why is this new?").await,
        _ => drop(forge.try_call(&comments, json!({"body": "I like the design."})).await.unwrap()),
    }
}

/// Returns whether a reviewer has got what they asked for.
async fn is_satisfied(team: &Team, forge: &Forge<'_>, id: usize, pull: u64) -> bool {
    let [on_lines, others] = forge.comments(pull).await;
    match id % 5 {
        0 => true,
        1 | 3 => on_lines.len() > 1,
        2 => !others.is_empty(),
        _ => team.agent.turns(&id.to_string()).len() > 1,
    }
}

async fn live_a_day(mut team: Team, forge: Forge<'_>, count: usize) {
    team.add_repository(&["--land", "pr", "--max-agents", "2", "--check", "! grep '<<<' CHANGES"])
        .await;
    let mut pulls = Vec::new();
    for id in 1..=count {
        assert_eq!(team.add_task("Add an item", AGENT, &[]).await, id.to_string());
    }
    for id in 1..=count {
        pulls.push((id, number(&team.land(&id.to_string()).await)));
    }
    for &(id, pull) in &pulls {
        review(&team, &forge, id, pull).await;
    }
    team.agent.wait_for_turn("1", 2).await;
    team.machines[DESK].lose_power();
    let limit = TIMEOUT * u32::try_from(count).unwrap();
    wait::until("all merges", limit, async || {
        tokio::time::sleep(Duration::from_millis(500)).await;
        let mut open = Vec::new();
        for &(id, pull) in &pulls {
            let task = team.available().task(&id.to_string()).await?;
            assert_ne!(task.stage(), "escalated", "{task}");
            if task.stage() == "review" {
                team.available().try_nexus(&["task", "approve", &id.to_string()]).await.code();
            } else if task.code()["pull_request_status"]["step"] == "awaits_merge"
                && is_satisfied(&team, &forge, id, pull).await
            {
                forge.try_merge(pull).await;
            }
            open.extend(task.code()["landed"].is_null().then(|| format!("{id}: {}", task.code())));
        }
        if open.is_empty() { Ok(()) } else { Err(open.join("\n")) }
    })
    .await;

    wait_for_alerts(&team, &[]).await;
    let mini = &team.machines[MINI];
    mini.git(&["fetch", "origin", "main"]).await;
    let show = async |file: String| mini.git(&["show", &format!("FETCH_HEAD:{file}")]).await;
    let changes = show("CHANGES".to_owned()).await;
    for (id, pull) in pulls {
        assert_has(&text(&forge.get(&format!("pulls/{pull}")).await["body"]), ADDED);
        assert_eq!(
            show(format!("item-{id}")).await,
            if matches!(id % 5, 1 | 2) { "fixed" } else { "new" }
        );
        let lines = changes.lines().filter(|line| *line == format!("task {id}"));
        assert_eq!(lines.count(), usize::from(id % 5 < 2), "{changes}");
        if id % 5 < 2 {
            assert_eq!(show(format!("note-{id}")).await, "mine");
        }
        let [on_lines, mut others] = forge.comments(pull).await;
        let answers = on_lines.iter().chain(&others).filter(|it| it.contains("Here is my answer."));
        assert_eq!(
            answers.count(),
            usize::from(matches!(id % 5, 1 | 3)),
            "{on_lines:?} {others:?}"
        );
        others.iter_mut().for_each(|it| it.truncate(it.find("<!--").unwrap_or(it.len())));
        assert_eq!(
            std::collections::BTreeSet::from_iter(&others).len(),
            others.len(),
            "{others:?}"
        );
        let approvals = team.task(&id.to_string()).await.steps("accepted").len();
        assert!(id % 5 != 4 || approvals == 1, "praise needs no approval");
    }
    if let Forge::GitHub(server) = forge {
        assert_eq!(server.count("POST /pulls").await, u64::try_from(count).unwrap());
    }
}

async fn on_gitea(count: usize) {
    let Some(gitea) = Gitea::start().await else { return };
    let team = polling_team_with(&[("CHANGES", "start\n")]).await;
    let project = gitea.host(&team).await;
    Box::pin(live_a_day(team, Forge::Gitea(project), count)).await;
}

async fn on_github(count: usize) {
    let team = polling_team_with(&[("CHANGES", "start\n")]).await;
    let Some(server) = GitHub::start(&team) else { return };
    for machine in &team.machines {
        server.install(machine, "").await;
    }
    Box::pin(live_a_day(team, Forge::GitHub(server), count)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn five_pull_requests_reach_their_merge_on_gitea() {
    on_gitea(5).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn five_pull_requests_reach_their_merge_on_github() {
    on_github(5).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes minutes: ops/test --repos runs it"]
async fn twenty_pull_requests_reach_their_merge_on_gitea() {
    on_gitea(20).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes minutes: ops/test --repos runs it"]
async fn twenty_pull_requests_reach_their_merge_on_github() {
    on_github(20).await;
}
