//! `/tasks`: a board with a column for each group of stages, or a list.

use std::collections::BTreeSet;

use maud::{Markup, html};
use nexus_contract::board::Stage;
use nexus_contract::tasks::Task;
use nexus_contract::workers::{WorkerList, WorkerView};
use nexus_contract::{ApiError, CallerId as _};
use nexus_domain::{Fault, TaskId};
use nexus_node_core::errors::read_failed;
use nexus_node_tools::work::tasks::BoardView;
use nexus_node_tools::work::tasks::overview::{self, Board, Choices, Filter, Page};

use super::cards::{self, Surroundings};
use super::filters::{self, COLUMNS, Group, IN_REVIEW, NEEDS_INPUT};
use super::{fresh_value, new_task, plan};
use crate::address::query_link;
use crate::strings::{tasks as strings, ui as words};
use crate::ui::{self, Load, Tone, lucide};
use crate::view::View;
use crate::visit::Visit;

/// The number of tasks on one page of the list.
const PAGE_TASKS: usize = 100;
/// The number of tasks on the page of a project.
const PROJECT_TASKS: usize = 20;

/// Renders the board or the list. With `before`, the body has only the older rows.
pub(super) async fn view(visit: &Visit<'_>) -> Result<View, ApiError> {
    let context = &visit.node().context;
    let filter = filters::of(visit);
    if let Some(before) = visit.address.number("before") {
        let read = context.read(|view| {
            overview::list(
                &visit.board(view).without_actions(),
                &filter,
                Some(TaskId(before)),
                PAGE_TASKS,
            )
        });
        let older = rows(visit, &fresh_value(visit, read.await?));
        let view = View::new(strings::older_tasks(), older).full_width();
        return Ok(view.parent(strings::tasks(), filters::url(visit, &[])));
    }
    if filters::is_list(visit) {
        let read = context.read(|view| {
            Ok((
                overview::list(&visit.board(view).without_actions(), &filter, None, PAGE_TASKS)?,
                overview::choices(view)?,
            ))
        });
        let (page, choices) = fresh_value(visit, read.await?);
        let is_empty = page.tasks.is_empty() && page.next.is_none();
        let body = if is_empty { empty(visit, &filter) } else { rows(visit, &page) };
        return frame(visit, &choices, &page.tasks, &body);
    }
    let read = context
        .read(|view| Ok((overview::board(&visit.board(view), &filter)?, overview::choices(view)?)));
    let (read, workers) = tokio::try_join!(read, visit.node().agents.worker.settings.list())?;
    let (board, choices) = fresh_value(visit, read);
    let body = html! {
        @if board.tasks.is_empty() && board.more_in.is_empty() && board.schedules.is_empty() {
            (empty(visit, &filter))
        } @else {
            (columns(visit, &board))
            (schedules(visit, &board))
        }
        (footer(&workers, !board.tasks.is_empty()))
    };
    frame(visit, &choices, &board.tasks, &body)
}

/// Renders the latest tasks of a project, if it has any.
pub(crate) async fn rows_in_project(
    visit: &Visit<'_>,
    project: &str,
) -> Result<Option<Markup>, ApiError> {
    let filter = Filter { project: Some(project.to_owned()), ..Filter::default() };
    let read = visit.node().context.read(|view| {
        overview::list(&visit.board(view).without_actions(), &filter, None, PROJECT_TASKS)
    });
    let page = fresh_value(visit, read.await?);
    let all = query_link(&["tasks"], &[("project", project), ("view", "list")]);
    let rows = html! {
        ul.rows.boxed {
            @for task in &page.tasks { (cards::row(task)) }
            @if page.next.is_some() { li.row { a.row-title href=(all) { (strings::show_all()) } } }
        }
    };
    Ok((!page.tasks.is_empty() || page.next.is_some()).then_some(rows))
}

