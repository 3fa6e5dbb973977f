//! `nexus task`: creates, shows and changes tasks.

mod access;
mod add;
mod agent_steps;
pub(crate) mod answer;
mod approve;
mod attachments;
mod changes;
mod diff;
mod open;
pub(crate) mod own_clone;
mod plan;
mod plan_summary;
mod preview;
pub(crate) mod project;
mod schedules;
pub(crate) mod set_aside;
mod several;
pub(crate) mod show;
mod start;
mod undo;
pub(crate) mod wait;

use nexus_contract::board::{Action, Board, BoardInput, Priority, Stage};
use nexus_contract::http::Reading;
use nexus_contract::tasks::{GetTask, GetTaskInput, ListTasks, ListTasksInput, Task};
use nexus_contract::{ErrorCode, Hint, limits};
use nexus_node_config::value;
use nexus_rt::boxed;
pub(crate) use show::warning_lines;

use crate::out::Out;
use crate::outbox::{self, QueueArgs};
use crate::person::{CallerArgs, print_answer};
use crate::{Exit, Failure, words};

const AFTER_HELP: &str = "\
A task with acceptance criteria goes to an agent, and is reviewed. In a
repository from `nexus repo add`, nexus also checks and merges the result.
A task without criteria is a to-do until you start it.

Examples:
  nexus task add \"Add a cart that sums its prices\" --wait
  nexus task                       list the tasks
  nexus task add \"Buy a domain\"    add a to-do
  nexus task start 1               give it to an agent, or: task done 1
  nexus repo add --agent codex     start agents for tasks in this repository
  nexus task add \"Add a cart\" --criterion \"cargo test passes\"
  nexus task show 2                show its check, result and history
  nexus task request-changes 2 \"an empty cart panics\"
  nexus task approve 2 --wait";

const WAIT_HELP: &str = "\
Ctrl-C and --timeout only stop watching. A script never approves: it returns at
the review.

Exit codes:
  0  Finished work or an answer waits for its review, or the task is done
  1  The work is unfinished, has failed its check, cannot start, or was
     cancelled
  5  A question, a plan, a subtask, an approval or a consent waits for a person
  6  The time of --timeout has run out";

/// Arguments of `nexus task`.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct TaskArgs {
    #[command(subcommand)]
    verb: Option<Verb>,
    /// The acting person and the output format.
    #[command(flatten)]
    pub caller: CallerArgs,
}

