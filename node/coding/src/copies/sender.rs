//! Sends copies of this machine's sessions to their keepers, and ends them when a grant ends.

use std::sync::Arc;
use std::time::Duration;

use nexus_adapter::hook::closed;
use nexus_agents::sessions::Sessions;
use nexus_contract::agents::AgentKind;
use nexus_contract::rights::Access;
use nexus_contract::{ApiError, Reason};
use nexus_domain::NodeId;
use nexus_node_core::Context;
use serde_json::Value;
use tokio::sync::Mutex;

use super::store::{COPIES_MAX, CopyState, CopyStore, SentCopy, check_capacity};
use crate::access::control::AccessControl;
use crate::archives::{SessionArchives, same_machine_error};
use crate::components::Components;
use crate::peers::Peers;
use crate::protocol::{AgentRequest, RequestEnvelope, Requester, TransferStep, decode};
use crate::remote_agents::RemoteAgents;
use crate::sessions::ids::{session_key, without_prefix};
use crate::sessions::owners::SessionOwners;
use crate::sessions::store::SessionStore;

/// The time for which an agent may still write to its session after a turn.
const TRAILING_WRITE_DELAY: Duration = Duration::from_secs(1);

/// Keeps the copies of this machine's sessions up to date.
#[derive(Debug)]
pub(crate) struct CopySender {
    context: Context,
    sessions: Arc<Sessions>,
    peers: Arc<Peers>,
    control: Arc<AccessControl>,
    remote: Arc<RemoteAgents>,
    store: Arc<SessionStore>,
    owners: Arc<SessionOwners>,
    archives: Arc<SessionArchives>,
    copies: Arc<CopyStore>,
    /// Held while a copy is sent or deleted.
    send_lock: Mutex<()>,
}

impl CopySender {
    pub(crate) fn new(
        components: &Components,
        archives: &Arc<SessionArchives>,
        copies: &Arc<CopyStore>,
    ) -> Arc<Self> {
        Arc::new(Self {
            context: components.context.clone(),
            sessions: Arc::clone(&components.sessions),
            peers: Arc::clone(&components.peers),
            control: Arc::clone(&components.control),
            remote: Arc::clone(&components.remote),
            store: Arc::clone(&components.store),
            owners: Arc::clone(&components.owners),
            archives: Arc::clone(archives),
            copies: Arc::clone(copies),
            send_lock: Mutex::default(),
        })
    }

