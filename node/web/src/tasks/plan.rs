//! The plan on a parent's page: its editor, then its progress, its subtasks and their answer.

use maud::{Markup, html};
use nexus_contract::ApiError;
use nexus_contract::board::{NextStep, Plan, PlanPhase, Situation, Stage};
use nexus_contract::tasks::Task;
use nexus_node_core::errors::read_failed;
use nexus_node_tools::work::tasks::overview::{self, Choices, Entry};

use super::{cards, path, plan_editor};
use crate::markdown;
use crate::strings::tasks::{self as words, plans as strings};
use crate::ui::{self, Tone, grouped, lucide};
use crate::visit::Visit;

/// Renders the plan of a task, if it has one. `summary` introduces a proposal.
pub(super) fn render(
    visit: &Visit<'_>,
    task: &Task,
    summary: &Markup,
    choices: &Choices,
) -> Result<Markup, ApiError> {
    let Some(plan) = &task.plan else { return Ok(html! {}) };
    if task.has_proposal() {
        return Ok(plan_editor::render(task, plan, summary, choices));
    }
    if plan.subtasks.is_empty() {
        let is_planning = plan.phase == PlanPhase::Planning
            && task.board.is_some()
            && matches!(task.stage(), Stage::Ready | Stage::InProgress);
        let hint = ui::callout(Tone::Active, &html! { (strings::planning_hint()) });
        return Ok(html! { @if is_planning { div #planning { (hint) } } });
    }
    let subtasks = subtasks(visit, &task.id)?;
    Ok(html! {
        @if let Some(answer) = &plan.answer {
            section.section #combined-answer {
                div.section-head { h2 { (strings::answer()) } }
                div.card { (markdown::render(answer)) }
            }
        }
        section.section #subtasks {
            div.section-head {
                h2 { (strings::subtasks()) }
                span.muted.small.push { (totals(task, plan, submitted(visit, task))) }
            }
            (progress(task))
            (budget_form(task, &path(&task.id)))
            ul.rows.boxed { @for entry in &subtasks { (subtask(entry, task)) } }
        }
    })
}

/// Returns the first other subtask of a task's parent that waits for the person.
pub(super) fn next_for_person(visit: &Visit<'_>, task: &Task) -> Result<Option<Task>, ApiError> {
    let Some(parent) = &task.parent else { return Ok(None) };
    let is_next = |it: &Entry| it.task.id != task.id && next_step(it).is_some();
    Ok(subtasks(visit, parent)?.into_iter().find(is_next).map(|entry| entry.task))
}

fn subtasks(visit: &Visit<'_>, parent: &str) -> Result<Vec<Entry>, ApiError> {
    let Ok(parent) = parent.parse() else { return Ok(Vec::new()) };
    let read =
        visit.node().cluster.read_local(|view| overview::subtasks(&visit.board(view), parent));
    read.map_err(read_failed)
}

/// Returns the label of the action for which a subtask waits, if the person can take it.
fn next_step(Entry { task, is_blocked }: &Entry) -> Option<&'static str> {
    if task.next_step() == Some(NextStep::Reply) {
        Some(words::reply())
    } else if task.next_step() == Some(NextStep::Review) {
        Some(words::review())
    } else {
        is_blocked.then(strings::open)
    }
}

/// Returns a task's repository or project.
pub(super) fn project(task: &Task) -> Option<&str> {
    task.settings()?.project.as_deref()
}

/// Renders a row. It names its repository only if that differs from the parent's.
fn subtask(entry: &Entry, parent: &Task) -> Markup {
    let task = &entry.task;
    let repository = project(task).filter(|it| Some(*it) != project(parent));
    let machine = task.board.as_ref().and_then(|work| work.started_on.as_deref());
    html! {
        li.row.plan-subtask id={ "task-" (task.id) } data-row {
            (cards::icon(task.situation()))
            div {
                a.row-title href=(path(&task.id)) { (ui::text(&task.display_title())) }
                div.task-facts {
                    span.task-number { "#" (task.id) }
                    @if let Some(name) = repository { (ui::chip(lucide::LuFolderGit2, name)) }
                    @if task.stage() != Stage::Done {
                        @if let Some(name) = machine { (ui::chip(lucide::LuServer, name)) }
                        (cards::facts(task))
                    }
                    @if let Some(why) = cards::detail(task) { p.board-card-why { (why) } }
                }
            }
            div.row-meta {
                @if let Some(label) = next_step(entry) {
                    a.button.small href=(path(&task.id)) { (label) }
                } @else {
                    (cards::stage_badge(task))
                }
            }
        }
    }
}

/// Returns the number of subtasks whose results wait for a review or a merge.
fn submitted(visit: &Visit<'_>, parent: &Task) -> u32 {
    let Some(id) = parent.id.parse().ok() else {
        return 0;
    };
    if parent.stage() == Stage::Done {
        return 0;
    }
    visit.node().cluster.read_local(|view| overview::submitted_subtasks(view, id)).unwrap_or(0)
}

fn totals(task: &Task, plan: &Plan, submitted: u32) -> String {
    let mut parts = vec![strings::done_of(plan.done, plan.total)];
    parts.extend((submitted > 0).then(|| strings::submitted_count(submitted)));
    parts.extend((plan.cancelled > 0).then(|| strings::cancelled_count(plan.cancelled)));
    let is_incomplete = task.board.as_ref().is_some_and(|work| work.tokens_incomplete);
    let count = |tokens| crate::usage::tokens(tokens, is_incomplete);
    parts.extend(match task.board.as_ref().and_then(|work| work.max_tokens) {
        Some(limit) => Some(strings::tokens_of(count(plan.tokens.unwrap_or(0)), grouped(limit))),
        None => plan.tokens.map(|tokens| strings::tokens(count(tokens))),
    });
    parts.join(" · ")
}

/// Renders the share of subtasks that are done.
pub(super) fn progress(parent: &Task) -> Markup {
    let Some(plan) = parent.plan.as_ref().filter(|plan| !plan.subtasks.is_empty()) else {
        return html! {};
    };
    let total = plan.total.saturating_sub(plan.cancelled);
    html! {
        progress.task-progress.plan-progress max=(total) value=(plan.done)
            aria-label=(words::progress()) {}
    }
}

/// Returns whether a task's subtasks are stopped by its token limit.
pub(super) fn is_over_budget(task: &Task) -> bool {
    task.situation() == Situation::OverBudget
}

/// Renders the form that raises a plan's token limit, if the limit is reached.
pub(super) fn budget_form(task: &Task, back: &str) -> Markup {
    html! {
        @if task.next_step() == Some(NextStep::RaiseBudget) {
            form.actions id={ "budget-" (task.id) } method="post" action=(path(&task.id)) {
                (ui::hidden("back", back))
                input name="tokens" required inputmode="numeric" autocomplete="off"
                    aria-label=(words::new_token_limit()) placeholder=(words::new_token_limit());
                button.primary name="do" value="assign" { (strings::raise_limit()) }
            }
        }
    }
}
