//! The owner, check and history of a task as text, shared by the web UI and the command line.

use nexus_contract::CallerId as _;
use nexus_contract::board::TestCounts;
use nexus_contract::board::{
    Check, Happened, Overlap, Participant, Placement, Situation, Stage, Step, Wait, Work,
};
use nexus_contract::board::{Code, PullRequestStep};
use nexus_contract::repos::LandMode;
use nexus_contract::tasks::Task;
use nexus_domain::command::repos;

use crate::names::shown_name;
use crate::test_counts;
use crate::time::local_text;

/// The length of an abbreviated commit id.
pub const SHORT_COMMIT_CHARS: usize = 7;
/// The sentence in a task's message that only suits a reader who is shown the diff.
pub const INCOMPLETE_DIFF_NOTE: &str = " The diff here is incomplete.";
/// The maximum number of files that an overlap names.
const OVERLAP_FILES_MAX: usize = 5;
/// The start of a branch with the unreviewed work of an offer's task, in the worker's clone.
const ABANDONED_IN_CLONE: &str = "abandoned/nexus/task-";
/// The same in the log, which accepts only `rescued/NAME`. Other rescued work starts with a number.
const ABANDONED_IN_LOG: &str = "rescued/task-";

/// Converts a check from the state's type to the contract's.
pub fn check_view(check: repos::Check) -> Check {
    let is_cut = nexus_text::notes(&check.output).next().is_some()
        || check.output.lines().any(|line| line.ends_with(" bytes omitted]"));
    let is_long = check.output.len() > nexus_domain::limits::team::OUTPUT_CHARS_MAX;
    let total = if is_cut || is_long { test_counts::total(&check.output) } else { None };
    let at_least = is_cut && total.is_none();
    let tests = total.or_else(|| test_counts::count(&check.output));
    let tests = tests.filter(|it| it.ran > 0 || !at_least);
    Check {
        tests: tests.map(|it| TestCounts { ran: it.ran, skipped: it.skipped, at_least }),
        passed: check.passed(),
        command: check.command,
        commit: check.commit.0,
        exit_code: check.exit_code,
        timed_out: check.timed_out,
        output: check.output,
        duration_ms: check.millis,
        flake: check.flake,
        red_base: check.red_base.map(String::from),
    }
}

/// Converts a landing mode from the state's type to the contract's.
pub fn land_view(land: repos::LandMode) -> LandMode {
    match land {
        repos::LandMode::Merge => LandMode::Merge,
        repos::LandMode::Push => LandMode::Push,
        repos::LandMode::PullRequest => LandMode::Pr,
        repos::LandMode::Branch => LandMode::Branch,
    }
}

/// Returns whether a task can be retried only with a higher token limit.
pub fn is_out_of_tokens(task: &Task) -> bool {
    let budget = task.board.as_ref().and_then(|work| work.tokens.zip(work.max_tokens));
    budget.is_some_and(|(used, most)| used >= most)
}

/// Returns the command that retries an escalated task, with a new limit if its tokens are used up.
pub fn retry_command(task: &Task) -> String {
    let limit = if is_out_of_tokens(task) { " --max-tokens NUMBER" } else { "" };
    format!("nexus task reassign {}{limit}", task.id)
}

/// Abbreviates a commit id.
pub fn short_commit(commit: &str) -> &str {
    commit.get(..SHORT_COMMIT_CHARS).unwrap_or(commit)
}

/// Names the branches of `task offer` in a text as its clone does, which has no remote for the log.
pub fn with_abandoned_branch(text: &str) -> String {
    text.replace(ABANDONED_IN_LOG, ABANDONED_IN_CLONE)
}

/// Returns the name of an agent that a worker started; its kind, such as `codex`, if it has none.
pub fn started_agent_name(agent: &Participant) -> &str {
    match agent.id.caller_kind().conversation() {
        Some((kind, _session)) if agent.name == agent.id => kind,
        Some(_) | None => shown_name(&agent.id, &agent.name),
    }
}

/// Returns the owner of a task, with the machine if a worker started it.
pub fn owner_text(task: &Task) -> Option<String> {
    let Some(Work { started_on: Some(machine), owner, .. }) = &task.board else {
        return task.owner_name().map(str::to_owned);
    };
    Some(format!("{} on {machine}", owner.as_ref().map_or("a new agent", started_agent_name)))
}

