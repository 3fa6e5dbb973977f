//! `nexus doctor`: checks everything between an agent and the cluster, and suggests fixes.

mod clients;
mod clocks;
mod logins;
mod old_states;
mod repos;

use std::path::PathBuf;

use nexus_adapter::doctor::{Finding, Severity};
use nexus_adapter::{ClientError, LocalNode};
pub use nexus_agents::sandbox::probe as probe_sandbox;
pub use nexus_client::doctor::show;
use nexus_client::doctor::{LABEL_WIDTH, check_connection};
use nexus_client::install::options::agent_parser;
use nexus_contract::agents::AgentKind;
use nexus_contract::conversations::PeersOutput;
use nexus_contract::hook::HookStatus;
use nexus_contract::http::{
    ClusterView, Health, MemberState, PATH_CLUSTER, PATH_HEALTH, PATH_HOOK, PATH_PEERS, Role,
};
use nexus_contract::workers::PATH_SLEEP_RISK;
use nexus_node_config::VERSION;
use nexus_node_format::health::is_blocked_by_problem;
use nexus_node_format::time::local_times;
use nexus_rt::boxed;
use nexus_vendors::install::{self, ProblemKind, Setup};

use crate::install::{environment, without_discover};
use crate::out::Out;
use crate::{Exit, Failure, LocalArgs, kill_hint};

/// Arguments of `nexus doctor`.
#[derive(Debug, clap::Args)]
pub struct DoctorArgs {
    /// Agent to check [default: all that are installed]
    #[arg(value_name = "AGENT", value_parser = agent_parser(|_| true))]
    client: Option<AgentKind>,
    /// Show untrusted hooks as the next step instead of an error, for `nexus setup`
    #[arg(long, hide = true, conflicts_with = "json")]
    after_setup: bool,
    /// Test messages, tasks and failover on three temporary nodes, without a model or your data
    #[arg(long, conflicts_with_all = ["client", "after_setup"])]
    pub self_test: bool,
    /// With --self-test: skip the multicast probe, and send nothing to the network
    #[arg(long, requires = "self_test")]
    pub no_mdns: bool,
    /// With --self-test: run one of the nodes from this binary
    #[arg(long, hide = true, value_name = "PROGRAM", requires = "self_test")]
    pub peer: Option<PathBuf>,
    /// The data folder and the node.
    #[command(flatten)]
    pub local: LocalArgs,
    /// Print the result as JSON
    #[arg(long)]
    pub json: bool,
}

/// Runs the checks and prints the findings. Fails with an exit code if any check fails.
///
/// # Errors
/// If the data folder or the home folder cannot be found.
#[boxed]
pub async fn run(args: DoctorArgs, out: &mut Out) -> Result<Exit, Failure> {
    let local = without_discover(&args.local);
    let node = local.node()?.of_any_version();
    if let Some(remote) = &node.source().remote {
        return Ok(if check_connection(remote, out) { Exit::Done } else { Exit::Failed });
    }
    let mut found = cluster(&node, &local).await;
    let is_running = found.first().is_some_and(|finding| finding.severity == Severity::Good);
    if is_running {
        found.extend(repos::check(&node).await);
        found.extend(logins::check(&node, args.client).await);
        // An older node lacks the route.
        let risk = node.get::<Option<String>>(PATH_SLEEP_RISK).await.ok().flatten();
        let severity = Severity::Warning;
        found.extend(risk.map(|text| Finding { severity, text, fix: None, kind: None }));
    }
    found.extend(old_states::check(&node.source().data));
    let quick = nexus_rt::QUICK_BUILD_NOTICE;
    found.extend(quick.map(|notice| Finding::good(format!("this is the {notice}"))));
    let running = std::env::current_exe()
        .map_err(|error| anyhow::Error::new(error).context("cannot find the nexus binary"))?;
    let path = nexus_node_config::search_path();
    let (program, _) = install::program(&running, &path);
    let setup = Setup {
        home: nexus_node_config::home()?,
        program,
        environment: environment(&local)?,
        tools: None,
        uses_agent_token: false,
    };
    // A folder that is gone is no project.
    let project = std::env::current_dir().unwrap_or_default();
    let mut has_agent = false;
    for client in nexus_vendors::all() {
        let is_selected = match args.client {
            Some(agent) => agent == client.kind(),
            None => {
                client.is_present(&setup.home, &path)
                    || !install::known_folders(client, &setup.home).is_empty()
            }
        };
        if is_selected {
            found.extend(clients::check(client, &setup, &project));
        }
        has_agent |= is_selected;
    }
    if !has_agent {
        let fix = "install one, such as Claude Code or Codex, and run `nexus setup`; `nexus demo` \
                   needs none";
        found.push(Finding::warning("no coding agent is installed on this machine", fix));
    }
    if let Ok(status) = node.get::<HookStatus>(PATH_HOOK).await {
        let peers = node.get::<PeersOutput>(&format!("{PATH_PEERS}?includeOffline=true")).await;
        // Without names, the findings show ids.
        let peers = peers.map(|output| output.peers).unwrap_or_default();
        found.extend(clients::conversations(&status, &peers, &setup));
    }
    // Every first setup with Codex leaves trusting the hooks to the user.
    let (next_steps, found): (Vec<Finding>, Vec<Finding>) = found
        .into_iter()
        .partition(|it| args.after_setup && it.kind == Some(ProblemKind::UntrustedHooks));
    show(&found, out);
    for fix in next_steps.into_iter().filter_map(|finding| finding.fix) {
        out.paragraph(&format!("{:<LABEL_WIDTH$}{fix}", "next"), LABEL_WIDTH);
    }
    let is_bad = found.iter().any(|finding| finding.severity == Severity::Bad);
    Ok(if is_bad { Exit::Failed } else { Exit::Done })
}

