//! The commands `install` and `uninstall`: connect and disconnect this user's AI clients.
//!
//! All changes for a client are planned before any is written. A failure with one client does not
//! affect the others.

pub mod options;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use nexus_adapter::environment::has_agent_token;
use nexus_contract::catalog::ToolSet;
use nexus_vendors::VendorRef;
use nexus_vendors::install::{self, CLIENT_BINARY, InstallError, Outcome, Plan, Setup, Step};
use serde_json::{Value, json};

use crate::Output;

/// The options that `install` and `uninstall` share.
#[derive(Debug, clap::Args)]
pub struct ClientArgs {
    /// The agent [default: all that are installed here]
    #[arg(value_name = "AGENT", value_parser = options::agent_or_all())]
    which: Option<String>,
    #[command(flatten)]
    folders: options::Folders,
    /// Show the changes without making them
    #[arg(long)]
    dry_run: bool,
    /// Print the result as JSON
    #[arg(long)]
    pub json: bool,
}

/// The result of an install or uninstall.
#[derive(Debug)]
pub struct Applied {
    /// True if nothing failed, and no file was read-only.
    pub all_succeeded: bool,
    /// The names of the agents that the caller should report as disconnected.
    pub disconnected: Vec<&'static str>,
}

/// Returns the settings of an install by the running binary, and warns of those that may stop
/// working. `command` is the binary's name in hints.
///
/// # Errors
/// If the running binary cannot be found.
pub fn prepare(
    command: &str,
    home: PathBuf,
    environment: BTreeMap<String, String>,
    tools: Option<ToolSet>,
    out: &mut dyn Output,
) -> anyhow::Result<Setup> {
    let running = nexus_rt::platform::own_command().context("cannot find the nexus binary")?;
    let (program, is_on_path) = install::program(&running, &search_path());
    if !is_on_path {
        out.warning(&format!(
            "{} is not on your PATH: if you move it, run `{command} install` again",
            program.display()
        ));
    }
    // An image is built before its token exists.
    let uses_agent_token = command == CLIENT_BINARY || has_agent_token();
    if uses_agent_token {
        out.hint("NEXUS_URL is not saved: set it in the environment in which agents start");
    }
    Ok(Setup { home, program, environment, tools, uses_agent_token })
}

fn search_path() -> OsString {
    std::env::var_os("PATH").unwrap_or_default()
}

/// The operation to perform on the clients.
#[derive(Debug)]
pub enum Operation<'a> {
    /// Connect them with these settings.
    Install(&'a Setup),
    /// Disconnect them.
    Uninstall,
}

impl Operation<'_> {
    fn plan(&self, client: VendorRef, folder: &Path, home: &Path) -> Result<Plan, InstallError> {
        match self {
            Self::Install(setup) => install::install(client, folder, setup),
            Self::Uninstall => install::uninstall(client, folder, home),
        }
    }

    /// Returns the message for a client that needs no changes.
    fn unchanged_message(&self) -> &'static str {
        match self {
            Self::Install(_) => "is already connected",
            Self::Uninstall => "is not connected",
        }
    }

    /// Returns the folders to use if the user names none.
    fn folders(&self, client: VendorRef, home: &Path) -> Vec<PathBuf> {
        match self {
            Self::Install(_) => vec![client.default_home(home)],
            Self::Uninstall => connected_folders(client, home),
        }
    }

    /// Returns the other folders in which these clients stay connected after an uninstall.
    fn remaining(
        &self,
        clients: &[(VendorRef, PathBuf)],
        home: &Path,
    ) -> Vec<(VendorRef, PathBuf)> {
        let is_selected = |client: &VendorRef| clients.iter().any(|(meant, _)| meant == client);
        let noted = nexus_vendors::all().filter(is_selected).flat_map(|client| {
            install::known_folders(client, home).into_iter().map(move |folder| (client, folder))
        });
        let is_left = |left: &(VendorRef, PathBuf)| !clients.contains(left);
        let all = noted.filter(is_left).collect();
        if matches!(self, Self::Uninstall) { all } else { Vec::new() }
    }

    /// Returns notes on duplicate entries in the current project, after an install.
    fn final_notes(&self, client: VendorRef, folder: &Path) -> Vec<String> {
        let (Self::Install(setup), Ok(project)) = (self, std::env::current_dir()) else {
            return Vec::new();
        };
        let duplicates = install::duplicates(client, folder, setup, &project).unwrap_or_default();
        let of_project = duplicates.iter().filter(|duplicate| duplicate.is_of_project);
        of_project.map(ToString::to_string).collect()
    }
}

