//! `nexus install` and `nexus uninstall`: connect and disconnect this user's AI clients.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use nexus_adapter::environment::variable;
use nexus_client::install::{self, ClientArgs, Operation};
use nexus_contract::catalog::ToolSet;
use nexus_node_config::{Folder, value};
use nexus_vendors::install::{CLIENT_BINARY, Setup};

use crate::out::Out;
use crate::{Exit, Failure, LocalArgs, log_file, service};

/// The name of this binary in hints.
const COMMAND: &str = "nexus";

const AFTER_HELP: &str = "\
Examples:
  nexus install                    connect every agent that is installed here
  nexus install --tools core       give the agents the smaller tool set
  nexus install codex --dry-run    show what would change
  nexus uninstall                  undo the install

Your other settings, comments, formatting and symbolic links are kept. Before nexus changes a file,
it saves a copy as FILE.before-nexus.";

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
    apply(&args.clients, &setup.home, &Operation::Install(&setup), out)
}

/// Returns the settings of an install, and warns of those that may stop working.
pub(super) fn prepare(
    local: &LocalArgs,
    tools: Option<ToolSet>,
    out: &mut Out,
) -> Result<Setup, Failure> {
    let home = nexus_node_config::home()?;
    let setup =
        install::prepare(COMMAND, home, environment(&without_discover(local))?, tools, out)?;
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
    let exit = apply(&args.clients, &nexus_node_config::home()?, &Operation::Uninstall, out)?;
    if args.clients.is_for_all() && !out.is_json() {
        show_kept(&Folder::find(variable("NEXUS_ROOT").as_deref().map(Path::new))?, out);
    }
    Ok(exit)
}

/// The steps after an uninstall. Each step saves something before the last one deletes it.
const REMOVAL_ADVICE: &str = "
The data may be the only copy of your messages, tasks and unmerged work. To remove nexus \
completely:
  1. In each shared clone, merge or branch what you want to keep: removing the remote deletes its \
branches, such as nexus/main with the merged tasks. Until you leave the cluster, `git fetch nexus` \
also gets the unmerged ones.
  2. If there are other machines, run `nexus leave`. If not, run `nexus backup FILE`.
  3. Run `nexus down`, and remove the parts above.";

/// Lists the parts of nexus that an uninstall keeps, with the way to remove each.
fn show_kept(folder: &Folder, out: &mut Out) {
    let binaries = nexus_rt::platform::own_command()
        .map(|own| vec![own.with_file_name("nexus-hook"), own.with_file_name(CLIENT_BINARY), own]);
    let mut logs = service::log_files();
    logs.push(log_file::path(folder));
    out.line("\nThese stay on this machine:");
    for (label, paths, advice) in [
        ("service", service::installed_files(), " (remove with `nexus service uninstall`)"),
        ("data", vec![folder.path().to_owned()], " (includes backups and the work of tasks)"),
        ("data", folder.former_data(), " (from before a join, leave, restore or recovery)"),
        ("script", vec![crate::sleep_script::PATH.into()], " (remove with `sudo rm`)"),
        ("log", logs, ""),
        ("binary", binaries.unwrap_or_default(), ""),
    ] {
        for path in paths.iter().filter(|path| path.exists()) {
            out.line(&format!("  {label:<7}  {}{advice}", path.display()));
        }
    }
    out.line("  remote   `nexus` in each shared clone (remove with `git remote remove nexus`)");
    out.paragraph(REMOVAL_ADVICE, 0);
}

fn apply(
    clients: &ClientArgs,
    home: &Path,
    operation: &Operation<'_>,
    out: &mut Out,
) -> Result<Exit, Failure> {
    let applied = clients.apply_all(COMMAND, home, operation, out)?;
    if !applied.disconnected.is_empty() {
        show_disconnected(&applied.disconnected, out);
    }
    Ok(if applied.all_succeeded { Exit::Done } else { Exit::Failed })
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

/// Prints the result of an uninstall.
fn show_disconnected(names: &[&str], out: &mut Out) {
    out.line(&format!("Disconnected {}.", nexus_node_format::join_names(names, "and")));
    let folder = Folder::find(variable("NEXUS_ROOT").as_deref().map(Path::new));
    if folder.is_ok_and(|folder| folder.holder().is_some()) {
        out.hint("nexus is still running: stop it with `nexus down`");
    }
}
