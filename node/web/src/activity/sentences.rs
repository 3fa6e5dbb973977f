//! The rows of the activity feed: one sentence, icon and link for each event.

use icondata_core::Icon;
use maud::{Markup, html};
use nexus_contract::CallerId as _;
use nexus_domain::events::{self, EventRow};
use nexus_domain::tasks::{StepDetail, StepKind};
use nexus_domain::{Fault, Read, TaskId, cluster, documents, meetings, projects, rooms, tasks};
use nexus_node_core::caller::display_name;
use nexus_node_format::time;

use crate::address::link;
use crate::reasons;
use crate::strings::{activity as strings, layout};
use crate::ui::{self, Tone, lucide};
use crate::visit::Visit;

/// The actions that concern the operation of nexus more than the team's work.
const INTERNAL: [&str; 15] = [
    "approval.close",
    "approval.expire",
    "cluster.authority",
    "cluster.timing",
    "cluster.upgrade",
    "conversation.move",
    "maintenance.prune",
    "meeting.join",
    "meeting.leave",
    "meeting.remove",
    "node.demote",
    "node.promote",
    "node.signer",
    "run.begin",
    "run.end",
];

/// The number of a task's latest steps among which that of an event is looked for.
const STEPS_SCAN_MAX: usize = 100;
/// The action with which a machine adds a repository, clones it or changes its settings.
const REPOSITORY_ADDED: &str = "repo.add";

/// A filter of the feed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Topic {
    Tasks,
    Agents,
    Machines,
    Content,
}

impl Topic {
    pub(super) const ALL: [Self; 4] = [Self::Tasks, Self::Agents, Self::Machines, Self::Content];

    /// Returns the topic of a family of actions.
    pub(super) fn of(family: &str) -> Self {
        match family {
            "task" | "board" | "repo" => Self::Tasks,
            "agents" | "approval" | "conversation" | "profile" | "run" | "session" => Self::Agents,
            "cluster" | "invite" | "node" | "token" => Self::Machines,
            _ => Self::Content,
        }
    }

    pub(super) fn id(self) -> &'static str {
        match self {
            Self::Tasks => "tasks",
            Self::Agents => "agents",
            Self::Machines => "machines",
            Self::Content => "content",
        }
    }

    pub(super) fn title(self) -> &'static str {
        match self {
            Self::Tasks => layout::tasks(),
            Self::Agents => layout::agents(),
            Self::Machines => layout::machines(),
            Self::Content => strings::chat_and_docs(),
        }
    }
}

/// Returns whether an event is hidden unless it is asked for.
pub(super) fn is_internal(event: &EventRow) -> bool {
    INTERNAL.contains(&event.action.as_str()) && !is_failed_run(event)
}

/// Returns whether all events of an action are internal.
pub(super) fn is_always_internal(action: &str) -> bool {
    INTERNAL.contains(&action) && action != "run.end"
}

fn is_failed_run(event: &EventRow) -> bool {
    event.action == "run.end" && event.detail.as_deref().is_some_and(|it| it.ends_with(", failed"))
}

/// An event, with the current state of its target.
#[derive(Debug)]
pub(crate) struct Entry {
    pub(super) number: u64,
    pub(crate) event: EventRow,
    /// The page of the target, unless that was deleted.
    link: Option<String>,
    /// The topic of a meeting.
    title: Option<String>,
    /// The meaning of a task's step, if its action has several.
    meaning: Option<StepDetail>,
    /// The machine that has added a repository, unless it was removed.
    machine: Option<String>,
}

