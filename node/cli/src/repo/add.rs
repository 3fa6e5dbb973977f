//! `nexus repo add`: adds a clone or changes its settings, and says what that permits.

use std::path::{Path, PathBuf};

use anyhow::Context as _;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use nexus_adapter::LocalNode;
use nexus_agents::repos::{OwnerClone, is_protected_by_macos};
use nexus_contract::http::{ClusterView, MemberView, PATH_CLUSTER};
use nexus_contract::repos::{
    AddRequest, Added, Baseline, EnvironmentRequest, FileKey, LandMode, OriginChoice, PATH_REPOS,
    Proposal, RepoMachine, RepoView,
};
use nexus_node_format::tasks::short_commit;
use nexus_rt::terminal::revealed;
use nexus_vendors::install::quoted;

use super::container::ContainerArgs;
use super::overrides::{self, Setting};
use super::sandbox::{self, SandboxArgs};
use super::{check, configure, show_problems, transfer};
use crate::machine::MachineArgs;
use crate::out::Out;
use crate::person::CallerArgs;
use crate::{Exit, Failure, prompt};

const ACCESS_WARNING: &str = "every machine in the cluster can read this repository";
const WORKER_WARNING: &str = "Tasks from any machine can make an agent run commands here";
const PROTECTED_NOTE: &str = "macOS protects this folder. If it asks whether nexus may access it, \
                              click Allow. It may ask again after each upgrade, unless you move \
                              the clone to a folder such as ~/src.";
const CONSENT_NOTE: &str = "Outside a sandbox, or with your credentials, the code of other \
                            machines runs only with your consent";
const COPY_WARNING: &str =
    "If the repository has no worker, this machine runs its checks and merges";
const SANDBOX_WARNING: &str = "Those commands run in a sandbox, with the task's files, your \
                               toolchains and package registries";
const HOST_WARNING: &str =
    "Setup, check and commit hooks run code that agents have changed, without a sandbox";
const NO_PLACE_WARNING: &str = "This machine has no sandbox for setup and check, so it starts no \
                                task until you run `nexus repo add --host-checks`";
const CONTAINER_WARNING: &str = "Those commands run in containers, with the logins that you pass";

const AFTER_HELP: &str = "\
Every machine in the cluster can read the repository, and can add tasks that
make an agent run commands on this machine. Those commands, setup,
check and commit hooks run in a sandbox, and need no approval. With --full, they
run as you. With --image or --devcontainer, they and the agents run in containers
(podman or docker). There, --full gives no access to this machine.

Code that another machine chose runs as you, or with your credentials, only with
your consent. Likewise, a colleague's machine works with your changes to shared
settings only after their consent. See `nexus help consent`.

Run it again to change a setting, or after you have moved the clone. Settings
that you leave out stay as they are. --setup, --check, --check-timeout, --cache
and --serial-checks apply to all machines, until a commit on the target branch
changes that key in .nexus.toml. To remove one, pass the file's name, as in
`--check .nexus.toml` or `--serial-checks=.nexus.toml`. --land, the image and its
limits apply to all machines too.

It adds the remote `nexus`, and never changes your files or branches. A push to
that remote is limited to 4 GiB.";