/// Returns the folders in which a client may be connected: those that were given to `nexus
/// install`, and the default one.
pub fn connected_folders(client: VendorRef, home: &Path) -> Vec<PathBuf> {
    let mut folders = install::known_folders(client, home);
    let usual = client.default_home(home);
    if folders.is_empty() || usual.is_dir() {
        folders.insert(0, usual);
    }
    folders
}

impl ClientArgs {
    /// Returns whether the command is for all agents, and not for a named one.
    pub fn is_for_all(&self) -> bool {
        self.which.as_deref().is_none_or(|which| which == "all")
    }

    /// Returns the selected clients, each with its folder.
    fn clients(
        &self,
        operation: &Operation<'_>,
        home: &Path,
    ) -> anyhow::Result<Vec<(VendorRef, PathBuf)>> {
        let path = search_path();
        let is_selected = |client: VendorRef| match &self.which {
            Some(which) => which == options::ALL || which == client.id(),
            None => {
                !self.folders.of(client).is_empty()
                    || client.is_present(home, &path)
                    || operation.folders(client, home) != [client.default_home(home)]
            }
        };
        let mut clients = Vec::new();
        for client in nexus_vendors::all().filter(|client| is_selected(*client)) {
            let given = self.folders.of(client);
            for folder in &given {
                let whole = std::path::absolute(folder)?;
                clients.push((client, whole));
            }
            if given.is_empty() {
                let folders = operation.folders(client, home).into_iter();
                clients.extend(folders.map(|folder| (client, folder)));
            }
        }
        if clients.is_empty() && matches!(operation, Operation::Install(_)) {
            let names =
                nexus_vendors::all().map(|vendor| vendor.id()).collect::<Vec<_>>().join(", ");
            anyhow::bail!(
                "no agent was found in {}: name the one that you will use ({names})",
                home.display()
            );
        }
        Ok(clients)
    }

    /// Applies the operation to each selected client, and prints the results. `command` is the
    /// binary's name in hints.
    ///
    /// # Errors
    /// If an install finds no client.
    pub fn apply_all(
        &self,
        command: &str,
        home: &Path,
        operation: &Operation<'_>,
        out: &mut dyn Output,
    ) -> anyhow::Result<Applied> {
        let mut reports = Vec::new();
        let mut changed = Vec::new();
        let mut all_succeeded = true;
        let clients = self.clients(operation, home)?;
        if clients.is_empty() && !out.is_json() {
            out.line(&format!("No agent was found in {}, so none is connected.", home.display()));
        }
        for (client, folder) in &clients {
            let ended =
                self.apply(command, operation, *client, folder, home).map(|(plan, outcomes)| {
                    all_succeeded &= outcomes.iter().all(|outcome| *outcome == Outcome::Done);
                    let steps: Vec<(&Step, Outcome)> = plan.steps.iter().zip(outcomes).collect();
                    if out.is_json() {
                        reports.push(as_json(*client, folder, &steps, &plan.notes));
                    } else {
                        if steps.is_empty() {
                            let name = client.name();
                            let state = operation.unchanged_message();
                            out.line(&format!("{name} ({}) {state}.", folder.display()));
                        }
                        changed.extend((!steps.is_empty()).then_some(client.name()));
                        show(*client, &steps, &plan.notes, out);
                    }
                });
            if let Err(error) = ended {
                all_succeeded = false;
                let error = nexus_rt::error_chain(&error);
                if out.is_json() {
                    reports.push(json!({"client": client.id(), "folder": folder, "error": error}));
                } else {
                    out.error(&format!("{}: {error}", client.name()));
                }
            }
        }
        for (client, folder) in operation.remaining(&clients, home) {
            let title = client.name();
            let word = client.id();
            let folder = folder.display();
            out.hint(&format!(
                "{title} is still connected in {folder}: run `{command} uninstall {word} \
                 --{word}-dir {folder}`"
            ));
        }
        if out.is_json() {
            out.json(&json!({"dryRun": self.dry_run, "clients": reports}));
        } else if self.dry_run {
            out.note("This was a dry run. Nothing was changed.");
        }
        let is_uninstalled =
            all_succeeded && !self.dry_run && matches!(operation, Operation::Uninstall);
        changed.dedup();
        Ok(Applied {
            all_succeeded,
            disconnected: if is_uninstalled { changed } else { Vec::new() },
        })
    }

