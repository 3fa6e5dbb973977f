//! The items that wait for a person. The web UI, `nexus inbox` and notifications share this list.

mod dismissals;
mod saved_changes;
mod storage;
mod summary;

use std::collections::{BTreeMap, BTreeSet};

use nexus_contract::chat::GLOBAL;
use nexus_contract::inbox::{Item, ItemKind, PausedWorker, Pending, RefusedTask, RepositoryAlert};
use nexus_contract::tasks::Task;
use nexus_contract::{ApiError, CallerId as _, ErrorCode, Hint};
use nexus_domain::command::{NotificationCommand, Room};
use nexus_domain::{
    Actor, Command, Epoch, Fault, NodeId, Read, TaskId, chat, notifications, repos, rooms,
};
use nexus_node_coding::Approver;
use nexus_node_core::machines::Machines;
use nexus_node_core::{Context, errors, problems};
use nexus_node_format::inbox::{self, Subject, link};
use nexus_node_format::names::shown_name;
use nexus_node_format::outbox::answers;
use nexus_node_format::time;
use nexus_raft::Request;
use nexus_rt::boxed;
use nexus_rt::terminal::plain;

use crate::consent;
use crate::messaging::local_mail::answered_id;
use crate::people::{self, Detail, DirectMessageView};
use crate::work::decisions;

/// The Inbox of a person.
#[derive(Debug, Default)]
pub struct Inbox {
    /// The person: `person:NAME`.
    pub person: String,
    /// Everything but the messages. Approvals come without their contents, which
    /// [`Approver::with_details`] fetches from their machines.
    pub pending: Pending,
    /// The newest unread direct messages and mentions of each conversation, oldest first.
    pub messages: Vec<DirectMessageView>,
    /// The number of further unread messages.
    pub more_messages: u64,
    /// The times since which votes and drafts wait, by their items' keys. `pending` lacks them.
    times: BTreeMap<String, u64>,
}

impl Inbox {
    /// Loads the Inbox of a person.
    ///
    /// # Errors
    /// If the local state cannot be read.
    #[boxed]
    pub async fn load(
        context: &Context,
        approver: &Approver,
        person: &str,
        detail: Detail,
    ) -> Result<Self, ApiError> {
        nexus_node_core::owner::check_caller(&context.cluster, person)?;
        // Without a quorum, each read waits for its timeout.
        let (status, work, messages) = tokio::join!(
            context.cluster.status(),
            people::pending_items(context, person, detail),
            people::unread_messages(context, person)
        );
        let work = work?;
        let (messages, more_messages) = messages?;
        let mut refused_actions = nexus_node_core::posting::unsent(context);
        // An agent's refused change or message is for any person on its machine.
        refused_actions.retain(|it| {
            it.refusal.is_some() && (it.by == person || !it.by.caller_kind().is_person())
        });
        let mut queued_answers = context.actions.list();
        queued_answers
            .retain(|it| it.by == person && work.tasks.iter().any(|task| answers(it, task)));
        let sent = context.outbox.of(person);
        let queued_replies =
            sent.iter().filter(|it| it.is_queued()).filter_map(answered_id).collect();
        let pending = Pending {
            refused_actions,
            queued_answers,
            queued_replies,
            approvals: approver.pending_approvals(person)?,
            cluster_problems: problems::describe(&status),
            access_requests: approver.access_requests(),
            decisions: decisions::decisions_for(context, person),
            review_notifications: people::review_notifications(context, person)?,
            paused_workers: context
                .cluster
                .read_local(|view| paused_workers(view))
                .map_err(errors::read_failed)?,
            consent_requests: context
                .cluster
                .read_local(|view| consent::requests(view, context.cluster.node()))
                .map_err(errors::read_failed)?,
            repository_alerts: context
                .cluster
                .read_local(|view| repository_alerts(view, person, context.cluster.node()))
                .map_err(errors::read_failed)?,
            saved_changes: context
                .cluster
                .read_local(|view| saved_changes::list(view, person))
                .map_err(errors::read_failed)?,
            storage_warnings: context
                .cluster
                .read_local(|view| storage::warnings(view, person))
                .map_err(errors::read_failed)?,
            paused_since: context
                .cluster
                .read_local(|view| nexus_domain::pauses::since(view, person))
                .map_err(errors::read_failed)?
                .map(time::text),
            plan_titles: context
                .cluster
                .read_local(|view| plan_titles(view, &work.tasks))
                .map_err(errors::read_failed)?,
            ..work
        };
        let times = context.cluster.read_local(|view| load_times(view, &pending, person));
        let times = times.map_err(errors::read_failed)?;
        Ok(Self { person: person.to_owned(), pending, messages, more_messages, times })
    }

