//! Rebuilds a cluster from a backup, or from the folder of a machine that has lost the other
//! members (decision 85).
//!
//! The new folder is that of a node that has just installed a snapshot: the state, a snapshot of
//! it, and a log that begins after it. Its keys are new, so no node of the old cluster is mistaken
//! for a member. The file `member` is written last, as always.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

use nexus_domain::cluster;
use nexus_domain::membership::{self, NewCluster};
use nexus_domain::repos::{self, Repository};
use nexus_domain::{NodeId, Overlay, codec, digest};
use nexus_rt::{Jobs, boxed, error_chain};
use openraft::storage::{RaftLogStorage as _, RaftSnapshotBuilder as _};
use openraft::{EmptyNode, EntryPayload};

use crate::conversion;
use crate::conversion::migration::migrate;
use crate::identity::NodeIdentity;
use crate::jobs::conflicts;
use crate::machine::Rules;
use crate::machine::waiting::replay;
use crate::peers::freshness::saved_complete_time;
use crate::recovery::backup::BackupError;
use crate::recovery::unpack::unpack;
use crate::snapshot::Snapshots;
use crate::snapshot::build::copy_state;
use crate::start::former::{FORMER_FOLDER, MISSING_IDENTITY_EFFECT};
use crate::start::open::{Founding, MEMBER, MemberFile, OpenError, member_of, save_member};
use crate::store::StoreError;
use crate::store::database_guard::wait_until_closed;
use crate::store::folder::sync_folder;
use crate::store::local::Local;
use crate::store::log::LogStore;
use crate::store::rocks::cache;
use crate::store::state::{Generation, StateStore, first_generation};
use crate::types::{LogEntry, LogId, Membership, StoredMembership, Vote, log_id};

/// The subfolder of [`RebuildTarget::data`] into which a restore unpacks a backup's attachments.
pub const ATTACHMENTS_FOLDER: &str = "attachments";
/// The timeout for closing the databases.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// The folder and machine on which a cluster is rebuilt.
#[derive(Clone, Debug)]
pub struct RebuildTarget {
    /// An empty folder, which becomes that of the new cluster's only member.
    pub data: PathBuf,
    /// The member's name.
    pub name: String,
    /// Identifies its machine.
    pub host: String,
    /// The time, milliseconds since 1970.
    pub wall_millis: u64,
    /// The spawner for background jobs.
    pub jobs: Jobs,
}

/// A new cluster that continues with the state of an old one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rebuilt {
    /// The new cluster's id.
    pub cluster: String,
    /// The old cluster's id.
    pub before: String,
    /// The names of the old cluster's members.
    pub members: Vec<String>,
    /// The last entry that was taken over.
    pub index: u64,
    /// The time of that entry, in milliseconds since 1970.
    pub at_millis: u64,
    /// The repositories of the new cluster. Their objects are not part of the state.
    pub repositories: Vec<Repository>,
}

/// The data restored from a backup.
#[derive(Debug)]
pub struct Restored {
    /// The new cluster.
    pub cluster: Rebuilt,
    /// The first damage after the backup's state. Only intact attachments were unpacked.
    pub damage: Option<BackupError>,
}

/// The data recovered from a machine that has lost the other members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recovered {
    /// The new cluster.
    pub cluster: Rebuilt,
    /// True if this machine was the only voter, so that no acknowledged write can be missing.
    pub is_complete: bool,
    /// The time up to which this machine is known to have every write, if it was stopped cleanly.
    pub complete_until: Option<u64>,
    /// The entries that this machine did not know to be committed.
    pub unconfirmed: Vec<Unconfirmed>,
}

/// An entry that may or may not have been acknowledged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unconfirmed {
    /// The log index.
    pub index: u64,
    /// The time of the entry, in milliseconds since 1970.
    pub at_millis: u64,
    /// The kind of command, such as `mail.send`.
    pub kind: &'static str,
}

/// A summary of the cluster, read from a member's folder.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FolderSummary {
    /// The cluster's id.
    pub cluster: String,
    /// The name of this member.
    pub name: String,
    /// The names of all members.
    pub members: Vec<String>,
    /// The names of the voters.
    pub voters: Vec<String>,
    /// The time of the last entry, in milliseconds since 1970.
    pub at_millis: u64,
    /// The time up to which this machine is known to have every write, if it was stopped cleanly.
    pub complete_until: Option<u64>,
    /// True if another member has a newer or different history, which blocks this one's writes.
    pub has_conflict: bool,
}

