//! What the programs have written down: lists of sessions, transcripts and searches.
//!
//! Everything here reads files and takes its time: it belongs on a thread that may block. A session
//! is found only by an id that is the name of a file in its program's folder. What the programs
//! have in databases is not read.

mod beside;
pub(crate) mod claude;
pub(crate) mod codex;
pub(crate) mod cursor;
pub(crate) mod files;
mod known;
mod ledger;
pub(crate) mod lineage;
mod lines;
mod notes;
mod open;
pub(crate) mod reader;
mod scan;
mod search;
pub(crate) mod slug;
pub(crate) mod source;
mod spent;
mod talk;
mod text;
mod threads;
mod tool_output;
mod value;

#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::SystemTime;

use nexus_contract::agents::{AgentKind, Session, SessionMessage, Transcript};

use crate::drivers;
use crate::homes::Homes;
use beside::Beside;
pub use beside::FRESH;
use files::Found;
use known::{Cache, Known};
pub use ledger::Answer;
use ledger::Ledgers;
use scan::Depth;
pub use spent::Abroad;
use talk::TEXT_BYTES_MAX;

/// How many messages a page has at most.
const PAGE_MESSAGES_MAX: usize = 400;
/// How many sessions are looked at together when most of them may not be wanted.
const TOGETHER: usize = 32;

/// The sessions of all programs on this machine.
#[derive(Debug)]
pub struct Sessions {
    homes: Homes,
    known: Cache,
    ledgers: Ledgers,
    folders: Mutex<BTreeMap<String, NewFolder>>,
}

/// The folder of a session that came from another machine, whose file still names the one there.
#[derive(Debug, Clone, serde::Serialize, serde::Deserialize)]
pub struct NewFolder {
    /// What the file says. Once it says something else, that counts.
    stated: String,
    folder: String,
}

/// Which sessions are wanted.
#[derive(Debug, Clone)]
pub struct Wanted {
    /// Those of one program; else of all.
    pub agent: Option<AgentKind>,
    /// Those about this folder; else about any.
    pub workspace: Option<PathBuf>,
    /// How many at most.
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

/// Says by their program and their folder which sessions somebody may see.
pub type Visible<'a> = &'a dyn Fn(AgentKind, &str) -> bool;

/// Which messages of a session are wanted.
#[derive(Debug, Clone, Copy)]
pub struct Page {
    /// Those before this place; else the last ones.
    pub before: Option<u32>,
    /// How many at most; there are never more than 400, or than about 512 KiB.
    pub limit: usize,
}

/// What somebody needs who goes on with a session.
#[derive(Debug, Clone)]
pub struct Origin {
    /// The file in which it is written down.
    pub file: PathBuf,
    /// The folder in which it goes on: its program looks for it there.
    pub folder: Option<PathBuf>,
    /// The session, as it was when something was last written.
    pub session: Session,
    /// Its last two messages.
    pub last: Vec<SessionMessage>,
}

impl Sessions {
    /// Reads nothing yet.
    #[must_use]
    pub fn new(homes: Homes) -> Self {
        Self {
            known: Cache::new(homes.clone()),
            homes,
            ledgers: Ledgers::default(),
            folders: Mutex::default(),
        }
    }

    /// Has a session be about another folder than its file says. What is returned outlives this
    /// value by [`Self::restore_folders`].
    pub fn set_folder(&self, agent: AgentKind, id: &str, folder: &Path) -> Option<NewFolder> {
        let stated = self.known(agent, id, Depth::Summary)?.scan.notes.folder.clone();
        let new = NewFolder { stated, folder: folder.display().to_string() };
        nexus_rt::lock(&self.folders).insert(id.to_owned(), new.clone());
        Some(new)
    }

    /// Takes the folders that were set before, by the ids of their sessions.
    pub fn restore_folders(&self, folders: BTreeMap<String, NewFolder>) {
        *nexus_rt::lock(&self.folders) = folders;
    }

    /// Returns where the programs keep their files.
    #[must_use]
    pub fn homes(&self) -> &Homes {
        &self.homes
    }

    /// Returns the ids of Claude Code's sessions that a program has open now. Codex sees to that
    /// itself.
    pub fn open(&self) -> BTreeSet<String> {
        open::of_claude(&self.homes.claude)
    }

