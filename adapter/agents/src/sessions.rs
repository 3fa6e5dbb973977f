//! Lists, transcripts and searches of the agents' sessions.
//!
//! Everything here blocks on file reads. A session is found only by an id that is a file name in
//! its agent's folder. The agents' databases are not read.
//!
//! Sessions of other homes ([`Homes::others`]) can be read like any. They have no [`Origin`], which
//! everything needs that resumes a session, moves it, or opens its folder.

mod bookmarks;
mod cache;
mod describe;
mod ledger;
mod lines;
mod outline;
mod scan;
mod search;
mod segments;
mod threads;
mod timeline;
mod usage;
mod workspaces;

#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::SystemTime;

use nexus_contract::agents::{AgentKind, Session, SessionMessage, Transcript};
use nexus_contract::timeline::{Anchor, Timeline};
use nexus_vendors::Homes;
pub use nexus_vendors::sessions::Answer;
use nexus_vendors::sessions::files::{self, SessionFile};
use nexus_vendors::sessions::{Activity, OpenSession};

pub use bookmarks::{Bookmark, Labels, Unread};
use cache::{Cache, Scanned};
pub use describe::ACTIVE_WINDOW;
use describe::Describer;
use ledger::Ledgers;
use outline::TEXT_BYTES_MAX;
use scan::Depth;
pub use usage::RemotePeriods;
use workspaces::Workspaces;

/// Maximum number of messages in a page.
const PAGE_MESSAGES_MAX: usize = 400;
/// Batch size for reading sessions when a filter may drop most of them.
const BATCH_SIZE: usize = 32;

/// The sessions of all agents on this machine.
#[derive(Debug)]
pub struct Sessions {
    homes: Homes,
    cache: Cache,
    ledgers: Ledgers,
    folders: Mutex<BTreeMap<String, FolderOverride>>,
    workspaces: Workspaces,
    history_only: Mutex<BTreeSet<String>>,
}

/// The local working directory of a moved session, whose file still records the source machine's.
#[derive(Debug, Clone, serde::Serialize, serde::Deserialize)]
pub struct FolderOverride {
    /// The folder that the file records. If that changes, the override no longer applies.
    stated: String,
    folder: String,
}

/// A filter for sessions.
#[derive(Debug, Clone)]
pub struct ListFilter {
    /// Only this agent's sessions.
    pub agent: Option<AgentKind>,
    /// Only sessions with this working directory.
    pub workspace: Option<PathBuf>,
    /// The maximum number.
    pub limit: usize,
}

/// The result of a list or a search.
#[derive(Debug, Clone, serde::Serialize, serde::Deserialize)]
pub struct Listing<T> {
    /// The sessions or hits, newest first.
    pub found: Vec<T>,
    /// Sessions that may be missing because their files could not be read, as `codex:ID`.
    pub unreadable: Vec<String>,
}

/// Decides by agent and folder whether the caller may see a session.
pub type Visible<'a> = &'a dyn Fn(AgentKind, &str) -> bool;

/// A range of messages.
#[derive(Debug, Clone, Copy)]
pub struct Page {
    /// The messages before this index; `None` for the last ones.
    pub before: Option<u32>,
    /// The maximum number. A page never exceeds 400 messages or about 512 KiB.
    pub limit: usize,
}

/// The facts needed to resume a session.
#[derive(Debug, Clone)]
pub struct Origin {
    /// The session's current file.
    pub file: PathBuf,
    /// The working directory, from which the agent finds the session.
    pub folder: Option<PathBuf>,
    /// The session's description at the time of the last write.
    pub session: Session,
    /// Its last two messages.
    pub last: Vec<SessionMessage>,
}

impl Sessions {
    /// Creates an empty cache, without reading any file.
    #[must_use]
    pub fn new(homes: Homes) -> Self {
        Self {
            cache: Cache::new(homes.clone()),
            homes,
            ledgers: Ledgers::default(),
            folders: Mutex::default(),
            workspaces: Workspaces::default(),
            history_only: Mutex::default(),
        }
    }

    /// Keeps the records of [`Self::record_workspace`] in a folder, and reads those that it has.
    #[must_use]
    pub fn with_workspaces_in(self, folder: PathBuf) -> Self {
        Self { workspaces: Workspaces::open(folder), ..self }
    }

    /// Records that a session runs in the sandbox of a workspace, which is then its working
    /// directory, whatever its file says.
    ///
    /// # Errors
    /// If the record cannot be written.
    pub fn record_workspace(&self, id: &str, workspace: &Path) -> std::io::Result<()> {
        self.workspaces.record(id, workspace)
    }

