//! Converts the parts of tasks from the state's types to the contract's.

use nexus_contract::board::Wait;
use nexus_contract::board::{
    Action, Code, NextStep, Placement, Promise, PullRequestState, Risk, Situation, Stage, Work,
};
use nexus_contract::repos::LandMode;
use nexus_contract::tasks::Task;
use nexus_contract::usage::whole_seconds;
use nexus_domain::command::Room;
use nexus_domain::reply::IdRange;
use nexus_domain::tasks::{self, PromiseStatus, StepKind};
use nexus_domain::{Cause, Fault, Read, TaskId, chat, clock, cluster, meetings, rooms};
use nexus_node_core::caller::participant;
use nexus_node_format::tasks::{retry_command, short_commit, started_agent_name};
use nexus_node_format::waiting::describe_wait;
use nexus_node_format::{time, to_u64};

use super::{BoardView, bases, code, waiting};
use crate::messaging::gates::{QUOTED_MAX, quote};

/// The maximum length of each message in a digest.
const DIGEST_CHARS_MAX: usize = 200;
/// The maximum length of the failure that is quoted in the reason for an escalation.
const FAILURE_CHARS_MAX: usize = 300;

/// Converts the criteria, assignment and review of a task.
pub(super) fn work(
    state: &BoardView<'_>,
    task: &tasks::Task,
    row: &tasks::Workflow,
) -> Result<Work, Fault> {
    let named = |id: &Option<String>| id.as_ref().map(|id| participant(state, id)).transpose();
    let machine = row.started.as_ref().map(|started| cluster::member(state, started.node));
    let moment = |tick: u64| {
        let now = clock::clock(state)?;
        Ok::<_, Fault>(time::text(now.at.saturating_add(tick.saturating_sub(now.tick))))
    };
    let change = row.change.clone().unwrap_or_default();
    let wait = state.wait_of(task, row)?;
    let is_finished = task.status.is_finished();
    let cancelled = if is_finished { Vec::new() } else { tasks::cancelled_needs(state, row)? };
    Ok(Work {
        criteria: row.criteria.clone(),
        owner: named(&row.owner)?,
        started_on: machine.transpose()?.flatten().map(|member| member.name),
        approver: named(if row.stage == tasks::Stage::Review {
            &row.reviewer
        } else {
            &row.approver
        })?,
        depends_on: row.needs.iter().map(TaskId::to_string).collect(),
        cancelled_dependencies: cancelled.iter().map(TaskId::to_string).collect(),
        risk: if row.is_risky { Risk::High } else { Risk::Low },
        confirmed: row.is_confirmed && row.stage != tasks::Stage::Unconfirmed,
        project: Some(row.project.clone()).filter(|project| !project.is_empty()),
        placement: row.placement.clone().map(|given| Placement {
            agent: given.agent,
            model: given.model,
            machine: given.machine,
            profile: given.profile,
            needs: given.needs.unwrap_or_default(),
        }),
        branch: change.branch,
        stack: change.is_stacked,
        issue: change.issue,
        reverts: change.reverts.map(|id| id.to_string()),
        code: code::code(state, task, row)?,
        waiting: wait.as_ref().map(|wait| describe_wait(&task.id.to_string(), wait)),
        waiting_for: wait.map(Box::new),
        epoch: row.epoch.0,
        until: row.until_tick.map(moment).transpose()?,
        trouble: trouble(state, task.id, row, &cancelled)?,
        reason: row.reason.clone(),
        promise: row.promise.as_ref().map(|row| promise(state, row)).transpose()?,
        tokens: row.tokens(),
        tokens_incomplete: row.total_tokens().is_some() && tasks::is_cost_incomplete(state, row)?,
        max_tokens: row.tokens_max,
        seconds: whole_seconds(row.worked_millis()),
    })
}

