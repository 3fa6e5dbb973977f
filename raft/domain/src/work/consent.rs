//! Consent: another person's work spends a machine's tokens, or lands through it, only if that
//! machine's owner agrees.
//!
//! Each [`Subject`] records its *sources*, the machines that changed it. A machine proceeds if it
//! trusts each source, or has consented since that source's last change. The state machine routes
//! work by this rule, and a node calls [`missing`] again just before it runs or pushes anything.
//! Work that is older than consent has no source, and its ledger says that it is exempt.
//!
//! `trust` has the lasting choices of people. `ledger`, `settings` and `heads` apply the rule to
//! tasks, settings and target branches. `requests` derives the open questions from the state, so a
//! request ends with its cause, and applies their answers.

mod backlog;
mod heads;
mod ledger;
mod renaming;
mod requests;
mod settings;
mod shared_settings;
pub(crate) mod tables;
mod trust;

use alloc::vec::Vec;

use nexus_ids::{NodeId, TaskId};

use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Fault, Read};
use crate::protocol::command::ConsentCommand;
use crate::protocol::event::Event;
use crate::protocol::reply::Reply;
use crate::work::repos::{self, Repository};
use crate::work::tasks;

pub use crate::protocol::command::consent::{Answer, Subject};
pub use crate::work::consent::backlog::Backlog;
pub use crate::work::consent::heads::accepted_head;
pub(crate) use crate::work::consent::heads::{Mover, record_move};
pub(crate) use crate::work::consent::ledger::{
    DECLINED, TaskSources, index_key, machine_of, record_approval, record_author, record_claim,
    record_creation, record_instructions, record_subtask_authors, record_work,
};
pub use crate::work::consent::ledger::{Ledger, given_for_tasks};
pub(crate) use crate::work::consent::renaming::rename_person;
pub(crate) use crate::work::consent::requests::record_assignment;
pub use crate::work::consent::requests::{Request, requests};
pub use crate::work::consent::settings::{Pending, ProposedSettings, pending_settings};
pub(crate) use crate::work::consent::settings::{
    on_add, retire_approver, schedule_settling, settle_some,
};
pub use crate::work::consent::shared_settings::SharedSettings;
pub(crate) use crate::work::consent::trust::{
    Choices, Trust, inherit, inherited_by, may_administer, on_grant, record_departure,
    restore_denial,
};
pub use crate::work::consent::trust::{Standing, answers_for, standing, trusts};

/// Returns the sources of a subject that lack a machine's consent. If there are none, the machine
/// may proceed. For settings, this concerns those in force.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn missing(state: &dyn Read, machine: NodeId, subject: &Subject) -> Result<Vec<NodeId>, Fault> {
    let trust = Trust::load(state)?;
    Ok(match subject {
        Subject::Task(id) => sources_of(state, *id)?.missing(&trust, machine, None),
        Subject::Push(id) => Vec::from_iter(sources_of(state, *id)?.missing_push(&trust, machine)),
        Subject::Settings(id) => {
            let repo = repos::repository(state, id)?.unwrap_or_default();
            settings::backlog(&repo, machine)
                .map(|it| it.missing(&trust, machine))
                .unwrap_or_default()
        }
        Subject::Head(id, branch) => {
            let repo = repos::repository(state, id)?.unwrap_or_default();
            let backlog = heads::backlog(&repo, branch.as_deref(), machine);
            backlog.map(|it| it.missing(&trust, machine)).unwrap_or_default()
        }
    })
}

/// Returns whether a machine has declined the current revision of a subject, and has not trusted
/// its sources since.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn is_declined(state: &dyn Read, machine: NodeId, subject: &Subject) -> Result<bool, Fault> {
    let was_declined = match subject {
        Subject::Task(id) | Subject::Push(id) => sources_of(state, *id)?.is_declined(machine),
        Subject::Settings(id) => {
            let repo = repos::repository(state, id)?.unwrap_or_default();
            settings::backlog(&repo, machine).is_some_and(|it| it.is_declined)
        }
        Subject::Head(id, branch) => {
            let repo = repos::repository(state, id)?.unwrap_or_default();
            heads::backlog(&repo, branch.as_deref(), machine).is_some_and(|it| it.is_declined)
        }
    };
    Ok(was_declined && !missing(state, machine, subject)?.is_empty())
}

fn sources_of(state: &dyn Read, id: TaskId) -> Result<TaskSources, Fault> {
    let work = tasks::task(state, id)?.and_then(|task| task.workflow);
    TaskSources::load(state, &work.unwrap_or_default())
}

/// The reason why a machine does no work on a target branch, whatever the task.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Block {
    /// The settings or the head wait for its consent.
    Unanswered,
    /// It has declined one of them.
    Declined,
}

/// Returns why a machine does no work on a target branch; `None` if it may work there.
pub(crate) fn block(
    trust: &Trust,
    repo: &Repository,
    branch: Option<&str>,
    machine: NodeId,
) -> Option<Block> {
    let head = heads::backlog(repo, branch, machine);
    let by_settings = settings::backlog(repo, machine).and_then(|it| it.block(trust, machine));
    by_settings.or_else(|| head?.block(trust, machine))
}

/// Returns the name and revision of the change that a machine has declined on a target branch.
pub(crate) fn declined_change(
    repo: &Repository,
    branch: Option<&str>,
    machine: NodeId,
) -> Option<(&'static str, u64)> {
    if let Some(open) = settings::backlog(repo, machine).filter(|it| it.is_declined) {
        return Some(("settings", open.revision));
    }
    let open = heads::backlog(repo, branch, machine).filter(|it| it.is_declined)?;
    Some(("commits", open.revision))
}

pub(crate) fn run(
    context: &mut Context<'_>,
    command: &ConsentCommand,
) -> Result<Reply, CommandError> {
    match command {
        ConsentCommand::Trust { machine, by } => trust::add(context, *machine, by)?,
        ConsentCommand::TrustPerson { person, by } => trust::add_person(context, person, by)?,
        ConsentCommand::Answer { subject, revision, answer, by } => {
            requests::answer(context, subject, *revision, *answer, by)?;
        }
        ConsentCommand::AskHead { repo, branch, commit, text } => {
            heads::report(context, repo, branch.as_deref(), commit, Some(text.as_str()))?;
        }
        ConsentCommand::AcceptHead { repo, branch, commit } => {
            heads::report(context, repo, branch.as_deref(), commit, None)?;
        }
    }
    settings::accept_trusted(context)?;
    reroute(context)?;
    Ok(Reply::Done)
}

/// Makes the scheduler, the merge queues and the nodes look again after a change of consent.
pub(crate) fn reroute(context: &mut Context<'_>) -> Result<(), Fault> {
    context.events.push(Event::Team);
    let repos = repos::all(context.state)?;
    context.events.extend(repos.into_iter().map(|repo| Event::Repo { id: repo.id }));
    tasks::schedule_assignment(context)?;
    tasks::schedule_failover(context)
}

/// Forgets the choices of a removed member and those about it, and withdraws its settings.
pub(crate) fn forget_member(context: &mut Context<'_>, node: NodeId) -> Result<(), Fault> {
    trust::forget(context.state, node)?;
    settings::withdraw(context, node, None)?;
    reroute(context)
}
