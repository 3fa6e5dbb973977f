//! Tells the log whether a head from another machine needs the owner, which only this machine can
//! find out. `head_change` shows the head.

mod head_change;

use std::time::Duration;

use futures::FutureExt as _;
use head_change::HeadChange;
use nexus_domain::command::consent::{ConsentCommand, Subject};
use nexus_domain::command::repos::Stored;
use nexus_domain::limits::team::SCAN_MAX;
use nexus_domain::repos::{self, Repository};
use nexus_domain::tasks::{self, Stage};
use nexus_domain::{Actor, Command, Event, Fault, NodeId, Read, RepoId, consent};
use nexus_node_core::Context;
use nexus_raft::Request;
use nexus_rt::Backoff;
use tokio::time::timeout;

use crate::consent::is_head_declined;
use crate::consent_gate::ConsentGate;
use crate::containers::Containers;
use crate::error::{RepoError, blocking};
use crate::jobs::run_due;
use crate::log::{repository, wait_for_event};
use crate::origins::Origins;
use crate::replicas::Replicas;

/// The first and the longest delay before a write or a fetch is repeated.
const RETRY_DELAY: Duration = Duration::from_secs(1);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(300);
/// The wait for origin, after which the owner is asked.
const FETCH_TIMEOUT: Duration = Duration::from_secs(20);

/// The background job that makes the reports.
#[derive(Debug)]
pub(crate) struct ConsentReports<'a> {
    pub(crate) context: &'a Context,
    pub(crate) gate: &'a ConsentGate,
    pub(crate) containers: &'a Containers,
    pub(crate) replicas: &'a Replicas,
    pub(crate) origins: &'a Origins,
}

/// A head that lacks consent.
#[derive(Debug)]
struct Head {
    repo: RepoId,
    name: String,
    /// The branch in commands; `None` for the repository's own.
    branch: Option<String>,
    tip: Stored,
}

