//! The conversation with a task's agent: its transcript, and the box for messages to it.
//!
//! Every message goes through the log, as a comment or a request for changes. It therefore needs no
//! permission on the worker, and survives a failover.

use maud::{Markup, html};
use nexus_contract::board::{Action, Board, BoardInput, NextStep, Situation, Stage};
use nexus_contract::tasks::{GetTask, GetTaskInput, Task};
use nexus_contract::{ApiError, CallerId as _};
use nexus_domain::tasks::comments_for_owner;
use nexus_node_format::tasks::is_out_of_tokens;
use nexus_node_tools::work::tasks::overview::Choices;

use super::{cards, images, path};
use crate::address::{Form, query_link};
use crate::strings::tasks::{self as words, page as strings};
use crate::ui::{self, Load};
use crate::view::View;
use crate::visit::Visit;
use crate::{agents, pages};

/// The value of `do` for a message.
pub(super) const SAY: &str = "say";

/// The effect of a message in a task's situation, and the texts that announce it.
struct Delivery {
    effect: &'static str,
    prompt: &'static str,
    button: &'static str,
    explanation: &'static str,
}

/// Returns the id of a task's agent, and the worker that started it.
pub(super) fn agent(task: &Task) -> Option<(&str, Option<&str>)> {
    let work = task.board.as_ref()?;
    let owner = work.owner.as_ref().filter(|owner| !owner.id.caller_kind().is_person())?;
    Some((owner.id.as_str(), work.started_on.as_deref()))
}

/// Renders the transcript: live while the agent works, and otherwise folded and loaded on demand.
pub(super) async fn transcript(visit: &Visit<'_>, task: &Task) -> Result<Markup, ApiError> {
    let Some((id, worker)) = agent(task) else { return Ok(html! {}) };
    if task.stage() != Stage::InProgress {
        let url = query_link(&["tasks", &task.id, "transcript"], &[("v", &task.updated_at)]);
        // By now, an open agent's transcript is about other work.
        return Ok(html! {
            @if worker.is_some() {
                details.fold #past-transcript {
                    summary { (strings::transcript()) }
                    (ui::part("transcript-part", &url, strings::transcript(), Load::Visible))
                }
            }
        });
    }
    let activity = Box::pin(agents::activity(visit, id, worker)).await?;
    let url = cards::agent_path(task).unwrap_or_else(|| ui::profile_link(id));
    Ok(html! {
        section.section #conversation {
            div.section-head {
                h2 { (strings::transcript()) }
                div.actions { a.button.quiet.small href=(url) { (words::view_agent()) } }
            }
            (activity)
        }
    })
}

/// `/tasks/{id}/transcript`: the contents of the folded transcript.
pub(super) async fn view(visit: &Visit<'_>, id: &str) -> Result<View, ApiError> {
    let task = visit.query::<GetTask>(&GetTaskInput { task_id: id.to_owned(), full: None }).await?;
    let body = match agent(&task) {
        Some((agent, worker)) => Box::pin(agents::activity(visit, agent, worker)).await?,
        None => html! { p.muted { (strings::no_transcript()) } },
    };
    Ok(View::new(strings::transcript(), body).parent(format!("#{}", task.id), path(&task.id)))
}

fn delivery(task: &Task) -> Delivery {
    let may_return = task.allows(Action::Return);
    let of = |effect, prompt, button, explanation| Delivery { effect, prompt, button, explanation };
    let comment = |effect| of("comment", words::comment_prompt(), words::comment(), effect);
    let message = strings::message_prompt();
    let changes = strings::changes_prompt();
    let owner = task.board.as_ref().and_then(|work| work.owner.as_ref());
    let has_subtasks = task.plan.as_ref().is_some_and(|plan| !plan.subtasks.is_empty());
    let is_for_agent =
        !has_subtasks && owner.is_none_or(|owner| !owner.id.caller_kind().is_person());
    let reply = || of("return", words::reply_field(), words::reply(), strings::reply_effect());
    let before_start = || Delivery { effect: "send", ..comment(strings::before_start_effect()) };
    let may_retry = task.next_step() == Some(NextStep::Retry) && !is_out_of_tokens(task);
    match task.situation() {
        Situation::PlanProposed if may_return => {
            of("return", changes, strings::plan_again(), strings::plan_effect())
        }
        Situation::InReview | Situation::PartlyDone | Situation::UnclearEnding
            if may_return && task.has_result_in_review() =>
        {
            of("return", changes, words::review::request_changes(), strings::changes_effect())
        }
        Situation::PartlyDone
        | Situation::UnclearEnding
        | Situation::Answered
        | Situation::Question
        | Situation::GaveUp
            if may_return =>
        {
            reply()
        }
        Situation::SubtasksRunning | Situation::OverBudget | Situation::Escalated
            if has_subtasks =>
        {
            comment(strings::subtasks_effect())
        }
        _ if !is_for_agent => comment(strings::comment_effect()),
        Situation::Escalated if may_retry => {
            of("retry", message, strings::send_and_retry(), strings::retry_effect())
        }
        Situation::InProgress | Situation::Planning if task.board.is_some() => {
            of("send", message, crate::strings::ui::send(), strings::working_effect())
        }
        Situation::ToDo
        | Situation::NeedsApproval
        | Situation::Waiting
        | Situation::Ready
        | Situation::CannotStart => before_start(),
        Situation::OnHold if task.stage() == Stage::Waiting => before_start(),
        Situation::Scheduled
        | Situation::Stalled
        | Situation::Paused
        | Situation::PausedByFailure
        | Situation::InProgress
        | Situation::Planning
        | Situation::PlanProposed
        | Situation::SubtasksRunning
        | Situation::OverBudget
        | Situation::Summarizing
        | Situation::InReview
        | Situation::PartlyDone
        | Situation::UnclearEnding
        | Situation::Answered
        | Situation::Question
        | Situation::GaveUp
        | Situation::OnHold
        | Situation::Merging
        | Situation::Publishing
        | Situation::PullRequestOpen
        | Situation::Escalated
        | Situation::Done
        | Situation::Reverted
        | Situation::Cancelled
        | Situation::Failed => comment(strings::comment_effect()),
    }
}

