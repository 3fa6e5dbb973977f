//! A task in brief: as a card of the board, as a row of a list, and in the Inbox.

use icondata_core::Icon;
use maud::{Markup, html};
use nexus_contract::board::{Check, Code, Outcome, Risk, Stage, Work};
use nexus_contract::tasks::{Task, TaskStatus};
use nexus_domain::TaskId;
use nexus_node_format::tasks::started_agent_name;
use nexus_node_tools::work::tasks::overview;

use super::moves::{self, Control};
use super::{code, path, remarks};
use crate::address::link;
use crate::markdown;
use crate::strings::tasks as strings;
use crate::ui::{self, Tone, lucide};
use crate::visit::Visit;

/// The length of the acceptance criteria in the Inbox.
const CRITERIA_CHARS_MAX: usize = 200;

fn stage_style(stage: Stage) -> (Tone, Icon, &'static str) {
    match stage {
        Stage::PendingApproval => {
            (Tone::Attention, lucide::LuCirclePause, strings::needs_approval())
        }
        Stage::Waiting => (Tone::Neutral, lucide::LuCircleDashed, strings::waiting()),
        Stage::Ready => (Tone::Neutral, lucide::LuCircle, strings::ready()),
        Stage::InProgress => (Tone::Active, lucide::LuCircleDot, strings::in_progress()),
        Stage::Review => (Tone::Attention, lucide::LuGitPullRequest, strings::in_review()),
        Stage::Merging => (Tone::Active, lucide::LuGitMerge, strings::merging()),
        Stage::Escalated => (Tone::Attention, lucide::LuCircleAlert, strings::needs_person()),
        Stage::Done => (Tone::Success, lucide::LuCircleCheck, strings::done()),
        Stage::Cancelled => (Tone::Neutral, lucide::LuCircleSlash, strings::cancelled()),
        Stage::Failed => (Tone::Danger, lucide::LuCircleX, strings::failed()),
    }
}

fn task_style(task: &Task) -> (Tone, Icon, &'static str) {
    if task.awaits_pull_request() {
        (Tone::Active, lucide::LuGitPullRequest, strings::pull_request_open())
    } else if is_held(task) {
        (Tone::Neutral, lucide::LuCirclePause, strings::on_hold())
    } else {
        stage_style(task.stage())
    }
}

fn is_held(task: &Task) -> bool {
    task.code().is_some_and(|code| code.hold.is_some())
}

/// Renders the icon of a task's state in its colour.
pub(super) fn task_icon(task: &Task) -> Markup {
    let (tone, icon, _) = task_style(task);
    html! { span.toned.(tone.class()) { (ui::icon(icon)) } }
}

/// Renders the name of a task's state in its colour.
pub(crate) fn stage_badge(task: &Task) -> Markup {
    let (tone, _, label) = task_style(task);
    ui::badge(tone, label)
}

/// Renders the icon of a stage in its colour.
pub(super) fn stage_icon(stage: Stage) -> Markup {
    let (tone, icon, _) = stage_style(stage);
    html! { span.toned.(tone.class()) { (ui::icon(icon)) } }
}

/// Renders a card. It names its stage unless that is `usual` for its column.
pub(super) fn card(visit: &Visit<'_>, task: &Task, usual: Stage, back: &str) -> Markup {
    let stage = task.stage();
    let (main, others) = moves::of(task, visit.person);
    let needs_person = matches!(stage, Stage::PendingApproval | Stage::Escalated | Stage::Review);
    let in_menu = main.filter(|_| !needs_person).into_iter().chain(others);
    let in_menu: Vec<_> =
        in_menu.filter(|it| it.column.is_some() || it.control == Control::Dialog("edit")).collect();
    html! {
        li.board-card id={ "task-" (task.id) } data-row draggable="true" {
            a.row-title href=(path(&task.id)) draggable="false" {
                (ui::text(&task.display_title()))
            }
            div.board-card-head {
                span.task-number { "#" (task.id) }
                @if stage != usual || task.awaits_pull_request() { (stage_badge(task)) }
                @if !in_menu.is_empty() {
                    (ui::menu(&html! {
                        @for one in &in_menu { (one.render(task, None, Some(back))) }
                    }))
                }
            }
            (progress(task))
            @if let Some(why) = why(task, without_commands) { p.board-card-why { (why) } }
            div.board-card-foot {
                div.task-facts { (risk(task)) (place(task)) (facts(task)) }
                (owner(task))
                @if let Some(main) = main.filter(|_| needs_person) {
                    (main.render(task, Some("button small"), Some(back)))
                }
            }
        }
    }
}

