//! To-dos through the real queue of actions. One that was reported as queued or added exists
//! exactly once, and those of one machine are in their order.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use nexus_domain::command::TaskCommand;
use nexus_domain::{Command, NodeId, TaskId, tasks};
use nexus_node_core::{Call, posting};
use nexus_rt::lock;

use super::host::{Host, call_from};
use crate::workload::{Node, Violation, Workload};

/// The maximum number of to-dos of one machine.
const ACTIONS_MAX: usize = 60;

/// The workload of queued actions. Clones share the same records.
#[derive(Clone, Default)]
pub(crate) struct QueuedActions(Arc<Mutex<Records>>);

#[derive(Default)]
struct Records {
    people: BTreeMap<NodeId, Person>,
    is_winding_down: bool,
}

/// The person at one machine.
#[derive(Default)]
struct Person {
    /// The answers to the calls, oldest first.
    answers: Vec<Answer>,
    is_calling: bool,
    /// The number of actions that wait, and the titles of those that have reached the Inbox.
    waiting: usize,
    refused: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Answer {
    Added,
    Queued,
    /// The call has failed, or the node has died during it.
    Unknown,
}

impl Workload for QueuedActions {
    fn boot(&self, node: &Node, seed: u64) {
        let host = Host::new(node, seed);
        self.record_queue(&host, |person| person.is_calling = false);
        host.spawn("actions", posting::send_actions(host.context.clone(), node.jobs.token()));
        host.spawn("action outcomes", self.clone().follow_queue(host.clone()));
        host.spawn("person", self.clone().add_to_dos(host.clone()));
    }

    fn check(&self, _node: &Node) -> Result<(), Violation> {
        // Nothing deletes a to-do, so `verify` finds every violation.
        Ok(())
    }

    fn wind_down(&self) {
        lock(&self.0).is_winding_down = true;
    }

    fn unfinished(&self, nodes: &[Node]) -> Option<String> {
        let records = lock(&self.0);
        let is_busy = |node: &&Node| {
            let person = records.people.get(&node.cluster.node());
            person.is_some_and(|person| person.is_calling || person.waiting > 0)
        };
        nodes.iter().find(is_busy).map(|node| format!("actions wait on {}", node.name))
    }

    fn verify(&self, nodes: &[Node]) -> Result<(), Violation> {
        let Some(first) = nodes.first() else { return Ok(()) };
        let page = first.cluster.read_local(|view| tasks::list(view, None, None, usize::MAX))?;
        assert!(!page.more, "the to-dos fit into one page");
        let mut found = BTreeMap::<String, Vec<TaskId>>::new();
        for task in page.tasks {
            found.entry(task.title.unwrap_or_default()).or_default().push(task.id);
        }
        lock(&self.0).people.iter().try_for_each(|(id, person)| {
            // The queue of a lost or removed machine is gone with it.
            person.verify(*id, nodes.iter().any(|node| node.cluster.node() == *id), &found)
        })
    }
}

impl QueuedActions {
    async fn add_to_dos(self, host: Host) {
        let by = format!("person:user{}", host.id());
        loop {
            host.pause(if host.chance(30) { 1..20 } else { 1_000..9_000 }).await;
            let Some(number) = self.begin_call(&host) else { return };
            let text = title(host.id(), number);
            let command = Command::Task(TaskCommand::Create {
                source_meeting: None,
                metadata: None,
                ttl: None,
                title: Some(text.clone()),
                text: None,
            });
            let call = Call { request_id: Some(&text), may_queue: true, ..call_from(&by) };
            let answer = match Box::pin(host.context.propose(&call, command)).await {
                Ok(_) => Answer::Added,
                Err(_) if host.context.actions.find(&by, &text).is_some() => {
                    host.node.trace.count("actions queued");
                    Answer::Queued
                }
                Err(_) => Answer::Unknown,
            };
            host.node.trace.event(format_args!("{text}: {answer:?}"));
            self.record_queue(&host, |person| {
                person.answers[number] = answer;
                person.is_calling = false;
            });
        }
    }

    /// Returns the number of the next to-do, unless there are enough.
    fn begin_call(&self, host: &Host) -> Option<usize> {
        let mut records = lock(&self.0);
        let is_winding_down = records.is_winding_down;
        let person = records.people.entry(host.id()).or_default();
        (!is_winding_down && person.answers.len() < ACTIONS_MAX).then(|| {
            person.is_calling = true;
            person.answers.push(Answer::Unknown);
            person.answers.len() - 1
        })
    }

    async fn follow_queue(self, host: Host) {
        let mut changes = host.context.actions.changes();
        loop {
            self.record_queue(&host, |_| {});
            if changes.changed().await.is_err() {
                return;
            }
        }
    }

    fn record_queue(&self, host: &Host, change: impl FnOnce(&mut Person)) {
        let (refused, waiting): (Vec<_>, Vec<_>) =
            host.context.actions.list().into_iter().partition(|it| it.refusal.is_some());
        let mut records = lock(&self.0);
        let person = records.people.entry(host.id()).or_default();
        person.waiting = waiting.len();
        // Only a sleep of many hours may leave an attempt in doubt.
        let in_doubt = refused.into_iter().filter(|it| format!("{it:?}").contains("12 hours"));
        person.refused = in_doubt.map(|action| action.text).collect();
        change(person);
    }
}

impl Person {
    fn verify(
        &self,
        node: NodeId,
        has_queue: bool,
        found: &BTreeMap<String, Vec<TaskId>>,
    ) -> Result<(), Violation> {
        let mut previous = None;
        for (number, answer) in self.answers.iter().enumerate() {
            let title = title(node, number);
            let ids = found.get(&title).map(Vec::as_slice).unwrap_or_default();
            let violation = |invariant| {
                Err(Violation::new(invariant, format!("{title}, {answer:?}, exists as {ids:?}")))
            };
            let is_promised = *answer == Answer::Added
                || (*answer == Answer::Queued && has_queue && !self.refused.contains(&title));
            if ids.len() > 1 {
                return violation("an action applies at most once");
            } else if !is_promised {
                continue;
            } else if ids.is_empty() {
                return violation("a queued action applies");
            } else if ids.first() < previous {
                return violation("actions apply in their order");
            }
            previous = ids.first();
        }
        Ok(())
    }
}

fn title(node: NodeId, number: usize) -> String {
    format!("to-do-{node}-{number}")
}