/// Returns the headings and texts of a submission's summary and output. Either text may be empty.
pub fn report(
    task: &Task,
    work: &Work,
    evidence: &nexus_contract::board::Evidence,
) -> [(&'static str, String); 2] {
    let is_answer = work.started_on.is_some() || task.plan.is_some() || task.outcome().is_some();
    let is_summary = is_answer && evidence.summary.is_empty();
    let summary = if is_summary { &evidence.output } else { &evidence.summary };
    let is_repeated = evidence.output.trim() == summary.trim();
    let output = if is_repeated { String::new() } else { evidence.output.clone() };
    [(summary_heading(task, work), summary.clone()), ("Output (not verified by nexus)", output)]
}

/// Returns the heading of a submission's summary, which says whose word it is.
fn summary_heading(task: &Task, work: &Work) -> &'static str {
    if task.outcome().is_some() {
        return "The agent says";
    }
    if task.plan.is_some() && task.stage() == Stage::Done {
        return "The combined answer";
    }
    let is_person = work.owner.as_ref().is_some_and(|owner| owner.id.caller_kind().is_person());
    if is_person { "The assignee's summary" } else { "The agent's summary" }
}

/// Describes the outcome of a check, such as `passed on commit 1a2b3c4 in 2.5 s`.
pub fn check_text(check: &Check) -> String {
    let outcome = match check.exit_code {
        _ if check.passed => "passed".to_owned(),
        _ if check.timed_out => "timed out".to_owned(),
        Some(code) => format!("failed with exit code {code}"),
        None => "was killed".to_owned(),
    };
    let seconds = check.duration_ms / 1_000;
    let tenths = check.duration_ms % 1_000 / 100;
    let remark = match (&check.red_base, &check.flake) {
        (Some(base), _) => format!("; it also fails without this task, on {}", short_commit(base)),
        (None, Some(_)) => "; it is flaky: the first run failed".to_owned(),
        (None, None) => String::new(),
    };
    let tests = check.tests.map(|TestCounts { ran, skipped, at_least }| {
        let least = if at_least { "at least " } else { "" };
        let noun = if ran == 1 { "test" } else { "tests" };
        format!(" ({least}{ran} {noun} ran, {skipped} skipped)")
    });
    let commit = short_commit(&check.commit);
    let tests = tests.unwrap_or_default();
    format!("{outcome} on commit {commit} in {seconds}.{tenths} s{tests}{remark}")
}

/// Returns the phrases that say for what an open pull request waits.
pub fn pull_request_phrases(code: &Code) -> Vec<String> {
    let Some(status) = &code.pull_request_status else { return Vec::new() };
    let awaited = format!("it waits for its checks: {}", status.awaited.join(", "));
    let step = match status.step {
        PullRequestStep::Checking if !status.awaited.is_empty() => &awaited,
        PullRequestStep::Checking => "its checks are running",
        PullRequestStep::Draft => "it is a draft",
        PullRequestStep::AwaitsReview => "it waits for a review",
        PullRequestStep::AwaitsMerge => "it waits for its merge",
        PullRequestStep::Queued => "it is in the forge's merge queue",
        PullRequestStep::Blocked => "it cannot merge",
    };
    let threads = match status.open_threads {
        0 => None,
        1 => Some("1 thread is unresolved".to_owned()),
        count => Some(format!("{count} threads are unresolved")),
    };
    let names = status.withheld.join(", ");
    let withheld =
        (!names.is_empty()).then(|| format!("the agent does not get the comments of {names}"));
    [step.to_owned()].into_iter().chain(threads).chain(withheld).collect()
}

/// Returns a warning for the reviewer if no node has checked the submitted commit.
pub fn unchecked_warning(work: &Work, stage: Stage, situation: Situation) -> Option<String> {
    let code = work.code.as_ref().filter(|code| code.has_changes())?;
    let commit = code.commit.as_ref()?;
    if stage != Stage::Review {
        return None;
    }
    let is_checked = code.check.as_ref().is_some_and(|check| check.commit == *commit);
    let is_pending = matches!(
        work.waiting_for.as_deref(),
        Some(
            Wait::Check { .. }
                | Wait::Worker(_)
                | Wait::Retrying { .. }
                | Wait::WorkPaused { .. }
                | Wait::Consent { .. }
                | Wait::Declined { .. }
        )
    );
    let why = if is_pending {
        "the check is still pending"
    } else if code.target.is_none() {
        "only a repository from `nexus repo add` has a check"
    } else if situation == Situation::PartlyDone {
        "the work is unfinished, so only the merge queue would check it"
    } else if work.started_on.is_some() {
        "the repository had no check command"
    } else if code.land == Some(LandMode::Branch) {
        "an approval runs none either, because the commit stays on its branch"
    } else {
        "a pushed commit is checked only after approval, in the merge queue"
    };
    (!is_checked).then(|| format!("nexus ran no check on commit {}: {why}.", short_commit(commit)))
}

