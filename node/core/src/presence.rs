//! Presence: the status of this machine's conversations, and its reporting to the log.
//!
//! Hooks and tool calls show that a conversation is active. A hook may take only milliseconds, so
//! nothing here waits for the log (decision 57): reports are queued, and [`Presence::run`] writes
//! at most one entry a second, skipping reports that change nothing. A conversation is offline
//! after 30 minutes of silence, by a clock that keeps running while the machine sleeps. The mapping
//! of tool uses to conversations stays on this node.
//!
//! # Rationale (decision 57)
//!
//! A busy machine has several hook events a second, and idle agents must not keep every disk awake.
//! The price is that `peers` may be a second behind, a crash loses at most that second, and other
//! machines may miss a very short turn.

mod bindings;
mod file;
mod liveness;
mod marks;
mod open_reads;
mod previews;
mod queue;
mod sessions;
mod write;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard};

use bindings::Bindings;
use file::{PresenceFile, SavedReport, SavedState};
use liveness::Liveness;
pub use marks::Marks;
use marks::MeetingMarksQueue;
use nexus_adapter::process;
use nexus_contract::hook::Process;
use nexus_domain::command::{Client, Status};
use nexus_domain::conversations::{self, CallerRow, caller_row, is_awaited};
use nexus_domain::{mail, ownership, tokens};
use nexus_raft::{Cluster, View};
use nexus_rt::Clock;
pub use open_reads::OpenReads;
pub use previews::Position;
use previews::Previews;
pub use queue::Activity;
use queue::{PendingReport, Queue};
use sessions::{PastMappings, Sessions};
use tokio::sync::Notify;

/// The maximum number of tracked client processes. An evicted one returns with its next prompt.
const PROCESSES_MAX: usize = 4_096;
/// The start of the ids of tool uses and processes that agent tokens report. Tokens have their own
/// share of each table, so that they cannot evict the entries of this machine's agents.
pub(crate) const TOKEN_ID_PREFIX: &str = "token.";

/// The status of this node's conversations.
#[derive(Debug)]
pub struct Presence {
    cluster: Cluster,
    clock: Arc<dyn Clock>,
    file: PresenceFile,
    inner: Mutex<Inner>,
    /// Signals that reports were added.
    reports_added: Notify,
    /// Signals a report that is written without a pause, such as that of a new conversation.
    write_now: Notify,
    /// Signals unsaved changes.
    unsaved: Notify,
    /// Signals a binding, a mapping, a preview or an open read, which is saved without a pause.
    save_now: Notify,
}

#[derive(Debug, Default)]
struct Inner {
    queue: Queue,
    meeting_marks: MeetingMarksQueue,
    liveness: Liveness,
    bindings: Bindings,
    token_bindings: Bindings,
    /// The current conversation of each client process.
    processes: BTreeMap<String, String>,
    sessions: Sessions,
    past: PastMappings,
    previews: Previews,
    open_reads: OpenReads,
    /// True if calls are not reported as activity. Only tests set it.
    ignores_calls: bool,
}

impl Inner {
    /// Queues a report that may end a turn. `awaited` is [`Presence::awaited_status`].
    fn add_status(&mut self, id: &str, report: PendingReport, awaited: Option<Status>) {
        match awaited {
            Some(logged) => self.queue.add_awaited(id, report, logged),
            None => self.queue.add(id, report),
        }
    }

    fn continue_session(&mut self, session: &str, earlier: &str, now: u64) {
        self.past.record(&self.sessions, earlier, now);
        self.sessions.continue_session(session, earlier);
    }

    /// Returns the table for the id of a tool use or instance.
    fn bindings_of(&mut self, id: &str) -> &mut Bindings {
        if is_from_token(id) { &mut self.token_bindings } else { &mut self.bindings }
    }

    /// Evicts a process of the same origin as a new one, if that origin has used up its share.
    fn make_room_for(&mut self, process: &str) {
        if self.processes.len() < PROCESSES_MAX || self.processes.contains_key(process) {
            return;
        }
        let is_token = is_from_token(process);
        let same: Vec<&String> =
            self.processes.keys().filter(|it| is_from_token(it) == is_token).collect();
        if same.len() >= PROCESSES_MAX
            && let Some(first) = same.first().copied().cloned()
        {
            self.processes.remove(&first);
        }
    }
}

