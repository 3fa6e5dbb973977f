//! Decides the next step of an open pull request from its state, in the same way for all forges.

use std::collections::BTreeSet;

use nexus_agents::repos::TestMerge;
use nexus_domain::limits::repos::{AWAITED_NAMES_MAX, FEEDBACK_KEYS_MAX, FEEDBACK_ROUNDS_MAX};
use nexus_domain::tasks::{PullRequest, PullStatus, PullStep};
use nexus_domain::{Cause, Problem, TaskId};

use super::activity::{Activity, Standing};
use super::updates::Updates;
use crate::forges::{CheckRun, CheckState, Obstacle, Pull, Thread};

/// The polls for which a problem has to last before people are told. A forge lags behind a push.
const SOON: u32 = 2;
/// The same for the states that a forge also reports while it works, or before CI has started.
pub(super) const LATER: u32 = 10;
/// The same for a check that is running: two hours.
const MUCH_LATER: u32 = 240;
/// The number of updates of a branch without a turn of its agent, after which a person is asked.
const UPDATES_MAX: u32 = 5;

/// All that is known of an open pull request whose task is idle.
#[derive(Clone, Copy, Debug)]
pub(super) struct State<'a> {
    pub(super) task: TaskId,
    /// The log's record.
    pub(super) known: &'a PullRequest,
    /// The task's target branch.
    pub(super) target: &'a str,
    pub(super) pull: &'a Pull,
    pub(super) activity: &'a Activity,
    /// True if the branch lacks the head of its target, and no update to that head has failed.
    pub(super) can_update: bool,
    /// True if another pull request is up to date and about to merge, which would outdate this one.
    pub(super) is_other_next: bool,
    /// The updates since the agent's last turn.
    pub(super) updates: &'a Updates,
    /// A merge with the target branch in which git finds conflicts.
    pub(super) conflict: Option<&'a TestMerge>,
    /// True if the agent's last turn has published nothing.
    pub(super) was_idle: bool,
}

/// The things that an agent has to deal with in one turn.
#[derive(Debug, Default)]
pub(super) struct Work<'a> {
    pub(super) conflict: Option<&'a TestMerge>,
    pub(super) checks: Vec<&'a CheckRun>,
    pub(super) threads: Vec<&'a Thread>,
    /// The keys of those things.
    pub(super) keys: BTreeSet<String>,
}

impl<'a> Work<'a> {
    /// Collects the failed checks and the threads whose keys are wanted.
    pub(super) fn of(activity: &'a Activity, is_wanted: impl Fn(&String) -> bool) -> Self {
        let mut work = Self::default();
        for thread in &activity.discussion.threads {
            let keys = activity.requests(thread).into_iter().map(|it| it.key.clone());
            let keys = Vec::from_iter(keys.filter(&is_wanted));
            work.threads.extend((!keys.is_empty()).then_some(thread));
            work.keys.extend(keys);
        }
        let failed = activity.checks.iter().filter(|it| it.state == CheckState::Failed);
        work.checks.extend(failed.filter(|it| is_wanted(&it.key)));
        work
    }

    /// Returns whether the turn uses up a round. A conflict is no fault of the agent.
    pub(super) fn is_counted(&self) -> bool {
        !self.checks.is_empty() || !self.threads.is_empty()
    }
}

/// The next step.
#[derive(Debug)]
pub(super) enum Next<'a> {
    Agent(Work<'a>),
    /// Bring the target's head into the branch.
    Update,
    /// The problem comes with the number of polls for which it has to last.
    Wait(PullStatus, Option<(Problem, u32)>),
}

/// Decides the next step.
pub(super) fn next_step<'a>(state: &State<'a>) -> Next<'a> {
    let is_new = |key: &String| !state.known.seen.contains(key);
    let mut work = Work::of(state.activity, is_new);
    work.checks.retain(|check| !state.updates.was_declined(state.pull, check));
    // A turn begins on a merge with the target, so comments need no update first.
    if work.threads.is_empty() && is_update_due(state, !work.checks.is_empty()) {
        return Next::Update;
    }

    work.keys.extend(work.checks.iter().map(|check| check.key.clone()));
    if let Some(merge) = state.conflict {
        let key = format!("conflict-{:.12}-{:.12}", merge.tip, merge.head);
        work.conflict = if is_new(&key) { Some(merge) } else { None };
        work.keys.extend(work.conflict.map(|_| key));
    }
    // Beyond these limits, feedback would be marked as seen unread, or reach the agent twice.
    let has_room = state.known.seen.len() + work.keys.len() <= FEEDBACK_KEYS_MAX;
    if !work.keys.is_empty() && has_room && state.known.rounds <= FEEDBACK_ROUNDS_MAX {
        return Next::Agent(work);
    }
    let problem = if has_room { problem(state) } else { Some((too_much(state.task), SOON)) };
    Next::Wait(status(state), problem)
}

