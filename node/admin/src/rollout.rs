//! `nexus upgrade --all`: one person's machines install the binary of one of them.
//!
//! A machine follows only those that it has adopted with `--mine`, which may run any command there
//! anyway. It asks whenever one of them has a newer version, so a machine that slept needs nothing
//! special. The asked machine lets one follow at a time, which keeps the quorum. A machine that has
//! followed passes the version on, in case the first one sleeps by then.

use std::collections::BTreeMap;
use std::process::Stdio;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use nexus_contract::ApiError;
use nexus_contract::upgrade::{Rollout, RolloutMachine, RolloutStep};
use nexus_domain::NodeId;
use nexus_node_coding::Agents;
use nexus_node_config::VERSION;
use nexus_node_core::{Context, peer};
use nexus_node_format::versions::is_newer;
use nexus_raft::{MemberState, MemberStatus};
use nexus_rt::{CancellationToken, JsonFile, boxed, lock};
use serde::{Deserialize, Serialize};
use tokio::process::Command;
use tokio::time::{Instant, sleep, timeout};

use crate::upgrade::{UpgradeRequest, system};

/// The interval for looking for a newer version, and for asking again while another machine has its
/// turn.
const POLL_INTERVAL: Duration = Duration::from_secs(3);
/// The timeout of a request to another machine.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// The time for which a machine that has not asked may still do so.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(20);
/// The time after which a silent machine counts as offline. The command has usually just restarted
/// this node, which then has to find the others again.
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// The longest turn: a download, the wait for other machines, and a restart.
const TURN_TIMEOUT: Duration = Duration::from_secs(5 * 60);
/// The delay before a failed upgrade is tried again, unless the command is repeated.
const RETRY_DELAY: Duration = Duration::from_secs(10 * 60);
/// The last release whose machines do not follow.
const LAST_VERSION_WITHOUT_ROLLOUTS: &str = "0.28.0";
/// The maximum number of characters of another machine's error.
const ERROR_CHARS_MAX: usize = 1_000;

/// The latest upgrade that this machine has started or followed.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Record {
    /// Tells it from a repetition of the command.
    id: u64,
    version: String,
    /// True once this machine has run that version. A later downgrade is then its owner's choice.
    has_arrived: bool,
}

/// The answer to a machine that wants to follow.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Turn {
    /// No upgrade is under way for the machine.
    None,
    /// Another machine is upgrading.
    Wait,
    /// The machine may upgrade now.
    Go { id: u64 },
}

/// The other machines' progress since this node's start.
#[derive(Debug, Default)]
struct Followers {
    /// The time at which the command was run.
    started: Option<Instant>,
    /// The machine that is upgrading, and since when.
    turn: Option<(NodeId, Instant)>,
    last_asked: BTreeMap<NodeId, Instant>,
    failures: BTreeMap<NodeId, String>,
}

/// Starts, serves and follows upgrades.
#[derive(Debug)]
pub struct Rollouts {
    context: Context,
    agents: Arc<Agents>,
    file: JsonFile<Record>,
    followers: Mutex<Followers>,
}

impl Rollouts {
    /// Creates the service of a node.
    pub fn new(context: &Context, agents: &Arc<Agents>) -> Arc<Self> {
        Arc::new(Self {
            context: context.clone(),
            agents: Arc::clone(agents),
            file: JsonFile::new(context.data.join("local/rollout.json")),
            followers: Mutex::default(),
        })
    }

    /// Lets the owner's other machines install this node's binary.
    ///
    /// # Errors
    /// If the file cannot be written, or the local state cannot be read.
    #[boxed]
    pub async fn start(&self) -> Result<Rollout, ApiError> {
        let id = u64::from_le_bytes(nexus_rt::unique_bytes());
        let record = Record { id, version: VERSION.to_owned(), has_arrived: true };
        self.file.save(&record).map_err(ApiError::internal)?;
        {
            let mut followers = lock(&self.followers);
            followers.started = Some(Instant::now());
            followers.failures.clear();
        }
        self.view().await
    }

    /// Returns the progress of each other machine.
    ///
    /// # Errors
    /// If the local state cannot be read.
    #[boxed]
    pub async fn view(&self) -> Result<Rollout, ApiError> {
        let own = self.agents.own_machines.trusted()?;
        let mut members = self.context.cluster.status().await.members;
        members.retain(|member| member.id != self.context.cluster.node());

        let followers = lock(&self.followers);
        let machines = members.into_iter().map(|member| RolloutMachine {
            step: followers.step_of(&member, own.contains(&member.id)),
            name: member.name,
            version: member.version,
        });
        Ok(Rollout { version: VERSION.to_owned(), machines: machines.collect() })
    }

    /// Answers a machine that runs on `theirs`, and has no use for the upgrade `skipped`.
    pub(crate) async fn turn(&self, from: NodeId, theirs: &str, skipped: Option<u64>) -> Turn {
        let is_own = self.agents.own_machines.trusted().is_ok_and(|own| own.contains(&from));
        let record = self.file.load().filter(|it| it.version == VERSION && Some(it.id) != skipped);
        let (true, Some(Record { id, .. })) = (is_own, record) else { return Turn::None };
        if theirs != system() {
            self.record_failure(from, &format!("it runs on {theirs}, and not on {}", system()));
            return Turn::None;
        }

        let members = self.context.cluster.status().await.members;
        let is_back = |node| members.iter().any(|it| it.id == node && has_arrived(it));
        let mut followers = lock(&self.followers);
        followers.last_asked.insert(from, Instant::now());
        if let Some((node, since)) = followers.turn
            && node != from
            && since.elapsed() < TURN_TIMEOUT
            && !is_back(node)
        {
            return Turn::Wait;
        }
        followers.turn = Some((from, Instant::now()));
        followers.failures.remove(&from);
        Turn::Go { id }
    }