    /// Returns all items, worst first.
    pub fn items(&self) -> Vec<Item> {
        let pending = inbox::entries(&self.pending, &self.person).into_iter().map(|(item, _)| item);
        let mut items: Vec<_> = pending.chain(self.messages.iter().map(message_item)).collect();
        for item in &mut items {
            if let Some(at) = self.times.get(&item.key) {
                item.at = time::text(*at);
            }
        }
        inbox::sort(&mut items, |item| item);
        items
    }

    /// Returns the number of items, and of the unread messages that have none.
    pub fn count(&self) -> usize {
        let more = usize::try_from(self.more_messages).unwrap_or_default();
        inbox::entries(&self.pending, &self.person).len() + self.messages.len() + more
    }
}

/// Hides a warning or a saved change from a person, marks a message as read, or denies an access
/// request.
///
/// # Errors
/// If the person has no such item, or it is of a kind that needs an answer or a fix.
#[boxed]
pub async fn dismiss(
    context: &Context,
    approver: &Approver,
    person: &str,
    key: &str,
) -> Result<(), ApiError> {
    let Inbox { pending, messages, .. } =
        Inbox::load(context, approver, person, Detail::WithActions).await?;
    if let Some(message) = messages.iter().find(|message| message_item(message).key == key) {
        return people::read_marks::mark_one(context, person, &message.id).await;
    }

    let found = inbox::entries(&pending, person).into_iter().find(|(item, _)| item.key == key);
    let keys = match found.map(|(_, subject)| subject) {
        Some(Subject::Repository(alert)) if alert.can_be_dismissed() => {
            let marks = context.cluster.read_local(|view| dismissals::marks(view, alert));
            marks.map_err(errors::read_failed)?
        }
        Some(Subject::Saved(change)) => {
            let marks = context.cluster.read_local(|view| saved_changes::marks(view, change));
            marks.map_err(errors::read_failed)?
        }
        Some(Subject::Storage(warning)) => vec![storage::dismissal_key(warning)],
        Some(Subject::AccessRequest(request)) => {
            approver.deny_access_request(request);
            return Ok(());
        }
        Some(_) => {
            let text = "this item stays until it is answered or fixed";
            return Err(ApiError::new(ErrorCode::Conflict, text));
        }
        None => return Err(ApiError::new(ErrorCode::NotFound, "the Inbox has no such item")),
    };
    let seen = NotificationCommand::Seen { person: person.to_owned(), keys };
    let request = Request { actor: Actor::Node, id: None, command: Command::Notification(seen) };
    let how_to_check = || Hint::text("`nexus inbox` shows whether it is gone");
    let written = context.cluster.propose(request).await;
    written.map(drop).map_err(|error| errors::admin_write_failed("inbox", error, how_to_check()))
}

fn plan_titles(state: &dyn Read, tasks: &[Task]) -> Result<BTreeMap<String, String>, Fault> {
    let mut titles = BTreeMap::new();
    let parents: BTreeSet<&String> = tasks.iter().filter_map(|it| it.parent.as_ref()).collect();
    for id in parents.into_iter().filter_map(|id| id.parse::<TaskId>().ok()) {
        let title = nexus_domain::tasks::task(state, id)?.and_then(|parent| parent.title);
        titles.insert(id.to_string(), title.unwrap_or_default());
    }
    Ok(titles)
}

/// Returns whether an alert concerns the owner of a machine. Only the person who has a single copy
/// can push it to origin.
fn concerns(state: &dyn Read, alert: &repos::Alert, node: NodeId) -> Result<bool, Fault> {
    if !alert.key.ends_with(":single-copy") {
        return Ok(true);
    }
    let repo = repos::repository(state, &alert.repo)?.unwrap_or_default();
    let Some(holder) = repo.holders.first() else { return Ok(true) };
    nexus_domain::consent::answers_for(state, node, holder.node)
}

