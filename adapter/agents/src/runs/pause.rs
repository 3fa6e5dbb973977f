//! Pauses a run: ends its agent's turn, and later continues the session in the same run.
//!
//! Suspending the processes would not do. Their connections to the model would time out, and an
//! agent in a shared server has no process of its own.

use std::convert::Infallible;

use nexus_rt::{CancellationToken, lock};
use tokio::sync::{mpsc, watch};

use super::record::Outcome;
use super::table::Task;
use super::{INPUTS_MAX, PriorSession, Runs, Shared, attempt};

/// The step that a paused run shows.
const PAUSED: &str = "paused until its sender runs `nexus resume`";
/// The start of the prompt after a pause. The request follows, because the agent may have been
/// stopped before it had saved that.
const CONTINUE: &str = "Your work on the request below was paused, and is now resumed. Continue \
                        where you stopped. A command may have been interrupted, so check its \
                        effects before you repeat it.";

impl Runs {
    /// Pauses or continues an active or queued run.
    pub fn set_paused(&self, run: &str, is_paused: bool) {
        if let Some(wanted) = lock(&self.0.table).pause_switch(run) {
            wanted.send_replace(is_paused);
        }
    }
}

/// Runs a task to its end, with an interruption for each pause.
pub(super) async fn run(shared: &Shared, mut task: Task) -> Outcome {
    let stop = task.stop.clone();
    let run = task.run.clone();
    let request = task.request.text.clone();
    let mut paused = task.paused.subscribe();
    loop {
        if stop.run_until_cancelled(wait_for_resume(shared, &run, &mut paused)).await.is_none() {
            shared.change(&run, |record| record.run.paused = false);
            return Outcome::Stopped;
        }

        // The last turn has closed its queue, so that no message could join it during the pause.
        if task.inputs.0.is_closed() {
            task.inputs = mpsc::channel(INPUTS_MAX);
            lock(&shared.table).set_inputs(&run, task.inputs.0.clone());
        }

        let turn = stop.child_token();
        task.stop = turn.clone();
        let events_before = lock(&shared.table).record(&run).map_or(0, |record| record.run.seq);
        let outcome = tokio::select! {
            biased;
            never = interrupt_at_pause(shared, &run, &mut paused, &turn) => match never {},
            outcome = Box::pin(attempt::run(shared, &mut task)) => outcome,
        };
        // An agent that fails because of the interrupt is continued too.
        if outcome == Outcome::Done || stop.is_cancelled() || !turn.is_cancelled() {
            return outcome;
        }
        prepare_next_turn(shared, &mut task, &request, events_before);
    }
}

async fn wait_for_resume(shared: &Shared, run: &str, paused: &mut watch::Receiver<bool>) {
    if !*paused.borrow() {
        return;
    }
    shared.change(run, |record| {
        record.run.paused = true;
        record.note(PAUSED.to_owned());
    });
    shared.notify_change();

    // The task has a sender, and outlives this call.
    paused.wait_for(|is_paused| !is_paused).await.ok();
    shared.change(run, |record| record.run.paused = false);
    shared.notify_change();
}

async fn interrupt_at_pause(
    shared: &Shared,
    run: &str,
    paused: &mut watch::Receiver<bool>,
    turn: &CancellationToken,
) -> Infallible {
    paused.wait_for(|is_paused| *is_paused).await.ok();
    // An agent that has finished its turn only has to exit.
    if lock(&shared.table).record(run).is_some_and(|record| !record.is_finished) {
        turn.cancel();
    }
    std::future::pending().await
}

/// Makes a task continue its session, or start again if its agent had not opened one.
fn prepare_next_turn(shared: &Shared, task: &mut Task, request: &str, events_before: u64) {
    task.request.remark = None;
    let mut table = lock(&shared.table);
    let Some(record) = table.record_mut(&task.run) else { return };
    record.is_finished = false;
    let run = &record.run;
    if run.seq == events_before || run.session_id.is_empty() {
        return;
    }
    task.request.text = format!("{CONTINUE}\n\n{request}");
    task.request.session_id = Some(run.session_id.clone());
    task.request.fork_of = None;
    task.request.prior = Some(PriorSession {
        folder: Some(task.folder.clone()),
        resumable: !run.cannot_resume,
        is_in_turn: false,
        ..task.request.prior.take().unwrap_or_default()
    });
}
