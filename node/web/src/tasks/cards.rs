//! A task in brief: as a card of the board, as a row of a list, and in the Inbox.

use icondata_core::Icon;
use maud::{Markup, html};
use nexus_contract::board::Wait;
use nexus_contract::board::{Check, Code, NextStep, Priority, Risk, Situation, Stage, Work};
use nexus_contract::tasks::{Task, TaskStatus};
use nexus_domain::TaskId;
use nexus_node_core::caller::display_name;
use nexus_node_format::tasks::started_agent_name;
use nexus_node_tools::work::tasks::overview;

use super::moves::{self, Control};
use super::{code, path, plan, remarks, schedule};
use crate::address::link;
use crate::markdown;
use crate::reasons;
use crate::strings::tasks::{self as strings, plans};
use crate::ui::{self, Tone, lucide};
use crate::visit::Visit;

/// The length of the acceptance criteria in the Inbox.
const CRITERIA_CHARS_MAX: usize = 200;
/// The number of unfinished subtasks that a parent's card lists.
const SUBTASKS_MAX: usize = 5;

/// The board on which a card lies.
#[derive(Debug)]
pub(super) struct Surroundings<'a> {
    /// The board's URL.
    pub(super) back: &'a str,
    /// The subtasks that have no card of their own.
    pub(super) subtasks: &'a [&'a Task],
    /// Set if the board has several projects, so that each card has to name its own.
    pub(super) names_projects: bool,
}

fn style(situation: Situation) -> (Tone, Icon) {
    match situation {
        Situation::ToDo => (Tone::Neutral, lucide::LuCircleDotDashed),
        Situation::Scheduled | Situation::Paused => (Tone::Neutral, lucide::LuRepeat),
        Situation::Stalled | Situation::PausedByFailure => (Tone::Attention, lucide::LuRepeat),
        Situation::NeedsApproval => (Tone::Attention, lucide::LuCirclePause),
        Situation::Waiting => (Tone::Neutral, lucide::LuCircleDashed),
        Situation::Ready => (Tone::Neutral, lucide::LuCircle),
        Situation::CannotStart | Situation::Escalated | Situation::OverBudget => {
            (Tone::Attention, lucide::LuCircleAlert)
        }
        Situation::InProgress | Situation::SubtasksRunning => (Tone::Active, lucide::LuCircleDot),
        Situation::Planning | Situation::Summarizing => (Tone::Active, lucide::LuListTree),
        Situation::PlanProposed => (Tone::Attention, lucide::LuListTree),
        Situation::InReview => (Tone::Attention, lucide::LuGitPullRequest),
        Situation::Answered => (Tone::Attention, lucide::LuMessageSquare),
        Situation::PartlyDone
        | Situation::UnclearEnding
        | Situation::Question
        | Situation::GaveUp => (Tone::Attention, lucide::LuCircleHelp),
        Situation::OnHold => (Tone::Neutral, lucide::LuCirclePause),
        Situation::Merging => (Tone::Active, lucide::LuGitMerge),
        Situation::Publishing | Situation::PullRequestOpen => {
            (Tone::Active, lucide::LuGitPullRequest)
        }
        Situation::Done => (Tone::Success, lucide::LuCircleCheck),
        Situation::Reverted => (Tone::Neutral, lucide::LuUndo2),
        Situation::Cancelled => (Tone::Neutral, lucide::LuCircleSlash),
        Situation::Failed => (Tone::Danger, lucide::LuCircleX),
    }
}

/// Returns the stage under which a task appears. A parent is in progress while its subtasks are.
pub(super) fn shown_stage(task: &Task) -> Stage {
    if task.situation() == Situation::SubtasksRunning { Stage::InProgress } else { task.stage() }
}

/// Returns whether a task has a confirmed plan.
pub(super) fn has_subtasks(task: &Task) -> bool {
    task.plan.as_ref().is_some_and(|plan| !plan.subtasks.is_empty())
}

/// Returns the name of a priority.
pub(super) fn priority_name(priority: Priority) -> &'static str {
    match priority {
        Priority::Urgent => plans::urgent(),
        Priority::High => plans::high(),
        Priority::Normal => plans::normal(),
        Priority::Low => plans::low(),
    }
}

/// Renders a task's priority, unless it is normal.
pub(super) fn priority(task: &Task) -> Markup {
    let priority = task.priority.unwrap_or(Priority::Normal);
    let (tone, icon) = match priority {
        Priority::Urgent => (Tone::Danger, lucide::LuChevronsUp),
        Priority::High => (Tone::Neutral, lucide::LuChevronUp),
        Priority::Normal => return html! {},
        Priority::Low => (Tone::Neutral, lucide::LuChevronDown),
    };
    html! { span.chip.toned.(tone.class()) { (ui::icon(icon)) (priority_name(priority)) } }
}