/// Returns the warning about a result whose branch has the changes of an unapproved task.
pub fn unapproved_base_warning(id: &str) -> String {
    format!("Its branch also has the changes of task {id}, which is not approved.")
}

/// Lists the files of an overlap, or the first few of them.
pub fn overlap_files(overlap: &Overlap) -> String {
    let named: Vec<_> = overlap.files.iter().take(OVERLAP_FILES_MAX).map(String::as_str).collect();
    match overlap.files.len().saturating_sub(OVERLAP_FILES_MAX) {
        0 => named.join(", "),
        more => format!("{} and {more} more", named.join(", ")),
    }
}

/// Describes the profile, agent, model, machine and labels that a task requires.
pub fn placement_text(Placement { agent, model, machine, profile, needs }: &Placement) -> String {
    let parts = [("profile", profile), ("agent", agent), ("model", model), ("machine", machine)];
    let given = parts.iter().filter_map(|(what, name)| Some(format!("{what} {}", name.as_ref()?)));
    given.chain(needs.iter().map(|label| format!("label {label}"))).collect::<Vec<_>>().join(", ")
}

/// Adds the machine that sent a step to its actor's name, because any machine can use any name.
pub fn step_author(name: &str, step: &Step) -> String {
    name_with_machine(&step.by.id, name, step.machine.as_deref())
}

/// Adds a machine to the name of the person or agent with this id.
pub fn name_with_machine(id: &str, name: &str, machine: Option<&str>) -> String {
    match machine {
        // The name of an agent often has an @ already.
        Some(machine) if !id.caller_kind().is_person() => format!("{name} ({machine})"),
        Some(machine) if !name.ends_with(&format!("@{machine}")) => format!("{name}@{machine}"),
        Some(_) | None => name.to_owned(),
    }
}

/// Describes a step of the history with the names of the subcommands.
pub fn step_text(step: &Step) -> String {
    let text = &step.text;
    let did = match step.happened() {
        Happened::Assigned(Some(owner)) => return format!("assigned it to {owner}"),
        Happened::Promised(at) => return format!("committed to the due date {}", local_text(at)),
        Happened::DeclinedDueDate => return "declined the due date".to_owned(),
        Happened::RecordedMissedDueDate => return "recorded a missed due date".to_owned(),
        Happened::SubmittedWithoutEvidence => {
            let words = step.quote.as_ref().map(|quote| format!(": {quote}")).unwrap_or_default();
            return format!("submitted it without evidence{words}");
        }
        Happened::Merged(target) => return format!("merged it into {target}"),
        Happened::SawMerge(target) => return format!("saw it merged into {target}"),
        Happened::PreparedWorkspace if text.is_empty() => "prepared a workspace",
        Happened::PreparedWorkspace => return format!("prepared {text}"),
        Happened::WaitedForAnswer => "waited for an answer",
        Happened::MessagedAgent => "wrote to the agent",
        Happened::AnsweredBeforeComment => "answered before reading a comment",
        Happened::RescuedWork if text.is_empty() => "rescued unsaved work",
        Happened::RescuedWork => return format!("rescued {text}"),
        Happened::Published if text.is_empty() => "published it",
        Happened::Published => return format!("published it {text}"),
        Happened::Queued => return format!("queued it {text}"),
        Happened::UpdatedDueDate => "updated the due date",
        Happened::Assigned(None) => "assigned",
        Happened::ApprovedStart => "approved the start",
        Happened::Released => "released",
        Happened::Interrupted => "interrupted it",
        Happened::Submitted => "submitted",
        Happened::RefusedWork => "refused the work",
        Happened::FoundFailingCheck => "found that the check fails",
        Happened::Answered => "answered",
        Happened::Asked => "asked",
        Happened::GaveUp => "gave up",
        Happened::ProposedPlan => "proposed a plan",
        Happened::ConfirmedPlan => "confirmed the plan",
        Happened::CombinedAnswers => "combined the answers",
        Happened::ReviewedFirst => "reported",
        Happened::Commented => "commented",
        Happened::RequestedChanges => "requested changes",
        Happened::Replied => "replied",
        Happened::ResumedWork => "resumed the work",
        Happened::Approved => "approved",
        Happened::FinishedWithoutReview => "finished it without a review",
        Happened::CouldNotMerge => "could not merge it",
        Happened::Escalated => "asked a person",
        Happened::Cancelled => "cancelled",
        Happened::Reopened => "reopened",
        Happened::Edited => "edited",
        Happened::PausedSchedule => "paused it",
        Happened::ResumedSchedule => "resumed it",
        Happened::Other(name) => name,
    };
    let text = step.quote.as_ref().unwrap_or(text);
    let colon = if text.is_empty() { "" } else { ": " };
    let location = match (&step.file, step.line) {
        (Some(file), Some(line)) => format!(" on {file}:{line}"),
        (Some(file), None) => format!(" on {file}"),
        (None, _) => String::new(),
    };
    format!("{did}{location}{colon}{text}")
}

