//! `nexus principles`: manages the lessons and principles that were learned from tasks.

use nexus_contract::principles::{Action, Lesson, Principles, PrinciplesInput, Rank};
use nexus_node_config::value;
use nexus_rt::boxed;

use crate::out::Out;
use crate::person::CallerArgs;
use crate::{Exit, Failure};

const AFTER_HELP: &str = "\
Agents and people record lessons from approved tasks. A lesson becomes a
principle when it is recorded for a second task, or when you pin it. New agents
are shown the principles.

Examples:
  nexus principles
  nexus principles learn 7 \"Run the migrations before the tests\"
  nexus principles retire 2";

/// Arguments of `nexus principles`.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct PrinciplesArgs {
    #[command(subcommand)]
    verb: Option<Verb>,
    /// The acting person and the output format.
    #[command(flatten)]
    pub caller: CallerArgs,
}

#[derive(Debug, clap::Subcommand)]
enum Verb {
    /// List lessons and principles
    List,
    /// Record a lesson from a task
    Learn {
        /// The id of an approved task
        task: String,
        /// The lesson
        text: String,
    },
    /// Make a lesson a principle now
    Pin {
        /// The lesson's id
        #[arg(value_parser = value::whole_number)]
        id: u64,
    },
    /// Stop showing a principle to new agents
    Retire {
        /// The lesson's id
        #[arg(value_parser = value::whole_number)]
        id: u64,
    },
}

/// Runs the command.
///
/// # Errors
/// If the node is unreachable or refuses the request.
#[boxed]
pub async fn run(args: PrinciplesArgs, out: &mut Out) -> Result<Exit, Failure> {
    let (action, task_id, text, id) = match args.verb.unwrap_or(Verb::List) {
        Verb::List => (Action::List, None, None, None),
        Verb::Learn { task, text } => (Action::Learn, Some(task), Some(text), None),
        Verb::Pin { id } => (Action::Pin, None, None, Some(id)),
        Verb::Retire { id } => (Action::Retire, None, None, Some(id)),
    };
    args.caller
        .call::<Principles>(&PrinciplesInput { action, task_id, text, id }, out, |found, out| {
            if action != Action::List {
                return out.line(&found.message);
            }
            if found.lessons.is_empty() {
                out.line("No lessons or principles yet.");
                return out.hint("record a lesson with `nexus principles learn TASK TEXT`");
            }
            out.wrapped_table(
                &["ID", "KIND", "PROJECT", "TASKS", "TEXT"],
                found.lessons.into_iter().map(row).collect(),
            );
        })
        .await
}

fn row(lesson: Lesson) -> Vec<String> {
    let rank = match lesson.rank {
        Rank::Lesson => "lesson",
        Rank::Principle => "principle",
        Rank::Retired => "retired",
    };
    let project = lesson.project.unwrap_or_else(|| "all".to_owned());
    vec![lesson.id.to_string(), rank.to_owned(), project, lesson.tasks.join(", "), lesson.text]
}
