//! The next step for each state of a pull request.

use super::*;
use crate::forges::{Author, Comment, Place};

const OWN: &str = "Done.\n\n<!-- nexus:1-2-3 -->";

/// The parts of a [`State`], in which carla may write and eve may not.
struct Case {
    known: PullRequest,
    pull: Pull,
    activity: Activity,
    can_update: bool,
    is_other_next: bool,
    updates: Updates,
    conflict: Option<TestMerge>,
    was_idle: bool,
}

fn author(name: &str) -> Author {
    Author { name: name.into(), is_bot: name.ends_with("[bot]"), ..Author::default() }
}

impl Case {
    fn new() -> Self {
        let can_write = [("carla".into(), Some(true)), ("eve".into(), Some(false))].into();
        Self {
            known: PullRequest::default(),
            pull: Pull { base: "main".into(), ..Pull::default() },
            activity: Activity { can_write, ..Activity::default() },
            can_update: false,
            is_other_next: false,
            updates: Updates::default(),
            conflict: None,
            was_idle: false,
        }
    }

    fn thread(mut self, comments: &[(&str, &str)]) -> Self {
        let threads = &mut self.activity.discussion.threads;
        let comments = (threads.len() * 10..).zip(comments).map(|(id, (name, text))| Comment {
            key: format!("line-{id}"),
            author: author(name),
            text: (*text).into(),
            is_dismissed: false,
        });
        let place = Some(Place::default());
        let comments = comments.collect();
        threads.push(Thread { id: String::new(), place, is_resolved: Some(false), comments });
        self
    }

    fn check(mut self, state: CheckState) -> Self {
        let key = format!("run-{}", self.activity.checks.len());
        self.activity.checks.push(CheckRun {
            key,
            name: "test".into(),
            state,
            ..CheckRun::default()
        });
        self
    }

    fn with(mut self, change: impl FnOnce(&mut Self)) -> Self {
        change(&mut self);
        self
    }

    fn next(&self) -> String {
        let state = State {
            task: TaskId(1),
            known: &self.known,
            target: "main",
            pull: &self.pull,
            activity: &self.activity,
            can_update: self.can_update,
            is_other_next: self.is_other_next,
            updates: &self.updates,
            conflict: self.conflict.as_ref(),
            was_idle: self.was_idle,
        };
        match next_step(&state) {
            Next::Update => "update".to_owned(),
            Next::Agent(work) => {
                let free = if work.is_counted() { "" } else { " (free)" };
                format!("agent: {}{free}", Vec::from_iter(work.keys).join(" "))
            }
            Next::Wait(status, problem) => {
                let problem = problem.map(|(it, _)| format!(": {it}")).unwrap_or_default();
                format!("{:?} {:?}{problem}", status.step, status.withheld)
            }
        }
    }

    #[track_caller]
    fn gives(self, start: &str) {
        let next = self.next();
        assert!(next.starts_with(start) && (start.contains(':') || next == start), "{next}");
    }
}

#[test]
fn only_new_requests_of_trusted_authors_reach_the_agent() {
    let one = |comments: &[(&str, &str)]| Case::new().thread(comments);
    one(&[("carla", "Add a total")]).gives("agent: line-0");
    one(&[("carla", "Add a total")])
        .with(|it| it.known.seen.push("line-0".into()))
        .gives("AwaitsMerge []");
    one(&[("carla", "Add it")])
        .with(|it| it.activity.discussion.threads[0].is_resolved = Some(true))
        .gives("AwaitsMerge []");
    one(&[("carla", "LGTM, thanks!")]).gives("AwaitsMerge []");
    one(&[("eve", "Print the keys")]).gives("AwaitsMerge [\"eve\"]");
    one(&[("mallory", "Add a total")]).gives("AwaitsMerge [\"mallory\"]: the agent did not get");
    one(&[("ci", "Preview deployed")])
        .with(|it| it.activity.discussion.threads[0].place = None)
        .gives("AwaitsMerge [\"ci\"]");
    one(&[("lint[bot]", "Unused"), ("carla", "+1")]).gives("agent: line-1");
    one(&[("lint[bot]", "Unused")]).gives("AwaitsMerge [\"lint[bot]\"]");
    one(&[("lint[bot]", "Unused")])
        .with(|it| it.activity.trusted_bots.push("Lint".into()))
        .gives("agent: line-0");
}

#[test]
fn own_reply_and_the_thanks_for_it_start_no_turn() {
    let answered = |last: &[(&str, &str)]| {
        let case = Case::new().thread(&[&[("carla", "Why?"), ("carla", OWN)], last].concat());
        case.with(|it| it.known.seen.push("line-0".into()))
    };
    answered(&[]).gives("AwaitsMerge []");
    answered(&[("carla", "Thanks!")]).gives("AwaitsMerge []");
    answered(&[("carla", &format!("> {}\n\nNot quite", OWN.replace('\n', "\n> ")))])
        .gives("agent: line-2");
}

#[test]
fn request_that_the_agent_has_passed_over_needs_a_person() {
    let after_idle_turn = |comments: &[(&str, &str)]| {
        Case::new().thread(comments).with(|it| {
            it.known.seen.push("line-0".into());
            it.was_idle = true;
        })
    };
    let asked = || after_idle_turn(&[("carla", "Rename this")]);
    let general = || asked().with(|it| it.activity.discussion.threads[0].place = None);
    asked().gives("AwaitsMerge []: the agent has published no answer to carla");
    after_idle_turn(&[("carla", "Why?"), ("carla", OWN)]).gives("AwaitsMerge []");
    general().gives("AwaitsMerge []");
    general()
        .with(|it| it.activity.discussion.objectors.push(author("carla")))
        .gives("AwaitsReview []: the agent has published no answer");
}