/// Renders the parent or the schedule that a task comes from.
fn origin(task: &Task) -> Markup {
    html! {
        @if let Some(id) = &task.parent { (ui::chip(lucide::LuListTree, &plans::part_of(id))) }
        @if let Some(id) = &task.scheduled_by {
            (ui::chip(lucide::LuRepeat, &plans::scheduled_by(id)))
        }
    }
}

/// Renders the line below a task's title.
pub(crate) fn detail(task: &Task) -> Option<Markup> {
    if let Some(schedule) = &task.schedule {
        return Some(schedule::brief(schedule));
    }
    // The count of its subtasks says what a parent waits for.
    let is_plain = task.has_proposal() || (has_subtasks(task) && task.stage() == Stage::Waiting);
    if is_plain { None } else { why(task, reasons::brief) }
}

/// Renders the link to a proposed plan, which is confirmed only on the page that shows it.
fn plan_link(task: &Task, class: &str) -> Markup {
    html! { a class=(class) href={ (path(&task.id)) "#plan" } { (plans::review_plan()) } }
}

/// Renders the icon of a situation in its colour.
pub(super) fn icon(situation: Situation) -> Markup {
    let (tone, icon) = style(situation);
    html! { span.toned.(tone.class()) { (ui::icon(icon)) } }
}

/// Renders the name of a task's situation in its colour.
pub(crate) fn stage_badge(task: &Task) -> Markup {
    ui::badge(style(task.situation()).0, strings::situation_name(task.situation()))
}

/// Renders a card. It names its situation unless that is `usual` for its column.
pub(super) fn card(task: &Task, usual: Situation, board: &Surroundings<'_>) -> Markup {
    let is_special = task.has_proposal() || task.schedule.is_some() || plan::is_over_budget(task);
    let (main, others) = if is_special { (None, Vec::new()) } else { moves::of(task) };
    // A to-do is claimed from the menu.
    let needs_person = task.next_step().is_some_and(|step| step != NextStep::Claim)
        && (task.stage() == Stage::Review || usual == Situation::Escalated);
    let names_stage = task.situation().label() != usual.label();
    let (buttons, in_menu): (Vec<_>, Vec<_>) =
        main.into_iter().chain(others).partition(|it| match it.control {
            Control::Post("start") | Control::Dialog("start") => true,
            Control::Post("accept") if task.situation() == Situation::Answered => true,
            control @ (Control::Post(_)
            | Control::Dialog(_)
            | Control::Review(_)
            | Control::Reply) => needs_person && main.is_some_and(|main| main.control == control),
        });
    let in_menu: Vec<_> = in_menu
        .into_iter()
        .filter(|it| it.column.is_some() || it.control == Control::Dialog("edit"))
        .collect();
    let project = if board.names_projects { plan::project(task) } else { None };
    let back = Some(board.back);
    html! {
        li.board-card id={ "task-" (task.id) } data-row draggable="true" {
            p.board-card-head {
                span.task-number { "#" (task.id) } " "
                a.row-title href=(path(&task.id)) draggable="false" {
                    (ui::text(&reasons::title(task)))
                }
            }
            @if !in_menu.is_empty() {
                (ui::menu(&html! { @for one in &in_menu { (one.render(task, None, back)) } }))
            }
            @if let Some(why) = detail(task) { p.board-card-why { (why) } }
            div.board-card-foot {
                @if names_stage { (stage_badge(task)) }
                (risk(task))
                @if let Some(project) = project { (ui::chip(lucide::LuFolderGit2, project)) }
                (origin(task)) (facts(task)) (worker_or_owner(task))
                @if task.has_proposal() { (plan_link(task, "button small")) }
                @for one in &buttons { (one.render(task, Some("button small"), back)) }
            }
            @if task.plan.is_some() { (plan::progress(task)) } @else { (progress(task)) }
            (subtasks(task, board.subtasks))
        }
    }
}

/// Renders the machine on which a worker's agent is running, or else the owner. Such an agent is
/// named after its task, so its name would only repeat the number.
fn worker_or_owner(task: &Task) -> Markup {
    let Some(Work { started_on: Some(machine), owner: agent, .. }) = &task.board else {
        return owner(task);
    };
    html! {
        @if task.stage() == Stage::InProgress {
            span.task-owner {
                @if let Some(agent) = agent { (ui::avatar(&agent.id, &agent.name)) }
                (ui::chip(lucide::LuServer, machine))
            }
        }
    }
}

