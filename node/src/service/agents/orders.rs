//! Who has ordered which run, and where: for runs here, and for those ordered from here.

use std::collections::VecDeque;
use std::sync::Arc;

use nexus_contract::agents::Run;
use nexus_contract::coding::{Access, CodingError, Reason, SendRequest};
use nexus_domain::NodeId;

use super::{Agents, Asker};

/// How many orders are remembered of either kind: more than can work and wait on a machine.
const ORDERS_MAX: usize = 200;
/// How many runs a conversation may have on a machine, so that there is room for people.
const OF_AGENT_MAX: usize = 2;

/// An order that this machine has taken.
#[derive(Debug)]
pub(super) struct Begun {
    order: String,
    run: String,
    /// From where it came.
    node: NodeId,
    by: String,
}

/// A run that was ordered from here on another machine.
#[derive(Debug, Clone)]
pub(super) struct Sent {
    pub(super) run: String,
    pub(super) machine: String,
    pub(super) by: String,
}

impl Agents {
    /// Begins the run of an order, unless the same order has come before.
    pub(super) async fn take_order(
        self: &Arc<Self>,
        asker: Asker<'_>,
        id: String,
        order: SendRequest,
    ) -> Result<Run, CodingError> {
        // One at a time, so that an order that comes again finds its run.
        let mut begun = self.begun.lock().await;
        self.door.check(asker, Access::Steer)?;
        let known = begun.iter().find(|known| known.order == id && known.by == asker.by);
        if let Some(run) = known.and_then(|known| self.runs.get(&known.run)) {
            return Ok(run);
        }
        let is_own = |run: &&Run| run.by == asker.by && run.ended_at.is_none();
        if !asker.is_person()
            && self.runs.list(ORDERS_MAX).iter().filter(is_own).count() >= OF_AGENT_MAX
        {
            let text = format!("you have {OF_AGENT_MAX} runs there: wait for one, or stop it");
            return Err(CodingError::new(Reason::Busy, text));
        }
        let run = self.send(asker, order).await?;
        begun.retain(|known| self.runs.get(&known.run).is_some());
        let (node, by) = (asker.node, asker.by.to_owned());
        remember(&mut begun, Begun { order: id, run: run.id.clone(), node, by });
        Ok(run)
    }

    /// Stops the runs of those who may not steer here any more.
    pub(super) async fn stop_forbidden(&self) {
        let begun = self.begun.lock().await;
        for Begun { run, node, by, .. } in begun.iter() {
            if self.door.check(Asker { node: *node, by, insists: false }, Access::Steer).is_err() {
                self.runs.stop(run);
            }
        }
    }

    /// Notes a run on another machine: its id is enough here from now on.
    pub(super) fn note_sent(&self, sent: Sent) {
        self.sent.send_modify(|all| remember(all, sent));
    }

    /// Returns the machine of a run that was ordered from here.
    pub(super) fn sent_to(&self, run: &str) -> Option<String> {
        self.sent.borrow().iter().find(|sent| sent.run == run).map(|sent| sent.machine.clone())
    }
}

fn remember<T>(all: &mut VecDeque<T>, new: T) {
    all.push_front(new);
    all.truncate(ORDERS_MAX);
}
