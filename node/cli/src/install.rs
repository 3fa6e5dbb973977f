//! `nexus install` and `nexus uninstall`: connect and disconnect this user's AI clients.
//!
//! All changes for a client are planned before any is written. A failure with one client does not
//! affect the others.

pub(crate) mod options;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use nexus_adapter::environment::variable;
use nexus_contract::catalog::ToolSet;
use nexus_node_config::{Folder, value};
use nexus_vendors::VendorRef;
use nexus_vendors::install::{self, InstallError, Outcome, Plan, Setup, Step};
use serde_json::{Value, json};

use crate::out::Out;
use crate::{Exit, Failure, LocalArgs};

const AFTER_HELP: &str = "\
Examples:
  nexus install                    connect every agent that is installed here
  nexus install --tools core       give the agents the smaller tool set
  nexus install codex --dry-run    show what would change
  nexus uninstall                  undo the install

Your other settings, comments, formatting and symbolic links are kept. Before nexus changes a file,
it saves a copy as FILE.before-nexus.";

/// The options that `install` and `uninstall` share.
#[derive(Debug, clap::Args)]
struct ClientArgs {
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
    json: bool,
}

/// Arguments of `nexus install`.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct InstallArgs {
    #[command(flatten)]
    clients: ClientArgs,
    /// Give the agents all tools, or the core set, which uses fewer tokens [default: your earlier
    /// choice, else all]
    #[arg(long, value_name = "SET", value_parser = value::tools)]
    tools: Option<ToolSet>,
    #[command(flatten)]
    local: LocalArgs,
    /// Ignored; the installer of n2n-nexus took the path of Node.js here
    #[arg(long, value_name = "PATH", hide = true)]
    node: Option<PathBuf>,
}

/// Arguments of `nexus uninstall`.
#[derive(Debug, clap::Args)]
pub struct UninstallArgs {
    #[command(flatten)]
    clients: ClientArgs,
}

impl InstallArgs {
    /// Returns whether the answer is JSON.
    pub fn json(&self) -> bool {
        self.clients.json
    }
}

impl UninstallArgs {
    /// Returns whether the answer is JSON.
    pub fn json(&self) -> bool {
        self.clients.json
    }
}

/// Connects clients.
///
/// # Errors
/// If a client's settings cannot be read or written.
pub fn run(args: &InstallArgs, out: &mut Out) -> Result<Exit, Failure> {
    let setup = prepare(&args.local, args.tools, out)?;
    if args.node.is_some() {
        out.hint("--node is ignored: nexus runs without Node.js");
    }
    args.clients.apply_all(&setup.home, &Operation::Install(&setup), out)
}

/// Returns the settings of an install, and warns of those that may stop working.
pub(super) fn prepare(
    local: &LocalArgs,
    tools: Option<ToolSet>,
    out: &mut Out,
) -> Result<Setup, Failure> {
    let running = std::env::current_exe()
        .map_err(|error| anyhow::Error::new(error).context("cannot find the nexus binary"))?;
    let (program, is_on_path) = install::program(&running, &nexus_node_config::search_path());
    let setup = Setup {
        home: nexus_node_config::home()?,
        program,
        environment: environment(&without_discover(local))?,
        tools,
    };
    if !is_on_path {
        out.warning(&format!(
            "{} is not on your PATH: if you move it, run `nexus install` again",
            setup.program.display()
        ));
    }
    if nexus_node_config::token_given().is_some() {
        out.hint("NEXUS_TOKEN is not saved: set it in the agents' environment too");
    }
    Ok(setup)
}

/// Disconnects clients.
///
/// # Errors
/// If a client's settings cannot be read or written.
pub fn run_uninstall(args: &UninstallArgs, out: &mut Out) -> Result<Exit, Failure> {
    args.clients.apply_all(&nexus_node_config::home()?, &Operation::Uninstall, out)
}

