//! The Inbox without items, which on a first visit leads to the first steps.

use maud::{Markup, html};
use nexus_contract::ApiError;
use nexus_node_core::errors;

use crate::strings::{inbox as strings, ui as words};
use crate::ui::{self, lucide};
use crate::visit::Visit;

/// Renders the empty Inbox.
pub(super) async fn render(visit: &Visit<'_>) -> Result<Markup, ApiError> {
    let cluster = &visit.node().cluster;
    let has_tasks = cluster
        .read_local(|view| Ok(!nexus_domain::tasks::list(view, None, None, 1)?.tasks.is_empty()));
    if !has_tasks.map_err(errors::read_failed)? {
        let list = Box::pin(visit.node().agents.repos.registry.list()).await;
        return Ok(welcome(list.is_ok_and(|list| !list.repositories.is_empty())));
    }
    let actions = html! {
        a.button.primary href="/tasks#new-task" { (words::new_task()) }
        a.button href="/agents#start" { (words::start_agent()) }
        a.button href="/activity" { (strings::see_activity()) }
    };
    Ok(ui::empty(lucide::LuInbox, strings::empty(), strings::empty_text(), &actions))
}

fn welcome(has_repository: bool) -> Markup {
    html! {
        div.welcome #welcome {
            h2 { (strings::welcome()) }
            p.muted { (strings::welcome_text()) }
            div.welcome-steps {
                div.card {
                    span.empty-icon { (ui::icon(lucide::LuBot)) }
                    p { (strings::start_agent_text()) }
                    a.button.primary href="/agents#start" { (words::start_agent()) }
                }
                div.card {
                    span.empty-icon { (ui::icon(lucide::LuFolderGit2)) }
                    p { (strings::add_repository_text()) }
                    @if has_repository {
                        a.button href="/tasks#new-task" { (words::new_task()) }
                    } @else {
                        a.button href="/repositories#add" { (words::add_repository()) }
                    }
                }
            }
            p.muted.small { (strings::setup_text()) }
            (ui::command("nexus setup"))
        }
    }
}
