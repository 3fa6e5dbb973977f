//! `nexus task`: creates, shows and changes the tasks of the board.

mod offer;
mod show;

use nexus_contract::board::{Action, Board, BoardInput, Risk};
use nexus_contract::tasks::{CreateTask, CreateTaskInput};
use nexus_node_format::time::local_times;

use crate::out::Out;
use crate::person::Voice;
use crate::{Exit, Failure};

const AFTER_HELP: &str = "\
Examples:
  nexus task offer --agent codex   in a repository: start agents for tasks there
  nexus task add \"Add a cart\" --accept \"cargo test passes\" --project shop
  nexus task add \"Document it\" --accept \"the README has an example\" --project shop --after 1
  nexus task                       the board
  nexus task show 1                criteria, evidence, and what was done
  nexus task return 1 \"an empty cart panics\"
  nexus task accept 1";

/// Arguments of `nexus task`.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct TaskArgs {
    #[command(subcommand)]
    verb: Option<Verb>,
    /// The acting person and the output format.
    #[command(flatten)]
    pub voice: Voice,
}

#[derive(Debug, clap::Subcommand)]
enum Verb {
    /// Show the board
    List,
    /// Write a task
    Add(Box<AddArgs>),
    /// Show a task, with what was handed in
    Show {
        /// The task
        id: String,
        /// Print only its diff, for git apply
        #[arg(long)]
        diff: bool,
    },
    /// Let a task of high risk begin, or one that an agent has written get a new agent
    Confirm(Which),
    /// Take a task
    Claim(Which),
    /// Give yours back
    Release(Which),
    /// Hand yours in
    HandIn {
        #[command(flatten)]
        which: Which,
        /// A file that was made or changed
        #[arg(long = "file", value_name = "PATH")]
        files: Vec<String>,
        /// What tests have printed, or the result; `-` reads standard input
        #[arg(long, value_name = "TEXT")]
        output: Option<String>,
        /// The changes; `-` reads standard input
        #[arg(long, value_name = "TEXT")]
        diff: Option<String>,
    },
    /// Accept what was handed in
    Accept(Which),
    /// Have it worked on again, and say what is missing
    Return(Which),
    /// Give a task to somebody, or have it handed out again
    Assign {
        /// The task
        id: String,
        /// To whom [default: to whoever fits]
        owner: Option<String>,
        /// Its new limit
        #[arg(long, value_name = "N")]
        max_tokens: Option<u64>,
    },
    /// Say after which tasks one is done
    Depend {
        /// The task
        id: String,
        /// All the others
        #[arg(value_delimiter = ',')]
        after: Vec<String>,
    },
    /// Promise a date, ask somebody for one, or confirm what you were asked
    Promise {
        /// The task
        id: String,
        /// The date, such as 2h or "tomorrow 9:00"
        at: Option<String>,
        /// Whom to ask
        #[arg(long, value_name = "NAME")]
        ask: Option<String>,
    },
    /// Refuse the date for which you were asked
    Decline(Which),
    /// Call a task off, and say why in a few words
    Cancel(Which),
    /// Have a done one worked on again
    Reopen(Which),
    /// Let this machine start agents for tasks that people have written, on any machine
    Offer(offer::OfferArgs),
    /// Give this machine no more tasks on a day on which it has used so many tokens
    Limit {
        /// How many; 0 for no limit
        tokens: u64,
    },
    /// Show which machines start agents
    Machines,
}

#[derive(Debug, clap::Args)]
struct Which {
    /// The task
    id: String,
    /// What you have to say about it, such as why
    text: Vec<String>,
}

