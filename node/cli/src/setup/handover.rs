//! The handover of a manually started node to the service.
//!
//! The node's flags are saved as settings, and not in the service's definition, which every `nexus
//! service install` rewrites.

use nexus_contract::agents::RunStatus;
use nexus_contract::board::{Board, BoardInput, Stage};
use nexus_contract::coding::{AgentsView, PATH_CODING};
use nexus_contract::http::{Health, PATH_HEALTH};
use nexus_node_config::{Folder, Holder, Settings};
use serde_json::{Map, Value, json};

use super::{StepOutcome, Wizard};
use crate::person::PersonArgs;
use crate::{Failure, LocalArgs, service};

/// Offers to restart the running node as a service. Returns whether there is a node afterwards.
pub(super) async fn offer(
    wizard: &mut Wizard<'_>,
    folder: &Folder,
    holder: Holder,
) -> Result<bool, Failure> {
    let is_wanted = !wizard.args.no_service && holder.http.is_some() && !service::is_running();
    let Some(file) = is_wanted.then(|| service::file_to_install(folder)).flatten() else {
        wizard.report("node", StepOutcome::Unchanged, "The node is already running.".to_owned());
        return Ok(true);
    };
    if file.exists() {
        let text = "The node is already running, outside its service. To use the service, run \
                    `nexus down`, then `nexus setup`.";
        wizard.report("node", StepOutcome::Unchanged, text.to_owned());
        return Ok(true);
    }
    let Some(settings) = holder.flag_settings else {
        let text = "The node is already running, with an older nexus. To hand it to the service, \
                    run `nexus restart`, then `nexus setup`.";
        wizard.report("node", StepOutcome::Unchanged, text.to_owned());
        return Ok(true);
    };
    wizard.say(&format!(
        "The node is running, but not as a service. A service starts it again after a reboot. \
         That writes {}. The service gets this shell's PATH, but none of its API keys.",
        file.display()
    ));
    if !settings.is_empty() {
        let path = folder.settings();
        let shown = json!(settings);
        wizard.say(&format!("The node's flags will be saved in {}: {shown}", path.display()));
    }
    if !confirm(wizard).await? {
        let text = "The node keeps running. To hand it to the service later, run `nexus setup`.";
        wizard.report("node", StepOutcome::Skipped, text.to_owned());
        return Ok(true);
    }
    if wizard.args.dry_run {
        let text = "Would restart the node as a service.";
        wizard.report("node", StepOutcome::Planned, text.to_owned());
        return Ok(true);
    }
    hand_over(wizard, folder, &settings).await
}

/// Asks for the restart, and asks again if it may interrupt work. `--yes` never interrupts work.
async fn confirm(wizard: &mut Wizard<'_>) -> Result<bool, Failure> {
    // A script that repeats `setup --yes` may have started the node with its API keys.
    let default = !wizard.args.yes || wizard.args.service;
    if !wizard.ask("Restart the node as a service?", default)? {
        return Ok(false);
    }
    // Checked after the answer, because work may start while the question is open.
    let risk = match running_work(&wizard.local).await {
        Ok(work) if work.is_empty() => return Ok(true),
        Ok(work) => format!("A restart may interrupt {}.", work.join(", ")),
        Err(_unknown) => "The node did not report whether work is in progress.".to_owned(),
    };
    wizard.ask(&format!("{risk} Restart anyway?"), false)
}

/// Returns this machine's runs and tasks in progress, and the tasks that it may be merging.
async fn running_work(local: &LocalArgs) -> Result<Vec<String>, Failure> {
    let node = local.node()?.of_any_version();
    let health: Health = node.get(PATH_HEALTH).await?;
    let view: AgentsView = node.get(PATH_CODING).await?;
    let (board, _) = PersonArgs::default().call::<Board>(local, &BoardInput::default()).await?;
    let runs = view.runs.into_iter();
    let runs = runs.filter(|run| matches!(run.status, RunStatus::Running | RunStatus::Queued));
    // A task has no run during its setup and its check.
    let tasks = board.tasks.iter().filter(|task| {
        let machine = task.board.as_ref().and_then(|work| work.started_on.as_ref());
        task.stage() == Stage::Merging
            || (task.stage() == Stage::InProgress && machine == Some(&health.node))
    });
    Ok(tasks.map(|task| format!("task {}", task.id)).chain(runs.map(|run| run.id)).collect())
}

/// Stops the node and starts the service, or else a background node. Returns whether a node runs.
async fn hand_over(
    wizard: &mut Wizard<'_>,
    folder: &Folder,
    settings: &Map<String, Value>,
) -> Result<bool, Failure> {
    let path = folder.settings();
    let changes: Vec<_> =
        settings.iter().map(|(key, value)| (key.as_str(), value.clone())).collect();
    // If the file became invalid after the node's start, no node could start again.
    Settings::read(&path).map_err(anyhow::Error::new)?;
    Settings::change(&path, &changes).map_err(anyhow::Error::new)?;
    if !wizard.nexus(&["down"])?.status.success() && folder.holder().is_some() {
        let text = "the node has not stopped yet: see `nexus logs`, then run `nexus setup` again";
        wizard.report("node", StepOutcome::Failed, text.to_owned());
        return Ok(false);
    }
    let is_installed = wizard.nexus(&["service", "install"]).is_ok_and(|it| it.status.success());
    if is_installed && service::await_node(folder).await.is_ok() {
        wizard.report("node", StepOutcome::Done, "Restarted the node as a service.".to_owned());
        return Ok(true);
    }
    // A failing service keeps restarting, and would compete for the data folder.
    let text = match service::remove() {
        Ok(()) => "the service did not start, and was removed".to_owned(),
        Err(error) => format!("the service did not start, and cannot be removed: {error}"),
    };
    wizard.report("node", StepOutcome::Failed, text);
    let is_started = wizard.start_with(&["up", "--detach"], "in the background instead")?;
    if !is_started {
        let text = "the node did not start again: fix the error above, then run `nexus up`";
        wizard.report("node", StepOutcome::Failed, text.to_owned());
    }
    Ok(is_started)
}
