//! `nexus decide`: opens votes, and casts and settles them.

use nexus_contract::decisions::{Action, Decide, DecideInput, DecideOutput, Decision, State};
use nexus_contract::http::{Reading, ReadingKind};
use nexus_node_format::time::local_times;
use nexus_rt::boxed;

use crate::out::{Out, date_cell};
use crate::person::CallerArgs;
use crate::{Exit, Failure};

const AFTER_HELP: &str = "\
A vote asks the other agents and people who are online. You may vote too,
or settle it.

Examples:
  nexus decide                     list open and finished votes
  nexus decide open \"Which database?\" sqlite postgres --within 10m
  nexus decide show 3
  nexus decide settle 3 postgres   choose the result yourself
  nexus decide reopen 3 \"it does not start on the build machine\"
  nexus decide vote 4 yes          cast your vote";

/// Arguments of `nexus decide`.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct DecideArgs {
    #[command(subcommand)]
    verb: Option<Verb>,
    /// The acting person and the output format.
    #[command(flatten)]
    pub caller: CallerArgs,
}

#[derive(Debug, clap::Subcommand)]
enum Verb {
    /// List open and finished votes
    List {
        /// List the finished votes before the one with this id
        #[arg(long, value_name = "ID")]
        before: Option<u64>,
    },
    /// Show a vote, and who chose which option
    Show {
        /// The vote's id
        id: u64,
    },
    /// Open a vote among the agents and people who are online
    Open {
        /// The question
        question: String,
        /// The options, from 2 to 10
        #[arg(required = true)]
        options: Vec<String>,
        /// Choose this option if nobody decides [default: end undecided]
        #[arg(long, value_name = "OPTION")]
        default: Option<String>,
        /// Ask only the members of this room or meeting [default: everyone]
        #[arg(long)]
        room: Option<String>,
        /// Limit voting to this time. If there is no result, a person gets the same time to settle
        /// the vote [default: 5m]
        #[arg(long, value_name = "TIME")]
        within: Option<String>,
        /// Require this percentage of voters to agree [default: 51]
        #[arg(long)]
        percent: Option<u32>,
    },
    /// Cast your vote
    Vote {
        /// The vote's id
        id: u64,
        /// Your choice
        option: String,
        /// The round of a reopened vote [default: the one that `nexus decide show` last showed you]
        #[arg(long)]
        round: Option<u32>,
    },
    /// End a vote by choosing the result yourself
    Settle {
        /// The vote's id
        id: u64,
        /// The option that wins
        option: String,
    },
    /// Reopen a finished vote
    Reopen {
        /// The vote's id
        id: u64,
        /// The new information that justifies another round
        evidence: String,
    },
}

/// Runs the command.
///
/// # Errors
/// If the node is unreachable or refuses the request.
#[boxed]
pub async fn run(args: DecideArgs, out: &mut Out) -> Result<Exit, Failure> {
    let of = |action, id| DecideInput { action, id, ..DecideInput::default() };
    let input = match args.verb.unwrap_or(Verb::List { before: None }) {
        Verb::List { before } => DecideInput { before, ..of(Action::List, None) },
        Verb::Show { id } => of(Action::List, Some(id)),
        Verb::Open { question, options, default, room, within, percent } => {
            let question = Some(question);
            DecideInput {
                question,
                options,
                default,
                within,
                percent,
                room,
                ..of(Action::Open, None)
            }
        }
        Verb::Vote { id, option, round } => {
            DecideInput { option: Some(option), round, ..of(Action::Vote, Some(id)) }
        }
        Verb::Settle { id, option } => {
            DecideInput { option: Some(option), ..of(Action::Settle, Some(id)) }
        }
        Verb::Reopen { id, evidence } => {
            DecideInput { text: Some(evidence), ..of(Action::Reopen, Some(id)) }
        }
    };
    let print = |found: DecideOutput, out: &mut Out| show(&input, found, out);
    if input.action == Action::List && input.id.is_some() {
        return Box::pin(args.caller.read::<Decide>(&input, out, reading, print)).await;
    }
    args.caller.call::<Decide>(&input, out, print).await
}

fn reading(found: &DecideOutput) -> Option<Reading> {
    let Decision { id, round, .. } = found.decisions.first()?;
    Some(Reading { kind: ReadingKind::Vote, id: id.to_string(), revision: u64::from(*round) })
}

fn settle_hint(id: u64) -> String {
    format!("choose the result with `nexus decide settle {id} OPTION`")
}

fn show(input: &DecideInput, found: DecideOutput, out: &mut Out) {
    if input.action == Action::List && input.id.is_none() {
        return list(found, out);
    }
    out.line(&local_times(&found.message));
    let Some(decision) = found.decisions.first() else { return };
    if input.action == Action::List {
        show_details(decision, out);
    }
    if !decision.state.is_closed() && decision.missing.is_empty() {
        out.hint(&settle_hint(decision.id));
    }
}

fn default_note(decision: &Decision) -> String {
    decision.default.as_ref().map(|option| format!(" (default: {option})")).unwrap_or_default()
}

fn show_details(decision: &Decision, out: &mut Out) {
    out.line(&format!("Question: {}", decision.question));
    out.line(&format!("Options: {}{}", decision.options.join(" | "), default_note(decision)));
    for reopening in &decision.reopened {
        out.line(&format!("Reopened by {reopening}"));
    }
    for vote in &decision.votes {
        let colon = if vote.why.is_empty() { "" } else { ": " };
        out.line(&format!("{} chose {}{colon}{}", vote.by.name, vote.option, vote.why));
    }
    for voter in &decision.missing {
        out.line(&format!("{} has not voted", voter.name));
    }
}

fn list(DecideOutput { decisions, more, .. }: DecideOutput, out: &mut Out) {
    if decisions.is_empty() {
        out.line("No votes yet.");
        return out.hint("open one with `nexus decide open QUESTION OPTION OPTION`");
    }
    let last = decisions.last().map(|decision| decision.id).unwrap_or_default();
    out.wrapped_table(
        &["ID", "QUESTION", "VOTES", "STATE"],
        decisions.into_iter().map(row).collect(),
    );
    if more {
        out.hint(&format!("for older votes, run `nexus decide list --before {last}`"));
    }
}

fn row(decision: Decision) -> Vec<String> {
    let default = default_note(&decision);
    let Decision { id, question, options, votes, round, .. } = decision;
    let counted = |option: String| {
        format!("{option} ({})", votes.iter().filter(|vote| vote.option == option).count())
    };
    let until = date_cell(&decision.until.unwrap_or_default());
    let state = match decision.decided.zip(decision.decided_by) {
        Some((option, by)) if by == "quorum" => format!("{option}, by vote"),
        Some((option, by)) => format!("{option}, by {by}"),
        None if decision.state == State::Voting => format!("open until {until} (round {round})"),
        None if decision.state == State::Undecided => "undecided".to_owned(),
        None => format!("needs a person by {until}{default}"),
    };
    vec![
        id.to_string(),
        question,
        options.into_iter().map(counted).collect::<Vec<_>>().join(", "),
        state,
    ]
}
