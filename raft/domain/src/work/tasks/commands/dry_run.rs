//! Predicts who would get a task that is not saved yet.
//!
//! The prediction has no rules of its own. It creates the task in a copy of the state, and asks
//! the scheduler's queries about it.

use alloc::string::String;
use alloc::vec::Vec;

use crate::conversation::conversations;
use crate::kernel::clock;
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Fault, Overlay, Read};
use crate::protocol::command::board::Plan;
use crate::protocol::command::{Client, ConversationCommand};
use crate::protocol::entry::Actor;
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::Reply;
use crate::work::reactions;
use crate::work::tasks::commands::creation;
use crate::work::tasks::commands::offered::Person;
use crate::work::tasks::model::Workflow;
use crate::work::tasks::queries::lookup;
use crate::work::tasks::queries::machines::Machines;
use crate::work::tasks::queries::waiting::{Waiting, waiting_for};

/// The state of a task right after its creation.
#[derive(Clone, Debug)]
pub struct DryRun {
    /// The task's settings, as they would be stored.
    pub workflow: Workflow,
    /// The reason why the task would wait.
    pub waiting: Option<Waiting>,
    /// False if an open agent can get the task too.
    pub needs_worker: bool,
    /// The names of the machines that could start the task now, each with its agent.
    pub workers: Vec<(String, String)>,
}

/// Returns what would happen if a person started this task now, or why that would be refused.
pub fn dry_run(
    state: &dyn Read,
    person: Person<'_>,
    plan: &Plan,
) -> Result<Result<DryRun, Rejection>, Fault> {
    let mut copy = Overlay::new(state);
    let context = &mut Context {
        state: &mut copy,
        events: &mut Vec::new(),
        index: u64::MAX,
        now: clock::clock(state)?,
        node: person.node,
        actor: &Actor::Caller(person.id.into()),
        caller: None,
        shares_names: false,
        react: reactions::react,
    };
    match create_and_inspect(context, person, plan) {
        Ok(found) => Ok(Ok(found)),
        Err(CommandError::Refused(rejection)) => Ok(Err(rejection)),
        Err(CommandError::Fault(fault)) => Err(fault),
    }
}

fn create_and_inspect(
    context: &mut Context<'_>,
    person: Person<'_>,
    plan: &Plan,
) -> Result<DryRun, CommandError> {
    let impossible = || Rejection::Impossible { what: "dry_run".into() };

    // A node registers a person before their first write there.
    let register =
        ConversationCommand::Register { client: Client::Other, cwd: String::new(), incarnation: 0 };
    match conversations::caller_row(context.state, person.id)? {
        Some(row) if row.home == person.node => {}
        Some(row) => drop(conversations::run(&mut context.on_behalf_of(&row), &register)?),
        None => drop(conversations::run(context, &register)?),
    }
    let caller = conversations::caller_row(context.state, person.id)?.ok_or_else(impossible)?;

    let Reply::Task { id, .. } = creation::create(&mut context.on_behalf_of(&caller), plan)? else {
        return Err(impossible().into());
    };
    let state: &dyn Read = context.state;
    let task = lookup::task(state, id)?.ok_or_else(impossible)?;
    let waiting = waiting_for(state, &task)?;
    let work = task.workflow.ok_or_else(impossible)?;

    let machines = Machines::load(state)?;
    let able = machines.able(state, &work)?.into_iter();
    let workers = able.map(|(it, offer)| (it.name.clone(), work.agent_under(offer).into()));
    let workers = workers.collect();
    Ok(DryRun { needs_worker: machines.needs_worker(&work), workflow: work, waiting, workers })
}