/// Returns why a task needs a person, with the failure that led to it.
fn trouble(
    state: &dyn Read,
    task: TaskId,
    row: &tasks::Workflow,
    cancelled: &[TaskId],
) -> Result<Option<String>, Fault> {
    let Some(problem) = &row.attention_reason else { return Ok(None) };
    // The stored reason names only the first dependency, but a retry drops all of them.
    if cancelled.len() > 1 && matches!(problem.cause(), Some(Cause::DependencyCancelled { .. })) {
        let ids: Vec<_> = cancelled.iter().map(TaskId::to_string).collect();
        return Ok(Some(format!("it depends on tasks {}, which will not be done", ids.join(", "))));
    }

    let reason = &problem.text;
    if row.stage != tasks::Stage::Escalated {
        return Ok(Some(reason.clone()));
    }
    let mut steps = tasks::steps(state, task)
        .skip_while(|step| step.as_ref().is_ok_and(|step| step.kind != StepKind::Escalated));
    let escalated_at = steps.next().transpose()?.map(|step| step.at);
    // A failure and the escalation that it causes are recorded at the same time.
    let failure = steps.next().transpose()?.filter(|step| {
        matches!(step.kind, StepKind::Refused | StepKind::CheckFailed | StepKind::Conflicted)
            && Some(step.at) == escalated_at
            && step.text != *reason
    });
    let Some(failure) = failure else { return Ok(Some(reason.clone())) };
    let line = full_text(&failure).split_whitespace().collect::<Vec<_>>().join(" ");
    let start = nexus_text::truncate(&line, FAILURE_CHARS_MAX);
    Ok(Some(format!("{reason}. Last failure: {}", start.trim_end_matches('.'))))
}

/// Returns the text of a step. If its check timed out, that includes the time and the fix.
pub(super) fn full_text(step: &tasks::Step) -> String {
    match step.check.as_ref().filter(|check| check.timed_out) {
        Some(check) => format!(
            "{} after {} s (`nexus repo add --check-timeout 1h` sets another limit)",
            step.text,
            check.millis / 1_000
        ),
        None => step.text.clone(),
    }
}

/// Returns the actions that are possible now: for the view's person, or else for someone.
pub(super) fn actions(state: &BoardView<'_>, task: &tasks::Task) -> Result<Vec<Action>, Fault> {
    if !state.lists_actions {
        return Ok(Vec::new());
    }
    if task.schedule.is_some() {
        return Ok(crate::work::schedules::actions(task));
    }
    let mut actions: Vec<_> =
        tasks::offered_actions(state, task, state.person)?.into_iter().map(action).collect();
    if actions.contains(&Action::Accept)
        && (bases::first_unapproved(state, task)?.is_some() || code::lacks_approver(state, task)?)
    {
        actions.retain(|it| *it != Action::Accept);
    }
    if super::todos::can_start(task) {
        actions.push(Action::Start);
    }
    Ok(actions)
}

/// Describes a task's situation, and what it waits for.
pub fn describe(task: &Task) -> String {
    let id = &task.id;
    let no_work = Work::default();
    let work = task.board.as_ref().unwrap_or(&no_work);
    let started =
        if work.started_on.is_some() { work.owner.as_ref().map(started_agent_name) } else { None };
    let owner = started.or_else(|| task.owner_name());
    let approver = work.approver.as_ref().map_or("a person", |approver| &approver.name);
    let stage = task.stage();
    let predicate = match task.situation() {
        Situation::Scheduled
        | Situation::Stalled
        | Situation::Paused
        | Situation::PausedByFailure => {
            return nexus_node_format::schedules::describe(task).unwrap_or_default();
        }
        Situation::PullRequestOpen => return describe_pull_request(task),
        Situation::Waiting if matches!(work.waiting_for.as_deref(), Some(Wait::Answer { .. })) => {
            "is paused".to_owned()
        }
        Situation::NeedsApproval | Situation::Waiting => "has not started".to_owned(),
        Situation::SubtasksRunning if stage == Stage::Waiting => "has a confirmed plan".to_owned(),
        Situation::ToDo
        | Situation::Ready
        | Situation::CannotStart
        | Situation::SubtasksRunning => match owner {
            Some(owner) => format!("is ready for {owner}"),
            None if work.waiting.is_some() => "is not assigned yet".to_owned(),
            None if task.board.is_some() => "is ready".to_owned(),
            None => "is ready to be claimed".to_owned(),
        },
        Situation::InProgress | Situation::Planning | Situation::Summarizing => {
            let epoch = task.board.as_ref().map(|work| format!(", epoch {}", work.epoch));
            let owner = owner.unwrap_or("a new agent");
            format!("is in progress with {owner}{}", epoch.unwrap_or_default())
        }
        Situation::PlanProposed => format!("waits for {approver} to confirm its plan"),
        Situation::InReview => format!("waits for {approver} to approve it"),
        Situation::PartlyDone => format!("waits for {approver}, and is only partly done"),
        Situation::UnclearEnding => format!("waits for {approver}, and may be unfinished"),
        Situation::Answered => format!("has an answer for {approver}, and no changes"),
        Situation::Question => format!("has a question for {approver}"),
        Situation::GaveUp => format!("waits for {approver}, because its agent gave up"),
        Situation::OnHold if stage == Stage::Merging => {
            "is approved, and is on hold in the merge queue".to_owned()
        }
        Situation::OnHold => "is on hold".to_owned(),
        Situation::Merging | Situation::Publishing => {
            let position = work.code.as_ref().and_then(|code| code.queue_position);
            format!("is approved, and is number {} in the merge queue", position.unwrap_or(1))
        }
        Situation::Escalated | Situation::OverBudget => "needs a person".to_owned(),
        Situation::Done => "is done".to_owned(),
        Situation::Reverted => "was reverted".to_owned(),
        Situation::Cancelled if task.plan.as_ref().is_some_and(has_undone_subtasks) => {
            "is cancelled, and so are its unfinished subtasks".to_owned()
        }
        Situation::Cancelled => "is cancelled".to_owned(),
        Situation::Failed => "has failed".to_owned(),
    };
    let trouble = work.trouble.as_deref().map(|why| why.trim_end_matches('.'));
    let trouble = trouble.map(|why| format!(": {why}")).unwrap_or_default();
    let code = if task.plan.is_none() { task.code() } else { None };
    let landing = code.map(|it| describe_landing(stage, it)).unwrap_or_default();
    let due_date = work.promise.as_ref().map(describe_due_date).unwrap_or_default();
    let waiting = work.waiting.as_ref().map(|why| format!(" {why}")).unwrap_or_default();
    format!("Task {id} {predicate}{trouble}.{landing}{due_date}{waiting}{}", next_step(task))
}

