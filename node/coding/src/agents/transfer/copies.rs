//! Standby copies of sessions, for machines that go offline without warning.
//!
//! The session's machine sends a new copy after each turn. While it is offline, the machine that
//! keeps the copy can take the session over.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use nexus_adapter::hook::closed;
use nexus_agents::handover::Placed;
use nexus_contract::agents::{AgentKind, Session, SessionStatus};
use nexus_contract::moving::{CopyList, CopyView};
use nexus_contract::rights::Access;
use nexus_contract::{ApiError, Reason};
use nexus_domain::NodeId;
use nexus_node_format::time;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::archives::fetch;
use crate::agents::Agents;
use crate::persisted::Persisted;
use crate::protocol::{AgentRequest, Requester, Sender, SessionArchive, TransferStep};
use crate::sessions::ids::{no_session_error, session_key, without_prefix};

/// The time for which an agent may still write to its session after a turn.
const TRAILING_WRITE_DELAY: Duration = Duration::from_secs(1);
/// Maximum number of copies that a machine sends, and that it keeps. Each holds a whole folder.
/// Further ones are refused.
const COPIES_MAX: usize = 200;
/// The name of the index file.
const INDEX_FILE: &str = "copies.json";

/// The stored copies and their index.
#[derive(Debug)]
pub(crate) struct Copies {
    folder: PathBuf,
    index: Persisted<CopyIndex>,
}

