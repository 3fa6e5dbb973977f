//! The handle that the rest of nexus uses: open, propose, read, watch, status, shut down.
//!
//! `readiness` reports whether a leader has a quorum, and `lag` the slowest member's progress.
//! `leaving` has the steps before a sleep, and `trips` those before a journey.

mod former_state;
pub(crate) mod invites;
pub(crate) mod lag;
mod leaving;
mod readiness;
mod removal;
mod streams;
mod trips;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use nexus_domain::command::ClusterCommand;
use nexus_domain::sealed::Unseal;
use nexus_domain::{Actor, Command, Fault, NodeId, STATE_VERSION, digest};
use nexus_rt::boxed;
use tokio::sync::{broadcast, watch};

use crate::calls::forward;
use crate::calls::propose::{Committed, ProposeError, Request};
use crate::calls::read::{Fresh, ReadError};
use crate::core::Core;
use crate::core::ask_handler::{AskError, AskHandler};
use crate::core::condition::LeaveStage;
use crate::core::credentials::CertificateStatus;
use crate::jobs::{conflicts, conversion, duties, raft_status, renewal, scrubbing, upkeep};
use crate::leader::{campaigns, catch_up, compare, disk, ticks, timing};
use crate::membership::{runner, signers};
use crate::messages::Call;
use crate::messages::status::Status;
use crate::progress::Hint;
use crate::recovery::backup::{Backup, BackupError};
use crate::server::Server;
use crate::start::open::{Config, MemberFile, OpenError, Start, prepare};
use crate::start::{bind_quic, build_core, build_detours, open_folder, run_raft, selftest};
use crate::store::state::View;
use crate::transport::code;
use crate::transport::quic::QuicTransport;

/// The time that a stopping leader waits for another node to take over.
const HAND_OVER_TIMEOUT: Duration = Duration::from_millis(1500);
/// The timeout for announcing a shutdown to the other members.
const LEAVE_TIMEOUT: Duration = Duration::from_millis(500);
/// The time for which the start of the only voter waits for its conversion.
const CONVERSION_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout for stopping Raft, and then for closing the log.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(3);

/// A running node: the only handle that other crates use. Clones share it.
#[derive(Clone, Debug)]
pub struct Cluster {
    pub(crate) core: Arc<Core>,
    /// The UDP socket, which a node on the in-memory network does not have.
    pub(crate) quic: Option<QuicTransport>,
}

/// Statistics of a node's log and snapshot on disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Storage {
    /// The last log index.
    pub last: u64,
    /// The log index up to which entries have been purged.
    pub purged: u64,
    /// The index of the newest snapshot; 0 if there is none.
    pub snapshot: u64,
    /// The size of the newest snapshot in bytes.
    pub snapshot_bytes: u64,
    /// The size of the entries in the log in bytes, accurate to 256 KiB.
    pub log_bytes: u64,
}

/// Digests of the state (decision 122); two nodes at the same index have the same ones.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DigestReport {
    /// The present digests.
    pub now: DigestAt,
    /// The latest ones at multiples of 64, oldest first.
    pub history: Vec<DigestAt>,
}

/// The digests at an index, in hexadecimal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DigestAt {
    /// The log index.
    pub index: u64,
    /// The digest of the user content.
    pub content: String,
    /// The digest of clocks, request records and timers.
    pub bookkeeping: String,
}

impl Cluster {
    /// Opens the folder, starts Raft and the transport, and returns the handle.
    ///
    /// # Errors
    /// See [`OpenError`]; a join that ends with `Unreachable` or `Later` may be tried again.
    #[boxed]
    pub async fn open(config: Config, start: Start) -> Result<Self, OpenError> {
        let is_founding = matches!(start, Start::Found);
        let (member, identity) = prepare(&config, start).await?;
        selftest::pre_vote_can_be_refused().await?;

        let opened = open_folder(&config, &member, STATE_VERSION).await?;
        let quic = bind_quic(&config, &identity, &opened)?;
        let detours = build_detours(&config, &identity, &opened, Arc::new(quic.clone()))?;
        let core = build_core(&config, &identity, opened, Arc::new(detours.clone())).await?;

        // Raft runs before the first call of another member is served.
        run_raft(&core, &member).await?;
        quic.serve(detours.serve(Arc::new(Server { core: core.clone() })));

        let address = core.transport.local_address();
        spawn_jobs(&core, &config, &member, address);
        let renewal = renewal::run(
            core.clone(),
            [quic.clone(), detours.tunnel().clone()],
            config.data.clone(),
            identity,
        );
        config.jobs.spawn_core("renew certificate", until_stopped(&core, renewal));

        if is_founding {
            core.wait_until_founded().await;
        }
        // The only voter needs nobody for a conversion, so its first callers should not notice one.
        if core.voters() == [core.node] {
            let converted = core.progress.wait_until_converted();
            let _in_time = tokio::time::timeout(CONVERSION_TIMEOUT, converted).await;
        }
        Ok(Self { core, quic: Some(quic) })
    }