fn describe_pull_request(task: &Task) -> String {
    let url = task.code().and_then(|code| code.pull_request.as_deref()).unwrap_or_default();
    let mut phrases =
        task.code().map(nexus_node_format::tasks::pull_request_phrases).unwrap_or_default();
    phrases.extend(task.code().and_then(|code| code.pull_request_problem.clone()));
    let state =
        if phrases.is_empty() { String::new() } else { format!(" ({}).", phrases.join("; ")) };
    format!("Task {} has an open pull request: {url}{state}", task.id)
}

/// Returns whether a cancelled parent takes subtasks with it. They are cancelled shortly after it.
fn has_undone_subtasks(plan: &nexus_contract::board::Plan) -> bool {
    plan.cancelled > 0 || (!plan.subtasks.is_empty() && plan.done < plan.total)
}

/// Names the commands for a task that has come back to a person.
fn next_step(task: &Task) -> String {
    let id = &task.id;
    match task.next_step() {
        // Partial work returns to its review even if no file has changed.
        _ if task.has_resolution() && task.situation() != Situation::PartlyDone => format!(
            " It has changed since its approval: `nexus task show {id} --resolution` prints only \
             that difference, and `--diff` the whole change."
        ),
        Some(NextStep::RaiseBudget) => {
            format!(" To resume its subtasks, run `nexus task edit {id} --max-tokens NUMBER`.")
        }
        Some(NextStep::Requeue) if !task.cancelled_dependencies().is_empty() => format!(
            " To queue the same change again without task {}, run `nexus task approve {id}`.",
            task.cancelled_dependencies().join(", ")
        ),
        Some(NextStep::Requeue) if task.allows(Action::Assign) => format!(
            " To queue the same change again, run `nexus task approve {id}`. To have it changed, \
             {}.",
            waiting::retry(id)
        ),
        Some(NextStep::Retry) if !task.cancelled_dependencies().is_empty() => format!(
            " To start it without task {}, run `{}`.",
            task.cancelled_dependencies().join(", "),
            retry_command(task)
        ),
        Some(NextStep::Retry) => format!(
            " To retry, run `{}`; its `--comment` gives the agent instructions.",
            retry_command(task)
        ),
        // The reason for waiting, or the sentence itself, says what to do.
        Some(
            NextStep::Claim
            | NextStep::FixSettings
            | NextStep::ApproveStart
            | NextStep::ConfirmPlan
            | NextStep::Review
            | NextStep::Reply
            | NextStep::Requeue
            | NextStep::Cancel,
        )
        | None => String::new(),
    }
}