#[derive(Debug, Default, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub(super) struct AddArgs {
    /// True as a step of another command, which is what the person has asked for.
    #[arg(skip)]
    is_step: bool,
    /// Your clone of the repository
    #[arg(value_name = "DIR", default_value = ".")]
    folder: PathBuf,
    /// Use this name for `nexus task add --project` [default: the folder's name]
    // The global --as has the id `name`, and would receive the value of a field called that.
    #[arg(long = "name", value_name = "NAME")]
    repository: Option<String>,
    /// Merge tasks into this branch, also after a rename [default: `branch` in .nexus.toml, or the
    /// default branch]
    #[arg(long)]
    branch: Option<String>,
    /// Start this agent: an id such as claude, or a name from `nexus agents add` [default: an
    /// installed one]
    #[arg(long)]
    agent: Option<String>,
    /// Run at most this many agents at a time, up to 4; 0 only keeps a copy [default: 1]
    #[arg(long, value_name = "N")]
    max_agents: Option<u32>,
    /// Let the agents run any command without asking; --full=false undoes this
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true)]
    #[arg(default_missing_value = "true", hide_possible_values = true)]
    full: Option<bool>,
    /// Run this shell command in each new workspace; "" for none
    #[arg(long, value_name = "CMD")]
    setup: Option<String>,
    /// Require this shell command to pass before a review and before a merge; "" for none
    #[arg(long, value_name = "CMD")]
    check: Option<String>,
    /// Stop the setup or the check after this time, such as 10m [default: 30m]
    #[arg(long, value_name = "DURATION", value_parser = overrides::seconds)]
    check_timeout: Option<Setting<u32>>,
    /// Keep only these ignored files between checks, as a .gitignore pattern; repeatable; "" for
    /// none [default: the folders of cargo, npm and uv]
    #[arg(long = "cache", value_name = "PATTERN")]
    caches: Option<Vec<String>>,
    /// Run one check at a time on each machine, such as for tests with a fixed port
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true)]
    #[arg(default_missing_value = "true", hide_possible_values = true)]
    #[arg(value_parser = overrides::switch_parser())]
    serial_checks: Option<Setting<bool>>,
    /// Handle approved tasks this way: merge (into the cluster's branch), push (also to origin), pr
    /// (open a pull request), branch (do not merge) [default: merge]
    #[arg(long, value_name = "MODE", value_parser = land_parser())]
    land: Option<LandMode>,
    /// With a switch to --land push: also push this commit and its ancestors, although they belong
    /// to no approved task; repeatable
    #[arg(long, value_name = "COMMIT", requires = "land")]
    publish: Option<Vec<String>>,
    /// If this clone's origin differs from the repository's: alias (both addresses are one
    /// repository), replace (use this origin from now on)
    #[arg(long, value_name = "MEANING", value_parser = origin_parser())]
    origin: Option<OriginChoice>,
    /// Let only these people approve tasks; repeatable; "" for all who have added the repository
    #[arg(long = "approver", value_name = "NAME")]
    approvers: Option<Vec<String>>,
    /// Have this read-only profile review each task before its approver, on all machines; "" for
    /// none
    #[arg(long, value_name = "PROFILE")]
    reviewer: Option<String>,
    #[command(flatten)]
    sandbox: SandboxArgs,
    #[command(flatten)]
    container: ContainerArgs,
}

fn land_parser() -> impl TypedValueParser<Value = LandMode> {
    PossibleValuesParser::new(LandMode::ALL.map(LandMode::id))
        .map(|id| LandMode::ALL.into_iter().find(|mode| mode.id() == id).unwrap_or_default())
}

fn origin_parser() -> impl TypedValueParser<Value = OriginChoice> {
    PossibleValuesParser::new(["alias", "replace"])
        .map(|word| if word == "alias" { OriginChoice::Alias } else { OriginChoice::Replace })
}