/// Renders a row of a list.
pub(super) fn row(task: &Task) -> Markup {
    html! {
        li.row.task-row id={ "task-" (task.id) } data-row {
            (task_icon(task))
            span.task-number { "#" (task.id) }
            a.row-title href=(path(&task.id)) { (ui::text(&task.display_title())) }
            span.row-detail { @if let Some(why) = why(task, without_commands) { (why) } }
            div.row-meta {
                (risk(task))
                div.task-facts { (facts(task)) }
                div.task-cell.task-place { (place(task)) }
                div.task-cell { (owner(task)) }
                span.task-stage { (stage_badge(task)) }
                (ui::time(&task.updated_at))
            }
        }
    }
}

/// Renders why a task is in the Inbox, and the controls that answer it.
pub(crate) fn inbox_actions(visit: &Visit<'_>, task: &Task) -> Markup {
    let mut task = task.clone();
    let number = task.id.parse::<TaskId>().ok();
    if let (Some(code), Some(number)) =
        (task.board.as_mut().and_then(|it| it.code.as_mut()), number)
    {
        let read = visit.node().cluster.read_local(|view| overview::last_check(view, number));
        code.check = read.unwrap_or_default();
    }
    let (main, mut others) = moves::of(&task, visit.person);
    // A verdict is given on the review page, which shows what it is about.
    others.retain(|it| {
        let is_alternative = matches!(it.control, Control::Dialog("assign" | "cancel"));
        task.stage() != Stage::Review && (it.column.is_some() || is_alternative)
    });
    html! {
        div.stack {
            @if let Some(why) = why(&task, str::trim) { p.small { (why) } }
            @else if task.stage() == Stage::PendingApproval {
                p.small { (strings::waits_for_approval()) }
            }
            @if let Some(work) = task.board.as_ref().filter(|work| !work.criteria.is_empty()) {
                @let criteria = markdown::plain(&work.criteria.join("; "), CRITERIA_CHARS_MAX);
                p.small { (strings::criteria_line(ui::isolated(&criteria))) }
            }
            div.task-facts { (risk(&task)) (place(&task)) (facts(&task)) (owner(&task)) }
            (remarks::render(visit, &task))
            div.actions {
                @if let Some(main) = main.filter(|main| main.control != Control::Reply) {
                    (main.render(&task, Some("button primary"), Some("/")))
                }
                @for one in &others { (one.render(&task, Some("button"), Some("/"))) }
            }
        }
    }
}

/// Renders the mark of a high-risk task that is not finished.
pub(super) fn risk(task: &Task) -> Markup {
    let is_risky = task.board.as_ref().is_some_and(|work| work.risk == Risk::High);
    html! { @if is_risky && is_open(task) { (ui::badge(Tone::Danger, strings::high_risk())) } }
}

fn is_open(task: &Task) -> bool {
    matches!(task.status, TaskStatus::Pending | TaskStatus::Running)
}

/// Renders the reported progress of a running task.
pub(super) fn progress(task: &Task) -> Markup {
    html! {
        @if task.status == TaskStatus::Running && task.progress.millionths() > 0 {
            progress.task-progress max="1000000" value=(task.progress.millionths())
                aria-label=(strings::progress()) {}
        }
    }
}

/// Renders the reason why a task does not move, unless its stage says it all.
fn why(task: &Task, shorten: fn(&str) -> &str) -> Option<Markup> {
    let work = task.board.as_ref()?;
    if let Some(trouble) = &work.trouble {
        let trouble = code::capitalized(shorten(trouble));
        return Some(html! { span.task-trouble { (code::sentence(&trouble)) } });
    }
    if work.stage == Stage::Waiting && !is_held(task) {
        let numbers: Vec<_> = work.depends_on.iter().map(|id| format!("#{id}")).collect();
        return Some(html! { (strings::waits_for(numbers.join(", "))) });
    }
    if work.stage == Stage::PendingApproval {
        return None;
    }
    work.waiting.as_deref().map(shorten).map(code::sentence)
}