/// Says where the commit of an approved task is, or will be.
fn describe_landing(stage: Stage, code: &Code) -> String {
    let (Some(target), Some(branch)) = (&code.target, &code.branch) else { return String::new() };
    if stage == Stage::Merging {
        let commit = short_commit(code.commit.as_deref().unwrap_or_default());
        let check = match (&code.check, code.partial) {
            (Some(_), _) => " if the result passes the check",
            (None, true) => " unless a check of the repository fails on it",
            (None, false) => "",
        };
        if code.land == Some(LandMode::Pr) {
            format!(" Commit {commit} will go into a pull request for {target}{check}.")
        } else if code.land == Some(LandMode::Push) {
            format!(" Commit {commit} will be merged into {target} and pushed to origin{check}.")
        } else {
            format!(" Commit {commit} will be merged into {target}{check}.")
        }
    } else if stage == Stage::Review && code.pull_request_state == Some(PullRequestState::Merged) {
        " Its pull request was merged without this change.".to_owned()
    } else if stage == Stage::Cancelled && code.purged_at.is_some() {
        " Its commits were purged.".to_owned()
    } else if stage != Stage::Done || code.dropped.is_some() {
        String::new()
    } else if let Some(head) = &code.landed {
        let revert = code.reverted_by.as_ref().map(|id| format!(" Task {id} reverts it."));
        let head = short_commit(head);
        format!(" It was merged into {target} as {head}.{}", revert.unwrap_or_default())
    } else if let Some(url) = &code.pull_request {
        format!(" Its pull request is {url}")
    } else if code.has_changes() {
        format!(" Its commit stays on the branch {branch}.")
    } else {
        " It has no commit with changes, so nothing was merged.".to_owned()
    }
}

fn describe_due_date(Promise { by, at, state }: &Promise) -> String {
    let did = match state.as_str() {
        "asked" => "was asked to commit to",
        "confirmed" => "committed to",
        "kept" => "met",
        "broken" => "missed",
        _ => return format!(" The due date {at} no longer applies."),
    };
    format!(" {} {did} the due date {at}.", by.name)
}

/// Names the machines that have reached their daily limit, if one of these tasks is ready.
pub(super) fn token_limit_note(state: &dyn Read, tasks: &[Task]) -> Result<String, Fault> {
    let mut names = Vec::new();
    if tasks.iter().any(|task| task.board.is_some() && task.stage == Stage::Ready) {
        for (node, _) in
            tasks::worker_configs(state)?.into_iter().filter(|(_, it)| it.is_over_budget)
        {
            names.extend(cluster::member(state, node)?.map(|member| member.name));
        }
    }
    let names = names.join(", ");
    Ok(if names.is_empty() {
        names
    } else {
        format!(
            " The daily token limit is reached on \
         {names}."
        )
    })
}

/// Returns the newest 50 messages in the reader's rooms since its work on a task began.
pub(super) fn digest(state: &dyn Read, reader: &str, task: TaskId) -> Result<Vec<String>, Fault> {
    let began =
        tasks::task(state, task)?.and_then(|task| task.workflow).map_or(0, |work| work.began_at);
    let joined = meetings::news(state, reader, &[])?.into_iter().map(|news| news.meeting.room());
    let mut lines = Vec::new();
    let mut has_more = false;
    for room in joined.chain([Room::Global]) {
        let read = chat::cursor(state, &room, reader)?.map_or(0, |cursor| cursor.taken);
        let upto = chat::last_id(state, &room)?;
        let range = IdRange { after: read.max(upto.saturating_sub(QUOTED_MAX + 1)), upto };
        let unread = chat::load(state, &room, range, reader, usize::MAX)?;
        for message in unread.iter().filter(|message| message.at >= began) {
            let line = quote(message, DIGEST_CHARS_MAX);
            lines.push((message.at, format!("{} {line}", rooms::id_of(&room))));
        }
    }
    lines.sort_by_key(|(at, _)| *at);
    while to_u64(lines.len()) > QUOTED_MAX {
        lines.remove(0);
        has_more = true;
    }
    let more = has_more.then(|| "(earlier ones: read_messages)".to_owned());
    Ok(more.into_iter().chain(lines.into_iter().map(|(_, line)| line)).collect())
}

fn promise(state: &dyn Read, row: &tasks::Promise) -> Result<Promise, Fault> {
    let word = match row.status {
        PromiseStatus::Asked => "asked",
        PromiseStatus::Confirmed => "confirmed",
        PromiseStatus::Kept => "kept",
        PromiseStatus::Broken => "broken",
        PromiseStatus::Void => "void",
    };
    Ok(Promise { by: participant(state, &row.by)?, at: time::text(row.at), state: word.to_owned() })
}

