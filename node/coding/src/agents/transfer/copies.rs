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
use crate::json_file::Persisted;
use crate::protocol::{Packed, Question, Requester, Sender, Step};
use crate::sessions::ids::{key, no_session, own_part};

/// The time for which an agent may still write to its session after a turn.
const SETTLE: Duration = Duration::from_secs(1);
/// Maximum number of copies that a machine sends, and that it keeps. Each holds a whole folder.
/// Further ones are refused.
const COPIES_MAX: usize = 200;
/// The name of the index file.
const FILE: &str = "copies.json";

/// The stored copies and their index.
#[derive(Debug)]
pub(crate) struct Copies {
    folder: PathBuf,
    noted: Persisted<Noted>,
}

/// The index, keyed by session as `claude:ID`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
struct Noted {
    /// Local sessions that are copied to other machines.
    sent: BTreeMap<String, SentCopy>,
    /// Other machines' sessions that are copied here.
    kept: BTreeMap<String, Kept>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct SentCopy {
    title: String,
    /// The machine that keeps it.
    on: String,
    /// The caller that requested the copy.
    by: String,
    /// The time of the last copy, in milliseconds since 1970.
    at: Option<u64>,
    trouble: Option<String>,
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
struct Kept {
    session: Session,
    conversation: String,
    /// The machine that has the session.
    from: String,
    at: u64,
}

impl Copies {
    /// Loads the index from a folder.
    pub(crate) fn open(folder: PathBuf) -> Self {
        Self { noted: Persisted::open(folder.join(FILE)), folder }
    }

    fn file(&self, key: &str) -> PathBuf {
        self.folder.join(key.replace(|letter: char| !letter.is_ascii_alphanumeric(), "-"))
    }

    /// Returns the copied sessions of a machine, optionally filtered by id.
    pub(crate) fn kept_for(&self, machine: &str, id: Option<&str>) -> Vec<Session> {
        let noted = self.noted.read();
        let kept = noted.kept.values().filter(|kept| kept.from == machine).filter(|kept| {
            id == Some(&kept.conversation) || kept.session.id.starts_with(own_part(id))
        });
        kept.map(|kept| Session { status: SessionStatus::Idle, ..kept.session.clone() }).collect()
    }

    fn sent(&self, agent: AgentKind, id: &str) -> Option<SentCopy> {
        self.noted.read().sent.get(&key(agent, id)).cloned()
    }
}

impl Agents {
    /// Returns the copies that others keep for this machine, and those that it keeps.
    pub fn copies(&self) -> CopyList {
        let (here, noted) = (self.peers.name(), self.copies.noted.read().clone());
        let view = |key: &str, title: String, from: String, on: String, at: Option<u64>| {
            let (agent, id) = key.split_once(':')?;
            let (session_id, as_of) = (id.to_owned(), at.map(time::text));
            let agent = agent.parse().ok()?;
            Some(CopyView { agent, session_id, title, from, on, as_of, trouble: None })
        };
        let sent = noted.sent.into_iter().filter_map(|(key, sent)| {
            let view = view(&key, sent.title, here.clone(), sent.on, sent.at)?;
            let is_here = self.owners.elsewhere(view.agent, &view.session_id).is_none();
            is_here.then_some(CopyView { trouble: sent.trouble, ..view })
        });
        let kept = noted.kept.into_iter().filter_map(|(key, kept)| {
            view(&key, kept.session.title, kept.from, here.clone(), Some(kept.at))
        });
        CopyList { copies: sent.chain(kept).collect() }
    }

    /// Starts copying a session to the machine `on`, or stops if that is `None`.
    pub(crate) async fn copy_to(
        self: &Arc<Self>,
        requester: Requester<'_>,
        (agent, id): (AgentKind, &str),
        on: Option<String>,
    ) -> Result<(), ApiError> {
        let by = requester.by;
        let before = self.copies.sent(agent, id);
        let Some(on) = on.filter(|on| !on.is_empty()) else {
            self.copies.noted.try_change(|noted| {
                noted.sent.remove(&key(agent, id));
                Ok(())
            })?;
            if let Some(before) = before {
                let drop = Step::Drop { agent, id: id.to_owned() };
                // An offline machine keeps its copy; the source is queried before a copy is used.
                self.ask::<Value>(by, Some(&before.on), Question::Move(drop)).await.ok();
            }
            return Ok(());
        };
        let Some(member) = self.peers.member(Some(&on))? else {
            let text = "the session is on that machine: name another one for the copy";
            return Err(ApiError::invalid(text));
        };
        if let Some(why) = self.owners.closed(agent, id) {
            return Err(ApiError::busy(why));
        }
        // Check now: the permission cannot be granted once this machine is offline.
        if self
            .control
            .check(Requester { node: member.id, by, insists: false }, &[Access::Steer])
            .is_err()
        {
            let (here, there) = (self.peers.name(), &member.name);
            let text = format!(
                "{there} could not take the session over while {here} is away. Type on {here} \
                 first: nexus agents allow {there} steer"
            );
            return Err(ApiError::because(Reason::NotAllowed, text));
        }
        let title = self.store.origin_of(agent, id).await?.session.title;
        let sent = SentCopy {
            title,
            on: member.name,
            by: by.to_owned(),
            at: None,
            trouble: None,
            from_node: Some(requester.node),
            state: CopyState::Active,
        };
        self.copies.noted.try_change(|noted| {
            if noted.sent.len() >= COPIES_MAX {
                // Drop sessions that have moved away: they are not listed, so users cannot end
                // them.
                noted.sent.retain(|key, _| !closed::file(&self.data, own_part(Some(key))).exists());
            }
            check_room(&noted.sent, &key(agent, id))?;
            noted.sent.insert(key(agent, id), sent);
            Ok(())
        })?;
        self.renew(agent, id).await.inspect_err(|_| {
            self.copies.noted.change(|noted| match before {
                Some(before) => noted.sent.insert(key(agent, id), before),
                None => noted.sent.remove(&key(agent, id)),
            });
        })
    }

    /// Sends a new copy of a session, if copying is enabled for it.
    pub(crate) async fn renew(
        self: &Arc<Self>,
        agent: AgentKind,
        id: &str,
    ) -> Result<(), ApiError> {
        let _one_at_a_time = self.copying.lock().await;
        self.end_forbidden_copies();
        let Some(SentCopy { on, by, state: CopyState::Active, .. }) = self.copies.sent(agent, id)
        else {
            return Ok(());
        };
        if self.owners.elsewhere(agent, id).is_some() {
            return Ok(());
        }
        let now = self.clock.wall_millis();
        let sent = async {
            let known = self.known_there(&by, &on, agent, id).await?;
            let session = Box::new(self.store.origin_of(agent, id).await?.session);
            let node = self.peers.member(Some(&on))?.ok_or_else(own_parcel)?.id;
            let keeper = Sender { node, by: by.clone() };
            let packed =
                Box::new(self.pack(keeper.requester(), agent, id.to_owned(), known).await?);
            // An older node would keep a copy that it cannot open when it is needed.
            if let Some(format) = packed.manifest.newer_format() {
                self.ask::<Value>(&by, Some(&on), Question::Move(Step::Supports { format }))
                    .await?;
            }
            let keep = Step::Keep { from: self.peers.name(), packed, session };
            self.ask::<Value>(&by, Some(&on), Question::Move(keep)).await
        };
        let sent = sent.await;
        self.copies.noted.change(|noted| {
            if let Some(copy) = noted.sent.get_mut(&key(agent, id))
                && copy.state == CopyState::Active
            {
                copy.trouble = sent.as_ref().err().map(ToString::to_string);
                copy.at = if sent.is_ok() { Some(now) } else { copy.at };
            }
        });
        sent.map(drop)
    }

    /// Ends the copies whose keeper or requester may no longer steer this machine.
    pub(crate) fn end_forbidden_copies(&self) {
        let sent = self.copies.noted.read().sent.clone();
        for (key, copy) in sent.into_iter().filter(|(_, copy)| copy.state == CopyState::Active) {
            let keeper = self.peers.member(Some(&copy.on)).ok().flatten().map(|member| member.id);
            let is_revoked = |node: &NodeId| {
                let rights =
                    self.control.rights(Requester { node: *node, by: &copy.by, insists: false });
                rights.is_ok_and(|rights| !rights.has(Access::Steer))
            };
            let Some(node) = keeper.into_iter().chain(copy.from_node).find(is_revoked) else {
                continue;
            };
            let why = format!(
                "ended: {} may no longer steer {}",
                self.control.name(node),
                self.peers.name()
            );
            self.copies.noted.change(|noted| {
                if let Some(copy) = noted.sent.get_mut(&key) {
                    (copy.state, copy.trouble) = (CopyState::Revoked, Some(why));
                }
            });
        }
    }

    /// Asks the keepers of revoked copies to delete them. The next call retries an offline one.
    pub(crate) async fn delete_revoked_copies(self: &Arc<Self>) {
        let keys: Vec<_> = self
            .copies
            .noted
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
            let Some(SentCopy { on, by, state: CopyState::Revoked, .. }) =
                self.copies.sent(agent, id)
            else {
                continue;
            };
            // The copy of a session that has moved away may now come from its new machine.
            let delete = Question::Move(Step::Drop { agent, id: id.to_owned() });
            if self.owners.elsewhere(agent, id).is_none()
                && self.put::<Value>(&by, Some(&on), delete, false).await.is_ok()
            {
                self.copies.noted.change(|noted| {
                    let copy = noted.sent.get_mut(&key).filter(|it| it.state == CopyState::Revoked);
                    if let Some(copy) = copy {
                        copy.state = CopyState::Deleted;
                    }
                });
            }
        }
    }

    /// Refreshes a session's copy in the background after a turn, if copying is enabled.
    pub(crate) fn renew_soon(self: &Arc<Self>, agent: AgentKind, id: &str) {
        if self.copies.sent(agent, id).is_none() {
            return;
        }
        let (agents, id, token) = (Arc::clone(self), id.to_owned(), self.jobs.token());
        self.jobs.spawn("copy of a session", async move {
            let work = async {
                let copied = agents.sessions.changed(agent, &id);
                agents.renew(agent, &id).await?;
                tokio::time::sleep(SETTLE).await;
                let is_whole = agents.sessions.changed(agent, &id) == copied;
                if is_whole { Ok(()) } else { agents.renew(agent, &id).await }
            };
            let renewed = token.run_until_cancelled(work).await;
            if let Some(Err(error)) = renewed {
                tracing::warn!(%error, id, "the copy of a session is old");
            }
        });
    }

    /// Fetches a copy from another machine, replacing the previous one.
    pub(crate) async fn keep(
        &self,
        from: &str,
        packed: &Packed,
        session: Session,
    ) -> Result<(), ApiError> {
        let key = key(session.agent, &session.id);
        let member = self.peers.member(Some(from))?.ok_or_else(own_parcel)?;
        check_room(&self.copies.noted.read().kept, &key)?;
        fetch(&self.cluster, member.id, packed, &self.copies.file(&key)).await?;
        let (conversation, from, at) =
            (packed.conversation.clone(), member.name, self.clock.wall_millis());
        self.copies.noted.try_change(|noted| {
            noted.kept.insert(key, Kept { session, conversation, from, at });
            Ok(())
        })
    }

    /// Marks sessions as closed if they were taken over while this machine was offline.
    pub(crate) fn mark_taken_over(&self) {
        let copied: Vec<_> = self.copies.noted.read().sent.keys().cloned().collect();
        for (agent, id) in copied.iter().filter_map(|key| key.split_once(':')) {
            if let Ok(agent) = agent.parse()
                && !closed::file(&self.data, id).exists()
            {
                self.owners.mark(agent, id);
            }
        }
    }

    /// Deletes a copy that is kept here.
    pub(crate) fn forget_copy(&self, agent: AgentKind, id: &str) {
        let key = key(agent, id);
        if self.copies.noted.change(|noted| noted.kept.remove(&key)).is_some() {
            std::fs::remove_file(self.copies.file(&key)).ok();
        }
    }

    /// Installs a copy, so that its session can resume here.
    pub(crate) async fn take_copy(
        &self,
        (agent, id): (AgentKind, &str),
        folder: Option<String>,
    ) -> Result<Placed, ApiError> {
        let file = self.copies.file(&key(agent, id));
        let kept = self.copies.noted.read().kept.get(&key(agent, id)).cloned();
        let kept = kept.ok_or_else(|| no_session(agent, id))?;
        let placed = self.put_in_place((agent, id), file, folder, &kept.conversation).await?;
        self.forget_copy(agent, id);
        Ok(placed)
    }
}

/// Returns the error for a transfer from this machine to itself.
pub(crate) fn own_parcel() -> ApiError {
    ApiError::invalid("the session is on this machine already")
}

fn check_room<T>(copies: &BTreeMap<String, T>, key: &str) -> Result<(), ApiError> {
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
        assert_eq!(check_room(&copies, "7"), Ok(()));
        assert_eq!(check_room(&copies, "new").unwrap_err().code, nexus_contract::ErrorCode::Busy);
    }
}