/// Returns whether the forge requires an update, or a check may pass after one.
fn is_update_due(state: &State<'_>, has_new_failure: bool) -> bool {
    let State { pull, updates, .. } = state;
    // Only git knows of a conflict: Gitea also reports one while it looks at a new head.
    let may_update = state.can_update
        && updates.count < UPDATES_MAX
        && state.conflict.is_none()
        && pull.base == state.target
        && pull.obstacle != Some(Obstacle::Queued);
    if !may_update {
        return false;
    }

    if has_check(state, CheckState::Failed) {
        // If the target moves faster than CI, the agent would otherwise never get the failure.
        return !(has_new_failure && updates.has_pushed(pull));
    }
    state.activity.requires_update(pull) && !state.is_other_next
}

fn has_check(state: &State<'_>, wanted: CheckState) -> bool {
    state.activity.checks.iter().any(|check| check.state == wanted)
}

fn status(state: &State<'_>) -> PullStatus {
    let State { pull, activity, .. } = state;
    let is_red = activity
        .checks
        .iter()
        .any(|it| !matches!(it.state, CheckState::Passed | CheckState::Pending));
    let threads = activity.discussion.threads.iter().filter(|it| it.is_resolved == Some(false));
    let open_threads = u32::try_from(threads.count()).unwrap_or(u32::MAX);
    let step = match &pull.obstacle {
        Some(Obstacle::Queued) => PullStep::Queued,
        _ if is_red || pull.has_conflict == Some(true) || pull.base != state.target => {
            PullStep::Blocked
        }
        Some(Obstacle::Behind | Obstacle::Dequeued(_)) => PullStep::Blocked,
        _ if state.updates.rebase_problem(pull).is_some() => PullStep::Blocked,
        _ if has_check(state, CheckState::Pending) => PullStep::Checking,
        _ if !activity.missing.is_empty() => PullStep::Checking,
        Some(Obstacle::Draft) => PullStep::Draft,
        Some(Obstacle::NeedsReview) => PullStep::AwaitsReview,
        _ if !activity.discussion.objectors.is_empty() => PullStep::AwaitsReview,
        _ if activity.discussion.lacks_approvals => PullStep::AwaitsReview,
        Some(Obstacle::Blocked) if open_threads > 0 => PullStep::AwaitsReview,
        Some(Obstacle::Blocked) => PullStep::Blocked,
        None => PullStep::AwaitsMerge,
    };
    let withheld = activity.withheld().into_iter().map(Into::into);
    let awaited = (step == PullStep::Checking).then(|| awaited_names(activity));
    PullStatus { step, open_threads, withheld: withheld.collect(), awaited }
}

/// Returns the first checks that have no result, in an order that does not depend on the forge.
fn awaited_names(activity: &Activity) -> Vec<String> {
    let running = activity.checks.iter().filter(|check| check.state == CheckState::Pending);
    let names = running.map(|check| &check.name).chain(&activity.missing);
    let names = BTreeSet::from_iter(names.map(|name| shown(name)));
    names.into_iter().take(AWAITED_NAMES_MAX).collect()
}

/// Returns the first reason for which a person has to act.
fn problem(state: &State<'_>) -> Option<(Problem, u32)> {
    let State { pull, activity, target, task, .. } = state;
    let soon = |text: String| Some((Problem::from(text), SOON));
    let unconfirmed = Vec::from_iter(activity.unconfirmed_reviewers());
    let mut objectors = activity.discussion.objectors.iter();
    let bot = objectors.find(|it| it.is_bot && activity.standing_of(it) != Standing::Trusted);
    if pull.base != *target {
        soon(format!(
            "it would be merged into {:.100} instead of {target}: change its base on the forge, or \
             after a rename run `nexus repo add --branch` with the new name",
            pull.base
        ))
    } else if pull.has_conflict == Some(true) {
        Some((conflict(&state.known.branch), if state.conflict.is_some() { SOON } else { LATER }))
    } else if let Some(text) = state.updates.rebase_problem(pull) {
        soon(text.to_owned())
    } else if let Some(text) = check_problem(state) {
        soon(text)
    } else if state.updates.has_cancelled_auto_merge {
        soon(
            "nexus has updated its branch, which cancelled auto-merge: set it again on the forge"
                .into(),
        )
    } else if !unconfirmed.is_empty() {
        Some((unconfirmed_authors(&unconfirmed), 1))
    } else if state.was_idle
        && let Some(name) = activity.unanswered()
    {
        soon(format!(
            "the agent has published no answer to {name:.100}: answer or resolve the thread on the \
             forge, or instruct the agent with `nexus task reopen {task} TEXT`"
        ))
    } else if let Some(bot) = bot {
        soon(format!(
            "the bot {:.100} requests changes: add it to trusted_bots in .nexus.toml, reply to its \
             comments, or dismiss its review",
            bot.name
        ))
    } else {
        obstacle_problem(state).or_else(|| awaited_check(state))
    }
}