impl Entry {
    /// Looks up an event's target.
    pub(crate) fn load(state: &dyn Read, number: u64, event: EventRow) -> Result<Self, Fault> {
        let event = events::for_display(state, event)?;
        let id = event.target.as_deref().unwrap_or_default();
        let mut title = None;
        let link = match event.action.split('.').next().unwrap_or_default() {
            "task" => {
                tasks::task(state, id.parse().unwrap_or(TaskId(0)))?.map(|_| link(&["tasks", id]))
            }
            "doc" => documents::document(state, id)?.map(|_| link(&["documents", id])),
            "project" => projects::project(state, id)?.map(|_| link(&["projects", id])),
            "meeting" | "room" if rooms::is_named(id) => {
                let is_open = rooms::list(state)?.iter().any(|room| room.id == id);
                is_open.then(|| link(&["chat", id]))
            }
            "meeting" | "room" => {
                title = meetings::meeting(state, id)?.map(|meeting| meeting.topic);
                title.as_ref().map(|_| link(&["chat", "meetings", id]))
            }
            "repo" => Some(link(&["repositories"])),
            "agents" => Some(link(&["permissions"])),
            "cluster" | "invite" | "node" | "token" => Some(link(&["machines"])),
            "conversation" | "run" | "session" => Some(link(&["agents"])),
            "principle" => Some("/documents?view=principles".to_owned()),
            "strategy" => Some(link(&["documents"])),
            _ => None,
        };
        let meaning = meaning(state, &event)?;
        let machine = match event.action.as_str() {
            REPOSITORY_ADDED => cluster::member(state, event.node)?.map(|member| member.name),
            _ => None,
        };
        Ok(Self { number, event, link, title, meaning, machine })
    }

    /// Renders its row.
    pub(crate) fn row(&self, visit: &Visit<'_>) -> Markup {
        let event = &self.event;
        let (tone, symbol) = symbol(event);
        let sentence = self.sentence();
        // For a task, a machine is the actor only because it has scheduled or reported the change.
        let is_by_machine =
            event.action.starts_with("task.") && !event.actor.caller_kind().is_conversation();
        html! {
            li.row id={ "event-" (self.number) } data-row {
                span.toned.(tone.class()) { (ui::icon(symbol)) }
                @if let Some(link) = &self.link {
                    a.row-title href=(link) title=(event.action) { (sentence) }
                } @else {
                    span.row-title title=(event.action) { (sentence) }
                }
                span.row-detail {
                    @if let Some(detail) = detail(visit, event) { (ui::text(&detail)) }
                }
                span.row-meta {
                    @if !is_by_machine && !is_presence(event) { (visit.name_of(&event.actor)) }
                    (ui::time(&time::text(event.at)))
                }
            }
        }
    }

    /// Describes the event. An unknown action is shown as it is.
    fn sentence(&self) -> String {
        let EventRow { action, target, detail, .. } = &self.event;
        let target = target.as_deref().unwrap_or_default();
        let detail = detail.as_deref().unwrap_or_default();
        let name = match action.as_str() {
            "doc.sync" | "doc.delete" | "meeting.remove" => detail,
            _ => self.title.as_deref().unwrap_or(target),
        };
        let is_group = action.starts_with("agents.") && name.starts_with("everybody");
        let name = ui::isolated(&if is_group { reasons::plain(name) } else { name.to_owned() });
        let known = match Topic::of(action.split('.').next().unwrap_or_default()) {
            Topic::Tasks if action == REPOSITORY_ADDED => {
                Some(about_repository(&name, self.machine.as_deref(), detail))
            }
            Topic::Tasks => about_task(action, target, detail, self.meaning)
                .or_else(|| about_work(action, &name)),
            Topic::Agents if is_failed_run(&self.event) => Some(strings::run_failed().to_owned()),
            Topic::Agents => about_agents(action, &name),
            Topic::Machines => about_machines(action, &name),
            Topic::Content => about_content(action, &name),
        };
        known.unwrap_or_else(|| ui::isolated(action))
    }
}

/// Returns whether an event is the leader's observation of another machine.
fn is_presence(event: &EventRow) -> bool {
    matches!(event.action.as_str(), "node.offline" | "node.online" | "node.sleep")
}

