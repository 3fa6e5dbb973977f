//! `nexus task`: creates, shows and changes tasks.

mod offer;
mod show;

use nexus_contract::board::{Action, Board, BoardInput, Risk};
use nexus_contract::limits;
use nexus_contract::tasks::{CreateTask, CreateTaskInput, ListTasks, ListTasksInput};
use nexus_node_format::time::local_times;

use crate::out::Out;
use crate::person::CallerArgs;
use crate::{Exit, Failure};

const AFTER_HELP: &str = "\
Examples:
  nexus task add \"Buy a domain\"    without criteria, a task needs no review
  nexus task claim 1
  nexus task done 1
  nexus task offer --agent codex   in a repository: start agents for tasks there
  nexus task add \"Add a cart\" --accept \"cargo test passes\" --project shop
  nexus task                       list the tasks
  nexus task show 2                criteria, evidence and history
  nexus task return 2 \"an empty cart panics\"
  nexus task accept 2";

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
    /// List the open tasks, and the latest that are done
    List {
        /// List the newest tasks of all stages, including failed and cancelled ones
        #[arg(long)]
        all: bool,
    },
    /// Create a task
    Add(Box<AddArgs>),
    /// Show a task, with its result and history
    Show {
        /// The task
        id: String,
        /// Print only its diff, for git apply
        #[arg(long)]
        diff: bool,
    },
    /// Allow a high-risk task to begin, or an agent to be started for an agent's task
    Confirm(TaskRef),
    /// Take a task
    #[command(visible_alias = "take")]
    Claim(TaskRef),
    /// Give up a task that you claimed
    Release(TaskRef),
    /// Submit a task for review, or finish one without criteria
    #[command(visible_alias = "done", aliases = ["finish", "hand-in"])]
    Submit {
        #[command(flatten)]
        task: TaskRef,
        /// A file that was made or changed
        #[arg(long = "file", value_name = "PATH")]
        files: Vec<String>,
        /// The test output, or the result; `-` reads standard input
        #[arg(long, value_name = "TEXT")]
        output: Option<String>,
        /// The changes; `-` reads standard input
        #[arg(long, value_name = "TEXT")]
        diff: Option<String>,
    },
    /// Accept a submitted task
    #[command(visible_alias = "approve")]
    Accept(TaskRef),
    /// Request changes to a submitted task
    Return(TaskRef),
    /// Reassign a task
    Assign {
        /// The task
        id: String,
        /// The new owner [default: none, so that another can take it]
        owner: Option<String>,
        /// The new token budget
        #[arg(long, value_name = "N")]
        max_tokens: Option<u64>,
    },
    /// Set the dependencies of a task
    Depend {
        /// The task
        id: String,
        /// All tasks that must be done first
        #[arg(value_delimiter = ',')]
        after: Vec<String>,
    },
    /// Promise a due date, request one, or confirm a requested one
    Promise {
        /// The task
        id: String,
        /// The date, such as 2h or "tomorrow 9:00"
        at: Option<String>,
        /// Whom to ask
        #[arg(long, value_name = "NAME")]
        ask: Option<String>,
    },
    /// Decline a requested due date
    Decline(TaskRef),
    /// Cancel a task
    Cancel(TaskRef),
    /// Reopen a finished task
    Reopen(TaskRef),
    /// Let this machine start agents for tasks that people have written, on any machine
    Offer(offer::OfferArgs),
    /// Set the daily token budget, after which this machine gets no more tasks
    Limit {
        /// The number of tokens; 0 for no limit
        tokens: u64,
    },
    /// Show which machines start agents
    Machines,
}

#[derive(Debug, clap::Args)]
struct TaskRef {
    /// The task
    id: String,
    /// A comment, such as the reason
    text: Vec<String>,
}

#[derive(Debug, clap::Args)]
struct AddArgs {
    /// The title, on one line
    title: String,
    /// An acceptance criterion; repeatable. With any, an agent gets the task and it is reviewed
    #[arg(long, short, value_name = "CRITERION")]
    accept: Vec<String>,
    /// The description; `-` reads standard input
    #[arg(long)]
    text: Option<String>,
    /// The owner [default: a free agent if there are criteria, otherwise none]
    #[arg(long, value_name = "NAME")]
    owner: Option<String>,
    /// The reviewer [default: you]
    #[arg(long, value_name = "NAME", requires = "accept")]
    approver: Option<String>,
    /// Tasks that must be done first
    #[arg(long, value_name = "ID", value_delimiter = ',', requires = "accept")]
    after: Vec<String>,
    /// Assign it only to agents that work in a folder of this name
    #[arg(long, value_name = "NAME", requires = "accept")]
    project: Option<String>,
    /// Assign it only to agents in this room, or to a new agent
    #[arg(long, requires = "accept")]
    room: Option<String>,
    /// Wait for `nexus task confirm` before work begins
    #[arg(long, requires = "accept")]
    high_risk: bool,
    /// Reassign it after this time without progress [default: 30m]
    #[arg(long, value_name = "TIME", requires = "accept")]
    lease: Option<String>,
    /// Ask a person after this many tokens
    #[arg(long, value_name = "N", requires = "accept")]
    max_tokens: Option<u64>,
}

