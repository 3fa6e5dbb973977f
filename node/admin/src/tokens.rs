//! Creates and lists agent tokens, and builds the URL that configures their clients.

use std::path::PathBuf;
use std::time::Duration;

use nexus_contract::client_url::ClientUrl;
use nexus_contract::tokens::{Mount, NewToken, TokenList, TokenRequest, TokenState, TokenView};
use nexus_contract::{ApiError, Hint, Violation};
use nexus_domain::command::TokenCommand;
use nexus_domain::command::presence::NodeState;
use nexus_domain::command::tokens::TokenSpec;
use nexus_domain::tokens::{self, Token};
use nexus_domain::{Fault, NodeId, RepoId, cluster, conversations, repos};
use nexus_node_core::agent_tokens::{self, Channel, RunGrant, SOCKET_NAME};
use nexus_node_core::machines::Machines;
use nexus_node_core::{Context, caller, errors, names};
use nexus_node_format::time;
use nexus_raft::View;
use nexus_rt::boxed;

/// The maximum length of a socket's path. Linux allows 107 bytes, and macOS 103.
pub const SOCKET_PATH_BYTES_MAX: usize = 103;
/// The folder in a container at which to mount a socket whose own path is too long.
const SHORT_MOUNT_TARGET: &str = "/run/nexus";
/// The longest lifetime of a token that expires.
const TTL_SECONDS_MAX: u64 = 365 * 24 * 3_600;
/// The time that a new URL waits for the addresses of other machines. Clients learn later ones.
const ADDRESSES_TIMEOUT: Duration = Duration::from_secs(5);
/// The maximum number of addresses in a URL.
const URL_ADDRESSES_MAX: usize = 12;

const CREATE: &str = "token create";

/// Creates a token, and returns once this node accepts it.
///
/// # Errors
/// If this machine is temporary, the log refuses the token, or its listener cannot be opened.
#[boxed]
pub async fn create(context: &Context, request: &TokenRequest) -> Result<NewToken, ApiError> {
    if let Some(seconds) = request.ttl_seconds.filter(|it| !(1..=TTL_SECONDS_MAX).contains(it)) {
        let rule = format!("is {seconds}; give 1 to {TTL_SECONDS_MAX} (a year), or leave it out");
        return Err(ApiError::invalid_arguments(CREATE, Violation::new("ttlSeconds", rule)));
    }
    let now = read_local(context, |view| agent_tokens::now(context, view))?;
    let expires_at = request.ttl_seconds.map(|seconds| now.saturating_add(seconds * 1_000));
    let name = request.name.clone();
    let secret = agent_tokens::new_secret();
    let hash = agent_tokens::hash(&secret);
    let mut repos: Option<Vec<RepoId>> = None;
    for repo in &request.repos {
        repos.get_or_insert_default().push(repository_id(context, repo).await?);
    }
    let rooms = request.rooms.iter().map(|room| room.trim_start_matches('#').to_ascii_lowercase());
    let rooms = Some(rooms.collect::<Vec<_>>()).filter(|rooms| !rooms.is_empty());
    let allows_lan = request.lan;
    let chain_end = tokens::chain_end(&secret);
    let spec =
        TokenSpec { name: name.clone(), hash, allows_lan, expires_at, repos, rooms, chain_end };
    agent_tokens::propose(context, CREATE, TokenCommand::Create(spec)).await?;
    let channel = if request.lan { Channel::Lan } else { Channel::Socket };
    if let Err(error) = agent_tokens::wait_until_open(context, channel).await {
        // Nobody gets the secret, so the token is harmless even if it stays.
        agent_tokens::revoke(context, &name).await.ok();
        return Err(error);
    }
    let mut url = ClientUrl { token: secret, addresses: Vec::new(), authority: None, socket: None };
    if request.lan {
        wait_for_addresses(context).await;
        url.addresses = addresses(context)?.into_iter().take(URL_ADDRESSES_MAX).collect();
        url.authority = Some(read_local(context, |view| agent_tokens::authority_pin(view))?);
    }
    let has_socket = agent_tokens::wait_until_open(context, Channel::Socket).await.is_ok();
    let mount = has_socket.then(|| mount(agent_tokens::socket_folder(context)));
    url.socket = mount.as_ref().map(|mount| mount.target.join(SOCKET_NAME));
    let expires_at = expires_at.map(time::text);
    Ok(NewToken { name, url: url.expose(), expires_at, addresses: url.addresses, mount })
}

async fn repository_id(context: &Context, name: &str) -> Result<RepoId, ApiError> {
    let name = names::composed(name);
    let found = Box::pin(context.read(|view| repos::by_name(view, &name))).await?.value;
    found.map(|repo| repo.id).ok_or_else(|| {
        let listing = Hint::text("`nexus repo list` shows the repositories");
        errors::not_found("repos", &format!("repository {name:.64}"), listing)
    })
}

/// Returns the mount for a socket's folder. At the same path, one URL works inside and outside.
fn mount(source: PathBuf) -> Mount {
    let fits = source.join(SOCKET_NAME).as_os_str().len() <= SOCKET_PATH_BYTES_MAX;
    Mount { target: if fits { source.clone() } else { SHORT_MOUNT_TARGET.into() }, source }
}