/// Looks up the meaning that a task's history has for an event, which records only the action.
fn meaning(state: &dyn Read, event: &EventRow) -> Result<Option<StepDetail>, Fault> {
    let kind = match event.action.as_str() {
        "task.submit" => StepKind::Submitted,
        "task.return" => StepKind::Returned,
        "task.confirm" => StepKind::Confirmed,
        _ => return Ok(None),
    };
    let Some(id) = event.target.as_deref().and_then(|id| id.parse::<TaskId>().ok()) else {
        return Ok(None);
    };
    for step in tasks::steps(state, id).take(STEPS_SCAN_MAX) {
        let step = step?;
        if step.at < event.at {
            break;
        }
        if step.at == event.at && step.kind == kind {
            return Ok(step.detail);
        }
    }
    Ok(None)
}

fn about_task(action: &str, id: &str, detail: &str, meaning: Option<StepDetail>) -> Option<String> {
    let moved = detail.strip_prefix("to ").and_then(|rest| rest.split_once(": "));
    let (machine, title) = match moved {
        Some(moved) if action == "task.move" => moved,
        Some(_) | None => ("", detail),
    };
    let task = match title {
        "" => strings::task(id),
        title => strings::task_with_title(id, ui::isolated(&reasons::stored_title(title))),
    };
    if let Some(sentence) = meaning.and_then(|meaning| about_step(action, &task, meaning)) {
        return Some(sentence);
    }
    Some(match action {
        "task.create" => strings::task_created(task),
        "task.confirm" => strings::task_confirmed(task),
        "task.assign" => strings::task_started(task),
        "task.release" => strings::task_released(task),
        "task.submit" => strings::task_submitted(task),
        "task.return" => strings::task_returned(task),
        "task.accept" => strings::task_approved(task),
        "task.escalate" => strings::task_escalated(task),
        "task.cancel" => strings::task_cancelled(task),
        "task.purge" => strings::task_purged(task),
        "task.reopen" => strings::task_reopened(task),
        "task.depend" => strings::dependencies_changed(task),
        "task.unschedule" => strings::schedule_removed(task),
        "task.check_fail" => strings::task_check_failed(task),
        "task.interrupt" => strings::task_interrupted(task),
        "task.conflict" => strings::task_conflicted(task),
        "task.land" => strings::task_landed(task),
        "task.finish" => strings::task_finished(task),
        "task.fail" => strings::task_failed(task),
        "task.move" => strings::task_moved(task, ui::isolated(machine)),
        _ => return None,
    })
}

fn about_step(action: &str, task: &str, meaning: StepDetail) -> Option<String> {
    Some(match meaning {
        StepDetail::Answer => strings::task_answered(task),
        StepDetail::Question => strings::task_asked(task),
        StepDetail::GaveUp => strings::task_given_up(task),
        StepDetail::Reply => strings::task_replied(task),
        StepDetail::FollowUp => strings::task_resumed(task),
        StepDetail::Plan if action == "task.confirm" => strings::plan_confirmed(task),
        StepDetail::Plan => strings::plan_proposed(task),
        StepDetail::CombinedAnswer => strings::answers_combined(task),
        StepDetail::HookRefusal | StepDetail::Pending => return None,
    })
}

/// Returns the number of agents in the details of [`REPOSITORY_ADDED`].
fn agent_count(detail: &str) -> Option<u64> {
    detail.rsplit_once(", at most ")?.1.strip_suffix(" at a time")?.parse().ok()
}

fn about_repository(name: &str, machine: Option<&str>, detail: &str) -> String {
    let machine = ui::isolated(machine.unwrap_or(strings::removed_machine()));
    if agent_count(detail) == Some(0) {
        strings::repository_cloned(name, machine)
    } else {
        strings::repository_set_up(name, machine)
    }
}