/// Returns whether the id of a tool use, process or instance comes from an agent token.
fn is_from_token(id: &str) -> bool {
    id.starts_with(TOKEN_ID_PREFIX) || tokens::token_of(id).is_some()
}

/// An event of a conversation that a hook reported.
#[derive(Debug)]
pub struct HookEvent {
    /// The conversation.
    pub id: String,
    /// Its client.
    pub client: Client,
    /// Its working directory; empty if unknown.
    pub cwd: String,
    /// The title that its client shows; empty if unknown.
    pub title: String,
    /// The activity that the event implies.
    pub activity: Activity,
    /// Set if the client starts or resumes the conversation.
    pub starts_run: bool,
}

impl Presence {
    /// Loads the state that was saved in the data folder.
    pub fn open(cluster: Cluster, clock: Arc<dyn Clock>, data: &Path) -> Self {
        let file = PresenceFile::at(data);
        let saved = file.read();
        let mut inner = Inner {
            bindings: Bindings::restore(saved.bindings),
            token_bindings: Bindings::restore(saved.token_bindings),
            processes: saved.processes,
            sessions: Sessions::restore(saved.sessions),
            past: saved.past,
            previews: saved.previews,
            open_reads: saved.open_reads,
            ..Inner::default()
        };
        for (id, pending) in saved.waiting.into_iter().map(SavedReport::into_pending) {
            inner.queue.add(&id, pending);
        }
        let presence = Self {
            cluster,
            clock,
            file,
            inner: Mutex::new(inner),
            reports_added: Notify::new(),
            write_now: Notify::new(),
            unsaved: Notify::new(),
            save_now: Notify::new(),
        };
        presence.reports_added.notify_one();
        presence
    }

    /// Records an event of a conversation.
    pub fn record_event(&self, event: HookEvent) {
        let HookEvent { id, client, cwd, title, activity, starts_run } = event;
        let now = self.clock.boot_millis();

        // Read the state before taking the lock. An error is ignored; other readers report it.
        let query =
            |view: &View<'_>| Ok((mail::unconfirmed(view, &id)?, caller_row(view, &id)?.is_some()));
        let (unconfirmed, is_known) = self.cluster.read_local(query).unwrap_or((None, true));
        let awaited = self.awaited_status(&id);

        let mut inner = self.lock();
        inner.liveness.touch(&id, now);
        if starts_run {
            inner.liveness.start_run(&id, u64::from_le_bytes(nexus_rt::unique_bytes()));
        }
        // An end event does not confirm delivery: the messages may have caused the end.
        let confirmed = unconfirmed.filter(|handed| {
            activity != Activity::Ended && inner.liveness.confirms_delivery(&id, handed.incarnation)
        });
        let arrived = confirmed.map_or(0, |handed| handed.upto);
        if activity == Activity::Ended {
            inner.liveness.forget(&id);
        }

        let report = PendingReport {
            // The conversation of an agent token is registered before its hook is answered. Without
            // `client`, a late report cannot take it back from the node to which it has moved.
            client: tokens::token_of(&id).is_none().then_some(client),
            cwd,
            title,
            arrived,
            // An unregistered conversation has no earlier process.
            is_resumed: starts_run && is_known,
            ..PendingReport::new(activity)
        };
        inner.add_status(&id, report, awaited);
        drop(inner);

        if !is_known {
            self.write_now.notify_one();
        }
        self.reports_added.notify_one();
        self.unsaved.notify_one();
    }

    /// Records a status that does not come from a hook. An ended conversation is not revived as
    /// idle when its waiter exits.
    pub fn record_status(&self, id: &str, status: Status) {
        let now = self.clock.boot_millis();
        let awaited = self.awaited_status(id);
        let mut inner = self.lock();
        if status == Status::Idle && !inner.liveness.is_watched(id) {
            return;
        }
        inner.liveness.touch(id, now);
        inner.add_status(id, PendingReport::new(Activity::Status(status)), awaited);
        drop(inner);
        self.reports_added.notify_one();
    }

    /// Returns a conversation's status in the state, if the end of its turn is awaited.
    fn awaited_status(&self, id: &str) -> Option<Status> {
        let query =
            |view: &View<'_>| if is_awaited(view, id)? { caller_row(view, id) } else { Ok(None) };
        self.cluster.read_local(query).ok().flatten().map(|row| row.status)
    }