#[derive(Debug, clap::Subcommand)]
enum Verb {
    /// List open and recently finished tasks
    #[command(alias = "ls")]
    List {
        /// List the newest tasks of all stages, including failed and cancelled ones
        #[arg(long)]
        all: bool,
        /// List the schedules, with their next times
        #[arg(long, conflicts_with = "all")]
        scheduled: bool,
    },
    /// Create a task
    #[command(aliases = ["create", "new"])]
    Add(Box<add::AddArgs>),
    /// Give one or more to-dos to agents, or run a schedule now
    Start(Box<start::StartArgs>),
    /// Show a task, with its result and history
    #[command(aliases = ["view", "status"])]
    Show {
        /// The task's id
        id: String,
        /// Print only the diff, at any size, for `git apply`
        #[arg(long)]
        diff: bool,
        /// Print only what has changed since the task's approval, such as a resolved conflict
        #[arg(long, conflicts_with = "diff")]
        resolution: bool,
        /// Print only the proposed plan, for `approve-start --from`
        #[arg(long, conflicts_with_all = ["diff", "resolution"])]
        plan: bool,
        /// Print the history with the whole text of every answer and check
        #[arg(long, conflicts_with_all = ["diff", "resolution", "plan"])]
        full: bool,
    },
    /// Follow a task. In a terminal, answer its questions, review it and merge it
    #[command(aliases = ["watch", "follow"], after_help = WAIT_HELP)]
    Wait {
        /// The task's id
        id: String,
        /// Stop watching after this time, such as 30m; the task continues
        #[arg(long, value_name = "DURATION", value_parser = value::seconds)]
        timeout: Option<u64>,
    },
    /// Open a shell in a task's workspace, to try the result or take over
    Open(open::OpenArgs),
    /// Change a task that is not finished
    Edit(Box<EditArgs>),
    /// Comment on a task; its assignee is notified
    Comment {
        /// The task's id
        id: String,
        /// The comment
        #[arg(required = true)]
        text: Vec<String>,
        /// Name the file that the comment is about
        #[arg(long, value_name = "PATH")]
        file: Option<String>,
        /// Name the line in that file
        #[arg(long, value_name = "N", requires = "file")]
        line: Option<u64>,
        #[command(flatten)]
        queue: QueueArgs,
    },
    /// Let one or more tasks start, or confirm a plan. Required for high-risk tasks, and before a
    /// worker runs a task that an agent created
    #[command(name = "approve-start")]
    Confirm(plan::ConfirmArgs),
    /// Assign a task to yourself and start it
    #[command(visible_alias = "take")]
    Claim(TaskRef),
    /// Give up a task that you claimed
    Release(TaskRef),
    /// Submit a task for review, or finish a to-do
    #[command(visible_alias = "done", alias = "finish")]
    Submit {
        #[command(flatten)]
        task: TaskRef,
        /// Name a file that you added or changed (repeatable)
        #[arg(long = "file", value_name = "PATH")]
        files: Vec<String>,
        /// Attach test output or a result; `-` reads standard input
        #[arg(long, value_name = "TEXT")]
        output: Option<String>,
        /// Attach a diff; `-` reads standard input
        #[arg(long, value_name = "TEXT")]
        diff: Option<String>,
    },
    /// Approve one or more submitted tasks; a repository's --land decides if they are merged
    #[command(alias = "accept")]
    Approve(approve::ApproveArgs),
    /// Request changes to a submitted task, or reply to its agent's question
    #[command(visible_alias = "reply")]
    RequestChanges {
        /// The task's id
        id: String,
        /// The changes that you want; required unless the submission has comments
        text: Vec<String>,
        /// Fail unless the task is at this revision [default: the one that you last read]
        #[arg(long, value_name = "N")]
        revision: Option<u64>,
        #[command(flatten)]
        queue: QueueArgs,
    },
    /// Reassign or retry a task
    #[command(aliases = ["assign", "retry"])]
    Reassign {
        /// The task's id
        id: String,
        /// The new assignee [default: assign it automatically again, such as to a new agent]
        #[arg(value_name = "ASSIGNEE")]
        owner: Option<String>,
        /// Give the next assignee these instructions
        #[arg(long, value_name = "TEXT")]
        comment: Option<String>,
        /// Set a new token budget
        #[arg(long, value_name = "N", value_parser = value::tokens)]
        max_tokens: Option<u64>,
    },
    /// Set the dependencies of a task
    Depend {
        /// The task's id
        id: String,
        /// All tasks that must be done first
        #[arg(value_delimiter = ',')]
        after: Vec<String>,
    },
    /// Promise to finish a task by a due date, or ask someone else to
    Promise {
        /// The task's id
        id: String,
        /// The due date, such as 2h or "tomorrow 9:00" [default: the requested date]
        at: Option<String>,
        /// Ask this agent or person to promise the date
        #[arg(long, value_name = "NAME")]
        ask: Option<String>,
    },
    /// Decline a requested due date
    Decline(TaskRef),
    /// Pause one or more schedules
    Pause(ScheduleRef),
    /// Resume one or more schedules, without catching up
    Resume(ScheduleRef),
    /// Cancel one or more tasks, or remove schedules
    Cancel(TaskRef),
    /// Reopen a task that is done, or a cancelled to-do
    Reopen(TaskRef),
    /// Run a task's result in its sandbox, and open it in this machine's browser
    Preview(preview::PreviewArgs),
    /// Undo a task that has landed, through the merge queue
    Revert(undo::RevertArgs),
    /// Cancel a task that has not landed, and erase its work on all machines
    Purge(undo::PurgeArgs),
    /// List or delete the files that were in no commit when their workspace was removed
    SetAside(set_aside::SetAsideArgs),
}

#[derive(Debug, clap::Args)]
struct TaskRef {
    /// The task's id
    id: String,
    /// A comment, such as the reason; or only the ids of further tasks
    text: Vec<String>,
}

#[derive(Debug, clap::Args)]
struct ScheduleRef {
    /// The schedule's id
    id: String,
    /// The ids of further schedules
    #[arg(value_name = "ID", value_parser = value::whole_number)]
    more: Vec<u64>,
}

impl From<ScheduleRef> for TaskRef {
    fn from(ScheduleRef { id, more }: ScheduleRef) -> Self {
        Self { id, text: more.iter().map(u64::to_string).collect() }
    }
}

