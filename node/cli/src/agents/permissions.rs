//! `nexus access allow` and `deny`: grant and revoke permissions for a machine's agents.

use std::path::{Path, PathBuf};

use nexus_adapter::{ClientError, LocalNode};
use nexus_contract::agents::AgentKind;
use nexus_contract::coding::AgentMachine;
use nexus_contract::colleagues::{MachinePermissions, PATH_PERMISSIONS, PermissionList};
use nexus_contract::consent::{ConsentList, PATH_CONSENT};
use nexus_contract::http::{ClusterView, PATH_CLUSTER};
use nexus_contract::rights::{
    Access, AccessRequestView, Grant, GrantList, PATH_RIGHTS, RightsRequest,
};
use nexus_contract::{CallerId as _, ErrorCode};
use nexus_node_config::value;
use nexus_node_format::approval::one_line;
use nexus_node_format::join_names;
use nexus_node_format::time::local_text;
use nexus_vendors::install::quoted;

use crate::machine::MachineArgs;
use crate::out::Out;
use crate::{Exit, Failure, consent};

const AFTER_HELP: &str = "\
Permissions:
  read      See sessions and runs
  send      Send prompts to agents, and follow and stop those runs
  stop      Stop runs that others started
  full      With send: run agents without approval prompts
  steer     All of the above, plus answer approval requests and move sessions
  approve   Let WHO approve requests for access to this machine, with --on

The new permissions replace those that WHO had. With --for, the old ones return afterwards.
The folders, agents and expiry stay unless you name others. To lift them, deny WHO first.
With --on, they are added instead, unless you limit them with --agent or --folder.
If a machine without permissions tries to use an agent here, the Inbox shows an access request.

Examples:
  nexus access allow laptop steer
  nexus access allow ci read,send --agent codex --folder /srv/shop --for 7d
  nexus access allow laptop read --on server    Approve laptop's access request on server";

/// Arguments of `nexus access allow`.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct AllowArgs {
    /// A machine, person:NAME, person:NAME@MACHINE, or all
    who: String,
    /// The permissions, separated by commas. They replace those that WHO has, and keep their limits
    #[arg(required = true, value_name = "PERMISSIONS", value_parser = parse_permissions)]
    rights: Vec<Permissions>,
    /// Limit the grant to an agent such as claude, or to acp for all added agents (repeatable)
    #[arg(long = "agent", value_name = "AGENT", value_delimiter = ',')]
    agents: Vec<AgentKind>,
    /// Limit the grant to this folder and its subfolders (repeatable)
    #[arg(long = "folder", value_name = "DIR")]
    folders: Vec<String>,
    /// Let the grant expire after this time, such as 30m or 7d (at most 30d)
    #[arg(long = "for", value_name = "TIME", value_parser = value::seconds)]
    seconds: Option<u64>,
    #[command(flatten)]
    machine: MachineArgs,
}

/// Arguments of `nexus access deny`.
#[derive(Debug, clap::Args)]
pub(crate) struct DenyArgs {
    /// A machine, a person with all their machines, person:NAME@MACHINE, person:NAME, or all
    who: String,
    #[command(flatten)]
    machine: MachineArgs,
}

/// The permissions in one command-line argument.
#[derive(Debug, Clone)]
struct Permissions(Vec<Access>);

/// Grants permissions.
pub(crate) async fn allow(args: AllowArgs, out: &mut Out) -> Result<Exit, Failure> {
    let absolute =
        |folder: String| if args.machine.on.is_none() { absolute(folder) } else { folder };
    let request = RightsRequest {
        who: args.who,
        rights: args.rights.into_iter().flat_map(|permissions| permissions.0).collect(),
        agents: args.agents,
        folders: args.folders.into_iter().map(absolute).collect(),
        seconds: args.seconds.map(|seconds| seconds.try_into().unwrap_or(u32::MAX)),
        ..RightsRequest::default()
    };
    grant(&args.machine, request, out).await
}

/// Revokes all permissions of a grantee, and withdraws the consent to a machine.
pub(crate) async fn deny(args: DenyArgs, out: &mut Out) -> Result<Exit, Failure> {
    grant(&args.machine, RightsRequest { who: args.who, ..RightsRequest::default() }, out).await
}