    /// Records that a conversation's client exited without an end event.
    pub fn record_gone(&self, id: &str) {
        let row = self.cluster.read_local(|view| caller_row(view, id)).ok().flatten();
        self.lock().liveness.forget(id);
        if let Some(row) = row {
            self.report_silent(&row);
        }
    }

    /// Records the end of a conversation that no hook has reported.
    pub fn record_end(&self, id: &str) {
        let awaited = self.awaited_status(id);
        let mut inner = self.lock();
        inner.liveness.forget(id);
        inner.add_status(id, PendingReport::new(Activity::Ended), awaited);
        drop(inner);
        self.reports_added.notify_one();
        self.unsaved.notify_one();
    }

    /// Stops watching a conversation, without a report, until its next event.
    pub fn stop_watching(&self, id: &str) {
        self.lock().liveness.forget(id);
    }

    /// Keeps a watched caller online, although it is silent.
    pub fn keep_online(&self, id: &str) {
        let now = self.clock.boot_millis();
        self.lock().liveness.touch_if_watched(id, now);
    }

    /// Reports a conversation as offline, unless it was active since. If it moved to another node,
    /// that node decides.
    fn report_silent(&self, row: &CallerRow) {
        if row.home != self.cluster.node() || row.status == Status::Offline {
            return;
        }
        let activity = Activity::Silent { since: row.last_active_tick };
        self.lock().queue.add(&row.id, PendingReport::new(activity));
        self.reports_added.notify_one();
    }

    /// Records whether a conversation has a waiter, which keeps it online.
    pub fn record_wait(&self, id: &str, has_waiter: bool) {
        let now = self.clock.boot_millis();
        self.lock().liveness.note_wait(id, has_waiter, now);
    }

    /// Returns whether a conversation has a waiter.
    pub fn has_waiter(&self, id: &str) -> bool {
        self.lock().liveness.has_waiter(id)
    }

    /// Records whether a user is at the terminal of a conversation.
    pub(crate) fn record_attendance(&self, id: &str, is_attended: bool) {
        let now = self.clock.boot_millis();
        self.lock().liveness.note_attendance(id, is_attended, now);
    }

    /// Returns whether a user is at the terminal of a conversation, if a hook has reported that.
    pub fn is_attended(&self, id: &str) -> Option<bool> {
        self.lock().liveness.is_attended(id)
    }

    /// Keeps the current call of a conversation out of the log, because it has only waited.
    pub fn skip_activity_report(&self, id: &str) {
        let now = self.clock.boot_millis();
        self.lock().liveness.skip_report(id, now);
    }

    /// Records how far messages have been announced to a conversation.
    pub fn record_announced(&self, id: &str, marks: Marks) {
        let Marks { mail, notices, meetings, .. } = marks;
        let report = PendingReport {
            announced: mail,
            noticed: notices,
            ..PendingReport::new(Activity::Announced)
        };
        let mut inner = self.lock();
        inner.queue.add(id, report);
        inner.meeting_marks.add(id, meetings);
        drop(inner);
        self.reports_added.notify_one();
        self.unsaved.notify_one();
    }

    /// Returns the newest message that was returned without a quorum, for a reader and source.
    pub fn previewed(&self, key: &str) -> Option<Position> {
        self.lock().previews.get(key)
    }

    /// Records that messages up to a position were returned without moving the cursor.
    pub fn record_preview(&self, key: &str, newest: Position) {
        self.lock().previews.record(key, newest);
        self.unsaved.notify_one();
        self.save_now.notify_one();
    }

    /// Returns the request id of an open read that a call must use; see [`OpenReads`].
    pub fn open_read(&self, key: &str, own_id: Option<&str>) -> Option<String> {
        self.lock().open_reads.id_for(key, own_id)
    }

    /// Changes the open reads, and saves them in the background.
    pub fn change_open_reads(&self, change: impl FnOnce(&mut OpenReads)) {
        change(&mut self.lock().open_reads);
        self.unsaved.notify_one();
        self.save_now.notify_one();
    }

