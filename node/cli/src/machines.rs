//! `nexus machine`: lists, renames and removes machines, and changes their settings.

mod away;
mod lan;
mod list;
mod rename;

use nexus_contract::colleagues::OwnerRequest;
use nexus_contract::http::{ClusterView, Done, PATH_CLUSTER, PATH_MEMBERS};
use nexus_contract::workers::WorkerRequest;
use nexus_node_config::value;
use nexus_node_format::offline;
use nexus_rt::boxed;
use serde_json::json;

use crate::out::Out;
use crate::person::{CallerArgs, PersonArgs};
use crate::workers;
use crate::{Exit, Failure, LocalArgs, percent_encoded};

const OWNER_HELP: &str = "\
A machine acts only as its owner. One that joins with --mine belongs to the owner of its inviter.
Any other invite makes another person.

A name that is taken needs two commands: one on the machine, and one with --on by the name's owner.
If they have lost all their machines, every other person runs the second command.

Examples:
  nexus machine owner                  List the owners of all machines
  nexus machine owner ann              Make ann the owner of this machine, or ask for that
  nexus machine owner ann --on lap     Confirm that lap belongs to ann";

const ALWAYS_ON_HELP: &str = "\
With two machines, one has the only vote. It passes the vote on before it sleeps or shuts down, and
gets it back on return. If it crashes or loses its network, the other machine cannot write.

Examples:
  nexus machine always-on         Show the machine that should stay on
  nexus machine always-on desk    Choose desk";

const REPLACE_HELP: &str = "\
Run this on a machine that was reinstalled, and has joined again under a name such as lap-2. It
removes the old entry, which must be offline, and takes its name. If the entry had another owner,
the command says who has to confirm that this machine is theirs.";

const AFTER_HELP: &str = "\
`nexus invite` and `nexus join` add a machine, and `nexus leave` takes this one out.
`nexus status` shows the cluster's health, and what follows if a machine goes offline.

Examples:
  nexus machine                     List the machines, with their tasks and agents
  nexus machine rename desk         Rename this machine
  nexus machine remove old-laptop";

/// Arguments of `nexus machine`.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP, args_conflicts_with_subcommands = true)]
pub struct MachinesArgs {
    #[command(subcommand)]
    verb: Option<Verb>,
    #[command(flatten)]
    local: LocalArgs,
    /// Print the result as JSON
    #[arg(long, global = true)]
    pub json: bool,
}

#[derive(Debug, clap::Subcommand)]
enum Verb {
    /// List the machines, with their owners, tasks and agents
    #[command(alias = "ls")]
    List(LocalArgs),
    /// Rename this machine
    Rename(rename::RenameArgs),
    /// Remove a machine from the cluster permanently
    Remove(RemoveArgs),
    /// Show or change the person who owns a machine
    Owner(OwnerArgs),
    /// Show or choose which of two machines stays on, and has the vote
    AlwaysOn(AlwaysOnArgs),
    /// Take the place of this machine's entry from before a reinstall
    Replace(ReplaceArgs),
    /// Keep working on this machine while it is away from the others
    Away(away::AwayArgs),
    /// Manage listening on the local network
    Lan(lan::LanArgs),
    /// List the workers: the machines that start agents for tasks
    Workers(WorkerArgs),
    /// Set this machine's daily token budget for tasks
    Limit {
        /// Get no new tasks after using this many tokens in 24 hours, such as 2M; 0 for no limit
        #[arg(value_parser = value::tokens)]
        tokens: u64,
        #[command(flatten)]
        worker: WorkerArgs,
    },
    /// Set the labels of this worker, for tasks with --needs
    #[command(alias = "label")]
    Labels {
        /// All labels besides those of its system and processor; "" clears them
        #[arg(value_name = "LABEL", value_delimiter = ',')]
        labels: Option<Vec<String>>,
        #[command(flatten)]
        worker: WorkerArgs,
    },
}

#[derive(Debug, clap::Args)]
struct WorkerArgs {
    #[command(flatten)]
    person: PersonArgs,
    #[command(flatten)]
    local: LocalArgs,
}

#[derive(Debug, clap::Args)]
#[command(after_help = ALWAYS_ON_HELP)]
struct AlwaysOnArgs {
    /// Name of the machine
    #[arg(value_parser = value::member)]
    name: Option<String>,
    #[command(flatten)]
    local: LocalArgs,
}

#[derive(Debug, clap::Args)]
#[command(after_help = REPLACE_HELP)]
struct ReplaceArgs {
    /// Name of the old entry
    #[arg(value_parser = value::member)]
    name: String,
    /// Replace an entry that has another owner than this machine; all owners are told
    #[arg(long)]
    lost: bool,
    #[command(flatten)]
    local: LocalArgs,
}

#[derive(Debug, clap::Args)]
struct RemoveArgs {
    /// Name of the machine, or its id from `nexus status --verbose`
    #[arg(value_parser = value::member)]
    name: String,
    /// Remove a colleague's machine that is offline for good; all owners are told
    #[arg(long)]
    lost: bool,
    /// Remove the machine even if it has the only copy of the key that lets machines join
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    local: LocalArgs,
}