impl ConsentReports<'_> {
    /// Keeps the reports current. Never returns.
    pub(crate) async fn run(&self) {
        let due = || {
            let mut due = Vec::new();
            for head in self.heads() {
                let key = (head.repo.clone(), head.name.clone(), head.tip.commit.clone());
                due.push((key, self.follow_head(head).boxed()));
            }
            due
        };
        run_due(self.context.cluster.background_hints(), may_change_consent, due).await;
    }

    /// Accepts a head or asks the owner, and returns once the head has consent or has moved.
    async fn follow_head(&self, head: Head) {
        let mut backoff = Backoff::new(RETRY_DELAY, RETRY_DELAY_MAX);
        let mut has_asked = false;
        let is_needed = || self.is_needed(&head).unwrap_or(false);
        // Origin's commits are accepted even if the owner has declined them.
        let mut is_open = self.wait(&head, || self.gets_work(&head) || is_needed()).await;
        while is_open {
            let delay = match self.settle(&head, &mut has_asked).boxed().await {
                Ok(true) => Duration::MAX,
                Ok(false) => backoff.next(),
                Err(error) => {
                    tracing::debug!(repo = %head.repo, %error, "cannot report on a head yet");
                    backoff.next()
                }
            };
            // The log drops the request if the head moves, even if it moves back at once.
            timeout(delay, self.wait(&head, || has_asked && !self.is_asked(&head))).await.ok();
            has_asked &= self.is_asked(&head);
            is_open = self.wait(&head, is_needed).await;
        }
        if self.gate.has_head(&head.repo, &head.name) {
            let key = (head.repo, head.name);
            self.gate.refused_heads.send_if_modified(|all| all.remove(&key));
        }
    }

    /// Compares a head with origin once. Returns true if only the owner's answer can help now.
    async fn settle(&self, head: &Head, has_asked: &mut bool) -> Result<bool, RepoError> {
        let change = self.compare(head).boxed().await?;
        let repo = head.repo.clone();
        let branch = head.branch.clone();
        let commit = head.tip.commit.clone();
        if change.is_on_origin && !change.affects_commands {
            self.propose(ConsentCommand::AcceptHead { repo, branch, commit }).await?;
        } else if !*has_asked && self.is_needed(head)? {
            let text = format!("Branch: {}\n{}", head.name, change.text);
            self.propose(ConsentCommand::AskHead { repo, branch, commit, text }).await?;
            *has_asked = true;
        }
        Ok(*has_asked && change.affects_commands)
    }

    async fn compare(&self, head: &Head) -> Result<HeadChange, RepoError> {
        let cluster = &self.context.cluster;
        let repo = &head.repo;
        self.replicas.fetch_stored(repo, &head.tip).await?;
        let fetched = timeout(FETCH_TIMEOUT, self.origins.fetch_branch(repo, &head.name)).await;
        let origin = fetched.ok().and_then(Result::ok).flatten();
        let accepted = cluster.read_local(|view| {
            consent::accepted_head(view, cluster.node(), repo, head.branch.as_deref())
        })?;
        let replica = self.replicas.open(repo).await?;
        let new = head.tip.commit.clone();
        let has_devcontainer = self.has_devcontainer(repo)?;
        let read = move || {
            HeadChange::read(&replica, accepted.as_ref(), &new, origin.as_ref(), has_devcontainer)
        };
        blocking(&self.context.jobs, read).await
    }

    /// Returns whether some work of this machine depends on the owner's answer.
    fn is_needed(&self, head: &Head) -> Result<bool, RepoError> {
        let cluster = &self.context.cluster;
        let repo = &head.repo;
        if is_head_declined(cluster, repo, &head.name)? {
            return Ok(false);
        }
        let key = (repo.clone(), head.name.clone());
        let was_refused = self.gate.refused_heads.borrow().contains(&key);
        if was_refused || (self.has_devcontainer(repo)? && self.containers.rules()?.allows_builds) {
            return Ok(true);
        }
        Ok(self.gets_work(head)
            || cluster.read_local(|view| has_unchecked_push(view, repo, cluster.node()))?)
    }

    fn is_asked(&self, head: &Head) -> bool {
        let cluster = &self.context.cluster;
        let row = repository(cluster, &head.repo).unwrap_or_default();
        let open = row.holder(cluster.node()).map(|holder| &holder.unaccepted_heads);
        open.and_then(|open| open.get(&head.name)).is_some_and(|it| it.text.is_some())
    }

    fn gets_work(&self, head: &Head) -> bool {
        let cluster = &self.context.cluster;
        let all = cluster.read_local(|view| {
            let row = repos::repository(view, &head.repo)?.unwrap_or_default();
            Ok([repos::workers(view, &row.id)?, repos::landing_machines(view, &row)?].concat())
        });
        all.is_ok_and(|all| all.contains(&cluster.node()))
    }

    fn has_devcontainer(&self, repo: &RepoId) -> Result<bool, RepoError> {
        Ok(repository(&self.context.cluster, repo)?.container.is_some_and(|it| it.image.is_none()))
    }

    /// Waits for a condition. Returns false as soon as the head has consent or has moved.
    async fn wait(&self, head: &Head, is_met: impl Fn() -> bool) -> bool {
        let mut hints = self.context.cluster.background_hints();
        let mut refusals = self.gate.refused_heads.subscribe();
        while self.is_open(head) {
            if is_met() {
                return true;
            }
            tokio::select! {
                () = wait_for_event(&mut hints, may_change_need) => {}
                _changed = refusals.changed() => {}
            }
        }
        false
    }

    fn is_open(&self, head: &Head) -> bool {
        self.heads().iter().any(|it| {
            it.repo == head.repo && it.name == head.name && it.tip.commit == head.tip.commit
        })
    }

    fn heads(&self) -> Vec<Head> {
        let cluster = &self.context.cluster;
        cluster.read_local(|view| heads(view, cluster.node())).unwrap_or_default()
    }

    async fn propose(&self, command: ConsentCommand) -> Result<(), RepoError> {
        let request = Request { actor: Actor::Node, id: None, command: Command::Consent(command) };
        self.context.cluster.propose(request).await?;
        Ok(())
    }
}

fn may_change_consent(event: &Event) -> bool {
    matches!(event, Event::Repo { .. } | Event::Team | Event::Members { .. })
}

fn may_change_need(event: &Event) -> bool {
    may_change_consent(event) || matches!(event, Event::Task { .. })
}

/// Returns the repositories that a machine has added.
fn added(state: &dyn Read, node: NodeId) -> Result<Vec<Repository>, Fault> {
    let mut all = repos::all(state)?;
    all.retain(|repo| repo.holder(node).is_some_and(|holder| holder.is_added));
    Ok(all)
}

/// Returns the heads that lack a machine's consent.
fn heads(state: &dyn Read, node: NodeId) -> Result<Vec<Head>, Fault> {
    let mut found = Vec::new();
    for row in added(state, node)? {
        for (position, target) in row.targets().into_iter().enumerate() {
            let repo = row.id.clone();
            let branch = (position > 0).then(|| target.branch.clone());
            let subject = Subject::Head(repo.clone(), branch.clone());
            if !consent::missing(state, node, &subject)?.is_empty() {
                found.push(Head { repo, name: target.branch, branch, tip: target.head });
            }
        }
    }
    Ok(found)
}

/// Returns whether a result that was pushed from a machine finds no machine for its check.
fn has_unchecked_push(state: &dyn Read, repo: &RepoId, node: NodeId) -> Result<bool, Fault> {
    for task in tasks::in_stage(state, Stage::Review).take(SCAN_MAX) {
        let Some(work) = task?.workflow else { continue };
        let is_pending = work.code.as_ref().is_some_and(|it| {
            it.repo == *repo && it.pushed_from == Some(node) && it.is_check_pending
        });
        if is_pending && tasks::checker(state, &work)?.is_none() {
            return Ok(true);
        }
    }
    Ok(false)
}