    /// Overrides the working directory that a session's file records. Save the result, and pass it
    /// to [`Self::restore_folders`] after a restart.
    pub fn set_folder(&self, agent: AgentKind, id: &str, folder: &Path) -> Option<FolderOverride> {
        let stated = self.scanned(agent, id, Depth::Summary)?.scan.metadata.folder.clone();
        let new = FolderOverride { stated, folder: folder.display().to_string() };
        nexus_rt::lock(&self.folders).insert(id.to_owned(), new.clone());
        Some(new)
    }

    /// Restores the results of [`Self::set_folder`], by session id.
    pub fn restore_folders(&self, folders: BTreeMap<String, FolderOverride>) {
        *nexus_rt::lock(&self.folders) = folders;
    }

    /// Sets the ids of the sessions whose files are here only as the history of a fork. Those
    /// sessions are not listed, searched, read or resumed.
    pub fn set_history_only(&self, ids: BTreeSet<String>) {
        *nexus_rt::lock(&self.history_only) = ids;
    }

    fn is_history_only(&self, id: &str) -> bool {
        nexus_rt::lock(&self.history_only).contains(id)
    }

    /// Forgets which file holds a session, so that a new copy elsewhere replaces an older one.
    pub(crate) fn forget_file(&self, agent: AgentKind, id: &str) {
        self.cache.forget(agent, id);
    }

    /// Returns the vendors and their configuration folders.
    #[must_use]
    pub fn homes(&self) -> &Homes {
        &self.homes
    }

    /// Returns the open sessions of the agents that publish them, with the agent of each.
    pub fn open_by_agent(&self) -> Vec<(AgentKind, OpenSession)> {
        let of = |agent| self.open_of(agent).into_iter().map(move |open| (agent, open));
        self.agents().flat_map(of).collect()
    }

    /// Returns the ids of those sessions.
    pub fn open(&self) -> BTreeSet<String> {
        self.all_open().map(|open| open.id).collect()
    }

    /// Returns the open sessions that run in the background, each with its job name.
    pub fn in_background(&self) -> BTreeMap<String, String> {
        self.all_open().filter_map(|open| Some((open.id, open.background_job?))).collect()
    }

    /// Returns whether a turn is in progress in a session; `None` if no process reports it.
    #[must_use]
    pub fn is_busy(&self, agent: AgentKind, session: &str) -> Option<bool> {
        busy_by_session(self.open_of(agent)).remove(session)
    }

    /// Returns [`Self::is_busy`] for all sessions that report it.
    #[must_use]
    pub fn turns(&self) -> BTreeMap<String, bool> {
        busy_by_session(self.all_open())
    }

    /// Returns true if a session reports that it waits for the answer to a dialog.
    #[must_use]
    pub fn shows_dialog(&self, session: &str) -> bool {
        self.all_open().any(|open| open.id == session && open.activity == Some(Activity::Waiting))
    }

    /// Returns the processes that have a session open, each with the start of its current state.
    pub fn processes(&self, session: &str) -> BTreeMap<i32, u64> {
        let own = self.all_open().filter(|open| open.id == session);
        own.map(|open| (open.process, open.since)).collect()
    }

    fn agents(&self) -> impl Iterator<Item = AgentKind> {
        self.homes.session_vendors().map(|vendor| vendor.kind())
    }

    fn open_of(&self, agent: AgentKind) -> Vec<OpenSession> {
        self.homes.vendor(agent).sessions().open_sessions(self.homes.of(agent))
    }

    fn all_open(&self) -> impl Iterator<Item = OpenSession> {
        self.agents().flat_map(|agent| self.open_of(agent))
    }

    /// Lists sessions, most recently written first.
    #[must_use]
    pub fn list(&self, filter: &ListFilter, now: SystemTime) -> Vec<Session> {
        self.list_by_prefix("", filter, None, now).found
    }

