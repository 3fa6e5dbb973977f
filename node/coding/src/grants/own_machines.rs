//! Mutual `steer` grants between one person's machines, for `nexus invite --mine`.
//!
//! Each machine writes only its own grants, and adopts another machine for one of three reasons:
//!
//! 1. The other machine has used an invite that was created here with `--mine`, and asks.
//! 2. This machine joined with `--mine`, and the inviter confirms that it has done step 1.
//! 3. A machine that was adopted here, and still has `steer` here, lists the other machine as one
//!    of its own. That gives the lister nothing new: with `steer`, it can run any command here.
//!
//! Consent is stored in `coding/own-machines.json`, never in the invite code. Machines are named by
//! node ids, which the connection authenticates and the cluster never reuses. A machine is adopted
//! at most once. Without the file, no machine is trusted to list others.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use nexus_contract::audit::AuditEntry;
use nexus_contract::rights::{Access, Terms};
use nexus_contract::{ApiError, Reason};
use nexus_domain::command::agents::Grantee;
use nexus_domain::{NodeId, cluster};
use nexus_node_core::{Context, errors, owner, peer};
use nexus_node_format::join_names;
use nexus_raft::{AskError, MemberState};
use nexus_rt::{CancellationToken, boxed};
use serde::{Deserialize, Serialize};
use tokio::sync::{Mutex, Notify};

use super::writer::GrantWriter;
use crate::access::audit::AuditLog;
use crate::access::control::AccessControl;
use crate::components::Components;
use crate::peers::{Peers, REQUEST_TIMEOUT, no_response_error};
use crate::persisted::Persisted;
use crate::protocol::PeerRequest;

/// The first delay after a failed exchange. It doubles up to [`RETRY_DELAY_MAX`].
const RETRY_DELAY_MIN: Duration = Duration::from_millis(250);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(30);
/// The time that `nexus up --mine` waits for the inviter. The job keeps trying afterwards.
const JOIN_TIMEOUT: Duration = Duration::from_secs(10);
/// The poll interval during that wait.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

type Machines = BTreeSet<NodeId>;

/// Grants `steer` to the other machines of this machine's owner.
#[derive(Debug)]
pub struct OwnMachines {
    context: Context,
    peers: Arc<Peers>,
    control: Arc<AccessControl>,
    audit: Arc<AuditLog>,
    writer: Arc<GrantWriter>,
    stored: Persisted<Stored>,
    /// Held while a machine is adopted, so that no automatic grant overtakes a revocation.
    change_lock: Mutex<()>,
    /// Wakes the job when there is something new to exchange.
    changed: Notify,
}

/// The content of the file.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Stored {
    /// The ids of the invites that were created here with `--mine`.
    invites: BTreeSet<String>,
    /// The id of the invite that was used here with `--mine`, until the inviter has answered.
    joined_with: Option<String>,
    machines: BTreeMap<NodeId, Status>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
enum Status {
    Adopted,
    /// The owner has revoked or limited the machine's permissions.
    Excluded,
}

impl OwnMachines {
    pub(crate) fn new(components: &Components, writer: &Arc<GrantWriter>) -> Arc<Self> {
        Arc::new(Self {
            context: components.context.clone(),
            peers: Arc::clone(&components.peers),
            control: Arc::clone(&components.control),
            audit: Arc::clone(&components.audit),
            writer: Arc::clone(writer),
            stored: Persisted::open(components.context.data.join("coding/own-machines.json")),
            change_lock: Mutex::default(),
            changed: Notify::new(),
        })
    }

    /// Records that an invite is for a machine of this machine's owner.
    ///
    /// # Errors
    /// If the local state cannot be read, or the file cannot be written.
    pub fn add_invite(&self, id: &str) -> Result<(), ApiError> {
        let kept = self.invites()?;
        self.stored.try_update(|stored| {
            stored.invites.retain(|old| kept.iter().any(|invite| invite.id == *old));
            stored.invites.insert(id.to_owned());
            Ok(())
        })
    }

