//! The cluster's audit log: approvals, changes of settings and refused commands, each with the
//! machine that sent it.
//!
//! Refusals are bookkeeping, because a refused command changes no content. They have their own
//! bounded table, so a flood of them cannot fill the store. Other records stay until retention
//! deletes them. All texts here are stored, so rewording one needs a new state version.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};
use nexus_ids::{CallerId as _, NodeId, RepoId, TaskId};

use crate::cluster;
use crate::conversation::ownership::short_name;
use crate::conversation::people;
use crate::kernel::context::Context;
use crate::kernel::store::{Direction, Fault, Read, Store};
use crate::kernel::tables::{Table, TableId};
use crate::protocol::command::board::Move;
use crate::protocol::command::{
    ClusterCommand, Command, NotificationCommand, ProfileCommand, ProjectCommand, RepoCommand,
    RetentionCommand, TokenCommand,
};
use crate::protocol::entry::Actor;
use crate::protocol::limits::audit::{
    DETAIL_CHARS_MAX, NAME_CHARS_MAX, REFUSALS_MAX, REFUSALS_PER_MACHINE_MAX,
};
use crate::protocol::rejection::Rejection;
use crate::protocol::texts;
use crate::work::consent::SharedSettings;
use crate::work::{repos, senders, tasks};

/// The audit records of accepted commands, by number.
pub(crate) const AUDIT: Table<u64, AuditRecord> = Table::new(TableId::Audit);
/// The audit records of refused commands, by number.
pub(crate) const REFUSALS: Table<u64, AuditRecord> = Table::new(TableId::Refusals);

/// One record of the audit log. Its texts have no control characters.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct AuditRecord {
    /// The time, in milliseconds since 1970.
    #[n(0)]
    pub at: u64,
    /// The machine that sent the command.
    #[n(1)]
    pub node: NodeId,
    /// That machine's name at the time.
    #[n(2)]
    pub machine: String,
    /// The caller's name, as that machine states it; empty for a command of the node itself.
    /// A refused attempt to act as another owner's caller has the machine's owner instead.
    #[n(3)]
    pub by: String,
    /// The action, such as `approve` or `settings`.
    #[n(4)]
    pub action: String,
    /// The task, repository or other object of the action; may be empty.
    #[n(5)]
    pub subject: String,
    /// Further details; may be empty.
    #[n(6)]
    pub detail: String,
    /// True if the sender lacked the permission.
    #[n(7)]
    pub is_refused: bool,
}

/// The action, subject and detail of a record.
type Description = (&'static str, String, String);

/// Returns all records, oldest first. A repeated refusal appears once, at its latest time.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn entries(state: &dyn Read) -> Result<Vec<AuditRecord>, Fault> {
    latest(state, usize::MAX)
}

/// Returns the newest `limit` records of accepted commands, and as many refusals, oldest first.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn latest(state: &dyn Read, limit: usize) -> Result<Vec<AuditRecord>, Fault> {
    let refusals = REFUSALS.rows(state, REFUSALS.all(), Direction::Reverse).take(limit);
    let rows = refusals.chain(AUDIT.rows(state, AUDIT.all(), Direction::Reverse).take(limit));
    let mut all = rows.map(|row| Ok(row?.1)).collect::<Result<Vec<AuditRecord>, Fault>>()?;
    all.reverse();
    all.sort_by_key(|record| record.at);
    Ok(all)
}

/// Records an action of the command's actor.
pub(crate) fn record(
    context: &mut Context<'_>,
    action: &str,
    subject: &str,
    detail: &str,
) -> Result<(), Fault> {
    let by = actor_id(context.actor);
    record_by(context, by, action, subject, detail)
}

/// Records an action that a node reports for a person, given by name or id.
pub(crate) fn record_by(
    context: &mut Context<'_>,
    by: &str,
    action: &str,
    subject: &str,
    detail: &str,
) -> Result<(), Fault> {
    let record = new_record(context, by, [action, subject, detail])?;
    append(context.state, &AUDIT, &record)
}

