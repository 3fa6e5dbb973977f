//! The result of a task: the check that a node ran, its owner's own report, and where it lands.

use maud::{Markup, html};
use nexus_contract::CallerId as _;
use nexus_contract::board::{Check, Code, Evidence, Situation, Stage, Step};
use nexus_contract::repos::LandMode;
use nexus_contract::tasks::Task;
use nexus_node_format::tasks::{overlap_files, short_commit};
use nexus_vendors::install::quoted;

use super::path;
use crate::strings::tasks as strings;
use crate::ui::{self, Tone, lucide};
use crate::{markdown, reasons};

/// Returns the latest check, unless it says nothing about the task's current commit.
pub(super) fn current_check(stage: Stage, code: &Code) -> Option<&Check> {
    code.check.as_ref().filter(|check| {
        // The merge queue checks a merge, which is another commit.
        let is_of_merge = if check.passed {
            stage == Stage::Done && (code.landed.is_some() || code.pull_request.is_some())
        } else {
            !matches!(stage, Stage::Review | Stage::Merging | Stage::Done)
        };
        code.commit.as_ref() == Some(&check.commit) || is_of_merge
    })
}

/// Renders the outcome of a check in two words.
pub(crate) fn check_chip(has_passed: bool) -> Markup {
    let (tone, icon, label) = if has_passed {
        (Tone::Success, lucide::LuCircleCheck, strings::check_passed())
    } else {
        (Tone::Danger, lucide::LuCircleX, strings::check_failed())
    };
    html! { span.chip.toned.(tone.class()) { (ui::icon(icon)) (label) } }
}

/// Renders a check. The output of a failed one is unfolded.
pub(crate) fn check(check: &Check) -> Markup {
    let outcome = match check.exit_code {
        _ if check.passed => strings::check_passed().to_owned(),
        _ if check.timed_out => strings::check_timed_out().to_owned(),
        Some(code) => strings::check_exited(code),
        None => strings::check_killed().to_owned(),
    };
    let (tone, icon) = if check.passed {
        (Tone::Success, lucide::LuCircleCheck)
    } else {
        (Tone::Danger, lucide::LuCircleX)
    };
    // Rounding up keeps a quick check from reading as "0.0 s".
    let tenths = check.duration_ms.div_ceil(100).max(1);
    let seconds = format!("{}.{}", tenths / 10, tenths % 10);
    html! {
        // The id changes with the result, so that a live page unfolds a new failure.
        details.task-check.(tone.class()) id={ "check-" (check.commit) "-" (tone.class()) }
            open[!check.passed] {
            summary {
                b.toned { (ui::icon(icon)) (outcome) }
                code.truncate { (ui::text(&check.command)) }
                span.muted { (strings::check_run(short_commit(&check.commit), seconds)) }
                @if let Some(tests) = check.tests {
                    @let ran = format!("{}{}", tests.ran, if tests.at_least { "+" } else { "" });
                    span.muted { (strings::check_tests(ran, tests.skipped)) }
                }
            }
            @if check.output.trim().is_empty() { p.muted { (strings::no_output()) } }
            @else { (ui::output(&check.output)) }
        }
        @if let Some(output) = &check.flake {
            details.fold { summary { (strings::check_flaky()) } (ui::output(output)) }
        }
        @if let Some(base) = &check.red_base {
            (ui::callout(Tone::Attention, &html! { (strings::check_red_base(short_commit(base))) }))
        }
    }
}

/// Renders the report of a submission, and says whose word it is.
pub(crate) fn report(
    task: &Task,
    submitted: &Step,
    evidence: &Evidence,
    lists_files: bool,
) -> Markup {
    let is_person = submitted.by.id.caller_kind().is_person();
    let has_worker = task.board.as_ref().is_some_and(|work| work.started_on.is_some());
    let is_of_worker = has_worker && !is_person && task.plan.is_none();
    let text = submitted.text.trim();
    let (own, of_worker) = if is_of_worker { ("", text) } else { (text, "") };
    // The properties and the history already name the branch.
    let is_routine = of_worker == format!("The changes are on the branch task/{}.", task.id);
    let mut texts = vec![own, evidence.output.trim()];
    texts.retain(|text| !text.is_empty());
    texts.dedup();
    let files = if lists_files { evidence.files.as_slice() } else { &[] };
    html! {
        @if !texts.is_empty() || !files.is_empty() || !of_worker.is_empty() {
            section.card.stack.task-report #report {
                div.task-report-head {
                    (ui::avatar(&submitted.by.id, &submitted.by.name))
                    h2 {
                        @if is_person { (strings::owner_says()) } @else { (strings::agent_says()) }
                    }
                    span.muted.small { (strings::not_verified()) }
                }
                @for text in &texts {
                    @if !own.is_empty() && *text != own {
                        h3.muted.small { (strings::submitted_output()) }
                    }
                    (markdown::render(&reasons::if_generated(text)))
                }
                @if !files.is_empty() {
                    p.task-facts { @for file in files { code { (ui::text(file)) } } }
                }
                @if !of_worker.is_empty() && (!is_routine || texts.is_empty()) {
                    p.muted.small { b { "nexus" } " · " (reasons::render(of_worker)) }
                }
            }
        }
    }
}

