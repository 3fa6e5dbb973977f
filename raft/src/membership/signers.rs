//! Signers: the members that hold the key of the cluster's authority, and so can admit machines and
//! renew certificates (decision 7).
//!
//! The leader appoints three stationary machines, or two machines if there are not enough. Each
//! fetches the key from a signer over the encrypted member connection, and records in the log that
//! it has the key. When a signer is removed, another one replaces the authority, which invalidates
//! the key that the removed machine knows.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use nexus_domain::cluster::{ClusterInfo, Signers};
use nexus_domain::command::{ClusterCommand, Role};
use nexus_domain::{Actor, Command, Fault, NodeId};
use nexus_rt::{JobError, error_chain, next_aligned_tick};
use rustls::pki_types::CertificateDer;
use tokio::time::timeout_at;

use crate::calls::propose::{ProposeError, Request};
use crate::calls::reach::AskLeaderError;
use crate::core::Core;
use crate::identity::{Authority, AuthorityError};
use crate::messages::{Answer, AuthorityKey, Call, failed};
use crate::planner::plan::View;
use crate::transport::CallError;

/// The number of stationary machines that hold the key.
const SIGNERS: usize = 3;
/// The number of signers if portable machines are among them.
const SIGNERS_MIN: usize = 2;
/// The interval between checks for work while no member changes.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// The delay before a failed step is retried.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// The timeout for fetching the key from a signer.
const KEY_FETCH_TIMEOUT: Duration = Duration::from_secs(3);
/// The staging folder for a new key, so that a crash leaves either the old key or the new one.
const NEXT_AUTHORITY_FOLDER: &str = "authority.next";