fn is_id(word: &str) -> bool {
    !word.is_empty() && word.bytes().all(|byte| byte.is_ascii_digit())
}

impl TaskRef {
    fn comment_is_ids(&self) -> bool {
        !self.text.is_empty() && self.text.iter().all(|word| is_id(word))
    }

    /// Returns the comment, unless a part of it may have been meant as another task.
    fn comment(&self) -> Result<String, Failure> {
        words::check_no_further_id(&self.text, "tasks")?;
        Ok(self.text.join(" "))
    }

    /// Returns one task, or several if the comment consists only of further ids.
    fn each(self) -> Result<Vec<Self>, Failure> {
        if let [word] = self.text.as_slice()
            && word.contains([',', '#'])
            && word.split(',').all(|id| is_id(id.trim_start_matches('#')))
        {
            let text = format!("{word:?} is no comment: separate ids by spaces, without #");
            return Err(Failure::Usage(text));
        }
        if !self.comment_is_ids() {
            self.comment()?;
            return Ok(vec![self]);
        }
        let ids = std::iter::once(self.id).chain(self.text);
        Ok(ids.map(|id| Self { id, text: Vec::new() }).collect())
    }
}

#[derive(Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("change").required(true).multiple(true))]
struct EditArgs {
    /// The task's id
    id: String,
    /// Set the title
    #[arg(long, group = "change")]
    title: Option<String>,
    /// Set the description; `-` reads standard input
    #[arg(long, group = "change")]
    text: Option<String>,
    /// Replace all acceptance criteria (repeatable)
    #[arg(long, short, value_name = "TEXT", group = "change")]
    criterion: Vec<String>,
    /// Set the priority: urgent, high, normal or low
    #[arg(long, value_name = "LEVEL", group = "change")]
    priority: Option<Priority>,
    /// Set the project, until work begins; "" clears it
    #[arg(long, visible_alias = "repo", value_name = "NAME", group = "change")]
    project: Option<String>,
    /// Set the profile, while no agent is running; "" clears it
    #[arg(long, value_name = "NAME", group = "change")]
    profile: Option<String>,
    /// Set the agent, while no agent is running; "" clears it
    #[arg(long, group = "change")]
    agent: Option<String>,
    /// Set the model, while no agent is running; "" clears it
    #[arg(long, group = "change")]
    model: Option<String>,
    /// Set the machine, while no agent is running; "" clears it
    #[arg(long, value_name = "MACHINE", group = "change")]
    on: Option<String>,
    /// Set the labels that its workers need, while no agent is running; "" clears them
    #[arg(long, value_name = "LABEL", value_delimiter = ',', group = "change")]
    needs: Option<Vec<String>>,
    /// Reassign it after this time without progress
    #[arg(long, value_name = "TIME", group = "change")]
    idle_timeout: Option<String>,
    /// Stop and ask a person after this many tokens, such as 200k; 0 for no limit
    #[arg(long, value_name = "N", group = "change", value_parser = value::tokens)]
    max_tokens: Option<u64>,
    /// Set the times of a schedule: 1h, "mon-fri 9:00" or a cron expression
    #[arg(long, value_name = "WHEN", group = "change")]
    every: Option<String>,
    /// Set the time zone of a schedule, such as Europe/Berlin
    #[arg(long, value_name = "ZONE", group = "change")]
    time_zone: Option<String>,
    /// Fail unless the task is at this revision [default: the one that you last read]
    #[arg(long, value_name = "N")]
    revision: Option<u64>,
}

/// Runs the command.
///
/// # Errors
/// If the node is unreachable or refuses the request.
#[boxed]
pub async fn run(args: TaskArgs, out: &mut Out) -> Result<Exit, Failure> {
    let TaskArgs { verb, mut caller } = args;
    let verb = verb.unwrap_or(Verb::List { all: false, scheduled: false });
    let queue = verb.queue();
    let is_list = matches!(verb, Verb::List { .. });
    caller.person.may_queue = queue.is_some_and(|queue| queue.is_on(out));
    let queue_hint = if matches!(&verb, Verb::Add(args) if args.wait) {
        Some("replace --wait with --start --queue to add it on return")
    } else if queue.is_some() && !caller.person.may_queue {
        Some("add --queue to apply it on return")
    } else {
        None
    };
    let queue_hint = if out.is_json() { None } else { queue_hint };
    match Box::pin(dispatch(&caller, verb, out)).await {
        Err(Failure::Refused(error))
            if let Some(hint) = queue_hint
                && error.code == ErrorCode::NoQuorum
                && error.hint().is_none() =>
        {
            Err(error.with_hint(Hint::text(hint)).into())
        }
        Ok(exit) if is_list => {
            outbox::show_waiting(&caller.local, out).await;
            Ok(exit)
        }
        ended => ended,
    }
}