/// Shows a machine's grants and access requests. `location` is `here`, or names the machine.
pub(super) fn show(list: &GrantList, location: &str, out: &mut Out) {
    for grant in &list.grants {
        let end = describe_end(grant);
        out.line(&format!("Granted to {} {location}: {}{end}", grant.who, grant.describe()));
    }
    for Grant { who, .. } in list.grants.iter().filter(|grant| grant.any_machine) {
        out.warning(&format!(
            "nobody has the name {who} yet, so any machine can claim it: revoke this grant, then \
             grant it to person:NAME@MACHINE"
        ));
    }
    if location != "here" {
        return;
    }
    for question in &list.requests {
        let by = &question.by;
        let machine = &question.machine;
        let word = question.access.as_str();
        let scope = describe_scope(question);
        let command = allow_command(question);
        out.hint(&format!(
            "{by} on {machine} requests `{word}` access to this machine's agents, {scope}. To \
             grant it: {command}"
        ));
    }
}

/// Says which folders an access request covers.
pub(crate) fn describe_scope(request: &AccessRequestView) -> String {
    match &request.folder {
        Some(folder) => format!("only in {}, where its agents may edit files", one_line(folder)),
        None => "for all folders".to_owned(),
    }
}

/// Returns the command that grants exactly what an access request asks for.
pub(crate) fn allow_command(request: &AccessRequestView) -> String {
    let command = format!("nexus access allow {} {}", request.machine, request.access.as_str());
    match &request.folder {
        Some(folder) => format!("{command} --folder {}", quoted(folder)),
        None => command,
    }
}

/// Says when a grant ends, or where it can be revoked, after a comma.
pub(super) fn describe_end(grant: &Grant) -> String {
    match (&grant.until, &grant.afterwards) {
        (Some(until), Some(terms)) => {
            format!(", until {}; afterwards, with no expiry: {terms}", local_text(until))
        }
        (Some(until), None) => format!(", until {}", local_text(until)),
        (None, _) if grant.in_settings => ", from agentRights in settings.json".to_owned(),
        (None, _) => String::new(),
    }
}

/// Warns of permissions in the settings that name an unknown machine or a missing folder.
pub(super) fn warn_ineffective(list: &GrantList, machines: &[AgentMachine], out: &mut Out) {
    for Grant { who, terms, .. } in list.grants.iter().filter(|grant| grant.in_settings) {
        let is_known = machines.iter().any(|machine| machine.name.eq_ignore_ascii_case(who));
        if !is_known && who != "all" && !who.caller_kind().is_person() {
            out.warning(&format!("agentRights in settings.json names an unknown machine: {who}"));
        }
        for folder in terms.folders.iter().filter(|folder| !Path::new(folder).is_dir()) {
            out.warning(&format!(
                "agentRights in settings.json names a folder that does not exist: {folder}"
            ));
        }
    }
}

/// Shows the user's permissions on other machines, and the access requests there.
pub(super) fn show_elsewhere(machines: &[AgentMachine], out: &mut Out) {
    for remote in machines.iter().filter(|machine| !machine.is_this) {
        let name = &remote.name;
        for terms in &remote.may {
            out.line(&format!("Your permissions on {name}: {terms}"));
        }
        for question in &remote.requests {
            let by = &question.by;
            let machine = &question.machine;
            let word = question.access.as_str();
            let scope = describe_scope(question);
            let command = allow_command(question);
            out.hint(&format!(
                "{by} on {machine} requests `{word}` access to the agents of {name}, {scope}. To \
                 grant it: {command} --on {name}"
            ));
        }
    }
}

