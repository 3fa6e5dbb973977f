//! The page behind the menu entry "More": links to the pages that the navigation has no room for.

use maud::html;
use nexus_contract::ApiError;
use nexus_domain::repos;

use crate::strings::{layout, more as strings};
use crate::ui::{self, lucide};
use crate::view::View;
use crate::visit::Visit;
use crate::{activity, navigation, projects};

/// `/more`: on a phone, the only way to these pages.
pub(crate) async fn view(visit: &Visit<'_>) -> Result<View, ApiError> {
    let node = visit.node();
    let since = activity::Period::Day.start(visit);
    let counts = visit.read(|state| {
        let added = repos::all(state)?.iter().filter(|repo| repo.target.is_some()).count();
        let done = activity::done_since(state, since)?;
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
