//! The review of a task, `/tasks/{id}/review`, and the diffs that other pages show.
//!
//! The URL names one submission, so a live update never replaces the changes that a person is
//! reading. `page` loads it, with its diff from `cache`, which `parse` turns into a `diff`.
//! `summary` and `files` render the page, from `headers`, `lines`, `spans` and `comments`, and
//! `forms` has the comments and the verdict. `embedded` renders a diff without a task.
//! `earlier` places the comments of the last review, and `context` loads the lines between hunks.
//! `preview` shows the result running.

mod cache;
mod comments;
mod context;
mod diff;
mod earlier;
mod embedded;
mod files;
mod forms;
mod headers;
mod lines;
mod page;
mod parse;
mod preview;
mod spans;
mod summary;

use std::sync::Arc;
use std::time::Duration;

pub(crate) use cache::DiffCache;
use cache::LOAD_TIMEOUT;
pub(crate) use embedded::{changed_lines, edit, patch};
pub(crate) use forms::decide;
use maud::{Markup, html};
use nexus_contract::ApiError;
use nexus_contract::board::Action;
use nexus_node_tools::work::tasks::reviews;
use page::{Page, SUBMISSION, Selection};

use crate::address::{Form, link};
use crate::pages::{self, Outcome};
use crate::strings::Language;
use crate::strings::tasks::review as strings;
use crate::ui::{self, Load, Tone};
use crate::view::View;
use crate::visit::Visit;
use crate::{error, tasks};

/// The time for which a page waits for its diff. After that, it loads the diff as a part.
const PAGE_PATIENCE: Duration = Duration::from_secs(1);

/// Returns the URL of the latest submission, if a request for a review names none. A task that
/// was approved before opens with its resolution.
pub(crate) async fn pinned_url(visit: &Visit<'_>) -> Option<String> {
    let parts = visit.address.parts();
    let ["tasks", id, "review"] = parts.as_slice() else { return None };
    if page::number(visit.address).is_some() {
        return None;
    }
    let review = reviews::load(&visit.node().context, id, None).await.ok()?.value;
    let latest = review.latest.to_string();
    let mut query = vec![(SUBMISSION, latest.as_str())];
    query.extend(review.resolution.map(|_| ("since", "review")));
    Some(visit.address.with(&query))
}

/// `/tasks/{id}/review`. With `file`, the view is one chunk, and with `view=files` all files.
pub(crate) async fn view(visit: &Visit<'_>, id: &str) -> Result<View, ApiError> {
    let page = Arc::new(Page::load(visit, id).await?);
    let task = &page.review.task;
    let title = strings::title(crate::reasons::title(task));
    if visit.address.get("from").is_some() {
        let (name, body) = Box::pin(context::view(visit, &page)).await?;
        return Ok(View::new(name, body).parent(title, page.url(&[])).full_width());
    }
    if visit.address.get("file").is_some() {
        let chunk = render(visit, &page, LOAD_TIMEOUT, files::one_chunk).await?;
        let (name, body) = chunk.ok_or_else(too_slow)?.ok_or_else(pages::not_found)?;
        return Ok(View::new(name, body).parent(title, page.url(&[])).full_width());
    }
    if visit.address.get("view") == Some("files") {
        let body = render(visit, &page, LOAD_TIMEOUT, files::all).await?.ok_or_else(too_slow)?;
        return Ok(View::new(strings::files(), body).parent(title, page.url(&[])).full_width());
    }
    let body = Box::pin(contents(visit, &page)).await;
    Ok(View::new(title, body)
        .parent(format!("#{}", task.id), link(&["tasks", &task.id]))
        .status(html! { span.desktop-only { (tasks::stage_badge(task)) } })
        .actions(forms::verdict_buttons(&page))
        .toolbar(summary::toolbar(&page))
        .full_width())
}

/// The review of the latest submission, as a part of the task's page.
pub(crate) struct Section {
    /// The check, the report, the files with their comments, and the dialogs of the verdict.
    pub(crate) body: Markup,
    /// The buttons that open those dialogs, if the person may decide.
    pub(crate) verdict: Markup,
}

/// Renders the review for the task's page, to which its links and forms return.
pub(crate) async fn section(visit: &Visit<'_>, id: &str) -> Result<Section, ApiError> {
    let page = Arc::new(Page { is_embedded: true, ..Page::load(visit, id).await? });
    let contents = Box::pin(contents(visit, &page)).await;
    let epoch = page.review.task.board.as_ref().map_or(0, |work| work.epoch);
    let body = html! {
        // A new id closes an open dialog, so that it cannot approve a newer submission unseen.
        div.review-embedded id={ "submission-" (page.review.shown.number) "-" (epoch) } {
            div.review-toolbar { (summary::toolbar(&page)) }
            (contents)
        }
    };
    Ok(Section { body, verdict: forms::verdict_buttons(&page) })
}

/// Renders the summary, the files and the forms.
async fn contents(visit: &Visit<'_>, page: &Arc<Page>) -> Markup {
    let files = match render(visit, page, PAGE_PATIENCE, files::all).await {
        Ok(Some(files)) => files,
        Ok(None) => {
            let url = page.review_url(&[("view", "files")]);
            ui::part("review-loading", &url, strings::load_diff(), Load::Visible)
        }
        Err(error) => failure(page, &error),
    };
    html! {
        (summary::render(page))
        (files)
        (forms::comment_template(page))
        (forms::verdict_dialogs(page))
    }
}

/// Loads a page's diff, and renders it on a thread of its own. Returns `None` if the diff is still
/// loading after `patience`.
async fn render<T: Send + 'static>(
    visit: &Visit<'_>,
    page: &Arc<Page>,
    patience: Duration,
    renderer: fn(&Page, &Selection) -> T,
) -> Result<Option<T>, ApiError> {
    let Some(selection) = page.selection(visit, patience).await? else { return Ok(None) };
    let page = Arc::clone(page);
    let language = Language::current();
    let work = move || language.sync_scope(|| renderer(&page, &selection));
    visit.web.jobs.blocking("render diff", work).await.map(Some).map_err(ApiError::internal)
}

fn failure(page: &Page, failed: &ApiError) -> Markup {
    let body = html! {
        p { b { (strings::cannot_load()) } }
        (error::render(failed, &page.address))
        p { a href=(page.url(&[])) { (strings::try_again()) } " " (files::download(page)) }
    };
    html! { div.review-notices #review-failure { (ui::callout(Tone::Danger, &body)) } }
}

fn too_slow() -> ApiError {
    ApiError::busy(strings::diff_too_slow(LOAD_TIMEOUT.as_secs()))
}

/// Adds or changes a comment, starts a preview, or gives the verdict.
pub(crate) async fn submit(visit: &Visit<'_>, form: &Form, id: &str) -> Result<Outcome, ApiError> {
    match form.get("do") {
        "accept" => decide(visit, form, id, Action::Accept).await?,
        "return" => decide(visit, form, id, Action::Return).await?,
        "preview" => Box::pin(preview::start(visit, id)).await?,
        "edit-comment" | "delete-comment" => forms::edit_comment(visit, form, id).await?,
        "comment" => {
            let page = Page::load(visit, id).await?;
            let index = Box::pin(forms::add_comment(visit, form, &page)).await?;
            return Ok(Outcome::Redirect(format!("{}#file-{index}", page.url(&[]))));
        }
        other => return Err(pages::unknown_action(other)),
    }
    Ok(Outcome::Redirect(visit.address.url()))
}