    /// Starts copying a session to the machine `keeper`, or stops if that is `None`.
    pub(crate) async fn set_keeper(
        &self,
        requester: Requester<'_>,
        (agent, id): (AgentKind, &str),
        keeper: Option<String>,
    ) -> Result<(), ApiError> {
        let by = requester.by;
        let before = self.copies.sent(agent, id);
        let Some(keeper) = keeper.filter(|name| !name.is_empty()) else {
            self.copies.index.try_update(|index| {
                index.sent.remove(&session_key(agent, id));
                Ok(())
            })?;
            if let Some(before) = before {
                // An offline machine keeps its copy; the source is queried before a copy is used.
                self.delete_on(&before.keeper, by, (agent, id), true).await.ok();
            }
            return Ok(());
        };
        let Some(member) = self.peers.find_remote(Some(&keeper))? else {
            let text = "the session is already on that machine: choose another one for the copy";
            return Err(ApiError::invalid(text));
        };
        if let Some(why) = self.owners.closed_reason(agent, id) {
            return Err(ApiError::busy(why));
        }
        // Check now: the permission cannot be granted once this machine is offline.
        let from_keeper = Requester::new(member.id, by);
        if self.control.check(from_keeper, &[Access::Steer]).is_err() {
            let here = self.peers.own_name();
            let there = &member.name;
            let text = format!(
                "{there} needs permission to take over the session when {here} is offline: on \
                 {here}, run `nexus access allow {there} steer` first"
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
                index.sent.retain(|key, _| {
                    !closed::file(&self.context.data, without_prefix(Some(key))).exists()
                });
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

    /// Refreshes a session's copy in the background after a turn, if copying is enabled.
    pub(crate) fn refresh_in_background(self: &Arc<Self>, agent: AgentKind, id: &str) {
        if self.copies.sent(agent, id).is_none() {
            return;
        }
        let this = Arc::clone(self);
        let id = id.to_owned();
        let token = self.context.jobs.token();
        self.context.jobs.spawn("copy of a session", async move {
            let work = async {
                let copied = this.sessions.changed(agent, &id);
                this.refresh(agent, &id).await?;
                tokio::time::sleep(TRAILING_WRITE_DELAY).await;
                let is_complete = this.sessions.changed(agent, &id) == copied;
                if is_complete { Ok(()) } else { this.refresh(agent, &id).await }
            };
            let refreshed = token.run_until_cancelled(work).await;
            if let Some(Err(error)) = refreshed {
                tracing::warn!(%error, id, "the copy of a session is old");
            }
        });
    }

    /// Ends the copies whose keeper or requester may no longer steer this machine.
    pub(crate) fn revoke_unauthorized(&self) {
        let sent = self.copies.index.read().sent.clone();
        for (key, copy) in sent.into_iter().filter(|(_, copy)| copy.state == CopyState::Active) {
            let keeper =
                self.peers.find_remote(Some(&copy.keeper)).ok().flatten().map(|member| member.id);
            let is_revoked = |node: &NodeId| {
                let permissions = self.control.permissions(Requester::new(*node, &copy.by));
                permissions.is_ok_and(|permissions| !permissions.has(Access::Steer))
            };
            let Some(node) = keeper.into_iter().chain(copy.from_node).find(is_revoked) else {
                continue;
            };
            let why = format!(
                "stopped: {} lost the `steer` permission on {}",
                self.peers.name_of(node),
                self.peers.own_name()
            );
            self.copies.index.update(|index| {
                if let Some(copy) = index.sent.get_mut(&key) {
                    copy.state = CopyState::Revoked;
                    copy.error = Some(why);
                }
            });
        }
    }

    /// Asks the keepers of revoked copies to delete them. The next call retries an offline one.
    pub(crate) async fn delete_revoked(&self) {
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
            let _one_at_a_time = self.send_lock.lock().await;
            let Some((Ok(agent), id)) = key.split_once(':').map(|(agent, id)| (agent.parse(), id))
            else {
                continue;
            };
            let Some(SentCopy { keeper, by, state: CopyState::Revoked, .. }) =
                self.copies.sent(agent, id)
            else {
                continue;
            };
            // The copy of a session that has moved away may now come from its new machine.
            if self.owners.remote_owner_name(agent, id).is_none()
                && self.delete_on(&keeper, &by, (agent, id), false).await.is_ok()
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

    /// Marks sessions as closed if they were taken over while this machine was offline.
    pub(crate) fn mark_taken_over(&self) {
        let copied: Vec<_> = self.copies.index.read().sent.keys().cloned().collect();
        for (agent, id) in copied.iter().filter_map(|key| key.split_once(':')) {
            if let Ok(agent) = agent.parse()
                && !closed::file(&self.context.data, id).exists()
            {
                self.owners.update_closed_marker(agent, id);
            }
        }
    }

    /// Sends a new copy of a session, if copying is enabled for it.
    async fn refresh(&self, agent: AgentKind, id: &str) -> Result<(), ApiError> {
        let _one_at_a_time = self.send_lock.lock().await;
        self.revoke_unauthorized();
        let Some(SentCopy { keeper, by, state: CopyState::Active, .. }) =
            self.copies.sent(agent, id)
        else {
            return Ok(());
        };
        if self.owners.remote_owner_name(agent, id).is_some() {
            return Ok(());
        }
        let now = self.context.clock.wall_millis();
        let sent = self.send_copy(&keeper, &by, agent, id).await;
        self.copies.index.update(|index| {
            if let Some(copy) = index.sent.get_mut(&session_key(agent, id))
                && copy.state == CopyState::Active
            {
                copy.error = sent.as_ref().err().map(ToString::to_string);
                copy.copied_at = if sent.is_ok() { Some(now) } else { copy.copied_at };
            }
        });
        sent
    }

    /// Packs a session, and has its keeper fetch the archive.
    async fn send_copy(
        &self,
        keeper: &str,
        by: &str,
        agent: AgentKind,
        id: &str,
    ) -> Result<(), ApiError> {
        let offer = self.archives.describe_folder(agent, id).await?;
        let known_commits =
            self.send_step(keeper, by, TransferStep::KnownCommits(offer), true).await?;
        let known_commits: Vec<String> = decode(known_commits)?;
        let session = Box::new(self.store.origin_of(agent, id).await?.session);
        let node = self.peers.find_remote(Some(keeper))?.ok_or_else(same_machine_error)?.id;
        let fetcher = Requester::new(node, by);
        let archive =
            Box::new(self.archives.pack(fetcher, agent, id.to_owned(), known_commits).await?);
        let store = TransferStep::StoreCopy { from: self.peers.own_name(), archive, session };
        self.send_step(keeper, by, store, true).await.map(drop)
    }

    /// Deletes a session's copy on the machine that is named as its keeper.
    async fn delete_on(
        &self,
        keeper: &str,
        by: &str,
        (agent, id): (AgentKind, &str),
        requests_access: bool,
    ) -> Result<(), ApiError> {
        // The keeper is stored by name, and this machine may have taken that name since.
        if self.peers.find_remote(Some(keeper))?.is_none() {
            self.copies.delete(agent, id);
            return Ok(());
        }
        let delete = TransferStep::DeleteCopy { agent, id: id.to_owned() };
        self.send_step(keeper, by, delete, requests_access).await.map(drop)
    }

    async fn send_step(
        &self,
        keeper: &str,
        by: &str,
        step: TransferStep,
        requests_access: bool,
    ) -> Result<Value, ApiError> {
        let member = self.peers.find_remote(Some(keeper))?.ok_or_else(same_machine_error)?;
        // A colleague may have asked for the copy, and this machine cannot speak for them.
        let by = nexus_node_core::owner::own_or_owner(&self.context, by.to_owned());
        let envelope = RequestEnvelope::new(&by, AgentRequest::Transfer(step), requests_access);
        self.remote.send(&member, envelope).await
    }
}
