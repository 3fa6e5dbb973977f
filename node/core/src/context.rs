//! Reads and writes on behalf of a caller.
//!
//! A write goes to the log under the caller's request id, and returns once it is committed. A read
//! is linearizable, or is marked as stale.

mod queueing;
mod sealing;

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use nexus_contract::browsers::PERSON;
use nexus_contract::{ApiError, CallerId as _, ErrorCode, ReadMarks};
use nexus_domain::command::{Confirmation, ConversationCommand};
use nexus_domain::conversations::caller_row;
use nexus_domain::tokens::{Scope, Visible};
use nexus_domain::{Actor, Command, Fault, Read, Rejection, Reply, requests};
use nexus_node_config::{Config, LocalTrust};
use nexus_node_format::time;
use nexus_raft::{Cluster, Committed, Fresh, ProposeError, Request, View};
use nexus_rt::{Backoff, Clock, Jobs, boxed};
use serde_json::{Map, Value};
use tokio::time::Instant;

use crate::agent_tokens::LocalTokens;
use crate::caller::{Caller, CallerState};
use crate::errors::{self, WriteError};
use crate::keyring::Keyring;
use crate::outbox::{Actions, Outbox};
use crate::presence::Presence;
use crate::problems;
use crate::read_revisions::ReadRevisions;
use crate::recent_callers::RecentCallers;

/// The node's handles that every handler needs, with reads and writes on behalf of a caller.
/// Clones share the same state.
#[derive(Debug, Clone)]
pub struct Context {
    /// The replicated log and its state.
    pub cluster: Cluster,
    /// The node's clock.
    pub clock: Arc<dyn Clock>,
    /// Runs work that outlives a call.
    pub jobs: Jobs,
    /// The data folder.
    pub data: Arc<Path>,
    /// The status of this machine's agents.
    pub presence: Arc<Presence>,
    /// The messages that are queued until there is a quorum.
    pub outbox: Outbox,
    /// The changes to tasks that are queued until there is a quorum.
    pub actions: Actions,
    /// Recent writes and processes of each caller.
    pub recent: Arc<RecentCallers>,
    /// The revisions that each caller last read.
    pub revisions: ReadRevisions,
    /// The tokens of this node's runs, and the state of its listeners for agent tokens.
    pub tokens: Arc<LocalTokens>,
    /// Minutes of silence in a meeting before a draft's approvers are reminded; 0 for never.
    pub reminder_minutes: u32,
    /// The policy for loopback calls with which the node was started.
    pub local_trust: LocalTrust,
    /// True if this machine often sleeps or leaves.
    pub is_portable: bool,
    /// True once this node has applied its own start, so that its estimate of the tick is usable.
    pub(crate) has_started: Arc<AtomicBool>,
    keyring: Arc<Keyring>,
}

/// One tool call, with its caller and request id.
#[derive(Debug, Clone)]
pub struct Call<'a> {
    /// The tool's name.
    pub tool: &'static str,
    /// The caller, as far as it is known.
    pub caller: CallerState,
    /// The caller's request id.
    pub request_id: Option<&'a str>,
    /// Allows the call to proceed without the id if the caller has reached the request id limit.
    pub id_is_optional: bool,
    /// The maximum size of the result, if it is for a model.
    pub bytes_max: Option<usize>,
    /// The cluster tick after which the write must not take effect.
    pub last_tick: u64,
    /// The scope of the agent token with which the call was made, if any.
    pub scope: Option<&'a Scope>,
    /// Set if a change to a task may wait in the outbox. That needs a request id.
    pub may_queue: bool,
    /// Set if the caller is an instance that is a peer.
    pub is_from_instance_peer: bool,
    /// Set if the caller confirms its messages by itself.
    pub confirmation: Option<Confirmation>,
    /// Set if the caller may have given up its previous `read` in silence.
    pub follows_lost_read: bool,
    /// Set if the call neither uses nor changes the revisions that its caller last read.
    pub is_untracked: bool,
    /// The subagent of the caller that makes the call.
    pub subagent: Option<&'a str>,
}

