//! `nexus retention`: the periods after which the cluster deletes finished work.

use nexus_contract::maintenance::{
    CleanupCounts, HostMaintenance, HostMaintenanceInput, MaintenanceAction, PATH_RETENTION,
    RetentionRequest, RetentionRule, RetentionView,
};
use nexus_rt::boxed;

use crate::out::Out;
use crate::person::CallerArgs;
use crate::{Exit, Failure, prompt};

const AFTER_HELP: &str = "\
By default, nexus deletes none of your work. Once you set a period, a daily
cleanup deletes older data on every machine, for good. The first cleanup is a
day after the change. Days count only while the cluster runs. Use `nexus export`
to keep a copy.

A cleanup keeps unfinished tasks and the tasks they depend on. It keeps a failed
or cancelled task of a repository until 30 days after `nexus task purge`.

Examples:
  nexus retention                              show every rule in force
  nexus retention --meeting-days 30 --dry-run  preview a period
  nexus retention --days 365 --revision-days 90
  nexus retention --days off";

/// Arguments of `nexus retention`.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct RetentionArgs {
    /// Keep finished tasks, events and audit records for this many days, or off
    #[arg(long, value_name = "DAYS", value_parser = days, conflicts_with = "now")]
    days: Option<u32>,
    /// Keep ended meetings for this many days, or off
    #[arg(long, value_name = "DAYS", value_parser = days, conflicts_with = "now")]
    meeting_days: Option<u32>,
    /// Keep archived rooms for this many days, or off
    #[arg(long, value_name = "DAYS", value_parser = days, conflicts_with = "now")]
    room_days: Option<u32>,
    /// Keep finished votes for this many days, or off
    #[arg(long, value_name = "DAYS", value_parser = days, conflicts_with = "now")]
    vote_days: Option<u32>,
    /// Keep earlier revisions of documents for this many days, or off
    #[arg(long, value_name = "DAYS", value_parser = days, conflicts_with = "now")]
    revision_days: Option<u32>,
    /// Show what would be deleted, and change nothing
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation
    #[arg(long, short)]
    yes: bool,
    /// Run the daily cleanup now
    #[arg(long)]
    now: bool,
    /// The acting person and the output format.
    #[command(flatten)]
    pub caller: CallerArgs,
}

/// Parses a period; `off` is 0. The number 0 is refused, because it could mean "at once".
fn days(text: &str) -> Result<u32, String> {
    if text.eq_ignore_ascii_case("off") {
        return Ok(0);
    }
    let days = text.parse::<u32>().ok().filter(|days| *days > 0);
    days.ok_or_else(|| "give a number of days from 1, or off".to_owned())
}

/// Runs the command.
///
/// # Errors
/// If the change is not confirmed, or the node is unreachable or refuses the request.
#[boxed]
pub async fn run(args: RetentionArgs, out: &mut Out) -> Result<Exit, Failure> {
    if args.now {
        let input = HostMaintenanceInput {
            action: MaintenanceAction::Cleanup,
            count: None,
            dry_run: Some(args.dry_run),
            meeting_id: None,
            offset: None,
        };
        return args
            .caller
            .call::<HostMaintenance>(&input, out, |done, out| {
                out.line(&done.message.unwrap_or_default());
            })
            .await;
    }
    let node = args.caller.local.node()?;
    let given = [args.days, args.meeting_days, args.room_days, args.vote_days, args.revision_days];
    let view: RetentionView = if given.iter().all(Option::is_none) {
        node.get(PATH_RETENTION).await?
    } else {
        let request = |dry_run| RetentionRequest {
            by: args.caller.by(),
            retention_days: args.days,
            meeting_retention_days: args.meeting_days,
            room_retention_days: args.room_days,
            vote_retention_days: args.vote_days,
            revision_retention_days: args.revision_days,
            dry_run,
        };
        let deletes = given.into_iter().flatten().any(|days| days > 0);
        if deletes && !args.dry_run && !args.yes {
            let preview: RetentionView = node.put(PATH_RETENTION, &request(true)).await?;
            confirm(&preview, out)?;
        }
        node.put(PATH_RETENTION, &request(args.dry_run)).await?
    };
    if out.is_json() {
        out.value(&view);
        return Ok(Exit::Done);
    }
    show(&view, out);
    if args.dry_run {
        out.line("Nothing was changed.");
    }
    Ok(Exit::Done)
}

fn confirm(preview: &RetentionView, out: &mut Out) -> Result<(), Failure> {
    if !prompt::is_interactive(out) {
        let text = "retention deletes data on every machine: preview it with --dry-run, and \
                    confirm it with --yes";
        return Err(Failure::Usage(text.to_owned()));
    }
    show(preview, out);
    if prompt::confirm("Delete expired data on every machine, from tomorrow on?", false, out)? {
        return Ok(());
    }
    Err(anyhow::anyhow!("cancelled: nothing was changed").into())
}

fn show(view: &RetentionView, out: &mut Out) {
    let row = |rule: &RetentionRule| {
        vec![rule.data.clone(), rule.flag.clone().unwrap_or_default(), rule.kept.clone()]
    };
    out.wrapped_table(&["DATA", "SET WITH", "KEPT"], view.rules.iter().map(row).collect());
    if view.cleanup.counts != CleanupCounts::default() {
        let CleanupCounts { tasks, events, meetings, votes, revisions } = view.cleanup.counts;
        out.line(&format!(
            "Expired now: tasks {tasks}, events {events}, meetings and rooms {meetings}, votes \
             {votes}, revisions {revisions}"
        ));
    }
    for meeting in &view.cleanup.meetings {
        out.line(&format!("  {}  {}", meeting.id, meeting.topic));
    }
    if view.stale {
        out.warning("this machine is not in sync with the others, so this may be out of date");
    }
}

#[cfg(test)]
mod tests {
    use super::days;

    #[test]
    fn a_period_is_off_or_a_positive_number_of_days() {
        assert_eq!((days("off"), days("3650")), (Ok(0), Ok(3650)));
        for text in ["0", "-1", "7d", ""] {
            assert_eq!(
                days(text),
                Err("give a number of days from 1, or off".to_owned()),
                "{text}"
            );
        }
    }
}
