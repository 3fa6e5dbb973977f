//! Decides whether a data folder creates, resumes or joins a cluster.
//!
//! The folder, the settings and the command line are compared before anything is created. A folder
//! is never emptied, only set aside.
//!
//! An empty folder is refused if the settings name a cluster or an `--invite-file` exists, unless
//! `--new` is given. Otherwise a node that lost its data would silently start a cluster of its own.

mod error;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use nexus_discovery::{Discovery, Hint as SearchTarget};
use nexus_domain::command::Room;
use nexus_domain::{chat, cluster};
use nexus_node_cli::out::Out;
use nexus_node_config::folder::{Lock, REBUILD_FOLDER};
use nexus_node_config::{ClusterBind, Config, Settings};
use nexus_node_format::time::file_timestamp;
use nexus_raft::identity::Fingerprint;
use nexus_raft::transport::quic::JoinError;
use nexus_raft::{Cluster, Folder as FolderState, InviteCode, OpenError, Start, Status};
use nexus_rt::{Clock, Jobs};
use serde_json::Value;
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::carried_messages::{carry_over, continues};
use super::carried_replicas::carry_replicas;
use super::expiry::is_temporary;
use super::{former_data, raft_config, running_mark, unfinished_join};
use crate::telemetry::QuietConnections;
pub(crate) use error::EntryError;
use error::open_error;