/// Converts a stage.
pub(super) fn stage(stage: tasks::Stage) -> Stage {
    match stage {
        tasks::Stage::Unconfirmed => Stage::PendingApproval,
        tasks::Stage::Waiting => Stage::Waiting,
        tasks::Stage::Ready => Stage::Ready,
        tasks::Stage::InProgress => Stage::InProgress,
        tasks::Stage::Review => Stage::Review,
        tasks::Stage::Merging => Stage::Merging,
        tasks::Stage::Escalated => Stage::Escalated,
        tasks::Stage::Done => Stage::Done,
        tasks::Stage::Cancelled => Stage::Cancelled,
        tasks::Stage::Failed => Stage::Failed,
    }
}

/// Converts an action.
pub(super) fn action(action: tasks::Action) -> Action {
    match action {
        tasks::Action::Confirm => Action::Confirm,
        tasks::Action::Claim => Action::Claim,
        tasks::Action::Renew => Action::Renew,
        tasks::Action::Submit => Action::HandIn,
        tasks::Action::Release => Action::Release,
        tasks::Action::Accept => Action::Accept,
        tasks::Action::Return => Action::Return,
        tasks::Action::Reopen => Action::Reopen,
        tasks::Action::Assign => Action::Assign,
        tasks::Action::Depend => Action::Depend,
        tasks::Action::Promise => Action::Promise,
        tasks::Action::Decline => Action::Decline,
        tasks::Action::Cancel => Action::Cancel,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn described(stage: &str, actions: &[&str], mut code: Value) -> String {
        code["repository"] = json!("shop");
        let is_open = stage == "done" && code["pull_request_state"] == "open";
        let board = json!({
            "criteria": [], "risk": "low", "epoch": 3, "seconds": 0, "code": code,
        });
        let task = json!({
            "id": "7", "status": "running", "progress": 0, "created_at": "", "created_by": "",
            "updated_at": "", "updated_by": "", "board": board, "actions": actions, "stage": stage,
            "situation": is_open.then_some("pull_request_open"),
        });
        describe(&serde_json::from_value(task).unwrap())
    }

    #[test]
    fn task_is_called_done_only_once_its_pull_request_is_merged() {
        let with = |state: &str| json!({"pull_request": "URL", "pull_request_state": state});
        assert_eq!(described("done", &[], with("open")), "Task 7 has an open pull request: URL");
        assert_eq!(described("done", &[], with("merged")), "Task 7 is done.");
        let fix = json!({"target": "main", "branch": "task/7", "pull_request_state": "merged"});
        assert!(described("review", &[], fix).contains("was merged without this change"));
    }

    #[test]
    fn cancelled_parent_mentions_its_subtasks() {
        let task = json!({
            "id": "7", "status": "cancelled", "progress": 0, "created_at": "", "created_by": "",
            "updated_at": "", "updated_by": "", "actions": [], "stage": "cancelled",
            "plan": {"phase": "running", "revision": 1, "done": 1, "cancelled": 2, "total": 3},
        });
        let text = describe(&serde_json::from_value(task).unwrap());
        assert_eq!(text, "Task 7 is cancelled, and so are its unfinished subtasks.");
    }

    #[test]
    fn only_a_refused_task_suggests_another_approval() {
        assert!(
            described("escalated", &["accept", "assign"], json!({})).contains("task approve 7")
        );
        assert!(!described("escalated", &[], json!({})).contains("task approve 7"));
    }

    #[test]
    fn approval_of_an_unchecked_commit_promises_no_check() {
        let [target, branch, commit] = ["main", "task/1", "bb"].map(|it| Some(it.to_owned()));
        let code = Code { target, branch, commit, ..Code::default() };
        for (land, expected) in [
            (LandMode::Pr, " Commit bb will go into a pull request for main."),
            (LandMode::Push, " Commit bb will be merged into main and pushed to origin."),
            (LandMode::Merge, " Commit bb will be merged into main."),
        ] {
            let code = Code { land: Some(land), ..code.clone() };
            assert_eq!(describe_landing(Stage::Merging, &code), expected);
        }
        let partial = describe_landing(Stage::Merging, &Code { partial: true, ..code });
        assert!(partial.ends_with("into main unless a check of the repository fails on it."));
    }
}