    /// Returns those of them that run in the background, where anybody can type, with the names
    /// that their program has for them there.
    pub fn in_background(&self) -> BTreeMap<String, String> {
        open::jobs(&self.homes.claude)
    }

    /// Returns whether a program has a session open that says what it does, and then whether a turn
    /// goes on there.
    #[must_use]
    pub fn is_busy(&self, agent: AgentKind, session: &str) -> Option<bool> {
        drivers::of(agent).reader().turns(&self.homes).remove(session)
    }

    /// Returns the same of all such sessions.
    #[must_use]
    pub fn turns(&self) -> BTreeMap<String, bool> {
        let of = |agent| drivers::of(agent).reader().turns(&self.homes);
        AgentKind::ALL.into_iter().flat_map(of).collect()
    }

    /// Returns whether Claude Code says that a session waits for an answer on its screen.
    #[must_use]
    pub fn shows_dialog(&self, session: &str) -> bool {
        open::shows_dialog(&self.homes.claude, session)
    }

    /// Returns the processes of Claude Code that have a session open, and when their turns began.
    pub fn processes(&self, session: &str) -> BTreeMap<i32, u64> {
        open::processes(&self.homes.claude, session)
    }

    /// Returns sessions, those first in which something was written last.
    #[must_use]
    pub fn list(&self, wanted: &Wanted, now: SystemTime) -> Vec<Session> {
        self.list_named("", wanted, None, now).found
    }

    /// Returns those of them whose ids begin so, however old they are. Of one that is not visible,
    /// only the first lines are read.
    #[must_use]
    pub fn list_named(
        &self,
        begin: &str,
        wanted: &Wanted,
        visible: Option<Visible<'_>>,
        now: SystemTime,
    ) -> Listing<Session> {
        let real = |path: &Path| path.canonicalize().unwrap_or_else(|_| path.to_owned());
        let workspace = wanted.workspace.as_deref().map(real);
        let is_visible = |agent, folder: &str| visible.is_none_or(|visible| visible(agent, folder));
        let fits = |agent, folder: &str| {
            workspace.as_ref().is_none_or(|only| real(Path::new(folder)) == *only)
                && is_visible(agent, folder)
        };
        let is_picky = workspace.is_some() || visible.is_some();
        let beside = Beside::new(&self.homes, &self.folders);
        let mut files = self.files(wanted.agent);
        files.retain(|file| file.id.starts_with(begin));
        let mut files = files.as_slice();
        let (mut sessions, mut unreadable) = (Vec::new(), Vec::new());
        while sessions.len() < wanted.limit && !files.is_empty() {
            let missing = wanted.limit - sessions.len();
            let together = if is_picky { missing.max(TOGETHER) } else { missing };
            let (some, later) = files.split_at(together.min(files.len()));
            files = later;
            let some = if is_picky { &self.about(&fits, some, &beside) } else { some };
            let known = self.known.read_all(some, Depth::Summary);
            let failed = some.iter().zip(&known).filter(|(_, known)| known.is_none());
            unreadable
                .extend(failed.filter_map(|(it, _)| self.unreadable(it, &beside, &is_visible)));
            let known = known.iter().flatten().filter(|known| !known.scan.notes.is_hidden);
            let read = known.map(|known| beside.session(&known.file, &known.scan, now));
            // Its last lines may name another folder.
            sessions.extend(read.filter(|session| is_visible(session.agent, &session.workspace)));
        }
        sessions.truncate(wanted.limit);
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
        let known = self.known(agent, id, Depth::Whole)?;
        let mut session =
            Beside::new(&self.homes, &self.folders).session(&known.file, &known.scan, now);
        let (first, transcript) = messages(&known, page)?;
        session.truncated |= first > 0;
        let last_turn = self.last_turn(&known.file);
        Some(Transcript { session, transcript, first, runs: Vec::new(), last_turn })
    }

    /// Returns what somebody needs who goes on with a session.
    #[must_use]
    pub fn origin(&self, agent: AgentKind, id: &str) -> Option<Origin> {
        let known = self.known(agent, id, Depth::Summary)?;
        let file = &known.file;
        let session =
            Beside::new(&self.homes, &self.folders).session(file, &known.scan, file.modified);
        let folder = Some(PathBuf::from(&session.workspace)).filter(|folder| folder.is_absolute());
        let (_, last) = messages(&known, Page { before: None, limit: 2 })?;
        Some(Origin { file: file.path.clone(), folder, session, last })
    }