fn about_work(action: &str, name: &str) -> Option<String> {
    Some(match action {
        "board.limit" => strings::token_limit_changed().to_owned(),
        "board.offer" => strings::worker_changed(name),
        "repo.remove" => strings::repository_removed(name),
        "repo.rescue" => strings::commits_rescued(name),
        "repo.drop_rescued" => strings::rescued_branch_deleted(name),
        _ => return None,
    })
}

fn about_agents(action: &str, name: &str) -> Option<String> {
    Some(match action {
        "agents.allow" => strings::permission_granted(name),
        "agents.deny" => strings::permission_revoked(name),
        "agents.expire" => strings::permission_expired(name),
        "approval.ask" => strings::approval_asked(name),
        "approval.answer" | "approval.close" => strings::approval_answered(name),
        "approval.expire" => strings::approval_expired(name),
        "conversation.move" => strings::agent_moved().to_owned(),
        "profile.add" | "profile.set" => strings::profile_saved(name),
        "profile.remove" => strings::profile_removed(name),
        "profile.trust" => strings::profile_trusted(name),
        "run.begin" => strings::run_started().to_owned(),
        "run.end" => strings::run_ended().to_owned(),
        "session.move" => strings::session_moving().to_owned(),
        "session.stay" => strings::session_stayed().to_owned(),
        _ => return None,
    })
}

fn about_machines(action: &str, name: &str) -> Option<String> {
    Some(match action {
        "cluster.authority" => strings::authority_replaced().to_owned(),
        "cluster.found" => strings::cluster_created().to_owned(),
        "cluster.quota" => strings::quota_changed().to_owned(),
        "cluster.recover" => strings::cluster_recovered().to_owned(),
        "cluster.restore" => strings::cluster_restored().to_owned(),
        "cluster.timing" => strings::timing_changed().to_owned(),
        "cluster.upgrade" => strings::format_upgraded().to_owned(),
        "invite.burn" => strings::invite_blocked(name),
        "invite.open" => strings::invite_created(name),
        "invite.withdraw" => strings::invite_revoked(name),
        "node.away" => strings::machine_away(name),
        "node.back" => strings::machine_back(name),
        "node.demote" => strings::machine_demoted(name),
        "node.expire" => strings::machine_expired(name),
        "node.join" => strings::machine_joined(name),
        "node.offline" => strings::machine_offline(name),
        "node.online" => strings::machine_online(name),
        "node.promote" => strings::machine_promoted(name),
        "node.remove" => strings::machine_removed(name),
        "node.signer" => strings::machine_admits(name),
        "node.sleep" => strings::machine_asleep(name),
        "token.create" => strings::token_created(name),
        "token.expire" => strings::token_expired(name),
        "token.revoke" => strings::token_revoked(name),
        _ => return None,
    })
}

fn about_content(action: &str, name: &str) -> Option<String> {
    Some(match action {
        "doc.delete" => strings::document_deleted(name),
        "doc.sync" => strings::document_saved(name),
        "maintenance.clear" => strings::chat_cleared().to_owned(),
        "maintenance.cleanup" => strings::cleanup_started().to_owned(),
        "maintenance.retention" => strings::retention_changed().to_owned(),
        "maintenance.prune" => strings::messages_deleted().to_owned(),
        "meeting.archive" => strings::meeting_archived(name),
        "meeting.dismiss" => strings::meeting_member_removed(name),
        "meeting.invite" => strings::meeting_invited(name),
        "meeting.end" => strings::meeting_ended(name),
        "meeting.join" => strings::meeting_joined(name),
        "meeting.leave" => strings::meeting_left(name),
        "meeting.remove" => strings::meeting_deleted(name),
        "meeting.reopen" => strings::meeting_reopened(name),
        "meeting.seat" => strings::meeting_seat_taken(name),
        "meeting.start" => strings::meeting_started(name),
        "principle.adopt" => strings::principle_adopted().to_owned(),
        "principle.retire" => strings::principle_retired().to_owned(),
        "project.asset" => strings::file_uploaded(name),
        "project.asset_delete" => strings::file_deleted(name),
        "project.delete" => strings::project_deleted(name),
        "project.rename" => strings::project_renamed(name),
        "project.sync" | "project.update" => strings::project_saved(name),
        "room.gates" => strings::loop_protection_changed(name),
        "strategy.update" => strings::strategy_saved().to_owned(),
        _ => return None,
    })
}