pub(super) async fn run(
    args: AddArgs,
    caller: &CallerArgs,
    out: &mut Out,
) -> Result<Exit, Failure> {
    if let Some(word @ ("true" | "false")) = args.folder.to_str()
        && !args.folder.exists()
    {
        let text =
            format!("there is no folder {word:?}: write a switch with =, as in --sandbox={word}");
        return Err(Failure::Usage(text));
    }
    if args.serial_checks.is_some() && args.folder == Path::new(FileKey::FROM_FILE) {
        let text = ".nexus.toml is not a folder: write --serial-checks=.nexus.toml, with =";
        return Err(Failure::Usage(text.to_owned()));
    }
    let mut unset = Vec::new();
    let timeout = args.check_timeout.and_then(|it| it.or_unset(FileKey::CheckTimeout, &mut unset));
    let caches = args.caches.map(overrides::caches).transpose()?;
    let caches = caches.and_then(|it| it.or_unset(FileKey::Caches, &mut unset));
    let serial = args.serial_checks.and_then(|it| it.or_unset(FileKey::SerialChecks, &mut unset));
    let request = AddRequest {
        by: caller.by(),
        folder: absolute(&args.folder)?,
        name: args.repository,
        branch: args.branch,
        agent: args.agent,
        max_agents: args.max_agents,
        full: args.full,
        setup: args.setup,
        check: args.check,
        check_timeout_seconds: timeout,
        caches,
        serial_checks: serial,
        unset: Some(unset).filter(|keys| !keys.is_empty()),
        land: args.land,
        container: args.container.request(),
        environment: Some(args.sandbox.request()?),
        approvers: args.approvers,
        reviewer: args.reviewer,
        publish: args.publish,
        origin: args.origin,
    };
    // The node's first look at the folder can block until the user has answered a dialog.
    if is_protected_by_macos(Path::new(&request.folder)) {
        out.note(PROTECTED_NOTE);
    }
    let node = caller.local.node()?;
    let mut added = Box::pin(send_confirmed(&node, request.clone(), out)).await?;
    if prompt::is_interactive(out)
        && let Some(proposal) = added.proposal.take()
        && confirm_proposal(&proposal, out)?
    {
        let AddRequest { by, folder, .. } = request.clone();
        let Proposal { setup, check } = proposal;
        let accepted = AddRequest { by, folder, setup, check, ..AddRequest::default() };
        added.repository = send(&node, &accepted, out).await?.repository;
    }
    Box::pin(offer_host_checks(&node, &request, &mut added.repository, out)).await?;
    warn_of_incomplete_clone(Path::new(&request.folder), out);
    Box::pin(warn_of_acp_agent_in_container(&added.repository, caller, out)).await;
    let exit = if is_pending(&request, &added.repository) { Exit::NeedsPerson } else { Exit::Done };
    if out.is_json() {
        out.value(&added);
        return Ok(exit);
    }
    let RepoView { name, branch, head, .. } = &added.repository;
    let done = if added.updated { "Updated" } else { "Added" };
    out.line(&format!("{done} {name}. Its branch {branch} is at {}.", short_commit(head)));
    let opens_more = !added.updated || request.max_agents.is_some_and(|count| count > 0);
    show(&added, opens_more && has_colleagues(&node).await, out);
    if let Some(proposal) = &added.proposal {
        out.hint(&format!("the project's files suggest `nexus repo add{}`", flags(proposal)));
    }
    let may_be_untried = !added.updated || request.container.is_some();
    // A repository may be meant to have no check, and a change of one flag should ask nothing.
    let has_new_commands = !added.updated || request.setup.is_some() || request.check.is_some();
    let may_offer = has_new_commands && !args.is_step;
    let view = &added.repository;
    match Box::pin(try_commands(view, may_be_untried, caller, out)).await {
        Some(found) if may_offer && configure::may_help(view, &found) => {
            Box::pin(configure::offer(view, &found, caller, out)).await?;
        }
        Some(found) if !found.is_ready() => {
            if configure::may_help(view, &found) {
                out.hint("`nexus repo configure` lets your agent work out the commands");
            }
            check::hint_manual_fix(&found, out);
        }
        Some(_) if !added.updated && !args.is_step => {
            out.hint(&format!("{name} is ready: `nexus task add \"TITLE\" --wait` starts a task"));
        }
        Some(_) | None => {}
    }
    Ok(exit)
}

/// Returns whether a request names shared settings, and this machine's change is not in force yet.
fn is_pending(request: &AddRequest, repository: &RepoView) -> bool {
    let Some(pending) = &repository.pending_settings else { return false };
    let is_own = repository.machines.iter().any(|it| it.is_local && it.name == pending.from);
    let names_shared_settings = request.setup.is_some()
        || request.check.is_some()
        || request.check_timeout_seconds.is_some()
        || request.caches.is_some()
        || request.serial_checks.is_some()
        || request.unset.is_some()
        || request.land.is_some()
        || request.container.is_some()
        || request.approvers.is_some();
    is_own && names_shared_settings
}

/// Shows the guessed commands without a shell's quotes, and asks whether to use them.
fn confirm_proposal(Proposal { setup, check }: &Proposal, out: &mut Out) -> Result<bool, Failure> {
    out.note("The project's files suggest:");
    for (key, command) in [("setup", setup), ("check", check)] {
        if let Some(command) = command {
            out.note(&format!("  {key}: {}", revealed(command)));
        }
    }
    prompt::confirm("Use that?", true, out)
}

/// Adds a clone as the command does without flags.
pub(crate) async fn add_clone(
    folder: &Path,
    caller: &CallerArgs,
    out: &mut Out,
) -> Result<(), Failure> {
    run(AddArgs { folder: folder.to_owned(), is_step: true, ..AddArgs::default() }, caller, out)
        .await
        .map(drop)
}

