//! The button that pauses all of a person's work, and the notice that every page then shows.

use maud::{Markup, html};
use nexus_contract::ApiError;
use nexus_contract::pause::PauseRequest;
use nexus_domain::pauses;
use nexus_node_tools::work::pause;

use crate::address::Form;
use crate::pages::Outcome;
use crate::strings::layout as strings;
use crate::ui::{self, Tone, lucide};
use crate::visit::Visit;

/// The value of `do` in the forms that pause and resume.
pub(crate) const ACTION: &str = "pause-work";

/// Renders the button, unless the work is paused already, or an outage would make it fail.
pub(crate) fn button(visit: &Visit<'_>) -> Markup {
    let cluster = &visit.node().cluster;
    if is_paused(visit) || (cluster.unavailable_reason().is_some() && !cluster.is_electing()) {
        return html! {};
    }
    html! {
        form #pause-work method="post" action="/" {
            (fields(visit, true))
            button.desktop-only { (ui::icon(lucide::LuPause)) (strings::pause_work()) }
            button.icon-button.phone-only aria-label=(strings::pause_work()) {
                (ui::icon(lucide::LuPause))
            }
        }
    }
}

/// Renders the notice with its button, while the work is paused.
pub(crate) fn notice(visit: &Visit<'_>) -> Markup {
    if !is_paused(visit) {
        return html! {};
    }
    let found = visit.node().cluster.read_local(|state| pause::not_stopped(state, visit.person));
    let (agents, machines) = found.unwrap_or_default();
    let form = html! {
        form #resume-work method="post" action="/" {
            p role="status" {
                b { (strings::work_is_paused()) } " " (strings::about_paused_work())
                @if !agents.is_empty() {
                    " " (strings::agents_not_stopped(ui::isolated(&agents.join(", "))))
                }
                @if !machines.is_empty() {
                    " " (strings::machines_not_paused(ui::isolated(&machines.join(", "))))
                }
            }
            (fields(visit, false))
            button { (ui::icon(lucide::LuPlay)) (strings::resume_work()) }
        }
    };
    ui::callout(Tone::Attention, &form)
}

/// Pauses or resumes the work.
pub(crate) async fn submit(visit: &Visit<'_>, form: &Form) -> Result<Outcome, ApiError> {
    let request =
        PauseRequest { by: visit.person.to_owned(), paused: form.get("paused") == "true" };
    pause::set(&visit.node().context, &request).await?;
    Ok(Outcome::Redirect("/".to_owned()))
}

fn fields(visit: &Visit<'_>, paused: bool) -> Markup {
    html! {
        (ui::hidden("do", ACTION))
        (ui::hidden("paused", &paused.to_string()))
        (ui::hidden("back", &visit.address.url()))
    }
}

/// A read error counts as no pause, since the page's own reads report the error.
pub(crate) fn is_paused(visit: &Visit<'_>) -> bool {
    let since = visit.node().cluster.read_local(|state| pauses::since(state, visit.person));
    matches!(since, Ok(Some(_)))
}
