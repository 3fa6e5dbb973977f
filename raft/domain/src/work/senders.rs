//! The commands that temporary machines and agent tokens may propose.
//!
//! Both have an allow-list of command kinds, so a new command is refused until it is listed here.
//! A token that calls through a temporary machine has to pass both lists. `approvers` limits who
//! may approve and push in a repository, `erasing` who may erase or remove, and `identity` as whom
//! a machine may act. Every refusal of this module appears in the audit log.
//!
//! Changing the answer for an existing command needs a new state version.

mod approvers;
mod erasing;
mod identity;

use alloc::format;

use nexus_ids::{NodeId, RepoId, TaskId};

use crate::cluster;
use crate::conversation::{people, rooms, tokens};
use crate::kernel::context::Context;
use crate::kernel::store::{Fault, Read};
use crate::protocol::command::board::Move;
use crate::protocol::command::repos::{AddRepo, ContainerChoice};
use crate::protocol::command::tasks::TaskStatus;
use crate::protocol::command::{
    BoardCommand, ClusterCommand, Command, Origin, RepoCommand, RoomCommand, TaskCommand,
};
use crate::protocol::entry::Actor;
use crate::protocol::rejection::Rejection;
use crate::work::{repos, tasks};

pub(crate) use crate::work::senders::approvers::{can_review, check_approvers, includes_machine};
pub(crate) use crate::work::senders::erasing::tell_of_purge;
pub use crate::work::senders::erasing::{is_denied_by_most, may_remove};
pub use crate::work::senders::identity::refuse_caller;
pub(crate) use crate::work::senders::identity::{foreign_caller, refusal as identity_refusal};

/// The command kinds for messages and tasks, which tokens and temporary machines may propose.
#[rustfmt::skip]
const FOR_BOTH: &[&str] = &[
    "register", "set_profile", "listen", "appear",
    "chat_send", "chat_take", "mail_send", "mail_reply", "mail_take", "mail_broadcast",
    "meeting_join", "meeting_leave", "meeting_post", "meeting_draft", "meeting_stance",
    "room_enter", "decision_vote",
    "task_create", "task_update", "task_cancel", "board_create", "board_move",
];

/// The further command kinds that temporary machines may propose.
#[rustfmt::skip]
const FOR_TEMPORARY: &[&str] = &[
    // The machine's own membership, agents and permissions.
    "started", "describe", "remove", "claim_owner", "set_owner",
    "update_keys",
    "transition", "report", "replace_session", "set_turn_limit",
    "token_listen", "token_bind_process", "token_add_host",
    "agents_allow", "agents_permit", "agents_allow_for", "agents_deny", "profile_trust",
    "approval_ask", "approval_answer", "approval_close", "run_began", "run_ended", "session_move",
    "consent_trust", "consent_answer", "consent_trust_person", "consent_ask_head",
    "consent_accept_head",
    // Work on tasks.
    "board_saw", "board_withdraw", "board_limit", "board_rest", "board_edit", "board_comment",
    "board_start", "board_labels", "board_describe_worker", "repo_report_project",
    "repo_add", "repo_remove", "repo_keep_copy", "repo_set_agents",
    "repo_push_result", "repo_report", "repo_rescued", "repo_pause", "repo_unpause",
    "repo_set_problem", "repo_set_stuck", "repo_report_origin", "profile_reviewed",
    "profile_begin_review", "profile_count_review", "repo_keep_text", "principle_learn",
    // Meetings and messages.
    "mail_mark_read", "mail_unanswered", "mail_mark_shown", "mail_prompted", "mail_mark_seen",
    "mail_reseal",
    "meeting_start", "meeting_start_in_seat", "meeting_join_in_seat", "meeting_convene",
    "meeting_change_members", "meeting_take_turn", "meeting_told", "meeting_end",
    "meeting_archive", "meeting_reopen", "decision_open", "decision_reopen",
    "mention_admit", "mention_claim", "mention_answer", "mention_fail", "mention_await_permission",
    "reminder_set", "reminder_cancel", "notification_claim", "notification_record",
    "bus_arrive", "bus_depart", "bus_open", "bus_close", "bus_send", "bus_acknowledge",
    // The documents and files that agents share.
    "project_sync", "project_update", "project_rename", "project_delete",
    "asset_put", "asset_delete", "asset_commit", "upload_begin", "upload_chunk", "upload_abandon",
    "doc_sync", "doc_delete", "strategy_update",
];

/// The action that a sender may not take, as it completes "cannot …"; `None` if it is allowed.
type Denial = Option<&'static str>;

