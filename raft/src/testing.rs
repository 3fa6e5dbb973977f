//! Nodes on the in-memory network, for tests (feature `testing`).
//!
//! They have real stores and a real Raft, but no UDP socket, and do not renew their certificates.

#[cfg(feature = "testing")]
pub(crate) mod history;
#[cfg(feature = "testing")]
pub(crate) mod probe;

use std::sync::Arc;
use std::time::Duration;

use nexus_domain::STATE_VERSION;
use nexus_domain::command::Role;

use crate::cluster::{Cluster, spawn_jobs};
use crate::core::Core;
use crate::identity::{NodeIdentity, NodeKey};
use crate::messages::JoinRequest;
use crate::server::Server;
use crate::start::open::{Config, MemberFile, OpenError, Start, prepare, save_member, welcomed};
use crate::start::{build_core, build_detours, open_folder, run_raft};
use crate::transport::Transport as _;
use crate::transport::detour::Detours;
use crate::transport::memory::{MemoryNet, MemoryTransport};

/// The lifetime of an invite that is used at once.
const INVITE_TTL: Duration = Duration::from_secs(600);

impl Cluster {
    /// Creates a cluster of one on an in-memory network, or resumes if the folder is a member's.
    ///
    /// # Errors
    /// See [`OpenError`].
    pub async fn open_in_memory(net: &MemoryNet, config: Config) -> Result<Self, OpenError> {
        Self::open_release_in_memory(net, config, STATE_VERSION).await
    }

    /// Like [`Self::open_in_memory`], for a release with this state version and today's rules.
    ///
    /// # Errors
    /// See [`OpenError`].
    pub async fn open_release_in_memory(
        net: &MemoryNet,
        config: Config,
        version: u32,
    ) -> Result<Self, OpenError> {
        let (member, identity) = prepare(&config, Start::Found).await?;
        let (core, ..) = start_in_memory(net, &config, &member, &identity, version).await?;
        // A state that a power failure has emptied stays so until the conversion.
        if member.founder && !core.progress.is_waiting() {
            core.wait_until_founded().await;
        }
        Ok(Self { core, quic: None })
    }

    /// Invites and admits a machine, and makes its folder a member's. The in-memory network carries
    /// no joins, so this replaces [`Start::Join`].
    ///
    /// # Errors
    /// If the cluster does not admit the machine, or its folder cannot be written.
    pub async fn admit_in_memory(&self, newcomer: &Config, role: Role) -> Result<(), OpenError> {
        self.admit_with_invite(newcomer, role, false).await
    }

    /// Like [`Self::admit_in_memory`], for a machine of this machine's owner.
    ///
    /// # Errors
    /// If the cluster does not admit the machine, or its folder cannot be written.
    pub async fn admit_own_in_memory(
        &self,
        newcomer: &Config,
        role: Role,
    ) -> Result<(), OpenError> {
        self.admit_with_invite(newcomer, role, true).await
    }

    async fn admit_with_invite(
        &self,
        newcomer: &Config,
        role: Role,
        is_own: bool,
    ) -> Result<(), OpenError> {
        let invited = self.invite(role, INVITE_TTL).await;
        let code = invited.map_err(|error| OpenError::Later(error.to_string()))?.code;
        if is_own {
            let shared = self.share_owner(code.id()).await;
            shared.map_err(|error| OpenError::Later(error.to_string()))?;
        }
        let key = NodeKey::generate()?;
        let request = JoinRequest {
            invite: code.id().to_owned(),
            secret: code.secret().to_vec(),
            public_key: key.public_key(),
            proof: Vec::new(),
            name: newcomer.name.clone(),
            host: newcomer.host.clone(),
            addresses: Vec::new(),
        };
        let answer = self.core.join_machine(request).await;
        let (member, identity) = welcomed(answer, key, &newcomer.host)?;
        identity.save(&newcomer.data)?;
        save_member(&newcomer.data, &member)
    }

    /// Makes all reads see these rows of a state, which neither writes nor timers change.
    ///
    /// # Errors
    /// If the rows cannot be stored.
    #[cfg(feature = "testing")]
    pub fn show_state(&self, rows: Vec<(Vec<u8>, Vec<u8>)>) -> std::io::Result<()> {
        self.core.state.show(rows.into_iter().map(|(key, value)| (key, Some(value))).collect())
    }

    /// Returns the work on the state so far: reads by key, those that reached RocksDB, scans, and
    /// written rows.
    #[cfg(feature = "testing")]
    #[must_use]
    pub fn state_counts(&self) -> [u64; 4] {
        let counters = &self.core.state.current().counters;
        [&counters.reads, &counters.lookups, &counters.scans, &counters.rows].map(|it| it.get())
    }
}

/// Starts a member as [`Cluster::open`] does, and returns its parts.
pub(crate) async fn start_in_memory(
    net: &MemoryNet,
    config: &Config,
    member: &MemberFile,
    identity: &NodeIdentity,
    version: u32,
) -> Result<(Arc<Core>, Detours, MemoryTransport), OpenError> {
    let opened = open_folder(config, member, version).await?;
    let peers = opened.peers.clone();
    let key = identity.key().public_key();
    let transport = net.attach_with_key(member.node, peers, config.jobs.clone(), key);
    let detours = build_detours(config, identity, &opened, Arc::new(transport.clone()))?;
    let core = build_core(config, identity, opened, Arc::new(detours.clone())).await?;
    run_raft(&core, member).await?;
    transport.serve(detours.serve(Arc::new(Server { core: core.clone() })));
    spawn_jobs(&core, config, member, transport.local_address());
    Ok((core, detours, transport))
}