    /// Ends the turn of a machine that cannot upgrade.
    pub(crate) fn record_failure(&self, from: NodeId, why: &str) {
        let mut followers = lock(&self.followers);
        followers.turn.take_if(|(node, _)| *node == from);
        followers.failures.insert(from, why.chars().take(ERROR_CHARS_MAX).collect());
    }

    /// Follows the owner's other machines until the node stops.
    #[boxed]
    pub async fn follow(self: Arc<Self>, stopping: CancellationToken) {
        let mut declined = None;
        if let Some(record) = self.file.load() {
            if record.version == VERSION && !record.has_arrived {
                self.file.save(&Record { has_arrived: true, ..record }).ok();
            } else if record.version != VERSION && record.has_arrived {
                declined = Some(record.id);
            }
        }

        let follow = async {
            let mut failed: Option<(u64, Instant)> = None;
            loop {
                sleep(POLL_INTERVAL).await;
                let recent = failed.filter(|(_, at)| at.elapsed() < RETRY_DELAY);
                let skipped = recent.map(|(id, _)| id).or(declined);
                let Some((source, id)) = self.ask_for_turn(skipped).await else { continue };
                if let Err(why) = self.upgrade(&source, id).await {
                    tracing::warn!("cannot follow the upgrade of {}: {why}", source.name);
                    failed = Some((id, Instant::now()));
                    let report = UpgradeRequest::Failed { why };
                    let cluster = &self.context.cluster;
                    peer::request(cluster, source.id, &report, REQUEST_TIMEOUT).await.ok();
                }
            }
        };
        stopping.run_until_cancelled(follow).await;
    }

    /// Returns the machine whose binary this one may install now, and the id of its upgrade.
    async fn ask_for_turn(&self, skipped: Option<u64>) -> Option<(MemberStatus, u64)> {
        let cluster = &self.context.cluster;
        let mut sources = cluster.local_status().members;
        sources.retain(|it| is_newer(&it.version, VERSION));
        if sources.is_empty() {
            return None;
        }
        let own = self.agents.own_machines.trusted().ok()?;
        sources.retain(|it| own.contains(&it.id));

        // All followers ask in the same order, so that one machine hands out the turns.
        let request = UpgradeRequest::Follow { system: system(), skipped };
        for source in sources {
            let answer = peer::request(cluster, source.id, &request, REQUEST_TIMEOUT).await;
            match answer.ok().and_then(|bytes| serde_json::from_slice(&bytes).ok()) {
                Some(Turn::Go { id }) => return Some((source, id)),
                Some(Turn::Wait) => return None,
                Some(Turn::None) | None => {}
            }
        }
        None
    }

    /// Runs `nexus upgrade`, which restarts this node if it succeeds.
    async fn upgrade(&self, source: &MemberStatus, id: u64) -> Result<(), String> {
        let record = Record { id, version: source.version.clone(), has_arrived: false };
        self.file.save(&record).map_err(|error| error.to_string())?;
        tracing::info!("installing nexus {} from {}", source.version, source.name);

        let program = nexus_rt::platform::installed_executable().map_err(|it| it.to_string())?;
        let mut command = Command::new(program);
        command.args(["upgrade", "--yes", &format!("--from={}", source.name), "--data"]);
        command.arg(&*self.context.data).env_remove("NEXUS_ENDPOINT").stdin(Stdio::null());
        let ended = timeout(TURN_TIMEOUT, command.output()).await;
        let output = ended.map_err(|it| it.to_string())?.map_err(|it| it.to_string())?;
        if output.status.success() {
            return Ok(());
        }
        let text = String::from_utf8_lossy(&output.stderr);
        Err(text.rsplit("error: ").next().unwrap_or_default().trim().to_owned())
    }
}

impl Followers {
    fn step_of(&self, member: &MemberStatus, is_own: bool) -> RolloutStep {
        let is_within = |at: Instant, limit| at.elapsed() < limit;
        if self.turn.is_some_and(|(node, at)| node == member.id && is_within(at, TURN_TIMEOUT)) {
            return if has_arrived(member) { RolloutStep::Current } else { RolloutStep::Upgrading };
        }
        if !is_newer(VERSION, &member.version) {
            return RolloutStep::Current;
        }
        if let Some(why) = self.failures.get(&member.id) {
            return RolloutStep::Failed { why: why.clone() };
        }

        let heard = self.last_asked.get(&member.id).copied().max(self.started);
        let is_up = member.state == MemberState::Up;
        let patience = if is_up { SILENCE_TIMEOUT } else { RECONNECT_TIMEOUT };
        if !is_own || !is_newer(&member.version, LAST_VERSION_WITHOUT_ROLLOUTS) {
            RolloutStep::Manual
        } else if heard.is_some_and(|at| is_within(at, patience)) {
            RolloutStep::Upgrading
        } else if is_up {
            RolloutStep::Manual
        } else {
            RolloutStep::Offline
        }
    }
}

/// Returns whether a machine is online with this node's version, or a newer one.
fn has_arrived(member: &MemberStatus) -> bool {
    member.state == MemberState::Up && !is_newer(VERSION, &member.version)
}
