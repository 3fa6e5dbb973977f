//! `/tasks/{id}`: a task's description, plan, transcript, question, review and history.

use maud::{Markup, html};
use nexus_contract::ApiError;
use nexus_contract::board::{
    Action, Board, BoardInput, Code, Evidence, Risk, Situation, Stage, Step, StepKind, Work,
};
use nexus_contract::http::Reading;
use nexus_contract::tasks::{GetTask, GetTaskInput, Task, TaskStatus};
use nexus_domain::{Fault, Read, profiles, repos, rooms};
use nexus_node_core::errors::read_failed;
use nexus_node_format::meetings::deciding_meeting;
use nexus_node_format::tasks::short_commit;
use nexus_node_tools::work::tasks::overview;

use super::moves::{self, Control, Move};
use super::{
    cards, code, conversation, dialogs, history, images, path, plan, remarks, review_path,
};
use crate::address::{link, query_link};
use crate::markdown;
use crate::strings::tasks as strings;
use crate::ui::{self, Tone, grouped, lucide};
use crate::view::View;
use crate::visit::Visit;

/// The length of a title that the header shows in full on a wide screen.
const HEADER_TITLE_BYTES: usize = 50;

/// Renders the page of a task.
pub(super) async fn view(visit: &Visit<'_>, id: &str) -> Result<View, ApiError> {
    let input =
        BoardInput { action: Action::Show, task_id: Some(id.to_owned()), ..BoardInput::default() };
    let found = visit.query::<Board>(&input).await?;
    let mut task = found.task.ok_or_else(|| ApiError::internal("the board shows no task"))?;
    visit.keep_own_actions(&mut task)?;
    visit.shown_task.get_or_init(|| Reading::task(&task));
    let choices = visit.node().cluster.read_local(|view| overview::choices(view));
    let choices = choices.map_err(read_failed)?;
    let work = task.settings().cloned().unwrap_or_default();
    let container = visit.node().cluster.read_local(|view| container(view, &task, &work));
    let container = container.map_err(read_failed)?;
    let (related, transcript, review) = tokio::try_join!(
        Box::pin(related(visit, &task)),
        Box::pin(conversation::transcript(visit, &task)),
        Box::pin(embedded_review(visit, &task, found.evidence.as_ref()))
    )?;
    let (main, mut others) = moves::of(&task);
    // The review, the answer and the message box have these controls.
    let is_on_page = |it: &Move| matches!(it.control, Control::Review(_) | Control::Reply);
    let main = main.filter(|it| !is_on_page(it));
    others.retain(|it| !is_on_page(it) && it.control != Control::Post("accept"));
    let actions = html! {
        @if let Some(review) = &review { (review.verdict) }
        (buttons(&task, main, &others))
    };
    let title = crate::reasons::title(&task);
    let is_short = title.len() <= HEADER_TITLE_BYTES;
    let has_review = review.is_some() && task.stage() == Stage::Review;
    let description = crate::reasons::description(&task).map(|it| images::with_attachments(&it));
    let mut full = None;
    if visit.address.get("full").is_some() {
        let input = GetTaskInput { task_id: id.to_owned(), full: Some(true) };
        full = Some(Box::pin(visit.query::<GetTask>(&input)).await?.history);
    }
    let summary = plan_summary(&task, &found.steps, found.evidence.as_ref());
    let body = html! {
        div.task-page {
            div.task-main #task-main {
                (related)
                h2.task-title.task-title-short[is_short] { (ui::text(&title)) }
                @if task.plan.is_none() { (cards::progress(&task)) }
                (super::failovers::of_task(visit, &task.id)?)
                div.stack #task-state { (state(visit, &task, &work, has_review)) }
                @if let Some(description) = description { div #description { (description) } }
                @if work.criteria != [task.display_title()] { (code::criteria(&work.criteria)) }
                (super::schedule::render(&task))
                (plan::render(visit, &task, &summary, &choices)?)
                @if task.stage() == Stage::InProgress { (transcript) }
                (remarks::answer(&task))
                @if let Some(review) = &review { div.section #changes { (review.body) } }
                @else if task.plan.is_none() {
                    (result(&task, &work, &found.steps, found.evidence.as_ref()))
                }
                @if task.stage() != Stage::InProgress { (transcript) }
                (history::render(visit, &task, full.as_ref().unwrap_or(&found.steps)))
                (conversation::composer(visit, &task, &choices))
            }
            (properties(&task, &work, container.as_deref()))
        }
        @for one in main.iter().chain(&others) {
            @if let Control::Dialog(id) = one.control {
                (dialogs::of_task(visit, id, &task, &choices))
            }
        }
    };
    Ok(View::new(format!("#{} {title}", task.id), body)
        .parent(strings::tasks(), "/tasks")
        .symbol(cards::icon(task.situation()))
        .actions(actions)
        .full_width())
}

/// Renders the main action and the menu. Start, Stop and Revert are never hidden in the menu.
fn buttons(task: &Task, main: Option<Move>, others: &[Move]) -> Markup {
    let (shown, in_menu): (Vec<&Move>, Vec<&Move>) = others
        .iter()
        .partition(|it| matches!(it.control, Control::Dialog("start" | "stop-agent" | "revert")));
    let class = if task.stage() == Stage::Done { "button" } else { "button primary" };
    html! {
        @for one in shown { (one.render(task, Some("button"), None)) }
        @if let Some(main) = main { (main.render(task, Some(class), None)) }
        @if !in_menu.is_empty() {
            (ui::menu(&html! { @for one in &in_menu { (one.render(task, None, None)) } }))
        }
    }
}

/// Loads the review of a submitted or approved result. A task in progress only links to its diff,
/// because its page is rendered again for every word of the agent.
async fn embedded_review(
    visit: &Visit<'_>,
    task: &Task,
    evidence: Option<&Evidence>,
) -> Result<Option<crate::review::Section>, ApiError> {
    let has_diff = task.code().map_or_else(
        || evidence.is_some_and(|evidence| !evidence.diff.is_empty()),
        |code| code.has_changes() && code.purged_at.is_none(),
    );
    let is_submitted = task.has_result_in_review();
    let is_approved = matches!(task.stage(), Stage::Merging | Stage::Done) && has_diff;
    if task.plan.is_some() || !(is_submitted || is_approved) {
        return Ok(None);
    }
    Box::pin(crate::review::section(visit, &task.id)).await.map(Some)
}

/// Renders links to the task's parent or schedule, and to the next subtask that needs the person.
async fn related(visit: &Visit<'_>, task: &Task) -> Result<Markup, ApiError> {
    let (label, id) = match (&task.parent, &task.scheduled_by) {
        (Some(id), _) => (strings::page::part_of(), id),
        (None, Some(id)) => (strings::page::scheduled_by(), id),
        (None, None) => return Ok(html! {}),
    };
    // Retention may have deleted that task.
    let origin =
        visit.query::<GetTask>(&GetTaskInput { task_id: id.clone(), full: None }).await.ok();
    let next = plan::next_for_person(visit, task)?;
    let name = |task: &Task| {
        html! { span.truncate { "#" (task.id) " " (ui::text(&task.display_title())) } }
    };
    Ok(html! {
        div.task-related #related {
            @if let Some(origin) = &origin {
                a #parent-task href=(path(id)) { span.muted { (label) } " " (name(origin)) }
            }
            @if let Some(next) = &next {
                a.button #next-task href=(path(&next.id)) {
                    span.muted { (strings::page::next_for_you()) } " " (name(next))
                    (ui::icon(lucide::LuArrowRight))
                }
            }
        }
    })
}