/// Returns the numbers of the records of accepted commands before a time, oldest first.
pub(crate) fn older_than(state: &dyn Read, at: u64) -> impl Iterator<Item = Result<u64, Fault>> {
    let rows = AUDIT.rows(state, AUDIT.all(), Direction::Forward);
    rows.take_while(move |row| !row.as_ref().is_ok_and(|(_, it)| it.at >= at)).map(|row| Ok(row?.0))
}

/// Records a command that has succeeded, if commands of its kind are audited.
pub(crate) fn record_command(context: &mut Context<'_>, command: &Command) -> Result<(), Fault> {
    let Some((action, subject, detail)) = describe(context.state, command)? else { return Ok(()) };
    record(context, action, &subject, &detail)
}

/// Returns whether a command of an audited kind has failed for lack of permission.
pub(crate) fn is_audited_refusal(
    context: &Context<'_>,
    command: &Command,
    refusal: &Rejection,
) -> Result<bool, Fault> {
    Ok(matches!(refusal, Rejection::Forbidden { .. })
        && describe(context.state, command)?.is_some())
}

/// Returns the record of a command that its sender may not propose.
pub(crate) fn refusal_of(context: &Context<'_>, command: &Command) -> Result<AuditRecord, Fault> {
    let (action, subject, detail) = if let Command::Repo(RepoCommand::Add(add)) = command {
        ("settings", add.name.clone(), SharedSettings::describe_attempt(context.state, add)?)
    } else if let Some(node) = command.removed_member() {
        ("remove", cluster::display_name(context.state, node)?, String::new())
    } else if let Command::Cluster(ClusterCommand::SetOwner { node, person }) = command {
        ("owner", cluster::display_name(context.state, *node)?, person.clone())
    } else {
        describe(context.state, command)?
            .unwrap_or_else(|| (command.kind(), String::new(), String::new()))
    };

    // Otherwise any machine could fill the log with refusals under a colleague's name.
    let foreign =
        if context.shares_names { None } else { senders::foreign_caller(context, command)? };
    let record = if let Some(id) = foreign {
        let owner = cluster::owner_of(context.state, context.node)?.unwrap_or_default();
        let separator = if detail.is_empty() { "" } else { ": " };
        let detail = format!("as {}{separator}{detail}", short_name(&id));
        new_record(context, &owner, [action, &subject, &detail])?
    } else {
        new_record(context, actor_id(context.actor), [action, &subject, &detail])?
    };
    Ok(AuditRecord { is_refused: true, ..record })
}

/// Stores a refusal. It replaces an equal one, or at a limit, the oldest one.
pub(crate) fn keep_refusal(store: &mut dyn Store, record: &AuditRecord) -> Result<(), Fault> {
    let rows = REFUSALS.rows(&*store, REFUSALS.all(), Direction::Forward);
    let all = rows.collect::<Result<Vec<_>, _>>()?;
    let own: Vec<_> = all.iter().filter(|(_, it)| it.node == record.node).collect();
    let is_equal = |it: &AuditRecord| *record == AuditRecord { at: record.at, ..it.clone() };
    let replaced = match own.iter().copied().find(|(_, it)| is_equal(it)) {
        Some(equal) => Some(equal),
        None if own.len() >= REFUSALS_PER_MACHINE_MAX => own.first().copied(),
        None if all.len() >= REFUSALS_MAX => all.first(),
        None => None,
    };
    append(store, &REFUSALS, record)?;
    replaced.map_or(Ok(()), |(number, _)| REFUSALS.delete(store, *number))
}

/// Stores a record under the next number.
fn append(
    store: &mut dyn Store,
    table: &Table<u64, AuditRecord>,
    record: &AuditRecord,
) -> Result<(), Fault> {
    let last = table.keys(&*store, table.all(), Direction::Reverse).next().transpose()?;
    let number = last.unwrap_or_default().saturating_add(1);
    table.put(store, number, record)
}

fn actor_id(actor: &Actor) -> &str {
    match actor {
        Actor::Node => "",
        Actor::Caller(id) => id,
    }
}