#[derive(Debug, clap::Args)]
struct AddArgs {
    /// What is to be done, on one line
    title: String,
    /// When it is accepted; give it once for each criterion
    #[arg(long, short, value_name = "CRITERION", required = true)]
    accept: Vec<String>,
    /// All that its owner should know; `-` reads standard input
    #[arg(long)]
    text: Option<String>,
    /// Who does it [default: whoever fits and is free]
    #[arg(long, value_name = "NAME")]
    owner: Option<String>,
    /// Who accepts it [default: you]
    #[arg(long, value_name = "NAME")]
    approver: Option<String>,
    /// Tasks that have to be done before
    #[arg(long, value_name = "ID", value_delimiter = ',')]
    after: Vec<String>,
    /// Hand it only to those who work in a folder of this name
    #[arg(long, value_name = "NAME")]
    project: Option<String>,
    /// Only for conversations in this room, or a new agent
    #[arg(long)]
    room: Option<String>,
    /// Have it wait for `nexus task confirm`
    #[arg(long)]
    high_risk: bool,
    /// How long its owner may show no progress [default: 30m]
    #[arg(long, value_name = "TIME")]
    lease: Option<String>,
    /// Ask a person after so many tokens
    #[arg(long, value_name = "N")]
    max_tokens: Option<u64>,
}

/// Runs the command.
///
/// # Errors
/// If the node is unreachable or refuses the request.
pub async fn run(args: TaskArgs, out: &mut Out) -> Result<Exit, Failure> {
    let voice = &args.voice;
    let of = |action, id: String| BoardInput { action, task_id: Some(id), ..BoardInput::default() };
    let said = |action, which: Which| BoardInput {
        text: Some(which.text.join(" ")),
        ..of(action, which.id)
    };
    let input = match args.verb.unwrap_or(Verb::List) {
        Verb::List => return voice.call::<Board>(&BoardInput::default(), out, show::board).await,
        Verb::Show { id, diff } => {
            let shown = if diff { show::diff } else { show::task };
            return voice.call::<Board>(&of(Action::Show, id), out, shown).await;
        }
        Verb::Add(new) => return add(voice, *new, out).await,
        Verb::Offer(wanted) => return offer::change(voice, Some(wanted), None, out).await,
        Verb::Limit { tokens } => return offer::change(voice, None, Some(tokens), out).await,
        Verb::Machines => return offer::change(voice, None, None, out).await,
        Verb::Confirm(which) => said(Action::Confirm, which),
        Verb::Claim(which) => said(Action::Claim, which),
        Verb::Release(which) => said(Action::Release, which),
        Verb::Accept(which) => said(Action::Accept, which),
        Verb::Return(which) => said(Action::Return, which),
        Verb::Decline(which) => said(Action::Decline, which),
        Verb::Cancel(which) => said(Action::Cancel, which),
        Verb::Reopen(which) => said(Action::Reopen, which),

        Verb::HandIn { which, files, output, diff } => BoardInput {
            files,
            output: piped(output)?,
            diff: piped(diff)?,
            ..said(Action::HandIn, which)
        },
        Verb::Assign { id, owner, max_tokens } => {
            BoardInput { owner, max_tokens, ..of(Action::Assign, id) }
        }
        Verb::Depend { id, after } => BoardInput { depends_on: after, ..of(Action::Depend, id) },
        Verb::Promise { id, at, ask } => BoardInput { at, owner: ask, ..of(Action::Promise, id) },
    };
    voice.call::<Board>(&input, out, |done, out| out.line(&local_times(&done.message))).await
}

async fn add(voice: &Voice, new: AddArgs, out: &mut Out) -> Result<Exit, Failure> {
    let input = CreateTaskInput {
        title: Some(new.title.trim().to_owned()),
        text: piped(new.text)?,
        criteria: Some(new.accept),
        owner: new.owner,
        approver: new.approver,
        depends_on: new.after,
        project: new.project,
        source_meeting_id: new.room,
        risk: new.high_risk.then_some(Risk::High),
        lease: new.lease,
        max_tokens: new.max_tokens,
        ..CreateTaskInput::default()
    };
    voice.call::<CreateTask>(&input, out, |done, out| out.line(&done.message)).await
}

/// Returns the given text, or reads standard input for `-`. Trailing whitespace is kept, because a
/// diff needs it.
fn piped(given: Option<String>) -> Result<Option<String>, Failure> {
    if given.as_deref() != Some("-") {
        return Ok(given);
    }
    let read = std::io::read_to_string(std::io::stdin());
    let text =
        read.map_err(|error| Failure::Usage(format!("standard input cannot be read: {error}")))?;
    Ok(Some(text.trim_start_matches('\u{feff}').to_owned()))
}