#[cfg(test)]
mod tests {
    use nexus_contract::board::Code;

    use super::*;

    fn check(commit: &str, exit_code: Option<i32>) -> Check {
        let commit = commit.to_owned();
        let passed = exit_code == Some(0);
        Check { commit, passed, exit_code, duration_ms: 2_550, ..Check::default() }
    }

    #[test]
    fn retry_asks_for_a_new_limit_only_if_the_tokens_are_used_up() {
        for (tokens, flag) in [(99, ""), (100, " --max-tokens NUMBER")] {
            let work = serde_json::json!({
                "criteria": [], "risk": "low", "epoch": 1, "seconds": 0,
                "tokens": tokens, "max_tokens": 100,
            });
            let task = serde_json::json!({
                "id": "7", "status": "running", "progress": 0, "created_at": "", "created_by": "",
                "updated_at": "", "updated_by": "", "board": work, "stage": "escalated",
            });
            let command = retry_command(&serde_json::from_value(task).unwrap());
            assert_eq!(command, format!("nexus task reassign 7{flag}"));
        }
    }

    #[test]
    fn check_text_names_the_outcome_and_the_commit() {
        let text = |exit_code| check_text(&check("1a2b3c4d5e", exit_code));
        assert_eq!(text(Some(0)), "passed on commit 1a2b3c4 in 2.5 s");
        assert!(text(Some(101)).starts_with("failed with exit code 101 on"));
        assert!(text(None).starts_with("was killed on"));
        assert!(
            check_text(&Check { timed_out: true, ..check("1a", None) }).starts_with("timed out")
        );
    }

    #[test]
    fn check_text_reports_a_flake_and_a_failing_base() {
        let flaky = Check { flake: Some(String::new()), ..check("bb", Some(0)) };
        assert!(check_text(&flaky).ends_with("it is flaky: the first run failed"));
        let red = Check { red_base: Some("aa".to_owned()), ..check("bb", Some(1)) };
        assert!(check_text(&red).ends_with("it also fails without this task, on aa"));
    }

    #[test]
    fn check_of_an_earlier_commit_does_not_vouch_for_the_submitted_one() {
        let warning = |check| {
            let code = Code { commit: Some("bb".to_owned()), check, ..Code::default() };
            unchecked_warning(
                &Work { code: Some(code), ..Work::default() },
                Stage::Review,
                Situation::InReview,
            )
        };
        assert_eq!(warning(Some(check("bb", Some(0)))), None);
        assert_eq!(
            warning(Some(check("aa", Some(0)))).unwrap(),
            "nexus ran no check on commit bb: only a repository from `nexus repo add` has a check."
        );
        assert!(warning(None).is_some());
    }

    #[test]
    fn warning_says_why_no_check_ran() {
        let warning = |started_on| {
            let commit = Some("bb".to_owned());
            let target = Some("main".to_owned());
            let code = Some(Code { commit, target, ..Code::default() });
            unchecked_warning(
                &Work { code, started_on, ..Work::default() },
                Stage::Review,
                Situation::InReview,
            )
        };
        assert!(warning(None).unwrap().ends_with("after approval, in the merge queue."));
        assert!(warning(Some("desk".to_owned())).unwrap().ends_with("had no check command."));
    }

    #[test]
    fn pending_check_is_not_called_missing() {
        let code = Some(Code { commit: Some("bb".to_owned()), ..Code::default() });
        let mut work = Work { code, ..Work::default() };
        for wait in [
            Wait::Check { machine: None },
            Wait::WorkPaused { person: "ann".to_owned() },
            Wait::Consent { machines: vec!["desk".to_owned()] },
            Wait::Declined { machines: vec!["desk".to_owned()] },
        ] {
            work.waiting_for = Some(wait.into());
            let warning = unchecked_warning(&work, Stage::Review, Situation::InReview).unwrap();
            assert!(warning.ends_with("still pending."), "{warning}");
        }
    }

    #[test]
    fn started_agent_without_a_name_is_shown_by_its_kind() {
        let agent = |name: &str| Participant { id: "codex:01a2".to_owned(), name: name.to_owned() };
        assert_eq!(started_agent_name(&agent("codex@shop#2")), "codex@shop#2");
        assert_eq!(started_agent_name(&agent("codex:01a2")), "codex");
    }
}
