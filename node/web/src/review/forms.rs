//! The forms of a review, and their handlers.
//!
//! Every form carries the revision of its task, so the log refuses a comment or a verdict after a
//! newer submission or an edit.

use maud::{Markup, html};
use nexus_contract::board::{Action, Board, BoardInput, Situation, Stage, Step};
use nexus_contract::repos::LandMode;
use nexus_contract::{ApiError, ErrorCode};
use nexus_node_format::names::shown_name;
use nexus_node_format::tasks::short_commit;
use nexus_node_tools::work::tasks::reviews::{self, Review};

use super::cache::LOAD_TIMEOUT;
use super::comments::Anchor;
use super::diff::File;
use super::page::{self, Page};
use super::{context, files, lines};
use crate::address::{Form, link};
use crate::strings::tasks::review as strings;
use crate::strings::ui as words;
use crate::tasks;
use crate::ui::{self, Tone, lucide};
use crate::visit::Visit;

/// The length of a path that an error repeats.
const QUOTED_CHARS_MAX: usize = 200;

/// Renders the form for a comment on a file or a line.
pub(super) fn comment(page: &Page, file: &File, anchor: Anchor) -> Markup {
    let line = if anchor == Anchor::File { String::new() } else { anchor.to_string() };
    html! {
        form.stack.review-editor #new-comment method="post" action=(page.review_url(&[])) {
            (hidden_fields(page))
            (ui::hidden("file", &file.name))
            (ui::text_field("text", &lines::comment_label(anchor), "", true))
            label.field.review-editor-line hidden[anchor != Anchor::File] {
                span { (strings::line_optional()) }
                input name="line" value=(line) inputmode="numeric" autocomplete="off";
            }
            div.actions.end {
                a.button href=(page.url(&[])) data-cancel { (words::cancel()) }
                button.primary name="do" value="comment" { (strings::add_comment()) }
            }
        }
    }
}

/// Renders Edit and Delete for a comment that the person can still change.
pub(super) fn comment_actions(page: &Page, comment: &Step) -> Markup {
    let Some((step, _)) = page.editable.iter().find(|(_, it)| it == comment) else {
        return html! {};
    };
    let (anchor, text) = Anchor::of_comment(comment);
    let fields = html! { (hidden_fields(page)) (ui::hidden("step", &step.to_string())) };
    html! {
        div.review-comment-actions {
            details.review-comment-edit id={ "edit-comment-" (step) } {
                summary.button.quiet.small { (strings::edit_comment()) }
                form.stack method="post" action=(page.review_url(&[])) {
                    (fields)
                    (ui::hidden("line", &anchor.to_string()))
                    (ui::text_field("text", &lines::comment_label(anchor), text, true))
                    div.actions.end {
                        button type="reset" { (words::cancel()) }
                        button.primary name="do" value="edit-comment" { (words::save()) }
                    }
                }
            }
            form method="post" action=(page.review_url(&[])) {
                (fields)
                button.quiet.small name="do" value="delete-comment"
                    data-confirm=(strings::confirm_deletion()) { (strings::delete_comment()) }
            }
        }
    }
}

fn hidden_fields(page: &Page) -> Markup {
    html! {
        (tasks::revision(&page.review.task))
        @if page.is_embedded { (ui::hidden("back", &page.url(&[]))) }
    }
}

/// Renders the template from which `review.js` makes that form.
pub(super) fn comment_template(page: &Page) -> Markup {
    // The parser keeps a template's children apart from the document, where updates do not reach
    // them. A new id replaces the whole element.
    let revision = page.review.task.revision;
    html! {
        @if page.is_open {
            template id={ "comment-template-" (revision) } data-comment-form
                data-unsent=(strings::unsent_comments()) {
                (comment(page, &File::default(), Anchor::File))
            }
        }
    }
}

/// Renders the buttons that open the dialogs of the verdict. On the task's page, the message box
/// requests changes.
pub(super) fn verdict_buttons(page: &Page) -> Markup {
    let comments = page.review.shown.comments.len();
    let request = html! {
        (strings::request_changes())
        @if comments > 0 { span.count { (comments) } }
        (ui::key("d"))
    };
    html! {
        @if page.may_decide {
            div.review-verdict #review-verdict {
                @if page.is_embedded {
                    a.button href="#message" data-key="d" { (request) }
                } @else {
                    button type="button" popovertarget="request-changes" data-key="d" { (request) }
                }
                button.primary type="button" popovertarget="approve" data-key="a" {
                    (ui::icon(lucide::LuCheck)) (tasks::approve_label(&page.review.task))
                    (ui::key("a"))
                }
            }
        }
    }
}