fn frame(
    visit: &Visit<'_>,
    choices: &Choices,
    tasks: &[Task],
    body: &Markup,
) -> Result<View, ApiError> {
    let cluster = &visit.node().cluster;
    let usual = cluster.read_local(|view| overview::usual_project(view, choices, visit.person));
    let usual = usual.map_err(read_failed)?;
    let project = visit.address.get("project").unwrap_or(&usual);
    let body = html! {
        (new_task::quick_add(visit, choices, project))
        (body)
        (new_task::dialog(visit, choices, project))
    };
    let actions = html! {
        (crate::pause::button(visit))
        button.primary type="button" popovertarget="new-task" {
            (ui::icon(lucide::LuPlus)) (words::new_task())
        }
    };
    let toolbar = filters::toolbar(visit, choices, tasks);
    Ok(View::new(strings::tasks(), body).actions(actions).toolbar(toolbar).full_width())
}

/// The numbers of cards in the columns that wait for a person, for other pages that show them.
#[derive(Debug)]
pub(crate) struct WaitingCards {
    pub(crate) in_review: usize,
    pub(crate) need_input: usize,
}

impl WaitingCards {
    /// Counts the cards of the unfiltered board.
    pub(crate) fn count(state: &BoardView<'_>) -> Result<Self, Fault> {
        let board = overview::board(state, &Filter::default())?;
        let unblocked = board.tasks.iter().filter(|task| !board.blocked.contains(&task.id));
        let in_review = unblocked
            .filter(|task| has_card(task, &board))
            .filter(|task| IN_REVIEW.stages.contains(&cards::shown_stage(task)));
        Ok(Self { in_review: in_review.count(), need_input: board.blocked.len() })
    }
}

fn columns(visit: &Visit<'_>, board: &Board) -> Markup {
    let (with_cards, without_cards): (Vec<&Task>, Vec<&Task>) =
        board.tasks.iter().partition(|task| has_card(task, board));
    let (blocked, others): (Vec<&Task>, Vec<&Task>) =
        with_cards.into_iter().partition(|task| board.blocked.contains(&task.id));
    let projects: BTreeSet<&str> = board.tasks.iter().filter_map(plan::project).collect();
    let back = filters::url(visit, &[]);
    let around =
        Surroundings { back: &back, subtasks: &without_cards, names_projects: projects.len() > 1 };
    let has_more = |stages: &[Stage]| board.more_in.iter().any(|stage| stages.contains(stage));
    html! {
        div.board #board {
            @if !blocked.is_empty() {
                @let stages = [Stage::Escalated, Stage::PendingApproval, Stage::Review];
                (column(visit, NEEDS_INPUT, &blocked, has_more(&stages), &around))
            }
            @for group in COLUMNS {
                @let is_here = |task: &&Task| group.stages.contains(&cards::shown_stage(task));
                @let own: Vec<&Task> = others.iter().copied().filter(is_here).collect();
                (column(visit, group, &own, has_more(group.stages), &around))
            }
        }
    }
}

/// Returns whether a task has a card of its own. A subtask is only a line in its parent's card,
/// unless that card is not on the board, or a person may have to act on the subtask.
fn has_card(task: &Task, board: &Board) -> bool {
    let is_on_board = |id: &String| board.tasks.iter().any(|other| other.id == *id);
    let owner = task.board.as_ref().and_then(|work| work.owner.as_ref());
    let is_with_person = owner.is_some_and(|owner| owner.id.caller_kind().is_person());
    !task.parent.as_ref().is_some_and(is_on_board)
        || board.blocked.contains(&task.id)
        || task.stage() == Stage::Review
        || (is_with_person && task.stage() != Stage::Done)
}