impl Verb {
    /// Returns the option of a command whose change can wait in the outbox.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the node queues only these")]
    fn queue(&self) -> Option<QueueArgs> {
        match self {
            Self::Add(args) if !args.wait => Some(args.queue),
            Self::Approve(args) => Some(args.queue),
            Self::Comment { queue, .. } | Self::RequestChanges { queue, .. } => Some(*queue),
            _ => None,
        }
    }
}

async fn dispatch(caller: &CallerArgs, verb: Verb, out: &mut Out) -> Result<Exit, Failure> {
    let of = |action, id: String| BoardInput { action, task_id: Some(id), ..BoardInput::default() };
    let with_comment = |action, task: TaskRef| {
        task.comment().map(|text| BoardInput { text: Some(text), ..of(action, task.id) })
    };
    let each = async |action, task, out: &mut Out| {
        let input = BoardInput { action, ..BoardInput::default() };
        Box::pin(several::run(caller, input, task, out)).await
    };
    let input = match verb {
        Verb::List { scheduled: true, .. } => return schedules::list(caller, out).await,
        Verb::List { all: false, .. } => {
            return caller.call::<Board>(&BoardInput::default(), out, show::board).await;
        }
        Verb::List { all: true, .. } => {
            let input = ListTasksInput { limit: limits::TASKS_MAX, ..ListTasksInput::default() };
            return caller.call::<ListTasks>(&input, out, show::all).await;
        }
        Verb::Show { id, plan: true, .. } if !out.is_json() => {
            return plan::print(caller, &id, out).await;
        }
        Verb::Show { id, diff, resolution, .. } if (diff || resolution) && !out.is_json() => {
            return Box::pin(diff::show(caller, &id, resolution, out)).await;
        }
        Verb::Show { id, full: true, .. } => {
            let input = GetTaskInput { task_id: id, full: Some(true) };
            let reading = |task: &Task| Some(Reading::task(task));
            return Box::pin(caller.read::<GetTask>(&input, out, reading, show::full)).await;
        }
        Verb::Show { id, .. } => return show::task(caller, &of(Action::Show, id), out).await,
        Verb::Wait { id, timeout } => return wait::follow(caller, &id, timeout, out).await,
        Verb::Approve(approval) => return approve::run(caller, approval, out).await,
        Verb::Preview(wanted) => return preview::run(caller, wanted, out).await,
        Verb::Revert(wanted) => return undo::revert(caller, wanted, out).await,
        Verb::Purge(wanted) => return undo::purge(caller, wanted, out).await,
        Verb::Open(wanted) => return open::run(caller, wanted, out).await,
        Verb::SetAside(wanted) => return set_aside::run(&caller.local, &wanted, out),
        Verb::Add(new) => return add::run(caller, *new, out).await,
        Verb::Start(wanted) => return start::run(caller, *wanted, out).await,
        Verb::Edit(edit) => edit_input(*edit)?,
        Verb::Comment { id, text, file, line, queue: _ } => {
            BoardInput { file, line, ..with_comment(Action::Comment, TaskRef { id, text })? }
        }
        Verb::Confirm(tasks) => return plan::confirm(caller, tasks, out).await,
        Verb::Claim(task) => return each(Action::Claim, task, out).await,
        Verb::Release(task) => return each(Action::Release, task, out).await,
        Verb::RequestChanges { id, text, revision, queue: _ } => {
            BoardInput { revision, ..with_comment(Action::Return, TaskRef { id, text })? }
        }
        Verb::Decline(task) => return each(Action::Decline, task, out).await,
        Verb::Pause(schedules) => return each(Action::Pause, schedules.into(), out).await,
        Verb::Resume(schedules) => return each(Action::Resume, schedules.into(), out).await,
        Verb::Cancel(task) => return each(Action::Cancel, task, out).await,
        Verb::Reopen(task) if task.comment_is_ids() => {
            return each(Action::Reopen, task, out).await;
        }
        Verb::Reopen(task) => return Box::pin(reopen(caller, task, out)).await,
        Verb::Submit { task, files, output, diff } => {
            let input = BoardInput {
                action: Action::HandIn,
                files,
                output: text_or_stdin(output)?,
                diff: text_or_stdin(diff)?,
                ..BoardInput::default()
            };
            return Box::pin(several::run(caller, input, task, out)).await;
        }
        Verb::Reassign { id, owner, comment, max_tokens } => {
            if comment.is_some() {
                // First, because the assignment's brief quotes the comments.
                let input = BoardInput { text: comment, ..of(Action::Comment, id.clone()) };
                caller.person.call::<Board>(&caller.local, &input).await?;
            }
            BoardInput { owner, max_tokens, ..of(Action::Assign, id) }
        }
        Verb::Depend { id, after } => BoardInput { depends_on: after, ..of(Action::Depend, id) },
        Verb::Promise { id, at, ask } => BoardInput { at, owner: ask, ..of(Action::Promise, id) },
    };
    change(caller, &input, out).await
}

