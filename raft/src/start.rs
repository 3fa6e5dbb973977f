//! Node startup: opens the folder, binds the transport, and builds Raft and the shared state.

pub(crate) mod former;
pub(crate) mod old_state;
pub(crate) mod open;
pub(crate) mod selftest;

use std::collections::BTreeMap;
use std::sync::Arc;

use rustls::pki_types::CertificateDer;

use crate::core::Core;
use crate::core::ask_handler::Handlers;
use crate::core::condition::Condition;
use crate::core::credentials::Credentials;
use crate::core::divergence::Divergence;
use crate::core::forwards::Forwards;
use crate::core::liveness::LivenessTable;
use crate::core::membership_changes::MembershipChanges;
use crate::core::requests::{Requests, WAITING_MAX};
use crate::core::rounds::Rounds;
use crate::core::tick_counter::TickCounter;
use crate::core::wrong_secrets::WrongSecrets;
use crate::identity::NodeIdentity;
use crate::machine::{Machine, Raft};
use crate::membership::signers::load_authority;
use crate::network::Factory;
use crate::network::followers::Followers;
use crate::peers::clocks::Clocks;
use crate::peers::directory::{PeerDirectory, ThisNode};
use crate::peers::freshness::Freshness;
use crate::peers::history::History;
use crate::peers::raft_view::RaftView;
use crate::peers::reachability::Reachability;
use crate::peers::second_copy::SecondCopy;
use crate::progress::Progress;
use crate::snapshot::Snapshots;
use crate::start::former::former_identity;
use crate::start::old_state::{check_earlier_folder, migrate_if_older};
use crate::start::open::{Config, MemberFile, OpenError};
use crate::store::StoreError;
use crate::store::folder::write_format;
use crate::store::local::Local;
use crate::store::log::LogStore;
use crate::store::rocks;
use crate::store::state::StateStore;
use crate::timing::{CurrentTiming, profile};
use crate::transport::Transport;
use crate::transport::detour::{DetourConfig, Detours};
use crate::transport::quic::{QuicConfig, QuicTransport};

/// The opened stores and peer directory with which a node starts.
pub(crate) struct Opened {
    pub(crate) peers: Arc<PeerDirectory>,
    log: LogStore,
    state: Arc<StateStore>,
    snapshots: Arc<Snapshots>,
    progress: Arc<Progress>,
    freshness: Arc<Freshness>,
    raft: RaftView,
    timing: CurrentTiming,
}

/// Records another start of the folder, and returns this node's identity.
async fn begin_start(
    config: &Config,
    member: &MemberFile,
    log: &LogStore,
    state_version: u32,
) -> std::io::Result<ThisNode> {
    let nonce = u64::from_be_bytes(nexus_rt::unique_bytes());
    let starts = log.begin_start(nonce, state_version).await?;
    Ok(ThisNode {
        node: member.node,
        cluster: member.cluster.clone(),
        boot: starts.last().map_or(0, |(boot, _)| *boot),
        nonce,
        starts,
        software: config.software.clone(),
        state_version,
        authority: CertificateDer::from(member.authority.clone()),
    })
}

/// Opens the stores of a folder, for a binary with this state version.
pub(crate) async fn open_folder(
    config: &Config,
    member: &MemberFile,
    version: u32,
) -> Result<Opened, OpenError> {
    let io = |source| OpenError::from(StoreError::io(&config.data)(source));
    check_earlier_folder(&config.data)?;
    let cache = rocks::cache();
    let log = LogStore::open(&config.data, &cache)?;
    let state = Arc::new(StateStore::open(&config.data, &cache)?.with_version(version));

    // The format comes after the migration: until that succeeds, the previous binary can still
    // open the folder.
    let last_version = log.last_version().map_err(io)?;
    let old = state.clone();
    let migrating =
        config.jobs.blocking("migrate state", move || migrate_if_older(&old, last_version));
    migrating.await.map_err(|error| io(std::io::Error::other(error)))??;
    write_format(&config.data)?;

    let snapshots = Arc::new(Snapshots::open(&state, config.jobs.clone()).map_err(io)?);
    let local = Local::open(&config.data)?;

    let progress = Arc::new(Progress::new());
    let this_node = begin_start(config, member, &log, version).await.map_err(io)?;

    let clock = &config.clock;
    let boot = this_node.boot;
    let raft = RaftView::default();
    let freshness =
        Freshness::new(member.node, boot, clock.clone(), progress.clone(), raft.clone());
    freshness.restore(&local);

    let clocks = Arc::new(Clocks::new(clock.clone()));
    let history =
        History::new(member.node, log.clone(), state.clone(), raft.clone(), clock.clone());
    let peers = Arc::new(PeerDirectory::new(this_node, history, clocks, local, &member.known));

    // The members are loaded before the transport starts, which admits connections by them.
    let generation = state.current();
    let fault = |fault| StoreError::damaged(generation.path(), fault);
    peers.refresh(&state).map_err(fault)?;
    let recorded = state.view(|view| nexus_domain::cluster::info(view)).map_err(fault)?;
    let timing = CurrentTiming::new(config.timing, recorded.map(|info| info.timing));
    let freshness = Arc::new(freshness);
    Ok(Opened { peers, log, state, snapshots, progress, freshness, raft, timing })
}