fn column(
    visit: &Visit<'_>,
    group: Group,
    tasks: &[&Task],
    has_more: bool,
    around: &Surroundings<'_>,
) -> Markup {
    let is_review = group.name == "review";
    let refusal = if is_review { strings::cannot_review() } else { strings::cannot_move() };
    html! {
        section.board-column id={ "column-" (group.name) } data-column=(group.name)
            data-refusal=(refusal) aria-label=((group.title)()) {
            h2 {
                (cards::icon(group.usual)) ((group.title)()) " "
                span.muted { (tasks.len()) @if has_more { "+" } }
            }
            ul { @for task in tasks { (cards::card(task, group.usual, around)) } }
            @if has_more { (show_all(visit, group.name)) }
        }
    }
}

fn show_all(visit: &Visit<'_>, status: &str) -> Markup {
    let url = filters::url(visit, &[("status", status)]);
    html! { a.button.quiet href=(url) { (strings::show_all()) } }
}

fn schedules(visit: &Visit<'_>, board: &Board) -> Markup {
    html! {
        @if !board.schedules.is_empty() {
            section.section.board-schedules #schedules {
                div.section-head { h2 { (strings::plans::scheduled()) } }
                ul.rows.boxed { @for task in &board.schedules { (cards::row(task)) } }
                @if board.has_more_schedules { (show_all(visit, "scheduled")) }
            }
        }
    }
}

fn rows(visit: &Visit<'_>, page: &Page) -> Markup {
    html! {
        ul.rows { @for task in &page.tasks { (cards::row(task)) } }
        @if let Some(next) = page.next {
            @let url = filters::url(visit, &[("before", next.to_string().as_str())]);
            (ui::part(&format!("tasks-before-{next}"), &url, strings::older_tasks(), Load::Visible))
        }
    }
}

fn empty(visit: &Visit<'_>, filter: &Filter) -> Markup {
    if *filter == Filter::default() {
        let next = html! {
            button #first-task type="button" popovertarget="new-task" { (words::new_task()) }
        };
        return ui::empty(lucide::LuSquareKanban, strings::none(), strings::none_hint(), &next);
    }
    let all =
        query_link(&["tasks"], &[("view", if filters::is_list(visit) { "list" } else { "" })]);
    let next = html! { a.button href=(all) { (strings::clear_filters()) } };
    ui::empty(lucide::LuListFilter, strings::no_match(), strings::no_match_hint(), &next)
}

/// Renders the machines that start agents for tasks.
fn footer(workers: &WorkerList, has_cards: bool) -> Markup {
    html! {
        div.board-footer #board-footer {
            @for machine in &workers.machines { (worker(machine)) }
            @if workers.machines.iter().all(|machine| machine.offers.is_empty()) {
                p {
                    (strings::no_workers()) " "
                    a href="/repositories#add" { (words::add_repository()) }
                }
            }
            @if has_cards { p.desktop-only { (strings::drag_hint()) } }
        }
    }
}

fn worker(worker: &WorkerView) -> Markup {
    html! {
        p {
            (ui::chip(lucide::LuServer, &worker.machine))
            @for offer in &worker.offers {
                @let folder = offer.folder.rsplit('/').next().unwrap_or_default();
                span title=(ui::isolated(&offer.folder)) {
                    (strings::offer(offer.most, ui::isolated(&offer.agent), ui::isolated(folder)))
                }
            }
            @if let Some(tokens) = worker.tokens_a_day { span { (strings::tokens_a_day(tokens)) } }
            @if worker.is_over_budget { (ui::badge(Tone::Danger, strings::limit_reached())) }
            @for problem in &worker.problems {
                @let (name, why) = problem.split_at(problem.find(": ").map_or(0, |at| at + 2));
                span { (ui::text(&format!("{name}{}", crate::reasons::plain(why)))) }
            }
            @for pause in &worker.pauses {
                (ui::badge(Tone::Attention, &strings::paused(ui::isolated(&pause.agent))))
                span {
                    (ui::text(&crate::reasons::plain(&pause.why)))
                    " · " (strings::resumes()) " " (ui::time(&pause.until))
                }
            }
        }
    }
}
