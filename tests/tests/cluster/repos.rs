//! Tasks of a replicated repository, from `nexus task add` to `git pull`, on three machines. The
//! agent is a script: see `tests/clients/task_agent.sh`.
#![cfg(target_os = "linux")]

mod action_requests;
mod approvals;
mod authorship;
mod bases;
mod batches;
mod branch_updates;
mod busy_day;
mod checks;
mod colleagues;
mod consent_gate;
mod copies;
mod costs;
mod endings;
mod failover;
mod faults;
mod forge;
mod forge_verdicts;
mod full_disk;
mod github;
mod gitlab;
mod inbox_pass;
mod land_modes;
mod landing;
mod long_run;
mod long_texts;
mod machine_faults;
mod merger;
mod merges;
mod ordinary_day;
mod outcomes;
mod pause;
mod placement;
mod plans;
mod previews;
mod profiles;
mod pull_requests;
mod sandbox;
mod sessions;
mod shared_origin;
mod transfers;
mod trap;
mod travel;
mod waiting;
mod workspaces;

use nexus_tests::process::text;
use nexus_tests::repos::{Link, Machine, Task, Team, TeamSetup};

/// Positions in `Team::machines`. The desk leads at the start.
const DESK: usize = 0;
const LAP: usize = 1;
const MINI: usize = 2;

/// The script of a task that only adds a file.
const ADD_CART: &str = "echo cart > cart.txt";

/// Starts a team whose machines have clones of a project, but have not added it.
async fn team_with_clones(files: &[(&str, &str)]) -> Team {
    let team = TeamSetup::new(Link::Loopback).start().await;
    team.create_project(files).await;
    team
}

/// Returns the head of the cluster's branch.
async fn head(team: &Team) -> String {
    text(&team.available().repository().await["head"])
}

/// Returns the number of commits with this subject in a clone's history.
async fn count_commits(machine: &Machine, subject: &str) -> usize {
    machine.git(&["log", "--format=%s"]).await.lines().filter(|line| *line == subject).count()
}

/// Asserts that nothing counted as the agent's failure, and that no person was asked.
#[track_caller]
pub(crate) fn assert_no_failure(task: &Task) {
    for did in ["released", "escalated"] {
        assert!(task.steps(did).is_empty(), "{did}: {:?}", task.steps(did));
    }
}

#[track_caller]
fn assert_has(whole: &str, part: &str) {
    assert!(whole.contains(part), "{part:?} is not in {whole}");
}