    /// Records that this machine joined with `--mine`, and waits briefly for the inviter. Returns a
    /// report for the user.
    ///
    /// # Errors
    /// If the file cannot be written, or the inviter does not confirm.
    #[boxed]
    pub async fn join(&self, invite: &str) -> Result<String, ApiError> {
        self.stored.try_update(|stored| {
            stored.joined_with = Some(invite.to_owned());
            Ok(())
        })?;
        self.changed.notify_one();
        let answered = async {
            while self.snapshot().joined_with.is_some() {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        };
        if tokio::time::timeout(JOIN_TIMEOUT, answered).await.is_err() {
            let text = "The inviting machine has not confirmed --mine yet. When it does, your \
                        other machines get the steer permission here. Check with `nexus agents`.";
            return Ok(text.to_owned());
        }
        let names: Vec<String> =
            self.trusted()?.into_iter().map(|node| self.peers.name_of(node)).collect();
        if names.is_empty() {
            let text = "--mine granted nothing: the code is not from `nexus invite --mine`, or the \
                        permission was revoked; to grant one, run `nexus access allow`";
            return Err(ApiError::because(Reason::NotAllowed, text));
        }
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        Ok(format!(
            "Granted steer to {}. That allows using this machine's agents, and running any command \
             as you. Machines that you add with --mine get it too. To revoke it, run `nexus access \
             deny MACHINE`.",
            join_names(&names, "and")
        ))
    }

    /// Stops trusting a machine, and prevents any later automatic grant to it.
    pub(crate) async fn exclude(&self, node: NodeId) {
        let _one_at_a_time = self.change_lock.lock().await;
        let exclude = |stored: &mut Stored| {
            stored.machines.insert(node, Status::Excluded);
        };
        let saved = self.stored.try_update(|stored| {
            exclude(stored);
            Ok(())
        });
        if saved.is_err() {
            // A full disk must not prevent a revocation, and the old file must not undo it.
            self.stored.update(exclude);
            self.stored.remove_file().ok();
        }
    }

    /// Answers another machine's list of own machines with this machine's list, or with null if
    /// that machine is not trusted here.
    ///
    /// # Errors
    /// If the log cannot be read or written.
    #[boxed]
    pub async fn answer_peer(
        &self,
        from: NodeId,
        listed: &BTreeSet<NodeId>,
    ) -> Result<Bytes, String> {
        let answer = self.answer(from, listed).await.map_err(|error| error.to_string())?;
        serde_json::to_vec(&answer).map(Bytes::from).map_err(|error| error.to_string())
    }

    /// Exchanges lists with the trusted machines after each start and each change.
    #[boxed]
    pub async fn run(self: Arc<Self>, token: CancellationToken) {
        let work = async {
            let mut members = self.context.cluster.members_changed();
            let mut sent = BTreeMap::new();
            let mut delay = RETRY_DELAY_MIN;
            loop {
                let result = Box::pin(self.sync(&mut sent)).await;
                if let Err(error) = &result {
                    tracing::debug!(%error, "cannot exchange the list of own machines");
                }
                delay = tokio::select! {
                    () = self.changed.notified() => RETRY_DELAY_MIN,
                    Ok(()) = members.changed() => RETRY_DELAY_MIN,
                    () = tokio::time::sleep(delay), if result.is_err() => {
                        (delay * 2).min(RETRY_DELAY_MAX)
                    }
                };
            }
        };
        Box::pin(token.run_until_cancelled(work)).await;
    }

    async fn answer(&self, from: NodeId, listed: &Machines) -> Result<Option<Machines>, ApiError> {
        self.peers.catch_up().await?;
        let own = self.context.cluster.node();
        let marked = self.snapshot().invites;
        let is_invited = self.invites()?.iter().any(|invite| {
            invite.by == own && invite.used_by == Some(from) && marked.contains(&invite.id)
        });
        self.merge(from, is_invited, listed).await?;
        let trusted = self.trusted()?;
        Ok(trusted.contains(&from).then_some(trusted))
    }

    /// Finishes a join, and sends the list to each trusted machine that does not have it yet.
    /// `sent` holds the last list that each machine has answered.
    async fn sync(&self, sent: &mut BTreeMap<NodeId, Machines>) -> Result<(), ApiError> {
        let Stored { joined_with, machines, .. } = self.snapshot();
        if joined_with.is_none() && !machines.values().any(|status| *status == Status::Adopted) {
            return Ok(());
        }
        self.peers.catch_up().await?;
        let mut result = match &joined_with {
            Some(invite) => self.finish_join(invite).await,
            None => Ok(()),
        };
        let trusted = self.trusted()?;
        let due: Vec<NodeId> =
            trusted.iter().copied().filter(|node| sent.get(node) != Some(&trusted)).collect();
        let exchanges: Vec<_> = due.iter().map(|node| self.exchange(*node, false)).collect();
        let answers = join_all(exchanges).await;
        for (node, answer) in due.into_iter().zip(answers) {
            // A machine that does not trust this one yet starts an exchange itself once it does.
            match answer {
                Ok(_is_trusted_there) => {
                    sent.insert(node, trusted.clone());
                }
                Err(error) => result = Err(error),
            }
        }
        result
    }

    /// Asks the inviter to confirm that the invite was created with `--mine`.
    async fn finish_join(&self, id: &str) -> Result<(), ApiError> {
        let own = self.context.cluster.node();
        let used = self.invites()?.into_iter().find(|it| it.id == id && it.used_by == Some(own));
        let is_confirmed = match used {
            Some(invite) => self.exchange(invite.by, true).await?,
            None => false,
        };
        if !is_confirmed {
            tracing::warn!(invite = id, "the inviting machine did not confirm --mine");
        }
        self.stored.update(|stored| stored.joined_with = None);
        Ok(())
    }

    /// Sends this machine's list, and merges the answer. Returns whether the other machine trusts
    /// this one.
    async fn exchange(&self, node: NodeId, is_inviter: bool) -> Result<bool, ApiError> {
        let Some(member) = self.peers.machines().into_iter().find(|it| it.id == node) else {
            return Ok(false);
        };
        if matches!(member.state, MemberState::Asleep | MemberState::Down) {
            return Err(ApiError::busy(format!("{} is offline", member.name)));
        }
        let request = PeerRequest::OwnMachines { machines: self.trusted()? };
        let answer = peer::request(&self.context.cluster, node, &request, REQUEST_TIMEOUT).await;
        let answer = match answer {
            Ok(answer) => answer,
            Err(AskError::Unsupported(_)) => return Ok(false),
            Err(error @ AskError::Failed(_)) => {
                return Err(no_response_error(&member.name, &error));
            }
        };
        let listed: Option<Machines> =
            serde_json::from_slice(&answer).map_err(ApiError::internal)?;
        let Some(listed) = listed else { return Ok(false) };
        // The list may name a machine that has only just joined.
        self.peers.catch_up().await?;
        self.merge(node, is_inviter, &listed).await?;
        Ok(true)
    }

    /// Adopts `from` if this machine's owner has consented to it directly. Then adopts the machines
    /// that it lists, if it is trusted.
    async fn merge(
        &self,
        from: NodeId,
        has_consent: bool,
        listed: &Machines,
    ) -> Result<(), ApiError> {
        let _one_at_a_time = self.change_lock.lock().await;
        if has_consent {
            self.adopt(from, self.context.cluster.node()).await?;
        }
        if self.trusted()?.contains(&from) {
            // Ids grow with time, so an inviter is decided before the machines that it invited.
            for node in listed {
                self.adopt(*node, from).await?;
            }
        }
        Ok(())
    }

    /// Grants `steer` to a member, unless it was decided before. `source` is the machine on whose
    /// word that happens. The caller holds the lock.
    async fn adopt(&self, node: NodeId, source: NodeId) -> Result<(), ApiError> {
        let known = self.snapshot().machines;
        if node == self.context.cluster.node() || known.contains_key(&node) {
            return Ok(());
        }
        let member = self.context.cluster.read_local(|view| cluster::member(view, node));
        let Some(member) = member.map_err(errors::read_failed)? else { return Ok(()) };
        let who = Grantee::Member(node);
        let existing = self.control.active_grants().map_err(errors::read_failed)?.remove(&who);
        // An excluded machine must not get back in through a machine that it invites.
        let is_barred =
            member.invited_by.is_some_and(|inviter| known.get(&inviter) == Some(&Status::Excluded));
        let status = match existing {
            _ if is_barred => Status::Excluded,
            // The owner's own grant is never replaced.
            Some((terms, None)) if terms.has(Access::Steer) => Status::Adopted,
            Some(_) => Status::Excluded,
            None => {
                let by = owner::id(&self.context);
                let steer = Terms::from(Access::Steer);
                Box::pin(self.writer.set_permissions(&by, &who, &steer, None, None)).await?;
                let entry = AuditEntry {
                    by,
                    action: "admit".to_owned(),
                    text: format!("{}: steer (--mine)", member.name),
                    outcome: "ok".to_owned(),
                    ..AuditEntry::default()
                };
                self.audit.record(entry, self.peers.name_of(source), self.peers.own_name());
                Status::Adopted
            }
        };
        self.stored.update(|stored| stored.machines.insert(node, status));
        self.changed.notify_one();
        Ok(())
    }

    /// Returns the adopted machines that still have `steer` here. Removing a machine deletes its
    /// grants.
    ///
    /// # Errors
    /// If the local state cannot be read.
    pub fn trusted(&self) -> Result<BTreeSet<NodeId>, ApiError> {
        let grants = self.control.active_grants().map_err(errors::read_failed)?;
        let steers = |node: NodeId| {
            grants.get(&Grantee::Member(node)).is_some_and(|(terms, _)| terms.has(Access::Steer))
        };
        let mut machines = self.snapshot().machines;
        machines.retain(|node, status| *status == Status::Adopted && steers(*node));
        Ok(machines.into_keys().collect())
    }

    /// Returns the cluster's invites. Each is kept for a day after its expiry.
    fn invites(&self) -> Result<Vec<cluster::Invite>, ApiError> {
        self.context.cluster.read_local(|view| cluster::invites(view)).map_err(errors::read_failed)
    }

    fn snapshot(&self) -> Stored {
        self.stored.read().clone()
    }
}