impl Call<'_> {
    /// Creates a call without a request id.
    pub fn new(tool: &'static str, caller: CallerState) -> Self {
        Self {
            tool,
            caller,
            request_id: None,
            id_is_optional: false,
            bytes_max: None,
            last_tick: u64::MAX,
            scope: None,
            may_queue: false,
            is_from_instance_peer: false,
            confirmation: None,
            follows_lost_read: false,
            is_untracked: false,
            subagent: None,
        }
    }

    /// Returns the candidate limits for reading `count` messages, largest first. A model may get
    /// fewer, so that the result fits.
    pub fn take_limits(&self, count: u32) -> impl Iterator<Item = u32> + use<> {
        let least = if self.bytes_max.is_some() { 1 } else { count };
        (least..=count).rev()
    }

    /// Returns a state whose lists have only the tasks, rooms, meetings and votes that the caller
    /// sees.
    pub fn visible<'s>(&'s self, state: &'s dyn Read) -> Visible<'s> {
        Visible::new(state, self.scope)
    }

    /// Returns the caller, if it is known.
    pub fn known_caller(&self) -> Option<&Caller> {
        match &self.caller {
            CallerState::Known(caller) => Some(caller),
            CallerState::LostSession(_) | CallerState::Anonymous => None,
        }
    }

    /// Returns the caller, or an error if it is not known.
    ///
    /// # Errors
    /// `unidentified` if the call names no caller.
    pub fn require_caller(&self) -> Result<&Caller, ApiError> {
        let text = match &self.caller {
            CallerState::Known(caller) => return Ok(caller),
            CallerState::LostSession(_) => SESSION_LOST.to_owned(),
            CallerState::Anonymous => format!(
                "{} needs to know who calls: give an instanceId in the call's body. The id names \
                 the author of each change, and tracks which messages you have read",
                self.tool
            ),
        };
        Err(ApiError::new(ErrorCode::Unidentified, text))
    }
}

/// The error for a caller that recently had a conversation. Treating it as its instance would use
/// the wrong read cursor and sender.
const SESSION_LOST: &str = "This call carries no agent session, although this client had one in \
                            the last 30 minutes. Its hook did not report the call in time: call \
                            again";

/// The maximum number of attempts to move a caller's home back to this node. [`REHOME_TIMEOUT`]
/// usually ends them first, unless the rejections come quickly.
const REHOME_ATTEMPTS_MAX: u32 = 32;
/// The timeout for those attempts: half the write timeout, which leaves time for the last one.
const REHOME_TIMEOUT: Duration = Duration::from_secs(5);
/// The first delay between attempts: about two log entries, so another node's call can finish.
const REHOME_DELAY: Duration = Duration::from_millis(10);
/// The longest delay between attempts, enough for about a dozen calls on other nodes.
const REHOME_DELAY_MAX: Duration = Duration::from_millis(300);

/// The time to wait for an unknown conversation to be registered: a few log entries.
const REGISTRATION_TIMEOUT: Duration = Duration::from_millis(300);
/// The poll interval during that wait.
const REGISTRATION_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The output of a tool, as a JSON object.
pub type ToolOutput = Map<String, Value>;
/// The result of a handler.
pub type ToolResult = Result<ToolOutput, ApiError>;

impl Context {
    /// Creates the context of a node.
    pub fn new(cluster: Cluster, clock: Arc<dyn Clock>, jobs: Jobs, config: &Config) -> Self {
        let data = config.folder.path();
        let keyring = Arc::new(Keyring::load(data));
        cluster.set_keyring(Arc::<Keyring>::clone(&keyring));
        Self {
            presence: Arc::new(Presence::open(cluster.clone(), Arc::clone(&clock), data)),
            outbox: Outbox::open(data, jobs.clone(), config.outbox),
            actions: Actions::open(data, jobs.clone()),
            recent: Arc::default(),
            revisions: ReadRevisions::open(data, jobs.clone()),
            tokens: Arc::new(LocalTokens::open(data)),
            data: data.into(),
            reminder_minutes: config.stance_reminder_minutes,
            local_trust: config.local_trust,
            is_portable: config.portable,
            has_started: Arc::default(),
            keyring,
            cluster,
            clock,
            jobs,
        }
    }

    /// Returns this machine's secret keys.
    pub fn keyring(&self) -> &Arc<Keyring> {
        &self.keyring
    }

