//! `nexus access audit`: shows the use of this machine's agents, and changes of the cluster.

use nexus_contract::audit::{ALL_MACHINES, Audit, AuditEntry, PATH_AUDIT};
use nexus_node_config::value;

use crate::out::{Out, date_cell};
use crate::{Exit, Failure, LocalArgs};

/// The maximum length of a message in a row.
const TEXT_CHARS: usize = 40;

/// Arguments of `nexus access audit`.
#[derive(Debug, clap::Args)]
pub(crate) struct AuditArgs {
    /// Show at most this many entries
    #[arg(long, short = 'n', value_name = "COUNT", default_value = "30")]
    #[arg(value_parser = value::count)]
    count: usize,
    #[command(flatten)]
    local: LocalArgs,
}

/// Shows the latest entries, newest first.
pub(crate) async fn show(args: &AuditArgs, out: &mut Out) -> Result<Exit, Failure> {
    let audit: Audit =
        args.local.node()?.get(&format!("{PATH_AUDIT}?limit={}", args.count)).await?;
    if out.is_json() {
        out.value(&audit);
    } else if audit.entries.is_empty() {
        out.line("The audit log is empty.");
    } else {
        let header = ["TIME", "WHO", "FROM", "ON", "ACTION", "OUTCOME", "DETAILS"];
        out.table(&header, audit.entries.into_iter().map(row).collect());
    }
    Ok(Exit::Done)
}

fn row(entry: AuditEntry) -> Vec<String> {
    let chars_max = if entry.on == ALL_MACHINES { usize::MAX } else { TEXT_CHARS };
    let text = nexus_text::truncate(&entry.text.replace('\n', " "), chars_max);
    let mut about = vec![entry.agent, entry.session, entry.run, text];
    about.retain(|part| !part.is_empty());
    let at = date_cell(&entry.at);
    vec![at, entry.by, entry.from, entry.on, entry.action, entry.outcome, about.join(" ")]
}