    /// Lists the sessions whose ids start with `prefix`. Only the first lines of an invisible
    /// session are read.
    #[must_use]
    pub fn list_by_prefix(
        &self,
        prefix: &str,
        filter: &ListFilter,
        visible: Option<Visible<'_>>,
        now: SystemTime,
    ) -> Listing<Session> {
        let real = |path: &Path| path.canonicalize().unwrap_or_else(|_| path.to_owned());
        let workspace = filter.workspace.as_deref().map(real);
        let is_visible = |agent, folder: &str| visible.is_none_or(|visible| visible(agent, folder));
        let fits = |agent, folder: &str| {
            workspace.as_ref().is_none_or(|only| real(Path::new(folder)) == *only)
                && is_visible(agent, folder)
        };
        let is_filtered = workspace.is_some() || visible.is_some();
        let describer = Describer::new(self);
        let mut files = self.files(filter.agent);
        files.retain(|file| file.id.starts_with(prefix));
        let mut files = files.as_slice();
        let mut sessions = Vec::new();
        let mut unreadable = Vec::new();
        while sessions.len() < filter.limit && !files.is_empty() {
            let missing = filter.limit - sessions.len();
            let batch_size = if is_filtered { missing.max(BATCH_SIZE) } else { missing };
            let (batch, later) = files.split_at(batch_size.min(files.len()));
            files = later;
            let batch = if is_filtered { &self.in_folder(&fits, batch, &describer) } else { batch };
            let scanned = self.cache.read_all(batch, Depth::Summary);
            let failed = batch.iter().zip(&scanned).filter(|(_, scanned)| scanned.is_none());
            unreadable
                .extend(failed.filter_map(|(it, _)| self.unreadable(it, &describer, &is_visible)));
            let scanned = scanned.iter().flatten().filter(|scanned| is_listed(scanned));
            let read = scanned.map(|scanned| describer.session(&scanned.file, &scanned.scan, now));
            // Its last lines may name another folder.
            sessions.extend(read.filter(|session| is_visible(session.agent, &session.workspace)));
        }
        sessions.truncate(filter.limit);
        Listing { found: sessions, unreadable }
    }

    /// Returns a session with some of its messages; `None` if there is none with this id.
    #[must_use]
    pub fn read(
        &self,
        agent: AgentKind,
        id: &str,
        page: Page,
        now: SystemTime,
    ) -> Option<Transcript> {
        let scanned = self.scanned(agent, id, Depth::Whole)?;
        let mut session = Describer::new(self).session(&scanned.file, &scanned.scan, now);
        let (first, transcript) = messages(&scanned, page)?;
        session.truncated |= first > 0;
        let last_turn = self.last_turn(&scanned.file);
        Some(Transcript { session, transcript, first, runs: Vec::new(), last_turn })
    }

    /// Returns a page of a session's timeline; `None` if there is no session with this id.
    #[must_use]
    pub fn timeline(
        &self,
        agent: AgentKind,
        id: &str,
        anchor: Anchor,
        now: SystemTime,
    ) -> Option<Timeline> {
        let scanned = self.scanned(agent, id, Depth::Whole)?;
        let session = Describer::new(self).session(&scanned.file, &scanned.scan, now);
        let timeline::Page { entries, earlier, later } = timeline::read(&scanned, anchor).ok()?;
        let last_turn = (anchor == Anchor::Latest).then(|| self.last_turn(&scanned.file)).flatten();
        Some(Timeline { session, entries, earlier, later, runs: Vec::new(), last_turn })
    }

    /// Returns a session of any home, without its messages.
    #[must_use]
    pub fn describe(&self, agent: AgentKind, id: &str, now: SystemTime) -> Option<Session> {
        let scanned = self.scanned(agent, id, Depth::Summary)?;
        Some(Describer::new(self).session(&scanned.file, &scanned.scan, now))
    }

    /// Returns the facts needed to resume a session; `None` also for a session of another home.
    #[must_use]
    pub fn origin(&self, agent: AgentKind, id: &str) -> Option<Origin> {
        let scanned = self.scanned(agent, id, Depth::Summary)?;
        let file = Some(&scanned.file).filter(|file| file.other_home.is_none())?;
        let session = Describer::new(self).session(file, &scanned.scan, file.modified);
        let folder = Some(PathBuf::from(&session.workspace)).filter(|folder| folder.is_absolute());
        let (_, last) = messages(&scanned, Page { before: None, limit: 2 })?;
        Some(Origin { file: file.path.clone(), folder, session, last })
    }

    /// Returns the titles of sessions, in the same order. A missing session has an empty title.
    #[must_use]
    pub fn titles(&self, sessions: &[(AgentKind, String)]) -> Vec<String> {
        let describer = Describer::new(self);
        let files = self.files(None);
        let title = |(agent, id): &(AgentKind, String)| {
            let file = files.iter().find(|file| file.agent() == *agent && file.id == *id)?;
            let scanned = self.cache.read(file, Depth::Summary)?;
            Some(describer.session(file, &scanned.scan, file.modified).title)
        };
        sessions.iter().map(|session| title(session).unwrap_or_default()).collect()
    }

    /// Returns the size of a session's file and when it was last written, without reading it.
    #[must_use]
    pub fn changed(&self, agent: AgentKind, id: &str) -> Option<(u64, SystemTime)> {
        self.file(agent, id).map(|file| (file.size, file.modified))
    }