fn repository_alerts(
    state: &dyn Read,
    person: &str,
    node: NodeId,
) -> Result<Vec<RepositoryAlert>, Fault> {
    let mut relevant = Vec::new();
    for alert in repos::alerts(state)? {
        if concerns(state, &alert, node)? {
            relevant.push(alert);
        }
    }

    let refused = |(id, epoch): &(TaskId, Epoch)| {
        let revision = nexus_domain::tasks::task(state, *id)?.map_or(0, |task| task.revision());
        Ok(RefusedTask { id: id.to_string(), epoch: epoch.0, revision })
    };
    let alerts = relevant.into_iter().map(|alert| {
        Ok(RepositoryAlert {
            repository: alert.name,
            key: alert.key,
            task: alert.task.map(|task| task.to_string()),
            is_stuck: alert.is_stuck,
            text: alert.text,
            refused: alert.refused.iter().map(refused).collect::<Result<_, Fault>>()?,
            is_dismissed: false,
        })
    });
    let mut alerts = alerts.collect::<Result<Vec<_>, Fault>>()?;
    for alert in alerts.iter_mut().filter(|alert| alert.can_be_dismissed()) {
        for mark in dismissals::marks(state, alert)? {
            alert.is_dismissed |= notifications::is_dismissed(state, person, &mark)?;
        }
    }
    Ok(alerts)
}

/// Returns each problem of a worker once, however many repositories it affects.
fn paused_workers(state: &dyn Read) -> Result<Vec<PausedWorker>, Fault> {
    let mut found = BTreeMap::<_, Vec<_>>::new();
    for repo in repos::all(state)? {
        for holder in repo.holders {
            let Some(problem) = holder.problem else { continue };
            let configs = nexus_domain::tasks::worker_configs(state)?;
            if configs.get(&holder.node).is_some_and(|config| config.offer_in(&repo.id).is_some()) {
                let machine = Machines::load(state)?.name(holder.node);
                found.entry((machine, problem.why)).or_default().push(repo.name.clone());
            }
        }
    }
    let describe = |((machine, why), names): ((_, String), Vec<String>)| PausedWorker {
        machine,
        why: format!("in {}, {why}", names.join(" and ")),
    };
    Ok(found.into_iter().map(describe).collect())
}

/// Returns the start of each vote's phase, and the time of each draft's message.
fn load_times(
    state: &dyn Read,
    pending: &Pending,
    person: &str,
) -> Result<BTreeMap<String, u64>, Fault> {
    let mut times = BTreeMap::new();
    if pending.decisions.is_empty() && pending.drafts.is_empty() {
        return Ok(times);
    }
    for (item, subject) in inbox::entries(pending, person) {
        let at = match subject {
            Subject::Vote(vote) => {
                nexus_domain::decisions::decision(state, vote.id)?.map(|it| it.at)
            }
            Subject::Draft(meeting) => {
                let Some(draft) = &meeting.proposal else { continue };
                let room = Room::Meeting(meeting.id.clone());
                let id = draft.message_id;
                let found = chat::after(state, &room, id.saturating_sub(1), 1)?;
                found.first().filter(|message| message.id == id).map(|message| message.at)
            }
            Subject::Approval(_)
            | Subject::AccessRequest(_)
            | Subject::Consent(_)
            | Subject::Task(_)
            | Subject::Repository(_)
            | Subject::Cluster(_)
            | Subject::Action(_)
            | Subject::Saved(_)
            | Subject::Storage(_)
            | Subject::Worker(_) => None,
        };
        if let Some(at) = at {
            times.insert(item.key, at);
        }
    }
    Ok(times)
}

/// Returns the key of an approval's item.
pub fn approval_key(id: &str) -> String {
    inbox::key("approval", id)
}

/// Returns the item of an unread message.
pub fn message_item(message: &DirectMessageView) -> Item {
    let key = inbox::key("message", &message.id);
    let item = inbox::item(ItemKind::Message, key, message.text.as_deref().unwrap_or_default());
    let link = match message.room.as_deref().zip(message.room_message) {
        Some((room, id)) => mention_link(room, id),
        None if message.with != chat::CLUSTER => link(&["chat", "with", &message.with]),
        None => item.link.clone(),
    };
    Item {
        from_id: message.with.clone(),
        from: plain(shown_name(&message.with, &message.name)),
        at: message.at.clone(),
        link,
        ..item
    }
}

/// Returns the link to a message in the global chat, a room or a meeting.
fn mention_link(room: &str, id: u64) -> String {
    let path = if room == GLOBAL {
        link(&["chat"])
    } else if rooms::is_named(room) {
        link(&["chat", room])
    } else {
        link(&["chat", "meetings", room])
    };
    format!("{path}?message={id}#message-{id}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mention_links_to_its_message_in_the_room() {
        assert_eq!(mention_link(GLOBAL, 7), "/chat?message=7#message-7");
        assert_eq!(mention_link("dev", 7), "/chat/dev?message=7#message-7");
        assert_eq!(mention_link("2026-plan", 7), "/chat/meetings/2026-plan?message=7#message-7");
    }
}
