//! Reports this worker's system, processor and power source, by which tasks are placed.

use std::env::consts::{ARCH, OS};
use std::time::Duration;

use nexus_domain::Event;
use nexus_domain::command::BoardCommand;
use nexus_domain::command::workers::{Hardware, Power};
use nexus_node_core::Context;
use nexus_rt::platform;
use tokio::time::timeout;

use super::assignments::{propose, wait_for_event};
use super::settings::WorkerSettings;

/// The interval for noticing that the machine was plugged in or unplugged, and for retries.
const CHECK_INTERVAL: Duration = Duration::from_secs(20);

/// Keeps the log's view of the hardware current. Never returns.
pub(super) async fn keep_current(context: &Context, settings: &WorkerSettings) {
    let mut hints = context.cluster.background_hints();
    loop {
        let own = settings.own();
        let is_reported = !own.offers.is_empty();
        if is_reported {
            let hardware = Box::pin(detect(context)).await;
            if own.hardware.as_ref() != Some(&hardware) {
                // The next round retries.
                propose(&context.cluster, BoardCommand::DescribeWorker(hardware)).await.ok();
            }
        }
        let changed = wait_for_event(&mut hints, |it| matches!(it, Event::Team));
        if is_reported {
            timeout(CHECK_INTERVAL, changed).await.ok();
        } else {
            changed.await;
        }
    }
}

async fn detect(context: &Context) -> Hardware {
    let power = if !context.is_portable {
        Power::Stationary
    } else if context.jobs.blocking("power source", platform::is_on_battery).await.unwrap_or(false)
    {
        Power::Battery
    } else {
        Power::Mains
    };
    let mut labels = Vec::from([OS, ARCH].map(str::to_owned));
    labels.sort();
    Hardware { labels, power }
}
