//! `nexus task wait`: follows a task. A script returns when a person is needed, and a terminal asks
//! that person.
//!
//! No signal is handled, so Ctrl-C ends only this command.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::anyhow;
use nexus_contract::board::{
    Action, Board, BoardInput, Code, NextStep, Situation, Stage, StepKind, Wait, WorkerWait,
};
use nexus_contract::http::Reading;
use nexus_contract::repos::CONFIGURE_CRITERION;
use nexus_contract::tasks::{GetTask, GetTaskInput, Task};
use nexus_contract::{ApiError, ErrorCode, Hint, Reason};
use nexus_node_format::time::local_times;
use tokio::time::{Instant, sleep};

use super::agent_steps::AgentSteps;
use super::{answer, approve, own_clone, show};
use crate::inbox::{awaits_start, next_commands, pass};
use crate::out::Out;
use crate::person::CallerArgs;
use crate::{Exit, Failure, prompt};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The time for which the node may be unreachable, as during a restart.
const UNREACHABLE_MAX: Duration = Duration::from_secs(120);
/// The time for which a review may lack a machine for its check or its first reviewer before a
/// person is needed. A worker that restarts is missing for a moment too.
const NO_MACHINE_MAX: Duration = UNREACHABLE_MAX;
/// The steps that explain why a task is at work again.
const SETBACKS: [StepKind; 4] =
    [StepKind::CheckFailed, StepKind::Refused, StepKind::Conflicted, StepKind::Released];

/// The limit of `--timeout`. It is checked between requests, so it never interrupts a change.
#[derive(Debug, Clone, Copy)]
pub(super) struct Deadline {
    start: Instant,
    seconds: Option<u64>,
}

impl Deadline {
    /// Starts the time. Without `seconds`, it never runs out.
    pub(super) fn after(seconds: Option<u64>) -> Self {
        Self { start: Instant::now(), seconds }
    }

    /// Fails with `code` if the time for watching a task has run out.
    pub(super) fn check(self, id: &str, code: ErrorCode) -> Result<(), ApiError> {
        let Some(seconds) = self.seconds.filter(|it| self.start.elapsed().as_secs() >= *it) else {
            return Ok(());
        };
        let text = format!("timed out after {seconds}s while watching task {id}");
        let hint = format!("the task was not stopped: `nexus task wait {id}` resumes watching");
        let error = ApiError::new(code, text).with_reason(Reason::TimedOut);
        Err(error.with_task_id(id).with_hint(Hint::text(hint)))
    }
}

/// The stage that a followed task has to reach for the exit code 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Goal {
    Review,
    Done,
}

impl Goal {
    /// Returns the command's exit code, given that of a task in this stage.
    fn exit(self, exit: Exit, stage: Stage) -> Exit {
        let is_missed = self == Self::Done && stage != Stage::Done;
        if is_missed && exit == Exit::Done { Exit::NeedsPerson } else { exit }
    }
}

/// The last known states of the followed task and of its subtasks, by id.
#[derive(Default)]
struct States {
    /// The last line that was printed about each task.
    lines: BTreeMap<String, String>,
    /// The time since which each review lacks a machine.
    no_machine_since: BTreeMap<String, Instant>,
}

impl States {
    /// Records a line about a task, and returns whether it differs from that task's last one.
    fn record_line(&mut self, id: &str, line: &str) -> bool {
        self.lines.insert(id.to_owned(), line.to_owned()).is_none_or(|last| last != line)
    }

    /// Like [`exit_of`], but gives a missing machine time to come back.
    fn exit(&mut self, task: &Task, person: &str) -> Option<Exit> {
        if lacks_machine(task) {
            let since = self.no_machine_since.entry(task.id.clone()).or_insert_with(Instant::now);
            if since.elapsed() < NO_MACHINE_MAX {
                return None;
            }
        } else {
            self.no_machine_since.remove(&task.id);
        }
        exit_of(task, person)
    }
}

