//! The top of a review: the state of the submission, its check, and its owner's report.

use maud::{Markup, html};
use nexus_contract::board::{Code, Stage};
use nexus_node_format::names::shown_name;
use nexus_node_format::tasks::{short_commit, step_author};
use nexus_node_tools::work::tasks::reviews::{Changes, Review};

use super::page::{Page, SUBMISSION};
use super::{comments, earlier, preview};
use crate::strings::tasks::review as strings;
use crate::ui::{self, Tone, lucide};
use crate::{markdown, tasks};

/// Renders the header's second row, which stays in view.
pub(super) fn toolbar(page: &Page) -> Markup {
    let review = &page.review;
    let has_resolution = review.resolution.is_some();
    let since =
        if has_resolution { strings::since_approval() } else { strings::since_last_review() };
    let scopes = [
        ("", page.url(&[("since", ""), ("page", "")]), strings::all_changes()),
        ("since", page.url(&[("since", "review"), ("page", "")]), since),
    ];
    let layouts = [
        ("", page.url(&[("layout", "")]), strings::unified()),
        ("split", page.url(&[("layout", "split")]), strings::split()),
    ];
    html! {
        @if page.is_embedded { h2 { (crate::strings::tasks::result()) } }
        @if review.reviewed.is_some() || has_resolution {
            (ui::tabs(strings::scope(), if page.is_since { "since" } else { "" }, &scopes))
        }
        @if let Some(commit) = review.shown.commit() {
            span #review-commit title=(commit) {
                (ui::chip(lucide::LuGitCommitHorizontal, short_commit(commit)))
            }
        }
        @if !page.is_embedded && let Some(check) = &review.shown.check {
            (tasks::code::check_chip(check.passed))
        }
        (preview::render(page))
        @if review.shown.changes.is_some() {
            div.push.desktop-only #review-layouts {
                (ui::tabs(strings::layout(), if page.is_split { "split" } else { "" }, &layouts))
            }
        }
        @if !page.is_embedded || review.shown.number != review.latest { (replaced(page)) }
    }
}

/// Renders the notice that the page does not show the latest work.
fn replaced(page: &Page) -> Markup {
    let review = &page.review;
    let latest = review.latest.to_string();
    let since = if review.shown.verdict.is_some() { "review" } else { "" };
    let url = page.url(&[(SUBMISSION, &latest), ("since", since), ("page", "")]);
    let text = if review.latest == 0 { strings::newer_work() } else { strings::newer_submission() };
    html! {
        div.review-replaced #review-replaced role="status" {
            @if review.shown.number != review.latest {
                (ui::callout(Tone::Attention, &html! {
                    (text) " " a href=(url) { (strings::show_latest()) }
                }))
            }
        }
    }
}

/// Renders everything above the files.
pub(super) fn render(page: &Page) -> Markup {
    let Review { task, shown, .. } = &page.review;
    let code = task.board.as_ref().and_then(|work| work.code.as_ref());
    let criteria = task.board.as_ref().map(|work| work.criteria.as_slice()).unwrap_or_default();
    html! {
        div.review-summary #review-summary {
            (outcome(page, code))
            @if page.is_since && page.review.resolution.is_some() {
                @let all = page.url(&[("since", ""), ("page", "")]);
                (ui::callout(Tone::Neutral, &html! {
                    (strings::resolution()) " " a href=(all) { (strings::all_changes()) }
                }))
            }
            @if page.address.get("since").is_some() && !page.is_since {
                (ui::callout(Tone::Neutral, &html! { (strings::no_earlier_review()) }))
            }
            @if let Some(check) = &shown.check { (tasks::code::check(check)) }
            @else if shown.commit().is_some() {
                (ui::callout(Tone::Neutral, &html! { (strings::unchecked()) }))
            }
            @if matches!(shown.changes, Some(Changes::Text(_))) {
                (ui::callout(Tone::Neutral, &html! { (strings::submitted_as_text()) }))
            }
            @if page.is_open && let Some(code) = code {
                (tasks::remarks::warnings(code)) (tasks::code::overlaps(code))
                @if let Some(message) = &code.message {
                    details.fold #commit-message {
                        summary { (crate::strings::tasks::commit_message()) } (ui::output(message))
                    }
                }
            }
            (earlier::general(page))
            @if shown.changes.is_some() && shown.step.is_some() {
                details.fold.phone-only #report-fold { summary { (strings::summary()) } }
            }
            div.review-reports {
                @if let Some(step) = &shown.step {
                    (tasks::code::report(task, step, &shown.evidence, shown.changes.is_none()))
                }
                @if !page.is_embedded { (tasks::code::criteria(criteria)) }
            }
            @for comment in shown.comments.iter().filter(|comment| comment.file.is_none()) {
                (comments::with_place(comment, &html! {}))
            }
        }
    }
}

/// Renders the verdict, and what has become of the submission since.
fn outcome(page: &Page, code: Option<&Code>) -> Markup {
    let Review { task, shown, latest, .. } = &page.review;
    // The task's page shows the state of the task itself.
    let shows_state = shown.number == *latest && !page.is_embedded;
    let repeats_state = shown.number == *latest && page.is_embedded && task.stage() == Stage::Done;
    let landing =
        if shows_state { code.map(|code| tasks::code::landing(task.stage(), code)) } else { None };
    html! {
        @if shown.number == 0 && shown.changes.is_some() {
            (ui::callout(Tone::Neutral, &html! { (strings::not_submitted()) }))
        }
        @if page.is_own_work {
            (ui::callout(Tone::Neutral, &html! { (strings::own_work()) }))
        } @else if !page.may_decide && let Some(refusal) = &page.refusal {
            (ui::callout(Tone::Neutral, &crate::error::render(refusal, &page.address)))
        }
        @if let Some(step) = &shown.first_review {
            @let by = ui::isolated(shown_name(&step.by.id, &step.by.name));
            div #first-review {
                (ui::callout(Tone::Neutral, &html! {
                    p { b { (strings::first_reviewer(&by)) } " " (ui::time(&step.at)) }
                    (markdown::render(&crate::reasons::if_generated(&step.text)))
                }))
            }
        }
        @if !repeats_state && let Some(verdict) = &shown.verdict {
            @let name = shown_name(&verdict.step.by.id, &verdict.step.by.name);
            @let by = ui::isolated(&step_author(name, &verdict.step));
            @let tone = if verdict.is_approval { Tone::Success } else { Tone::Neutral };
            div #review-outcome {
                (ui::callout(tone, &html! {
                    p {
                        b {
                            @if verdict.is_approval { (strings::approved_by(&by)) }
                            @else if verdict.is_reply() { (strings::reply_from(&by)) }
                            @else if verdict.is_follow_up() { (strings::work_resumed()) }
                            @else { (strings::changes_requested_by(&by)) }
                        }
                        " " (ui::time(&verdict.step.at))
                    }
                    @if !verdict.step.text.is_empty() {
                        @let text = crate::reasons::if_generated(&verdict.step.text);
                        (tasks::images::with_attachments(&text))
                    }
                }))
            }
        }
        @if let Some(landing) = landing { (landing) }
        @if shows_state && task.stage() != Stage::Done { (tasks::code::obstacles(task)) }
    }
}