    /// Writes a command of the caller's to the log, after registering the caller here if necessary.
    ///
    /// # Errors
    /// If the log refuses the command, or no quorum answers.
    #[boxed]
    pub async fn propose(
        &self,
        call: &Call<'_>,
        command: Command,
    ) -> Result<Committed, WriteError> {
        if call.may_queue && self.outbox.is_on() {
            return Box::pin(self.propose_or_queue(call, command)).await;
        }
        self.propose_now(call, command).await
    }

    async fn propose_now(
        &self,
        call: &Call<'_>,
        command: Command,
    ) -> Result<Committed, WriteError> {
        let id = call.request_id.map(str::to_owned);
        let mut outcome = self.try_propose(call, id, &command).await?;
        let no_ids_left = |error: &ProposeError| {
            matches!(error, ProposeError::Rejected(Rejection::TooManyRequests { .. }))
        };
        if call.id_is_optional && outcome.as_ref().is_err_and(no_ids_left) {
            outcome = self.try_propose(call, None, &command).await?;
        }
        outcome.map_err(|error| WriteError::new(call.tool, error))
    }

    /// Like [`Self::propose`], but with the given request id, and returns the log's own error.
    ///
    /// # Errors
    /// If the caller is unknown or cannot be registered.
    #[boxed]
    pub async fn try_propose(
        &self,
        call: &Call<'_>,
        id: Option<String>,
        command: &Command,
    ) -> Result<Result<Committed, ProposeError>, ApiError> {
        let caller = call.require_caller()?;
        self.ensure_registered(call, caller).await?;
        match sealing::Plain::of(command) {
            Some(plain) => Box::pin(self.propose_sealed(call, &caller.id, id, plain)).await,
            None => self.propose_as_given(call, id, command).await,
        }
    }

    /// Proposes a command of a registered caller, which has no plain direct message.
    async fn propose_as_given(
        &self,
        call: &Call<'_>,
        id: Option<String>,
        command: &Command,
    ) -> Result<Result<Committed, ProposeError>, ApiError> {
        let caller = call.require_caller()?;
        let propose = || {
            let actor = Actor::Caller(caller.id.clone());
            let request = Request { actor, id: id.clone(), command: command.clone() };
            // This future has several KiB, which every caller up the stack would copy.
            Box::pin(self.cluster.propose_until(request, call.last_tick))
        };
        let mut outcome = propose().await;

        // A `NotHere` rejection means that the caller's home moved to another node after the check,
        // and nothing was written: move it back and retry. A caller that uses several nodes at once
        // moves with each call. So the nodes back off, and the command is proposed together with
        // the registration, which leaves little time for another move.
        let since = Instant::now();
        let mut pause = Backoff::new(REHOME_DELAY, REHOME_DELAY_MAX);
        for _ in 0..REHOME_ATTEMPTS_MAX {
            if !is_homed_elsewhere(&outcome) || since.elapsed() >= REHOME_TIMEOUT {
                break;
            }
            tokio::time::sleep(pause.next()).await;
            let registration = Box::pin(self.register(call, caller));
            let (registered, proposed) = tokio::join!(registration, propose());
            outcome = proposed;
            // A failed registration matters only if the command was rejected too.
            if is_homed_elsewhere(&outcome) {
                registered?;
            }
        }

        // Remember the index, so that a later stale read can say that it lacks this write.
        if let Ok(committed) = &outcome {
            self.recent.note_write(&caller.id, committed.index);
        }
        Ok(outcome)
    }

    /// Waits briefly for a conversation to be registered. Its hook returns before the log has it,
    /// so a message may be addressed to it that early.
    #[boxed]
    pub async fn wait_for_registration(&self, id: &str) {
        let is_known = || self.cluster.read_local(|view| Ok(caller_row(view, id)?.is_some()));
        let arrival = async {
            while matches!(is_known(), Ok(false)) {
                tokio::time::sleep(REGISTRATION_POLL_INTERVAL).await;
            }
        };
        // After a timeout, the state machine reports the unknown recipient.
        tokio::time::timeout(REGISTRATION_TIMEOUT, arrival).await.ok();
    }