/// Returns whether a task has comments that a request for changes would deliver.
fn has_comments(visit: &Visit<'_>, task: &Task) -> bool {
    let Ok(id) = task.id.parse() else { return false };
    matches!(visit.node().cluster.read_local(|view| comments_for_owner(view, id)), Ok(Some(_)))
}

/// Renders the box. Its foot follows the task's stage even while the person types. The revision is
/// in the button's value, because a restored draft would bring an old hidden field back.
pub(super) fn composer(visit: &Visit<'_>, task: &Task, choices: &Choices) -> Markup {
    let names: Vec<_> = choices.participants.iter().map(|it| it.name.as_str()).collect();
    let Delivery { effect, prompt, button, explanation } = delivery(task);
    let dropping = if effect == "retry" { super::moves::start_without(task) } else { None };
    let button = dropping.as_deref().unwrap_or(button);
    let may_be_empty = effect == "return" && has_comments(visit, task);
    let is_in_turn = task.stage() == Stage::InProgress && cards::agent_path(task).is_some();
    html! {
        form.composer.task-composer #composer method="post" action=(path(&task.id)) {
            (ui::hidden("do", SAY))
            div.composer-box {
                textarea #message name="text" rows="1" required dir="auto" aria-label=(prompt)
                    aria-describedby="composer-effect" placeholder=(prompt) data-key="c"
                    data-enter-sends data-names=(names.join("\n")) {}
                (images::previews(&task.id))
                div.composer-foot data-always-updated {
                    (images::picker())
                    span.composer-extra #composer-effect {
                        (explanation)
                        @if is_in_turn { span.late-images { (strings::late_images_effect()) } }
                    }
                    @if matches!(effect, "return" | "retry") {
                        button.quiet #comment-only name="effect" value="comment" {
                            (strings::comment_only())
                        }
                    }
                    button.primary #send name="effect" value={ (effect) ":" (task.revision) }
                        formnovalidate[may_be_empty] { (button) }
                }
            }
        }
    }
}

/// Sends a message, with the effect that its button announced.
pub(super) async fn say(visit: &Visit<'_>, form: &Form, id: &str) -> Result<(), ApiError> {
    let pressed = form.get("effect");
    let (effect, revision) = pressed.split_once(':').unwrap_or((pressed, ""));
    let mut parts = vec![form.get("text"), form.get("attachments")];
    parts.retain(|part| !part.is_empty());
    let message_text = parts.join("\n");
    let text = message_text.as_str();
    let revision = revision.parse::<u64>().ok();
    let input = |action, revision, text: Option<&str>| BoardInput {
        action,
        task_id: Some(id.to_owned()),
        revision,
        text: text.filter(|text| !text.is_empty()).map(str::to_owned),
        ..BoardInput::default()
    };
    let message = match effect {
        "comment" | "send" => input(Action::Comment, None, Some(text)),
        "retry" if revision.is_some() => input(Action::Comment, revision, Some(text)),
        "return" if revision.is_some() => input(Action::Return, revision, Some(text)),
        _ => return Err(pages::unknown_action(pressed)),
    };
    Box::pin(images::check_count(visit, id, text)).await?;
    visit.call::<Board>(form.request_id("say"), &message).await?;
    if effect == "send" {
        // The agent may have submitted its work just before the message arrived.
        let mut task =
            visit.query::<GetTask>(&GetTaskInput { task_id: id.to_owned(), full: None }).await?;
        visit.keep_own_actions(&mut task)?;
        if task.allows(Action::Return) && has_comments(visit, &task) {
            let request = input(Action::Return, Some(task.revision), None);
            visit.call::<Board>(form.request_id("return"), &request).await?;
        }
    }
    if effect == "retry" {
        visit
            .call::<Board>(form.request_id("retry"), &input(Action::Assign, revision, None))
            .await?;
    }
    Ok(())
}