/// Renders one line for each unfinished subtask among `tasks`, in the order of the plan.
fn subtasks(parent: &Task, tasks: &[&Task]) -> Markup {
    let ids = parent.plan.iter().flat_map(|plan| &plan.subtasks);
    let found = ids.filter_map(|id| tasks.iter().copied().find(|task| task.id == *id));
    let open: Vec<&Task> = found
        .filter(|task| !matches!(task.situation(), Situation::Done | Situation::Reverted))
        .collect();
    html! {
        @if !open.is_empty() {
            ul.board-subtasks aria-label=(plans::subtasks()) {
                @for task in open.iter().take(SUBTASKS_MAX) { (subtask(task)) }
                @if open.len() > SUBTASKS_MAX {
                    li {
                        a.muted href={ (path(&parent.id)) "#subtasks" } draggable="false" {
                            (plans::more_subtasks(open.len() - SUBTASKS_MAX))
                        }
                    }
                }
            }
        }
    }
}

fn subtask(task: &Task) -> Markup {
    let situation = strings::situation_name(task.situation());
    let running = if task.stage == Stage::InProgress { task.board.as_ref() } else { None };
    let machine = running.and_then(|work| work.started_on.as_deref());
    html! {
        li id={ "subtask-" (task.id) } {
            a href=(path(&task.id)) title=(situation) draggable="false" {
                (icon(task.situation()))
                span.task-number { "#" (task.id) }
                span.truncate { (ui::text(&task.display_title())) }
                span.visually-hidden { (situation) }
                @if let Some(machine) = machine { span.muted.truncate { (ui::text(machine)) } }
            }
        }
    }
}

/// Renders a row of a list.
pub(super) fn row(task: &Task) -> Markup {
    html! {
        li.row.task-row id={ "task-" (task.id) } data-row {
            (icon(task.situation()))
            span.task-number { "#" (task.id) }
            a.row-title href=(path(&task.id)) { (ui::text(&reasons::title(task))) }
            span.row-detail { @if let Some(why) = detail(task) { (why) } }
            div.row-meta {
                (risk(task))
                div.task-facts { (origin(task)) (facts(task)) }
                div.task-cell.task-place { (place(task)) }
                div.task-cell { (owner(task)) }
                span.task-stage { (stage_badge(task)) }
                (ui::time(&task.updated_at))
            }
        }
    }
}

/// Adds the latest check, which the tasks of the Inbox lack.
fn with_check(visit: &Visit<'_>, task: &Task) -> Task {
    let mut task = task.clone();
    let number = task.id.parse::<TaskId>().ok();
    if let (Some(code), Some(number)) =
        (task.board.as_mut().and_then(|it| it.code.as_mut()), number)
    {
        let read = visit.node().cluster.read_local(|view| overview::last_check(view, number));
        code.check = read.unwrap_or_default();
    }
    task
}

/// Renders the check of a result in review, for its closed row in the Inbox.
pub(crate) fn inbox_check(visit: &Visit<'_>, task: &Task) -> Option<Markup> {
    let task = task.has_result_in_review().then(|| with_check(visit, task))?;
    task.code().map(|commits| check_and_warnings(Stage::Review, commits))
}

/// Renders why a task is in the Inbox, and the controls that answer it.
pub(crate) fn inbox_actions(visit: &Visit<'_>, task: &Task) -> Markup {
    if let Some(found) = &task.schedule {
        return schedule::details(task, found, "/");
    }
    let is_blocked = task.is_superseded();
    let cannot_start = task.situation() == Situation::CannotStart;
    if task.has_proposal() || (plan::is_over_budget(task) && !is_blocked) {
        return html! {
            div.stack {
                @if let Some(why) = detail(task) { p.small { (why) } }
                div.task-facts { (place(task)) (facts(task)) }
                (plan::budget_form(task, "/"))
                @if task.has_proposal() { div.actions { (plan_link(task, "button primary")) } }
            }
        };
    }
    let task = with_check(visit, task);
    let (main, mut others) = moves::of(&task);
    let has_no_result = matches!(task.situation(), Situation::Question | Situation::GaveUp);
    let check = task.code().and_then(|commits| code::current_check(task.stage, commits));
    // A verdict is given on the review page, which shows what it is about.
    others.retain(|it| {
        let is_alternative = matches!(it.control, Control::Dialog("assign" | "cancel"));
        let is_for_inbox = task.stage() != Stage::Review && (it.column.is_some() || is_alternative);
        let is_cancel = it.control == Control::Dialog("cancel");
        if cannot_start || (has_no_result && !is_blocked) {
            is_cancel
        } else {
            is_for_inbox || (is_blocked && is_alternative)
        }
    });
    // `why` shows only the trouble of a task that has one.
    let troubled = task.board.as_ref().filter(|work| is_blocked && work.trouble.is_some());
    let turn = troubled.and_then(|_| reasons::waiting(&task));
    let work = task.board.as_ref().filter(|work| work.criteria != [task.display_title()]);
    html! {
        div.stack {
            @if let Some(why) = why(&task, ui::sentence) { p.small { (why) } }
            @else if task.situation() == Situation::NeedsApproval {
                @let author = display_name(&visit.node().context, &task.created_by);
                p.small {
                    (strings::written_by(ui::isolated(&author))) " " (strings::waits_for_approval())
                }
            }
            @if cannot_start && let Some(id) = &task.scheduled_by {
                a.small.inbox-link href={ (path(id)) "#edit" } { (plans::edit_schedule_too(id)) }
            }
            @if let Some(turn) = turn { p.small { (ui::sentence(&turn)) } }
            @if let Some(work) = work.filter(|work| !work.criteria.is_empty()) {
                @let criteria = reasons::if_generated(&work.criteria.join("; "));
                @let criteria = markdown::plain(&criteria, CRITERIA_CHARS_MAX);
                p.small { (strings::criteria_line(ui::isolated(&criteria))) }
            }
            div.task-facts { (risk(&task)) (place(&task)) (facts(&task)) (owner(&task)) }
            @if let Some(check) = check.filter(|check| !check.passed) { (code::check(check)) }
            (remarks::render(visit, &task))
            div.actions {
                @if let Some(main) = main.filter(|main| main.control != Control::Reply) {
                    (main.render(&task, Some("button primary"), Some("/")))
                }
                @for one in &others { (one.render(&task, Some("button"), Some("/"))) }
                @if task.next_step() != Some(NextStep::Review) {
                    a.button.quiet href=(path(&task.id)) { (strings::page::open_task()) }
                }
            }
        }
    }
}

