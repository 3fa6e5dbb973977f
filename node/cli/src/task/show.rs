//! Prints the board and its tasks.

use nexus_contract::board::{BoardOutput, Stage};
use nexus_contract::tasks::Task;
use nexus_node_format::time::{local_text, local_times};

use crate::out::Out;

pub(super) fn board(found: BoardOutput, out: &mut Out) {
    if found.tasks.is_empty() {
        return out.line("the board is empty: nexus task add TITLE --accept CRITERION");
    }
    out.table(
        &["ID", "STAGE", "TASK", "OWNER", "TOKENS", "NOTE"],
        found.tasks.into_iter().map(row).collect(),
    );
    if found.more {
        out.note("there are more: nexus call list_tasks");
    }
}

fn row(task: Task) -> Vec<String> {
    let work = task.board.unwrap_or_default();
    let after =
        (work.stage == Stage::Waiting).then(|| format!("after {}", work.depends_on.join(", ")));
    let asked = work.approver.filter(|_| work.stage == Stage::Review);
    let note = work.trouble.or(after).or(asked.map(|who| format!("for {}", who.name)));
    let started = work.started_on.map(|machine| format!("an agent on {machine}"));
    let cells = [
        task.title,
        started.or(work.owner.map(|who| who.name)),
        work.tokens.map(|it| it.to_string()),
        note,
    ];
    [task.id, work.stage.words().to_owned()]
        .into_iter()
        .chain(cells.map(Option::unwrap_or_default))
        .collect()
}

pub(super) fn task(found: BoardOutput, out: &mut Out) {
    let Some(task) = found.task else { return };
    let (work, evidence) = (task.board.unwrap_or_default(), found.evidence.unwrap_or_default());
    out.line(&task.title.unwrap_or_default());
    out.line(&local_times(&found.message));
    let steps = found.steps.iter().map(|step| {
        let colon = if step.text.is_empty() { "" } else { ": " };
        format!("{}  {} {}{colon}{}\n", local_text(&step.at), step.by.name, step.did, step.text)
    });
    let cost = work.tokens.map(|tokens| format!("{tokens} tokens, {} s", work.seconds));
    let parts = [
        ("Details", task.text.unwrap_or_default()),
        ("Accepted when", work.criteria.join("\n")),
        ("Output", evidence.output),
        ("Files", evidence.files.join("\n")),
        ("Diff", evidence.diff),
        ("Steps", steps.collect()),
        ("Cost", cost.unwrap_or_default()),
        ("Reason", work.reason.unwrap_or_default()),
    ];
    for (title, text) in parts.iter().filter(|(_, text)| !text.is_empty()) {
        out.line(&format!("\n{title}:"));
        text.lines().for_each(|line| out.line(&format!("  {line}")));
    }
}

pub(super) fn diff(found: BoardOutput, out: &mut Out) {
    match found.evidence.filter(|evidence| !evidence.diff.is_empty()) {
        Some(evidence) => out.contents(&evidence.diff),
        None => {
            out.warning("it has no diff, or one too long to keep; leave --diff out to see more");
        }
    }
}
