//! Lists the files of sessions, and resolves the history of those that span several files.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use nexus_contract::agents::AgentKind;
use nexus_vendors::Homes;
use nexus_vendors::sessions::files::{SessionFile, sorted};
use nexus_vendors::sessions::lineage::{Lineage, by_file_id};

/// Returns the current file of each session of an agent, newest first.
pub(super) fn current(homes: &Homes, agent: AgentKind) -> Vec<SessionFile> {
    let mut files = all(homes, agent);
    files.dedup_by(|later, first| later.id == first.id);
    files.sort_by(|one, other| (other.modified, &one.id).cmp(&(one.modified, &other.id)));
    files
}

/// Returns all files of an agent, by session, each session's current file first. A session comes
/// from the first home that has its id, so another home cannot replace one of the user's own.
pub(super) fn all(homes: &Homes, agent: AgentKind) -> Vec<SessionFile> {
    let mut files = sorted(homes.session_files(agent));
    for other in homes.others() {
        let known: BTreeSet<&String> = files.iter().map(|file| &file.id).collect();
        let mut more = in_other_home(&other.user, other.session_files(agent));
        more.retain(|file| !known.contains(&file.id));
        files.extend(sorted(more));
    }
    files
}

/// Returns the files of one session, the current one first; `None` for single-file formats.
pub(super) fn of_session(homes: &Homes, agent: AgentKind, id: &str) -> Option<Vec<SessionFile>> {
    let reader = homes.vendor(agent).sessions();
    let mut files = reader.segments(homes.of(agent), id)?;
    for other in homes.others() {
        if files.is_empty() {
            files = in_other_home(&other.user, reader.segments(other.of(agent), id)?);
        }
    }
    Some(sorted(files))
}

/// Returns the files of a session's subagents.
pub(super) fn subagents(file: &SessionFile) -> Vec<SessionFile> {
    let files = file.reader().subagents(file);
    match &file.other_home {
        Some(home) => in_other_home(home, files),
        None => files,
    }
}

/// Returns the subagent files that only their lines link to a session.
pub(super) fn unlinked_subagents(homes: &Homes, agent: AgentKind) -> Vec<SessionFile> {
    let list = |home: &Homes| homes.vendor(agent).sessions().unlinked_subagents(home.of(agent));
    let others = homes.others().iter().flat_map(|other| in_other_home(&other.user, list(other)));
    list(homes).into_iter().chain(others).collect()
}

fn in_other_home(home: &Path, files: Vec<SessionFile>) -> Vec<SessionFile> {
    files.into_iter().filter_map(|file| file.in_other_home(home)).collect()
}

/// The files of one agent in one home, by file id.
type Listed = BTreeMap<(AgentKind, Option<PathBuf>), BTreeMap<String, SessionFile>>;

/// Finds files by their file id, without listing all folders for every session.
#[derive(Debug)]
pub(super) struct SegmentIndex {
    homes: Homes,
    listed: Mutex<Listed>,
}

impl SegmentIndex {
    pub(super) fn new(homes: Homes) -> Self {
        Self { homes, listed: Mutex::default() }
    }

    pub(super) fn lineage(&self, head: &SessionFile) -> io::Result<Lineage> {
        Lineage::resolve(head, |id| {
            let mut listed = nexus_rt::lock(&self.listed);
            let listed = listed.entry((head.agent(), head.other_home.clone())).or_default();
            listed.get(id).and_then(SessionFile::refreshed).or_else(|| {
                // A file in another home must not pull in the user's own history.
                let mut files = all(&self.homes, head.agent());
                files.retain(|file| file.other_home == head.other_home);
                *listed = by_file_id(files);
                listed.get(id).cloned()
            })
        })
    }
}
