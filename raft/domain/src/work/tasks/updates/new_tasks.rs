//! Creates tasks, and starts them.

use alloc::borrow::ToOwned;
use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::TaskId;

use crate::conversation::conversations;
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::Fault;
use crate::protocol::command::tasks::Metadata;
use crate::protocol::limits;
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::Reply;
use crate::work::pauses::Work;
use crate::work::tasks::model::{Stage, StepKind, Task, Workflow};
use crate::work::tasks::queries::lookup;
use crate::work::tasks::tables;
use crate::work::tasks::updates::rows;
use crate::work::tasks::updates::task_update::TaskUpdate;
use crate::work::tasks::validation::settings;

/// The fields of a new task.
pub(crate) struct NewTask<'a> {
    pub(crate) source_meeting: Option<&'a str>,
    pub(crate) metadata: Option<&'a Metadata>,
    pub(crate) ttl: Option<u64>,
    pub(crate) title: Option<&'a str>,
    pub(crate) text: Option<&'a str>,
}

/// Creates a pending task.
pub(crate) fn new(context: &mut Context<'_>, wanted: &NewTask<'_>) -> Result<Task, CommandError> {
    new_by(context, wanted, None)
}

/// Creates a pending task whose author has this id, or else is the caller.
fn new_by(
    context: &mut Context<'_>,
    wanted: &NewTask<'_>,
    author: Option<&str>,
) -> Result<Task, CommandError> {
    settings::check_title_and_text(wanted.title, wanted.text)?;
    wanted.metadata.map_or(Ok(()), settings::check_metadata)?;
    if let Some(ttl) = wanted.ttl
        && !(1..=limits::TASK_TTL_TICKS_MAX).contains(&ttl)
    {
        return Err(Rejection::invalid("ttl", "must be from one millisecond to 366 days").into());
    }
    settings::check_meeting(context.state, wanted.source_meeting)?;
    let mut totals = tables::TASK_TOTALS.get(context.state, ())?.unwrap_or_default();
    if totals.count >= limits::TASKS_MAX {
        let what = "tasks: the cluster has 100,000, which is the limit; a person can delete \
            finished ones with `nexus retention --days DAYS`";
        return Err(Rejection::full(what).into());
    }
    let Some(id) = totals.last.checked_add(1) else {
        return Err(Rejection::Impossible { what: "the last number of a task".into() }.into());
    };
    let (author, name) = match author {
        Some(author) => (author.to_owned(), String::new()),
        None => {
            let caller = conversations::mark_active(context)?;
            (caller.id.clone(), rows::shown_name(&caller))
        }
    };
    totals.last = id;
    totals.count = totals.count.saturating_add(1);
    tables::TASK_TOTALS.put(context.state, (), &totals)?;
    let task = Task {
        id: TaskId(id),
        status: Stage::Ready.status(),
        progress: 0,
        source_meeting: wanted.source_meeting.map(ToOwned::to_owned),
        metadata: wanted.metadata.map(|metadata| metadata.json.clone()),
        target: wanted.metadata.map_or_else(String::new, |metadata| metadata.target.clone()),
        result_uri: None,
        error_message: None,
        created_at: context.now.at,
        created_by: author.clone(),
        updated_at: context.now.at,
        updated_by: author,
        updated_by_name: name,
        ttl: wanted.ttl,
        opened_tick: context.now.tick,
        finished_tick: None,
        title: wanted.title.map(ToOwned::to_owned),
        workflow: None,
        draft: None,
        key: None,
        schedule: None,
        scheduled_by: None,
    };
    rows::save(context, None, &task)?;
    rows::save_text(context.state, TaskId(id), wanted.text)?;
    Ok(task)
}

/// Creates a task on behalf of an author, with settings from [`Workflow::inherited`]. The entry
/// needs no caller. [`TaskUpdate::launch`] then starts the task.
pub(crate) fn derive(
    context: &mut Context<'_>,
    author: &str,
    wanted: &NewTask<'_>,
    mut work: Workflow,
) -> Result<TaskUpdate, CommandError> {
    let task = new_by(context, wanted, Some(author))?;
    work.needs = settings::needs(context, task.id, &work.needs)?;
    let by = context.caller.map_or(crate::conversation::chat::CLUSTER, |caller| &caller.id).into();
    Ok(TaskUpdate { task, workflow: work, by })
}

impl TaskUpdate {
    /// Starts a new task or a to-do, and writes it. Without criteria, its title is the criterion.
    pub(crate) fn launch(mut self, context: &mut Context<'_>) -> Result<Reply, CommandError> {
        if self.workflow.criteria.is_empty() {
            let missing = || Rejection::invalid("title", "is missing; give the task one first");
            self.workflow.criteria.push(self.task.title.clone().ok_or_else(missing)?);
        }
        if let Some(placement) = self.workflow.placement.as_mut().filter(|it| it.profile.is_some())
        {
            // The profile may have changed since the settings were stored.
            placement.agent = None;
            settings::resolve_profile(context.state, placement)?;
        }
        settings::check_plan_settings(context.state, &mut self.workflow)?;
        if self.workflow.person.is_none() {
            let starter = context.caller.map_or(&self.task.created_by, |caller| &caller.id);
            self.workflow.person = Work::Caller(starter).person(context.state)?;
        }
        self.workflow.stage = Stage::Unconfirmed;
        if !self.workflow.is_risky {
            self.enqueue_and_begin(context)?;
        }
        self.save(context)
    }
}

/// Copies the comments of a to-do to a task that is made from it.
pub(crate) fn copy_comments(
    context: &mut Context<'_>,
    from: TaskId,
    to: &mut TaskUpdate,
) -> Result<(), Fault> {
    let steps = lookup::steps(context.state, from).collect::<Result<Vec<_>, _>>()?;
    let mut comments = steps.iter().rev().filter(|step| step.kind == StepKind::Commented);
    comments.try_for_each(|step| to.push_step(context.state, step))
}