/// Renders what the task waits for, or how it has ended. An open review shows the warnings itself.
fn state(visit: &Visit<'_>, task: &Task, work: &Work, has_review: bool) -> Markup {
    let can = |action| task.allows(action);
    let question = |text: &Markup, buttons: &[(&str, &str)]| {
        let body = html! {
            form.actions method="post" action=(path(&task.id)) {
                (moves::revision(task))
                span.task-question { (text) }
                @for (action, label) in buttons { button name="do" value=(action) { (label) } }
            }
        };
        ui::callout(Tone::Attention, &body)
    };
    let asked = work.promise.as_ref().filter(|it| it.by.id == visit.person && can(Action::Decline));
    let is_unconfirmed = can(Action::Confirm)
        && task.status == TaskStatus::Pending
        && task.situation() != Situation::NeedsApproval;
    // The list of subtasks shows what a parent waits for, and how many are done.
    let is_in_list = cards::has_subtasks(task)
        && matches!(task.stage(), Stage::Waiting | Stage::Done)
        && task.situation() != Situation::OnHold
        && work.trouble.is_none();
    html! {
        @if let Some(commits) = &work.code {
            (code::landing(task.stage, commits))
            @if !has_review { (code::overlaps(commits)) }
        }
        @if !is_in_list && let Some(reason) = task.reason() {
            @let has_failed = task.situation() == Situation::Failed;
            @let tone = if has_failed { Tone::Danger } else { Tone::Neutral };
            @let reason = crate::reasons::if_generated(without_bookkeeping(reason));
            div #reason { (ui::callout(tone, &markdown::render(&reason))) }
        }
        @if !is_in_list { (code::obstacles(task)) }
        @if !has_review { (remarks::current_warnings(task)) }
        (remarks::refused_hosts(visit, task))
        @if is_unconfirmed {
            @let text = html! { (strings::unconfirmed()) };
            (question(&text, &[("confirm", strings::approve_start())]))
        }
        @if let Some(promise) = asked {
            @let buttons = [("promise", strings::promise()), ("decline", strings::decline())];
            (question(&html! { (strings::due_date_asked()) " " (ui::time(&promise.at)) }, &buttons))
        }
    }
}

