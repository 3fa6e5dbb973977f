//! Follows a person's Inbox, and sends its new items to one target.
//!
//! Every node has a channel for every webhook, because the Inbox differs between machines. A
//! machine sends its own approvals and access requests, and the webhook's sender
//! ([`notifications::sender`]) sends the items that all machines have.

use std::collections::BTreeSet;
use std::time::Duration;

use nexus_contract::ApiError;
use nexus_contract::decisions::State;
use nexus_contract::inbox::{Item, ItemKind};
use nexus_domain::command::NotificationCommand;
use nexus_domain::command::agents::Level;
use nexus_domain::notifications::{self, Deliveries, Marks};
use nexus_domain::{Event, Fault, NodeId, Read, agents, consent, decisions};
use nexus_node_core::errors;
use nexus_node_format::inbox::{Subject, entries};
use nexus_node_format::time;
use nexus_node_repos::wait_for_event;
use nexus_node_tools::inbox::{Inbox, approval_key};
use nexus_node_tools::people::Detail;
use nexus_raft::ProposeError;
use tokio::time::{Instant, sleep, sleep_until};

use crate::attempt::Failure;
use crate::notice::{Notice, Style};
use crate::notifier::Notifier;
use crate::schedule::{Next, Schedule};
use crate::targets::{Target, TargetId};

/// The minimum interval between two loads of the Inbox that changes cause.
const LOAD_INTERVAL: Duration = Duration::from_millis(250);
/// The interval between checks of what changes without an event: a claim, an access request, or the
/// quorum.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// The number of attempts to record a result, which together outlast the claim.
const RECORD_ATTEMPTS_MAX: u32 = 30;

/// The job of one target.
#[derive(Debug)]
pub(crate) struct Channel<'a> {
    notifier: &'a Notifier,
    id: TargetId,
    person: &'a str,
    schedule: Schedule,
    /// The cluster's time up to which items are old, until the Inbox has been loaded once.
    backlog_end: Option<u64>,
    /// True if this node sends the items that all machines have.
    is_sender: bool,
    /// True if this node sends its requests for consent, which tasks and repositories cause.
    sends_requests: bool,
}

/// The replicated facts that decide which items this node sends.
#[derive(Debug)]
struct Facts {
    seen: Marks,
    /// The keys of the items that the person has caused.
    own_items: BTreeSet<String>,
    deliveries: Deliveries,
    is_sender: bool,
    /// The keys of the approvals that this node sends.
    approvals: BTreeSet<String>,
    /// True if this node sends its requests for access and for consent.
    sends_requests: bool,
}

impl<'a> Channel<'a> {
    /// Creates the channel of a person's target.
    pub(crate) fn new(
        notifier: &'a Notifier,
        id: TargetId,
        person: &'a str,
        backlog_end: u64,
    ) -> Self {
        let schedule = Schedule::new(Instant::now());
        let backlog_end = Some(backlog_end);
        Self { notifier, id, person, schedule, backlog_end, is_sender: true, sends_requests: true }
    }

    /// Sends notifications until the future is dropped.
    pub(crate) async fn run(mut self) {
        let notifier = self.notifier;
        let mut requests = notifier.agents.approver.access_request_changes();
        loop {
            let mut hints = notifier.context.cluster.hints();
            let loaded_at = Instant::now();
            let deadline = Box::pin(self.step()).await.unwrap_or_else(|error| {
                tracing::debug!(target_id = %self.id, "cannot check for notifications: {error}");
                Some(Instant::now() + POLL_INTERVAL)
            });
            let change = async {
                tokio::select! {
                    () = wait_for_event(&mut hints, |event| self.is_relevant(event)) => {}
                    _ = requests.changed() => {}
                }
                sleep_until(loaded_at + LOAD_INTERVAL).await;
            };
            match deadline {
                Some(deadline) => tokio::time::timeout_at(deadline, change).await.unwrap_or(()),
                None => change.await,
            }
        }
    }

    /// Returns whether an event may add an item that this node sends. Chat messages and the
    /// presence of agents do not, so most entries cost one comparison.
    fn is_relevant(&self, event: &Event) -> bool {
        match event {
            Event::Members { .. } | Event::Team => true,
            Event::Agents { node } => {
                self.is_sender || *node == self.notifier.context.cluster.node()
            }
            Event::Inbox { conversation } => self.is_sender && conversation == self.person,
            Event::Task { .. } | Event::Repo { .. } => self.is_sender || self.sends_requests,
            Event::Meeting { .. } => self.is_sender,
            Event::Conversation { .. }
            | Event::Posted { .. }
            | Event::Due
            | Event::Pause
            | Event::Timing
            | Event::Project { .. }
            | Event::Document { .. }
            | Event::Strategy => false,
        }
    }