/// Returns whether a machine is temporary, and so may send only the commands listed for it.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn is_restricted(state: &dyn Read, node: NodeId) -> Result<bool, Fault> {
    Ok(cluster::member(state, node)?.is_some_and(|member| member.temporary.is_some()))
}

/// Returns whether a machine may push directly to the target branches of a repository.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn may_push(state: &dyn Read, node: NodeId, repo: &RepoId) -> Result<bool, Fault> {
    Ok(!is_restricted(state, node)? && approvers::refuse_push(state, node, repo)?.is_none())
}

/// Returns the refusal of a command that its sender may not propose.
pub(crate) fn refusal(
    context: &Context<'_>,
    command: &Command,
) -> Result<Option<Rejection>, Fault> {
    // The leader accepts no forwarded command that is reserved for itself.
    if command.origin() == Origin::Leader {
        return Ok(None);
    }
    if matches!(context.actor, Actor::Caller(id) if tokens::token_of(id).is_some())
        && let Some(action) = denied_to_token(context.state, command)?
    {
        let what = format!("an agent token cannot {action}; ask a person");
        return Ok(Some(Rejection::forbidden(what)));
    }
    // In this order, messages need no lookup of their machine.
    if let Some(action) = denied_to_temporary(context, command)?
        && is_restricted(context.state, context.node)?
    {
        let what = format!("this machine is temporary, so it cannot {action}; use a permanent one");
        return Ok(Some(Rejection::forbidden(what)));
    }
    match approvers::refusal(context, command)? {
        None => erasing::refusal(context, command),
        refusal => Ok(refusal),
    }
}

