//! The page with the uncommitted changes in an agent's folder.

use maud::{Markup, html};
use nexus_contract::agents::Changes;
use nexus_contract::{ApiError, ErrorCode};
use nexus_node_coding::AgentRequest;
use nexus_node_tools::directory::Directory;

use super::source;
use super::target::Target;
use crate::address::link;
use crate::strings::{Language, agents as strings};
use crate::ui::{self, Tone, lucide};
use crate::view::View;
use crate::visit::Visit;
use crate::{error, pages, review};

/// `/agents/{target}/changes`
pub(super) async fn view(visit: &Visit<'_>, target: &Target) -> Result<View, ApiError> {
    let place = match target {
        Target::Session(place) => Some(place.clone()),
        Target::Run { id, machine } => source::run(visit, id, machine).await?.1,
        Target::Agent(id) => source::find(visit, id, None).await.ok(),
    };
    let place = place.ok_or_else(pages::not_found)?;
    let agent = Directory::load(&visit.node().context)?.describe_id(&place.key());
    // The task's page has the work that the agent has committed.
    let (href, label) = match &agent.task {
        Some(task) => (link(&["tasks", &task.id.to_string()]), strings::open_task()),
        None => (place.link(), strings::back_to_agent()),
    };
    let request = AgentRequest::Changes { agent: place.agent, id: place.id.clone() };
    let (facts, body) = match source::ask::<Changes>(visit, &place.machine, request).await {
        Ok(found) => {
            let language = Language::current();
            let next = html! { a.button href=(href) { (label) } };
            let work = move || language.sync_scope(|| (facts(&found), render(&found, &next)));
            let rendered = visit.node().context.jobs.blocking("render changes", work).await;
            rendered.map_err(ApiError::internal)?
        }
        // The agent's page links here without knowing whether its folder is a repository.
        Err(error) if error.code == ErrorCode::Internal => {
            (html! {}, ui::callout(Tone::Neutral, &error::render(&error, visit.address)))
        }
        Err(error) => return Err(error),
    };
    let name = if agent.is_registered { agent.name.as_str() } else { strings::agent() };
    let toolbar = html! {
        @if let Some(task) = &agent.task {
            a.chip href=(link(&["tasks", &task.id.to_string()])) { (strings::task(task.id)) }
        }
        (facts)
        (ui::chip(lucide::LuServer, &place.machine))
    };
    let view = View::new(strings::changes(), html! { div.agent-changes { (body) } });
    Ok(view.parent(name, place.link()).toolbar(toolbar).full_width())
}

fn facts(found: &Changes) -> Markup {
    html! {
        @if !found.files.is_empty() {
            span.small title=(ui::isolated(&found.folder)) {
                (strings::changed_files(found.files.len()))
            }
        }
        @if let Some(branch) = &found.branch { (ui::chip(lucide::LuGitBranch, branch)) }
    }
}

fn render(found: &Changes, next: &Markup) -> Markup {
    let help = strings::no_changes_help();
    html! {
        @if found.files.is_empty() {
            (ui::empty(lucide::LuFileDiff, strings::no_changes(), help, next))
        } @else {
            ul.rows.boxed {
                @for file in &found.files {
                    li.row {
                        (ui::icon(lucide::LuFileText))
                        span.row-title { (ui::text(&file.path)) }
                        @if let (Some(added), Some(removed)) = (file.added, file.removed) {
                            span.row-meta {
                                span.toned.success { "+" (added) }
                                span.toned.danger { "−" (removed) }
                            }
                        }
                    }
                }
            }
        }
        @if !found.diff.is_empty() { (review::patch("changes", &found.diff)) }
        @if found.truncated { (ui::callout(Tone::Neutral, &html! { (strings::diff_truncated()) })) }
    }
}
