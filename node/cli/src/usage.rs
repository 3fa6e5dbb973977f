//! `nexus usage`: the tokens and the time that coding agents have used, on all machines.

use std::time::Duration;

use nexus_contract::usage::{Cost, DAYS, Grouping, PATH_USAGE, UsageReport};
use nexus_node_config::value;

use crate::machine::MachineArgs;
use crate::out::Out;
use crate::{Exit, Failure};

const AFTER_HELP: &str = "\
The numbers are those that Claude Code and Codex write into their sessions, on all machines that
let you see theirs. IN is without the tokens that a model has read from its cache.

Examples:
  nexus usage                        the conversations of the last seven days
  nexus usage --by machine --days 1  today
  nexus usage --by day --on desk";

/// The request timeout. The first request reads all sessions of the period.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(120);

/// Arguments of `nexus usage`.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct UsageArgs {
    /// A row for each conversation, task, machine or day
    #[arg(long, value_name = "WHAT", default_value = "conversation")]
    by: Grouping,
    /// How many days, today included
    #[arg(long, value_name = "COUNT", default_value_t = DAYS.into())]
    #[arg(value_parser = value::whole_number)]
    days: u64,
    #[command(flatten)]
    machine: MachineArgs,
    /// Print the answer as JSON
    #[arg(long)]
    pub json: bool,
}

/// Shows the usage.
///
/// # Errors
/// If the node is unreachable or refuses the request.
pub async fn run(args: UsageArgs, out: &mut Out) -> Result<Exit, Failure> {
    let (days, device) = (args.days.to_string(), args.machine.on.as_deref().unwrap_or_default());
    let query = [("per", args.by.as_str()), ("days", &days), ("device", device)];
    let node = args.machine.local.node()?.with_timeout(REQUEST_TIMEOUT);
    let report: UsageReport = node.get(&args.machine.path(PATH_USAGE, &query)).await?;
    if out.is_json() {
        out.value(&report);
        return Ok(Exit::Done);
    }
    let line = |name: &str, cells: Vec<String>, title: &str| -> Vec<String> {
        let title =
            matches!(args.by, Grouping::Conversation | Grouping::Task).then(|| title.to_owned());
        [name.to_owned()].into_iter().chain(cells).chain(title).collect()
    };
    if report.rows.is_empty() {
        out.line("no work of agents is written down for these days");
    } else {
        let head = line(
            &args.by.as_str().to_uppercase(),
            Cost::headings(args.by).iter().map(|name| name.to_uppercase()).collect(),
            "TITLE",
        );
        let rows =
            report.rows.iter().map(|row| line(&row.name, row.cost.cells(args.by), &row.title));
        let rows = rows.chain([line("total", report.total.cells(args.by), "")]).collect();
        out.table(&head.iter().map(String::as_str).collect::<Vec<_>>(), rows);
    }
    crate::agents::warn_unanswered(&report.machines, out);
    Ok(Exit::Done)
}