/// The operation to perform on the clients.
enum Operation<'a> {
    Install(&'a Setup),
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
pub(super) fn connected_folders(client: VendorRef, home: &Path) -> Vec<PathBuf> {
    let mut folders = install::known_folders(client, home);
    let usual = client.default_home(home);
    if folders.is_empty() || usual.is_dir() {
        folders.insert(0, usual);
    }
    folders
}

/// Returns the node options without the endpoint `discover`, which is n2n-nexus's word for the
/// default behaviour.
pub(super) fn without_discover(local: &LocalArgs) -> LocalArgs {
    let is_address = |given: &String| !given.eq_ignore_ascii_case("discover");
    LocalArgs { endpoint: local.given_endpoint().filter(is_address), ..local.clone() }
}

/// Returns the variables to set in clients' configuration, since clients pass on little of their
/// environment.
pub(super) fn environment(local: &LocalArgs) -> Result<BTreeMap<String, String>, Failure> {
    let mut environment = BTreeMap::new();
    let folder = local.folder()?;
    if folder != Folder::find(None)? {
        environment.insert("NEXUS_ROOT".to_owned(), folder.path().display().to_string());
    }
    environment.extend(local.given_endpoint().map(|url| ("NEXUS_ENDPOINT".to_owned(), url)));
    Ok(environment)
}

impl ClientArgs {
    /// Returns the selected clients, each with its folder.
    fn clients(
        &self,
        operation: &Operation<'_>,
        home: &Path,
    ) -> Result<Vec<(VendorRef, PathBuf)>, Failure> {
        let path = nexus_node_config::search_path();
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
                let whole = std::path::absolute(folder).map_err(anyhow::Error::new)?;
                clients.push((client, whole));
            }
            if given.is_empty() {
                let folders = operation.folders(client, home).into_iter();
                clients.extend(folders.map(|folder| (client, folder)));
            }
        }
        if clients.is_empty() {
            let names =
                nexus_vendors::all().map(|vendor| vendor.id()).collect::<Vec<_>>().join(", ");
            return Err(Failure::Failed(anyhow::anyhow!(
                "no agent was found in {}: name the one that you will use ({names})",
                home.display()
            )));
        }
        Ok(clients)
    }

    /// Applies the operation to each selected client, and prints the results.
    fn apply_all(
        &self,
        home: &Path,
        operation: &Operation<'_>,
        out: &mut Out,
    ) -> Result<Exit, Failure> {
        let mut reports = Vec::new();
        let mut changed: Vec<&str> = Vec::new();
        let mut all_succeeded = true;
        let clients = self.clients(operation, home)?;
        for (client, folder) in &clients {
            let ended = self.apply(operation, *client, folder, home).map(|(plan, outcomes)| {
                all_succeeded &= outcomes.iter().all(|outcome| *outcome == Outcome::Done);
                let steps: Vec<(&Step, Outcome)> = plan.steps.iter().zip(outcomes).collect();
                if out.is_json() {
                    reports.push(as_json(*client, folder, &steps, &plan.notes));
                } else {
                    if steps.is_empty() {
                        let (name, state) = (client.name(), operation.unchanged_message());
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
            let (title, word, folder) = (client.name(), client.id(), folder.display());
            out.hint(&format!(
                "{title} is still connected in {folder}: run `nexus uninstall {word} --{word}-dir \
                 {folder}`"
            ));
        }
        if out.is_json() {
            out.value(&json!({"dryRun": self.dry_run, "clients": reports}));
        } else if self.dry_run {
            out.note("This was a dry run. Nothing was changed.");
        } else if all_succeeded && !changed.is_empty() && matches!(operation, Operation::Uninstall)
        {
            changed.dedup();
            show_disconnected(&changed, out);
        }
        Ok(if all_succeeded { Exit::Done } else { Exit::Failed })
    }

    /// Applies the plan for one client. Returns the plan and the outcome of each step.
    fn apply(
        &self,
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
            let (word, folder) = (client.id(), folder.display());
            plan.notes.push(format!(
                "cannot record this folder in your home folder; to uninstall, run `nexus uninstall \
                 {word} --{word}-dir {folder}`"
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

/// Prints the result of an uninstall.
fn show_disconnected(names: &[&str], out: &mut Out) {
    out.line(&format!("Disconnected {}.", nexus_node_format::join_names(names, "and")));
    let folder = Folder::find(variable("NEXUS_ROOT").as_deref().map(Path::new));
    if folder.is_ok_and(|folder| folder.holder().is_some()) {
        out.hint("nexus is still running: stop it with `nexus down`");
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
fn show(client: VendorRef, steps: &[(&Step, Outcome)], notes: &[String], out: &mut Out) {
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
