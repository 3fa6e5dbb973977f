//! Compares the tasks with the forge and with git.

use std::collections::BTreeSet;

use nexus_tests::process::text;
use nexus_tests::repos::Task;

use super::colleague::Colleague;
use crate::repos::pull_requests::{number, wait_for_alerts};

/// Returns the tasks that are unfinished, or do not yet agree with the forge, as an error.
pub(super) async fn is_settled(
    colleague: &Colleague<'_>,
    tasks: &[(String, Task)],
) -> Result<(), String> {
    let mut unsettled = Vec::new();
    for (id, task) in tasks {
        if !agrees(colleague, task).await {
            colleague.team.watch(id);
            unsettled.push(format!("task {id} is {}: {}", task.stage(), task.code()));
        }
    }
    if unsettled.is_empty() { Ok(()) } else { Err(unsettled.join("\n")) }
}

async fn agrees(colleague: &Colleague<'_>, task: &Task) -> bool {
    // Only a follow-up task ends without a pull request.
    if task.code()["pull_request"].is_null() {
        return matches!(task.stage(), "done" | "cancelled");
    }

    let pull = colleague.forge.get(&format!("pulls/{}", number(task))).await;
    let state = (task.stage(), task.code()["pull_request_state"].as_str().unwrap());
    let is_merged = state == ("done", "merged") && task.code()["landed"].is_string();
    let is_closed = state == ("escalated", "closed");
    match colleague.landed.get(&number(task)) {
        _ if pull["state"] == "open" => false,
        _ if pull["merged"] == true => is_merged,
        Some(tip) if pull["head"]["sha"] == *tip => is_merged,
        // nexus has pushed while the bot was at work.
        Some(_) => is_merged || is_closed,
        None => is_closed,
    }
}

/// Checks that git has exactly the merged work, and that nothing was posted twice.
pub(super) async fn check(colleague: &Colleague<'_>, tasks: &[(String, Task)]) {
    let machine = colleague.machine();
    machine.git(&["fetch", "origin", "main"]).await;
    let files = machine.git(&["ls-tree", "--name-only", "FETCH_HEAD"]).await;
    let files = BTreeSet::from_iter(files.lines());
    let mut proposed = 0;
    for (id, task) in tasks.iter().filter(|(_, task)| task.code()["pull_request"].is_string()) {
        let pull = number(task);
        let has_landed = task.stage() == "done" || colleague.landed.contains_key(&pull);
        let notes = colleague.pushed.iter().filter(|(number, _)| *number == pull);
        let is_follow_up = text(&task.0["task"]["title"]).starts_with("Follow up");
        let item = (!is_follow_up).then(|| format!("item-{id}"));
        for file in notes.map(|(_, file)| file).chain(&item) {
            assert_eq!(files.contains(file.as_str()), has_landed, "{file} of task {id}: {task}");
        }

        let comments = colleague.forge.comments(pull).await.concat();
        let markers = comments.iter().filter_map(|it| Some(it.split_once("<!-- nexus:")?.1));
        let markers = Vec::from_iter(markers);
        assert_eq!(BTreeSet::from_iter(&markers).len(), markers.len(), "{comments:?}");
        proposed += 1;
    }

    assert_eq!(colleague.forge.pulls("all").await.len(), proposed);
    wait_for_alerts(colleague.team, &[]).await;
}