    /// Applies the plan for one client. Returns the plan and the outcome of each step.
    fn apply(
        &self,
        command: &str,
        operation: &Operation<'_>,
        client: VendorRef,
        folder: &Path,
        home: &Path,
    ) -> Result<(Plan, Vec<Outcome>), InstallError> {
        let mut plan = operation.plan(client, folder, home)?;
        plan.notes.extend(plan.permission_hint.take());
        if self.dry_run {
            let outcome =
                |step: &Step| if step.is_read_only() { Outcome::ReadOnly } else { Outcome::Done };
            let outcomes = plan.steps.iter().map(outcome).collect();
            return Ok((plan, outcomes));
        }
        // The folder is recorded first, so that an interrupted install can be undone.
        let is_install = matches!(operation, Operation::Install(_));
        let is_recorded =
            !is_install || is_done(&install::remember_folder(client, folder, home, true));
        let outcomes: Vec<Outcome> =
            plan.steps.iter().map(Step::apply).collect::<Result<_, InstallError>>()?;
        if !is_install && outcomes.iter().all(|outcome| *outcome == Outcome::Done) {
            // If the record stays, the next uninstall just finds nothing in that folder.
            install::remember_folder(client, folder, home, false).ok();
        }
        if !is_recorded {
            let word = client.id();
            let folder = folder.display();
            plan.notes.push(format!(
                "cannot record this folder in your home folder; to uninstall, run `{command} \
                 uninstall {word} --{word}-dir {folder}`"
            ));
        }
        for note in operation.final_notes(client, folder) {
            if !plan.notes.contains(&note) {
                plan.notes.push(note);
            }
        }
        Ok((plan, outcomes))
    }
}

fn is_done(outcome: &Result<Outcome, InstallError>) -> bool {
    matches!(outcome, Ok(Outcome::Done))
}

fn as_json(
    client: VendorRef,
    folder: &Path,
    steps: &[(&Step, Outcome)],
    notes: &[String],
) -> Value {
    let steps: Vec<Value> = steps
        .iter()
        .map(|(step, outcome)| {
            let manual_fix = (*outcome == Outcome::ReadOnly).then_some(&step.manual_fix);
            json!({"path": step.path, "what": step.what, "byHand": manual_fix})
        })
        .collect();
    json!({"client": client.id(), "folder": folder, "steps": steps, "notes": notes})
}

/// Prints the steps of one agent, with their outcomes, and its hints.
fn show(client: VendorRef, steps: &[(&Step, Outcome)], notes: &[String], out: &mut dyn Output) {
    if !steps.is_empty() {
        out.line(&format!("Changes for {}:", client.name()));
    }
    for (step, outcome) in steps {
        let path = step.path.display();
        match outcome {
            Outcome::Done => out.line(&format!("  {step}")),
            Outcome::ReadOnly => {
                let manual_fix = step.manual_fix.trim_end();
                out.line(&format!("  {path} is read-only. Edit it yourself:\n\n{manual_fix}\n"));
            }
        }
    }
    for note in notes {
        out.hint(note);
    }
}