/// Renders the acceptance criteria.
pub(crate) fn criteria(criteria: &[String]) -> Markup {
    html! {
        @if !criteria.is_empty() {
            section.card.stack.task-criteria #criteria {
                h2 { (strings::criteria()) }
                ul { @for line in criteria { li { (ui::sentence(&reasons::if_generated(line))) } } }
            }
        }
    }
}

/// Renders the place of an approved commit: in the queue, on the target, or on its own branch.
pub(crate) fn landing(stage: Stage, code: &Code) -> Markup {
    let (Some(target), Some(branch)) = (&code.target, &code.branch) else { return html! {} };
    // Without the flag, git refuses to pull into a branch that has commits of its own.
    let pull = format!("git pull --no-rebase nexus {}", quoted(target));
    let target = ui::isolated(target);
    let (tone, body) = if let Some(position) = code.queue_position {
        let text = if code.land == Some(LandMode::Pr) {
            strings::queued_for_pull_request(position, target)
        } else {
            strings::queue_position(position, target)
        };
        (Tone::Active, html! { (text) })
    } else if stage != Stage::Done || !code.has_changes() || code.dropped.is_some() {
        return html! {};
    } else if let Some(id) = &code.reverted_by {
        let open = html! { a href=(path(id)) { (strings::open_other(id)) } };
        (Tone::Neutral, html! { (strings::page::reverted_by(id)) " " (open) })
    } else if let Some(commit) = &code.landed {
        let merged = strings::merged(target, short_commit(commit));
        let body = html! { p { (merged) " " (strings::page::pull_hint()) } (ui::command(&pull)) };
        (Tone::Success, body)
    } else if let Some(url) = &code.pull_request {
        let problem = code.pull_request_problem.as_deref();
        let body = html! {
            p { (strings::pull_request_opened()) } (markdown::render(url))
            @for phrase in nexus_node_format::tasks::pull_request_phrases(code) {
                p { (reasons::render(&phrase)) }
            }
            @if let Some(problem) = problem { p { (reasons::render(problem)) } }
        };
        (if problem.is_some() { Tone::Attention } else { Tone::Active }, body)
    } else {
        let command = ui::command(&format!("git fetch nexus {branch}"));
        (Tone::Success, html! { p { (strings::stays_on_branch(branch)) } (command) })
    };
    html! { div #landing { (ui::callout(tone, &body)) } }
}

/// Renders the reasons why a task needs a person, or waits.
pub(crate) fn obstacles(task: &Task) -> Markup {
    let Some(work) = &task.board else { return html! {} };
    html! {
        @if let Some(trouble) = &work.trouble {
            (ui::callout(Tone::Attention, &reasons::render(trouble)))
        }
        @if task.situation() == Situation::NeedsApproval {
            (ui::callout(Tone::Attention, &html! { (strings::waits_for_approval()) }))
        } @else if let Some(waiting) = reasons::waiting(task) {
            (ui::callout(Tone::Neutral, &ui::sentence(&waiting)))
        }
    }
}

/// Renders the other tasks that changed the same files.
pub(crate) fn overlaps(code: &Code) -> Markup {
    html! {
        @for overlap in &code.overlaps {
            (ui::callout(Tone::Attention, &html! {
                (strings::overlaps(&overlap.task, ui::isolated(&overlap_files(overlap)))) " "
                a href=(path(&overlap.task)) { (strings::open_other(&overlap.task)) }
            }))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn check_of_an_earlier_commit_does_not_vouch_for_the_current_one() {
        let shown = |stage, commit: &str, passed| {
            let check = Some(Check { commit: commit.to_owned(), passed, ..Check::default() });
            let code = Code { commit: Some("bb".to_owned()), check, ..Code::default() };
            current_check(stage, &code).is_some()
        };
        assert!(shown(Stage::Review, "bb", true) && shown(Stage::InProgress, "merge", false));
        assert!(!shown(Stage::Review, "aa", true) && !shown(Stage::Review, "aa", false));
        assert!(!shown(Stage::Done, "aa", true));
    }

    #[test]
    fn queued_pull_request_promises_no_merge() {
        let [target, branch] = ["main", "task/1"].map(|it| Some(it.to_owned()));
        let land = Some(LandMode::Pr);
        let code = Code { target, branch, land, queue_position: Some(1), ..Code::default() };
        let html = landing(Stage::Merging, &code).0;
        assert!(html.contains("Queued for a pull request") && !html.contains("merge"), "{html}");
    }

    #[test]
    fn failed_check_is_unfolded_and_escaped() {
        let command = "<i>".to_owned();
        let output = "<script>FAILED".to_owned();
        let html = check(&Check { command, output, exit_code: Some(1), ..Check::default() }).0;
        assert!(html.contains(" open>") && html.contains("&lt;script&gt;FAILED"), "{html}");
        assert!(html.contains("exit code 1") && !html.contains("<i>"), "{html}");
    }
}