    /// Records the current conversation of a client process, and returns the previous one.
    pub fn note_process(&self, process: &str, id: &str) -> Option<String> {
        let mut inner = self.lock();
        if inner.processes.get(process).is_some_and(|known| known == id) {
            return None;
        }
        inner.make_room_for(process);
        let before = inner.processes.insert(process.to_owned(), id.to_owned());
        drop(inner);
        self.unsaved.notify_one();
        before
    }

    /// Returns the current conversation of a client process, if a hook reported it.
    pub fn conversation_of_process(&self, process: &str) -> Option<String> {
        self.lock().processes.get(process).cloned()
    }

    /// Returns the client process of each conversation, also from before this node's restart. Of
    /// several, it returns one that may still run.
    pub fn client_processes(&self) -> BTreeMap<String, Process> {
        let reported = self.lock().processes.clone();
        let mut by_conversation = BTreeMap::new();
        for (text, id) in reported {
            let Ok(client) = text.parse::<Process>() else { continue };
            if !by_conversation.contains_key(&id) || process::is_running(&client) != Some(false) {
                by_conversation.insert(id, client);
            }
        }
        by_conversation
    }

    /// Returns whether a client process of a conversation is known to run.
    pub fn has_running_client(&self, id: &str) -> bool {
        let inner = self.lock();
        let own = inner.processes.iter().filter(|(_, conversation)| *conversation == id);
        let clients: Vec<Process> = own.filter_map(|(text, _)| text.parse().ok()).collect();
        drop(inner);
        clients.iter().any(|client| process::is_running(client) == Some(true))
    }

    /// Notes that a tool has run.
    pub(crate) fn finish_use(&self, tool_use: &str, process: Option<&str>) {
        let now = self.clock.boot_millis();
        self.lock().bindings_of(tool_use).finish(tool_use, process, now);
    }

    /// Binds a tool use of a client process to a conversation.
    pub fn bind(&self, tool_use: &str, process: Option<&str>, id: &str) {
        let now = self.clock.boot_millis();
        self.lock().bindings_of(tool_use).bind(tool_use, process, id, now);
        self.unsaved.notify_one();
        self.save_now.notify_one();
    }

    /// Returns the conversation that a tool use belongs to.
    pub fn conversation_of(&self, tool_use: &str, process: Option<&str>) -> Option<String> {
        let now = self.clock.boot_millis();
        self.lock().bindings_of(tool_use).conversation_of(tool_use, process, now).map(str::to_owned)
    }

    /// Returns the id of a conversation's current run, if a hook reported its start.
    pub fn run_id(&self, id: &str) -> Option<u64> {
        self.lock().liveness.run_id(id)
    }

    /// Returns the working directory that a hook reported for a conversation that is not registered
    /// yet; empty if there is none.
    pub(crate) fn pending_cwd(&self, id: &str) -> String {
        self.lock().queue.cwd(id).to_owned()
    }

    /// Returns the id, working directory and status of each running agent whose latest hook event
    /// is not in the log yet.
    pub fn unreported(&self) -> Vec<(String, String, Status)> {
        let pending = self.lock().queue.pending();
        let running = pending.into_iter().filter(|(_, _, it)| it.registration(false).is_some());
        let status = |activity: Activity| {
            if let Activity::Status(status) = activity { status } else { Status::Working }
        };
        running.map(|(id, _, report)| (id, report.cwd, status(report.activity))).collect()
    }

    /// Returns whether a hook event of a conversation confirms the messages that a process read.
    pub fn confirms_delivery(&self, id: &str, incarnation: u64) -> bool {
        self.lock().liveness.confirms_delivery(id, incarnation)
    }

    /// Records that an instance made a call from a conversation.
    pub(crate) fn note_identified(&self, instance: &str) {
        let now = self.clock.boot_millis();
        self.lock().bindings_of(instance).note_identified(instance, now);
        self.unsaved.notify_one();
    }

    /// Returns whether an instance had a conversation within the last 30 minutes.
    pub(crate) fn was_identified(&self, instance: &str) -> bool {
        let now = self.clock.boot_millis();
        self.lock().bindings_of(instance).was_identified(instance, now)
    }

    /// Returns whether a conversation or instance is watched: it has been active, and has not
    /// ended.
    pub fn is_watched(&self, id: &str) -> bool {
        self.lock().liveness.is_watched(id)
    }

