//! Six tasks reach `main` by approval alone: a chain across three machines with a 5 MB file in it,
//! two that conflict, and one whose agent claims success while the check fails.

use std::process::Command;

use nexus_tests::command;
use nexus_tests::process::text;
use nexus_tests::repos::{NAMES, Task};
use serde_json::{Value, json};

use super::{CHECK, DESK, LAP, MINI, RealTeam};
use crate::agents::terminal_client::{Program, step};

const PROGRAMS: [Program; 3] = [Program::Claude, Program::CodexWithServer, Program::Claude];
/// The title, machine and dependency of each task, in the order of their ids.
const TASKS: [(&str, usize, Option<&str>); 6] = [
    ("Start the chain", DESK, None),
    ("Add the data", LAP, Some("1")),
    ("Verify the data", MINI, Some("2")),
    ("Call it fast", DESK, None),
    ("Call it safe", LAP, None),
    ("Report the end of the tests", MINI, None),
];
const LARGE_BYTES: usize = 5_000_000;
/// The answer of the agent that has broken the check.
const FALSE_CLAIM: &str = "All tests pass.";
/// The check's output about that.
const SYNTAX_ERROR: &str = "unexpected end of file";

/// Returns each machine's turns, in the order in which the test's approvals start them.
fn scripts() -> [Value; 3] {
    let turn = |at: usize, prompt: &str, command: &str, answer: &str| {
        [step(PROGRAMS[at].shell(command), json!({"after": prompt})), json!({"text": answer})]
    };
    let resolve = "sed -i '/^<<<<<<< /,/^>>>>>>> /c # Fast and safe' README.md";
    let add_data = format!(
        "head -c {LARGE_BYTES} /dev/urandom > data.bin && cksum data.bin > data.sum && \
         echo two >> chain.txt"
    );
    let verify_data = "cksum data.bin | cmp - data.sum && echo three >> chain.txt";
    let desk = [
        turn(DESK, "Task 1: ", "echo one >> chain.txt", "The chain has begun."),
        turn(DESK, "Task 4: ", "sed -i '1c # Fast' README.md", "It is fast."),
    ];
    let lap = [
        turn(LAP, "Task 5: ", "sed -i '1c # Safe' README.md", "It is safe."),
        turn(LAP, "Task 5: .*These files conflict.*README.md", resolve, "It is both."),
        turn(LAP, "Task 2: ", &add_data, "The data is there."),
    ];
    let mini = [
        turn(MINI, "Task 6: ", "echo 'if true; then echo finished' >> ops/test", FALSE_CLAIM),
        turn(MINI, &format!("Task 6: .*{SYNTAX_ERROR}"), "echo fi >> ops/test", "It is fixed."),
        turn(MINI, "Task 3: ", verify_data, "The data is intact."),
    ];
    [json!(desk.concat()), json!(lap.concat()), json!(mini.concat())]
}

/// Approves a task with this answer, waits until it has landed, and returns it as it was reviewed.
async fn land(real: &RealTeam, id: &str, answer: &str) -> Task {
    let reviewed = real.wait_for_review(id, answer).await;
    let approve = ["task", "approve", id, "--commit", &reviewed.commit(), "--wait"];
    real.team.machines[DESK].nexus(&approve).await;
    reviewed
}

/// Lands both changes of the README's first line. The second one has to go back to its agent.
async fn land_conflicting_tasks(real: &RealTeam) -> [Task; 2] {
    real.wait_for_review("5", "It is safe.").await;
    let fast = land(real, "4", "It is fast.").await;
    assert_eq!(fast.code()["overlaps"], json!([{"task": "5", "files": ["README.md"]}]));
    let returned = real.team.machines[DESK].try_nexus(&["task", "approve", "5", "--wait"]).await;
    assert!(returned.code() == 1 && returned.stderr.contains("README.md"), "{returned}");
    let both = land(real, "5", "It is both.").await;
    assert_eq!(both.steps("conflicted").len(), 1, "{both}");
    let input = real.first_input(LAP, "These files conflict");
    assert!(input.contains("It is safe."), "the conflict went to another session: {input}");
    [fast, both]
}

