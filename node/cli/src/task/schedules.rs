//! `nexus task list --scheduled`.

use nexus_contract::board::{Board, BoardInput, BoardOutput};
use nexus_contract::tasks::Task;
use nexus_node_format::schedules::{next_times, obstacle};

use crate::out::Out;
use crate::person::CallerArgs;
use crate::{Exit, Failure};

pub(super) async fn list(caller: &CallerArgs, out: &mut Out) -> Result<Exit, Failure> {
    let input = BoardInput { scheduled: Some(true), ..BoardInput::default() };
    caller.call::<Board>(&input, out, table).await
}

fn table(found: BoardOutput, out: &mut Out) {
    if found.tasks.is_empty() {
        out.line("No schedules.");
        return out.hint("add one with `nexus task add TITLE --every \"mon-fri 9:00\"`");
    }
    let rows = found.tasks.into_iter().filter_map(row).collect();
    out.table(&["ID", "TASK", "EVERY", "TIME ZONE", "LAST TASK", "NEXT"], rows);
}

fn row(task: Task) -> Option<Vec<String>> {
    let title = task.display_title();
    let schedule = task.schedule?;
    let next = obstacle(&schedule).or_else(|| next_times(&schedule).into_iter().next());
    let last = schedule.last_task.unwrap_or_default();
    Some(vec![task.id, title, schedule.every, schedule.time_zone, last, next.unwrap_or_default()])
}
