//! The cluster and its machines, as `GET /api/cluster` and `GET /api/digest` show them.

use std::sync::LazyLock;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::Body;
use crate::board::Wait;
use crate::marks::CatchingUp;
use crate::schema;

/// A member's role in Raft.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// The member votes.
    Voter,
    /// The member replicates the log and does not vote.
    Learner,
}

/// The state of a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum MemberState {
    /// The member answers.
    Up,
    /// The member has announced a sleep.
    Asleep,
    /// The member does not answer.
    Down,
    /// The member was admitted, but has not caught up yet.
    Joining,
}

/// A member of the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MemberView {
    /// Its node id, never reused.
    pub id: u64,
    /// Its name, unique among members.
    pub name: String,
    /// Its role.
    pub role: Role,
    /// Its state, as the leader sees it.
    pub state: MemberState,
    /// The member's addresses, as `host:port`.
    pub addresses: Vec<String>,
    /// The version of its binary; empty if not known yet.
    pub version: String,
    /// The member's lag in log entries; null if unknown.
    pub lag: Option<u64>,
    /// The time at which the cluster noticed that the member is offline or asleep, or else at which
    /// the current leader noticed its state; null if unknown.
    pub since: Option<String>,
    /// The lead of its machine's clock over the leader's, in milliseconds; null if unknown.
    #[serde(default)]
    pub clock_ahead_millis: Option<i64>,
    /// True if it was invited as a learner, so that it never gets a vote.
    #[serde(default)]
    pub never_votes: bool,
    /// True if it joined with a reusable invite, and so is removed when it stays offline.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub temporary: bool,
    /// The name of the person who owns it, if it has an owner.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    /// The forecast for this machine going offline now. Absent if the machine is offline, no leader
    /// has confirmed the forecast, or the answering machine is catching up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub if_offline: Option<IfOffline>,
    /// Its link with the leader. Absent for the leader, and once it counts as offline.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub link: Option<LinkView>,
    /// Its agents and tasks. Absent if it has none, and is no worker.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub work: Option<WorkView>,
}

/// The agents and tasks on a machine.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct WorkView {
    /// True if it starts agents for tasks.
    pub is_worker: bool,
    /// The ids of the tasks for which it has started an agent.
    pub tasks: Vec<String>,
    /// The names of the agents that are online there.
    pub agents: Vec<String>,
}

impl MemberView {
    /// Returns whether it has stopped answering, but does not count as offline yet.
    #[must_use]
    pub fn is_silent(&self) -> bool {
        self.link.is_some_and(|link| link.is_silent)
    }

    /// Returns the seconds until it counts as offline, if it has stopped answering.
    #[must_use]
    pub fn offline_in_seconds(&self) -> Option<u64> {
        Some(self.link?.offline_in_millis?.div_ceil(1_000))
    }
}

/// The link between the leader and another member.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LinkView {
    /// The time that a heartbeat and its answer take, in microseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub round_trip_micros: Option<u64>,
    /// True if the member has stopped answering.
    pub is_silent: bool,
    /// The time until a silent member counts as offline, after which its tasks can move.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub offline_in_millis: Option<u64>,
}

/// A time in which the answering machine had no leader, and so could not write.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PauseView {
    /// Its end.
    pub ended_at: String,
    /// Its longest possible duration, in milliseconds.
    pub millis: u64,
    /// The name of the leader after it, unless that is the same as before.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub new_leader: Option<String>,
}

/// The cluster as the leader sees it. If no leader answers, it is this node's own view, marked as
/// `stale`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ClusterView {
    /// The cluster's id.
    pub cluster: String,
    /// The name of the node that answers.
    pub node: String,
    /// The name of the leader, if one is known.
    pub leader: Option<String>,
    /// The Raft term.
    pub term: u64,
    /// The last applied index of the log.
    pub applied: u64,
    /// The number of voters that a write needs.
    pub quorum: u32,
    /// The number of further voters that can fail before writes stop.
    pub tolerance: u32,
    /// The members, by id.
    pub members: Vec<MemberView>,
    /// The member that founded the cluster; `None` once it was removed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub founder: Option<String>,
    /// The members that hold the key that lets machines join.
    #[serde(default)]
    pub signers: Vec<String>,
    /// The members that have founded another cluster with their copy.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub moved_on: Vec<String>,
    /// True if another machine refuses the answering one as no member, which follows a removal.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub seems_removed: bool,
    /// The members whose nexus has older rules than another member's. Only one side can write.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub outdated: Vec<String>,
    /// True if the answering machine is upgraded, and waits for the conversion of the cluster.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_waiting: bool,
    /// The progress of the answering machine, while it lacks changes that the cluster has.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub catching_up: Option<CatchingUp>,
    /// True if it is this node's own view.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stale: Option<bool>,
    /// True if the view is stale only because the machines are electing a leader.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub electing: Option<bool>,
    /// True if new writes are stored on only one of several machines.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub single_copy: Option<bool>,
    /// The time at which a stale view was last known to be current, or a sentence that says why
    /// that is unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub as_of: Option<String>,
    /// The lead of the cluster's time over the answering machine's clock, in milliseconds. Cluster
    /// time never goes back, so it stays ahead after a clock was wrong.
    #[serde(default)]
    pub time_ahead_millis: u64,
    /// The members whose state differs, if any does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub differs: Option<DifferenceView>,
    /// The number of messages queued on the answering machine until there is a quorum.
    #[serde(default)]
    pub queued: u32,
    /// True if the answering machine's data folder is on a disk that is nearly full.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk_full: Option<bool>,
    /// The effects on the answering machine, while writes are blocked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outage: Option<OutageView>,
    /// The machine that keeps the only vote for a trip.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub away: Option<String>,
    /// The time before which only a person can end that trip.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub away_until: Option<String>,
    /// The machine that has the only vote whenever it is online, unless there are three voters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub always_on: Option<String>,
    /// The newest changes in the answering machine's data, while that conflicts with another's.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub newest_writes: Vec<String>,
    /// Those of the warnings that are about a member which is refused, is stuck or has other data.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub problems: Vec<String>,
    /// The machines that refuse each other, because they do not have the same data.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conflicts: Vec<ConflictView>,
    /// The latest pauses of writes since the answering node has started, newest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pauses: Vec<PauseView>,
    /// Warnings for the user, one sentence each.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// Two machines whose histories do not agree.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ConflictView {
    /// The machine whose data folder is outdated, or one side of a fork.
    pub machine: String,
    /// The machine that knows better, or the other side.
    pub other: String,
    /// True if each has writes that the other lacks.
    pub is_fork: bool,
    /// The side that has continued without the answering machine, if one has.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kept: Option<String>,
}