fn read_local<T>(
    context: &Context,
    query: impl FnOnce(&View<'_>) -> Result<T, Fault>,
) -> Result<T, ApiError> {
    context.cluster.read_local(query).map_err(errors::read_failed)
}

/// The TLS listener of a member.
struct Listener {
    node: NodeId,
    is_up: bool,
    /// `None` if it has never been open.
    addresses: Option<Vec<String>>,
}

fn listeners(view: &View<'_>) -> Result<Vec<Listener>, Fault> {
    let listener = |member: cluster::Member| {
        let is_up = conversations::node_state(view, member.id)? == NodeState::Up;
        Ok(Listener { node: member.id, is_up, addresses: tokens::listener(view, member.id)? })
    };
    cluster::members(view)?.into_iter().map(listener).collect()
}

/// Waits briefly until every member that is up has recorded its listener.
async fn wait_for_addresses(context: &Context) {
    let mut changes = context.cluster.members_changed();
    let is_pending = || {
        let all = read_local(context, listeners).unwrap_or_default();
        all.iter().any(|listener| listener.is_up && listener.addresses.is_none())
    };
    let recorded = async { while is_pending() && changes.changed().await.is_ok() {} };
    tokio::time::timeout(ADDRESSES_TIMEOUT, recorded).await.ok();
}

/// Returns the addresses of all TLS listeners: this node's, then those of members that are up.
///
/// # Errors
/// If the local state cannot be read.
pub fn addresses(context: &Context) -> Result<Vec<String>, ApiError> {
    let mut all = read_local(context, listeners)?;
    all.sort_by_key(|listener| (listener.node != context.cluster.node(), !listener.is_up));
    Ok(all.into_iter().filter_map(|listener| listener.addresses).flatten().collect())
}

/// Returns the best address of a machine's TLS listener, if it has one.
///
/// # Errors
/// If the local state cannot be read.
pub fn address_of(context: &Context, node: NodeId) -> Result<Option<String>, ApiError> {
    let addresses = read_local(context, |view| tokens::listener(view, node))?;
    Ok(addresses.into_iter().flatten().next())
}

/// Returns whether a token for the LAN is valid, as far as this node knows.
pub fn needs_lan(context: &Context) -> bool {
    let found = read_local(context, |view| {
        let now = agent_tokens::now(context, view)?;
        Ok(tokens::all(view)?.iter().any(|token| token.spec.allows_lan && token.is_valid(now)))
    });
    found.unwrap_or(false)
}

/// Lists the valid tokens. With `all`, it adds those that have ended, and those of this machine's
/// runs.
///
/// # Errors
/// If the local state cannot be read.
#[boxed]
pub async fn list(context: &Context, all: bool) -> Result<TokenList, ApiError> {
    let query = |view: &View<'_>| {
        let machines = Machines::load(view)?;
        let now = agent_tokens::now(context, view)?;
        let mut listed = Vec::new();
        for token in tokens::all(view)?.into_iter().filter(|token| all || token.is_valid(now)) {
            listed.push(token_view(view, token, &machines, now)?);
        }
        let machine = machines.name(context.cluster.node());
        Ok((listed, agent_tokens::authority_pin(view)?, machine))
    };
    let (mut tokens, ca, machine) = Box::pin(context.read(query)).await?.value;
    if all {
        let mut runs = context.tokens.runs();
        runs.sort_by_key(|grant| grant.created_at);
        tokens.extend(runs.into_iter().map(|grant| run_view(context, grant, &machine)));
    }
    Ok(TokenList { tokens, ca })
}

fn token_view(
    view: &View<'_>,
    token: Token,
    machines: &Machines,
    now: u64,
) -> Result<TokenView, Fault> {
    let (state, agents) = if token.is_valid(now) {
        (TokenState::Valid, tokens::online_agents(view, &token.spec.name)?)
    } else if token.revoked_at.is_some() {
        (TokenState::Revoked, Vec::new())
    } else {
        (TokenState::Expired, Vec::new())
    };
    let mut repositories = Vec::new();
    for id in token.spec.repos.iter().flatten() {
        repositories.extend(repos::repository(view, id)?.map(|repo| repo.name));
    }
    Ok(TokenView {
        name: token.spec.name,
        state,
        lan: token.spec.allows_lan,
        repos: repositories,
        rooms: token.spec.rooms.unwrap_or_default(),
        run: false,
        machine: machines.name(token.node),
        created_at: time::text(token.created_at),
        expires_at: token.spec.expires_at.map(time::text),
        agents: agents.into_iter().map(|agent| agent.name).collect(),
    })
}

fn run_view(context: &Context, grant: RunGrant, machine: &str) -> TokenView {
    let is_valid = context.clock.wall_millis() < grant.expires_at;
    let online = grant.sessions.iter().filter(|id| context.presence.is_watched(id));
    TokenView {
        agents: online.map(|id| caller::display_name(context, id)).collect(),
        name: grant.name,
        state: if is_valid { TokenState::Valid } else { TokenState::Expired },
        lan: false,
        repos: Vec::new(),
        rooms: Vec::new(),
        run: true,
        machine: machine.to_owned(),
        created_at: time::text(grant.created_at),
        expires_at: Some(time::text(grant.expires_at)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn socket_with_a_long_path_is_mounted_at_a_short_one() {
        let short = PathBuf::from("/data/sockets");
        let long = PathBuf::from("/x".repeat(50));
        assert_eq!(mount(short.clone()).target, short);
        assert_eq!(mount(long).target, PathBuf::from(SHORT_MOUNT_TARGET));
    }
}
