//! `nexus repo`: adds, lists, removes and clones the cluster's git repositories.

mod add;
mod check;
mod clone;
mod configure;
mod container;
pub mod git_service;
mod overrides;
mod sandbox;
mod transfer;

use nexus_contract::repos::{PATH_REPOS, PendingSettings, Problem, Removed, RepoList, RepoView};
use nexus_node_format::health::stale_cause;
use nexus_node_format::join_names;
use nexus_node_format::tasks::short_commit;
use nexus_node_format::time::stale_notice;
use nexus_rt::boxed;

use crate::out::Out;
use crate::person::CallerArgs;
pub(crate) use crate::repo::add::{absolute, add_clone, send as send_settings};
use crate::{Exit, Failure, consent, percent_encoded};

const AFTER_HELP: &str = "\
Every machine that adds a repository keeps a copy, and can run its tasks.
Approved tasks are checked and merged. Plain git works with the remote `nexus`.

Examples:
  nexus repo add --check \"cargo test\"   add the repository in this folder
  nexus repo clone shop                 get it on another machine
  git pull nexus main                   get the merged tasks
  git fetch nexus task/12               get the work of one task
  git push nexus main                   share your own commits";

/// Arguments of `nexus repo`.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct RepoArgs {
    #[command(subcommand)]
    verb: Option<Verb>,
    /// The acting person and the output format.
    #[command(flatten)]
    pub caller: CallerArgs,
}

#[derive(Debug, clap::Subcommand)]
enum Verb {
    /// Share a repository with the cluster and run its tasks here, or change its settings
    Add(Box<add::AddArgs>),
    /// Run the setup and the check on the target branch, as this machine does for a task
    Check {
        /// The repository's name [default: that of this clone]
        #[arg(value_name = "NAME", value_parser = parse_name)]
        repository: Option<String>,
    },
    /// Have your agent work out the setup and the check, in a task whose result is .nexus.toml
    Configure {
        /// The repository's name [default: that of this clone]
        #[arg(value_name = "NAME", value_parser = parse_name)]
        repository: Option<String>,
    },
    /// List the repositories
    #[command(alias = "ls")]
    List,
    /// Stop keeping a repository on this machine. Your clone stays, without the remote `nexus`
    #[command(alias = "rm")]
    Remove {
        /// The repository's name
        #[arg(value_name = "NAME", value_parser = parse_name)]
        repository: String,
    },
    /// Clone a repository of the cluster, and keep a copy on this machine
    Clone(clone::CloneArgs),
}

/// Runs the command.
///
/// # Errors
/// If the node is unreachable or refuses the request.
#[boxed]
pub async fn run(args: RepoArgs, out: &mut Out) -> Result<Exit, Failure> {
    let RepoArgs { verb, caller } = args;
    match verb.unwrap_or(Verb::List) {
        Verb::Add(args) => return add::run(*args, &caller, out).await,
        Verb::Check { repository } => {
            let name = name_or_current(repository, &caller).await?;
            return check::run(&name, &caller, out).await;
        }
        Verb::Configure { repository } => {
            let name = name_or_current(repository, &caller).await?;
            return Box::pin(configure::run(&name, &caller, out)).await;
        }
        Verb::List => list(&caller, out).await,
        Verb::Remove { repository } => remove(&repository, &caller, out).await,
        Verb::Clone(args) => clone::run(args, &caller, out).await,
    }?;
    Ok(Exit::Done)
}

/// Returns the given name, or else that of the repository of this clone.
async fn name_or_current(given: Option<String>, caller: &CallerArgs) -> Result<String, Failure> {
    if let Some(name) = given {
        return Ok(name);
    }
    let current = crate::task::project::of_current_clone(&caller.local).await;
    let usage = "this folder is in no added repository: give a name from `nexus repo list`";
    current.ok_or_else(|| Failure::Usage(usage.to_owned()))
}

/// Returns the repository with this name.
pub(crate) async fn find(name: &str, caller: &CallerArgs) -> Result<RepoView, Failure> {
    let node = caller.local.node()?;
    let list: RepoList = node.get(PATH_REPOS).await?;
    let found = list.repositories.into_iter().find(|it| it.name.eq_ignore_ascii_case(name));
    let unknown = || anyhow::anyhow!("there is no repository {name:?}: see `nexus repo list`");
    Ok(found.ok_or_else(unknown)?)
}