/// The time to search for the inviting node before printing troubleshooting advice.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(5);
/// The time after which a join that a person waits for fails, unless a member has answered.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(11);
/// The time after which such a join fails although a member has answered.
const ADMISSION_TIMEOUT: Duration = Duration::from_secs(30);
/// The delay after a failed attempt, unless a new address is found.
const RETRY_DELAY: Duration = Duration::from_secs(3);
/// The interval at which a join that has found nobody empties its mDNS cache. A cached record from
/// before the invite would suppress the inviter's answers.
const FRESH_SEARCH_INTERVAL: Duration = Duration::from_secs(10);
/// The interval between progress notes during a join.
const NOTE_INTERVAL: Duration = Duration::from_secs(30);
/// The time that a node rejoining its own cluster waits to learn whether it was removed.
const REFUSAL_WAIT: Duration = Duration::from_secs(5);
/// The same wait for a node that gets a code at every start, as from a service manager.
const REFUSAL_WAIT_SHORT: Duration = Duration::from_secs(2);
/// The same wait for a node that is probably removed: a temporary member, or one that its own state
/// does not list.
const REFUSAL_WAIT_TEMPORARY: Duration = Duration::from_secs(15);
/// The timeout for closing the databases of the cluster that a node leaves.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(30);
/// The poll interval during the waits for a refusal.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Returns this node's status if another member refuses it, as after a removal.
async fn refusal(cluster: &Cluster, limit: Duration) -> Option<Status> {
    let since = Instant::now();
    while since.elapsed() < limit {
        let status = cluster.status().await;
        let is_refused = status.refused.is_some() || has_conflict(&status);
        if is_refused || !status.stale {
            return is_refused.then_some(status);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    None
}

/// Returns whether this node's folder is outdated, or one side of a fork.
fn has_conflict(status: &Status) -> bool {
    let own = status.node;
    status.stale
        && status.conflicts.iter().any(|it| it.member == own || (it.is_fork && it.other == own))
}

/// Returns whether a code is from this node's cluster. A node that gets its code at every start may
/// have one of an authority that was replaced since.
fn is_own_code(cluster: &Cluster, code: &InviteCode) -> Result<bool, EntryError> {
    let known = cluster.read_local(|view| Ok((cluster::info(view)?, cluster::signers(view)?)));
    let (info, signers) = known.map_err(EntryError::Read)?;
    let former = signers.former.into_iter().map(|former| former.authority);
    let mut authorities = info.map(|info| info.authority).into_iter().chain(former);
    Ok(authorities.any(|authority| {
        Fingerprint::of_certificate(&authority.into()).is_ok_and(|own| own == code.authority())
    }))
}

/// The action to take with a folder.
#[derive(Debug, PartialEq, Eq)]
enum Plan {
    /// Create a cluster of one.
    Create,
    /// Resume as a member.
    Resume,
    /// Join with the code.
    Join,
    /// Resume if the code is from this cluster; otherwise join.
    ResumeOrJoin,
}

/// Compares the folder, the settings and the command line.
fn plan(state: &FolderState, config: &Config) -> Result<Plan, EntryError> {
    let path = || config.folder.path().to_owned();
    match state {
        FolderState::Empty => match (&config.join, &config.expected) {
            (Some(_), _) => Ok(Plan::Join),
            (None, Some(cluster)) if !config.new => {
                Err(EntryError::MissingData { path: path(), cluster: cluster.clone() })
            }
            (None, _) => match config.invite_files.iter().find(|file| file.exists()) {
                Some(file) if !config.new => {
                    Err(EntryError::InviteFileExists { path: path(), file: file.clone() })
                }
                Some(_) | None => Ok(Plan::Create),
            },
        },
        // The folder keeps the key and the code of a join that was begun.
        FolderState::Joining { .. } => {
            Ok(if config.join.is_some() { Plan::Join } else { Plan::Resume })
        }
        FolderState::Member { cluster, .. } => match (&config.join, &config.expected) {
            (Some(_), _) => Ok(Plan::ResumeOrJoin),
            (None, Some(expected)) if expected != cluster => Err(EntryError::WrongCluster {
                path: path(),
                found: cluster.clone(),
                expected: expected.clone(),
            }),
            (None, _) => Ok(Plan::Resume),
        },
    }
}

/// The opened cluster, and the lock on its folder.
#[derive(Debug)]
pub(super) struct Entered {
    pub(super) cluster: Cluster,
    pub(super) lock: Lock,
}

/// The dependencies for opening a cluster.
pub(super) struct Parts<'a> {
    pub(super) config: &'a Config,
    pub(super) discovery: &'a Discovery,
    pub(super) clock: &'a Arc<dyn Clock>,
    pub(super) jobs: &'a Jobs,
    /// Cancelled when a stop is requested.
    pub(super) stop: &'a CancellationToken,
}

/// Creates, resumes or joins the cluster, according to the plan.
pub(super) async fn enter(
    parts: &Parts<'_>,
    lock: Lock,
    out: &mut Out,
) -> Result<Entered, EntryError> {
    let config = parts.config;
    let path = config.folder.path();
    let address = config.cluster_bind.bind();
    let state = nexus_raft::inspect(path).map_err(|source| open_error(path, address, source))?;
    if let FolderState::Member { cluster, .. } = &state
        && !config.moved
        && running_mark::is_copy(path, &config.machine).map_err(EntryError::Mark)?
    {
        let code = if config.discard { config.join.as_ref() } else { None };
        let code = code.ok_or_else(|| EntryError::Copied { path: path.to_owned() })?;
        // The copy is never opened, and its queued messages are the original's to send.
        let (entered, _aside) = parts.leave_and_join(cluster, code, lock, out).await?;
        return Ok(entered);
    }
    match (plan(&state, config)?, &config.join) {
        (Plan::Create, _) if path.join(REBUILD_FOLDER).exists() => {
            Err(EntryError::UnfinishedRestore(path.to_owned()))
        }
        (Plan::Create, _) => {
            if config.new {
                Settings::change(&config.folder.settings(), &[("clusterId", Value::Null)])?;
            }
            let is_intended = config.new || !config.invite_files.is_empty();
            if !is_intended && config.seeds.iter().any(|given| given.field == "--seed") {
                out.warning(
                    "--seed was given without --join: this machine starts its own cluster, and \
                     does not contact that address. To join another cluster, stop the node and add \
                     --join CODE",
                );
            }
            Ok(Entered { cluster: parts.open(Start::Found).await?, lock })
        }
        (Plan::Join, Some(code)) => Ok(Entered { cluster: parts.join(code, out).await?, lock }),
        (Plan::ResumeOrJoin, Some(code)) => parts.resume_or_join(code, lock, out).await,
        (Plan::Resume | Plan::Join | Plan::ResumeOrJoin, _) => {
            Ok(Entered { cluster: parts.open(Start::Resume).await?, lock })
        }
    }
}

impl Parts<'_> {
    fn raft(&self) -> nexus_raft::Config {
        raft_config(self.config, self.clock, self.jobs)
    }

    async fn open(&self, start: Start) -> Result<Cluster, EntryError> {
        let path = self.config.folder.path();
        let address = self.config.cluster_bind.bind();
        Cluster::open(self.raft(), start).await.map_err(|source| open_error(path, address, source))
    }

    /// Joins with the code. That may never succeed, so it is given up when the node must stop.
    async fn join(&self, code: &InviteCode, out: &mut Out) -> Result<Cluster, EntryError> {
        let folder = self.config.folder.path();
        let (last_error, latest) = watch::channel(String::new());
        let mut joining = Box::pin(self.ask_to_join(code, &last_error, out));
        let timeout = tokio::select! {
            biased;
            joined = &mut joining => return joined,
            error = self.give_up(&latest) => Some(error),
            () = self.stop.cancelled() => None,
        };

        // A machine that has been admitted only has its own folder left to open.
        if matches!(nexus_raft::inspect(folder), Ok(FolderState::Member { .. })) {
            return joining.await;
        }
        drop(joining);
        if let Some(error) = timeout {
            return Err(error);
        }

        let was_undone = nexus_raft::abandon_join(folder).unwrap_or_else(|error| {
            tracing::warn!("the join could not be undone: {}", nexus_rt::error_chain(&error));
            false
        });
        Err(EntryError::Stopped { was_undone })
    }

    /// Returns the error for a person who has waited long enough. Other joins never time out.
    async fn give_up(&self, last_error: &watch::Receiver<String>) -> EntryError {
        if !self.config.is_attended {
            std::future::pending::<()>().await;
        }

        tokio::time::sleep(ANSWER_TIMEOUT).await;
        // Only a request that was never sent can be undone.
        if nexus_raft::abandon_join(self.config.folder.path()).unwrap_or(false) {
            let seeds = self.config.seeds.iter().map(|given| given.seed.to_string());
            return EntryError::NoAnswer { seeds: seeds.collect() };
        }

        tokio::time::sleep(ADMISSION_TIMEOUT.saturating_sub(ANSWER_TIMEOUT)).await;
        EntryError::NotAdmitted { why: last_error.borrow().clone() }
    }

    /// Searches for a member that knows the code, and retries until one admits this machine.
    async fn ask_to_join(
        &self,
        code: &InviteCode,
        last_error: &watch::Sender<String>,
        out: &mut Out,
    ) -> Result<Cluster, EntryError> {
        last_error.send_replace("no machine has answered".to_owned());
        let target = code.id().parse().map(SearchTarget::Invite).map_err(|error| {
            tracing::debug!(%error, "invite id cannot be searched for");
        });
        check_discovery(self.config)?;
        out.note("Searching for the cluster ...");
        let mut search = target.ok().map(|target| self.discovery.search(target));
        let since = Instant::now();
        let mut throttle = NoteThrottle::default();
        let mut refreshed = since;
        loop {
            let found = match &mut search {
                Some(search) => {
                    let limit = if throttle.is_silent() { SEARCH_TIMEOUT } else { RETRY_DELAY };
                    let first = search.next(limit).await;
                    if first.is_none() {
                        search.restart();
                    }
                    search.candidates()
                }
                None => Vec::new(),
            };
            let mut seeds: Vec<SocketAddr> = Vec::new();
            for address in found.into_iter().flat_map(|candidate| candidate.addresses) {
                if !seeds.contains(&address) {
                    seeds.push(address);
                }
            }
            if seeds.is_empty() && refreshed.elapsed() >= FRESH_SEARCH_INTERVAL {
                self.discovery.rebuild();
                refreshed = Instant::now();
            }
            if !seeds.is_empty() {
                let start = Start::Join { code: code.clone(), seeds: seeds.clone() };
                match Cluster::open(self.raft(), start).await {
                    Ok(cluster) => {
                        self.remember(&cluster)?;
                        return Ok(cluster);
                    }
                    Err(error) if self.is_transient(&error) => {
                        let why = nexus_rt::error_chain(&error);
                        tracing::info!("not joined yet: {why}");
                        last_error.send_replace(why);
                    }
                    Err(source @ OpenError::Transport(_)) => {
                        let path = self.config.folder.path();
                        let address = self.config.cluster_bind.bind();
                        return Err(open_error(path, address, source));
                    }
                    Err(source) => {
                        let left = nexus_raft::inspect(self.config.folder.path());
                        let was_undone = matches!(left, Ok(FolderState::Empty));
                        return Err(EntryError::Join { was_undone, source });
                    }
                }
            }
            let elapsed = since.elapsed();
            if throttle.is_due(elapsed) && (!self.config.is_attended || elapsed > ANSWER_TIMEOUT) {
                out.note(&self.search_progress(&seeds, elapsed));
            }
        }
    }

    /// Returns whether another attempt may succeed.
    fn is_transient(&self, error: &OpenError) -> bool {
        match error {
            // The seed belongs to another cluster, so the code or the address is wrong.
            OpenError::Unreachable(JoinError::WrongAuthority { .. }) => {
                self.config.seeds.is_empty()
            }
            OpenError::Unreachable(_) | OpenError::Later(_) => true,
            OpenError::Store(_)
            | OpenError::Identity(_)
            | OpenError::Authority(_)
            | OpenError::Invite(_)
            | OpenError::Transport(_)
            | OpenError::Refused(_)
            | OpenError::Folder { .. }
            | OpenError::Raft(_) => false,
        }
    }

    /// Describes the progress of the search, with troubleshooting advice.
    fn search_progress(&self, tried: &[SocketAddr], elapsed: Duration) -> String {
        let status = self.discovery.status();
        let seconds = elapsed.as_secs();
        let mut text = if !tried.is_empty() {
            let tried: Vec<String> = tried.iter().map(ToString::to_string).collect();
            format!(
                "No answer from {} after {seconds} s, still trying. Check that nexus is running \
                 there, and that the firewall allows incoming UDP on that port.",
                tried.join(", ")
            )
        } else if self.config.mdns {
            format!(
                "No machine on the LAN accepts this invite code after {seconds} s, still \
                 searching. If the code has expired, create a new one with `nexus invite`. If the \
                 LAN blocks multicast, press Ctrl-C and add the --seed ADDRESS:PORT that `nexus \
                 invite` printed."
            )
        } else {
            format!(
                "Cannot resolve any seed address after {seconds} s, still trying. Check the seeds, \
                 or use the address that `nexus invite` printed."
            )
        };
        let troubles = status.seed_errors.iter().chain(&status.problem);
        for trouble in troubles {
            text.push_str(&format!("\n  {trouble}"));
        }
        text
    }

    /// Saves the cluster's id in the settings, and that the LAN is open.
    fn remember(&self, cluster: &Cluster) -> Result<(), EntryError> {
        let mut changes = vec![("clusterId", Value::from(cluster.cluster_id()))];
        if self.config.cluster_bind == ClusterBind::Lan {
            changes.push(("lan", Value::from(true)));
        }
        Settings::change(&self.config.folder.settings(), &changes)?;
        Ok(())
    }

    /// Returns the user's join command, with `--discard` added.
    fn discard_command(&self, code: &InviteCode) -> String {
        let data = self.config.folder.path().display();
        let seeds = self.config.seeds.iter().filter(|seed| seed.field == "--seed");
        let mut flags: String = seeds.map(|seed| format!(" --seed {}", seed.seed)).collect();
        flags.push_str(if self.config.no_mdns { " --no-mdns" } else { "" });
        flags.push_str(if self.config.mine { " --mine" } else { "" });
        if self.config.is_attended {
            return format!("nexus join {} --data '{data}'{flags} --discard", code.encode());
        }
        format!("nexus up --data '{data}' --join {}{flags} --discard", code.encode())
    }

    /// Returns the time to wait for a refusal by another member.
    fn refusal_wait(&self, cluster: &Cluster) -> Duration {
        if is_temporary(cluster) != Some(false) {
            REFUSAL_WAIT_TEMPORARY
        } else if self.config.discard {
            REFUSAL_WAIT
        } else {
            REFUSAL_WAIT_SHORT
        }
    }

    /// Resumes the folder's cluster if the code is from it. Otherwise leaves that cluster, if no
    /// data is lost or the user passed `--discard`.
    async fn resume_or_join(
        &self,
        code: &InviteCode,
        lock: Lock,
        out: &mut Out,
    ) -> Result<Entered, EntryError> {
        // The old members are usually gone, or in the new cluster.
        let quiet = self.config.discard.then(QuietConnections::begin);
        let cluster = self.open(Start::Resume).await?;
        let counts = cluster.read_local(|view| {
            Ok((cluster::members(view)?.len(), chat::last_id(view, &Room::Global)?))
        });
        let (members, messages) = counts.map_err(EntryError::Read)?;
        // With others, the cluster may have replaced its authority while this machine was away.
        let refusal = if members > 1 || is_own_code(&cluster, code)? {
            refusal(&cluster, self.refusal_wait(&cluster)).await
        } else {
            None
        };
        let is_own = is_own_code(&cluster, code)?;
        let has_conflict = refusal.as_ref().is_some_and(has_conflict);
        // Only a person may give up a history, and a service passes its code at every start.
        let was_removed = refusal.is_some_and(|it| it.is_removed || (is_own && !has_conflict));
        if has_conflict && self.config.discard {
            out.note("This machine's data conflicts with the cluster's. Joining as a new machine.");
        } else if was_removed {
            out.note("This machine was removed from its cluster. Joining with the invite code.");
        } else if is_own {
            let advice = match self.config.discard {
                true => "No machine refuses this one, so the code may be meant for another.",
                false => "If it was removed, add --discard to join again.",
            };
            out.note(&format!(
                "This machine is already in that cluster, so the invite code is ignored. {advice}"
            ));
            self.remember(&cluster)?;
            return Ok(Entered { cluster, lock });
        }
        let is_lone = members <= 1 && (messages == 0 || self.config.is_attended);
        let id = cluster.cluster_id();
        cluster.shutdown().await;
        drop((cluster, quiet));
        let folder = &self.config.folder;
        if !is_lone && !self.config.discard && !was_removed {
            let why = if members > 1 {
                format!("this is one of the {members} machines of cluster {id}")
            } else {
                format!("cluster {id} has {messages} messages")
            };
            let command = self.discard_command(code);
            return Err(EntryError::AlreadyMember { path: folder.path().into(), why, command });
        }
        let (entered, aside) = self.leave_and_join(&id, code, lock, out).await?;
        carry_over(&entered.cluster, &id, &aside, folder.path(), out).await;
        Ok(entered)
    }

    /// Sets the data of the cluster `before` aside, and joins with the code. Also returns the
    /// folder with that data.
    async fn leave_and_join(
        &self,
        before: &str,
        code: &InviteCode,
        lock: Lock,
        out: &mut Out,
    ) -> Result<(Entered, PathBuf), EntryError> {
        let folder = &self.config.folder;
        check_discovery(self.config)?;
        // The new databases have the same paths, and a job may still hold the old ones.
        if !nexus_raft::wait_until_closed(folder.path(), CLOSE_TIMEOUT).await {
            let path = folder.path().to_owned();
            let text = "is still in use: try again".to_owned();
            return Err(open_error(
                folder.path(),
                self.config.cluster_bind.bind(),
                OpenError::Folder { path, text },
            ));
        }
        let stamp = file_timestamp(self.clock.wall_millis());
        let aside = folder.set_aside("join", &stamp)?;
        drop(lock);
        let lock = folder.lock(self.clock.wall_millis())?;
        unfinished_join::begin(folder, &aside)?;
        let settings = folder.settings();
        Settings::change(&settings, &[("clusterId", Value::Null), ("lan", Value::Null)])?;
        out.note(&format!("The old cluster's data is kept in {}.", aside.display()));
        match self.join(code, out).await {
            Ok(cluster) => {
                unfinished_join::finish(folder);
                if continues(&cluster, before).await {
                    former_data::export(&cluster, &aside, self.jobs, out).await;
                }
                carry_replicas(&cluster, &aside, folder.path(), out).await;
                Ok((Entered { cluster, lock }, aside))
            }
            Err(error) => {
                self.put_back(out);
                Err(error)
            }
        }
    }

    /// Restores the old folder after a failed join.
    fn put_back(&self, out: &mut Out) {
        match unfinished_join::undo(&self.config.folder) {
            Ok(true) => out.note("Restored the old cluster's data."),
            Ok(false) => {}
            Err(error) => out.warning(&format!(
                "cannot restore the old cluster's data ({}): move it back manually",
                nexus_rt::error_chain(&error)
            )),
        }
    }
}

/// Checks that multicast DNS or a seed is available to find a member.
fn check_discovery(config: &Config) -> Result<(), EntryError> {
    if config.mdns || !config.seeds.is_empty() {
        return Ok(());
    }
    let off = if config.no_mdns { "--no-mdns" } else { "\"mdns\": false in settings.json" };
    Err(EntryError::NoDiscovery { off })
}

/// Throttles the progress notes of a join.
#[derive(Debug, Default)]
struct NoteThrottle {
    last: Option<Duration>,
}

impl NoteThrottle {
    fn is_silent(&self) -> bool {
        self.last.is_none()
    }

    /// Returns whether a note is due after searching for `elapsed`, and records it if so.
    fn is_due(&mut self, elapsed: Duration) -> bool {
        let due = self.last.is_none_or(|last| elapsed.saturating_sub(last) >= NOTE_INTERVAL);
        if due {
            self.last = Some(elapsed);
        }
        due
    }
}

#[cfg(test)]
mod tests;