/// Renders the dialogs of the verdict.
pub(super) fn verdict_dialogs(page: &Page) -> Markup {
    let Review { task, shown, .. } = &page.review;
    let form = |action: &str, label: &str, fields: Markup| {
        html! {
            form.stack method="post" action=(page.review_url(&[])) {
                (hidden_fields(page))
                (fields)
                div.actions.end {
                    // An approval needs no text, so a phone should not open its keyboard.
                    button.primary name="do" value=(action) autofocus[action == "accept"] {
                        (label)
                    }
                }
            }
        }
    };
    let comments = shown.comments.len();
    let changes = html! {
        (ui::text_field("text", strings::what_to_change(), "", comments == 0))
        @if comments > 0 { p.muted { (strings::comments_are_sent(comments)) } }
    };
    let approval = html! {
        p { (approval_effect(&page.review)) }
        @if matches!(task.situation(), Situation::PartlyDone | Situation::UnclearEnding) {
            @let label = crate::strings::tasks::situation_name(task.situation());
            (ui::callout(Tone::Attention, &html! { (strings::approval_despite_shortfall(label)) }))
        }
        @if shown.check.as_ref().is_some_and(|check| !check.passed) {
            (ui::callout(Tone::Danger, &html! { (strings::approval_despite_check()) }))
        }
        @if comments > 0 {
            (ui::callout(Tone::Neutral, &html! { (strings::approval_despite_comments(comments)) }))
        }
        (ui::text_field("text", strings::comment_optional(), "", false))
    };
    let approve = tasks::approve_label(task);
    let request = strings::request_changes();
    let approval = match task.code().and_then(|code| code.approve_after.first()) {
        Some(first) => html! {
            div.stack {
                p { (strings::approve_first(first)) }
                div.actions.end {
                    a.button.primary href=(link(&["tasks", first])) {
                        (crate::strings::tasks::open_other(first))
                    }
                }
            }
        },
        None => match &page.refusal {
            Some(refusal) => crate::error::render(refusal, &page.address),
            None => form("accept", approve, approval),
        },
    };
    html! {
        @if page.may_decide {
            @if !page.is_embedded {
                (ui::dialog("request-changes", request, &form("return", request, changes)))
            }
            (ui::dialog("approve", approve, &approval))
        }
    }
}

/// Says what an approval does with the submitted commit.
fn approval_effect(Review { task, shown, .. }: &Review) -> String {
    let (Some(commit), Some(code)) = (shown.commit().map(short_commit), task.code()) else {
        return strings::approval_finishes().to_owned();
    };
    let name = |branch: &Option<String>| ui::isolated(branch.as_deref().unwrap_or_default());
    if !code.has_changes() {
        return strings::approval_finishes().to_owned();
    }
    match code.land {
        Some(LandMode::Merge) => strings::approval_merges(commit, name(&code.target)),
        Some(LandMode::Push) => strings::approval_pushes(commit, name(&code.target)),
        Some(LandMode::Pr) => strings::approval_proposes(commit, name(&code.target)),
        Some(LandMode::Branch) => strings::approval_keeps(commit, name(&code.branch)),
        None => strings::approval_finishes().to_owned(),
    }
}