/// Checks the node and its cluster.
async fn cluster(node: &LocalNode, local: &LocalArgs) -> Vec<Finding> {
    let health: Health = match node.get(PATH_HEALTH).await {
        Ok(health) => health,
        Err(error) => return vec![unreachable(error, local)],
    };
    let mut found = vec![Finding::good(format!("nexus is running on {}", health.node))];
    let own = nexus_contract::CONTRACT_VERSION;
    if health.version != VERSION || health.contract_version != own {
        let text = format!(
            "the node runs nexus {}, but this binary is {VERSION}: the node was not restarted \
             after an upgrade",
            health.version
        );
        found.push(Finding::warning(text, "nexus down, then nexus up --detach"));
    }
    let view: ClusterView = match node.get(PATH_CLUSTER).await {
        Ok(view) => view,
        Err(error) => {
            found.push(unreachable(error, local));
            return found;
        }
    };
    if view.members.iter().all(|member| member.name != view.node) && !view.members.is_empty() {
        // The other members are irrelevant to this node now.
        let why = view.warnings.iter().map(String::as_str).map(local_times);
        found.extend(why.map(|text| Finding {
            severity: Severity::Bad,
            text,
            fix: None,
            kind: None,
        }));
        return found;
    }
    if !is_blocked_by_problem(&view) {
        found.extend(availability(&view));
    }
    found.extend(clocks::check(&view));
    if view.members.len() > 1 && local.given_endpoint().is_none() {
        found.extend(crate::sleep_script::check());
    }
    found.extend(view.warnings.iter().map(|text| Finding {
        severity: if view.problems.contains(text) { Severity::Bad } else { Severity::Warning },
        text: local_times(text),
        fix: None,
        kind: None,
    }));
    found
}

/// Checks for a missing majority and for offline machines.
fn availability(view: &ClusterView) -> Vec<Finding> {
    let mut found = Vec::new();
    // An isolated leader may not know yet that it has no followers.
    let voters = view.members.iter().filter(|member| member.role == Role::Voter);
    let up = voters.filter(|member| member.state == MemberState::Up).count();
    let is_blocked = view.stale == Some(true) || up < usize::try_from(view.quorum).unwrap_or(0);
    if view.catching_up.is_some() {
        let text = nexus_node_format::health::stale_cause(view.catching_up);
        found.push(Finding::bad(text, "wait; `nexus status` shows the progress"));
    } else if is_blocked {
        let text = "no majority of the machines is reachable: reads may be outdated, messages are \
                    queued, and other writes are blocked";
        found.push(Finding::bad(
            text,
            "start or wake the machines that `nexus status` shows as offline",
        ));
    }
    // Members that founded another cluster have their own warning.
    let is_gone = |name: &String| view.moved_on.contains(name);
    let down = view.members.iter().filter(|member| member.state == MemberState::Down);
    for member in down.filter(|member| !is_gone(&member.name)) {
        let text = format!("{} is offline", member.name);
        let fix = if is_blocked && !view.moved_on.is_empty() {
            "run `nexus up --detach` on that machine".to_owned()
        } else if is_blocked {
            "run `nexus up --detach` on that machine. If the majority is permanently lost, run \
             `nexus down` and then `nexus recover` here"
                .to_owned()
        } else {
            format!(
                "run `nexus up --detach` on that machine, or `nexus machine remove {}` if it is \
                 permanently lost",
                member.name
            )
        };
        found.push(Finding::warning(text, fix));
    }
    found
}

fn unreachable(error: ClientError, local: &LocalArgs) -> Finding {
    if let Some(holder) = local.unresponsive_holder(&error) {
        return Finding::bad(format!("{holder} does not answer"), kill_hint(&holder));
    }
    let fix =
        local.source().map_or_else(|_| "nexus up --detach".to_owned(), |it| it.start_command());
    if matches!(error, ClientError::NotReachable { is_stopped: true, .. }) {
        return Finding::bad("nexus is not running", fix);
    }
    Finding::bad(error.into_api_error(None).to_string(), fix)
}