    /// Records a call of a conversation or instance, and which process made it. `was_watched` says
    /// whether the caller was watched when the call arrived.
    pub fn record_call(&self, id: &str, incarnation: u64, was_watched: bool) {
        let now = self.clock.boot_millis();
        let mut inner = self.lock();
        if !inner.liveness.touch_if_watched(id, now) {
            drop(inner);
            // A call that was running when the conversation ended does not revive it.
            if was_watched || !self.is_home_here(id) {
                return;
            }
            inner = self.lock();
            inner.liveness.touch(id, now);
        }

        inner.liveness.note_call(id, incarnation);
        // A write updates the caller's activity in the state; a read does not.
        if !inner.ignores_calls && inner.liveness.should_report_call(id, now) {
            inner.queue.add(id, PendingReport::new(Activity::Seen));
            drop(inner);
            self.reports_added.notify_one();
        }
    }

    /// Stops writing the activity of callers, which changes the state once a minute.
    #[cfg(feature = "testing")]
    pub fn ignore_calls(&self) {
        self.lock().ignores_calls = true;
    }

    /// Records that the latest result did not reach a conversation or instance. As for a new
    /// process, unconfirmed messages are then delivered again.
    pub fn record_undelivered(&self, id: &str) {
        let now = self.clock.boot_millis();
        let mut inner = self.lock();
        inner.liveness.watch(id, now);
        inner.liveness.note_loss(id, u64::from_le_bytes(nexus_rt::unique_bytes()));
    }

    /// Returns a number that changes whenever a result does not reach a caller; 0 at first.
    pub(crate) fn last_loss(&self, id: &str) -> u64 {
        self.lock().liveness.last_loss(id)
    }

    /// Returns the id under which an instance is stored. Other readers report an error.
    pub(crate) fn stored_instance(&self, id: &str) -> Option<String> {
        let stored = self.cluster.read_local(|view| conversations::stored_instance(view, id));
        stored.ok().flatten().or_else(|| self.separate_instance(id))
    }

    /// Returns this machine's own id for an instance whose id is another owner's. Colleagues may
    /// have the same login name, or run the same script.
    pub fn separate_instance(&self, id: &str) -> Option<String> {
        if tokens::token_of(id).is_some() || self.is_home_here(id) {
            return None;
        }
        let node = self.cluster.node();
        let separate = format!("{id}-n{node}");
        // The instance keeps that id, with its messages, after the other owner's has ended.
        let is_separate = self.is_home_here(&separate) || {
            let owner = self.cluster.read_local(|view| ownership::other_owner(view, node, id));
            owner.is_ok_and(|owner| owner.is_some())
        };
        is_separate.then_some(separate)
    }

    /// Returns whether the local state has this node as the home of a conversation or instance.
    fn is_home_here(&self, id: &str) -> bool {
        let row = self.cluster.read_local(|view| caller_row(view, id)).ok().flatten();
        row.is_some_and(|row| row.home == self.cluster.node())
    }

    /// Reports conversations that have been silent for too long as offline.
    fn expire_silent(&self) {
        let now = self.clock.boot_millis();
        let silent = self.lock().liveness.silent(now);
        for id in silent {
            let row = self.cluster.read_local(|view| caller_row(view, &id)).ok().flatten();
            let mut inner = self.lock();
            // The conversation may have been active since the scan.
            if !inner.liveness.is_silent(&id, now) {
                continue;
            }
            inner.liveness.forget(&id);
            drop(inner);
            if let Some(row) = row {
                self.report_silent(&row);
            }
        }
    }

    fn saved_state(inner: &Inner) -> SavedState {
        let pending = inner.queue.pending();
        let waiting = pending.iter().filter_map(|(id, _, report)| SavedReport::new(id, report));
        let bindings = inner.bindings.to_saved(file::BINDINGS_SAVED_MAX);
        SavedState {
            waiting: waiting.collect(),
            bindings,
            token_bindings: inner.token_bindings.to_saved(file::BINDINGS_SAVED_MAX),
            processes: inner.processes.clone(),
            sessions: inner.sessions.to_saved(),
            past: inner.past.clone(),
            previews: inner.previews.clone(),
            open_reads: inner.open_reads.clone(),
        }
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        // Nothing panics while holding the lock, so the data is consistent.
        nexus_rt::lock(&self.inner)
    }
}

#[cfg(test)]
mod tests;