/// The effects of a lost quorum on one machine, as text for people.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutageView {
    /// The features that still work.
    pub works: Vec<String>,
    /// The work that resumes by itself.
    pub waits: Vec<String>,
    /// The actions that fail.
    pub fails: Vec<String>,
    /// The steps that end the outage, or prevent the next one.
    pub advice: Vec<String>,
}

/// A difference between states that must be equal, as found by the leader.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DifferenceView {
    /// The index at which digests were compared.
    pub index: u64,
    /// True if most of the compared members have the same state. The others then stop.
    pub majority: bool,
    /// The members whose state differs from that of most; all compared members if there is no
    /// majority.
    pub members: Vec<String>,
}

/// The digest of the state at an index.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DigestPoint {
    /// The applied index.
    pub index: u64,
    /// The digest of the user content, in hex.
    pub content: String,
    /// The digest of the metadata (clocks, request records and timers), in hex.
    #[serde(rename = "books")]
    pub bookkeeping: String,
}

/// The digest of the current state and at the last multiples of 64, so that two nodes can be
/// compared at an index that both have.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DigestView {
    /// The name of the node that answers.
    pub node: String,
    /// The digest at the last applied index.
    pub now: DigestPoint,
    /// The digests at earlier indexes, oldest first.
    pub kept: Vec<DigestPoint>,
}

/// What follows if a machine goes offline now.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct IfOffline {
    /// The outcome of an announced sleep or shutdown.
    pub sleeps: OfflineOutcome,
    /// The outcome of a crash, or the loss of its power or its network.
    pub vanishes: OfflineOutcome,
}

/// The outcome of one kind of absence.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct OfflineOutcome {
    /// True if the other machines can still write.
    pub writes_continue: bool,
    /// The tasks in progress on the machine.
    pub tasks: Vec<TaskOutcome>,
}

/// A task in progress, and what becomes of it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskOutcome {
    /// The task's id.
    pub id: String,
    /// Its fate.
    #[serde(flatten)]
    pub fate: TaskFate,
}

/// What becomes of a task whose machine goes offline.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "fate", rename_all = "snake_case", rename_all_fields = "camelCase")]
pub enum TaskFate {
    /// Another machine resumes it.
    Resumes {
        /// That machine's name.
        on: String,
    },
    /// No other machine can take it.
    Waits {
        /// The reason, as the task would then show it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        waiting_for: Option<Wait>,
    },
    /// It stays with its agent, because only the started tasks of repositories move.
    Stays,
    /// It cannot move, because writes are blocked.
    Blocked,
}

/// A request to rename the answering machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RenameRequest {
    /// The new name.
    pub name: String,
}

impl Body for RenameRequest {
    const EXAMPLE: &'static str = "{\"name\": \"desk\"}";

    fn schema() -> &'static Map<String, Value> {
        static SCHEMA: LazyLock<Map<String, Value>> = LazyLock::new(schema::input::<RenameRequest>);
        &SCHEMA
    }
}

/// A request to add the keys of a backup to those of the answering machine.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct KeysRequest {
    /// The secret keys, as the backup has them.
    pub keys: String,
}

impl std::fmt::Debug for KeysRequest {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.debug_struct("KeysRequest").finish_non_exhaustive()
    }
}

impl Body for KeysRequest {
    const EXAMPLE: &'static str = "{\"keys\": \"...\"}";

    fn schema() -> &'static Map<String, Value> {
        static SCHEMA: LazyLock<Map<String, Value>> = LazyLock::new(schema::input::<KeysRequest>);
        &SCHEMA
    }
}

/// A request to begin a trip.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TripRequest {
    /// The duration of the trip; by default, a day.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seconds: Option<u64>,
}

impl Body for TripRequest {
    const EXAMPLE: &'static str = "{\"seconds\": 86400}";

    fn schema() -> &'static Map<String, Value> {
        static SCHEMA: LazyLock<Map<String, Value>> = LazyLock::new(schema::input::<TripRequest>);
        &SCHEMA
    }
}
