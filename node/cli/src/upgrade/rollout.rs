//! `nexus upgrade --all`: starts the upgrade of the owner's machines, and follows its progress.

use std::collections::BTreeSet;

use nexus_contract::http::{Health, PATH_HEALTH};
use nexus_contract::upgrade::{PATH_ROLLOUT, Rollout, RolloutMachine, RolloutStep};
use nexus_node_config::VERSION;
use nexus_node_format::versions::is_newer;
use serde_json::json;

use super::POLL_INTERVAL;
use crate::out::Out;
use crate::{Exit, Failure, LocalArgs, restart};

/// Runs the command. It fails if one of the owner's machines could not install the binary.
pub(super) async fn run(local: &LocalArgs, out: &mut Out) -> Result<Exit, Failure> {
    let health: Health = local.node()?.of_any_version().get(PATH_HEALTH).await?;
    if is_newer(VERSION, &health.version) {
        out.note(&format!("Restarting this machine's node with nexus {VERSION}."));
        restart::restart(local).await?;
    }

    // The node ends each machine's turn after five minutes, which limits this loop.
    let node = local.node()?;
    let mut rollout: Rollout = node.post(PATH_ROLLOUT, &json!({})).await?;
    let mut announced = BTreeSet::new();
    let is_upgrading = |machine: &&RolloutMachine| machine.step == RolloutStep::Upgrading;
    while rollout.machines.iter().any(|machine| is_upgrading(&machine)) {
        for machine in rollout.machines.iter().filter(is_upgrading) {
            if announced.insert(machine.name.clone()) {
                out.note(&format!("Waiting for {} to upgrade.", machine.name));
            }
        }
        tokio::time::sleep(POLL_INTERVAL).await;
        rollout = node.get(PATH_ROLLOUT).await?;
    }

    let has_failed =
        rollout.machines.iter().any(|it| matches!(it.step, RolloutStep::Failed { .. }));
    if out.is_json() {
        let Rollout { version, machines } = rollout;
        out.value(&json!({"ok": !has_failed, "version": version, "machines": machines}));
    } else {
        out.line(&format!("This machine runs nexus {}.", rollout.version));
        rollout.machines.iter().for_each(|machine| out.line(&sentence(machine)));
    }
    Ok(if has_failed { Exit::Failed } else { Exit::Done })
}

fn sentence(RolloutMachine { name, version, step }: &RolloutMachine) -> String {
    match step {
        RolloutStep::Current | RolloutStep::Upgrading => format!("{name} runs nexus {version}."),
        RolloutStep::Offline => format!(
            "{name} is offline, and upgrades when it returns and finds one of your upgraded \
             machines online."
        ),
        RolloutStep::Manual => format!(
            "{name} stays on nexus {version}: run `nexus upgrade` there. Only machines that you \
             joined with --mine follow, from nexus 0.29 on."
        ),
        RolloutStep::Failed { why } => format!("{name} stays on nexus {version}: {why}"),
    }
}