/// Returns whether a person has confirmed a task; `None` if it is missing or has no criteria.
fn is_confirmed(state: &dyn Read, task: TaskId) -> Result<Option<bool>, Fault> {
    Ok(tasks::task(state, task)?.and_then(|task| task.workflow).map(|work| work.is_confirmed))
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the allow-list decides all other commands")]
fn denied_to_token(state: &dyn Read, command: &Command) -> Result<Denial, Fault> {
    if !FOR_BOTH.contains(&command.kind()) {
        return Ok(Some(action_of(command)));
    }
    Ok(match command {
        Command::Board(BoardCommand::Move { task, what, .. }) => match what {
            Move::Claim
            | Move::Renew
            | Move::Release
            | Move::Submit(_)
            | Move::Promise { .. }
            | Move::Decline => None,
            Move::Cancel => {
                (is_confirmed(state, *task)? == Some(true)).then_some("cancel a confirmed task")
            }
            Move::Confirm
            | Move::Accept
            | Move::Return
            | Move::Assign { .. }
            | Move::Depend(_)
            | Move::Reopen => Some("confirm, review, edit, reassign or reopen a task"),
        },
        Command::Board(BoardCommand::Create(plan)) if plan.approver.is_some() => {
            Some("choose who reviews a task")
        }
        // A worker would then start an agent.
        Command::Task(TaskCommand::Update { task, change, .. })
            if change.status.status() == Some(TaskStatus::Completed)
                && tasks::is_awaited_to_do(state, *task)? =>
        {
            Some("finish a to-do on which other tasks depend")
        }
        Command::Task(TaskCommand::Update { task, change, .. })
            if change.title.is_some() || change.text.is_some() =>
        {
            is_confirmed(state, *task)?.map(|_| "edit a task that has acceptance criteria")
        }
        Command::Room(RoomCommand::Enter { name, .. }) => {
            let is_open = rooms::list(state)?.iter().any(|room| room.id == *name);
            (!is_open).then_some("create or reopen a room")
        }
        _ => None,
    })
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the allow-list decides all other commands")]
fn denied_to_temporary(context: &Context<'_>, command: &Command) -> Result<Denial, Fault> {
    let state: &dyn Read = &*context.state;
    let kind = command.kind();
    if !FOR_BOTH.contains(&kind) && !FOR_TEMPORARY.contains(&kind) {
        return Ok(Some(action_of(command)));
    }
    if let Some((task, what)) = command.task_move() {
        return move_denied_to_temporary(context, task, what);
    }
    Ok(match command {
        Command::Cluster(ClusterCommand::Remove { node }) if *node != context.node => {
            Some("remove another machine")
        }
        Command::Cluster(ClusterCommand::SetOwner { node, .. }) if *node != context.node => {
            Some("change the owner of another machine")
        }
        Command::Board(BoardCommand::Create(it)) if it.repeat.is_some() => Some("add a schedule"),
        Command::Board(BoardCommand::Create(plan)) => {
            let Some(name) = &plan.approver else { return Ok(None) };
            let approver = people::find(state, name.trim().trim_start_matches('@'))?;
            approver.filter(|it| !people::is_person(&it.id)).map(|_| "make an agent the approver")
        }
        Command::Board(BoardCommand::Start { task, .. }) => {
            // A person's start also confirms the task.
            let confirms = people::check_person(context).is_ok()
                && tasks::task(state, *task)?.is_some_and(|it| !people::is_person(&it.created_by));
            confirms.then_some("start an agent's to-do").or(denied_unless_own(context, *task)?)
        }
        Command::Board(BoardCommand::Edit { task, .. })
        | Command::Task(TaskCommand::Cancel { task, .. }) => denied_unless_own(context, *task)?,
        Command::Task(TaskCommand::Update { task, change, .. })
            if change.title.is_some()
                || change.text.is_some()
                || change.status.status() == Some(TaskStatus::Cancelled) =>
        {
            denied_unless_own(context, *task)?
        }
        Command::Repo(RepoCommand::Add(add)) => add_denied_to_temporary(state, add)?,
        Command::Repo(RepoCommand::Remove { repo }) => {
            let repo = repos::repository(state, repo)?.unwrap_or_default();
            let is_kept = repo.holders.iter().any(|it| it.is_added && it.node != context.node);
            (repo.target.is_some() && !is_kept).then_some("delete a repository from the cluster")
        }
        _ => None,
    })
}

fn move_denied_to_temporary(
    context: &Context<'_>,
    task: TaskId,
    what: &Move,
) -> Result<Denial, Fault> {
    Ok(match what {
        Move::Accept => Some("approve a task"),
        Move::Confirm => Some("confirm a task"),
        Move::Assign { .. } => {
            // A person's assignment also confirms the task.
            let confirms = people::check_person(context).is_ok()
                && is_confirmed(context.state, task)? == Some(false);
            confirms.then_some("reassign an unconfirmed task").or(denied_unless_own(context, task)?)
        }
        Move::Return | Move::Depend(_) | Move::Cancel | Move::Reopen => {
            denied_unless_own(context, task)?
        }
        Move::Claim
        | Move::Renew
        | Move::Release
        | Move::Submit(_)
        | Move::Promise { .. }
        | Move::Decline => None,
    })
}

/// Denies the change of a task that was created on another machine.
fn denied_unless_own(context: &Context<'_>, id: TaskId) -> Result<Denial, Fault> {
    let Some(task) = tasks::task(context.state, id)? else { return Ok(None) };
    let machine = task.settings().and_then(|work| work.consent.as_ref()?.created_on);
    Ok((machine != Some(context.node)).then_some("change or cancel another machine's task"))
}

fn add_denied_to_temporary(state: &dyn Read, add: &AddRepo) -> Result<Denial, Fault> {
    let repo = repos::repository(state, &add.repo)?.unwrap_or_default();
    let Some(target) = &repo.target else { return Ok(Some("add a new repository")) };
    let changes_container = match &add.container {
        None | Some(ContainerChoice::Keep) => false,
        Some(ContainerChoice::Set(container)) => repo.container.as_ref() != Some(container),
        Some(ContainerChoice::Remove) => repo.container.is_some(),
    };
    let changes = changes_container || add.settings.iter().any(|it| *it != target.settings);
    Ok(changes.then_some("change the settings of a repository"))
}

/// Words a command that is not on an allow-list.
fn action_of(command: &Command) -> &'static str {
    match command.kind() {
        "invite" | "invite_reusable" => "invite others",
        "withdraw" => "revoke an invite",
        "token_create" => "create agent tokens",
        "token_revoke" => "revoke agent tokens",
        "notification_add" | "notification_remove" => "add or remove webhooks",
        "board_start" => "start a task",
        "board_edit_comment" => "change a comment",
        "board_schedule" => "pause or resume a schedule",
        "set_quota" => "change the quota",
        "retention_set" => "change retention",
        "retention_clean_up" => "run a cleanup",
        "chat_prune" | "chat_clear" => "delete chat messages",
        "mail_delete" => "delete direct messages",
        "room_gates" => "change the rate limits of a room",
        "decision_settle" => "settle a vote",
        "principle_pin" | "principle_retire" => "pin or retire a principle",
        "profile_add" | "profile_set" | "profile_remove" => "change profiles",
        "profile_set_reviewer" => "change the settings of a repository",
        "repo_follow" | "repo_move_head" => "push to a target branch",
        "repo_drop_rescued" => "delete a rescued branch",
        "board_confirm_plan" => "confirm a plan",
        "repo_revert" => "revert a task",
        "repo_purge" => "purge a task",
        "repo_choose_origin" => "change the origin of a repository",
        "remove_lost" => "remove another machine",
        _ => "send this command",
    }
}