/// A failure to appoint a signer, or to get, keep or replace the authority's key.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SignerError {
    #[error("this node does not hold the cluster's key")]
    NoKey,
    #[error("no known member holds the key")]
    NoHolder,
    #[error("node {0} has the key of another authority")]
    OtherAuthority(NodeId),
    #[error("node {node}: {text}")]
    Refused { node: NodeId, text: String },
    #[error("node {0} gave an unexpected answer")]
    UnexpectedAnswer(NodeId),
    #[error("{kind}: {source}")]
    Propose { kind: &'static str, source: Box<ProposeError> },
    #[error("{}", error_chain(.0))]
    Authority(#[from] AuthorityError),
    #[error(transparent)]
    Call(CallError),
    #[error(transparent)]
    Leader(AskLeaderError),
    #[error(transparent)]
    State(#[from] Fault),
    #[error(transparent)]
    Job(#[from] JobError),
}

/// Returns the authority whose key is in a folder, if any.
///
/// # Errors
/// Fails if its files cannot be read.
pub(crate) fn load_authority(data: &Path) -> Result<Option<Authority>, AuthorityError> {
    if !Authority::is_in(data) {
        return Ok(None);
    }
    match Authority::load(data) {
        // A crash interrupted the replacement of the key and the certificate.
        Err(_mixed) if Authority::is_in(&data.join(NEXT_AUTHORITY_FOLDER)) => {
            let next = Authority::load(&data.join(NEXT_AUTHORITY_FOLDER))?;
            next.save(data)?;
            Ok(Some(next))
        }
        loaded => loaded.map(Some),
    }
}

/// Runs until the node stops.
pub(crate) async fn run(core: Arc<Core>, data: PathBuf) {
    let mut members = core.progress.members.subscribe();
    loop {
        members.mark_unchanged();
        let pause = match core.reconcile_signers(&data).await {
            Ok(()) => POLL_INTERVAL,
            Err(error) => {
                tracing::debug!("signers: {error}");
                RETRY_DELAY
            }
        };
        if matches!(timeout_at(next_aligned_tick(pause), members.changed()).await, Ok(Err(_))) {
            return;
        }
    }
}

/// Returns the member that should get the key next.
fn next_signer(view: &View, signers: &Signers) -> Option<NodeId> {
    let count = signers.appointed.len();
    let may_sign = |role, steady| match role {
        Role::Voter => true,
        Role::Auto => steady,
        Role::Learner => false,
    };
    let ready = view.members.iter().filter(|member| {
        member.caught_up
            && !member.asleep
            && may_sign(member.role, member.steady)
            && !signers.appointed.contains(&member.id)
    });
    let next = ready.min_by_key(|member| (member.portable, member.id))?;
    let wanted = if next.portable { SIGNERS_MIN } else { SIGNERS };
    (count < wanted).then_some(next.id)
}

impl Core {
    /// Takes the next step towards having enough signers with the current authority's key.
    async fn reconcile_signers(&self, data: &Path) -> Result<(), SignerError> {
        let Some((info, signers)) = self.signers()? else { return Ok(()) };
        if self.progress.is_waiting() {
            return Ok(());
        }

        if self.leads() {
            let view = self.planner_view()?;
            if let Some(node) = next_signer(&view, &signers) {
                return self.propose_for_signers(ClusterCommand::Appoint { node }).await;
            }
        }

        // This node lacks the current key. It has that key staged if it replaced the authority
        // itself and was interrupted. Otherwise it fetches the key, if it is appointed.
        if self.current_authority(&info).is_none() {
            let is_next = |next: &Authority| next.certificate().as_ref() == info.authority;
            let next = self.next_authority(data).await?;
            if let Some(next) = next.filter(is_next) {
                self.adopt_authority(next, data).await?;
            } else if signers.appointed.contains(&self.node) {
                let key = self.ask_for_key(&info, &signers).await?;
                self.adopt_authority(key, data).await?;
            } else {
                return Ok(());
            }
        }

        // Only now that the key is on this disk may the log name this node as a holder.
        let generation = signers.generation;
        if !signers.holders.contains(&self.node) {
            return self.propose_for_signers(ClusterCommand::HoldKey { generation }).await;
        }
        if signers.exposed {
            return self.replace_authority(&info, generation, data).await;
        }
        Ok(())
    }

    /// As the leader, appoints a second signer although no machine has been steady for long enough.
    /// The only signer is about to leave the cluster.
    pub(crate) async fn appoint_successor(&self) -> Result<(), SignerError> {
        let Some((_info, signers)) = self.signers()? else { return Ok(()) };
        let mut view = self.planner_view()?;
        view.members.iter_mut().for_each(|member| member.steady = true);
        match next_signer(&view, &signers) {
            Some(node) => self.propose_for_signers(ClusterCommand::Appoint { node }).await,
            None => Ok(()),
        }
    }

    /// Returns the cluster and its signers, as the state records them; `None` before it is founded.
    fn signers(&self) -> Result<Option<(ClusterInfo, Signers)>, Fault> {
        self.state.view(|view| {
            let info = nexus_domain::cluster::info(view)?;
            let signers = nexus_domain::cluster::signers(view)?;
            Ok(info.map(|info| (info, signers)))
        })
    }

    /// Returns this node's authority, if it is the cluster's current one.
    fn current_authority(&self, info: &ClusterInfo) -> Option<Arc<Authority>> {
        let own = self.credentials.authority();
        own.filter(|own| own.certificate().as_ref() == info.authority)
    }

    /// Returns the authority with which this node signs.
    ///
    /// # Errors
    /// Fails if this node does not hold the current key.
    pub(super) fn signing_authority(&self) -> Result<Arc<Authority>, SignerError> {
        let own = match self.signers()? {
            Some((info, _signers)) => self.current_authority(&info),
            // A cluster that is being founded.
            None => self.credentials.authority(),
        };
        own.ok_or(SignerError::NoKey)
    }

    async fn propose_for_signers(&self, command: ClusterCommand) -> Result<(), SignerError> {
        let command = Command::Cluster(command);
        let kind = command.kind();
        let proposed = self.propose(Request { actor: Actor::Node, id: None, command }).await;
        proposed.map(drop).map_err(|error| SignerError::Propose { kind, source: Box::new(error) })
    }

    /// Fetches the current key from a signer.
    async fn ask_for_key(
        &self,
        info: &ClusterInfo,
        signers: &Signers,
    ) -> Result<Authority, SignerError> {
        let mut last_error = SignerError::NoHolder;
        for node in signers.holders.iter().copied().filter(|node| *node != self.node) {
            match self.ask(node, &Call::Key, KEY_FETCH_TIMEOUT).await {
                Ok(Answer::Key(key)) => {
                    let certificate = CertificateDer::from(key.certificate);
                    let authority = Authority::from_parts(&key.key_pem, certificate)?;
                    if authority.certificate().as_ref() == info.authority {
                        return Ok(authority);
                    }
                    last_error = SignerError::OtherAuthority(node);
                }
                Ok(Answer::Failed { text, .. }) => {
                    last_error = SignerError::Refused { node, text };
                }
                Ok(_) => last_error = SignerError::UnexpectedAnswer(node),
                Err(error) => last_error = SignerError::Call(error),
            }
        }
        Err(last_error)
    }

    /// Answers a signer that asks for a successor. No other member can skip the trial period.
    pub(crate) async fn answer_signer_request(&self, from: NodeId) -> Answer {
        let is_signer = matches!(self.signers(), Ok(Some((_, it))) if it.holders.contains(&from));
        if !is_signer || !self.leads() {
            return failed("only the leader appoints a signer, and only for another one");
        }
        self.appoint_successor().await.map_or_else(failed, |()| Answer::Written)
    }

    /// Gives the key to a member that the cluster has appointed.
    pub(crate) fn answer_key_request(&self, node: NodeId) -> Answer {
        let known = self.signers();
        let appointed =
            known.is_ok_and(|known| known.is_some_and(|(_, it)| it.appointed.contains(&node)));
        if !appointed {
            let text = format!("node {node} is not a signer, as far as this node knows");
            return failed(text);
        }

        match self.signing_authority() {
            Ok(authority) => {
                tracing::info!(node = node.0, "signers: sending the authority's key");
                Answer::Key(AuthorityKey {
                    key_pem: authority.key_pem().to_owned(),
                    certificate: authority.certificate().to_vec(),
                })
            }
            Err(error) => failed(error),
        }
    }

    /// Replaces the authority, which invalidates the key that a removed machine knows.
    async fn replace_authority(
        &self,
        info: &ClusterInfo,
        generation: u32,
        data: &Path,
    ) -> Result<(), SignerError> {
        let present = self.signing_authority()?;
        let now = self.clock.wall_millis();

        // The key must be on disk before any other node learns of it. Otherwise a crash could leave
        // the cluster with an authority whose key nobody has.
        let next = match self.next_authority(data).await? {
            Some(next) => next,
            None => {
                let next = Authority::generate(&info.cluster, now)?;
                self.save_authority(next, data.join(NEXT_AUTHORITY_FOLDER)).await?
            }
        };

        let link = present.certify_successor(&next, now)?;
        let authority = next.certificate().to_vec();
        let link = link.to_vec();
        let replace = ClusterCommand::ReplaceAuthority { generation, authority, link };
        self.propose_for_signers(replace).await?;
        tracing::info!("signers: a signer was removed, so the authority was replaced");
        self.adopt_authority(next, data).await
    }

    /// Returns the staged next authority, if there is one.
    async fn next_authority(&self, data: &Path) -> Result<Option<Authority>, SignerError> {
        let folder = data.join(NEXT_AUTHORITY_FOLDER);
        let load = move || {
            let is_there = Authority::is_in(&folder);
            if is_there { Authority::load(&folder).map(Some) } else { Ok(None) }
        };
        Ok(self.jobs.blocking("load authority", load).await??)
    }

    /// Writes an authority's key and certificate to a folder, and returns the authority.
    async fn save_authority(
        &self,
        authority: Authority,
        folder: PathBuf,
    ) -> Result<Authority, SignerError> {
        let save = move || -> Result<Authority, AuthorityError> {
            authority.save_in_new(&folder)?;
            Ok(authority)
        };
        Ok(self.jobs.blocking("save authority", save).await??)
    }

    /// Saves an authority, and signs with it from now on.
    async fn adopt_authority(&self, authority: Authority, data: &Path) -> Result<(), SignerError> {
        // The key and the certificate are two files. With the staged copy, `load_authority` repairs
        // a crash between their replacements.
        let next = data.join(NEXT_AUTHORITY_FOLDER);
        let authority = self.save_authority(authority, next.clone()).await?;
        let authority = self.save_authority(authority, data.to_owned()).await?;
        self.credentials.set_authority(authority);

        let removed = self.jobs.blocking("remove old", move || std::fs::remove_dir_all(next)).await;
        if !matches!(removed, Ok(Ok(()))) {
            tracing::debug!("signers: {NEXT_AUTHORITY_FOLDER} stays: {removed:?}");
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::planner::plan::Member;

    fn member(id: NodeId, role: Role, portable: bool) -> Member {
        let host = id.to_string();
        Member {
            id,
            role,
            host,
            caught_up: true,
            steady: false,
            has_voted: false,
            asleep: false,
            down: false,
            portable,
        }
    }

    #[test]
    fn signers_are_three_stationary_machines_or_two_with_laptops() {
        let next = |appointed: &[NodeId], members: Vec<Member>| {
            let view = View { leader: NodeId(1), members, ..View::default() };
            next_signer(&view, &Signers { appointed: appointed.to_vec(), ..Signers::default() })
        };
        let voter = Role::Voter;
        let learner = Role::Learner;
        let laptops = || vec![member(NodeId(1), voter, false), member(NodeId(2), voter, true)];
        assert_eq!(next(&[NodeId(1)], laptops()), Some(NodeId(2)));
        assert_eq!(
            next(
                &[NodeId(1)],
                vec![member(NodeId(1), voter, false), member(NodeId(2), learner, false)]
            ),
            None
        );
        let mut all = laptops();
        all.extend((3..6).map(|id| member(NodeId(id), voter, false)));
        assert_eq!(next(&[NodeId(1)], all.clone()), Some(NodeId(3)), "one that stays comes first");
        assert_eq!(next(&[NodeId(1), NodeId(2), NodeId(3)], all.clone()), None);
        assert_eq!(next(&[NodeId(1), NodeId(3)], all.clone()), Some(NodeId(4)));
        all.truncate(3);
        assert_eq!(next(&[NodeId(1), NodeId(3)], all.clone()), None, "a laptop is no third one");
        all[2].caught_up = false;
        assert_eq!(next(&[NodeId(1)], all), Some(NodeId(2)));
    }
}
