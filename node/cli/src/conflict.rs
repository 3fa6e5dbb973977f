//! `nexus recover` on a running node whose data conflicts with another machine's: keeps this side.
//!
//! The other side gives up its history only when its own person runs the printed command.

mod plan;

use std::time::Duration;

use anyhow::anyhow;
use nexus_contract::http::{
    ClusterView, Done, InviteRequest, NewInvite, PATH_CLUSTER, PATH_INVITES, PATH_MEMBERS,
};
use nexus_node_config::{Folder, rejoins};
use nexus_node_format::join_names;
use nexus_node_format::time::local_times;
use nexus_rt::{Clock as _, SystemClock, boxed};
use serde::Serialize;
use tokio::time::Instant;

use crate::out::Out;
use crate::{Failure, LocalArgs, percent_encoded};
pub use plan::{Plan, Step};

/// The time in which a cluster accepts writes once its conflict has ended.
const WRITES_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The way in which a machine joins again.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Rejoin {
    machine: String,
    #[serde(flatten)]
    way: Way,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
enum Way {
    /// It runs this command.
    Command(String),
    /// This other machine of the same colleague invites it, so that they stay one person.
    InvitedBy(String),
}

/// Returns the plan for a folder's node; `None` if it does not answer, or only lacks a majority.
///
/// # Errors
/// If there is nothing to recover, or the other side has been kept already.
#[boxed]
pub async fn find(folder: &Folder) -> Result<Option<Plan>, Failure> {
    if folder.holder().is_none() {
        return Ok(None);
    }
    let Ok(view) = LocalArgs::of(folder).node()?.get::<ClusterView>(PATH_CLUSTER).await else {
        return Ok(None);
    };
    if let Some(kept) = view.conflicts.iter().find_map(|conflict| conflict.kept.as_ref()) {
        return Err(Failure::Usage(format!(
            "{kept} has already kept its own data, so a recovery here would leave two separate \
             clusters: run `nexus recover` on {kept}, and the command that it prints here"
        )));
    }
    let plan = Plan::of(&view);
    if plan.is_some() || view.stale.is_some() {
        return Ok(plan);
    }
    let machines = rejoins::awaited(folder.path(), &view, SystemClock.wall_millis());
    if machines.is_empty() {
        let text = "there is nothing to recover, because writes work and no machine has other \
                    data. To let a machine join again, run `nexus invite`";
        return Err(Failure::Usage(text.to_owned()));
    }
    Ok(Some(Plan {
        step: Step::Invite,
        machines,
        behind: None,
        may_remove_original: false,
        newest_writes: Vec::new(),
    }))
}

/// Records the machines that have to join again, so that their commands can be printed again.
///
/// # Errors
/// If the data folder cannot be written.
pub fn remember(folder: &Folder, plan: &Plan) -> Result<(), Failure> {
    Ok(rejoins::record(folder.path(), &plan.machines, SystemClock.wall_millis())?)
}

/// Removes the machines of the other side.
///
/// # Errors
/// If the cluster refuses.
#[boxed]
pub async fn remove_other_side(folder: &Folder, plan: &Plan) -> Result<(), Failure> {
    let node = LocalArgs::of(folder).node()?;
    for machine in &plan.machines {
        let path = format!("{PATH_MEMBERS}/{}?lost=true", percent_encoded(&machine.name));
        let _removed: Done = node.delete(&path).await?;
    }
    Ok(())
}

/// Waits until writes work, and invites the machines that have to join again.
///
/// # Errors
/// If writes stay blocked.
#[boxed]
pub async fn invite(folder: &Folder, plan: &Plan) -> Result<Vec<Rejoin>, Failure> {
    let node = LocalArgs::of(folder).node()?;
    let since = Instant::now();
    while !node.get::<ClusterView>(PATH_CLUSTER).await.is_ok_and(|view| view.stale.is_none()) {
        if since.elapsed() >= WRITES_TIMEOUT {
            let text = "writes are still blocked: see `nexus status`, and run this command again";
            return Err(anyhow!(text).into());
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    let mut all = Vec::new();
    let lasting = || plan.machines.iter().filter(|machine| !machine.is_temporary);
    for machine in lasting() {
        let first = lasting().find(|it| it.owner.is_some() && it.owner == machine.owner);
        if let Some(first) = first.filter(|first| !machine.is_mine && first.name != machine.name) {
            let way = Way::InvitedBy(first.name.clone());
            all.push(Rejoin { machine: machine.name.clone(), way });
            continue;
        }
        let request =
            InviteRequest { role: machine.role, mine: machine.is_mine, ..InviteRequest::default() };
        let made: NewInvite = node.post(PATH_INVITES, &request).await?;
        let way = Way::Command(format!("{} --discard", made.seed_command));
        all.push(Rejoin { machine: machine.name.clone(), way });
    }
    Ok(all)
}

/// Describes what `--yes` would do.
pub fn describe(plan: &Plan) -> String {
    let names: Vec<&str> = plan.machines.iter().map(|machine| machine.name.as_str()).collect();
    let names = join_names(&names, "and");
    let step = match plan.step {
        Step::Invite => format!("That invites {names} to join again."),
        Step::Remove => format!("That removes {names} from the cluster, to join again."),
        Step::NewCluster => format!(
            "That restarts the node as a new cluster, which {names} must join again. The old data \
             folder is kept."
        ),
    };
    let mut text = format!(
        "Nothing was done yet.\n\
         To keep the data of this machine, add --yes. {step} Each join exports what only that \
         machine has."
    );
    text.extend(warnings(plan).iter().map(|warning| format!("\n{warning}")));

    if !plan.newest_writes.is_empty() {
        text.push_str(&format!(
            "\n\nThese are the newest changes here. To compare them, run `nexus recover` on \
             {names}."
        ));
        text.extend(plan.newest_writes.iter().map(|line| format!("\n  {}", local_times(line))));
    }
    text
}

/// Returns what a person must know about a plan, also if they have given `--yes` at once.
pub fn warnings(plan: &Plan) -> Vec<String> {
    let mut warnings = Vec::new();
    if let Some(newer) = &plan.behind {
        warnings.push(format!(
            "This data folder is outdated. To keep the newer data, run `nexus recover` on {newer} \
             instead."
        ));
    }
    if plan.may_remove_original {
        let text = "If the refused machine is a copy, and its original is only switched off, the \
                    original is removed too, and has to join again.";
        warnings.push(text.to_owned());
    }
    let own = plan.machines.iter().filter(|machine| machine.is_mine);
    let own: Vec<&str> = own.map(|machine| machine.name.as_str()).collect();
    if !own.is_empty() {
        warnings.push(format!(
            "You own {}, which will be invited with --mine: your machines may use each other's \
             agents, and so run any command as you.",
            join_names(&own, "and")
        ));
    }
    warnings
}

/// Prints the commands for the other machines.
pub fn show(rejoins: &[Rejoin], out: &mut Out) {
    out.line("This machine's data is kept, and writes work.");
    for Rejoin { machine, way } in rejoins {
        out.line(&match way {
            Way::Command(command) => format!(
                "\nOn {machine}, which cannot write, this exports what only it has, and joins \
                 again:\n\n  {command}"
            ),
            Way::InvitedBy(first) => format!(
                "\nOnce {first} has joined, run `nexus invite --mine` there. On {machine}, run the \
                 printed command with --discard added."
            ),
        });
    }
}