    /// Registers the caller, unless the local state has this node as its home, with the same
    /// process.
    ///
    /// # Errors
    /// If the log refuses the command, or no quorum answers.
    #[boxed]
    pub async fn ensure_registered(
        &self,
        call: &Call<'_>,
        caller: &Caller,
    ) -> Result<(), ApiError> {
        let known = self
            .cluster
            .read_local(|view| caller_row(view, &caller.id))
            .map_err(errors::read_failed)?;
        let is_here = known.is_some_and(|known| {
            let same_process = caller.incarnation.is_none_or(|it| it == known.incarnation);
            known.home == self.cluster.node() && same_process
        });
        if is_here { Ok(()) } else { Box::pin(self.register(call, caller)).await }
    }

    /// Registers the caller on this node.
    ///
    /// # Errors
    /// If the log refuses the command, or no quorum answers.
    #[boxed]
    pub async fn register(&self, call: &Call<'_>, caller: &Caller) -> Result<(), ApiError> {
        let incarnation = caller.incarnation.unwrap_or(0);
        let command = Command::Conversation(ConversationCommand::Register {
            client: caller.client,
            cwd: if caller.cwd.is_empty() {
                self.presence.pending_cwd(&caller.id)
            } else if nexus_domain::people::is_person(&caller.id) {
                String::new()
            } else {
                caller.cwd.clone()
            },
            incarnation,
        });

        let actor = Actor::Caller(caller.id.clone());
        let outcome = self.cluster.propose(Request { actor, id: None, command }).await;
        let committed = outcome
            .map_err(|error| errors::registration_failed(call.tool, call.request_id, error))?;
        self.name_person(caller, &committed.reply).await;
        Ok(())
    }

    /// Gives a newly registered person their own name, unless it is taken.
    pub(crate) async fn name_person(&self, caller: &Caller, registered: &Reply) {
        let Some(own) = caller.id.caller_kind().person() else { return };
        let Reply::Registered { name, .. } = registered else { return };
        // Any other name was set explicitly.
        if !name.starts_with(PERSON.trim_end_matches(':')) {
            return;
        }
        let name = Some(own.to_owned());
        let profile = ConversationCommand::SetProfile { name, note: None, title: None };
        let command = Command::Conversation(profile);
        let actor = Actor::Caller(caller.id.clone());
        if let Err(error) = self.cluster.propose(Request { actor, id: None, command }).await {
            tracing::debug!(%error, "a person keeps the name that they were given");
        }
    }

    /// Returns whether the log has already answered this request id. A retried read then returns
    /// the same messages, although they are no longer unread.
    ///
    /// # Errors
    /// If the local state cannot be read.
    pub fn is_repeated(
        &self,
        view: &View<'_>,
        call: &Call<'_>,
        caller: &Caller,
    ) -> Result<bool, Fault> {
        let Some(id) = call.request_id else { return Ok(false) };
        let actor = Actor::Caller(caller.id.clone());
        let id = nexus_raft::request_id(id);
        requests::is_answered(view, &actor, self.cluster.node(), &id)
    }

    /// Returns which of `commands` a retried call proposed the first time. The number of messages
    /// to take depends on the state, and a retry must propose the same command.
    ///
    /// # Errors
    /// If the local state cannot be read.
    pub fn first_command(
        &self,
        view: &View<'_>,
        call: &Call<'_>,
        caller: &Caller,
        commands: impl Iterator<Item = Command>,
    ) -> Result<Option<Command>, Fault> {
        let Some(id) = call.request_id else { return Ok(None) };
        let actor = Actor::Caller(caller.id.clone());
        let id = nexus_raft::request_id(id);
        requests::answered_command(view, &actor, self.cluster.node(), &id, commands)
    }

