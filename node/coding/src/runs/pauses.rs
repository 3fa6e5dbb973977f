//! Pauses the runs of prompts while the work of their senders is paused.
//!
//! The runs of tasks, meetings and mentions are stopped by the jobs that have started them.

use std::sync::Arc;

use nexus_agents::runs::Runs;
use nexus_contract::agents::{Purpose, Run};
use nexus_domain::pauses::Work;
use nexus_domain::{Event, Fault, NodeId, Read};
use nexus_node_repos::wait_for_event;
use nexus_raft::Cluster;
use nexus_rt::{CancellationToken, boxed};

use super::control::{RunControl, work_of};
use crate::components::Components;
use crate::purposes;

/// The job that pauses and continues this machine's runs.
#[derive(Debug)]
pub struct RunPauses {
    cluster: Cluster,
    runs: Runs,
    control: Arc<RunControl>,
}

impl RunPauses {
    pub(crate) fn new(components: &Components, control: &Arc<RunControl>) -> Arc<Self> {
        Arc::new(Self {
            cluster: components.context.cluster.clone(),
            runs: components.runs.clone(),
            control: Arc::clone(control),
        })
    }

    /// Follows the pauses in the log until the node stops.
    #[boxed]
    pub async fn run(self: Arc<Self>, stopping: CancellationToken) {
        let follow = async {
            let mut hints = self.cluster.background_hints();
            loop {
                self.apply().await;
                // A machine's new owner may have paused their work.
                let is_relevant = |it: &Event| matches!(it, Event::Pause | Event::Members { .. });
                wait_for_event(&mut hints, is_relevant).await;
            }
        };
        stopping.run_until_cancelled(follow).await;
    }

    async fn apply(&self) {
        let own = self.cluster.node();
        for run in self.control.list_after_submissions().await {
            let is_paused = self.cluster.read_local(|view| {
                pausable_work(view, &run, own)?.map_or(Ok(false), |work| work.is_paused(view))
            });
            if let Ok(is_paused) = is_paused {
                self.runs.set_paused(&run.id, is_paused);
            }
        }
    }
}

/// Returns the work that a run on a machine belongs to, if it is the unfinished run of a prompt.
pub(crate) fn pausable_work<'a>(
    state: &dyn Read,
    run: &'a Run,
    machine: NodeId,
) -> Result<Option<Work<'a>>, Fault> {
    if run.ended_at.is_some() || purposes::of(run) != Purpose::Prompt {
        return Ok(None);
    }
    work_of(state, &run.by, run.from_node.map_or(machine, NodeId)).map(Some)
}
