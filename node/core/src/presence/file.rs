//! The file that keeps pending reports and tool use bindings across a restart. It is specific to
//! this machine, so it is in `local/` (decision 13).
//!
//! The file is replaced atomically but not synced, because a hook must not wait for the disk. After
//! a power loss, a report is at worst late, or a call has to be retried.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use nexus_contract::agents::AgentKind;
use nexus_domain::command::Status;
use nexus_rt::JsonFile;
use serde::{Deserialize, Serialize};

use super::bindings::SavedBindings;
use super::open_reads::OpenReads;
use super::previews::Previews;
use super::queue::{Activity, PendingReport};
use super::sessions::PastMappings;
use crate::clients;

/// The file's name.
const FILE: &str = "presence.json";
/// The maximum number of saved bindings. Only calls in progress need theirs after a restart.
pub(super) const BINDINGS_SAVED_MAX: usize = 256;

/// The contents of the file.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct SavedState {
    /// The pending reports, in their order.
    pub(super) waiting: Vec<SavedReport>,
    /// The tool use bindings, and the instances that had a conversation.
    pub(super) bindings: SavedBindings,
    /// The same for agent tokens.
    #[serde(default)]
    pub(super) token_bindings: SavedBindings,
    /// The current conversation of each client process.
    #[serde(default)]
    pub(super) processes: BTreeMap<String, String>,
    /// Sessions that are mapped to a conversation other than their own.
    #[serde(default)]
    pub(super) sessions: BTreeMap<String, String>,
    /// The earlier mappings of sessions.
    #[serde(default)]
    pub(super) past: PastMappings,
    /// Messages that were returned without a quorum.
    #[serde(default)]
    pub(super) previews: Previews,
    /// Reads whose outcome is unknown.
    #[serde(default)]
    pub(super) open_reads: OpenReads,
}

/// The pending report about one conversation.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct SavedReport {
    id: String,
    #[serde(rename = "word")]
    activity: SavedActivity,
    client: Option<AgentKind>,
    cwd: String,
    title: String,
    arrived: u64,
    #[serde(default)]
    announced: u64,
    #[serde(default)]
    noticed: u64,
    #[serde(default)]
    has_awaited_end: bool,
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum SavedActivity {
    Active,
    Working,
    Idle,
    Listening,
    Ended,
}

impl SavedReport {
    /// Returns the report as it is saved. Silence is not saved, since it is determined anew after a
    /// restart.
    pub(super) fn new(id: &str, pending: &PendingReport) -> Option<Self> {
        let activity = match pending.activity {
            Activity::Seen | Activity::Announced => SavedActivity::Active,
            Activity::Status(Status::Working) => SavedActivity::Working,
            Activity::Status(Status::Idle) => SavedActivity::Idle,
            Activity::Status(Status::Listening) => SavedActivity::Listening,
            Activity::Status(Status::Offline) | Activity::Ended => SavedActivity::Ended,
            Activity::Silent { .. } => return None,
        };
        let client = pending.client.and_then(|_| clients::agent_with_hooks(id));
        let PendingReport { cwd, title, arrived, announced, noticed, .. } = pending.clone();
        Some(Self {
            id: id.to_owned(),
            activity,
            client,
            cwd,
            title,
            arrived,
            announced,
            noticed,
            has_awaited_end: pending.awaited_end.is_some(),
        })
    }

    /// Returns the conversation and its pending report.
    pub(super) fn into_pending(self) -> (String, PendingReport) {
        let activity = match self.activity {
            SavedActivity::Active => Activity::Seen,
            SavedActivity::Working => Activity::Status(Status::Working),
            SavedActivity::Idle => Activity::Status(Status::Idle),
            SavedActivity::Listening => Activity::Status(Status::Listening),
            SavedActivity::Ended => Activity::Ended,
        };
        let client = self.client.map(clients::log_client);
        let Self { id, cwd, title, arrived, announced, noticed, has_awaited_end, .. } = self;
        let pending = PendingReport {
            client,
            cwd,
            title,
            arrived,
            announced,
            noticed,
            awaited_end: has_awaited_end.then_some(0),
            is_old: true,
            ..PendingReport::new(activity)
        };
        (id, pending)
    }
}

/// The file in a data folder.
#[derive(Clone, Debug)]
pub(super) struct PresenceFile(Arc<JsonFile<SavedState>>);

impl PresenceFile {
    /// Returns the file of a data folder.
    pub(super) fn at(data: &Path) -> Self {
        Self(Arc::new(JsonFile::new(data.join("local").join(FILE))))
    }

    /// Reads the file. Returns the default if it is missing or had to be set aside as damaged.
    pub(super) fn read(&self) -> SavedState {
        self.0.load().unwrap_or_default()
    }

    /// Replaces the file as a whole: readers see either the old or the new one, even if the process
    /// is killed.
    pub(super) fn write(&self, state: &SavedState) {
        if let Err(error) = self.0.save_unsynced(state) {
            tracing::warn!(path = %self.0.path().display(), %error, "file cannot be written");
        }
    }
}

#[cfg(test)]
mod tests {
    use nexus_domain::command::Client;

    use super::*;

    #[test]
    fn pending_reports_survive_a_restart() {
        let folder = tempfile::tempdir().unwrap();
        let file = PresenceFile::at(folder.path());
        assert_eq!(file.read(), SavedState::default(), "there is no file");
        std::fs::create_dir(folder.path().join("local")).unwrap();
        let report = PendingReport::new;
        let full = PendingReport {
            client: Some(Client::Claude),
            cwd: "/ü".into(),
            title: "one".into(),
            arrived: 7,
            ..report(Activity::Status(Status::Working))
        };
        let codex = PendingReport { client: Some(Client::Codex), ..report(Activity::Ended) };
        let all = [
            ("claude:a", full),
            ("codex:b", codex),
            ("mcp-c", report(Activity::Seen)),
            ("claude:d", report(Activity::Status(Status::Idle))),
            ("claude:e", report(Activity::Status(Status::Listening))),
        ];
        let waiting =
            all.iter().filter_map(|(id, pending)| SavedReport::new(id, pending)).collect();
        file.write(&SavedState { waiting, ..SavedState::default() });
        let back: Vec<_> = file.read().waiting.into_iter().map(SavedReport::into_pending).collect();
        let old = |pending| PendingReport { is_old: true, ..pending };
        let all: Vec<_> = all.into_iter().map(|(id, one)| (id.to_owned(), old(one))).collect();
        assert_eq!(back, all);
        assert_eq!(SavedReport::new("claude:f", &report(Activity::Silent { since: 1 })), None);
        std::fs::write(file.0.path(), "{").unwrap();
        assert_eq!(file.read(), SavedState::default(), "a damaged file holds nothing");
    }
}