/// The part of a task's way that was shown.
struct Follower<'a> {
    caller: &'a CallerArgs,
    goal: Goal,
    /// The name of the person who watches.
    person: String,
    is_interactive: bool,
    states: States,
    agent_steps: AgentSteps,
    /// The time up to which steps were shown; `None` before the first look.
    last_step: Option<String>,
    /// The subtasks and requests that the person has left for later.
    postponed: BTreeSet<String>,
    /// The code of a timeout. As in `nexus send`, it tells an outage from a task that takes long.
    timeout_code: ErrorCode,
    /// True if the person has cancelled the task here, and so has seen its end.
    has_cancelled: bool,
}

/// Follows a task, and returns the exit code of its outcome.
pub(crate) async fn follow(
    caller: &CallerArgs,
    id: &str,
    timeout_seconds: Option<u64>,
    out: &mut Out,
) -> Result<Exit, Failure> {
    let mut comment = None;
    Box::pin(follow_until(Goal::Review, caller, id, &mut comment, timeout_seconds, out)).await
}

/// Follows a task for `nexus task approve --wait`, which succeeds only if the task is done. The
/// comment goes with the person's approval.
pub(super) async fn follow_to_merge(
    caller: &CallerArgs,
    id: &str,
    mut comment: Option<String>,
    timeout_seconds: Option<u64>,
    out: &mut Out,
) -> Result<Exit, Failure> {
    let exit =
        Box::pin(follow_until(Goal::Done, caller, id, &mut comment, timeout_seconds, out)).await;
    if comment.is_some() {
        out.warning(&format!("you did not approve task {id} here: the comment was not added"));
    }
    exit
}

async fn follow_until(
    goal: Goal,
    caller: &CallerArgs,
    id: &str,
    comment: &mut Option<String>,
    timeout_seconds: Option<u64>,
    out: &mut Out,
) -> Result<Exit, Failure> {
    let is_interactive = prompt::is_interactive(out);
    let deadline = Deadline::after(timeout_seconds);
    let mut follower = Follower {
        caller,
        goal,
        person: caller.person.name(&caller.local),
        is_interactive,
        states: States::default(),
        agent_steps: AgentSteps::default(),
        last_step: None,
        postponed: BTreeSet::new(),
        timeout_code: ErrorCode::Conflict,
        has_cancelled: false,
    };
    if is_interactive {
        out.note(&format!("Ctrl-C only stops watching, and `nexus task wait {id}` resumes."));
    }
    let mut failing_since = None;
    let exit = loop {
        match Box::pin(follower.advance(id, comment, out)).await {
            Ok(Some(exit)) => break exit,
            Ok(None) => failing_since = None,
            Err(Failure::Refused(error))
                if (Exit::of(error.code) != Exit::Failed || error.code == ErrorCode::Busy)
                    && follower.last_step.is_some()
                    && failing_since.get_or_insert_with(Instant::now).elapsed()
                        < UNREACHABLE_MAX =>
            {
                follower.tell(id, &format!("Waiting for nexus: {}", error.describe(|_| None)), out);
                // `no_quorum` would claim that the task was never created.
                let lacks_quorum = error.code == ErrorCode::NoQuorum;
                follower.timeout_code =
                    if lacks_quorum { ErrorCode::UnknownOutcome } else { error.code };
            }
            Err(failure) => return Err(failure),
        }
        deadline.check(id, follower.timeout_code)?;
        sleep(POLL_INTERVAL).await;
    };
    Box::pin(follower.conclude(id, out)).await?;
    Ok(exit)
}