    /// Returns this node's id.
    #[must_use]
    pub fn node(&self) -> NodeId {
        self.core.node
    }

    /// Returns the cluster's id.
    #[must_use]
    pub fn cluster_id(&self) -> String {
        self.core.peers.this_node().cluster.clone()
    }

    /// Returns the boot number: how often this folder has been started.
    #[must_use]
    pub fn boot(&self) -> u64 {
        self.core.peers.this_node().boot
    }

    /// Returns the random number that was drawn at this start.
    #[must_use]
    pub fn nonce(&self) -> u64 {
        self.core.peers.this_node().nonce
    }

    /// Returns the address on which QUIC listens.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.core.transport.local_address().unwrap_or_else(|| SocketAddr::from(([127, 0, 0, 1], 0)))
    }

    /// Proposes a command and waits until it is applied here.
    ///
    /// # Errors
    /// See [`ProposeError`]. Only `Unknown`, `Abandoned` and `DiskFull` leave the outcome open.
    #[boxed]
    pub async fn propose(&self, request: Request) -> Result<Committed, ProposeError> {
        self.core.propose(request).await
    }

    /// Like [`Self::propose`], but the command is not applied after `last_tick`.
    ///
    /// # Errors
    /// As for [`Self::propose`]. A command that arrives too late is rejected.
    #[boxed]
    pub async fn propose_until(
        &self,
        request: Request,
        last_tick: u64,
    ) -> Result<Committed, ProposeError> {
        self.core.propose_until(request, last_tick).await
    }

    /// Returns this node's estimate of the cluster's tick, in milliseconds (decision 104).
    #[must_use]
    pub fn tick(&self) -> u64 {
        self.core.stamp().0
    }

    /// Returns this node's estimate of the cluster's time, in milliseconds since 1970.
    #[must_use]
    pub fn time_millis(&self) -> u64 {
        self.core.stamp().1
    }

    /// Returns the time on the machine whose wall clock is furthest ahead, as far as this node
    /// knows.
    #[must_use]
    pub fn latest_wall_millis(&self) -> u64 {
        self.core.peers.clocks().latest_wall_millis()
    }

    /// Returns whether this node considers itself the leader.
    #[must_use]
    pub fn is_leader(&self) -> bool {
        self.core.leads()
    }

    /// Runs a query linearizably. If no quorum answers in time, runs it on the local state and
    /// marks the result stale.
    ///
    /// # Errors
    /// Fails if the local state cannot be read.
    pub async fn read<T: Send>(
        &self,
        query: impl FnOnce(&View<'_>) -> Result<T, Fault> + Send,
    ) -> Result<Fresh<T>, ReadError> {
        self.core.read(query).await
    }

    /// Like [`Self::read`] without a quorum, for a caller that has already waited for one.
    ///
    /// # Errors
    /// Fails if the local state cannot be read.
    pub fn read_stale<T>(
        &self,
        query: impl FnOnce(&View<'_>) -> Result<T, Fault>,
    ) -> Result<Fresh<T>, ReadError> {
        self.core.query_now(false, query)
    }

    /// Runs a query on the local state at once.
    ///
    /// # Errors
    /// Fails if the local state cannot be read.
    pub fn read_local<T>(
        &self,
        query: impl FnOnce(&View<'_>) -> Result<T, Fault>,
    ) -> Result<T, ReadError> {
        Ok(self.core.state.query(query)?)
    }

    /// Gives all queries the node's keys, to decrypt texts. Only the first call has an effect.
    pub fn set_keyring(&self, keyring: Arc<dyn Unseal>) {
        self.core.state.set_keyring(keyring);
    }

    /// Returns hints about changes from now on; a receiver that lags must treat that as a reset.
    #[must_use]
    pub fn hints(&self) -> broadcast::Receiver<Hint> {
        self.core.progress.hints()
    }

    /// Like [`Self::hints`], but skips batches whose only events are `Posted`, `Inbox` and `Due`.
    /// A job that waits for none of these then sleeps while messages are sent.
    #[must_use]
    pub fn background_hints(&self) -> broadcast::Receiver<Hint> {
        self.core.progress.background_hints()
    }

    /// Makes this node's listeners read the state again, for results that change with the time
    /// alone.
    pub fn wake_listeners(&self) {
        self.core.progress.publish(Hint::Reset);
    }

    /// Returns a channel that signals whenever members, names, addresses or invites may have
    /// changed.
    #[must_use]
    pub fn members_changed(&self) -> watch::Receiver<()> {
        self.core.progress.members.subscribe()
    }

    /// Returns the state of this node's certificate.
    #[must_use]
    pub fn certificate(&self) -> CertificateStatus {
        self.core.credentials.status()
    }

    /// Returns the cluster's status: the leader's view, or this node's, marked stale.
    #[boxed]
    pub async fn status(&self) -> Status {
        self.core.status().await
    }

    /// Returns the status as this node alone sees it.
    #[must_use]
    pub fn local_status(&self) -> Status {
        self.core.local_status()
    }

    /// Returns whether a member has founded another cluster with this one's data. After a start or
    /// a sleep, it first waits until the members have been asked.
    #[boxed]
    pub async fn is_forked(&self) -> bool {
        self.core.conflicts().checked().await;
        !self.core.conflicts().moved_on().is_empty()
    }

    /// Returns by how many milliseconds the cluster's time is ahead of this machine's wall clock; 0
    /// if it is not. The cluster's time never goes back, so it stays ahead of a clock that was
    /// wrong before (decision 104).
    #[must_use]
    pub fn time_ahead_millis(&self) -> u64 {
        let (_tick, at) = self.core.stamp();
        at.saturating_sub(self.core.clock.wall_millis())
    }

    /// Waits until a quorum has confirmed a read, and returns whether it did so in time.
    #[boxed]
    pub async fn ready(&self, timeout: Duration) -> bool {
        tokio::time::timeout(timeout, self.core.confirm()).await.unwrap_or(false)
    }

    /// Publishes this node's name and addresses.
    ///
    /// # Errors
    /// See [`ProposeError`].
    #[boxed]
    pub async fn describe(
        &self,
        name: Option<String>,
        host: String,
        advertise: Vec<SocketAddr>,
    ) -> Result<(), ProposeError> {
        self.act(ClusterCommand::Describe {
            name: name.unwrap_or_default(),
            host,
            addresses: advertise.iter().map(ToString::to_string).collect(),
        })
        .await
    }

    async fn act(&self, command: ClusterCommand) -> Result<(), ProposeError> {
        let command = Command::Cluster(command);
        self.core.propose(Request { actor: Actor::Node, id: None, command }).await.map(drop)
    }

    /// Sets the handler for other members' [`Self::ask`] calls. Called once.
    pub fn set_ask_handler(&self, ask_handler: Arc<dyn AskHandler>) {
        self.core.handlers.set_ask(ask_handler);
    }

    /// Makes an application call to another member, bypassing the log.
    ///
    /// # Errors
    /// Returns a description of why there is no answer.
    #[boxed]
    pub async fn ask(
        &self,
        node: NodeId,
        question: Vec<u8>,
        timeout: Duration,
    ) -> Result<Bytes, AskError> {
        self.core.send_question(node, question.into(), timeout).await
    }

    /// Listens on another address from now on; all connections are dialled again.
    ///
    /// # Errors
    /// Fails if the address cannot be bound; the old one is then kept.
    #[boxed]
    pub async fn rebind(&self, bind: SocketAddr) -> Result<SocketAddr, OpenError> {
        if let Some(quic) = &self.quic {
            quic.rebind(bind).await?;
        }
        Ok(self.address())
    }

    /// Adds addresses at which members may be reached, from discovery or the user.
    pub fn add_addresses(&self, node: Option<NodeId>, addresses: &[SocketAddr]) {
        self.core.peers.add_addresses(node, addresses);
    }

    /// Returns the digests of the state.
    ///
    /// # Errors
    /// Fails if the local state cannot be read.
    pub fn digests(&self) -> Result<DigestReport, ReadError> {
        self.read_local(|view| {
            let now = digest::read(view)?;
            let history = digest::history(view)?
                .into_iter()
                .map(|mark| digest_at(mark.index, &mark.digests))
                .collect();
            Ok(DigestReport { now: digest_at(view.applied()?, &now), history })
        })
    }

    /// Waits until an index is applied here, and returns whether it was in time.
    #[boxed]
    pub async fn wait_applied(&self, index: u64, timeout: Duration) -> bool {
        self.core.wait_applied(index, timeout).await
    }

    /// Returns statistics of the log and snapshot on disk.
    #[must_use]
    pub fn storage(&self) -> Storage {
        let folder = self.core.snapshots.newest_folder();
        Storage {
            last: self.core.log.last().map_or(0, |id| id.index),
            purged: self.core.log.purged().map_or(0, |id| id.index),
            snapshot: folder.as_ref().map_or(0, |folder| folder.manifest().index()),
            snapshot_bytes: folder.as_ref().map_or(0, |folder| folder.manifest().total()),
            log_bytes: self.core.log.kept_bytes(),
        }
    }

    /// Makes a backup of all writes acknowledged before this call; without a quorum, of the local
    /// state.
    ///
    /// # Errors
    /// Fails if the state cannot be read, or the snapshot cannot be written.
    #[boxed]
    pub async fn backup(&self) -> Result<Fresh<Backup>, BackupError> {
        self.core.backup().await
    }

    /// Requests a snapshot, and does not wait for it.
    #[boxed]
    pub async fn snapshot(&self) {
        self.core.snapshot().await;
    }

    /// Hands leadership to a voter, by default the most up-to-date one that answers. Returns
    /// whether this node no longer leads.
    #[boxed]
    pub async fn transfer_leadership(&self, to: Option<NodeId>, timeout: Duration) -> bool {
        if !self.core.leads() {
            return true;
        }
        let Some(to) = to.or_else(|| self.core.successor()) else { return false };
        self.core.hand_over(to, timeout).await
    }

    /// Stops the node: hands leadership over, with the vote if it is the only one, flushes the log
    /// and closes the connections.
    #[boxed]
    pub async fn shutdown(&self) {
        let core = &self.core;
        // After a handover, this node may have voted for its successor without hearing it lead yet.
        let had_leader = core.leader().is_some();

        // The handover and the announcement need Raft and the connections, so they come first.
        core.condition.begin_leaving(LeaveStage::HandingOver);
        self.hand_over_duties(HAND_OVER_TIMEOUT).await;
        if core.leader().map_or(had_leader, |leader| leader != core.node) {
            let goodbye = self.announce_leaving(&Call::Stop, LEAVE_TIMEOUT);
            let _in_time = tokio::time::timeout(LEAVE_TIMEOUT, goodbye).await;
        }

        // Raft stops before the log is synced, so that nothing is appended after that sync. Both
        // steps have a timeout, because the disk may never answer.
        core.condition.begin_stopping();
        self.stop_raft().await;
        match tokio::time::timeout(CLOSE_TIMEOUT, core.log.flusher().all_on_disk()).await {
            Ok(Ok(())) => core.save_freshness().await,
            Ok(Err(error)) => tracing::error!("log: {error}"),
            Err(_elapsed) => tracing::error!("log: the disk is not responding"),
        }
        core.transport.close(code::SHUTDOWN, "node stops").await;
    }

    /// Stops Raft, and waits for that at most [`CLOSE_TIMEOUT`].
    async fn stop_raft(&self) {
        let raft = self.core.raft().clone();
        let mut stopping = Box::pin(async move {
            if let Err(error) = raft.shutdown().await {
                tracing::warn!("raft: did not stop cleanly: {error}");
            }
        });
        if tokio::time::timeout(CLOSE_TIMEOUT, &mut stopping).await.is_err() {
            tracing::warn!("raft: did not stop in time");
            // If this future is dropped, openraft panics in every call that waits for Raft's end.
            let token = self.core.jobs.token();
            self.core.jobs.spawn("stop raft", async move {
                token.run_until_cancelled(stopping).await;
            });
        }
    }

    /// Returns a channel that is set when the node must stop, to the message to print.
    #[must_use]
    pub fn fatal(&self) -> watch::Receiver<Option<String>> {
        self.core.progress.fatal.subscribe()
    }
}

fn digest_at(index: u64, digests: &digest::Digests) -> DigestAt {
    DigestAt {
        index,
        content: data_encoding::HEXLOWER.encode(&digests.content),
        bookkeeping: data_encoding::HEXLOWER.encode(&digests.bookkeeping),
    }
}

/// Starts a node's background jobs.
pub(crate) fn spawn_jobs(
    core: &Arc<Core>,
    config: &Config,
    member: &MemberFile,
    address: Option<SocketAddr>,
) {
    let jobs = &config.jobs;
    let describe = ClusterCommand::Describe {
        name: String::new(),
        host: config.host.clone(),
        addresses: address.map(|address| config.advertised(address)).unwrap_or_default(),
    };
    let founding = member.founder.then(|| ClusterCommand::Found {
        cluster: member.cluster.clone(),
        authority: member.authority.clone(),
        public_key: core.credentials.public_key().to_vec(),
        name: member.name.clone(),
        host: member.host.clone(),
    });

    jobs.spawn_core("follow state", until_stopped(core, duties::follow_state(core.clone())));
    jobs.spawn_core("membership", until_stopped(core, runner::run(core.clone())));
    let signing = signers::run(core.clone(), config.data.clone());
    jobs.spawn_core("signers", until_stopped(core, signing));
    jobs.spawn_core("timers", until_stopped(core, duties::run_leader_duties(core.clone())));
    jobs.spawn_core("forward", until_stopped(core, forward::run(core.clone())));
    jobs.spawn_core("seek", until_stopped(core, duties::seek(core.clone())));
    jobs.spawn_core("conflicts", until_stopped(core, conflicts::run(core.clone())));
    jobs.spawn_core("publish conflicts", until_stopped(core, conflicts::publish(core.clone())));
    jobs.spawn_core("conversion", until_stopped(core, conversion::run(core.clone())));
    jobs.spawn_core("campaigns", until_stopped(core, campaigns::run(core.clone())));
    jobs.spawn_core("ticks", until_stopped(core, ticks::run(core.clone())));
    jobs.spawn_core("timing", until_stopped(core, timing::run(core.clone())));
    jobs.spawn_core("catch up", until_stopped(core, catch_up::run(core.clone())));
    jobs.spawn_core("compare", until_stopped(core, compare::run(core.clone())));
    jobs.spawn_core("upkeep", until_stopped(core, upkeep::run(core.clone())));
    jobs.spawn_core("scrubbing", until_stopped(core, scrubbing::run(core.clone())));
    jobs.spawn_core("disk", until_stopped(core, disk::watch_disk(core.clone())));
    let handover = Cluster { core: core.clone(), quic: None }.hand_over_in_dark_wakes();
    jobs.spawn_core("dark wakes", until_stopped(core, handover));
    jobs.spawn("watch raft", until_stopped(core, raft_status::run(core.clone())));
    let announce = duties::announce(core.clone(), founding, describe);
    jobs.spawn("announce", until_stopped(core, announce));
}

/// Runs a job until the node stops.
fn until_stopped(
    core: &Arc<Core>,
    job: impl Future<Output = ()> + Send + 'static,
) -> impl Future<Output = ()> + Send + 'static {
    let token = core.jobs.token();
    let mut stopping = core.condition.watch_stopping();
    async move {
        tokio::select! {
            biased;
            () = token.cancelled() => {}
            _ = stopping.wait_for(|stopping| *stopping) => {}
            () = job => {}
        }
    }
}
