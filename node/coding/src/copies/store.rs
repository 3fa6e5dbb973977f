//! The index of all copies, and the archives that this machine keeps for others.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use nexus_contract::ApiError;
use nexus_contract::agents::{AgentKind, Session, SessionStatus};
use nexus_contract::moving::{CopyList, CopyView};
use nexus_domain::NodeId;
use nexus_node_core::Context;
use nexus_node_format::time;
use serde::{Deserialize, Serialize};

use crate::archives::same_machine_error;
use crate::archives::store::fetch;
use crate::components::Components;
use crate::peers::Peers;
use crate::persisted::Persisted;
use crate::protocol::SessionArchive;
use crate::sessions::ids::{session_key, without_prefix};
use crate::sessions::owners::SessionOwners;

/// Maximum number of copies that a machine sends, and that it keeps. Each holds a whole folder.
/// Further ones are refused.
pub(super) const COPIES_MAX: usize = 200;
/// The name of the index file.
const INDEX_FILE: &str = "copies.json";

/// The index, keyed by session as `claude:ID`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct CopyIndex {
    /// Local sessions that are copied to other machines.
    pub(super) sent: BTreeMap<String, SentCopy>,
    /// Other machines' sessions that are copied here.
    #[serde(rename = "kept")]
    stored: BTreeMap<String, StoredCopy>,
}

/// A local session that another machine keeps a copy of.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct SentCopy {
    pub(super) title: String,
    /// The machine that keeps the copy.
    #[serde(rename = "on")]
    pub(super) keeper: String,
    /// The caller that requested the copy.
    pub(super) by: String,
    /// The time of the last copy, in milliseconds since 1970.
    #[serde(rename = "at")]
    pub(super) copied_at: Option<u64>,
    /// The reason why the last refresh failed, or why copying has ended.
    #[serde(rename = "trouble")]
    pub(super) error: Option<String>,
    /// The machine of the requester; missing in files from before nexus 0.6.
    #[serde(default)]
    pub(super) from_node: Option<NodeId>,
    #[serde(default)]
    pub(super) state: CopyState,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum CopyState {
    #[default]
    Active,
    /// A permission was revoked; the other machine still has to delete the copy.
    Revoked,
    /// The copy is deleted, and the entry only says why.
    Deleted,
}

/// A copy of another machine's session.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct StoredCopy {
    session: Session,
    conversation: String,
    /// The machine that has the session.
    from: String,
    #[serde(rename = "at")]
    copied_at: u64,
}

/// Stores the copies of other machines' sessions, and lists the copies in both directions.
#[derive(Debug)]
pub struct CopyStore {
    context: Context,
    peers: Arc<Peers>,
    owners: Arc<SessionOwners>,
    pub(super) index: Persisted<CopyIndex>,
    folder: PathBuf,
}

impl CopyStore {
    /// Loads the index.
    pub(crate) fn new(components: &Components) -> Arc<Self> {
        let folder = components.context.data.join("coding/copies");
        Arc::new(Self {
            context: components.context.clone(),
            peers: Arc::clone(&components.peers),
            owners: Arc::clone(&components.owners),
            index: Persisted::open(folder.join(INDEX_FILE)),
            folder,
        })
    }

    /// Returns the copies that others keep for this machine, and those that it keeps.
    pub fn list(&self) -> CopyList {
        let here = self.peers.own_name();
        let index = self.index.read().clone();
        let view = |key: &str, title: String, from: String, on: String, at: Option<u64>| {
            let (agent, id) = key.split_once(':')?;
            let session_id = id.to_owned();
            let as_of = at.map(time::text);
            let agent = agent.parse().ok()?;
            Some(CopyView { agent, session_id, title, from, on, as_of, trouble: None })
        };
        let sent = index.sent.into_iter().filter_map(|(key, sent)| {
            let view = view(&key, sent.title, here.clone(), sent.keeper, sent.copied_at)?;
            let is_here = self.owners.remote_owner_name(view.agent, &view.session_id).is_none();
            is_here.then_some(CopyView { trouble: sent.error, ..view })
        });
        let stored = index.stored.into_iter().filter_map(|(key, stored)| {
            view(&key, stored.session.title, stored.from, here.clone(), Some(stored.copied_at))
        });
        CopyList { copies: sent.chain(stored).collect() }
    }

