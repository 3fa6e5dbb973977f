//! The actions that are offered with a task: those that the guard would permit now.

use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::NodeId;

use crate::kernel::clock;
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Fault, Overlay, Read};
use crate::protocol::command::board::{Evidence, Move};
use crate::protocol::command::{BoardCommand, Command};
use crate::protocol::entry::Actor;
use crate::protocol::rejection::Rejection;
use crate::work::tasks::commands::guard::{self, Comment};
use crate::work::tasks::model::{Action, StepKind, Task, Workflow};
use crate::work::tasks::queries::{lookup, schedule_lists};
use crate::work::tasks::updates::task_update::TaskUpdate;
use crate::work::{reactions, senders};

/// A person's id that no caller has, because it contains a space.
const ANY_PERSON: &str = "person:any one";

/// A person, and the machine from which they would act.
#[derive(Clone, Copy, Debug)]
pub struct Person<'a> {
    /// The id: `person:NAME`.
    pub id: &'a str,
    /// The machine.
    pub node: NodeId,
}

/// Returns the actions that would succeed with valid arguments: for this person, or else for the
/// caller who is best placed to take each.
pub fn offered_actions(
    state: &dyn Read,
    task: &Task,
    person: Option<Person<'_>>,
) -> Result<Vec<Action>, Fault> {
    let fits_stage = |action: &Action| {
        let requeues = *action == Action::Accept
            && task.workflow.as_ref().is_some_and(Workflow::can_be_requeued);
        requeues || action.stages(task.workflow.is_some()).contains(&task.stage())
    };
    let mut trial = Trial::new(state, task, person)?;
    let mut offered = Vec::new();
    for action in Action::ALL.into_iter().filter(fits_stage) {
        if trial.refusal(action)?.is_none() && !is_futile(state, task, action)? {
            offered.push(action);
        }
    }
    Ok(offered)
}

/// Returns the refusal that a person's action would get, whatever its arguments.
pub fn refusal_of(
    state: &dyn Read,
    task: &Task,
    person: Person<'_>,
    action: Action,
) -> Result<Option<Rejection>, Fault> {
    Trial::new(state, task, Some(person))?.refusal(action)
}

/// Returns whether a permitted action would lead nowhere.
fn is_futile(state: &dyn Read, task: &Task, action: Action) -> Result<bool, Fault> {
    use StepKind::{Accepted, Conflicted, Landed, Submitted};
    if action == Action::Accept && task.workflow.as_ref().is_some_and(Workflow::can_be_requeued) {
        // After an unresolved conflict, the same change would conflict again.
        let mut kinds = lookup::steps(state, task.id).map(|step| step.map(|step| step.kind));
        let last =
            kinds.find(|it| matches!(it, Err(_) | Ok(Accepted | Conflicted | Landed | Submitted)));
        return Ok(last.transpose()? == Some(Conflicted));
    }
    // `schedules::check_retry` refuses these once it has seen that they resume the task.
    let resumes = matches!(action, Action::Return | Action::Assign | Action::Reopen);
    Ok(resumes && schedule_lists::successor(state, task)?.is_some())
}

/// Asks the guard about one task, without writing anything.
struct Trial<'a> {
    state: &'a dyn Read,
    task: &'a Task,
    /// `None` for a to-do, which has no guard: its actions are updates of its status.
    update: Option<TaskUpdate>,
    person: Option<Person<'a>>,
    /// True if the person acts from a temporary machine.
    is_restricted: bool,
    now: clock::Clock,
}

impl<'a> Trial<'a> {
    fn new(state: &'a dyn Read, task: &'a Task, person: Option<Person<'a>>) -> Result<Self, Fault> {
        let load = |work| TaskUpdate { task: task.clone(), workflow: work, by: String::new() };
        Ok(Self {
            state,
            task,
            update: task.workflow.clone().map(load),
            person,
            is_restricted: person.map_or(Ok(false), |it| senders::is_restricted(state, it.node))?,
            now: clock::clock(state)?,
        })
    }

    fn refusal(&mut self, action: Action) -> Result<Option<Rejection>, Fault> {
        let Some(update) = &mut self.update else { return Ok(None) };
        update.by =
            self.person.map_or_else(|| best_placed(&update.workflow, action), |it| it.id).into();
        let context = Context {
            state: &mut Overlay::new(self.state),
            events: &mut Vec::new(),
            index: 0,
            now: self.now,
            node: self.person.map(|person| person.node).unwrap_or_default(),
            actor: &Actor::Caller(update.by.clone()),
            caller: None,
            shares_names: false,
            react: reactions::react,
        };
        match guard::permit(&context, update, action, Comment::Given) {
            // On a permanent machine, the rules for senders concern only a person's approvals.
            Ok(()) if self.is_restricted || (self.person.is_some() && action == Action::Accept) => {
                senders::refusal(&context, &command(self.task, action))
            }
            Ok(()) => Ok(None),
            Err(CommandError::Refused(refusal)) => Ok(Some(refusal)),
            Err(CommandError::Fault(fault)) => Err(fault),
        }
    }
}

/// Returns the caller who may take an action if anyone may.
fn best_placed(work: &Workflow, action: Action) -> &str {
    let named = match action {
        Action::Claim | Action::Renew | Action::Submit | Action::Release => work.owner.as_deref(),
        Action::Decline => work.promise.as_ref().map(|promise| promise.by.as_str()),
        Action::Confirm
        | Action::Accept
        | Action::Return
        | Action::Reopen
        | Action::Assign
        | Action::Depend
        | Action::Promise
        | Action::Cancel => None,
    };
    named.unwrap_or(ANY_PERSON)
}

/// Returns an action's command without arguments, on which the rules for senders do not depend.
fn command(task: &Task, action: Action) -> Command {
    let what = match action {
        Action::Confirm => Move::Confirm,
        Action::Claim => Move::Claim,
        Action::Renew => Move::Renew,
        Action::Submit => Move::Submit(Evidence::default()),
        Action::Release => Move::Release,
        Action::Accept => Move::Accept,
        Action::Return => Move::Return,
        Action::Reopen => Move::Reopen,
        Action::Assign => Move::Assign { owner: None, tokens_max: None },
        Action::Depend => Move::Depend(Vec::new()),
        Action::Promise => Move::Promise { by: None, at: None },
        Action::Decline => Move::Decline,
        Action::Cancel => Move::Cancel,
    };
    Command::Board(BoardCommand::Move {
        task: task.id,
        epoch: None,
        text: String::new(),
        what,
        revision: None,
    })
}