    /// Loads the Inbox, and sends one notification if it is due. Returns the time of the next step,
    /// unless only a change can make one necessary.
    async fn step(&mut self) -> Result<Option<Instant>, ApiError> {
        let Notifier { context, agents, .. } = self.notifier;
        let mut targets = self.notifier.all_targets()?.into_iter();
        let Some(target) = targets.find(|target| target.id() == self.id) else { return Ok(None) };
        if let Target::Webhook(webhook) = &target
            && !self.notifier.may_send(webhook)?
        {
            return Ok(None);
        }
        let inbox = Inbox::load(context, &agents.approver, self.person, Detail::ItemsOnly).await?;
        let mut items = inbox.items();
        let facts = context.cluster.read_local(|view| self.facts(view, &target, &inbox));
        let facts = facts.map_err(errors::read_failed)?;
        self.is_sender = facts.is_sender;
        self.sends_requests = facts.sends_requests;
        let now = Instant::now();
        self.schedule.update(&items, now);
        for item in &items {
            if self.schedule.is_waiting(&item.key) && self.is_needless(item, &facts) {
                self.schedule.dismiss(&item.key);
            }
        }
        self.backlog_end = None;
        let has_requests = items.iter().any(is_request);
        items.retain(|item| self.schedule.is_waiting(&item.key) && facts.sends(item));
        let node = context.cluster.node();
        let tick = context.cluster.tick();
        let count = items.len();
        items.retain(|item| !facts.deliveries.is_claimed_by_other(&item.key, node, tick));
        let poll = (has_requests || items.len() < count).then_some(now + POLL_INTERVAL);
        Ok(match self.schedule.next(items, now) {
            Next::Idle => poll,
            Next::WaitUntil(time) => Some(time),
            Next::Send(items) => Some(self.send(&target, &items).await),
        })
    }

    fn facts(&self, state: &dyn Read, target: &Target, inbox: &Inbox) -> Result<Facts, Fault> {
        let own = self.notifier.context.cluster.node();
        let seen = notifications::seen(state, self.person)?;
        let own_items = own_items(state, inbox)?;
        let Target::Webhook(webhook) = target else {
            let approvals = approval_keys(state, None)?;
            let deliveries = Deliveries::default();
            return Ok(Facts {
                seen,
                own_items,
                deliveries,
                is_sender: true,
                approvals,
                sends_requests: true,
            });
        };
        // Anyone may answer on the machine itself, but only its user is expected there.
        let is_owner = self.person == nexus_node_core::owner::id(&self.notifier.context);
        let level = agents::level(state, own, webhook.node, Some(self.person))?;
        let may_answer = is_owner || level == Some(Level::Steer);
        Ok(Facts {
            seen,
            own_items,
            deliveries: notifications::deliveries(state, webhook.id)?,
            is_sender: notifications::sender(state, webhook)? == Some(own),
            approvals: if may_answer { approval_keys(state, Some(own))? } else { BTreeSet::new() },
            sends_requests: is_owner || webhook.node == own,
        })
    }

    /// Returns whether an item needs no notification, now or later.
    fn is_needless(&self, item: &Item, facts: &Facts) -> bool {
        let since = time::millis(&item.at);
        // The log knows the backlog of a webhook, as far as its items have a time.
        let is_backlog = self.backlog_end.is_some_and(|end| match self.id {
            TargetId::Webhook(_) => since.is_none(),
            TargetId::Command(_) | TargetId::Desktop => since.is_none_or(|since| since <= end),
        });
        let is_known = self.notifier.local.seen.includes(self.person, &item.key)
            || facts.seen.includes(&item.key, since)
            || facts.deliveries.done.includes(&item.key, since);
        let is_in_browser = self.id == TargetId::Desktop && self.notifier.has_browser(self.person);
        let is_own = item.from_id == self.person || facts.own_items.contains(&item.key);
        is_backlog || is_known || is_in_browser || is_own || !notifications::is_key(&item.key)
    }