/// The index, keyed by session as `claude:ID`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
struct CopyIndex {
    /// Local sessions that are copied to other machines.
    sent: BTreeMap<String, SentCopy>,
    /// Other machines' sessions that are copied here.
    #[serde(rename = "kept")]
    stored: BTreeMap<String, StoredCopy>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct SentCopy {
    title: String,
    /// The machine that keeps the copy.
    #[serde(rename = "on")]
    keeper: String,
    /// The caller that requested the copy.
    by: String,
    /// The time of the last copy, in milliseconds since 1970.
    #[serde(rename = "at")]
    copied_at: Option<u64>,
    /// The reason why the last refresh failed, or why copying has ended.
    #[serde(rename = "trouble")]
    error: Option<String>,
    /// The machine of the requester; missing in files from before nexus 0.6.
    #[serde(default)]
    from_node: Option<NodeId>,
    #[serde(default)]
    state: CopyState,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum CopyState {
    #[default]
    Active,
    /// A permission was revoked; the other machine still has to delete the copy.
    Revoked,
    /// The copy is deleted, and the entry only says why.
    Deleted,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct StoredCopy {
    session: Session,
    conversation: String,
    /// The machine that has the session.
    from: String,
    #[serde(rename = "at")]
    copied_at: u64,
}

impl Copies {
    /// Loads the index from a folder.
    pub(crate) fn open(folder: PathBuf) -> Self {
        Self { index: Persisted::open(folder.join(INDEX_FILE)), folder }
    }

    fn file(&self, key: &str) -> PathBuf {
        self.folder.join(key.replace(|letter: char| !letter.is_ascii_alphanumeric(), "-"))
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

    fn sent(&self, agent: AgentKind, id: &str) -> Option<SentCopy> {
        self.index.read().sent.get(&session_key(agent, id)).cloned()
    }
}

impl Agents {
    /// Returns the copies that others keep for this machine, and those that it keeps.
    pub fn copies(&self) -> CopyList {
        let (here, index) = (self.peers.own_name(), self.copies.index.read().clone());
        let view = |key: &str, title: String, from: String, on: String, at: Option<u64>| {
            let (agent, id) = key.split_once(':')?;
            let (session_id, as_of) = (id.to_owned(), at.map(time::text));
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

    /// Starts copying a session to the machine `on`, or stops if that is `None`.
    pub(crate) async fn set_copy(
        self: &Arc<Self>,
        requester: Requester<'_>,
        (agent, id): (AgentKind, &str),
        on: Option<String>,
    ) -> Result<(), ApiError> {
        let by = requester.by;
        let before = self.copies.sent(agent, id);
        let Some(on) = on.filter(|on| !on.is_empty()) else {
            self.copies.index.try_update(|index| {
                index.sent.remove(&session_key(agent, id));
                Ok(())
            })?;
            if let Some(before) = before {
                let drop = TransferStep::DeleteCopy { agent, id: id.to_owned() };
                // An offline machine keeps its copy; the source is queried before a copy is used.
                self.ask::<Value>(by, Some(&before.keeper), AgentRequest::Transfer(drop))
                    .await
                    .ok();
            }
            return Ok(());
        };
        let Some(member) = self.peers.find_remote(Some(&on))? else {
            let text = "the session is on that machine: name another one for the copy";
            return Err(ApiError::invalid(text));
        };
        if let Some(why) = self.owners.closed_reason(agent, id) {
            return Err(ApiError::busy(why));
        }
        // Check now: the permission cannot be granted once this machine is offline.
        if self
            .control
            .check(Requester { node: member.id, by, requests_access: false }, &[Access::Steer])
            .is_err()
        {
            let (here, there) = (self.peers.own_name(), &member.name);
            let text = format!(
                "{there} could not take the session over while {here} is away. Type on {here} \
                 first: nexus agents allow {there} steer"
            );
            return Err(ApiError::because(Reason::NotAllowed, text));
        }
        let title = self.store.origin_of(agent, id).await?.session.title;
        let sent = SentCopy {
            title,
            keeper: member.name,
            by: by.to_owned(),
            copied_at: None,
            error: None,
            from_node: Some(requester.node),
            state: CopyState::Active,
        };
        self.copies.index.try_update(|index| {
            if index.sent.len() >= COPIES_MAX {
                // Drop sessions that have moved away: they are not listed, so users cannot end
                // them.
                index
                    .sent
                    .retain(|key, _| !closed::file(&self.data, without_prefix(Some(key))).exists());
            }
            check_capacity(&index.sent, &session_key(agent, id))?;
            index.sent.insert(session_key(agent, id), sent);
            Ok(())
        })?;
        self.refresh(agent, id).await.inspect_err(|_| {
            self.copies.index.update(|index| match before {
                Some(before) => index.sent.insert(session_key(agent, id), before),
                None => index.sent.remove(&session_key(agent, id)),
            });
        })
    }

    /// Sends a new copy of a session, if copying is enabled for it.
    pub(crate) async fn refresh(
        self: &Arc<Self>,
        agent: AgentKind,
        id: &str,
    ) -> Result<(), ApiError> {
        let _one_at_a_time = self.copying.lock().await;
        self.revoke_unauthorized_copies();
        let Some(SentCopy { keeper: on, by, state: CopyState::Active, .. }) =
            self.copies.sent(agent, id)
        else {
            return Ok(());
        };
        if self.owners.remote_owner_name(agent, id).is_some() {
            return Ok(());
        }
        let now = self.clock.wall_millis();
        let sent = async {
            let known_commits = self.remote_known_commits(&by, &on, agent, id).await?;
            let session = Box::new(self.store.origin_of(agent, id).await?.session);
            let node = self.peers.find_remote(Some(&on))?.ok_or_else(same_machine_error)?.id;
            let keeper = Sender { node, by: by.clone() };
            let archive =
                Box::new(self.pack(keeper.requester(), agent, id.to_owned(), known_commits).await?);
            // An older node would keep a copy that it cannot open when it is needed.
            if let Some(format) = archive.manifest.newer_format() {
                self.ask::<Value>(
                    &by,
                    Some(&on),
                    AgentRequest::Transfer(TransferStep::CheckFormat { format }),
                )
                .await?;
            }
            let keep = TransferStep::StoreCopy { from: self.peers.own_name(), archive, session };
            self.ask::<Value>(&by, Some(&on), AgentRequest::Transfer(keep)).await
        };
        let sent = sent.await;
        self.copies.index.update(|index| {
            if let Some(copy) = index.sent.get_mut(&session_key(agent, id))
                && copy.state == CopyState::Active
            {
                copy.error = sent.as_ref().err().map(ToString::to_string);
                copy.copied_at = if sent.is_ok() { Some(now) } else { copy.copied_at };
            }
        });
        sent.map(drop)
    }

    /// Ends the copies whose keeper or requester may no longer steer this machine.
    pub(crate) fn revoke_unauthorized_copies(&self) {
        let sent = self.copies.index.read().sent.clone();
        for (key, copy) in sent.into_iter().filter(|(_, copy)| copy.state == CopyState::Active) {
            let keeper =
                self.peers.find_remote(Some(&copy.keeper)).ok().flatten().map(|member| member.id);
            let is_revoked = |node: &NodeId| {
                let permissions = self.control.permissions(Requester {
                    node: *node,
                    by: &copy.by,
                    requests_access: false,
                });
                permissions.is_ok_and(|permissions| !permissions.has(Access::Steer))
            };
            let Some(node) = keeper.into_iter().chain(copy.from_node).find(is_revoked) else {
                continue;
            };
            let why = format!(
                "ended: {} may no longer steer {}",
                self.peers.name_of(node),
                self.peers.own_name()
            );
            self.copies.index.update(|index| {
                if let Some(copy) = index.sent.get_mut(&key) {
                    (copy.state, copy.error) = (CopyState::Revoked, Some(why));
                }
            });
        }
    }

    /// Asks the keepers of revoked copies to delete them. The next call retries an offline one.
    pub(crate) async fn delete_revoked_copies(self: &Arc<Self>) {
        let keys: Vec<_> = self
            .copies
            .index
            .read()
            .sent
            .iter()
            .filter(|(_, copy)| copy.state == CopyState::Revoked)
            .map(|(key, _)| key.clone())
            .collect();
        for key in keys {
            let _one_at_a_time = self.copying.lock().await;
            let Some((Ok(agent), id)) = key.split_once(':').map(|(agent, id)| (agent.parse(), id))
            else {
                continue;
            };
            let Some(SentCopy { keeper: on, by, state: CopyState::Revoked, .. }) =
                self.copies.sent(agent, id)
            else {
                continue;
            };
            // The copy of a session that has moved away may now come from its new machine.
            let delete =
                AgentRequest::Transfer(TransferStep::DeleteCopy { agent, id: id.to_owned() });
            if self.owners.remote_owner_name(agent, id).is_none()
                && self.send_request::<Value>(&by, Some(&on), delete, false).await.is_ok()
            {
                self.copies.index.update(|index| {
                    let copy = index.sent.get_mut(&key).filter(|it| it.state == CopyState::Revoked);
                    if let Some(copy) = copy {
                        copy.state = CopyState::Deleted;
                    }
                });
            }
        }
    }

    /// Refreshes a session's copy in the background after a turn, if copying is enabled.
    pub(crate) fn refresh_in_background(self: &Arc<Self>, agent: AgentKind, id: &str) {
        if self.copies.sent(agent, id).is_none() {
            return;
        }
        let (agents, id, token) = (Arc::clone(self), id.to_owned(), self.jobs.token());
        self.jobs.spawn("copy of a session", async move {
            let work = async {
                let copied = agents.sessions.changed(agent, &id);
                agents.refresh(agent, &id).await?;
                tokio::time::sleep(TRAILING_WRITE_DELAY).await;
                let is_complete = agents.sessions.changed(agent, &id) == copied;
                if is_complete { Ok(()) } else { agents.refresh(agent, &id).await }
            };
            let refreshed = token.run_until_cancelled(work).await;
            if let Some(Err(error)) = refreshed {
                tracing::warn!(%error, id, "the copy of a session is old");
            }
        });
    }

    /// Fetches a copy from another machine, replacing the previous one.
    pub(crate) async fn store_copy(
        &self,
        from: &str,
        archive: &SessionArchive,
        session: Session,
    ) -> Result<(), ApiError> {
        let key = session_key(session.agent, &session.id);
        let member = self.peers.find_remote(Some(from))?.ok_or_else(same_machine_error)?;
        check_capacity(&self.copies.index.read().stored, &key)?;
        fetch(&self.cluster, member.id, archive, &self.copies.file(&key)).await?;
        let (conversation, from, copied_at) =
            (archive.conversation.clone(), member.name, self.clock.wall_millis());
        self.copies.index.try_update(|index| {
            index.stored.insert(key, StoredCopy { session, conversation, from, copied_at });
            Ok(())
        })
    }

    /// Marks sessions as closed if they were taken over while this machine was offline.
    pub(crate) fn mark_taken_over(&self) {
        let copied: Vec<_> = self.copies.index.read().sent.keys().cloned().collect();
        for (agent, id) in copied.iter().filter_map(|key| key.split_once(':')) {
            if let Ok(agent) = agent.parse()
                && !closed::file(&self.data, id).exists()
            {
                self.owners.update_closed_marker(agent, id);
            }
        }
    }

    /// Deletes a copy that is kept here.
    pub(crate) fn delete_copy(&self, agent: AgentKind, id: &str) {
        let key = session_key(agent, id);
        if self.copies.index.update(|index| index.stored.remove(&key)).is_some() {
            std::fs::remove_file(self.copies.file(&key)).ok();
        }
    }

    /// Installs a copy, so that its session can resume here.
    pub(crate) async fn install_copy(
        &self,
        (agent, id): (AgentKind, &str),
        folder: Option<String>,
    ) -> Result<Placed, ApiError> {
        let file = self.copies.file(&session_key(agent, id));
        let stored = self.copies.index.read().stored.get(&session_key(agent, id)).cloned();
        let stored = stored.ok_or_else(|| no_session_error(agent, id))?;
        let placed = self.install_archive((agent, id), file, folder, &stored.conversation).await?;
        self.delete_copy(agent, id);
        Ok(placed)
    }
}

/// Returns the error for a transfer from this machine to itself.
pub(crate) fn same_machine_error() -> ApiError {
    ApiError::invalid("the session is on this machine already")
}

fn check_capacity<T>(copies: &BTreeMap<String, T>, key: &str) -> Result<(), ApiError> {
    if copies.len() < COPIES_MAX || copies.contains_key(key) {
        return Ok(());
    }
    let text =
        format!("a machine has {COPIES_MAX} copies at most: end one that `nexus move` lists");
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
}