/// Removes the kinds of evidence, and a count of zero submissions, from the text of an approval.
fn without_bookkeeping(reason: &str) -> &str {
    match reason.rsplit_once(" Evidence: ") {
        Some((approval, _)) if approval.contains(" Earlier submissions: ") => {
            approval.trim_end_matches(" Earlier submissions: 0.")
        }
        Some(_) | None => reason,
    }
}

/// Renders the agent's words about the plan that it proposes.
fn plan_summary(task: &Task, steps: &[Step], evidence: Option<&Evidence>) -> Markup {
    if !task.has_proposal() {
        return html! {};
    }
    let output = evidence.map(|it| it.output.as_str()).filter(|it| !it.is_empty());
    let submitted = steps.iter().rfind(|step| step.did == StepKind::Submitted);
    let text = output.or(submitted.map(|step| step.text.as_str())).unwrap_or_default();
    html! { @if !text.trim().is_empty() { div #plan-summary { (markdown::render(text)) } } }
}

fn result(task: &Task, work: &Work, steps: &[Step], evidence: Option<&Evidence>) -> Markup {
    let commits = work.code.as_ref();
    let has_diff = commits.is_some_and(Code::has_changes)
        || evidence.is_some_and(|evidence| !evidence.diff.is_empty());
    let submitted = steps.iter().rfind(|step| step.did == StepKind::Submitted);
    // The card with the answer shows the same words.
    let submitted = if task.outcome().is_none() { submitted } else { None };
    let check = commits.and_then(|commits| code::current_check(task.stage, commits));
    html! {
        @if has_diff || submitted.is_some() || task.result_uri.is_some() {
            section.section #evidence {
                div.section-head {
                    h2 { (strings::result()) }
                    @if has_diff {
                        div.actions {
                            a.button href=(review_path(&task.id)) {
                                (ui::icon(lucide::LuFileDiff)) (strings::view_changes())
                            }
                        }
                    }
                }
                @if let Some(result) = &task.result_uri { div.card { (markdown::render(result)) } }
                @if let Some(check) = check { (code::check(check)) }
                @else if task.stage == Stage::Review && commits.is_some_and(Code::has_changes) {
                    (ui::callout(Tone::Neutral, &html! { (strings::review::unchecked()) }))
                }
                @if let (Some(step), Some(evidence)) = (submitted, evidence) {
                    (code::report(task, step, evidence, !has_diff))
                }
            }
        }
    }
}

fn properties(task: &Task, work: &Work, container: Option<&str>) -> Markup {
    let owner = cards::owner(task);
    // The agent of a plan only reads, so its branch has no commits.
    let code = if task.plan.is_none() { work.code.as_ref() } else { None };
    html! {
        aside.task-properties #properties aria-label=(strings::properties()) {
            dl.facts {
                dt { (strings::stage()) } dd { (cards::stage_badge(task)) }
                dt { (strings::assignee()) }
                dd {
                    @if owner.0.is_empty() { span.muted { (strings::nobody()) } } @else { (owner) }
                }
                @if let Some(who) = &work.approver {
                    dt { (strings::approver()) } dd { (ui::actor(who)) }
                }
                @if work.risk == Risk::High {
                    dt { (strings::risk()) } dd { (ui::badge(Tone::Danger, strings::high_risk())) }
                }
                @if task.priority.is_some() {
                    dt { (strings::page::priority()) } dd { (cards::priority(task)) }
                }
                @if let Some(key) = &task.key {
                    dt { (strings::page::key()) } dd { code { (ui::text(key)) } }
                }
                (place(work))
                @if let Some(image) = container {
                    dt { (strings::container()) } dd #container { (ui::text(image)) }
                }
                (schedule(work))
                (costs(task, work))
                @if let Some(commits) = code { (self::commits(commits)) }
                @if let Some(id) = &task.source_meeting_id {
                    dt { (strings::source()) }
                    dd {
                        @if rooms::is_named(id) { a href=(link(&["chat", id])) { (ui::text(id)) } }
                        @else { a href=(link(&["chat", "meetings", id])) { (strings::meeting()) } }
                    }
                }
                @for (key, value) in task.metadata.iter().flatten() {
                    @let value = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
                    @if let Some(id) = deciding_meeting(key, &value) {
                        dt { (strings::page::decided_in()) }
                        dd { a href=(link(&["chat", "meetings", id])) { (strings::meeting()) } }
                    } @else {
                        dt { (ui::text(key)) } dd { (ui::text(&value)) }
                    }
                }
            }
        }
    }
}

