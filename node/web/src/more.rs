//! The pages under "More", and the overview that leads to them.

mod activity;
mod permissions;
mod projects;
mod repositories;
mod usage;

pub(crate) use activity::Entry;
use maud::{Markup, html};
use nexus_contract::ApiError;
use nexus_domain::{Fault, repos};
pub(crate) use permissions::access_request_form;
pub(crate) use usage::{duration, grouped, task_heading};

use crate::address::Form;
use crate::navigation;
use crate::pages::{self, Outcome};
use crate::strings::{layout, more as strings};
use crate::ui::{self, lucide};
use crate::view::View;
use crate::visit::Visit;

/// Renders the page with a path.
pub(crate) async fn view(visit: &Visit<'_>, parts: &[&str]) -> Result<View, ApiError> {
    let view = match parts {
        ["more"] => return Box::pin(overview(visit)).await,
        ["projects", id] => return Box::pin(projects::one(visit, id)).await,
        ["activity"] => Box::pin(activity::view(visit)).await,
        ["projects"] => Box::pin(projects::list(visit)).await,
        ["repositories"] => Box::pin(repositories::view(visit)).await,
        ["permissions"] => Box::pin(permissions::view(visit)).await,
        ["usage"] => Box::pin(usage::view(visit)).await,
        _ => Err(pages::not_found()),
    };
    Ok(view?.parent(layout::more(), "/more"))
}

/// Performs the action of a form.
pub(crate) async fn submit(
    visit: &Visit<'_>,
    form: &Form,
    parts: &[&str],
) -> Result<Outcome, ApiError> {
    match parts {
        ["repositories"] => Box::pin(repositories::submit(visit, form)).await,
        ["permissions"] => Box::pin(permissions::submit(visit, form)).await,
        _ => Err(pages::unknown_action(form.get("do"))),
    }
}

/// Returns the label of the form control that fills a field of a request.
pub(crate) fn field_label(parts: &[&str], field: &str) -> Option<&'static str> {
    Some(match (parts, field) {
        (["permissions"], "who") => strings::grantee(),
        (["permissions"], "seconds") => strings::duration(),
        (["permissions"], "rights") => strings::custom_permissions(),
        (["permissions"], "folders") => strings::only_folders(),
        (["repositories"], "folder") => strings::folder(),
        (["repositories"], "name") => strings::name(),
        (["repositories"], "branch") => strings::branch(),
        (["repositories"], "agent") => strings::agent(),
        (["repositories"], "max_agents" | "maxAgents") => strings::agents_at_once(),
        (["repositories"], "check") => strings::check_command(),
        (["repositories"], "setup") => strings::setup_command(),
        (["repositories"], "check_timeout_seconds") => strings::check_timeout(),
        _ => return None,
    })
}

/// `/more`: on a phone, the only way to these pages.
async fn overview(visit: &Visit<'_>) -> Result<View, ApiError> {
    let node = visit.node();
    let since = activity::Period::Day.start(visit);
    let counts = read(visit, |state| {
        let added = repos::all(state)?.iter().filter(|repo| repo.target.is_some()).count();
        let done = activity::Summary::load(state, since)?.done;
        Ok((done, projects::Listing::load(state, "")?.rows.len(), added))
    });
    let (done, projects, repositories) = counts.await?;
    let grants = node.agents.grants.list()?;
    let state = |section: &str| match section {
        "activity" => strings::done_in_a_day(done),
        "projects" => strings::project_count(projects),
        "repositories" => strings::repository_count(repositories),
        "permissions" if grants.requests.is_empty() => strings::grant_count(grants.grants.len()),
        "permissions" => strings::request_count(grants.requests.len()),
        "usage" => strings::about_usage().to_owned(),
        _ => strings::about_notifications().to_owned(),
    };
    let body = html! {
        ul.rows.boxed.more-list {
            @for entry in navigation::listed_in_more(visit) {
                li.row id={ "more-" (entry.section) } data-row {
                    (ui::icon(entry.icon))
                    a.row-title.more-title href=(entry.path()) { (entry.title) }
                    @let is_waiting = entry.section == "permissions" && !grants.requests.is_empty();
                    span.row-detail.more-waiting[is_waiting] { (state(entry.section)) }
                    span.row-meta { (ui::icon(lucide::LuChevronRight)) }
                }
            }
        }
        p.muted.small.phone-only {
            (strings::signed_in(ui::isolated(visit.name()), ui::isolated(&node.name())))
        }
    };
    Ok(View::new(layout::more(), body))
}

/// Reads the replicated state, and marks the page if it is stale.
async fn read<T: Send>(
    visit: &Visit<'_>,
    query: impl FnOnce(&nexus_raft::View<'_>) -> Result<T, Fault> + Send,
) -> Result<T, ApiError> {
    let node = visit.node();
    let fresh = Box::pin(node.context.read(query)).await?;
    visit.note_stale(fresh.stale.map(|stale| nexus_node_core::as_of(&node.cluster, stale.as_of)));
    Ok(fresh.value)
}

/// Renders a field for one line, which shows an example while it is empty.
pub(crate) fn example_field(
    name: &str,
    label: &str,
    value: &str,
    example: &str,
    is_required: bool,
) -> Markup {
    html! {
        label.field {
            span { (label) }
            input name=(name) value=(value) placeholder=(example) required[is_required] dir="auto"
                autocomplete="off" autocapitalize="off" spellcheck="false";
        }
    }
}

/// Joins names for a sentence.
pub(crate) fn listed<'a>(names: impl IntoIterator<Item = &'a str>) -> String {
    let names: Vec<String> = names.into_iter().map(ui::isolated).collect();
    names.join(strings::list_separator())
}

/// Returns the beginning of a text whose length nothing else limits.
fn clipped(text: &str) -> String {
    const CHARS_MAX: usize = 300;
    let mut characters = text.chars();
    let mut beginning: String = characters.by_ref().take(CHARS_MAX).collect();
    beginning.extend(characters.next().map(|_more| '…'));
    beginning
}