/// Returns the details that the sentence lacks: without internals, and with a name for a session.
fn detail(visit: &Visit<'_>, event: &EventRow) -> Option<String> {
    let detail = event.detail.as_deref()?;
    match (event.action.as_str(), detail.split_once(" in ")) {
        ("doc.sync" | "doc.delete" | "meeting.start" | "meeting.remove" | "meeting.join", _) => {
            None
        }
        (action, _) if action.starts_with("task.") => None,
        (REPOSITORY_ADDED, _) => {
            agent_count(detail).filter(|count| *count > 0).map(strings::starts_agents)
        }
        // The rest names messages by their numbers, which no page shows.
        ("meeting.end", _) if detail.starts_with("consensus: draft #") => {
            Some(crate::strings::chat::decided().to_owned())
        }
        ("approval.ask", Some((agent, session))) => {
            let id = format!("{agent}:{session}");
            let name = display_name(&visit.node().context, &id);
            Some(if name == id { agent.to_owned() } else { name })
        }
        _ => Some(reasons::event(&event.action, detail)),
    }
}

fn symbol(event: &EventRow) -> (Tone, Icon) {
    let neutral = match event.action.as_str() {
        "task.land" => return (Tone::Success, lucide::LuGitMerge),
        "task.finish" | "task.accept" => return (Tone::Success, lucide::LuCircleCheck),
        "task.submit" => return (Tone::Attention, lucide::LuEye),
        "task.escalate" => return (Tone::Attention, lucide::LuHand),
        "task.assign" => return (Tone::Active, lucide::LuCircleDot),
        "task.check_fail" | "task.conflict" | "task.fail" => {
            return (Tone::Danger, lucide::LuCircleX);
        }
        "node.offline" => return (Tone::Danger, lucide::LuServerOff),
        _ if is_failed_run(event) => return (Tone::Danger, lucide::LuCircleX),
        "task.create" => lucide::LuPlus,
        "task.move" => lucide::LuArrowRightLeft,
        "task.return" | "task.reopen" => lucide::LuUndo2,
        "task.cancel" | "task.purge" => lucide::LuBan,
        other => match other.split('.').next().unwrap_or_default() {
            "task" | "board" => lucide::LuCircleDot,
            "repo" | "project" => lucide::LuFolder,
            "agents" | "approval" => lucide::LuShieldCheck,
            "conversation" | "run" | "session" => lucide::LuBot,
            "cluster" | "invite" | "node" | "token" => lucide::LuServer,
            "meeting" | "room" | "maintenance" => lucide::LuMessagesSquare,
            _ => lucide::LuFileText,
        },
    };
    (Tone::Neutral, neutral)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::strings::Language;

    #[test]
    fn verdict_of_an_approval_is_translated() {
        let translated = Language::Chinese.sync_scope(|| reasons::plain("allowed, claude on desk"));
        assert_eq!(translated, "已允许，desk 上的 claude");
        assert_eq!(Language::Chinese.sync_scope(|| reasons::plain("allowed")), "allowed");
    }

    #[test]
    fn only_a_move_has_a_machine_before_its_title() {
        let sentence = |action, detail| about_task(action, "3", detail, None).unwrap();
        assert_eq!(sentence("task.move", "to lap: to do: x"), "Task 3 “to do: x” moved to lap");
        assert_eq!(sentence("task.move", "to lap: "), "Task 3 moved to lap");
        assert_eq!(sentence("task.create", "to do: x"), "Task 3 “to do: x” was created");
        assert!(!sentence("task.land", "\u{202e}drow").contains('\u{202e}'));
    }
}