/// Returns the image in which nexus starts a task's agent, or the file that describes it. The log
/// has only the current settings, which say nothing about a task that has ended.
fn container(state: &dyn Read, task: &Task, work: &Work) -> Result<Option<String>, Fault> {
    let has_ended = matches!(task.stage, Stage::Done | Stage::Cancelled | Stage::Failed);
    let is_claimed = work.owner.is_some() && work.started_on.is_none();
    if has_ended || is_claimed {
        return Ok(None);
    }
    if let Some(name) = work.placement.as_ref().and_then(|it| it.profile.as_deref())
        && let Some(image) = profiles::profile(state, name)?.and_then(|it| it.settings.image)
    {
        return Ok(Some(image));
    }
    let Some(project) = &work.project else { return Ok(None) };
    let of_repo = repos::by_name(state, project)?.and_then(|repo| repo.container);
    Ok(of_repo.map(|it| it.image.unwrap_or_else(|| "devcontainer.json".to_owned())))
}

/// Renders the project, and the machine, agent and model.
fn place(work: &Work) -> Markup {
    let required = work.placement.clone().unwrap_or_default();
    let needs = Some(required.needs.join(", ")).filter(|labels| !labels.is_empty());
    let named = [
        (strings::target_branch(), work.branch.as_ref()),
        (strings::machine(), work.started_on.as_ref().or(required.machine.as_ref())),
        (strings::profile(), required.profile.as_ref()),
        (strings::agent(), required.agent.as_ref()),
        (strings::model(), required.model.as_ref()),
        (strings::needed_labels(), needs.as_ref()),
    ];
    html! {
        @if let Some(project) = &work.project {
            @let tasks = query_link(&["tasks"], &[("project", project.as_str())]);
            dt { (strings::project()) } dd { a href=(tasks) { (ui::text(project)) } }
        }
        @if let Some(url) = &work.issue { dt { (strings::issue()) } dd { (markdown::render(url)) } }
        @if let Some(id) = &work.reverts {
            dt { (strings::reverts()) } dd { a href=(path(id)) { "#" (id) } }
        }
        @for (label, name) in named {
            @if let Some(name) = name { dt { (label) } dd { (ui::text(name)) } }
        }
    }
}