async fn list(caller: &CallerArgs, out: &mut Out) -> Result<(), Failure> {
    let node = caller.local.node()?;
    let list: RepoList = node.get(PATH_REPOS).await?;
    if out.is_json() {
        out.value(&list);
        return Ok(());
    }
    if list.repositories.is_empty() {
        out.line("No repositories yet.");
        out.hint("run `nexus repo add` in a git repository");
    } else {
        let header = ["NAME", "BRANCH", "HEAD", "MACHINES", "LAND", "QUEUE", "CHECK"];
        out.table(&header, list.repositories.iter().flat_map(rows).collect());
    }
    for RepoView { name, container, environment, approvers, .. } in &list.repositories {
        if !approvers.is_empty() {
            out.line(&format!("Approvers of {name}: {}", approvers.join(", ")));
        }
        if environment.as_ref().is_some_and(|environment| environment.sandbox) {
            out.line(&format!("Tasks of {name} run in a sandbox on this machine."));
        }
        for line in environment.iter().flat_map(sandbox::describe_rules) {
            out.line(&format!("{line} (for {name})"));
        }
        if let Some(container) = container {
            out.line(&format!("Container of {name}: {container}"));
        }
    }
    for repository in &list.repositories {
        show_problems(repository, out);
    }
    if list.marks.stale == Some(true) {
        let notice = stale_notice(list.marks.as_of.as_deref());
        out.warning(&format!("{}: {notice}", stale_cause(list.marks.catching_up)));
    }
    Ok(())
}

/// Returns a row for each target branch. Another branch's `.nexus.toml` may name another check.
fn rows(repository: &RepoView) -> Vec<Vec<String>> {
    let others = repository.branches.iter().cloned().map(|other| {
        let branch = other.branch;
        let head = other.head;
        let queue = other.queue;
        let check = other.check;
        let commands_incomplete = other.commands_incomplete;
        row(&RepoView { branch, head, queue, check, commands_incomplete, ..repository.clone() })
    });
    std::iter::once(row(repository)).chain(others).collect()
}

fn row(repository: &RepoView) -> Vec<String> {
    let machines = repository.machines.iter().map(|machine| match &machine.agent {
        Some(agent) => format!("{} ({agent})", machine.name),
        None => machine.name.clone(),
    });
    let no_check = if repository.commands_incomplete { "unknown" } else { "none" };
    vec![
        repository.name.clone(),
        repository.branch.clone(),
        short_commit(&repository.head).to_owned(),
        machines.collect::<Vec<_>>().join(", "),
        repository.land.id().to_owned(),
        repository.queue.len().to_string(),
        repository.check.as_deref().unwrap_or(no_check).to_owned(),
    ]
}

fn show_problems(repository: &RepoView, out: &mut Out) {
    if let Some(PendingSettings { from, waiting_for, change }) = &repository.pending_settings {
        let name = &repository.name;
        let machines = waiting_for.join(", ");
        let cause = if machines.is_empty() { "an empty merge queue" } else { "consent on " };
        out.line(&format!("New settings of {name} from {from} wait for {cause}{machines}:"));
        consent::show_change(change, out);
        out.hint("the old settings stay in force until then; owners answer in `nexus inbox`");
    }
    for text in repository.environment.iter().flat_map(|environment| &environment.warnings) {
        out.warning(&format!("{}: {text}", repository.name));
    }
    for Problem { text, fix } in &repository.problems {
        out.warning(&format!("{}: {text}", repository.name));
        if let Some(fix) = fix {
            out.hint(fix);
        }
    }
}

async fn remove(name: &str, caller: &CallerArgs, out: &mut Out) -> Result<(), Failure> {
    let path = format!("{}?by={}", path_of(name), percent_encoded(&caller.by()));
    let node = caller.local.node()?;
    let request = async { transfer::patient(&node).delete::<Removed>(&path).await };
    let removed = transfer::follow(&node, out, request).await?;
    if out.is_json() {
        out.value(&removed);
        return Ok(());
    }
    let Removed { name, machines, kept_in, notes } = removed;
    let machines: Vec<&str> = machines.iter().map(String::as_str).collect();
    out.line(&if machines.is_empty() {
        format!("Removed {name} from the cluster.")
    } else {
        format!("Removed {name} from this machine. It stays on {}.", join_names(&machines, "and"))
    });
    if let Some(folder) = kept_in {
        out.line(&format!(
            "The commits on this machine, including those of tasks, are kept in {folder}"
        ));
    }
    for note in notes {
        out.warning(&note);
    }
    Ok(())
}

/// Returns the path of a repository, given its name or id.
fn path_of(repository: &str) -> String {
    format!("{PATH_REPOS}/{}", percent_encoded(repository))
}

/// Parses a repository's name. A URL's path cannot carry the refused ones.
fn parse_name(text: &str) -> Result<String, String> {
    match text.trim() {
        "" | "." | ".." => Err("use a name from `nexus repo list`".to_owned()),
        name => Ok(name.to_owned()),
    }
}