async fn grant(
    machine: &MachineArgs,
    request: RightsRequest,
    out: &mut Out,
) -> Result<Exit, Failure> {
    let node = machine.local.node()?;
    let request = RightsRequest { device: machine.on.clone(), by: Some(machine.by()), ..request };
    let before: PermissionList = match machine.on {
        None => node.get(PATH_PERMISSIONS).await?,
        Some(_) => PermissionList::default(),
    };
    let list: GrantList = match node.post(PATH_RIGHTS, &request).await {
        Ok(list) => list,
        Err(error) => return Err(Box::pin(explained(error, &request, &node)).await),
    };
    if out.is_json() {
        out.value(&list);
        return Ok(Exit::Done);
    }
    let location = machine.on.as_ref().map(|name| format!("on {name}"));
    let who = request.who.trim();
    let location = location.as_deref().unwrap_or("here");
    let stays = list.grants.iter().any(|it| it.in_settings && it.who.eq_ignore_ascii_case(who));
    if request.rights.is_empty() && is_person_without_grant(&before, who) {
        out.line(&format!("Nothing was granted to {who} {location}."));
    } else if request.rights.is_empty() && !stays {
        out.line(&format!("Revoked the permissions granted to {who} {location}."));
    }
    let was_denied = |it: &MachinePermissions| it.is_denied && it.machine.eq_ignore_ascii_case(who);
    if !request.rights.is_empty() && before.machines.iter().any(was_denied) {
        out.line(&format!("{who} is no longer denied."));
        if request.seconds.is_some() {
            out.warning(&format!(
                "the denial does not return when the grant expires: to restore it, run `nexus \
                 access deny {who}`"
            ));
        }
    }
    let earlier = before.unbound.iter().chain(before.machines.iter().flat_map(|it| &it.grants));
    for old in earlier.filter(|old| is_replaced_with_loss(old, &request)) {
        out.warning(&format!(
            "this replaced the grant to {who} ({}{}): to keep a permission, folder or agent, \
             repeat it in the command",
            old.describe(),
            describe_end(old)
        ));
    }
    // The permissions are revoked even if this read fails.
    let standing: ConsentList = match request.rights.is_empty() && machine.on.is_none() {
        true => node.get(PATH_CONSENT).await.unwrap_or_default(),
        false => ConsentList::default(),
    };
    let is_listed = |names: &[String]| names.iter().any(|name| name.eq_ignore_ascii_case(who));
    if is_listed(&standing.denied) && !is_listed(&standing.trusted) {
        out.line(&format!(
            "Tasks, settings and pushes from {who} now need your consent. Its pending settings \
             are deleted."
        ));
        out.line("Consent is withdrawn on all your machines, but permissions only on this one.");
        let cluster = node.get::<ClusterView>(PATH_CLUSTER).await.ok();
        let members = cluster.map(|it| it.members).unwrap_or_default();
        let is_temporary =
            members.iter().any(|it| it.temporary && it.name.eq_ignore_ascii_case(who));
        let permanent = members.iter().filter(|it| !it.temporary).count();
        out.warning(&remaining_access(who, is_temporary));
        removal_hints(who, is_temporary, permanent).iter().for_each(|hint| out.hint(hint));
    }
    if is_listed(&standing.denied) {
        for Grant { who: shared, .. } in &before.unbound {
            out.warning(&format!(
                "{who} can still use the grant to {shared}; to revoke it, run `nexus access deny \
                 {shared}`"
            ));
        }
    }
    consent::show_trusted(&standing, out);
    if list.grants.is_empty() && (standing.trusts_all || !standing.trusted.is_empty()) {
        out.line("No permissions are granted, but those machines can run tasks here.");
    } else if list.grants.is_empty() {
        out.line("No permissions are granted. Other machines cannot see or control these agents.");
    } else {
        show(&list, location, out);
        if stays {
            out.warning(
                "permissions from agentRights still apply: edit settings.json, then run `nexus \
                 restart`",
            );
        }
    }
    Ok(Exit::Done)
}

/// Returns whether a request replaces a grant, and lacks one of its permissions, folders or agents.
fn is_replaced_with_loss(old: &Grant, request: &RightsRequest) -> bool {
    let mut new = request.terms();
    // A grant has its folders with symlinks resolved.
    for folder in &mut new.folders {
        if let Ok(real) = Path::new(folder).canonicalize() {
            *folder = real.display().to_string();
        }
    }

    let lacks_permission = old.terms.rights.iter().any(|right| !new.has(*right));
    let lacks_folder = old.terms.folders.iter().any(|it| !new.is_in(Some(Path::new(it))));
    let lacks_agent = old.terms.agents.iter().any(|agent| !new.is_for(*agent));
    let is_replaced = !old.in_settings && old.who.eq_ignore_ascii_case(request.who.trim());
    is_replaced && !new.rights.is_empty() && (lacks_permission || lacks_folder || lacks_agent)
}

/// Says what a denied machine can do as long as it is in the cluster.
fn remaining_access(who: &str, is_temporary: bool) -> String {
    let tasks = if is_temporary {
        "add tasks, comment on any task, and change its own"
    } else {
        "add, change and cancel tasks, change schedules, and approve tasks in the repositories \
         that it has added"
    };
    format!(
        "{who} is still in the cluster. It can read all shared data, message any agent, and change \
         or delete documents and files. It can also {tasks}."
    )
}

/// Returns the ways to remove a denied machine from a cluster with this many permanent machines.
fn removal_hints(who: &str, is_temporary: bool, permanent: usize) -> [String; 2] {
    let remove = format!("nexus machine remove {who}");
    let place = if is_temporary {
        "on the machine that invited it".to_owned()
    } else {
        format!("here if {who} is your own machine, or ask its owner to run that on {who}")
    };
    // One of two permanent machines is never more than half of them.
    let online = if permanent == 2 && !is_temporary {
        "; if it stays online, leave it behind with `nexus recover`"
    } else {
        ", or once more than half of the permanent machines have denied it"
    };
    [
        format!("to remove it, run `{remove}` {place}"),
        format!("otherwise, run `{remove} --lost` while it is offline{online}"),
    ]
}

