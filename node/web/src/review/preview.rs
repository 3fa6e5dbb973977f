//! The button that starts a preview of the result, and the link that then opens it.

use maud::{Markup, html};
use nexus_contract::repos::Preview;
use nexus_contract::{ApiError, ErrorCode};
use nexus_domain::repos;
use nexus_node_core::errors;
use nexus_node_tools::work::tasks::parse_task_id;
use nexus_node_tools::work::tasks::reviews::{Changes, Review};

use super::page::Page;
use crate::strings::tasks::review as strings;
use crate::ui;
use crate::visit::Visit;

/// The control that a review shows.
#[derive(Debug)]
pub(super) enum Offer {
    Start,
    Open(Preview),
}

/// Returns the control for the latest result of a project that has a preview command. A phone gets
/// none, because it cannot reach this machine's loopback.
pub(super) fn offer(visit: &Visit<'_>, review: &Review) -> Result<Option<Offer>, ApiError> {
    let Some(Changes::Git { repo, result, .. }) = &review.shown.changes else { return Ok(None) };
    let node = visit.node();
    let repo = node.context.cluster.read_local(|view| repos::repository(view, repo));
    let facts = repo.map_err(errors::read_failed)?.and_then(|repo| repo.project);
    if visit.browser.phone
        || review.shown.number != review.latest
        || !facts.is_some_and(|facts| facts.has_preview)
    {
        return Ok(None);
    }
    let running = node.agents.repos.previews.find(parse_task_id("id", &review.task.id)?);
    Ok(Some(running.filter(|it| it.shows(&result.commit)).map_or(Offer::Start, Offer::Open)))
}

pub(super) fn render(page: &Page) -> Markup {
    html! {
        @match &page.preview {
            Some(Offer::Start) => {
                form #review-preview method="post" action=(page.review_url(&[])) {
                    (ui::hidden("back", &page.url(&[])))
                    button name="do" value="preview" { (strings::start_preview()) }
                }
            }
            Some(Offer::Open(preview)) => {
                a.button #review-preview-link href=(preview.url) rel="noreferrer" target="_blank" {
                    (strings::open_preview(ui::isolated(&preview.machine)))
                }
            }
            None => {}
        }
    }
}

pub(super) async fn start(visit: &Visit<'_>, id: &str) -> Result<(), ApiError> {
    if visit.browser.phone {
        return Err(ApiError::new(ErrorCode::Conflict, strings::no_preview_on_phone()));
    }
    visit.node().agents.repos.previews.start(parse_task_id("id", id)?).await.map(drop)
}