impl Follower<'_> {
    /// Looks at the task once, and returns an exit code if the wait is over.
    async fn advance(
        &mut self,
        id: &str,
        comment: &mut Option<String>,
        out: &mut Out,
    ) -> Result<Option<Exit>, Failure> {
        let input = GetTaskInput { task_id: id.to_owned(), full: None };
        let (task, json) = self.caller.person.peek::<GetTask>(&self.caller.local, &input).await?;
        let is_stale = json.get("stale").is_some_and(|stale| stale == true);
        self.timeout_code = if is_stale { ErrorCode::UnknownOutcome } else { ErrorCode::Conflict };
        if is_stale {
            let text = match json.get("catchingUp") {
                Some(_) => "Waiting for this machine to catch up: see `nexus status`.",
                None => "Waiting for a majority of the machines: see `nexus status`.",
            };
            self.tell(id, text, out);
            return Ok(None);
        }
        if task.schedule.is_some() || task.situation() == Situation::ToDo {
            let kind = if task.schedule.is_some() { "a schedule" } else { "a to-do" };
            return Err(anyhow!("task {id} is {kind}: run `nexus task start {id} --wait`").into());
        }
        let exit = self.states.exit(&task, &self.person);
        if exit.is_none() || self.last_step.is_none() {
            self.show_progress(&task, exit.is_none(), out).await?;
        }
        let has_ended = matches!(task.stage(), Stage::Done | Stage::Cancelled | Stage::Failed);
        if has_ended || (exit.is_some() && !self.is_interactive) {
            return Ok(exit.map(|it| self.goal.exit(it, task.stage())));
        }
        if exit.is_some() {
            let exit = self.ask(id, &task, comment, out).await?;
            return Ok(exit.map(|it| self.goal.exit(it, task.stage())));
        }
        if task.situation() != Situation::SubtasksRunning {
            return Ok(None);
        }
        for id in task.plan.iter().flat_map(|plan| &plan.subtasks) {
            let subtask = match approve::get(self.caller, id).await {
                Err(Failure::Refused(error)) if error.code == ErrorCode::NotFound => continue,
                read => read?,
            };
            let is_open = !matches!(subtask.stage(), Stage::Done | Stage::Cancelled);
            if !is_open || self.states.exit(&subtask, &self.person).is_none() {
                continue;
            }
            if !self.is_interactive {
                out.note(&show::heading(&subtask));
                return Ok(Some(Exit::NeedsPerson));
            }
            let key = format!("{id} {} {}", subtask.updated_at, subtask.situation().label());
            let mut no_comment = None;
            if !self.postponed.contains(&key)
                && self.ask(&task.id, &subtask, &mut no_comment, out).await?.is_some()
            {
                self.postponed.insert(key);
                out.note(&format!("Task {id} waits in `nexus inbox`. Still following its plan."));
            }
        }
        Ok(None)
    }

    /// Asks the person about a task that waits. Returns an exit code if they leave it for later.
    async fn ask(
        &mut self,
        followed: &str,
        task: &Task,
        comment: &mut Option<String>,
        out: &mut Out,
    ) -> Result<Option<Exit>, Failure> {
        let caller = self.caller;
        let postponed = &mut self.postponed;
        let asked = match waiting_for(task) {
            Some(Wait::Approval) => pass::approvals_of(caller, task, postponed, out).await,
            Some(Wait::Consent { .. }) => pass::consent_for(caller, task, postponed, out).await,
            Some(Wait::Answer { .. }) => pass::new_messages(caller, postponed, out).await,
            // Somebody else reviews it.
            _ if task.next_step().is_none() && task.stage() == Stage::Review => Ok(()),
            _ => match Box::pin(answer::ask(caller, &task.id, comment, out)).await {
                Ok(None) => return Ok(exit_of(task, &self.person)),
                answered => answered.map(|action| {
                    // A subtask's end is not that of its plan.
                    let is_followed = task.id == followed;
                    self.has_cancelled = is_followed && action == Some(Action::Cancel);
                }),
            },
        };
        match asked {
            // The task has changed since it was shown, and is shown again.
            Err(Failure::Refused(error)) if error.code == ErrorCode::Conflict => {
                out.error(&error.describe(|_| None));
            }
            asked => asked?,
        }
        if task.next_step().is_none() {
            self.tell(&task.id, &state_line(task), out);
        }
        Ok(None)
    }

    /// Prints the task's state if it is new, after the setbacks that have led to it.
    async fn show_progress(
        &mut self,
        task: &Task,
        shows_state: bool,
        out: &mut Out,
    ) -> Result<(), Failure> {
        if self.last_step.as_ref() != Some(&task.updated_at) {
            if let Some(seen) = &self.last_step {
                let steps = answer::load(self.caller, &task.id).await?.steps;
                let is_new = |at: &String| seen < at && *at <= task.updated_at;
                for step in steps.iter().filter(|it| is_new(&it.at) && SETBACKS.contains(&it.did)) {
                    let text = show::step_line(step);
                    // A command or an output may have further lines.
                    let more = if text.trim_end().contains('\n') { " …" } else { "" };
                    out.note(&format!("{}{more}", text.lines().next().unwrap_or_default()));
                }
            }
            self.last_step = Some(task.updated_at.clone());
        }
        if shows_state {
            self.tell(&task.id, &state_line(task), out);
        }
        if self.is_interactive {
            self.agent_steps.show(self.caller, task, out).await;
        }
        Ok(())
    }

    /// Prints a line about a task, unless it repeats that task's last one.
    fn tell(&mut self, id: &str, line: &str, out: &mut Out) {
        if self.states.record_line(id, line) {
            out.remark(line);
        }
    }

    /// Prints the outcome. In a terminal, it offers to bring a merged result into the clone.
    async fn conclude(&self, id: &str, out: &mut Out) -> Result<(), Failure> {
        let caller = self.caller;
        let task_id = Some(id.to_owned());
        let input = BoardInput { action: Action::Show, task_id, ..BoardInput::default() };
        let (found, json) = caller.person.peek::<Board>(&caller.local, &input).await?;
        let task = match &found.task {
            Some(task) if !out.is_json() => task,
            Some(_) | None => {
                out.value(&json);
                let printed = Vec::from_iter(found.task.as_ref().map(Reading::task));
                caller.note_printed(printed, out).await;
                return Ok(());
            }
        };
        if task.stage() != Stage::Done {
            if self.has_cancelled {
                return Ok(());
            }
            if !self.is_interactive || task.stage() == Stage::Cancelled {
                out.paragraph(&show::summary(&found.message, Some(task)), 0);
                show::outcome(task, &found, out);
                // Neither the description nor a proposed plan is printed.
                let reading = if awaits_start(task) {
                    Reading::task_title(task)
                } else {
                    Reading::task(task)
                };
                caller.note_printed(vec![reading], out).await;
            }
            out.hint(&match task.next_step() {
                Some(step) if step != NextStep::FixSettings => next_commands(task),
                Some(_) | None => format!("`nexus task show {id}` shows the details"),
            });
            return Ok(());
        }
        let hint = approve::approved(caller, &found, out).await;
        if !self.is_interactive {
            caller.note_printed(vec![Reading::task(task)], out).await;
        }
        if let Some(Code { landed: Some(_), target: Some(target), repository, .. }) = task.code()
            && self.is_interactive
        {
            // Tasks read the file from the cluster's branch, so nothing waits for a pull.
            if task.settings().is_some_and(|it| it.criteria == [CONFIGURE_CRITERION]) {
                hint.iter().for_each(|hint| out.hint(hint));
                out.hint(
                    "the repository is ready: `nexus task add \"TITLE\" --wait` starts a task",
                );
                return Ok(());
            }
            return Box::pin(own_clone::offer_update(&caller.local, repository, target, out)).await;
        }
        hint.iter().for_each(|hint| out.hint(hint));
        Ok(())
    }
}

