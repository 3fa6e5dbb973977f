//! The merge queue with `--land push`: batches, refusals, lost races, and its speed. The desk and
//! the laptop are workers, and the mini belongs to a colleague.

use std::time::Duration;

use nexus_tests::github::GitHub;
use nexus_tests::process::{TIMEOUT, text};
use nexus_tests::random::env_number;
use nexus_tests::repos::{Team, write_file, write_script};
use nexus_tests::wait;
use tokio::time::Instant;

use super::trap::Trap;
use super::{DESK, LAP, MINI, assert_has, assert_no_failure, head, team_with_clones};

/// Fails if a task's file `bad` meets the colleague's file `rule`. In the queue's workspace it also
/// records its machine, and runs the script `in-queue`.
const CHECK: &str = r#"#!/bin/sh
team=$(dirname "$0")
case $PWD in */queue)
  echo "${HOME##*/}" >> "$team/queue-checks"
  . "$team/in-queue" ;;
esac
! test -e bad -a -e rule
"#;
/// Refuses merge commits, and any commit with the file `key`.
const PRE_RECEIVE: &str = r#"#!/bin/sh
read -r old new name
for commit in $(git rev-list "$new" --not --all); do
  if git rev-parse -q --verify "$commit^2"; then echo "linear history only"; exit 1; fi
  if git rev-parse -q --verify "$commit:key"; then echo "no secrets, please"; exit 1; fi
done
"#;
/// Adds a colleague's commit to origin.
const COLLEAGUE_PUSH: &str = r#"(
export GIT_DIR="$team/origin.git"
old=$(git rev-parse main)
tree=$({ git ls-tree $old; git ls-tree $old README.md | sed "s/README/$old/"; } | git mktree)
git update-ref refs/heads/main $(git commit-tree -p $old -m "Colleague" $tree) $old
)"#;

async fn start(workers: &[usize]) -> Team {
    let team = team_with_clones(&[("list.txt", "start\n")]).await;
    write_script(&team.folder().join("check"), CHECK);
    write_script(&team.origin().join("hooks/pre-receive"), PRE_RECEIVE);
    set_queue_script(&team, "");
    let folder = team.folder().display().to_string();
    let check = format!("'{folder}/check'");
    let fetch = format!("while [ -e '{folder}/paused' ]; do sleep 0.1; done; git-upload-pack");
    for at in workers {
        let machine = &team.machines[*at];
        machine.git(&["config", "remote.origin.uploadpack", &fetch]).await;
        machine.add_repository(&["--land", "push", "--check", &check, "--max-agents", "4"]).await;
    }
    team
}

fn set_queue_script(team: &Team, script: &str) {
    write_file(&team.folder().join("in-queue"), script);
}

/// Returns the machines of the queue's checks since the last call.
fn take_queue_checks(team: &Team) -> Vec<String> {
    let file = team.folder().join("queue-checks");
    let lines = std::fs::read_to_string(&file).unwrap_or_default();
    write_file(&file, "");
    lines.lines().map(str::to_owned).collect()
}

/// Brings tasks into review. Each writes the files that its title names, and never ends a second
/// turn.
async fn submit(team: &Team, titles: &[&str]) -> Vec<String> {
    let mut ids = Vec::new();
    for title in titles {
        let script = format!(
            "[ $turn = 1 ] || await never; for file in {title}; do echo $task > $file; done"
        );
        ids.push(team.add_task(title, &script, &[]).await);
    }
    for id in &ids {
        team.wait_for_stage(id, "review").await;
    }
    ids
}

async fn approve_all(team: &Team, ids: &[String]) {
    let mut arguments = vec!["task", "approve"];
    arguments.extend(ids.iter().map(String::as_str));
    team.available().nexus(&arguments).await;
}

/// Approves tasks while the merger waits for origin, so that they are certain to form one batch.
async fn approve_as_batch(team: &Team, ids: &[String]) {
    let paused = team.folder().join("paused");
    write_file(&paused, "");
    approve_all(team, ids).await;
    std::fs::remove_file(paused).unwrap();
}

