//! The folders of `nexus task offer` that exist on this machine.

use std::collections::BTreeSet;
use std::path::PathBuf;

use nexus_agents::worktrees;
use nexus_contract::board::Stage;
use nexus_contract::tasks::Task;
use nexus_contract::workers::{PATH_WORKERS, WorkerList};

use crate::LocalArgs;

/// Returns the project of the offered clone that contains the current folder.
pub(super) async fn current_project(local: &LocalArgs) -> Option<String> {
    let offered = Some(folders(local).await?).filter(|all| !all.is_empty())?;
    let root = worktrees::repository(&std::env::current_dir().ok()?).ok()??;
    Some(offered.get(&root)?.file_name()?.to_string_lossy().into_owned())
}

/// Returns a line for each branch with work that a finished task's review did not include. Only the
/// worker's clone has such a branch.
pub(super) async fn abandoned_work(local: &LocalArgs, task: &Task) -> String {
    let mut lines = String::new();
    if task.stage() != Stage::Done || task.board.is_none() {
        return lines;
    }
    let pattern = format!("nexus/task-{}-*", task.id);
    for folder in folders(local).await.unwrap_or_default() {
        for branch in worktrees::abandoned_branches(&folder, &pattern).unwrap_or_default() {
            lines += &format!("{branch} in {}\n", folder.display());
        }
    }
    lines
}

async fn folders(local: &LocalArgs) -> Option<BTreeSet<PathBuf>> {
    let list: WorkerList = local.node().ok()?.get(PATH_WORKERS).await.ok()?;
    let offers = list.machines.into_iter().flat_map(|machine| machine.offers);
    Some(offers.map(|offer| PathBuf::from(offer.folder)).filter(|it| it.is_dir()).collect())
}