#[derive(Debug, clap::Args)]
#[command(after_help = OWNER_HELP)]
struct OwnerArgs {
    /// Name of the new owner
    #[arg(value_parser = value::person)]
    name: Option<String>,
    /// Change this machine instead of the local one
    #[arg(long, value_name = "MACHINE", value_parser = value::member, requires = "name")]
    on: Option<String>,
    #[command(flatten)]
    local: LocalArgs,
}

/// Runs the command.
///
/// # Errors
/// If the node is unreachable or refuses the request.
#[boxed]
pub async fn run(args: MachinesArgs, out: &mut Out) -> Result<Exit, Failure> {
    let unchanged = WorkerRequest::default();
    match args.verb.unwrap_or(Verb::List(args.local)) {
        Verb::List(local) => list::run(&local, out).await?,
        Verb::Rename(args) => rename::run(args, out).await?,
        Verb::Remove(args) => remove(&args, out).await?,
        Verb::Owner(args) => owner(args, out).await?,
        Verb::AlwaysOn(args) => always_on(args, out).await?,
        Verb::Away(args) => return away::run(args, out).await,
        Verb::Lan(args) => return lan::run(args, out).await,
        Verb::Workers(worker) => return change_worker(worker, unchanged, out).await,
        Verb::Limit { tokens, worker } => {
            let request = WorkerRequest { tokens_a_day: Some(tokens), ..unchanged };
            return change_worker(worker, request, out).await;
        }
        Verb::Labels { labels, worker } => {
            return change_worker(worker, WorkerRequest { labels, ..unchanged }, out).await;
        }
        Verb::Replace(args) => {
            let action = if args.lost { "replace?lost=true" } else { "replace" };
            act_on(&args.local, &args.name, action, out).await?;
        }
    }
    Ok(Exit::Done)
}

async fn change_worker(
    WorkerArgs { person, local }: WorkerArgs,
    request: WorkerRequest,
    out: &mut Out,
) -> Result<Exit, Failure> {
    workers::change(&CallerArgs { person, local, json: out.is_json() }, request, out).await
}

async fn remove(args: &RemoveArgs, out: &mut Out) -> Result<(), Failure> {
    let options = [(args.force, "force=true"), (args.lost, "lost=true")];
    let options: Vec<_> =
        options.into_iter().filter_map(|(is_on, it)| is_on.then_some(it)).collect();
    let mut path = format!("{PATH_MEMBERS}/{}", percent_encoded(&args.name));
    if !options.is_empty() {
        path = format!("{path}?{}", options.join("&"));
    }
    show(&args.local.node()?.delete(&path).await?, out);
    Ok(())
}

async fn owner(args: OwnerArgs, out: &mut Out) -> Result<(), Failure> {
    let node = args.local.node()?;
    let cluster: ClusterView = node.get(PATH_CLUSTER).await?;
    let Some(owner) = args.name else {
        list_owners(cluster, out);
        return Ok(());
    };
    let machine = percent_encoded(args.on.as_deref().unwrap_or(&cluster.node));
    let done = node.post(&format!("{PATH_MEMBERS}/{machine}/owner"), &OwnerRequest { owner }).await;
    show(&done?, out);
    Ok(())
}

async fn always_on(args: AlwaysOnArgs, out: &mut Out) -> Result<(), Failure> {
    if let Some(name) = &args.name {
        return act_on(&args.local, name, "always-on", out).await;
    }

    let cluster: ClusterView = args.local.node()?.get(PATH_CLUSTER).await?;
    if out.is_json() {
        out.value(&json!({"alwaysOn": cluster.always_on}));
    } else if let Some(name) = &cluster.always_on {
        out.paragraph(&offline::describe_always_on(name), 0);
    } else {
        out.line("No machine is chosen to stay on. `nexus status` says which can go offline.");
    }
    Ok(())
}

/// Posts an action that needs only the name of a machine.
async fn act_on(local: &LocalArgs, name: &str, action: &str, out: &mut Out) -> Result<(), Failure> {
    let path = format!("{PATH_MEMBERS}/{}/{action}", percent_encoded(name));
    let done = local.node()?.post(&path, &json!({})).await;
    show(&done?, out);
    Ok(())
}

fn list_owners(cluster: ClusterView, out: &mut Out) {
    let members = cluster.members.into_iter();
    if out.is_json() {
        let all: Vec<_> =
            members.map(|it| json!({"machine": it.name, "owner": it.owner})).collect();
        out.value(&json!({"machines": all}));
        return;
    }
    let rows = members.map(|it| vec![it.name, it.owner.unwrap_or_else(|| "-".to_owned())]);
    out.table(&["MACHINE", "OWNER"], rows.collect());
}

fn show(done: &Done, out: &mut Out) {
    if out.is_json() {
        out.value(done);
    } else {
        out.line(&done.message);
    }
}
