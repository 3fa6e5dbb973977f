//! Checks that this user's AI clients are connected to nexus.

use std::path::{Path, PathBuf};

use nexus_adapter::doctor::{self, Finding};
use nexus_client::install::connected_folders;
use nexus_contract::agents::AgentKind;
use nexus_contract::conversations::{Profile, Status};
use nexus_contract::hook::{ConversationHookStatus, HookStatus, WaitKind};
use nexus_vendors::VendorRef;
use nexus_vendors::install::{self, Duplicate, Setup};

/// Checks a client in each folder where it is connected. `project` is the user's working directory.
pub(super) fn check(client: VendorRef, setup: &Setup, project: &Path) -> Vec<Finding> {
    let folders = folders(client, setup).into_iter();
    folders.flat_map(|folder| check_folder(client, &folder, setup, project)).collect()
}

/// Returns the known configuration folders of a client.
fn folders(client: VendorRef, setup: &Setup) -> Vec<PathBuf> {
    if let Some(chosen) = nexus_node_config::client_folder(client) {
        return vec![chosen];
    }
    let mut folders = connected_folders(client, &setup.home);
    // A folder that was deliberately left unconnected is not a problem.
    if folders.iter().any(|folder| has_any(client, folder, setup)) {
        folders.retain(|folder| has_any(client, folder, setup));
    }
    folders
}

/// Returns whether `nexus uninstall` would find anything.
fn has_any(client: VendorRef, folder: &Path, setup: &Setup) -> bool {
    install::uninstall(client, folder, &setup.home).map_or(true, |plan| !plan.steps.is_empty())
}

fn check_folder(client: VendorRef, folder: &Path, setup: &Setup, project: &Path) -> Vec<Finding> {
    let mut found = doctor::client(client, folder, setup);
    let duplicates = install::duplicates(client, folder, setup, project).unwrap_or_default();
    let (in_project, in_user_config): (Vec<Duplicate>, Vec<Duplicate>) =
        duplicates.into_iter().partition(|duplicate| duplicate.is_of_project);
    let missing = missing(client, folder, setup, in_user_config);
    found.splice(..0, missing.into_iter().flatten());
    found.extend(
        in_project.into_iter().map(|duplicate| Finding::warning(duplicate.what, duplicate.fix)),
    );
    found.extend(install::leftovers(client, folder, project).into_iter().map(|leftover| {
        let fix = if leftover.is_removable {
            command(client, folder, setup)
        } else {
            "delete those hooks from the file".to_owned()
        };
        Finding::bad(leftover.text, fix)
    }));
    found
}

/// Returns findings for the changes that `nexus install` would make, if any.
fn missing(
    client: VendorRef,
    folder: &Path,
    setup: &Setup,
    duplicates: Vec<Duplicate>,
) -> Option<Vec<Finding>> {
    let plan = install::install(client, folder, setup).ok()?;
    if plan.steps.is_empty() {
        return None;
    }
    let command = command(client, folder, setup);
    if !duplicates.is_empty() {
        let duplicates = duplicates.into_iter();
        return Some(duplicates.map(|duplicate| Finding::bad(duplicate.what, &command)).collect());
    }
    let title = client.name();
    let text = if has_any(client, folder, setup) {
        let steps = plan.steps.iter().map(ToString::to_string);
        let steps = steps.collect::<Vec<_>>().join("; ");
        format!("the nexus setup of {title} is incomplete or outdated. Pending changes: {steps}")
    } else {
        format!(
            "{title} is not connected to nexus in {}: its agents have no nexus tools, and cannot \
             receive messages",
            folder.display()
        )
    };
    Some(vec![Finding::bad(text, command)])
}

/// Returns the command that connects a client in that folder.
fn command(client: VendorRef, folder: &Path, setup: &Setup) -> String {
    let word = client.id();
    let is_found = nexus_node_config::client_folder(client).is_some()
        || folder == client.default_home(&setup.home);
    let folder = folder.display();
    let named = if is_found { String::new() } else { format!(" --{word}-dir {folder}") };
    format!("nexus install {word}{named}")
}

/// Reports how each conversation can be woken, unless it is offline.
pub(super) fn conversations(status: &HookStatus, peers: &[Profile], setup: &Setup) -> Vec<Finding> {
    let is_offline =
        |id: &str| peers.iter().any(|peer| peer.id == id && peer.status == Status::Offline);
    let online = status.conversations.iter().filter(|one| !is_offline(&one.id));
    online.map(|one| conversation(one, peers, setup)).collect()
}

fn conversation(status: &ConversationHookStatus, peers: &[Profile], setup: &Setup) -> Finding {
    let peer = peers.iter().find(|peer| peer.id == status.id);
    let name = peer.map_or(status.id.as_str(), Profile::shown_address);
    match status.waits {
        Some(WaitKind::Monitor) => {
            Finding::good(format!("messages wake {name} through its monitor"))
        }
        Some(WaitKind::Idle) => Finding::good(format!("messages wake {name} through its hook")),
        Some(WaitKind::Listen) => Finding::good(format!("{name} is waiting for messages")),
        None if status.is_working => {
            Finding::good(format!("{name} is working, and sees new messages at its next step"))
        }
        None => {
            let text = format!("messages cannot wake {name}: it sees them at its next prompt");
            Finding::warning(text, wake_fix(status.client, setup))
        }
    }
}

/// Returns the fix for a conversation that nothing wakes.
fn wake_fix(agent: AgentKind, setup: &Setup) -> String {
    let Some((client, hooks)) = nexus_vendors::of(agent).zip(nexus_vendors::hooks_of(agent)) else {
        return "type a prompt in that agent".to_owned();
    };
    let lacks = |folder: &PathBuf| {
        install::install(client, folder, setup).is_ok_and(|plan| !plan.steps.is_empty())
    };
    match folders(client, setup).iter().find(|folder| lacks(folder)) {
        Some(folder) => format!("{}, then restart the agent", command(client, folder, setup)),
        None => hooks.info().wake_fix.to_owned(),
    }
}