    /// Returns the titles of sessions, in the same order; an empty one for each that is not there.
    #[must_use]
    pub fn titles(&self, sessions: &[(AgentKind, String)]) -> Vec<String> {
        let (beside, files) = (Beside::new(&self.homes, &self.folders), self.files(None));
        let title = |(agent, id): &(AgentKind, String)| {
            let file = files.iter().find(|file| file.agent == *agent && file.id == *id)?;
            let known = self.known.read(file, Depth::Summary)?;
            Some(beside.session(file, &known.scan, file.modified).title)
        };
        sessions.iter().map(|session| title(session).unwrap_or_default()).collect()
    }

    /// Returns the size of a session's file and when it was last written, without reading it.
    #[must_use]
    pub fn changed(&self, agent: AgentKind, id: &str) -> Option<(u64, SystemTime)> {
        self.file(agent, id).map(|file| (file.size, file.modified))
    }

    /// Returns the files of sessions, the newest ones first.
    fn files(&self, agent: Option<AgentKind>) -> Vec<Found> {
        let agents =
            AgentKind::ALL.into_iter().filter(|kind| agent.is_none_or(|only| only == *kind));
        let mut files: Vec<_> = agents.flat_map(|agent| files::all(&self.homes, agent)).collect();
        // Of equal times, the order of the programs and of their ids stays.
        files.sort_by_key(|file| Reverse(file.modified));
        files
    }

    fn file(&self, agent: AgentKind, id: &str) -> Option<Found> {
        if !files::is_id(id) {
            return None;
        }
        if agent == AgentKind::Codex {
            // A rewind continues the thread in a new file.
            return files::of_thread(&self.homes, id).into_iter().next();
        }
        let known = self.known.get(agent, id).and_then(|known| known.file.again());
        known.or_else(|| files::all(&self.homes, agent).into_iter().find(|file| file.id == id))
    }

    /// Names a session that could not be read, unless it is hidden or not visible.
    fn unreadable(
        &self,
        file: &Found,
        beside: &Beside<'_>,
        visible: Visible<'_>,
    ) -> Option<String> {
        let known = self.known.read(file, Depth::Head);
        let notes = known.as_ref().map(|known| &known.scan.notes);
        let folder = beside.folder(file, notes.map_or("", |notes| &notes.folder));
        let is_shown = !notes.is_some_and(|notes| notes.is_hidden) && visible(file.agent, &folder);
        // A session that was deleted meanwhile is not missing.
        (is_shown && file.path.exists()).then(|| format!("{}:{}", file.agent.id(), file.id))
    }

    fn known(&self, agent: AgentKind, id: &str, depth: Depth) -> Option<Arc<Known>> {
        let known = self.known.read(&self.file(agent, id)?, depth)?;
        Some(known).filter(|known| !known.scan.notes.is_hidden)
    }

    /// Returns those of the files whose folder fits, by their first lines.
    fn about(&self, fits: Visible<'_>, files: &[Found], beside: &Beside<'_>) -> Vec<Found> {
        let about = |file: &Found| {
            let is_named = drivers::of(file.agent).reader().names_folder();
            let known = is_named.then(|| self.known.read(file, Depth::Head)).flatten();
            let noted = known.map(|known| known.scan.notes.folder.clone()).unwrap_or_default();
            fits(file.agent, &beside.folder(file, &noted))
        };
        files.iter().filter(|file| about(file)).cloned().collect()
    }
}

fn length(message: &SessionMessage) -> usize {
    message.text.len() + message.steps.iter().map(String::len).sum::<usize>()
}

/// Returns a page of a session's messages, and which one is the first.
fn messages(known: &Known, page: Page) -> Option<(u32, Vec<SessionMessage>)> {
    let all = known.scan.talk.messages();
    let end = page.before.map_or(all, |before| before.min(all));
    let limit = u32::try_from(page.limit.min(PAGE_MESSAGES_MAX)).unwrap_or(u32::MAX);
    let mut first = end.saturating_sub(limit);
    let mut messages = VecDeque::new();
    let mut bytes = 0;
    let read = known.scan.messages(&known.file, first..end, |_, message| {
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