/// Renders the mark of a high-risk task that is not finished.
pub(super) fn risk(task: &Task) -> Markup {
    let is_risky = task.settings().is_some_and(|work| work.risk == Risk::High);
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
fn why(task: &Task, render: fn(&str) -> Markup) -> Option<Markup> {
    let work = task.board.as_ref()?;
    if let Some(trouble) = &work.trouble {
        return Some(html! { span.task-trouble { (render(&reasons::sentence(trouble))) } });
    }
    if let Some(Wait::Dependencies { tasks, .. }) = work.waiting_for.as_deref() {
        let numbers: Vec<_> = tasks.iter().map(|id| format!("#{id}")).collect();
        return Some(html! { (strings::waits_for(numbers.join(", "))) });
    }
    if task.situation() == Situation::NeedsApproval {
        return None;
    }
    reasons::waiting(task).as_deref().map(render)
}

/// Returns the path of the page of the agent that a worker started for a task.
pub(super) fn agent_path(task: &Task) -> Option<String> {
    let work = task.board.as_ref()?;
    let owner = work.owner.as_ref()?;
    let machine = work.started_on.as_ref()?;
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
pub(super) fn place(task: &Task) -> Markup {
    let Some(work) = task.settings() else { return html! {} };
    let required = work.placement.as_ref().and_then(|placement| placement.machine.as_ref());
    html! {
        @if let Some(project) = &work.project { (ui::chip(lucide::LuFolderGit2, project)) }
        @if let Some(machine) = work.started_on.as_ref().or(required) {
            (ui::chip(lucide::LuServer, machine))
        }
    }
}

/// Renders the priority, subtasks, check, position in the merge queue, overlaps and due date.
pub(super) fn facts(task: &Task) -> Markup {
    let Some(work) = task.settings() else { return html! {} };
    html! {
        @if is_open(task) { (priority(task)) }
        @if let Some(plan) = &task.plan && task.has_proposal() {
            (ui::chip(lucide::LuListTree, &plans::subtask_count(plan.total)))
        } @else if let Some(plan) = &task.plan && has_subtasks(task) {
            (ui::chip(lucide::LuListTree, &plans::done_of(plan.done, plan.total)))
        } @else if let Some(commits) = &work.code {
            (check_and_warnings(task.stage, commits))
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

/// Renders the latest check, unless it says nothing about the task's current commit, and the number
/// of warnings, which may qualify it.
fn check_and_warnings(stage: Stage, commits: &Code) -> Markup {
    // An agent that works again is changing the commit that passed, and an escalated task has
    // failed since.
    let is_current =
        |check: &&Check| !matches!(stage, Stage::InProgress | Stage::Escalated) || !check.passed;
    html! {
        @if let Some(check) = code::current_check(stage, commits).filter(is_current) {
            (code::check_chip(check.passed))
        } @else if stage == Stage::Review && commits.has_changes() {
            (ui::chip(lucide::LuCircleDashed, strings::not_checked()))
        }
        @if stage == Stage::Review && !commits.warnings.is_empty() {
            (ui::chip(lucide::LuCircleAlert, &strings::warnings_chip(commits.warnings.len())))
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