/// Sends a request. In a terminal, a switch to `--land push` first asks about unapproved commits.
async fn send_confirmed(
    node: &LocalNode,
    mut request: AddRequest,
    out: &mut Out,
) -> Result<Added, Failure> {
    let may_ask = request.land == Some(LandMode::Push) && prompt::is_interactive(out);
    if may_ask {
        request.publish.get_or_insert_default();
    }
    loop {
        let added = send(node, &request, out).await?;
        if added.unconfirmed.is_empty() {
            return Ok(added);
        }
        out.note("These commits are not on origin, and belong to no approved task:");
        for it in &added.unconfirmed {
            out.note(&format!("  {} {}", short_commit(&it.commit), revealed(&it.subject)));
        }
        if !may_ask {
            let text = "--publish leaves out some commits, so nothing was done: name the newest \
                        commit, or leave out --publish to push none of them";
            return Err(Failure::Usage(text.to_owned()));
        }
        let question = "Push them to origin? Otherwise they move to a branch below rescued/.";
        if prompt::confirm(question, false, out)? {
            let listed = added.unconfirmed.into_iter().map(|it| it.commit);
            request.publish.get_or_insert_default().extend(listed);
        } else {
            request.publish = None;
        }
    }
}

fn needs_host_checks(view: &RepoView) -> bool {
    view.environment.as_ref().is_some_and(|it| it.needs_host_checks)
}

/// Asks in a terminal whether setup and check may use the host, if they have no other place.
async fn offer_host_checks(
    node: &LocalNode,
    request: &AddRequest,
    view: &mut RepoView,
    out: &mut Out,
) -> Result<(), Failure> {
    let question = "This machine has no sandbox for setup and check. Let them run as you, with \
                    code that agents have changed and nobody has reviewed?";
    let has_chosen = request.environment.as_ref().is_some_and(|it| it.host_checks.is_some());
    let may_ask = needs_host_checks(view) && !has_chosen && prompt::is_interactive(out);
    if may_ask && prompt::confirm(question, false, out)? {
        let choice = AddRequest {
            by: request.by.clone(),
            folder: request.folder.clone(),
            environment: Some(EnvironmentRequest { host_checks: Some(true), ..Default::default() }),
            ..AddRequest::default()
        };
        *view = send(node, &choice, out).await?.repository;
    }
    Ok(())
}

/// Runs a worker's setup and check in a terminal, or else says how to try a new container.
async fn try_commands(
    view: &RepoView,
    may_be_untried: bool,
    caller: &CallerArgs,
    out: &mut Out,
) -> Option<Baseline> {
    let RepoView { name, setup, check, machines, container, environment, .. } = view;
    let has_sandbox = environment.as_ref().is_some_and(|it| it.sandbox);
    if !machines.iter().any(|machine| machine.is_local && machine.agent.is_some()) {
        return None;
    }
    // A script is not kept waiting, and the repository is added whatever the result.
    if (setup.is_some() || check.is_some() || has_sandbox) && prompt::is_interactive(out) {
        match check::request(name, true, caller, out).await {
            Ok(found) => {
                check::show(&found, out);
                return Some(found);
            }
            Err(Failure::Refused(error)) => out.warning(&error.to_string()),
            Err(_) => {}
        }
    } else if may_be_untried && container.is_some() {
        out.hint("the container may not be ready yet: `nexus repo check` builds and tries it now");
    }
    None
}

/// Returns the flags that accept a proposal, each after a space.
fn flags(Proposal { setup, check }: &Proposal) -> String {
    let flag = |(name, command): (&str, &Option<String>)| {
        Some(format!(" --{name} {}", quoted(command.as_ref()?)))
    };
    [("setup", setup), ("check", check)].into_iter().filter_map(flag).collect()
}

/// Warns if the repository has a container, and this machine's agent was added with `--acp`.
async fn warn_of_acp_agent_in_container(repository: &RepoView, caller: &CallerArgs, out: &mut Out) {
    let own = repository.machines.iter().find(|machine| machine.is_local);
    let Some(agent) = own.and_then(|own| own.agent.as_deref()) else { return };
    if repository.container.is_none() {
        return;
    }
    let Ok(here) = MachineArgs::here(caller).local_agents().await else { return };
    if here.acp_agents.iter().any(|name| name.eq_ignore_ascii_case(agent)) {
        out.warning(&format!(
            "{agent} was added with `--acp`, so it cannot run in a container: choose a built-in \
             agent with --agent, or use --no-container"
        ));
    }
}