/// Adds a comment on a file or a line of the page's diff. Returns the file's position.
pub(super) async fn add_comment(
    visit: &Visit<'_>,
    form: &Form,
    page: &Page,
) -> Result<usize, ApiError> {
    let id = &page.review.task.id;
    if !page.is_open {
        return Err(refusal(&page.review));
    }
    let selection = page.selection(visit, LOAD_TIMEOUT).await?;
    let selection = selection.ok_or_else(super::too_slow)?;
    let name = form.get("file");
    let invalid = |text: String| ApiError::new(ErrorCode::BadRequest, text);
    let quoted = ui::isolated(&name.chars().take(QUOTED_CHARS_MAX).collect::<String>());
    // A file that changes its type is in the diff twice.
    let mut named: Vec<_> = selection.diff.files.iter().enumerate().collect();
    named.retain(|(_, file)| !name.is_empty() && file.name == name);
    if named.is_empty() {
        return Err(invalid(strings::file_not_in_diff(&quoted)));
    }
    let no_line = || invalid(strings::line_not_in_diff(&quoted));
    let anchor = Anchor::parse(form.get("line"))
        .filter(|it| files::has_base_numbers(page, &selection) || !matches!(it, Anchor::Removed(_)))
        .ok_or_else(no_line)?;
    let found = named.iter().find(|(_, file)| {
        anchor == Anchor::File || file.lines.iter().any(|line| Anchor::of(line) == Some(anchor))
    });
    let index = match (found, anchor, named.last()) {
        (Some((index, _)), ..) => *index,
        // The line may be an unchanged one between the hunks.
        (None, Anchor::Line(line), Some((index, file)))
            if Box::pin(context::has_line(visit, page, file, line)).await =>
        {
            *index
        }
        (None, ..) => return Err(no_line()),
    };
    let (line, text) = anchor.stored(form.get("text"));
    let input = BoardInput {
        action: Action::Comment,
        text: Some(text),
        file: Some(name.to_owned()),
        line,
        ..BoardInput::default()
    };
    call(visit, form, id, input).await?;
    Ok(index)
}

/// Gives one of the person's pending comments the form's text, or deletes it.
pub(super) async fn edit_comment(visit: &Visit<'_>, form: &Form, id: &str) -> Result<(), ApiError> {
    let incomplete = || ApiError::new(ErrorCode::BadRequest, strings::form_incomplete());
    let step: u64 = form.number("step")?.ok_or_else(incomplete)?;
    let anchor = Anchor::parse(form.get("line")).ok_or_else(incomplete)?;
    let text = (form.get("do") == "edit-comment").then(|| anchor.stored(form.get("text")).1);
    let node = &visit.node().context;
    let request = form.request_id("edit");
    reviews::edit_comment(node, visit.person, request.as_deref(), id, step, text).await
}

/// Approves a submission, or requests changes.
pub(crate) async fn decide(
    visit: &Visit<'_>,
    form: &Form,
    id: &str,
    action: Action,
) -> Result<(), ApiError> {
    let input = BoardInput { action, text: form.optional("text"), ..BoardInput::default() };
    call(visit, form, id, input).await
}

/// Sends an action to the log with the form's revision. Only the log decides whether it is too
/// late, so that a retry gets the answer of the first attempt.
async fn call(visit: &Visit<'_>, form: &Form, id: &str, input: BoardInput) -> Result<(), ApiError> {
    let incomplete = || ApiError::new(ErrorCode::BadRequest, strings::form_incomplete());
    let revision: u64 = form.number("revision")?.ok_or_else(incomplete)?;
    let input = BoardInput { task_id: Some(id.to_owned()), revision: Some(revision), ..input };
    let error = match visit.call_or_queue::<Board>(form.request_id("move"), &input).await {
        Ok(_) => return Ok(()),
        Err(error) if error.code == ErrorCode::Conflict => error,
        Err(error) => return Err(error),
    };
    let number = page::number(visit.address);
    let Ok(fresh) = reviews::load(&visit.node().context, id, number).await else {
        return Err(error);
    };
    let task = &fresh.value.task;
    let is_late =
        task.board.is_some() && (task.stage != Stage::Review || task.revision != revision);
    Err(if is_late { refusal(&fresh.value) } else { error })
}

/// Returns the error for an action that came too late.
fn refusal(review: &Review) -> ApiError {
    let is_in_review = review.task.stage() == Stage::Review;
    let text = if is_in_review && review.shown.number != review.latest {
        strings::refused_replaced().to_owned()
    } else if is_in_review {
        strings::refused_changed().to_owned()
    } else if let Some(verdict) = &review.shown.verdict {
        let by = ui::isolated(shown_name(&verdict.step.by.id, &verdict.step.by.name));
        if verdict.is_approval {
            strings::refused_approved(by)
        } else if verdict.is_reply() {
            strings::refused_replied(by)
        } else if verdict.is_follow_up() {
            strings::refused_not_in_review().to_owned()
        } else {
            strings::refused_returned(by)
        }
    } else {
        strings::refused_not_in_review().to_owned()
    };
    ApiError::new(ErrorCode::Conflict, text)
}