fn obstacle_problem(state: &State<'_>) -> Option<(Problem, u32)> {
    let State { pull, target, task, updates, .. } = state;
    let soon = |text: String| Some((Problem::from(text), SOON));
    match pull.obstacle.as_ref()? {
        Obstacle::Behind if updates.count >= UPDATES_MAX => soon(format!(
            "{target} keeps moving before it is merged, so nexus has stopped updating it: update \
             its branch on the forge, and merge it"
        )),
        Obstacle::Behind if state.can_update => None,
        Obstacle::Behind => {
            let fix = "update its branch on the forge";
            let why = updates.failure().unwrap_or(fix);
            soon(format!("it must contain the latest commit of {target}: {why}"))
        }
        Obstacle::Dequeued(why) => soon(format!(
            "the forge's merge queue has removed it ({why:.100}): queue it again, or pass the \
             failure on with `nexus task reopen {task} TEXT`"
        )),
        Obstacle::Blocked if status(state).step == PullStep::Blocked => {
            Some(("a rule of the forge blocks its merge: its page names the rule".into(), LATER))
        }
        Obstacle::Blocked | Obstacle::Draft | Obstacle::NeedsReview | Obstacle::Queued => None,
    }
}

/// Returns the problem of a check whose result may never come. CI may leave drafts out.
fn awaited_check(state: &State<'_>) -> Option<(Problem, u32)> {
    let State { pull, activity, .. } = state;
    if let Some(check) = activity.checks.iter().find(|it| it.state == CheckState::Pending) {
        let name = shown(&check.name);
        let text = format!("the CI job {name} does not finish: cancel it, and run it again");
        return Some((text.into(), MUCH_LATER));
    }
    if pull.obstacle == Some(Obstacle::Draft) {
        return None;
    }

    let name = shown(activity.missing.first()?);
    let text = format!(
        "the forge requires the check {name}, which nothing has reported: start it, or change the \
         branch's rule"
    );
    Some((text.into(), if activity.is_running { MUCH_LATER } else { LATER }))
}

fn shown(check: &str) -> String {
    format!("{:.100}", check.replace(char::is_control, " "))
}

fn check_problem(state: &State<'_>) -> Option<String> {
    let State { task, target, .. } = state;
    let has_given_up = state.can_update && state.updates.count >= UPDATES_MAX;
    // A matrix cancels its other jobs after a failure, and a new run cancels an older one.
    let is_replaced = has_check(state, CheckState::Failed) || has_check(state, CheckState::Pending);
    state.activity.checks.iter().find_map(|check| {
        let name = shown(&check.name);
        Some(match check.state {
            CheckState::Pending | CheckState::Passed => return None,
            // Another run would test the same outdated commit.
            CheckState::Failed if has_given_up => format!(
                "the CI job {name} fails without the latest commit of {target}, and nexus has \
                 stopped after five updates: update its branch on the forge"
            ),
            CheckState::Failed => format!(
                "the CI job {name} still fails after the agent's turn: run it again, or instruct \
                 the agent with `nexus task reopen {task} TEXT`"
            ),
            CheckState::RunnerFailed => {
                format!("the runner of the CI job {name} has failed: run the job again")
            }
            CheckState::NeedsAction => {
                format!("the CI job {name} waits for a person: approve or start it on the forge")
            }
            CheckState::Cancelled if is_replaced => return None,
            CheckState::Cancelled => format!("the CI job {name} was cancelled: run it again"),
        })
    })
}

fn too_much(task: TaskId) -> Problem {
    format!(
        "it has more comments than nexus follows: pass new ones on with `nexus task reopen {task} \
         TEXT`"
    )
    .into()
}

/// Returns the problem of a conflict that no agent resolves.
fn conflict(branch: &str) -> Problem {
    let text = format!(
        "the forge reports that it conflicts with its target branch: merge that branch into \
         {branch}, and push the result to origin. If git finds no conflict, push an empty commit, \
         so that the forge checks again"
    );
    Problem::new(Cause::PullRequestConflict, text)
}

fn unconfirmed_authors(authors: &[&str]) -> Problem {
    let names = match authors {
        [first, second] => format!("{first:.40} and {second:.40}"),
        [first, others @ ..] if !others.is_empty() => {
            format!("{first:.40} and {} others", others.len())
        }
        only => format!("{:.40}", only.concat()),
    };
    let text = format!(
        "the agent did not get the comments of {names}, because the forge login cannot confirm \
         their write access. Ask them to request changes, or reply to the comments on the forge"
    );
    Problem::new(Cause::UnconfirmedComments, text)
}

#[cfg(test)]
mod tests;
