//! Polls open pull requests on one machine, and acts on their state.
//!
//! While a machine cannot use the forge, the next one polls too. Without an open pull request or a
//! problem, no request is sent.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use nexus_agents::repos::TestMerge;
use nexus_domain::command::landing::PullRequestNews;
use nexus_domain::command::repos::{LandMode, RepoCommand};
use nexus_domain::pauses::Work;
use nexus_domain::repos::Target;
use nexus_domain::tasks::{
    self, PullRequest, PullRequestState, PullStatus, PullStep, Stage, StepKind, Task, Unposted,
};
use nexus_domain::{CommitId, Event, Fault, NodeId, Problem, Read, RepoId, TaskId, repos};
use nexus_rt::Timings;

use super::activity::Activity;
use super::answers::Post;
use super::decision::{LATER, Next, State, next_step};
use super::problems::{Use, online_mergers, reporter};
use super::updates::{Request, Updater};
use super::{PullRequests, branch_of, pull_of, read_pull};
use crate::error::{RepoError, blocking};
use crate::forges::{Connection, ForgeError, Pull};
use crate::jobs::run_due;
use crate::log::{propose, read_confirmed, target, target_of};

/// The results of one repository's earlier polls.
#[derive(Debug, Default)]
struct Memory {
    /// The number of polls in a row.
    polls: u64,
    /// The activity of each task's pull request, with its revision.
    activities: BTreeMap<TaskId, (String, Arc<Activity>)>,
    /// Each task's latest problem with its commit, and the number of polls for which it has lasted.
    problems: BTreeMap<TaskId, ((Problem, String), u32)>,
    /// For each closed pull request, the target's head that was found to lack its change.
    searched: BTreeMap<TaskId, CommitId>,
    /// The target branches that this poll has fetched.
    synced: BTreeSet<String>,
    /// The updates of branches, which run beside the polls.
    updater: Arc<Updater>,
}