/// Binds the direct transport.
pub(crate) fn bind_quic(
    config: &Config,
    identity: &NodeIdentity,
    opened: &Opened,
) -> Result<QuicTransport, OpenError> {
    let quic = QuicConfig {
        bind: config.bind,
        identity: identity.duplicate()?,
        jobs: config.jobs.clone(),
        clock: config.clock.clone(),
    };
    let quic = QuicTransport::bind(quic, opened.peers.clone())?;
    if let Some(former) = former_identity(&config.data) {
        quic.present_former(&former)?;
    }
    Ok(quic)
}

/// Wraps the direct transport in one that relays around broken links.
pub(crate) fn build_detours(
    config: &Config,
    identity: &NodeIdentity,
    opened: &Opened,
    direct: Arc<dyn Transport>,
) -> Result<Detours, OpenError> {
    let detours = DetourConfig {
        node: identity.subject().node,
        direct,
        identity: identity.duplicate()?,
        jobs: config.jobs.clone(),
        clock: config.clock.clone(),
        silence: opened.timing.silence(),
    };
    Ok(Detours::new(detours, opened.peers.clone())?)
}

/// Builds the transport for Raft's messages.
fn build_network(
    config: &Config,
    peers: &PeerDirectory,
    freshness: &Arc<Freshness>,
    progress: &Arc<Progress>,
    raft: RaftView,
    transport: Arc<dyn Transport>,
) -> Factory {
    let node = peers.this_node().node;
    let followers = Followers::default();
    followers.record_portable(node, config.portable);
    Factory {
        node,
        transport,
        raft,
        followers: Arc::new(followers),
        freshness: freshness.clone(),
        clocks: peers.clocks().clone(),
        conflicts: peers.history.conflicts.clone(),
        versions: peers.versions().clone(),
        progress: progress.clone(),
    }
}

/// Builds Raft on a transport, and puts the parts of the node together.
pub(crate) async fn build_core(
    config: &Config,
    identity: &NodeIdentity,
    opened: Opened,
    transport: Arc<dyn Transport>,
) -> Result<Arc<Core>, OpenError> {
    let Opened { peers, log, state, snapshots, progress, freshness, raft: view, timing } = opened;
    let node = identity.subject().node;
    let network =
        build_network(config, &peers, &freshness, &progress, view.clone(), transport.clone());

    let profile = profile(timing.get());
    let copies = Arc::new(SecondCopy::new(node, profile.heartbeat(), view.clone()));
    let machine = Machine::new(
        node,
        state.clone(),
        log.clone(),
        snapshots.clone(),
        progress.clone(),
        copies.clone(),
        config.clock.clone(),
    )?;

    // The network and the state machine need Raft's metrics, which exist only once Raft is built
    // from them. `view` closes that cycle.
    let raft_config = profile.config(&peers.this_node().cluster, WAITING_MAX);
    let raft_config = Arc::new(raft_config.map_err(|error| raft_failed(&error))?);
    let built = Raft::build(node, raft_config, network.clone(), log.clone(), machine);
    let raft = built.await.map_err(|error| raft_failed(&error))?;
    view.set(raft.metrics());

    let authority = load_authority(&config.data)?;
    let certified_by = identity.chain().get(1).cloned();
    let certified_by = certified_by.unwrap_or_else(|| peers.this_node().authority.clone());
    Ok(Arc::new(Core {
        node,
        credentials: Credentials::new(identity.key().public_key(), authority, certified_by),
        peers,
        reach: Reachability::new(config.clock.clone()),
        log,
        state,
        snapshots,
        progress,
        transport,
        clock: config.clock.clone(),
        jobs: config.jobs.clone(),
        timing,
        raft,
        raft_status: tokio::sync::watch::Sender::new(()),
        ticks: TickCounter::default(),
        requests: Requests::new(),
        forwards: Forwards::new(),
        rounds: Rounds::default(),
        freshness,
        followers: network.followers,
        copies,
        liveness: LivenessTable::default(),
        divergence: Divergence::default(),
        membership: MembershipChanges::new(config.availability),
        wrong_secrets: WrongSecrets::default(),
        condition: Condition::default(),
        handlers: Handlers::default(),
    }))
}

/// Runs Raft, and writes the first membership if this node founded the cluster.
pub(crate) async fn run_raft(core: &Core, member: &MemberFile) -> Result<(), OpenError> {
    // Before Raft runs, so that a saved conflict already blocks the first election or write.
    crate::jobs::conflicts::restore(core);
    // `leader/campaigns.rs` enables elections once the other members have been called.
    core.raft().runtime_config().elect(core.peers.others().is_empty());
    core.raft().run();

    let initialized = core.raft().is_initialized().await.map_err(|error| raft_failed(&error))?;
    if member.founder && !initialized {
        let alone = BTreeMap::from([(core.node, openraft::EmptyNode::new())]);
        core.raft().initialize(alone).await.map_err(|error| raft_failed(&error))?;
    }
    Ok(())
}

fn raft_failed(error: &impl ToString) -> OpenError {
    OpenError::Raft(error.to_string())
}