fn new_record(
    context: &Context<'_>,
    by: &str,
    [action, subject, detail]: [&str; 3],
) -> Result<AuditRecord, Fault> {
    let line = |text: &str, max| texts::truncate(text, max).replace(char::is_control, " ");
    let by = match by.caller_kind().person() {
        Some(name) => name.into(),
        None => people::name_of(context.state, by)?,
    };
    Ok(AuditRecord {
        at: context.now.at,
        node: context.node,
        machine: cluster::display_name(context.state, context.node)?,
        by: line(&by, NAME_CHARS_MAX),
        action: action.into(),
        subject: line(subject, NAME_CHARS_MAX),
        detail: line(detail, DETAIL_CHARS_MAX),
        is_refused: false,
    })
}

/// Describes an audited command. A webhook's URL is a secret, so it is left out.
#[expect(clippy::wildcard_enum_match_arm, reason = "most commands are not audited")]
fn describe(state: &dyn Read, command: &Command) -> Result<Option<Description>, Fault> {
    if let Some((task, what @ (Move::Accept | Move::Confirm))) = command.task_move() {
        let action = if *what == Move::Accept { "approve" } else { "confirm" };
        return describe_task(state, action, task).map(Some);
    }
    if let Command::Board(crate::protocol::command::BoardCommand::ConfirmPlan { task, .. }) =
        command
    {
        return describe_task(state, "confirm", *task).map(Some);
    }
    if let Some((repo, branch, commit)) = command.direct_push() {
        let detail = format!("{} to {commit:.7}", branch.unwrap_or("the target branch"));
        return Ok(Some(("push", repo_name(state, repo)?, detail)));
    }
    let none = String::new();
    Ok(Some(match command {
        Command::Repo(RepoCommand::Revert { task, .. }) => describe_task(state, "revert", *task)?,
        Command::Repo(RepoCommand::Purge { task }) => describe_task(state, "purge", *task)?,
        Command::Repo(RepoCommand::RenameTarget { repo, branch: Some(branch), .. }) => {
            ("settings", repo_name(state, repo)?, format!("branch: {branch}"))
        }
        Command::Repo(RepoCommand::ChooseOrigin { repo, address, .. }) => {
            ("settings", repo_name(state, repo)?, format!("origin: {address}"))
        }
        Command::Profile(ProfileCommand::SetReviewer { repo, profile }) => {
            let detail = format!("reviewer: {}", profile.as_deref().unwrap_or("none"));
            ("settings", repo_name(state, repo)?, detail)
        }
        Command::Notification(NotificationCommand::Add(_)) => ("webhook", none, "add".into()),
        Command::Notification(NotificationCommand::Remove { target }) => {
            ("webhook", format!("{target}"), "remove".into())
        }
        Command::Token(TokenCommand::Create(spec)) => ("token", spec.name.clone(), "create".into()),
        Command::Token(TokenCommand::Revoke { name }) => ("token", name.clone(), "revoke".into()),
        Command::Project(ProjectCommand::SetQuota { bytes }) => {
            ("quota", none, format!("{bytes} bytes"))
        }
        Command::Retention(RetentionCommand::Set(it)) => {
            ("retention", none, format!("{} days, meetings {} days", it.days, it.meeting_days))
        }
        Command::Retention(RetentionCommand::CleanUp) => ("retention", none, "clean up".into()),
        _ => return Ok(None),
    }))
}

/// Names a task by its number and result. Its title is left out, since retention has to delete it.
fn describe_task(state: &dyn Read, action: &'static str, id: TaskId) -> Result<Description, Fault> {
    let result = tasks::task(state, id)?.and_then(|task| task.workflow?.code?.result);
    let detail = result.map(|result| format!("commit {:.7}", result.commit));
    Ok((action, format!("task {id}"), detail.unwrap_or_default()))
}

fn repo_name(state: &dyn Read, id: &RepoId) -> Result<String, Fault> {
    Ok(repos::repository(state, id)?.map(|repo| repo.name).unwrap_or_default())
}