pub(super) fn waiting_for(task: &Task) -> Option<&Wait> {
    task.board.as_ref()?.waiting_for.as_deref()
}

/// Returns whether a task is in review, and no machine can run its check or its first reviewer now.
fn lacks_machine(task: &Task) -> bool {
    task.stage() == Stage::Review
        && matches!(
            waiting_for(task),
            Some(
                Wait::Check { machine: None }
                    | Wait::FirstReview { machine: None, .. }
                    | Wait::Worker(WorkerWait::Offline { .. })
            )
        )
}

fn state_line(task: &Task) -> String {
    let work = task.board.as_ref();
    let machine = work.and_then(|work| work.started_on.as_ref());
    let place = if task.stage() == Stage::InProgress {
        machine.map(|it| format!(" on {it}"))
    } else {
        None
    };
    let why = work.and_then(|work| work.waiting.as_deref()).map(local_times).unwrap_or_default();
    let label = task.situation().label();
    format!("Task {}: {label}{}. {why}", task.id, place.unwrap_or_default()).trim_end().to_owned()
}

/// Returns the exit code for a task's state; `None` while it continues without the named person.
fn exit_of(task: &Task, person: &str) -> Option<Exit> {
    let is_in_review = task.stage() == Stage::Review;
    match waiting_for(task) {
        Some(Wait::Check { machine: Some(_) } | Wait::FirstReview { machine: Some(_), .. }) => {
            return None;
        }
        // In a review, these reasons mean that the check or the first review has not run.
        Some(Wait::Retrying { .. } | Wait::WorkPaused { .. }) if is_in_review => return None,
        Some(Wait::Worker(_)) if is_in_review => return Some(Exit::NeedsPerson),
        Some(Wait::Check { machine: None } | Wait::Approval | Wait::Consent { .. }) => {
            return Some(Exit::NeedsPerson);
        }
        Some(Wait::Answer { from }) if from.iter().any(|it| it.eq_ignore_ascii_case(person)) => {
            return Some(Exit::NeedsPerson);
        }
        Some(Wait::Declined { .. }) => return Some(Exit::Failed),
        _ => {}
    }
    let has_trouble = task.board.as_ref().is_some_and(|work| work.trouble.is_some());
    let check = task.code().and_then(|code| code.check.as_ref());
    match task.situation() {
        Situation::InReview if has_trouble || check.is_some_and(|it| !it.passed) => {
            Some(Exit::Failed)
        }
        Situation::InReview
        | Situation::Answered
        | Situation::PullRequestOpen
        | Situation::Done
        | Situation::Reverted => Some(Exit::Done),
        Situation::NeedsApproval | Situation::PlanProposed | Situation::Question => {
            Some(Exit::NeedsPerson)
        }
        Situation::CannotStart
        | Situation::OverBudget
        | Situation::PartlyDone
        | Situation::UnclearEnding
        | Situation::GaveUp
        | Situation::Escalated
        | Situation::Cancelled
        | Situation::Failed => Some(Exit::Failed),
        Situation::Waiting | Situation::Ready | Situation::SubtasksRunning | Situation::OnHold => {
            task.next_step().map(|_| Exit::NeedsPerson)
        }
        Situation::ToDo
        | Situation::Scheduled
        | Situation::Stalled
        | Situation::Paused
        | Situation::PausedByFailure
        | Situation::InProgress
        | Situation::Planning
        | Situation::Summarizing
        | Situation::Merging
        | Situation::Publishing => None,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn task(situation: &str, more: &Value) -> Task {
        let mut board = json!({"criteria": [], "risk": "low", "epoch": 1, "seconds": 0});
        board.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        let stage = if situation == "ready" { "ready" } else { "review" };
        let task = json!({
            "id": "7", "status": "running", "progress": 0, "created_at": "", "created_by": "",
            "updated_at": "", "updated_by": "", "situation": situation, "board": board,
            "stage": stage,
        });
        serde_json::from_value(task).unwrap()
    }

    fn exit(situation: &str, more: &Value) -> Option<Exit> {
        exit_of(&task(situation, more), "ann")
    }

    #[tokio::test(start_paused = true)]
    async fn deadline_passes_only_with_a_timeout() {
        let limited = Deadline::after(Some(60));
        let unlimited = Deadline::after(None);
        tokio::time::advance(Duration::from_secs(59)).await;
        limited.check("7", ErrorCode::Conflict).unwrap();
        tokio::time::advance(Duration::from_secs(1)).await;
        let error = limited.check("7", ErrorCode::NodeUnreachable).unwrap_err();
        assert_eq!(Exit::of(error.code), Exit::NotReachable);
        let details = error.to_json()["details"].take();
        assert_eq!([&details["reason"], &details["taskId"]], ["timed_out", "7"]);
        unlimited.check("7", ErrorCode::Conflict).unwrap();
    }

    #[test]
    fn only_finished_and_checked_work_is_a_success() {
        assert_eq!(exit("in_review", &json!({})), Some(Exit::Done));
        assert_eq!(exit("in_review", &json!({"trouble": "no evidence"})), Some(Exit::Failed));
        let check = json!({"waiting_for": {"kind": "check", "machine": "desk"}});
        assert_eq!(exit("in_review", &check), None);
        for unfinished in ["partly_done", "unclear_ending", "gave_up", "escalated", "cancelled"] {
            assert_eq!(exit(unfinished, &json!({})), Some(Exit::Failed), "{unfinished}");
        }
        assert_eq!(exit("question", &json!({})), Some(Exit::NeedsPerson));
        assert_eq!(exit("merging", &json!({})), None);
    }

    #[test]
    fn lines_of_a_parent_and_its_subtask_are_each_printed_once() {
        let mut states = States::default();
        assert!(states.record_line("1", "running") && states.record_line("2", "waiting"));
        assert!(!states.record_line("1", "running") && !states.record_line("2", "waiting"));
        assert!(states.record_line("2", "running"));
    }

    #[test]
    fn result_whose_check_has_not_run_is_no_success() {
        let label = json!({"kind": "worker", "cause": "unknown_label", "needs": ["gpu"]});
        let offline = json!({"kind": "worker", "cause": "offline", "machines": ["desk"]});
        for (wait, expected) in [
            (json!({"kind": "retrying", "error": "the disk is full"}), None),
            (json!({"kind": "work_paused", "person": "ann"}), None),
            (json!({"kind": "check", "machine": null}), Some(Exit::NeedsPerson)),
            (label, Some(Exit::NeedsPerson)),
            (offline.clone(), Some(Exit::NeedsPerson)),
        ] {
            assert_eq!(exit("in_review", &json!({"waiting_for": wait})), expected, "{wait}");
        }
        assert_eq!(exit("ready", &json!({"waiting_for": offline})), None);
    }

    #[tokio::test(start_paused = true)]
    async fn review_waits_for_a_missing_machine_only_for_a_while() {
        let waiting = |wait: Value| task("in_review", &json!({"waiting_for": wait}));
        let unchecked = waiting(json!({"kind": "check", "machine": null}));
        let checking = waiting(json!({"kind": "check", "machine": "desk"}));
        let checked = waiting(json!({"kind": "first_review", "profile": "pat", "machine": null}));
        let mut states = States::default();
        for (stuck, expected) in [(unchecked, Exit::NeedsPerson), (checked, Exit::Done)] {
            assert_eq!(states.exit(&stuck, "ann"), None);
            tokio::time::advance(NO_MACHINE_MAX).await;
            assert_eq!(states.exit(&stuck, "ann"), Some(expected));
            // The time starts again after a machine has come back.
            assert_eq!(states.exit(&checking, "ann"), None);
        }
    }

    #[test]
    fn approval_succeeds_only_if_the_task_is_done() {
        assert_eq!(Goal::Review.exit(Exit::Done, Stage::Review), Exit::Done);
        assert_eq!(Goal::Done.exit(Exit::Done, Stage::Review), Exit::NeedsPerson);
        assert_eq!(Goal::Done.exit(Exit::Failed, Stage::Review), Exit::Failed);
        assert_eq!(Goal::Done.exit(Exit::Done, Stage::Done), Exit::Done);
    }
}