    /// Returns the copied sessions of a machine, optionally filtered by id.
    pub(crate) fn sessions_from(&self, machine: &str, id: Option<&str>) -> Vec<Session> {
        let index = self.index.read();
        let stored =
            index.stored.values().filter(|stored| stored.from == machine).filter(|stored| {
                id == Some(&stored.conversation)
                    || stored.session.id.starts_with(without_prefix(id))
            });
        stored
            .map(|stored| Session { status: SessionStatus::Idle, ..stored.session.clone() })
            .collect()
    }

    /// Fetches a copy from another machine, replacing the previous one.
    pub(crate) async fn receive(
        &self,
        from: &str,
        archive: &SessionArchive,
        session: Session,
    ) -> Result<(), ApiError> {
        let key = session_key(session.agent, &session.id);
        let member = self.peers.find_remote(Some(from))?.ok_or_else(same_machine_error)?;
        check_capacity(&self.index.read().stored, &key)?;
        fetch(&self.context.cluster, member.id, archive, &self.file(&key)).await?;
        let conversation = archive.conversation.clone();
        let from = member.name;
        let copied_at = self.context.clock.wall_millis();
        self.index.try_update(|index| {
            index.stored.insert(key, StoredCopy { session, conversation, from, copied_at });
            Ok(())
        })
    }

    /// Deletes a copy that is kept here.
    pub(crate) fn delete(&self, agent: AgentKind, id: &str) {
        let key = session_key(agent, id);
        if self.index.update(|index| index.stored.remove(&key)).is_some() {
            std::fs::remove_file(self.file(&key)).ok();
        }
    }

    /// Returns the archive of a copy that is kept here, and the agent id of its session.
    pub(crate) fn find(&self, agent: AgentKind, id: &str) -> Option<(PathBuf, String)> {
        let key = session_key(agent, id);
        let conversation = self.index.read().stored.get(&key)?.conversation.clone();
        Some((self.file(&key), conversation))
    }

    /// Returns the entry of a local session that is copied to another machine.
    pub(super) fn sent(&self, agent: AgentKind, id: &str) -> Option<SentCopy> {
        self.index.read().sent.get(&session_key(agent, id)).cloned()
    }

    fn file(&self, key: &str) -> PathBuf {
        self.folder.join(key.replace(|letter: char| !letter.is_ascii_alphanumeric(), "-"))
    }
}

/// Checks that there is room for a copy, or that it replaces one.
pub(super) fn check_capacity<T>(copies: &BTreeMap<String, T>, key: &str) -> Result<(), ApiError> {
    if copies.len() < COPIES_MAX || copies.contains_key(key) {
        return Ok(());
    }
    let text = format!(
        "the limit of {COPIES_MAX} session copies per machine is reached: remove one with `nexus \
         move SESSION --no-copy`"
    );
    Err(ApiError::busy(text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copy_limit_allows_refreshes_but_no_new_copies() {
        let copies = (0..COPIES_MAX).map(|number| (number.to_string(), ())).collect();
        assert_eq!(check_capacity(&copies, "7"), Ok(()));
        assert_eq!(
            check_capacity(&copies, "new").unwrap_err().code,
            nexus_contract::ErrorCode::Busy
        );
    }

    #[test]
    fn index_keeps_its_stored_names() {
        let copy = serde_json::json!({
            "title": "Shop", "on": "desk", "by": "person:anna", "at": 5, "trouble": "offline",
            "from_node": 2, "state": "revoked",
        });
        let stored = serde_json::json!({"sent": {"codex:a": copy}, "kept": {}});
        let index: CopyIndex = serde_json::from_value(stored.clone()).unwrap();
        assert_eq!(serde_json::to_value(index).unwrap(), stored);
    }
}
