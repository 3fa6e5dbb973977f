//! Real agents plan in a sandbox, where they can read the project but not change it.

use nexus_tests::command::Running;
use nexus_tests::process::TIMEOUT;
use nexus_tests::repos::NAMES;
use nexus_tests::wait;
use serde_json::json;

use super::{DESK, LAP, RealTeam};
use crate::agents::terminal_client::Program;

const PROGRAMS: [Program; 3] = [Program::Claude, Program::CodexWithApprovals, Program::Claude];

#[tokio::test(flavor = "multi_thread")]
async fn planning_agents_stay_read_only_and_correct_their_plans() {
    let script = |program: Program| {
        let write = program.shell("touch written.txt");
        json!([
            program.shell("cat prices.txt"),
            write,
            {"text": r#"{"subtasks": [{"title": "Add coupons", "repository": "nowhere"}]}"#},
            {"text": "One step.\n```json\n{\"subtasks\": [{\"title\": \"Add coupons\"},]}\n```"},
            write,
            {"text": "I can only read."},
        ])
    };
    let started = Box::pin(RealTeam::without_project(PROGRAMS, |_| PROGRAMS.map(script))).await;
    let Some(real) = started else { return };
    let team = &real.team;
    team.create_project(&[("ops/test", ""), ("prices.txt", "seven euros")]).await;
    for at in [DESK, LAP] {
        real.add_worker(at, &[]).await;
        let id = team.add_plain_task("Support coupons", &["--plan", "--on", NAMES[at]]).await;
        let parent = team.wait_for_stage(&id, "review").await;
        assert_eq!(parent.0["task"]["plan"]["proposed"][0]["title"], "Add coupons", "{parent}");
        real.first_input(at, "seven euros");
        real.first_input(at, "nexus rejected your plan");

        let machine = &team.machines[at];
        let open = machine.command(&["task", "open", &id, "--session"]);
        let _sent = Running::with_stdin(open, b"Just do it.\n").wait(TIMEOUT).await.success();
        wait::until("the end of the person's turn", TIMEOUT, async || {
            let requests = real.models[at].requests();
            let has_ended = requests.iter().any(|it| it["answer"]["text"] == "I can only read.");
            if has_ended { Ok(()) } else { Err(format!("{} requests", requests.len())) }
        })
        .await;
        assert!(!machine.workspace(&id).unwrap().join("written.txt").exists());
        assert_eq!(team.task(&id).await.stage(), "review");
    }
}