/// Sends the request, and shows its progress.
pub(crate) async fn send(
    node: &LocalNode,
    request: &AddRequest,
    out: &mut Out,
) -> Result<Added, Failure> {
    let request = async { transfer::patient(node).post(PATH_REPOS, request).await };
    Ok(transfer::follow(node, out, request).await?)
}

/// Returns a folder's absolute path, for a request.
pub(crate) fn absolute(folder: &Path) -> Result<String, Failure> {
    let folder = std::path::absolute(folder).context("cannot find the folder")?;
    folder.to_str().map(str::to_owned).ok_or_else(|| {
        Failure::Usage(format!("the path {} is not UTF-8: use another folder", folder.display()))
    })
}

/// Warns if a clone lacks submodules or files of `.worktreeinclude`: workspaces copy them from it.
pub(super) fn warn_of_incomplete_clone(folder: &Path, out: &mut Out) {
    let Ok(clone) = OwnerClone::open(folder) else { return };
    let missing = clone.missing_included_files();
    if !missing.is_empty() {
        out.warning(&format!(
            "tasks on this machine will lack these files of .worktreeinclude: {}. Copy them \
             into {}",
            revealed(&missing.join(", ")),
            clone.root().display()
        ));
    }
    let missing = missing_submodules(clone.root());
    if !missing.is_empty() {
        out.warning(&format!(
            "tasks on this machine will lack the submodules that are not checked out ({}): run \
             `git submodule update --init --recursive` in {}",
            missing.join(", "),
            clone.root().display()
        ));
    }
}

/// Returns the paths in `.gitmodules` whose folders have no checkout.
fn missing_submodules(root: &Path) -> Vec<String> {
    let file = root.join(".gitmodules");
    // A symbolic link could lead to a device that never ends.
    if file.is_symlink() {
        return Vec::new();
    }
    let text = std::fs::read_to_string(file).unwrap_or_default();
    text.lines()
        .filter_map(|line| line.split_once('='))
        .filter(|(key, _)| key.trim() == "path")
        .map(|(_, path)| path.trim().trim_matches('"').to_owned())
        .filter(|path| root.join(path).is_dir() && !root.join(path).join(".git").exists())
        .collect()
}

/// Returns whether a machine of the cluster may belong to another person.
pub(super) async fn has_colleagues(node: &LocalNode) -> bool {
    let Ok(cluster) = node.get::<ClusterView>(PATH_CLUSTER).await else { return true };
    let is_other =
        |pair: &[MemberView]| matches!(pair, [a, b] if a.owner.is_none() || a.owner != b.owner);
    cluster.members.windows(2).any(is_other)
}

