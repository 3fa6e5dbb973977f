//! `nexus status --follow`: shows the cluster again whenever it changes.

use std::io::IsTerminal as _;
use std::time::Duration;

use nexus_contract::http::{ClusterView, MemberView, PATH_CLUSTER};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use tokio::time::sleep;

use super::REQUEST_TIMEOUT;
use super::report::Report;
use crate::out::Out;
use crate::{Exit, Failure, LocalArgs};

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Follows the cluster until a signal ends the command, or its reader has gone.
pub(super) async fn run(local: &LocalArgs, out: &mut Out) -> Result<Exit, Failure> {
    let node = local.node()?.of_any_version().with_timeout(REQUEST_TIMEOUT);
    let has_screen = std::io::stdout().is_terminal() && !out.is_json();
    let mut shown: Option<Result<ClusterView, String>> = None;

    while !is_output_closed() {
        let view = match node.get::<ClusterView>(PATH_CLUSTER).await {
            Ok(view) => Ok(view),
            Err(error) if shown.is_none() => return Err(error.into()),
            // The node may be restarting.
            Err(error) => Err(error.into_api_error(None).describe(|_| None)),
        };

        // A screen shows every figure, and a pipe gets only the events.
        let compared = view.clone().map(|view| if has_screen { view } else { events(view) });
        if shown.as_ref() != Some(&compared) {
            show(&view, out);
            shown = Some(compared);
        }
        sleep(POLL_INTERVAL).await;
    }
    Ok(Exit::Done)
}

fn show(view: &Result<ClusterView, String>, out: &mut Out) {
    if !out.is_json() && !out.clear_screen() {
        out.line("");
    }
    match view {
        Ok(view) if out.is_json() => out.value(view),
        Ok(view) => Report::new(view, true).print(out),
        Err(why) => out.warning(why),
    }
}

/// Removes the figures that change without any event.
fn events(mut view: ClusterView) -> ClusterView {
    let without_figures = |member: &mut MemberView| {
        member.lag = None;
        member.clock_ahead_millis = None;
        member.link = member.link.filter(|link| link.is_silent);
        if let Some(link) = &mut member.link {
            link.offline_in_millis = None;
        }
    };
    view.members.iter_mut().for_each(without_figures);
    ClusterView { applied: 0, time_ahead_millis: 0, ..view }
}

/// Returns whether the reader of standard output has exited, as `head` does.
fn is_output_closed() -> bool {
    let stdout = std::io::stdout();
    let mut polled = [PollFd::new(&stdout, PollFlags::empty())];
    poll(&mut polled, Some(&Timespec::default())).is_ok_and(|ready| ready > 0)
}