/// Renders the dependencies and dates.
fn schedule(work: &Work) -> Markup {
    html! {
        @if !work.depends_on.is_empty() {
            dt { (strings::depends_on()) }
            dd { @for id in &work.depends_on { a href=(path(id)) { "#" (id) } " " } }
        }
        @if let Some(promise) = &work.promise {
            dt { (strings::due()) }
            dd {
                (ui::time(&promise.at)) " · " (promise_state(&promise.state)) " · "
                (ui::actor(&promise.by))
            }
        }
        @if let Some(until) = &work.until { dt { (strings::times_out()) } dd { (ui::time(until)) } }
    }
}

/// Renders the time and the tokens. A parent's time is left out, because it lacks the subtasks.
fn costs(task: &Task, work: &Work) -> Markup {
    let plan = if cards::has_subtasks(task) { task.plan.as_ref() } else { None };
    let count = |tokens| crate::usage::tokens(tokens, work.tokens_incomplete);
    let tokens = match plan {
        Some(plan) => plan.tokens.map(|tokens| strings::with_subtasks(count(tokens))),
        None => work.tokens.map(count),
    };
    html! {
        @if work.seconds > 0 && plan.is_none() {
            dt { (strings::time_spent()) } dd { (duration(work.seconds)) }
        }
        @if let Some(tokens) = tokens { dt { (strings::tokens()) } dd { (tokens) } }
        @if let Some(limit) = work.max_tokens {
            dt { (strings::token_limit()) } dd { (grouped(limit)) }
        }
    }
}

fn promise_state(state: &str) -> &'static str {
    match state {
        "asked" => strings::due_requested(),
        "confirmed" => strings::due_confirmed(),
        "kept" => strings::due_met(),
        "broken" => strings::due_missed(),
        _ => strings::due_void(),
    }
}

fn duration(seconds: u64) -> String {
    match seconds {
        0..60 => strings::seconds(seconds),
        60..3_600 => strings::minutes(seconds / 60),
        _ => strings::hours(seconds / 3_600, seconds % 3_600 / 60),
    }
}

fn commits(code: &Code) -> Markup {
    let is_distinct = code.commit != code.landed && code.commit != code.base;
    let submitted = if is_distinct { code.commit.clone() } else { None };
    let commits = [
        (strings::base(), &code.base),
        (strings::commit(), &submitted),
        (strings::merged_as(), &code.landed),
    ];
    html! {
        @if let Some(branch) = &code.branch {
            dt { (strings::branch()) } dd { code { (ui::text(branch)) } }
        }
        @for (label, commit) in commits {
            @if let Some(commit) = commit {
                dt { (label) } dd { code title=(commit) { (short_commit(commit)) } }
            }
        }
        @if code.landed.is_none() && let Some(at) = &code.checkpoint_at {
            dt { (strings::checkpoint()) } dd { (ui::time(at)) }
        }
        @if let Some(url) = &code.pull_request {
            dt { (strings::pull_request()) } dd { (markdown::render(url)) }
        }
        @if let Some(at) = &code.purged_at { dt { (strings::purged()) } dd { (ui::time(at)) } }
        @if !code.rescued.is_empty() {
            dt { (strings::rescued()) }
            dd { @for branch in &code.rescued { code { (ui::text(branch)) } " " } }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tokens_of_a_parent_include_its_subtasks() {
        let task = serde_json::json!({
            "id": "7", "status": "pending", "progress": 0, "created_at": "", "created_by": "",
            "updated_at": "", "updated_by": "", "stage": "ready",
            "plan": {
                "phase": "running", "revision": 1, "subtasks": ["8"], "done": 0, "total": 1,
                "tokens": 900,
            },
        });
        let own = Work { tokens: Some(40), seconds: 5, ..Work::default() };
        let html = costs(&serde_json::from_value(task).unwrap(), &own).0;
        assert_eq!(html, "<dt>Tokens</dt><dd>900, including subtasks</dd>");
    }

    #[test]
    fn approval_is_shown_without_its_bookkeeping() {
        let first = "Approved by anna: good. Earlier submissions: 0. Evidence: files, diff.";
        assert_eq!(without_bookkeeping(first), "Approved by anna: good.");
        assert_eq!(without_bookkeeping("Broken. Evidence: a log."), "Broken. Evidence: a log.");
    }
}