/// Prints what this machine does for the repository, and what that permits.
pub(super) fn show(added: &Added, tells_of_colleagues: bool, out: &mut Out) {
    let repository = &added.repository;
    let own = repository.machines.iter().find(|machine| machine.is_local);
    let is_worker = own.is_some_and(|own| own.agent.is_some());
    let is_sandboxed = repository.environment.as_ref().is_some_and(|it| it.sandbox);
    let has_agent_sandbox = repository.environment.as_ref().is_some_and(|it| it.agent_sandbox);
    if let Some(RepoMachine { agent: Some(agent), max_agents, full, .. }) = own {
        let asks = if *full || is_sandboxed {
            ", without asking for approval"
        } else if has_agent_sandbox {
            ", in the agent's own sandbox"
        } else {
            ""
        };
        out.line(&format!(
            "This machine starts {agent} for its tasks, up to {max_agents} at a time{asks}."
        ));
    } else {
        out.line("This machine keeps a copy, and starts no agents.");
    }
    let rules = repository.environment.iter().flat_map(sandbox::describe_rules);
    for line in describe_commands(repository).into_iter().chain(rules) {
        out.line(&line);
    }
    if let Some(profile) = &repository.reviewer {
        out.line(&format!("The profile {profile} reviews each task first."));
    }
    out.line(&describe_landing(repository));
    let commands = if is_worker { WORKER_WARNING } else { COPY_WARNING };
    let sandbox = if repository.container.is_some() {
        CONTAINER_WARNING
    } else if is_sandboxed {
        SANDBOX_WARNING
    } else if needs_host_checks(repository) {
        NO_PLACE_WARNING
    } else {
        HOST_WARNING
    };
    if tells_of_colleagues {
        out.warning(&format!("{ACCESS_WARNING}. {commands}. {sandbox}. {CONSENT_NOTE}"));
    } else if [HOST_WARNING, NO_PLACE_WARNING].contains(&sandbox) {
        out.warning(sandbox);
    }
    if let Some(container) = repository.container.as_ref().filter(|it| !it.ignored.is_empty()) {
        out.warning(&format!(
            "nexus ignores {} in devcontainer.json",
            container.ignored.join(", ")
        ));
    }
    if !is_worker {
        out.hint("to run tasks here, run `nexus repo add --max-agents 1` in the clone");
    }
    show_problems(repository, out);
    if is_worker
        && sandbox == HOST_WARNING
        && !has_agent_sandbox
        && own.is_some_and(|own| !own.full)
    {
        out.hint(
            "agents wait for approvals here: add --sandbox, or rules such as \
             --allow \"cargo test\"",
        );
    }
    for note in &added.notes {
        out.hint(note);
    }
}

/// Lists the commands exactly, because another machine or `.nexus.toml` may have set them.
fn describe_commands(repository: &RepoView) -> Vec<String> {
    let line = |kind: &str, command: &Option<String>| {
        Some(format!("{kind} command: {}", revealed(command.as_deref()?)))
    };
    let is_unchecked = repository.check.is_none() && !repository.commands_incomplete;
    let unchecked = is_unchecked.then(|| "Tasks are not checked: set --check CMD.".to_owned());
    let container = repository.container.as_ref().map(|it| format!("Container: {it}"));
    let lines =
        [container, line("Setup", &repository.setup), line("Check", &repository.check), unchecked];
    let caches = repository.caches.as_ref().map(|patterns| {
        let list = if patterns.is_empty() { "none".to_owned() } else { patterns.join(", ") };
        format!("Caches of checks: {}", revealed(&list))
    });
    let serial = repository.serial_checks.then(|| "Checks run one at a time.".to_owned());
    let approvers = Some(&repository.approvers).filter(|approvers| !approvers.is_empty());
    let approvers = approvers.map(|approvers| format!("Approvers: {}", approvers.join(", ")));
    lines.into_iter().chain([caches, serial, approvers]).flatten().collect()
}

fn describe_landing(RepoView { land, branch, .. }: &RepoView) -> String {
    match land {
        LandMode::Merge => format!("Approved tasks are merged into nexus/{branch}."),
        LandMode::Push => {
            format!("Approved tasks are merged into nexus/{branch}, and pushed to origin.")
        }
        LandMode::Pr => {
            format!("Approved tasks are pushed to origin as pull requests for {branch}.")
        }
        LandMode::Branch => "Approved tasks stay on their branches, such as task/12.".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn submodule_without_a_checkout_is_missing() {
        let folder = tempfile::tempdir().unwrap();
        let root = folder.path();
        assert_eq!(missing_submodules(root), Vec::<String>::new());
        let section = |name: &str| format!("[submodule \"{name}\"]\n\tpath = {name}\n");
        let text = ["empty", "present", "removed"].map(section).concat();
        std::fs::write(root.join(".gitmodules"), text).unwrap();
        std::fs::create_dir_all(root.join("empty")).unwrap();
        std::fs::create_dir_all(root.join("present/.git")).unwrap();
        assert_eq!(missing_submodules(root), ["empty"]);
    }

    #[test]
    fn commands_are_shown_with_their_invisible_characters() {
        let mut repository = RepoView { setup: Some("make\u{200b}".into()), ..RepoView::default() };
        let expected = ["Setup command: make\\u{200b}", "Tasks are not checked: set --check CMD."];
        assert_eq!(describe_commands(&repository), expected);
        repository.check = Some("make test".into());
        assert_eq!(describe_commands(&repository)[1], "Check command: make test");
    }
}