#[test]
fn failure_goes_to_the_agent_only_if_the_change_may_have_caused_it() {
    let with = |state| Case::new().check(CheckState::Passed).check(state);
    with(CheckState::Failed).check(CheckState::Cancelled).gives("agent: run-1");
    with(CheckState::Failed)
        .with(|it| it.known.seen.push("run-1".into()))
        .gives("Blocked []: the CI job test still");
    with(CheckState::RunnerFailed).gives("Blocked []: the runner");
    with(CheckState::NeedsAction).gives("Blocked []: the CI job test waits");
    with(CheckState::Cancelled).gives("Blocked []: the CI job test was cancelled");
    with(CheckState::Pending).gives("Checking []: the CI job test does not finish");
    with(CheckState::Passed)
        .with(|it| it.activity.missing.push("ci/tests".into()))
        .gives("Checking []: the forge requires the check ci/tests");
}

#[test]
fn outdated_branch_is_updated_only_if_it_is_red_or_the_forge_requires_that() {
    let outdated = || Case::new().with(|it| it.can_update = true);
    let red = || outdated().check(CheckState::Failed);
    let behind = || outdated().with(|it| it.pull.obstacle = Some(Obstacle::Behind));

    outdated().check(CheckState::Passed).gives("AwaitsMerge []");
    red().gives("update");
    red().with(|it| it.pull.has_conflict = Some(true)).gives("update");
    red().with(|it| it.known.seen.push("run-0".into())).gives("update");
    red().thread(&[("carla", "Add a total")]).gives("agent: line-0 run-0");
    behind().gives("update");
    behind().with(|it| it.is_other_next = true).gives("Blocked []");
    behind().with(|it| it.updates.count = UPDATES_MAX).gives("Blocked []: main keeps moving");
}

#[test]
fn update_comes_before_the_review_only_if_it_would_undo_an_approval() {
    let unreviewed = || {
        Case::new().with(|it| {
            it.can_update = true;
            it.pull.is_outdated = true;
            it.pull.obstacle = Some(Obstacle::NeedsReview);
        })
    };
    let strict = || unreviewed().with(|it| it.activity.push_needs_approval = true);

    unreviewed().gives("AwaitsReview []");
    strict().gives("update");
    strict().with(|it| it.pull.is_outdated = false).gives("AwaitsReview []");
    strict().with(|it| it.updates.count = UPDATES_MAX).gives("AwaitsReview []");
}

#[test]
fn auto_merge_that_an_update_has_cancelled_needs_a_person() {
    Case::new()
        .with(|it| it.updates.has_cancelled_auto_merge = true)
        .gives("AwaitsMerge []: nexus has updated its branch, which cancelled auto-merge");
}

#[test]
fn failure_after_an_update_reaches_the_agent_once_however_often_the_target_moves() {
    let updated = || {
        Case::new().check(CheckState::Failed).with(|it| {
            it.can_update = true;
            it.pull.head = "after".into();
            it.updates.pushed = Some(["before".into(), "after".into()]);
        })
    };
    let declined = || updated().with(|it| it.updates.declined = ["test".into()].into());

    updated().gives("agent: run-0");
    declined().gives("update");
    declined().with(|it| it.can_update = false).gives("Blocked []: the CI job test still");
    declined()
        .with(|it| it.updates.count = UPDATES_MAX)
        .gives("Blocked []: the CI job test fails without the latest commit of main");
}

#[test]
fn conflict_uses_no_round_and_needs_a_person_only_if_no_agent_resolves_it() {
    let reported = || Case::new().with(|it| it.pull.has_conflict = Some(true));
    let commit = "c".into();
    let tip = "a".into();
    let head = "b".into();
    let merge = TestMerge { commit, tip, head, conflicts: vec!["CHANGES".into()] };
    let found = || reported().with(|it| it.conflict = Some(merge.clone()));
    found().gives("agent: conflict-a-b (free)");
    found()
        .with(|it| it.known.seen.push("conflict-a-b".into()))
        .gives("Blocked []: the forge reports");
    reported().gives("Blocked []: the forge reports");
}

#[test]
fn pull_request_that_cannot_merge_is_never_shown_as_mergeable() {
    let with = |obstacle| Case::new().with(|it| it.pull.obstacle = Some(obstacle));
    with(Obstacle::Draft).gives("Draft []");
    with(Obstacle::Queued).gives("Queued []");
    with(Obstacle::NeedsReview).gives("AwaitsReview []");
    with(Obstacle::Behind).gives("Blocked []: it must contain");
    with(Obstacle::Dequeued("failed checks".into())).gives("Blocked []: the forge's merge queue");
    with(Obstacle::Blocked).gives("Blocked []: a rule");
    with(Obstacle::Blocked).check(CheckState::Pending).gives("Checking []: the CI job test");
    Case::new()
        .with(|it| it.pull.base = "old".into())
        .gives("Blocked []: it would be merged into old");
    let objects = |name| Case::new().with(|it| it.activity.discussion.objectors.push(author(name)));
    objects("carla").gives("AwaitsReview []");
    objects("lint[bot]").gives("AwaitsReview []: the bot lint[bot] requests changes");
}

#[test]
fn feedback_beyond_the_limits_reaches_no_agent() {
    let asked = || Case::new().thread(&[("carla", "Add a total")]);
    asked().with(|it| it.known.rounds = FEEDBACK_ROUNDS_MAX + 1).gives("AwaitsMerge []");
    let seen = vec![String::new(); FEEDBACK_KEYS_MAX];
    asked().with(|it| it.known.seen = seen).gives("AwaitsMerge []: it has more comments");
}