async fn reopen(caller: &CallerArgs, task: TaskRef, out: &mut Out) -> Result<Exit, Failure> {
    let reason = task.comment()?;
    let id = task.id;
    let lacks_reason = reason.is_empty();
    let action = Action::Reopen;
    let task_id = Some(id.clone());
    let text = Some(reason);
    let input = BoardInput { action, task_id, text, ..BoardInput::default() };
    let error = match change(caller, &input, out).await {
        Err(Failure::Refused(error)) => error,
        ended => return ended,
    };
    let hint = if lacks_reason && error.code == ErrorCode::InvalidArguments {
        format!("run `nexus task reopen {id} REASON`")
    } else if error.code == ErrorCode::Conflict
        && approve::get(caller, &id).await.is_ok_and(|task| task.stage() == Stage::Cancelled)
    {
        format!(
            "add a new task with `nexus task add PROMPT --start`; `nexus task show {id}` has the \
             text of this one"
        )
    } else {
        return Err(Failure::Refused(error));
    };
    Err(error.with_hint(Hint::text(hint)).into())
}

async fn change(caller: &CallerArgs, input: &BoardInput, out: &mut Out) -> Result<Exit, Failure> {
    // The result of a claim has the task's details, which this command does not print.
    let answer = if input.action == Action::Claim {
        caller.person.peek::<Board>(&caller.local, input).await?
    } else {
        caller.person.call::<Board>(&caller.local, input).await?
    };
    print_answer(answer, out, |done, out| {
        out.paragraph(&show::summary(&done.message, done.task.as_ref()), 0);
        let cancelled = if input.action == Action::Cancel { done.task.as_ref() } else { None };
        if let Some(branch) = cancelled.and_then(|task| task.code()?.saved_branch()) {
            out.hint(&format!("to get its work, run `git fetch nexus {branch}`"));
        }
        if let Some(code) = cancelled.and_then(|task| task.code())
            && let Some(url) = &code.pull_request
            && code.pull_request_state == Some(nexus_contract::board::PullRequestState::Open)
        {
            out.hint(&format!("close {url} too: it is still open, and can be merged"));
        }
    });
    Ok(Exit::Done)
}

fn edit_input(edit: EditArgs) -> Result<BoardInput, Failure> {
    Ok(BoardInput {
        action: Action::Edit,
        task_id: Some(edit.id),
        title: edit.title,
        details: text_or_stdin(edit.text)?,
        criteria: Some(edit.criterion).filter(|criteria| !criteria.is_empty()),
        project: edit.project,
        priority: edit.priority,
        every: edit.every,
        time_zone: edit.time_zone,
        profile: edit.profile,
        agent: edit.agent,
        model: edit.model,
        machine: edit.on,
        needs: edit.needs,
        lease: edit.idle_timeout,
        max_tokens: edit.max_tokens,
        revision: edit.revision,
        ..BoardInput::default()
    })
}

/// Returns the given text, or reads standard input for `-`. Trailing whitespace is kept, because a
/// diff needs it.
pub(crate) fn text_or_stdin(given: Option<String>) -> Result<Option<String>, Failure> {
    if given.as_deref() != Some("-") {
        return Ok(given);
    }
    let read = std::io::read_to_string(std::io::stdin());
    let text =
        read.map_err(|error| Failure::Usage(format!("cannot read standard input: {error}")))?;
    Ok(Some(text.trim_start_matches('\u{feff}').to_owned()))
}