    /// Makes one attempt to send items. Returns the time of the next step.
    async fn send(&mut self, target: &Target, items: &[Item]) -> Instant {
        let notifier = self.notifier;
        // No other node knows this node's access requests, so they need no claim.
        let shared = items.iter().filter(|item| !is_request(item));
        let keys: Vec<String> = shared.map(|item| item.key.clone()).collect();
        if let Target::Webhook(webhook) = target
            && !keys.is_empty()
        {
            let claim = NotificationCommand::Claim { target: webhook.id, keys: keys.clone() };
            if let Err(error) = notifier.propose(claim).await {
                tracing::debug!(target_id = %self.id, %error, "a notification is not claimed");
                return Instant::now() + LOAD_INTERVAL;
            }
        }
        let notice = Notice::of(items, self.style(target, items));
        let failure = notifier.send(target, &notice).await.err();
        let will_retry = self.schedule.record(items, failure.as_ref(), Instant::now());
        if !will_retry && let Some(Failure { reason, .. }) = failure.as_ref() {
            // A command's errors may repeat the text of a message, which no log may have.
            let reason =
                if matches!(target, Target::Command(_)) { "it failed" } else { reason.as_str() };
            tracing::warn!(target_id = %self.id, "a notification was not sent: {reason}");
        }
        for _ in 0..RECORD_ATTEMPTS_MAX {
            let recorded = notifier.record(self.id, &keys, failure.as_ref(), will_retry).await;
            if keys.is_empty() || matches!(recorded, Ok(()) | Err(ProposeError::Rejected(_))) {
                break;
            }
            sleep(POLL_INTERVAL).await;
        }
        Instant::now()
    }

    /// Returns the style of a notification. Only this machine's web UI shows its access requests.
    /// The owner's other machines also show its requests for consent.
    fn style<'t>(&'t self, target: &'t Target, items: &[Item]) -> Style<'t> {
        let style = self.notifier.style(target);
        let Target::Webhook(webhook) = target else { return style };
        let cluster = &self.notifier.context.cluster;
        let node = webhook.node;
        let answers = cluster.read_local(|view| consent::answers_for(view, node, cluster.node()));
        let is_shown = answers.unwrap_or(false);
        let is_local = |it: &Item| is_request(it) || (it.kind == ItemKind::Consent && !is_shown);
        if node != cluster.node() && items.iter().all(is_local) {
            return Style { link: self.notifier.local_url(), ..style };
        }
        style
    }
}

impl Facts {
    /// Returns whether this node is the one to send an item.
    fn sends(&self, item: &Item) -> bool {
        if matches!(item.kind, ItemKind::Approval | ItemKind::Question) {
            self.approvals.contains(&item.key)
        } else if is_request(item) || item.kind == ItemKind::Consent {
            self.sends_requests
        } else {
            self.is_sender
        }
    }
}

fn is_request(item: &Item) -> bool {
    item.kind == ItemKind::AccessRequest
}

/// Returns the keys of the votes that the person has opened, and of the tasks that they have just
/// added or assigned.
fn own_items(state: &dyn Read, inbox: &Inbox) -> Result<BTreeSet<String>, Fault> {
    let mut keys = BTreeSet::new();
    for (item, subject) in entries(&inbox.pending, &inbox.person) {
        let is_own = match subject {
            Subject::Task(task) => {
                matches!(item.kind, ItemKind::Confirmation | ItemKind::Assignment)
                    && task.updated_by == inbox.person
            }
            Subject::Vote(vote) => {
                vote.state == State::Voting
                    && decisions::decision(state, vote.id)?.is_some_and(|it| it.by == inbox.person)
            }
            Subject::Approval(_)
            | Subject::AccessRequest(_)
            | Subject::Consent(_)
            | Subject::Draft(_)
            | Subject::Repository(_)
            | Subject::Cluster(_)
            | Subject::Action(_)
            | Subject::Saved(_)
            | Subject::Storage(_)
            | Subject::Worker(_) => false,
        };
        if is_own {
            keys.insert(item.key);
        }
    }
    Ok(keys)
}

/// Returns the keys of the pending approvals of one machine, or of all.
fn approval_keys(state: &dyn Read, machine: Option<NodeId>) -> Result<BTreeSet<String>, Fault> {
    let mut approvals = agents::waiting(state)?;
    approvals.retain(|approval| machine.is_none_or(|machine| approval.node == machine));
    Ok(approvals.iter().map(|approval| approval_key(&approval.id)).collect())
}