async fn push_as_colleague(team: &Team, file: &str) {
    let mini = &team.machines[MINI];
    mini.git(&["pull", "--ff-only", "origin", "main"]).await;
    mini.commit("Colleague", &[(file, "colleague\n")]).await;
    mini.git(&["push", "origin", "main"]).await;
}

/// Returns the subjects of origin's newest commits, oldest first.
async fn last_subjects(team: &Team, count: usize) -> Vec<String> {
    let count = format!("-{count}");
    let log = ["log", "--first-parent", "--reverse", "--format=%s", count.as_str(), "main"];
    team.available().git_in(&team.origin(), &log).await.lines().map(str::to_owned).collect()
}

/// Waits until the Inbox has a text, or no longer has it.
async fn wait_for_inbox(team: &Team, part: &str, is_shown: bool) {
    wait::until(&format!("{part:?} in the Inbox: {is_shown}"), TIMEOUT, async || {
        tokio::time::sleep(Duration::from_millis(200)).await;
        let inbox = team.available().nexus(&["inbox", "--json"]).await;
        if inbox.contains(part) == is_shown { Ok(()) } else { Err(inbox) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn batch_lands_after_one_check_and_a_failing_one_is_split_across_workers() {
    let team = start(&[DESK, LAP]).await;
    let mut ids = submit(&team, &["one", "two"]).await;
    let script = "touch tax; git add tax; git commit -qm tax -m \"$(seq 2000)\" -m 'Refs: 7'
        answer='Commit message: feat: add tax'";
    ids.push(team.add_task("Tax", script, &[]).await);
    team.wait_for_stage(&ids[2], "review").await;
    approve_as_batch(&team, &ids).await;
    team.wait_for_stage(&ids[2], "done").await;
    assert_eq!(last_subjects(&team, 3).await, ["one", "two", "feat: add tax"]);
    // The message is longer than the log stores.
    let trailers = ["log", "-1", "--format=%(trailers)", "main"];
    assert_eq!(team.available().git_in(&team.origin(), &trailers).await.trim(), "Refs: 7");
    assert_eq!(take_queue_checks(&team).len(), 1);

    // The third task conflicts only with the bad one.
    let ids = submit(&team, &["before", "bad shared", "shared", "after"]).await;
    push_as_colleague(&team, "rule").await;
    approve_as_batch(&team, &ids).await;
    team.wait_for_stage(&ids[3], "done").await;
    assert_eq!(last_subjects(&team, 4).await, ["Colleague", "before", "shared", "after"]);
    assert_eq!(team.task(&ids[1]).await.steps("check failed").len(), 1);
    assert!(team.task(&ids[2]).await.steps("conflicted").is_empty());
    let machines = take_queue_checks(&team).join(" ");
    assert!(machines.contains("desk") && machines.contains("lap"), "{machines}");

    // The first check flakes, and the other worker lacks the test runner.
    let ids = submit(&team, &["first", "second", "third"]).await;
    let flake = r#"[ -e "$team/merger" ] || { echo "$HOME" > "$team/merger"; echo unlucky; exit 1; }
                   [ "$(cat "$team/merger")" = "$HOME" ] || exit 127"#;
    set_queue_script(&team, flake);
    approve_as_batch(&team, &ids).await;
    let last = team.wait_for_stage(&ids[2], "done").await;
    assert_has(&text(&last.code()["check"]["flake"]), "unlucky");
    assert_eq!(last_subjects(&team, 3).await, ["first", "second", "third"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn refusal_of_origin_or_pre_push_holds_up_only_its_task() {
    let team = start(&[DESK]).await;
    let desk = &team.machines[DESK];
    let scanner = "#!/bin/sh\nif [ -e token ]; then echo found a token; exit 1; fi\n";
    write_script(&desk.clone_folder().join(".git/hooks/pre-push"), scanner);
    let ids = submit(&team, &["one", "key", "two", "token", "three"]).await;
    approve_as_batch(&team, &ids).await;
    team.wait_for_stage(&ids[4], "done").await;
    assert_eq!(last_subjects(&team, 4).await, ["Add the files", "one", "two", "three"]);
    let refused = team.wait_for_stage(&ids[1], "escalated").await;
    assert_has(&refused.steps("escalated").concat(), "no secrets, please");
    assert_has(&team.agent.wait_for_turn(&ids[3], 2).await.prompt, "found a token");

    let hook = team.origin().join("hooks/pre-receive");
    let before = head(&team).await;
    write_script(&hook, "#!/bin/sh\necho pull requests only; exit 1\n");
    let ids = submit(&team, &["protected"]).await;
    approve_all(&team, &ids).await;
    let refused = team.wait_for_stage(&ids[0], "escalated").await;
    assert_has(&refused.steps("escalated").concat(), "pull requests only");
    assert_eq!(head(&team).await, before, "no later task can build on the refused one");
    write_script(&hook, PRE_RECEIVE);
    approve_all(&team, &ids).await;
    team.wait_for_stage(&ids[0], "done").await;
    assert_eq!(last_subjects(&team, 2).await, ["three", "protected"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn push_is_repeated_after_a_server_error_and_a_dependent_hears_of_a_revert() {
    let team = start(&[DESK]).await;
    let fails_once =
        "#!/bin/sh\n[ -e failed ] || { touch failed; echo Internal Server Error; exit 1; }\n";
    write_script(&team.origin().join("hooks/pre-receive"), fails_once);
    let ids = submit(&team, &["cart"]).await;
    approve_all(&team, &ids).await;
    assert!(team.wait_for_stage(&ids[0], "done").await.steps("escalated").is_empty());
    assert!(team.origin().join("failed").exists());

    let warning = "the target branch has reverted them";
    let before = team.add_task("before", "echo new > before", &["--after", &ids[0]]).await;
    assert!(!team.agent.wait_for_turn(&before, 1).await.prompt.contains(warning));
    let mini = &team.machines[MINI];
    mini.git(&["pull", "--ff-only", "origin", "main"]).await;
    mini.git(&["revert", "--no-edit", "HEAD"]).await;
    mini.git(&["push", "origin", "main"]).await;
    let after = team.add_task("after", "echo new > after", &["--after", &ids[0]]).await;
    assert_has(&team.agent.wait_for_turn(&after, 1).await.prompt, warning);
}

#[tokio::test(flavor = "multi_thread")]
async fn refused_branch_steps_aside_and_a_task_that_main_refused_gets_its_pull_request() {
    let team = start(&[DESK]).await;
    let Some(server) = GitHub::start(&team) else { return };
    let protected = format!("{PRE_RECEIVE}[ $name != refs/heads/main ]\n");
    write_script(&team.origin().join("hooks/pre-receive"), &protected);
    let ids = submit(&team, &["key", "cart"]).await;
    team.approve(&ids[1]).await;
    team.wait_for_stage(&ids[1], "escalated").await;

    let desk = &team.machines[DESK];
    server.install(desk, "").await;
    desk.add_repository(&["--land", "pr"]).await;
    approve_as_batch(&team, &ids).await;
    team.wait_for_stage(&ids[1], "done").await;
    let refused = team.wait_for_stage(&ids[0], "escalated").await;
    assert_has(&refused.steps("escalated").concat(), "no secrets, please");
    assert_eq!(server.count("POST /pulls").await, 1);
    let published = ["log", "--format=%s", "--branches", "^main"];
    assert_eq!(desk.git_in(&team.origin(), &published).await, "cart");
}

#[tokio::test(flavor = "multi_thread")]
async fn conflict_with_a_colleague_goes_to_the_agent_and_other_tasks_are_pushed() {
    let team = start(&[DESK]).await;
    let ids = submit(&team, &["list.txt", "late.txt", "unrelated"]).await;
    let desk = &team.machines[DESK];
    desk.git(&["config", "remote.origin.uploadpack", "sleep 1.5; git-upload-pack"]).await;
    push_as_colleague(&team, "list.txt").await;
    team.approve(&ids[0]).await;
    assert_has(&team.agent.wait_for_turn(&ids[0], 2).await.prompt, "- list.txt");

    desk.git(&["config", "--unset", "remote.origin.uploadpack"]).await;
    let check = Trap::new(&team, "check");
    set_queue_script(&team, &check.command());
    check.arm();
    team.approve(&ids[1]).await;
    check.caught().await;
    push_as_colleague(&team, "late.txt").await;
    check.release();
    assert_has(&team.agent.wait_for_turn(&ids[1], 2).await.prompt, "- late.txt");
    team.land(&ids[2]).await;
    assert_eq!(last_subjects(&team, 3).await, ["Colleague", "Colleague", "unrelated"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn lost_races_and_lasting_errors_reach_the_inbox_and_end_by_themselves() {
    let team = start(&[DESK]).await;
    let ids = submit(&team, &["racing", "unsigned", "next"]).await;
    push_as_colleague(&team, "news").await;
    set_queue_script(&team, COLLEAGUE_PUSH);
    team.approve(&ids[0]).await;
    wait_for_inbox(&team, "keeps moving", true).await;
    assert_eq!(team.task(&ids[0]).await.stage(), "merging");
    set_queue_script(&team, "");
    assert_no_failure(&team.wait_for_stage(&ids[0], "done").await);
    assert_eq!(last_subjects(&team, 4).await, ["Colleague", "Colleague", "Colleague", "racing"]);
    wait_for_inbox(&team, "keeps moving", false).await;

    let desk = &team.machines[DESK];
    desk.git(&["config", "--global", "gpg.program", "false"]).await;
    desk.git(&["config", "--global", "commit.gpgsign", "true"]).await;
    team.approve(&ids[1]).await;
    wait_for_inbox(&team, "is blocked", true).await;
    desk.git(&["config", "--global", "commit.gpgsign", "false"]).await;
    team.land(&ids[2]).await;
    assert_no_failure(&team.wait_for_stage(&ids[1], "done").await);
    wait_for_inbox(&team, "is blocked", false).await;
}

/// Returns the time from the approval of ten tasks until the last has landed, in checks.
async fn measure(team: &Team, titles: [&str; 10], colleagues_file: &str) -> f64 {
    let check = Duration::from_secs(env_number("NEXUS_TEST_CHECK_SECONDS").unwrap_or(8));
    set_queue_script(team, &format!("sleep {}", check.as_secs()));
    let ids = submit(team, &titles).await;
    push_as_colleague(team, colleagues_file).await;
    let since = Instant::now();
    approve_all(team, &ids).await;
    team.wait_within(TIMEOUT + check * 12, &ids[9], "done", |task| task.stage() == "done").await;
    let took = since.elapsed();
    let good: Vec<&str> = titles.into_iter().filter(|title| *title != "bad").collect();
    assert_eq!(last_subjects(team, good.len()).await, good);
    took.as_secs_f64() / check.as_secs_f64()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a benchmark of about a minute, which needs an idle machine"]
async fn merge_queue_speed() {
    let team = start(&[DESK, LAP]).await;
    let good = measure(&team, ["a", "b", "c", "d", "e", "f", "g", "h", "i", "j"], "news").await;
    println!("ten good tasks: {good:.2} checks (target: 2.5)");
    // No position of the bad task takes longer.
    let bad = measure(&team, ["k", "l", "m", "n", "bad", "o", "p", "q", "r", "s"], "rule").await;
    println!("nine good tasks and a bad one, two workers: {bad:.2} checks (target: 6)");
}

#[tokio::test(flavor = "multi_thread")]
async fn task_that_is_cancelled_during_its_push_warns_of_its_branch() {
    let team = team_with_clones(&[]).await;
    let Some(server) = GitHub::start(&team) else { return };
    let desk = &team.machines[DESK];
    let push = Trap::new(&team, "push");
    let hook = format!("#!/bin/sh\n{}\n", push.command());
    write_script(&team.origin().join("hooks/post-receive"), &hook);
    server.install(desk, "").await;
    desk.add_repository(&["--land", "pr"]).await;
    let ids = submit(&team, &["cart"]).await;
    push.arm();
    team.approve(&ids[0]).await;
    push.caught().await;
    desk.nexus(&["task", "cancel", &ids[0], "no longer needed"]).await;
    push.release();
    assert_has(&desk.nexus(&["inbox"]).await, "git push origin --delete nexus/task-1");
    desk.git(&["push", "origin", "--delete", "nexus/task-1"]).await;
}
