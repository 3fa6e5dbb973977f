//! `nexus retention`: the periods after which the cluster deletes finished work.

use nexus_contract::limits::{MEETING_RETENTION_DAYS_MAX, RETENTION_DAYS_MAX};
use nexus_contract::maintenance::{
    CleanupCounts, HostMaintenance, HostMaintenanceInput, MaintenanceAction, PATH_RETENTION,
    RetentionRequest, RetentionView,
};
use nexus_rt::boxed;

use crate::out::Out;
use crate::person::CallerArgs;
use crate::{Exit, Failure, prompt};

const AFTER_HELP: &str = "\
Retention is off by default. Once you set it, a daily cleanup deletes finished
work on every machine, for good. The first cleanup is a day after the change.
Days count only while the cluster runs. Use `nexus export` to keep a copy.

A cleanup keeps active meetings, rooms, the global chat, documents, projects,
unfinished tasks and the tasks they depend on, and failed or cancelled tasks of
a repository. Whatever you set, finished tasks are deleted after 7 days (90 with
acceptance criteria), events after 90, and archived meetings after 365.

Examples:
  nexus retention                              show the periods
  nexus retention --meeting-days 30 --dry-run  preview a period
  nexus retention --days 7 --meeting-days 30
  nexus retention --days off --meeting-days off";

/// Arguments of `nexus retention`.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct RetentionArgs {
    /// Keep finished tasks and events for 1 to 90 days, or off
    #[arg(long, value_name = "DAYS", value_parser = days::<RETENTION_DAYS_MAX>)]
    days: Option<u32>,
    /// Keep ended meetings, with their decisions, for 1 to 365 days, or off
    #[arg(long, value_name = "DAYS", value_parser = days::<MEETING_RETENTION_DAYS_MAX>)]
    meeting_days: Option<u32>,
    /// Show what would be deleted, and change nothing
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation
    #[arg(long, short)]
    yes: bool,
    /// Run the daily cleanup now
    #[arg(long, conflicts_with_all = ["days", "meeting_days"])]
    now: bool,
    /// The acting person and the output format.
    #[command(flatten)]
    pub caller: CallerArgs,
}

/// Parses a period; `off` is 0. The number 0 is refused, because it could mean "at once".
fn days<const MAX: u32>(text: &str) -> Result<u32, String> {
    if text.eq_ignore_ascii_case("off") {
        return Ok(0);
    }
    let days = text.parse::<u32>().ok().filter(|days| (1..=MAX).contains(days));
    days.ok_or_else(|| format!("give 1 to {MAX} days, or off"))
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
    let view: RetentionView = if args.days.is_none() && args.meeting_days.is_none() {
        node.get(PATH_RETENTION).await?
    } else {
        let request = |dry_run| RetentionRequest {
            by: args.caller.by(),
            retention_days: args.days,
            meeting_retention_days: args.meeting_days,
            dry_run,
        };
        let deletes = [args.days, args.meeting_days].into_iter().flatten().any(|days| days > 0);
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
    let period = |days: u32| match days {
        0 => "off".to_owned(),
        1 => "1 day".to_owned(),
        days => format!("{days} days"),
    };
    out.line(&format!("Retention of finished tasks and events: {}", period(view.retention_days)));
    out.line(&format!("Retention of ended meetings: {}", period(view.meeting_retention_days)));
    if view.cleanup.counts != CleanupCounts::default() {
        let CleanupCounts { tasks, events, meetings } = view.cleanup.counts;
        out.line(&format!("Expired now: tasks {tasks}, events {events}, meetings {meetings}"));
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
        assert_eq!((days::<90>("off"), days::<90>("90")), (Ok(0), Ok(90)));
        for text in ["0", "91", "-1", "7d", ""] {
            assert_eq!(days::<90>(text), Err("give 1 to 90 days, or off".to_owned()), "{text}");
        }
    }
}