    /// Returns the files of sessions, the newest ones first.
    #[must_use]
    pub fn files(&self, agent: Option<AgentKind>) -> Vec<SessionFile> {
        let agents = self.agents().filter(|kind| agent.is_none_or(|only| only == *kind));
        let mut files: Vec<_> =
            agents.flat_map(|agent| segments::current(&self.homes, agent)).collect();
        files.retain(|file| !self.is_history_only(&file.id));
        // The sort is stable, so ties keep the order of agents and ids.
        files.sort_by_key(|file| Reverse(file.modified));
        files
    }

    fn file(&self, agent: AgentKind, id: &str) -> Option<SessionFile> {
        if !files::is_id(id) || self.is_history_only(id) {
            return None;
        }
        if let Some(files) = segments::of_session(&self.homes, agent, id) {
            // A rewind continues the session in a new file, so the cached one may be outdated.
            return files.into_iter().next();
        }
        let scanned = self.cache.get(agent, id).and_then(|scanned| scanned.file.refreshed());
        // The user's own home may have got a session with this id since.
        scanned.filter(|file| file.other_home.is_none()).or_else(|| {
            segments::current(&self.homes, agent).into_iter().find(|file| file.id == id)
        })
    }

    /// Names a session that could not be read, unless it is hidden or not visible.
    fn unreadable(
        &self,
        file: &SessionFile,
        describer: &Describer<'_>,
        visible: Visible<'_>,
    ) -> Option<String> {
        let scanned = self.cache.read(file, Depth::Head);
        let metadata = scanned.as_ref().map(|scanned| &scanned.scan.metadata);
        let folder = describer.folder(file, metadata.map_or("", |metadata| &metadata.folder));
        let is_shown =
            !metadata.is_some_and(|metadata| metadata.is_hidden) && visible(file.agent(), &folder);
        // A session that was deleted meanwhile is not missing.
        (is_shown && file.path.exists()).then(|| format!("{}:{}", file.agent().id(), file.id))
    }

    fn scanned(&self, agent: AgentKind, id: &str, depth: Depth) -> Option<Arc<Scanned>> {
        let scanned = self.cache.read(&self.file(agent, id)?, depth)?;
        Some(scanned).filter(|scanned| !scanned.scan.metadata.is_hidden)
    }

    /// Filters files by their working directory, reading only their first lines.
    fn in_folder(
        &self,
        fits: Visible<'_>,
        files: &[SessionFile],
        describer: &Describer<'_>,
    ) -> Vec<SessionFile> {
        let in_folder = |file: &SessionFile| {
            let is_named = file.reader().records_folder();
            let scanned = is_named.then(|| self.cache.read(file, Depth::Head)).flatten();
            let recorded =
                scanned.map(|scanned| scanned.scan.metadata.folder.clone()).unwrap_or_default();
            fits(file.agent(), &describer.folder(file, &recorded))
        };
        files.iter().filter(|file| in_folder(file)).cloned().collect()
    }
}

/// Returns for each session whether any of its processes is in a turn.
fn busy_by_session(open: impl IntoIterator<Item = OpenSession>) -> BTreeMap<String, bool> {
    let mut busy = BTreeMap::new();
    for OpenSession { id, activity, .. } in open {
        if let Some(activity) = activity {
            *busy.entry(id).or_default() |= activity != Activity::Idle;
        }
    }
    busy
}

fn length(message: &SessionMessage) -> usize {
    message.text.len() + message.steps.iter().map(String::len).sum::<usize>()
}

fn is_listed(Scanned { file, scan, .. }: &Scanned) -> bool {
    let is_leftover = scan.outline.messages() == 0 && file.reader().leaves_empty_files();
    !scan.metadata.is_hidden && !is_leftover
}

/// Returns the index of a page's first message, and its messages.
fn messages(scanned: &Scanned, page: Page) -> Option<(u32, Vec<SessionMessage>)> {
    let all = scanned.scan.outline.messages();
    let end = page.before.map_or(all, |before| before.min(all));
    let limit = u32::try_from(page.limit.min(PAGE_MESSAGES_MAX)).unwrap_or(u32::MAX);
    let mut first = end.saturating_sub(limit);
    let mut messages = VecDeque::new();
    let mut bytes = 0;
    let read = scanned.scan.messages(&scanned.file, first..end, |_, message| {
        bytes += length(&message);
        messages.push_back(message);
        while bytes > TEXT_BYTES_MAX && messages.len() > 1 {
            bytes -= messages.pop_front().map_or(0, |message| length(&message));
            first += 1;
        }
    });
    read.ok()?;
    Some((first, messages.into()))
}