impl FolderSummary {
    /// Returns whether this member is the only voter.
    #[must_use]
    pub fn is_sole_voter(&self) -> bool {
        self.voters == [self.name.as_str()]
    }

    /// Returns the names of the other members.
    #[must_use]
    pub fn others(&self) -> Vec<&str> {
        self.members.iter().map(String::as_str).filter(|name| *name != self.name).collect()
    }
}

/// A failure to rebuild a cluster.
#[derive(Debug, thiserror::Error)]
pub enum RebuildError {
    /// The backup cannot be used.
    #[error(transparent)]
    Backup(#[from] BackupError),
    /// A folder cannot be used.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// A database or file cannot be used.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The state or the new names are invalid for a new cluster.
    #[error("{0}")]
    Refused(String),
}

/// Inspects the folder of a member that is not running.
///
/// # Errors
/// Fails if the folder is not a member's, or cannot be read.
#[boxed]
pub async fn summarize_folder(data: &Path) -> Result<FolderSummary, RebuildError> {
    let found = summarize(data);
    // The same process may open the folder next.
    wait_until_closed(data, CLOSE_TIMEOUT).await;
    found
}

fn summarize(data: &Path) -> Result<FolderSummary, RebuildError> {
    let member = member_at(data)?;
    let log = LogStore::open(data, &cache())?;
    let state = StateStore::open(data, &cache())?;
    let generation = state.current();
    let unusable = |source| RebuildError::from(StoreError::io(data)(source));
    let fault = |fault| RebuildError::from(StoreError::damaged(generation.path(), fault));

    let voters = voters(&log, &generation).map_err(unusable)?;
    let members = cluster::members(&*generation).map_err(fault)?;
    let name = members.iter().find(|row| row.id == member.node).map(|row| row.name.clone());
    let voting = members.iter().filter(|row| voters.contains(&row.id));
    Ok(FolderSummary {
        cluster: member.cluster,
        name: name.unwrap_or(member.name),
        voters: voting.map(|row| row.name.clone()).collect(),
        at_millis: nexus_domain::clock::clock(&*generation).map_err(fault)?.at,
        complete_until: saved_complete_time(&Local::open(data)?),
        has_conflict: !conflicts::saved(&Local::open(data)?).is_empty(),
        members: members.into_iter().map(|row| row.name).collect(),
    })
}

/// Returns the voters. Raft uses the last membership in its log, committed or not, so an unfinished
/// change needs both the old and the new voters.
fn voters(log: &LogStore, state: &Generation) -> io::Result<BTreeSet<NodeId>> {
    let (applied, membership) = state.position()?;
    let mut voters = membership.membership().voter_ids().collect();
    let first = applied.map_or(0, |id| id.index.saturating_add(1));
    for index in first..=log.last().map_or(0, |id| id.index) {
        let payload = log.entry(index)?.map(|entry| entry.payload);
        if let Some(EntryPayload::Membership(membership)) = payload {
            voters = membership.voter_ids().collect();
        }
    }
    Ok(voters)
}

/// Returns the last entry beyond the state that a member stored while it was the only voter. Its
/// disk alone was the majority, so that entry is committed, even if a crash has lost the marker.
fn last_as_sole_voter(
    log: &LogStore,
    state: &Generation,
    node: NodeId,
) -> io::Result<Option<LogId>> {
    let (applied, membership) = state.position()?;
    let mut is_sole_voter = membership.membership().voter_ids().eq([node]);
    let mut last = None;
    let first = applied.map_or(0, |id| id.index.saturating_add(1));
    for index in first..=log.last().map_or(0, |id| id.index) {
        let Some(entry) = log.entry(index)? else { continue };
        if let EntryPayload::Membership(membership) = &entry.payload {
            is_sole_voter = membership.voter_ids().eq([node]);
        }
        if is_sole_voter {
            last = Some(entry.log_id);
        }
    }
    Ok(last)
}

/// Returns the folder's member file.
fn member_at(data: &Path) -> Result<MemberFile, RebuildError> {
    let nobody = || {
        RebuildError::Refused(format!(
            "{}: is not the data folder of a cluster member",
            data.display()
        ))
    };
    member_of(data)?.ok_or_else(nobody)
}

/// Moves a rebuilt cluster into a data folder, so that a node can start there. Only the last step
/// makes it a member's folder.
///
/// # Errors
/// Fails if disk I/O fails.
pub fn install_rebuilt(made: &Path, data: &Path) -> Result<(), RebuildError> {
    let unusable = |source| RebuildError::from(StoreError::io(made)(source));
    for entry in fs::read_dir(made).map_err(unusable)? {
        let name = entry.map_err(unusable)?.file_name();
        if name != MEMBER {
            fs::rename(made.join(&name), data.join(&name)).map_err(unusable)?;
        }
    }

    // All other files are durably in place before `member` is.
    sync_folder(data).map_err(unusable)?;
    fs::rename(made.join(MEMBER), data.join(MEMBER)).map_err(unusable)?;
    sync_folder(data).map_err(unusable)
}

/// Founds a cluster from a backup. `progress` receives the bytes read and the total.
///
/// # Errors
/// See [`RebuildError`]. The folder may be left partly written.
pub async fn restore(
    destination: &RebuildTarget,
    backup: &Path,
    progress: impl Fn(u64, u64) + Send + 'static,
) -> Result<Restored, RebuildError> {
    let path = backup.to_owned();
    let to = first_generation(&destination.data);
    let attachments = destination.data.join(ATTACHMENTS_FOLDER);
    let work = move || unpack(&path, &to, Some(&attachments), &progress);
    let unpacked = destination.jobs.blocking("unpack backup", work);
    let damage = unpacked.await.map_err(|error| RebuildError::Refused(error.to_string()))??;

    let state = open_migrated(&destination.data)?;
    Ok(Restored { cluster: rebuild(destination, state, "cluster.restore").await?, damage })
}

/// Founds a cluster from a member's folder, including its whole log. An unacknowledged entry may
/// take effect, but no acknowledged write is dropped. The old folder is not changed.
///
/// With `drop_unconfirmed`, entries that this member does not know to be committed are left out.
/// Those that it stored as the only voter are always kept.
///
/// # Errors
/// See [`RebuildError`]. The new folder may be left partly written.
#[boxed]
pub async fn recover(
    destination: &RebuildTarget,
    old: &Path,
    drop_unconfirmed: bool,
) -> Result<Recovered, RebuildError> {
    let unusable = |source| RebuildError::from(StoreError::io(old)(source));
    let member = member_at(old)?;
    let mut log = LogStore::open(old, &cache())?;
    let (certain, voters) = {
        let state = StateStore::open(old, &cache())?;
        let generation = state.current();
        copy_state(&generation, &first_generation(&destination.data)).map_err(unusable)?;
        let (applied, _membership) = generation.position().map_err(unusable)?;
        let alone = last_as_sole_voter(&log, &generation, member.node).map_err(unusable)?;
        (applied.max(alone), voters(&log, &generation).map_err(unusable)?)
    };

    // The log is replayed on the copy. Its tail may hold the newest acknowledged writes, because a
    // follower learns of a commit only with the leader's next message.
    let state = open_migrated(&destination.data)?;
    let committed = log.read_committed().await.map_err(unusable)?.max(certain);
    let last = if drop_unconfirmed { committed } else { log.last().max(committed) };
    let unconfirmed = apply_log(&mut log, &state, committed, last).await.map_err(unusable)?;
    drop(log);

    // The old members know only the old key, which is needed to tell them of the new cluster.
    match NodeIdentity::load(old) {
        Ok(identity) => {
            let former = destination.data.join(FORMER_FOLDER);
            fs::create_dir_all(&former).map_err(unusable)?;
            identity.save(&former).map_err(OpenError::from)?;
        }
        Err(error) => tracing::warn!("{MISSING_IDENTITY_EFFECT}: {}", error_chain(&error)),
    }

    Ok(Recovered {
        is_complete: voters == BTreeSet::from([member.node])
            && conflicts::saved(&Local::open(old)?).is_empty(),
        complete_until: saved_complete_time(&Local::open(old)?),
        cluster: rebuild(destination, state, "cluster.recover").await?,
        unconfirmed,
    })
}

/// Applies the log up to `last`, and returns the entries after `committed`.
async fn apply_log(
    log: &mut LogStore,
    state: &StateStore,
    committed: Option<LogId>,
    last: Option<LogId>,
) -> io::Result<Vec<Unconfirmed>> {
    let Some(last) = last else { return Ok(Vec::new()) };
    let mut unconfirmed = Vec::new();
    let note = |entry: &LogEntry| {
        if Some(entry.log_id) > committed {
            unconfirmed.extend(describe(entry));
        }
    };
    replay(log, &state.current(), last.index, Rules::Current, state.version(), note).await?;
    Ok(unconfirmed)
}

/// Opens the state in a folder that is being rebuilt, and migrates it if it is older.
fn open_migrated(data: &Path) -> Result<StateStore, StoreError> {
    let state = StateStore::open(data, &cache())?;
    let generation = state.current();
    let failed = |source| StoreError::migration(generation.path(), &source);
    migrate(&generation, state.version()).map_err(failed)?;
    Ok(state)
}

/// Describes an entry that carries a command.
fn describe(entry: &LogEntry) -> Option<Unconfirmed> {
    let EntryPayload::Normal(data) = &entry.payload else { return None };
    let index = entry.log_id.index;
    let entry = codec::decode_entry(index, &data.0).ok()?;
    Some(Unconfirmed { index, at_millis: entry.stamp.at, kind: entry.proposal.command.kind() })
}

/// Converts a state to a new cluster with one member, and writes that member's data folder.
pub(crate) async fn rebuild(
    destination: &RebuildTarget,
    state: StateStore,
    action: &str,
) -> Result<Rebuilt, RebuildError> {
    let data = &destination.data;
    let unusable = |source| RebuildError::from(StoreError::io(data)(source));
    let generation = state.current();
    let fault = |fault| RebuildError::from(StoreError::damaged(generation.path(), fault));
    let (applied, _members) = generation.position().map_err(unusable)?;
    let nothing = || RebuildError::Refused("there is no cluster state to rebuild from".to_owned());
    let applied = applied.ok_or_else(nothing)?;
    let before = cluster::info(&*generation).map_err(fault)?.ok_or_else(nothing)?;
    let members = cluster::members(&*generation).map_err(fault)?;
    let at_millis = nexus_domain::clock::clock(&*generation).map_err(fault)?.at;

    // Node ids are log indexes, so no id is reused across rebuilds.
    let node = NodeId(applied.index.saturating_add(1));
    let id = log_id(applied.leader_id.term.saturating_add(1), node, node.0);
    let founding = Founding::new(node, destination.wall_millis)?;
    let new = NewCluster {
        cluster: &founding.cluster,
        authority: founding.authority.certificate(),
        public_key: &founding.identity.key().public_key(),
        name: &destination.name,
        host: &destination.host,
        at: destination.wall_millis,
        action,
    };

    let mut overlay = Overlay::new(&*generation);
    conversion::finish(&mut overlay, applied.index).map_err(fault)?;
    let rebuilt = membership::rebuild(&mut overlay, node, &new).map_err(fault)?;
    rebuilt.map_err(|refusal| RebuildError::Refused(refusal.to_string()))?;
    digest::seal(&mut overlay, node.0).map_err(fault)?;
    let alone =
        Membership::new(vec![BTreeSet::from([node])], BTreeMap::from([(node, EmptyNode::new())]))
            .map_err(|error| unusable(io::Error::other(error)))?;
    let membership = StoredMembership::new(Some(id), alone);
    generation.write(overlay.into_changes(), id, &membership).map_err(unusable)?;
    let repositories = repos::all(&*generation).map_err(fault)?;
    drop(generation);

    begin_log(data, id).await?;
    keep_snapshot(state, id, &destination.jobs).await.map_err(unusable)?;
    founding.save(data)?;
    let member = MemberFile {
        node,
        cluster: founding.cluster.clone(),
        name: destination.name.clone(),
        authority: founding.authority.certificate().to_vec(),
        known: Vec::new(),
        founder: false,
        host: destination.host.clone(),
    };
    save_member(data, &member)?;

    let members = members.into_iter().map(|member| member.name).collect();
    let cluster = founding.cluster;
    let before = before.cluster;
    let index = applied.index;
    Ok(Rebuilt { cluster, before, members, index, at_millis, repositories })
}

/// Makes an empty log that begins after an entry.
async fn begin_log(data: &Path, after: LogId) -> Result<(), RebuildError> {
    let unusable = |source| StoreError::io(data)(source);
    let mut log = LogStore::open(data, &cache())?;
    let vote = Vote::new(after.leader_id.term, after.leader_id.node_id);
    log.purge(after).await.map_err(unusable)?;
    log.save_vote(&vote).await.map_err(unusable)?;
    log.flusher().all_on_disk().await.map_err(unusable)?;
    Ok(())
}

/// Builds the snapshot that covers everything before the new log.
async fn keep_snapshot(state: StateStore, id: LogId, jobs: &Jobs) -> io::Result<()> {
    let snapshots = Arc::new(Snapshots::open(&state, jobs.clone())?);
    let built = snapshots.checkpoint(state.current()).build_snapshot().await?;
    if built.meta.last_log_id != Some(id) {
        return Err(io::Error::other("the state snapshot could not be created"));
    }
    Ok(())
}
