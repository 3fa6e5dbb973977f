//! `nexus usage`: the tokens and the time that coding agents have used, on all machines.

use std::time::Duration;

use nexus_contract::CallerId as _;
use nexus_contract::usage::{Cost, DAYS, Grouping, PATH_USAGE, UsageReport, UsageRow};
use nexus_node_config::value;
use nexus_rt::boxed;

use crate::machine::MachineArgs;
use crate::out::Out;
use crate::session_labels::AgentNames;
use crate::{Exit, Failure};

const AFTER_HELP: &str = "\
The numbers come from the session files of your agents, on all machines whose agents you may see.
IN excludes cached input tokens.

Examples:
  nexus usage                        Show the last seven days, by agent
  nexus usage --by machine --days 1  Show today, by machine
  nexus usage --by day --on desk";

/// A deleted session leaves no trace, so every report from session files may lack some.
const DELETED_NOTE: &str = "Deleted sessions are not counted. `--by task` keeps those of tasks.";
const UNRECORDED_NOTE: &str =
    "Some tokens are not recorded, such as those of Cursor, so the total may be too low.";

/// The request timeout. The first request reads all sessions of the period.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(120);

/// Arguments of `nexus usage`.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct UsageArgs {
    /// Group by agent, task, model, machine or day
    #[arg(long, value_name = "GROUP", default_value = "agent", value_parser = parse_grouping)]
    by: Grouping,
    /// The number of days to cover, including today
    #[arg(long, value_name = "COUNT", default_value_t = DAYS.into())]
    #[arg(value_parser = value::whole_number)]
    days: u64,
    #[command(flatten)]
    machine: MachineArgs,
    /// Print the result as JSON
    #[arg(long)]
    pub json: bool,
}

/// Shows the usage.
///
/// # Errors
/// If the node is unreachable or refuses the request.
#[boxed]
pub async fn run(args: UsageArgs, out: &mut Out) -> Result<Exit, Failure> {
    let days = args.days.to_string();
    let device = args.machine.on.as_deref().unwrap_or_default();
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
        out.line("No usage was recorded in this period.");
    } else {
        let (heading, labels): (&str, Vec<String>) = if args.by == Grouping::Conversation {
            ("agent", agent_labels(&report.rows, &AgentNames::fetch(&args.machine.local).await))
        } else {
            (args.by.as_str(), report.rows.iter().map(|row| row.name.clone()).collect())
        };
        let head = line(
            &heading.to_uppercase(),
            Cost::headings(args.by).iter().map(|name| name.to_uppercase()).collect(),
            "TITLE",
        );
        let rows = report.rows.iter().zip(&labels);
        let rows = rows.map(|(row, label)| line(label, row.cost.cells(args.by), &row.title));
        let rows = rows.chain([line("total", report.total.cells(args.by), "")]).collect();
        out.table(&head.iter().map(String::as_str).collect::<Vec<_>>(), rows);
    }
    if args.by != Grouping::Task {
        out.line(DELETED_NOTE);
    }
    if report.rows.iter().any(|row| row.cost.incomplete) {
        out.line(UNRECORDED_NOTE);
    }
    crate::agents::warn_unanswered(&report.machines, out);
    Ok(Exit::Done)
}

/// Returns the name of each row's agent, or else its short id.
fn agent_labels(rows: &[UsageRow], names: &AgentNames) -> Vec<String> {
    let ids: Vec<&str> =
        rows.iter().filter_map(|row| Some(row.name.caller_kind().conversation()?.1)).collect();
    rows.iter().map(|row| names.label(&row.name, &ids)).collect()
}

/// Parses `--by`. The API calls the grouping by agent `conversation`, which is accepted too.
fn parse_grouping(word: &str) -> Result<Grouping, &'static str> {
    if word.eq_ignore_ascii_case("agent") {
        return Ok(Grouping::Conversation);
    }
    word.parse::<Grouping>().ok().ok_or("use agent, task, model, machine or day")
}