/// The reason why a pull request was left as it is.
#[derive(Debug, thiserror::Error)]
enum Stop {
    #[error(transparent)]
    Forge(#[from] ForgeError),
    #[error(transparent)]
    Log(#[from] RepoError),
}

impl PullRequests {
    /// Polls while that is due. Never returns.
    pub(crate) async fn run(&self) {
        let due = || {
            let mut due = Vec::new();
            for repo in self.followed_repositories() {
                due.push((repo.clone(), async move { Box::pin(self.follow(&repo)).await }));
            }
            due
        };
        let hints = self.context.cluster.background_hints();
        run_due(hints, |it| matches!(it, Event::Repo { .. } | Event::Task { .. }), due).await;
    }

    fn followed_repositories(&self) -> Vec<RepoId> {
        let cluster = &self.context.cluster;
        cluster.read_local(|view| followed_repositories(view, cluster.node())).unwrap_or_default()
    }

    /// Polls a repository, or stands by, until nothing is left to follow.
    async fn follow(&self, repo: &RepoId) {
        let updater = Arc::default();
        tokio::select! {
            () = Box::pin(self.poll_while_followed(repo, &updater)) => {}
            never = Box::pin(self.run_updates(repo, &updater)) => match never {},
        }
    }

    async fn poll_while_followed(&self, repo: &RepoId, updater: &Arc<Updater>) {
        let forgotten = || Memory { updater: Arc::clone(updater), ..Memory::default() };
        let cluster = &self.context.cluster;
        let interval = Timings::get().forge_poll;
        let mut memory = forgotten();
        loop {
            // The repositories may share one login.
            let shares = u32::try_from(self.followed_repositories().len()).unwrap_or(u32::MAX);
            let pause = self.forges.take_pause(repo, interval).saturating_mul(shares);
            tokio::time::sleep(interval.max(pause)).await;
            if !self.followed_repositories().contains(repo) {
                return;
            }
            let pollers = cluster.read_local(|view| pollers(view, repo)).unwrap_or_default();
            if pollers.contains(&cluster.node()) {
                // A former poller's last post has arrived once this one has polled twice.
                memory.polls =
                    if pollers.first() == Some(&cluster.node()) { memory.polls + 1 } else { 0 };
                let failure = Box::pin(self.poll(repo, &mut memory)).await.err();
                self.problems.record(repo, Use::Polling, failure.as_ref()).await;
            } else {
                memory = forgotten();
            }
        }
    }

    /// Reads each pull request once.
    async fn poll(&self, repo: &RepoId, memory: &mut Memory) -> Result<(), ForgeError> {
        let cluster = &self.context.cluster;
        let followed = cluster.read_local(|view| tasks::followed_pull_requests(view, repo));
        let followed = followed.unwrap_or_default();
        if followed.is_empty()
            && target(cluster, repo).is_ok_and(|it| it.settings.land == LandMode::PullRequest)
        {
            self.forges.call(repo, |it: &Connection| it.forge.repository()).await?;
        }
        let is_idle =
            |id: &TaskId| followed.iter().any(|it| it.id == *id && it.stage() == Stage::Done);
        memory.activities.retain(|id, _| is_idle(id));
        memory.problems.retain(|id, _| is_idle(id));
        memory.updater.retain(is_idle);
        memory.synced.clear();
        memory.searched.retain(|id, _| followed.iter().any(|it| it.id == *id));
        let numbers = Vec::from_iter(followed.iter().filter_map(pull_of).map(|it| it.number));
        let mut pulls = self.forges.call(repo, move |it| it.forge.pulls(&numbers)).await?;
        let mut result = Ok(());
        for task in &followed {
            let Some(known) = pull_of(task) else { continue };
            let pull = pulls.remove(&known.number).filter(|pull| pull.branch == known.branch);
            match Box::pin(self.visit(repo, task, known, pull, memory)).await {
                Ok(()) => {}
                Err(Stop::Log(error)) => {
                    tracing::debug!(task = task.id.0, %error, "cannot report on the pull request");
                }
                // One pull request that cannot be read must not hide the others.
                Err(Stop::Forge(
                    error @ (ForgeError::Refused { .. } | ForgeError::Unavailable(_)),
                )) => {
                    self.problems.record(repo, Use::Polling, Some(&error)).await;
                    result = Err(error);
                }
                Err(Stop::Forge(error)) => return Err(error),
            }
        }
        result
    }

    /// Takes the next step for one task. `pull` is its pull request, if that was read already.
    async fn visit(
        &self,
        repo: &RepoId,
        task: &Task,
        known: &PullRequest,
        mut pull: Option<Pull>,
        memory: &mut Memory,
    ) -> Result<(), Stop> {
        if pull.is_none() {
            let known = known.clone();
            pull = self.forges.call(repo, move |it| read_pull(it, &known)).await?;
        }
        let state = pull.as_ref().map_or(PullRequestState::Closed, |pull| pull.state);
        if let Some((pull, answer)) = pull.as_ref().zip(known.unposted.first()) {
            memory.activities.remove(&task.id);
            if memory.polls < 2 {
                return Ok(());
            }
            match Box::pin(self.post(repo, task, pull, answer)).await {
                Err(Stop::Forge(ForgeError::Refused { text, .. }))
                    if state == PullRequestState::Open =>
                {
                    let problem =
                        Problem::from(format!("its approved answer cannot be posted: {text:.500}"));
                    return Ok(self
                        .report_status(
                            task,
                            known.status.clone().unwrap_or_default(),
                            Some(problem),
                        )
                        .await?);
                }
                // The conversation of a pull request that has ended may be locked for good.
                Err(Stop::Forge(ForgeError::Refused { .. })) => {}
                result => return result,
            }
        }
        match pull {
            Some(pull)
                if state == PullRequestState::Open
                    && state == known.state
                    && task.stage() == Stage::Done =>
            {
                Box::pin(self.decide(repo, task, known, &pull, memory)).await
            }
            // A bot may close a pull request first, and push its change afterwards.
            _ if state == known.state && state == PullRequestState::Closed => {
                let head = self.recent_target(repo, task, &mut memory.synced).await?.head.commit;
                if memory.searched.get(&task.id) != Some(&head) {
                    Box::pin(self.report_if_landed(repo, task)).await?;
                    memory.searched.insert(task.id, head);
                }
                Ok(())
            }
            _ if state == known.state => Ok(()),
            _ if state != PullRequestState::Open => {
                Ok(Box::pin(self.report_end(repo, task, pull)).await?)
            }
            // The merge queue reports a pull request that it has reopened itself.
            _ if task.stage() == Stage::Merging => Ok(()),
            _ => Ok(self.report(task, PullRequestNews::Open(None)).await?),
        }
    }

    /// Posts the parts of an answer that the forge lacks, and records that it has them all.
    async fn post(
        &self,
        repo: &RepoId,
        task: &Task,
        pull: &Pull,
        answer: &Unposted,
    ) -> Result<(), Stop> {
        let cluster = &self.context.cluster;
        let posts =
            cluster.read_local(|view| Post::all_of(view, task, answer)).map_err(RepoError::from)?;
        let pull = Arc::new(pull.clone());
        let own = Arc::clone(&pull);
        let activity =
            Arc::new(self.forges.call(repo, move |it| Activity::read_comments(it, &own)).await?);
        for post in posts.into_iter().filter(|post| !post.is_in(&activity)) {
            // A machine that has slept may not know its replacement.
            if read_confirmed(cluster, |view| pollers(view, repo)).await?.first()
                != Some(&cluster.node())
            {
                return Ok(());
            }
            let pull = Arc::clone(&pull);
            let activity = Arc::clone(&activity);
            self.forges.call(repo, move |it| post.send(it, &pull, &activity)).await?;
        }
        let news = PullRequestNews::Posted { step: answer.step };
        Ok(propose(cluster, RepoCommand::PullRequest { task: task.id, number: pull.number, news })
            .await?)
    }

    /// Reads the rest of an open pull request's state, and reports the step that follows from it.
    async fn decide(
        &self,
        repo: &RepoId,
        task: &Task,
        known: &PullRequest,
        pull: &Pull,
        memory: &mut Memory,
    ) -> Result<(), Stop> {
        let target = target_of(&self.context.cluster, repo, branch_of(task))?.branch;
        let rules = self.rules(repo, task).await?;
        let activity = self.activity(repo, task, pull, rules.trusted_bots.clone(), memory).await?;
        let pull = &activity.apply_rules(pull, &rules);
        let Some(updates) = memory.updater.poll(task.id, pull) else { return Ok(()) };

        let can_update = self.can_update(repo, task, pull, &activity, &updates, &mut memory.synced);
        let can_update = Box::pin(can_update).await?;
        let is_other_next = self.context.cluster.read_local(|view| is_other_next(view, repo, task));
        let has_conflict = pull.has_conflict == Some(true) && pull.base == target;
        let conflict =
            if has_conflict { Box::pin(self.conflict(repo, task, known)).await? } else { None };
        let target = target.as_str();
        let conflict = conflict.as_ref();
        let was_idle = self.context.cluster.read_local(|view| was_idle(view, task.id));
        let state = State {
            was_idle: was_idle.map_err(RepoError::from)?,
            task: task.id,
            known,
            target,
            pull,
            activity: &activity,
            can_update,
            is_other_next: is_other_next.map_err(RepoError::from)?,
            updates: &updates,
            conflict,
        };
        let is_paused = || {
            let Some(work) = &task.workflow else { return Ok(false) };
            let read = self.context.cluster.read_local(|view| Work::Task(work).is_paused(view));
            read.map_err(RepoError::from)
        };
        let (status, problem) = match next_step(&state) {
            Next::Agent(work) => return Ok(self.report_work(task, &work, &activity).await?),
            Next::Update if is_paused()? => return Ok(()),
            Next::Update => {
                memory.updater.request(Request::update(task.id, known, pull, &activity));
                let known = known.status.clone().unwrap_or_default();
                let status = PullStatus { step: PullStep::Checking, awaited: None, ..known };
                return Ok(self.report_status(task, status, None).await?);
            }
            Next::Wait(status, problem) => (status, problem),
        };
        if activity.only_rebases && !updates.has_tried_rebase(pull) && !is_paused()? {
            memory.updater.request(Request::trial(task.id, pull));
        }

        let earlier = memory.problems.remove(&task.id);
        let problem = problem.and_then(|(problem, polls_min)| {
            let key = (problem.clone(), pull.head.clone());
            let polls = earlier.filter(|(it, _)| *it == key).map_or(1, |it| it.1.saturating_add(1));
            memory.problems.insert(task.id, (key, polls));
            // The last problem stays until the next is due, unless that is far off.
            let stays = if polls_min <= LATER { known.problem.clone() } else { None };
            if polls >= polls_min { Some(problem) } else { stays }
        });
        // The last status stays while the forge finds out whether the pull request can merge.
        let is_unknown = pull.has_conflict.is_none() && pull.obstacle.is_none();
        if is_unknown && problem.is_none() && known.status.is_some() {
            return Ok(());
        }
        Ok(self.report_status(task, status, problem).await?)
    }

    /// Returns the checks and comments of a pull request, which are read only after a change.
    async fn activity(
        &self,
        repo: &RepoId,
        task: &Task,
        pull: &Pull,
        bots: Vec<String>,
        memory: &mut Memory,
    ) -> Result<Arc<Activity>, Stop> {
        if let Some((revision, activity)) = memory.activities.get(&task.id)
            && pull.revision.as_ref() == Some(revision)
            && activity.trusted_bots == bots
        {
            return Ok(Arc::clone(activity));
        }
        let own = pull.clone();
        let activity =
            Arc::new(self.forges.call(repo, move |it| Activity::read(it, &own, &bots)).await?);
        if activity.can_write.values().any(Option::is_none) {
            // The Inbox asks for another token.
            self.forges.disconnect(repo);
        } else if let Some(revision) = &pull.revision {
            memory.activities.insert(task.id, (revision.clone(), Arc::clone(&activity)));
        }
        Ok(activity)
    }

    /// Returns a task's target, which is fetched once in a poll. While origin cannot be reached,
    /// the log's head has to do, so that feedback still reaches the agent.
    pub(super) async fn recent_target(
        &self,
        repo: &RepoId,
        task: &Task,
        synced: &mut BTreeSet<String>,
    ) -> Result<Target, RepoError> {
        let known = target_of(&self.context.cluster, repo, branch_of(task))?;
        if !synced.insert(known.branch.clone()) {
            return Ok(known);
        }
        Ok(self.origins.sync(repo, branch_of(task)).await.unwrap_or(known))
    }

    /// Asks git whether a pull request conflicts. Gitea also says so while it is still looking.
    async fn conflict(
        &self,
        repo: &RepoId,
        task: &Task,
        known: &PullRequest,
    ) -> Result<Option<TestMerge>, RepoError> {
        let head = self.origins.sync(repo, branch_of(task)).await?.head.commit;
        let Some(tip) = self.origins.fetch_pull_branch(repo, &known.branch).await? else {
            return Ok(None);
        };
        let replica = self.replicas.open(repo).await?;
        let merge = blocking(&self.context.jobs, move || replica.test_merge(&tip, &head)).await?;
        Ok(merge.filter(|merge| !merge.conflicts.is_empty()))
    }
}

/// Returns a machine's repositories that have a pull request to follow, or a forge's problem.
fn followed_repositories(state: &dyn Read, node: NodeId) -> Result<Vec<RepoId>, Fault> {
    let mut found = Vec::new();
    for repo in repos::all(state)? {
        if repo.holders.iter().any(|holder| holder.node == node && holder.is_added)
            && (repo.forge_problem.is_some()
                || !tasks::followed_pull_requests(state, &repo.id)?.is_empty())
        {
            found.push(repo.id);
        }
    }
    Ok(found)
}

/// Returns the machines that poll. The first one also posts, and a second one has a problem.
pub(super) fn pollers(state: &dyn Read, repo: &RepoId) -> Result<Vec<NodeId>, Fault> {
    let Some(found) = repos::repository(state, repo)? else { return Ok(Vec::new()) };
    let failing = reporter(state, &found)?;
    let first = online_mergers(state, repo)?.into_iter().find(|it| Some(*it) != failing);
    Ok(first.into_iter().chain(failing).collect())
}

/// Returns whether another pull request for a task's target runs its checks, or only lacks its
/// merge. Updating one at a time costs each of them one run of CI, and not one for every merge.
fn is_other_next(state: &dyn Read, repo: &RepoId, task: &Task) -> Result<bool, Fault> {
    let is_next = |other: &Task| {
        let waiting = pull_of(other).filter(|it| it.problem.is_none());
        let step = waiting.and_then(|it| it.status.as_ref()).map(|it| it.step);
        matches!(step, Some(PullStep::Checking | PullStep::AwaitsMerge))
    };
    let all = tasks::followed_pull_requests(state, repo)?;
    Ok(all.iter().any(|it| it.id != task.id && branch_of(it) == branch_of(task) && is_next(it)))
}

/// Returns whether a done task's last submission has needed no approval.
fn was_idle(state: &dyn Read, task: TaskId) -> Result<bool, Fault> {
    for step in tasks::steps(state, task) {
        let kind = step?.kind;
        if matches!(kind, StepKind::Submitted | StepKind::Accepted) {
            return Ok(kind == StepKind::Submitted);
        }
    }
    Ok(false)
}