/// Runs the command.
///
/// # Errors
/// If the node is unreachable or refuses the request.
pub async fn run(args: TaskArgs, out: &mut Out) -> Result<Exit, Failure> {
    let caller = &args.caller;
    let of = |action, id: String| BoardInput { action, task_id: Some(id), ..BoardInput::default() };
    let with_comment = |action, task: TaskRef| BoardInput {
        text: Some(task.text.join(" ")),
        ..of(action, task.id)
    };
    let input = match args.verb.unwrap_or(Verb::List { all: false }) {
        Verb::List { all: false } => {
            return caller.call::<Board>(&BoardInput::default(), out, show::board).await;
        }
        Verb::List { all: true } => {
            let input = ListTasksInput { limit: limits::TASKS_MAX, ..ListTasksInput::default() };
            return caller.call::<ListTasks>(&input, out, show::all).await;
        }
        Verb::Show { id, diff } => {
            let shown = if diff { show::diff } else { show::task };
            return caller.call::<Board>(&of(Action::Show, id), out, shown).await;
        }
        Verb::Add(new) => return add(caller, *new, out).await,
        Verb::Offer(wanted) => return offer::change(caller, Some(wanted), None, out).await,
        Verb::Limit { tokens } => return offer::change(caller, None, Some(tokens), out).await,
        Verb::Machines => return offer::change(caller, None, None, out).await,
        Verb::Confirm(task) => with_comment(Action::Confirm, task),
        Verb::Claim(task) => with_comment(Action::Claim, task),
        Verb::Release(task) => with_comment(Action::Release, task),
        Verb::Accept(task) => with_comment(Action::Accept, task),
        Verb::Return(task) => with_comment(Action::Return, task),
        Verb::Decline(task) => with_comment(Action::Decline, task),
        Verb::Cancel(task) => with_comment(Action::Cancel, task),
        Verb::Reopen(task) => with_comment(Action::Reopen, task),

        Verb::Submit { task, files, output, diff } => BoardInput {
            files,
            output: text_or_stdin(output)?,
            diff: text_or_stdin(diff)?,
            ..with_comment(Action::HandIn, task)
        },
        Verb::Assign { id, owner, max_tokens } => {
            BoardInput { owner, max_tokens, ..of(Action::Assign, id) }
        }
        Verb::Depend { id, after } => BoardInput { depends_on: after, ..of(Action::Depend, id) },
        Verb::Promise { id, at, ask } => BoardInput { at, owner: ask, ..of(Action::Promise, id) },
    };
    caller.call::<Board>(&input, out, |done, out| out.line(&local_times(&done.message))).await
}

async fn add(caller: &CallerArgs, new: AddArgs, out: &mut Out) -> Result<Exit, Failure> {
    let mut input = CreateTaskInput {
        title: Some(new.title.trim().to_owned()),
        text: text_or_stdin(new.text)?,
        criteria: Some(new.accept).filter(|criteria| !criteria.is_empty()),
        approver: new.approver,
        depends_on: new.after,
        project: new.project,
        source_meeting_id: new.room,
        risk: new.high_risk.then_some(Risk::High),
        lease: new.lease,
        max_tokens: new.max_tokens,
        ..CreateTaskInput::default()
    };
    if let Some(owner) = &new.owner {
        input.assign_to(owner);
    }
    caller.call::<CreateTask>(&input, out, show::created).await
}

/// Returns the given text, or reads standard input for `-`. Trailing whitespace is kept, because a
/// diff needs it.
fn text_or_stdin(given: Option<String>) -> Result<Option<String>, Failure> {
    if given.as_deref() != Some("-") {
        return Ok(given);
    }
    let read = std::io::read_to_string(std::io::stdin());
    let text =
        read.map_err(|error| Failure::Usage(format!("standard input cannot be read: {error}")))?;
    Ok(Some(text.trim_start_matches('\u{feff}').to_owned()))
}