/// Rewords the refusal of an unknown machine, if a person of that name owns other machines.
async fn explained(error: ClientError, request: &RightsRequest, node: &LocalNode) -> Failure {
    let failure = Failure::from(error);
    let Failure::Refused(error) = &failure else { return failure };
    // With `--on`, the unknown machine may be that one.
    if error.code != ErrorCode::NotFound || request.device.is_some() {
        return failure;
    }
    let Ok(cluster) = node.get::<ClusterView>(PATH_CLUSTER).await else { return failure };
    let person = request.who.trim().to_lowercase();
    let others = cluster.members.iter().filter(|it| it.name != cluster.node);
    let owned = others.filter(|it| it.owner.as_ref() == Some(&person));
    let names: Vec<_> = owned.map(|it| it.name.as_str()).collect();
    if names.is_empty() {
        return failure;
    }
    let machines = join_names(&names, "or");
    error.wrap(format!("{person} is a person: name a machine that they own ({machines})")).into()
}

/// Returns whether `who` is a person that no grant names, as after a typing mistake.
fn is_person_without_grant(list: &PermissionList, who: &str) -> bool {
    let who = who.to_lowercase();
    let mut grants = list.unbound.iter().chain(list.machines.iter().flat_map(|it| &it.grants));
    who.caller_kind().is_person()
        && !list.machines.is_empty()
        && !grants.any(|grant| grant.who.to_lowercase().starts_with(&who))
}

/// Returns the absolute path of a local folder, expanding a `~` that the shell left quoted.
fn absolute(folder: String) -> String {
    let in_home = Path::new(&folder).strip_prefix("~").ok().zip(nexus_node_config::home().ok());
    let path = in_home.map_or_else(|| PathBuf::from(&folder), |(below, home)| home.join(below));
    std::path::absolute(path).map_or(folder, |path| path.display().to_string())
}

fn parse_permissions(word: &str) -> Result<Permissions, String> {
    let rights = word.trim().trim_end_matches(',').split(',').map(str::parse);
    rights.collect::<Result<_, _>>().map(Permissions)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn replacement_is_reported_only_if_it_drops_a_permission_folder_or_agent() {
        let with = |mut base: Value, changes: Value| {
            base.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
            base
        };
        for (old, new, is_reported) in [
            (json!({}), json!({"rights": ["send"]}), true),
            (json!({}), json!({"rights": ["send"], "who": " LAP"}), true),
            (json!({"folders": ["/srv"]}), json!({}), false),
            (json!({"folders": ["/no/shop"]}), json!({"folders": ["/no/other"]}), true),
            (json!({"folders": ["/no/shop"]}), json!({"folders": ["/no"]}), false),
            (json!({"agents": ["codex"]}), json!({"agents": ["claude"]}), true),
            (json!({}), json!({"folders": ["/no/shop"]}), false),
            (json!({}), json!({"rights": ["read", "send"]}), false),
            (json!({}), json!({"rights": ["steer"]}), false),
            (json!({}), json!({"rights": []}), false),
            (json!({}), json!({"rights": ["send"], "who": "mini"}), false),
        ] {
            let old = with(json!({"who": "lap", "access": "read", "rights": ["read"]}), old);
            let new = with(json!({"who": "lap", "rights": ["read"]}), new);
            let case = format!("{old} {new}");
            let old = serde_json::from_value(old);
            let new = serde_json::from_value(new);
            assert_eq!(is_replaced_with_loss(&old.unwrap(), &new.unwrap()), is_reported, "{case}");
        }
    }

    #[test]
    fn denial_names_only_the_actions_and_removals_that_are_possible() {
        assert!(remaining_access("lap", false).contains("approve"));
        assert!(!remaining_access("ci", true).contains("approve"));
        for (is_temporary, permanent, can_be_outvoted) in
            [(false, 2, false), (false, 3, true), (true, 2, true)]
        {
            let [plain, lost] = removal_hints("lap", is_temporary, permanent);
            assert!(plain.contains("`nexus machine remove lap`"), "{plain}");
            assert!(lost.contains("`nexus machine remove lap --lost`"), "{lost}");
            assert_eq!(lost.contains("more than half"), can_be_outvoted, "{lost}");
        }
    }
}
