//! A log with details of steps, pauses of schedules, occurrences that take turns,
//! dependencies of plans, and causes of problems.

use nexus_domain::command::board::{Move, Observation, Plan};
use nexus_domain::command::landing::Follow;
use nexus_domain::command::repos::{AddRepo, Report, Stored, Submission};
use nexus_domain::command::schedules::ScheduleAction;
use nexus_domain::command::{BoardCommand, Command, RepoCommand};
use nexus_domain::tasks::{self, Outcome, Remarks, Stage, StepDetail, Waiting};
use nexus_domain::{Cause, Entry, Problem, TaskId, repos};

use super::owners::{ALPHA, ANNA, Owners, add, commit, holding, repo, step, stored};
use super::plans::{
    HOUR_MILLIS, act, add_schedule, create, fire_timers, goal, load, next_hour, start_as_it_is,
    subtasks, titled,
};

/// Returns the log.
pub(crate) fn log() -> Vec<Entry> {
    let mut owners = with_worker();
    let answered = conversation(&mut owners);
    dependent_plan(&mut owners, answered);
    overlapping_occurrences(&mut owners);
    paused_schedule(&mut owners);
    problems(&mut owners);
    owners.entries
}

fn with_worker() -> Owners {
    let mut owners = Owners::start();
    owners.run(ANNA, add(AddRepo { max_agents: 4, ..holding() }));
    owners
}

fn in_shop(title: &str) -> Plan {
    Plan { project: "shop".into(), ..titled(title) }
}

fn end_turn(owners: &mut Owners, task: TaskId, outcome: Outcome) {
    fire_timers(owners);
    let mut submission = Submission {
        base: commit("1"),
        result: Stored { commit: commit("1"), copies: vec![ALPHA.0] },
        remarks: Some(Remarks { outcome, ..Remarks::default() }),
        ..Submission::default()
    };
    submission.evidence.output = "Coupons already work.".into();
    owners.run(ALPHA, owners.report(task, Report::Submitted(Box::new(submission))));
}

/// Takes a task through each kind of step that has a detail, until it is done.
fn conversation(owners: &mut Owners) -> TaskId {
    let task = create(owners, in_shop("Check the coupons"));
    end_turn(owners, task, Outcome::Question);
    owners.run(ANNA, step(task, Move::Return));
    let why = Problem::new(Cause::Hook, "no secrets".into());
    owners.run(ALPHA, owners.report(task, Report::NotCommitted { why }));
    end_turn(owners, task, Outcome::GaveUp);
    owners.run(ALPHA, owners.report(task, Report::FollowedUp { text: "Try again".into() }));
    end_turn(owners, task, Outcome::Answer);
    owners.run(ANNA, step(task, Move::Accept));
    task
}

fn dependent_plan(owners: &mut Owners, needed: TaskId) {
    let task = create(owners, Plan { needs: vec![needed], ..goal() });
    fire_timers(owners);
    let epoch = load(owners, task).workflow.unwrap().epoch;
    let what = Observation::Proposed { text: "It takes two steps.".into(), subtasks: subtasks() };
    owners.run(
        ALPHA,
        Command::Board(BoardCommand::Observe { task, epoch, tokens: None, millis: None, what }),
    );
    owners.run(ANNA, step(task, Move::Confirm));
}

/// Resumes an occurrence that has given up, while a newer one waits for its review. Then returns
/// the newer one to its agent, and both ids.
fn overlapping_occurrences(owners: &mut Owners) -> [TaskId; 2] {
    let schedule = add_schedule(owners, in_shop("Tidy"));
    let [older, newer] = [Outcome::GaveUp, Outcome::Question].map(|outcome| {
        start_as_it_is(owners, schedule);
        let task = load(owners, schedule).schedule.unwrap().last.unwrap();
        end_turn(owners, task, outcome);
        task
    });
    owners.run(ALPHA, owners.report(older, Report::FollowedUp { text: "Try again".into() }));
    owners.run(ANNA, step(newer, Move::Return));
    fire_timers(owners);
    [older, newer]
}

fn paused_schedule(owners: &mut Owners) {
    let task = add_schedule(owners, titled("Report"));
    owners.run(ANNA, act(task, ScheduleAction::Pause));
    let due = next_hour(owners);
    owners.run(ANNA, act(task, ScheduleAction::Resume { next: due }));
    owners.skip(HOUR_MILLIS);
    let next = due + HOUR_MILLIS;
    let latest_clock = Some(due + 12 * HOUR_MILLIS);
    owners.run(ALPHA, act(task, ScheduleAction::Fire { due, next, latest_clock }));
}

fn stuck(branch: Option<&str>, cause: Cause) -> Command {
    let branch = branch.map(Into::into);
    let problem = Some(Problem::new(cause, "stuck".into()));
    Command::Repo(RepoCommand::SetStuck { repo: repo(), branch, problem })
}

/// Records each cause once, so that its bytes are pinned.
fn problems(owners: &mut Owners) {
    let rescue = Some(Problem::new(Cause::Rewritten, "it was reset".into()));
    let branch = "main".into();
    let from = Some(commit("1"));
    let to = stored("3");
    let to = Stored { copies: vec![ALPHA.0], ..to };
    let follow = Follow { repo: repo(), branch, from, to, rescue, ..Follow::default() };
    owners.run(ALPHA, Command::Repo(RepoCommand::Follow(Box::new(follow))));
    for cause in [
        Cause::PushRefused,
        Cause::PullRequestConflict,
        Cause::UnconfirmedComments,
        Cause::Queue { is_login: false },
        Cause::Origin { is_login: true },
    ] {
        owners.run(ALPHA, stuck(Some("main"), cause));
    }
    owners.run(ALPHA, stuck(None, Cause::Forge { node: Some(ALPHA.0), is_login: true }));
}

#[test]
fn history_tells_questions_and_replies_from_reviews() {
    use StepDetail::{Answer, FollowUp, GaveUp, HookRefusal, Question, Reply};
    let mut owners = with_worker();
    let task = conversation(&mut owners);
    let details = tasks::steps(&owners.store, task).filter_map(|step| step.unwrap().detail);
    assert_eq!(Vec::from_iter(details), [Answer, FollowUp, GaveUp, HookRefusal, Reply, Question]);
}

#[test]
fn occurrences_of_a_schedule_take_turns() {
    let mut owners = with_worker();
    let [older, newer] = overlapping_occurrences(&mut owners);
    let waiting = tasks::waiting_for(&owners.store, &load(&owners, newer)).unwrap();
    assert_eq!(waiting, Some(Waiting::Occurrence(older)));
    end_turn(&mut owners, older, Outcome::Answer);
    fire_timers(&mut owners);
    assert_eq!(load(&owners, newer).stage(), Stage::InProgress);
}

#[test]
fn expired_login_has_one_alert_for_git_and_the_forge() {
    let mut owners = with_worker();
    owners.run(ALPHA, stuck(Some("main"), Cause::Origin { is_login: true }));
    for (is_login, count) in [(false, 2), (true, 1)] {
        let command = RepoCommand::SetStuck { repo: repo(), branch: None, problem: None };
        owners.run(ALPHA, Command::Repo(command));
        owners.run(ALPHA, stuck(None, Cause::Forge { node: Some(ALPHA.0), is_login }));
        assert_eq!(repos::alerts(&owners.store).unwrap().len(), count);
    }
}