    /// Runs a query on the state: linearizable if a quorum answers, otherwise marked as stale.
    ///
    /// # Errors
    /// If the local state cannot be read.
    pub async fn read<T: Send>(
        &self,
        query: impl FnOnce(&View<'_>) -> Result<T, Fault> + Send,
    ) -> Result<Fresh<T>, ApiError> {
        self.cluster.read(query).await.map_err(errors::read_failed)
    }

    /// Runs a query on a state that includes a write, so that callers see their own writes. If this
    /// node does not apply the write in time, the query runs on its current state.
    ///
    /// # Errors
    /// If the local state cannot be read.
    pub async fn read_after_write<T: Send>(
        &self,
        call: &Call<'_>,
        committed: &Committed,
        query: impl FnOnce(&View<'_>) -> Result<T, Fault> + Send,
    ) -> Result<AfterWrite<T>, ApiError> {
        let complete =
            |value| AfterWrite { value, includes_write: true, marks: ReadMarks::default() };
        if committed.applied_here {
            return self.cluster.read_local(query).map(complete).map_err(errors::read_failed);
        }

        let fresh = self.read(query).await?;
        if fresh.applied >= committed.index {
            return Ok(complete(fresh.value));
        }
        let mut marks = self.marks(call, &fresh);
        // The result reflects the write; only the rest of it is stale.
        marks.missing_your_write = None;
        marks.applied_here = Some(false);
        Ok(AfterWrite { value: fresh.value, includes_write: false, marks })
    }

    /// Proposes `command`, if any, then runs `query` on a state that includes it.
    ///
    /// # Errors
    /// Any error of the write or of the query.
    pub async fn write_and_read<T: serde::Serialize + Send>(
        &self,
        call: &Call<'_>,
        command: Option<Command>,
        query: impl FnOnce(&View<'_>, &Reply) -> Result<Result<T, ApiError>, Fault> + Send,
    ) -> ToolResult {
        let Some(command) = command else {
            let fresh = self.read(|view| query(view, &Reply::Done)).await?;
            return self.marks(call, &fresh).stamp(&fresh.value?);
        };

        let committed = self.propose(call, command).await.map_err(errors::explain_missing)?;
        let query_with_reply = |view: &View<'_>| query(view, &committed.reply);
        let after = self.read_after_write(call, &committed, query_with_reply).await?;
        if !after.includes_write {
            let text = "the change was made, but this machine is too far behind to show it: check \
                        again later";
            return Err(errors::done_but_not_visible(text, call.request_id));
        }
        after.marks.stamp(&after.value?)
    }

    /// Returns the staleness marks for a read.
    pub fn marks<T>(&self, call: &Call<'_>, fresh: &Fresh<T>) -> ReadMarks {
        let Some(stale) = &fresh.stale else { return ReadMarks::default() };
        let as_of = as_of(&self.cluster, stale.as_of);
        let own = call.known_caller().and_then(|caller| self.recent.last_write(&caller.id));
        let missing = own.is_some_and(|index| fresh.applied < index);
        ReadMarks {
            stale: Some(true),
            as_of: Some(as_of),
            catching_up: problems::catching_up(&self.cluster),
            missing_your_write: missing.then_some(true),
            ..ReadMarks::default()
        }
    }
}

/// Returns whether a write was refused because the caller's home is another node.
pub(crate) fn is_homed_elsewhere(outcome: &Result<Committed, ProposeError>) -> bool {
    matches!(outcome, Err(ProposeError::Rejected(Rejection::NotHere { .. })))
}

/// The result of [`Context::read_after_write`].
#[derive(Debug)]
pub struct AfterWrite<T> {
    /// The query's result.
    pub value: T,
    /// Set if the state that was read includes the write.
    pub includes_write: bool,
    /// The staleness of the value.
    pub marks: ReadMarks,
}

/// Returns the marks for a write: whether this node has applied it yet.
pub fn write_marks(committed: &Committed) -> ReadMarks {
    ReadMarks { applied_here: (!committed.applied_here).then_some(false), ..ReadMarks::default() }
}

/// Formats the time up to which a stale read is complete, or the reason why that is unknown.
pub fn as_of(cluster: &Cluster, known: Option<u64>) -> String {
    let last = || cluster.read_local(|view| nexus_domain::clock::clock(view)).ok();
    let last_entry = known.is_none().then(last).flatten().map(|clock| clock.at);
    time::as_of(known, last_entry)
}

/// Appends a note about the call's arguments to the result's `note`.
pub fn with_note(mut result: Map<String, Value>, note: Option<String>) -> Map<String, Value> {
    if let Some(note) = note {
        let own = result.get("note").and_then(Value::as_str);
        let note = own.map_or(note.clone(), |own| format!("{own} {note}"));
        result.insert("note".to_owned(), note.into());
    }
    result
}