/// Cuts a reason before the clause that suggests a command. The task's page has the whole text.
fn without_commands(reason: &str) -> &str {
    let Some((before, _)) = reason.split_once('`') else { return reason };
    let end = [". ", "? ", ": "].into_iter().filter_map(|mark| before.rfind(mark)).max();
    end.and_then(|end| before.get(..=end)).map_or(reason, |cause| cause.trim_end_matches(':'))
}

/// Returns the path of the page of the agent that a worker started for a task.
pub(super) fn agent_path(task: &Task) -> Option<String> {
    let work = task.board.as_ref()?;
    let (owner, machine) = (work.owner.as_ref()?, work.started_on.as_ref()?);
    Some(link(&["agents", &format!("{}@{machine}", owner.id)]))
}

/// Renders the owner, with a link to an agent's page.
pub(super) fn owner(task: &Task) -> Markup {
    let work = task.board.as_ref();
    let Some(owner) = work.and_then(|work| work.owner.as_ref()) else {
        return html! {
            @if let Some(name) = task.owner_name() { (ui::chip(lucide::LuUserRound, name)) }
        };
    };
    html! {
        span.task-owner {
            (ui::avatar(&owner.id, &owner.name))
            @if let Some(url) = agent_path(task) {
                a.name href=(url) { (ui::text(started_agent_name(owner))) }
            } @else {
                (ui::actor(owner))
            }
        }
    }
}

/// Renders the repository and the machine.
fn place(task: &Task) -> Markup {
    let Some(work) = &task.board else { return html! {} };
    let required = work.placement.as_ref().and_then(|placement| placement.machine.as_ref());
    html! {
        @if let Some(project) = &work.project { (ui::chip(lucide::LuFolderGit2, project)) }
        @if let Some(machine) = work.started_on.as_ref().or(required) {
            (ui::chip(lucide::LuServer, machine))
        }
    }
}

/// Renders the check, the position in the merge queue, overlaps with other tasks and the due date.
fn facts(task: &Task) -> Markup {
    let Some(work) = &task.board else { return html! {} };
    html! {
        @if let Some(commits) = &work.code {
            (check(work.stage, commits))
            @if let Some(position) = commits.queue_position {
                (ui::chip(lucide::LuGitMerge, &strings::queue_chip(position)))
            }
            @for overlap in &commits.overlaps {
                (ui::chip(lucide::LuLayers, &strings::overlaps_chip(&overlap.task)))
            }
        }
        @if is_open(task) { (due_date(work)) }
    }
}

/// Renders the latest check, unless it says nothing about the task's current commit.
fn check(stage: Stage, commits: &Code) -> Markup {
    // An agent that works again is changing the commit that passed, and an escalated task has
    // failed since.
    let is_current =
        |check: &&Check| !matches!(stage, Stage::InProgress | Stage::Escalated) || !check.passed;
    html! {
        @if let Some(outcome) = commits.outcome {
            (ui::chip(lucide::LuCircleHelp, match outcome {
                Outcome::Answer => strings::has_answer(),
                Outcome::Question => strings::has_question(),
                Outcome::GaveUp => strings::gave_up(),
            }))
        } @else if let Some(check) = code::current_check(stage, commits).filter(is_current) {
            (code::check_chip(check.passed))
        } @else if stage == Stage::Review && commits.has_changes() {
            (ui::chip(lucide::LuCircleDashed, strings::not_checked()))
        }
    }
}

fn due_date(work: &Work) -> Markup {
    html! {
        @if let Some(promise) = work.promise.as_ref().filter(|promise| promise.state != "void") {
            @let is_missed = promise.state == "broken";
            span.chip.task-overdue[is_missed] {
                (ui::icon(lucide::LuCalendarClock))
                @if is_missed { (strings::overdue()) } @else { (strings::due()) }
                " " (ui::time(&promise.at))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_reason_keeps_the_cause_and_omits_the_command() {
        assert_eq!(without_commands("No machine has a. Run `b`, or `c`."), "No machine has a.");
        assert_eq!(without_commands("No machine starts a: run `b`."), "No machine starts a");
        assert_eq!(without_commands("The check `a` failed."), "The check `a` failed.");
    }
}
