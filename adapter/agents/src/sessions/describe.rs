//! Builds the public description of a session from its scan and the files beside it.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Mutex;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use nexus_contract::agents::{AgentKind, Session, SessionStatus};
use nexus_vendors::sessions::files::SessionFile;
use nexus_vendors::sessions::text::one_line;
use nexus_vendors::sessions::{Lookup, Metadata};

use super::outline::TITLE_CHARS;
use super::scan::Scan;
use super::workspaces::Workspaces;
use super::{FolderOverride, Sessions};

/// Time after the last write for which a session counts as active.
pub const ACTIVE_WINDOW: Duration = Duration::from_secs(180);

/// Describes sessions, with caches that last for one request.
pub(super) struct Describer<'a> {
    /// The caches by agent and [`SessionFile::other_home`].
    lookups: Vec<(AgentKind, Option<&'a Path>, Lookup<'a>)>,
    /// The folders of sessions that came from other machines.
    folders: &'a Mutex<BTreeMap<String, FolderOverride>>,
    workspaces: &'a Workspaces,
}

impl<'a> Describer<'a> {
    pub(super) fn new(Sessions { homes, folders, workspaces, .. }: &'a Sessions) -> Self {
        let others = homes.others().iter().map(|other| (other, Some(other.user.as_path())));
        let mut lookups = Vec::new();
        for (home, other_home) in std::iter::once((homes, None)).chain(others) {
            let agents = home.session_vendors().map(|vendor| vendor.kind());
            lookups.extend(agents.map(|agent| (agent, other_home, Lookup::new(home.of(agent)))));
        }
        Self { lookups, folders, workspaces }
    }

    fn lookup(&self, file: &SessionFile) -> &Lookup<'a> {
        let wanted = (file.agent(), file.other_home.as_deref());
        let found = self.lookups.iter().find(|(agent, home, _)| (*agent, *home) == wanted);
        &found.expect("files are listed by the vendors of these homes").2
    }

    /// Describes a session.
    pub(super) fn session(&self, file: &SessionFile, scan: &Scan, now: SystemTime) -> Session {
        let metadata = &scan.metadata;
        let outline = &scan.outline;
        let label = file.reader().label(self.lookup(file), file, metadata);
        let titles =
            [&label.user_title, &metadata.generated_title, &outline.first_user, label.untitled];
        let mut titles = titles.into_iter().map(|title| one_line(title, TITLE_CHARS));
        Session {
            agent: file.agent(),
            endpoint: metadata.endpoint.clone(),
            id: file.id.clone(),
            title: titles.find(|title| !title.is_empty()).unwrap_or_default(),
            workspace: self.folder(file, &metadata.folder),
            branch: metadata.branch.clone(),
            conversation: None,
            created_at: label.created_at.unwrap_or_else(|| seconds(file.created)),
            updated_at: seconds(file.modified),
            messages: outline.messages(),
            last_user: outline.last_user.clone(),
            last_assistant: outline.last_assistant.clone(),
            status: status(metadata.is_in_turn, file.modified, now),
            source: label.source,
            resumable: label.resumable && file.other_home.is_none(),
            other_home: file.other_home.as_ref().map(|home| home.display().to_string()),
            run: None,
            parent_id: metadata.parent.clone(),
            truncated: scan.is_truncated(),
            moved_to: None,
            also_on: Vec::new(),
            device: None,
            open: false,
        }
    }

    /// Returns the title that the user chose, if the agent keeps it outside the session's file.
    pub(super) fn external_title(&self, file: &SessionFile) -> String {
        let label = file.reader().label(self.lookup(file), file, &Metadata::default());
        one_line(&label.user_title, TITLE_CHARS)
    }

    /// Returns the working directory of a session, given the one that its lines record.
    pub(super) fn folder(&self, file: &SessionFile, recorded: &str) -> String {
        let new = nexus_rt::lock(self.folders).get(&file.id).cloned();
        if let Some(new) = new.filter(|new| new.stated == recorded) {
            return new.folder;
        }
        let workspace = self.workspaces.of(&file.id);
        workspace.unwrap_or_else(|| file.reader().folder(self.lookup(file), file, recorded))
    }
}

/// Derives the status from an open turn and the time of the last write.
fn status(is_open: bool, modified: SystemTime, now: SystemTime) -> SessionStatus {
    // A clock that was set back makes the file look new.
    let is_old = now.duration_since(modified).is_ok_and(|age| age >= ACTIVE_WINDOW);
    match (is_old, is_open) {
        (true, _) => SessionStatus::Idle,
        (false, true) => SessionStatus::Running,
        (false, false) => SessionStatus::Active,
    }
}

fn seconds(time: SystemTime) -> f64 {
    time.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs_f64()
}