/// Lands the task whose first result fails the check, and is never shown to a reviewer.
async fn land_after_false_claim(real: &RealTeam) -> Task {
    let fixed = land(real, "6", "It is fixed.").await;
    let counts = ["check failed", "handed in"].map(|did| fixed.steps(did).len());
    assert_eq!(counts, [1, 1], "{}", fixed.0["steps"]);
    let input = real.first_input(MINI, SYNTAX_ERROR);
    assert!(input.contains(FALSE_CLAIM), "the failure went to another session: {input}");
    fixed
}

/// Pulls on the third machine, and checks that the tree is green and has each task exactly once.
async fn assert_all_landed(real: &RealTeam, start: &str, reviewed: &[Task]) {
    let mini = &real.team.machines[MINI];
    mini.pull().await;
    let mut check = Command::new("sh");
    check.args(["-c", CHECK]).current_dir(mini.clone_folder());
    let _passed = command::run(check).await.success();
    assert_eq!(mini.read("chain.txt").as_deref(), Some("one\ntwo\nthree\n"));
    assert_eq!(std::fs::read(mini.clone_folder().join("data.bin")).unwrap().len(), LARGE_BYTES);
    assert_eq!(mini.read("README.md").unwrap().lines().next(), Some("# Fast and safe"));
    assert!(mini.read("ops/test").unwrap().ends_with("\nif true; then echo finished\nfi\n"));

    let range = format!("{start}..HEAD");
    let log = mini.git(&["log", "--format=%H %an: %s", &range]).await;
    let mut landed: Vec<&str> = log.lines().collect();
    let mut expected = Vec::new();
    for (id, (task, (title, at, _))) in (1_u32..).zip(reviewed.iter().zip(TASKS)) {
        let commit = text(&real.team.task(&id.to_string()).await.code()["landed"]);
        mini.fetch(&format!("task/{id}")).await;
        let change = mini.changed_lines(&text(&task.code()["base"]), &task.commit()).await;
        assert_eq!(mini.changed_lines(&format!("{commit}^"), &commit).await, change);
        expected.push(format!("{commit} Owner of {}: {title}", NAMES[at]));
    }
    landed.sort_unstable();
    expected.sort_unstable();
    assert_eq!(landed, expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn six_tasks_reach_main_by_approval_alone() {
    let Some(real) = Box::pin(RealTeam::with_history(PROGRAMS, |_| scripts())).await else {
        return;
    };
    let desk = &real.team.machines[DESK];
    let start = desk.git(&["rev-parse", "HEAD"]).await;
    for at in [DESK, LAP, MINI] {
        real.add_worker(at, &["--full"]).await;
    }
    for (title, at, dependency) in TASKS {
        let mut options = vec!["--on", NAMES[at]];
        options.extend(dependency.into_iter().flat_map(|id| ["--after", id]));
        real.team.add_plain_task(title, &options).await;
    }
    real.wait_for_review("1", "The chain has begun.").await;
    let [fast, safe] = Box::pin(land_conflicting_tasks(&real)).await;
    let fixed = Box::pin(land_after_false_claim(&real)).await;
    let first = land(&real, "1", "The chain has begun.").await;
    let second = land(&real, "2", "The data is there.").await;
    let diff = desk.nexus(&["task", "show", "2", "--diff"]).await;
    assert!(diff.len() > LARGE_BYTES && diff.contains("\n+two\n"), "{diff:.1000}");
    let third = land(&real, "3", "The data is intact.").await;

    let reviewed = [first, second, third, fast, safe, fixed];
    Box::pin(assert_all_landed(&real, &start, &reviewed)).await;
    for owner in &real.team.machines[..MINI] {
        assert_eq!(owner.git(&["rev-parse", "HEAD"]).await, start, "on {}", owner.name());
        assert_eq!(owner.git(&["status", "--porcelain"]).await, "", "on {}", owner.name());
    }
}
