//! The parts of pages that `nexus demo` adds: a banner with the machines' buttons, and on the
//! Machines page the agents' conversation and the final proof.

pub mod guide;

use std::time::Duration;

use guide::{POLL_INTERVAL, Proof, Scene, Shown, Switch};
use maud::{Markup, html};
use nexus_contract::ApiError;
use tokio::time::{Instant, sleep};

use crate::address::{Form, link};
use crate::pages::{self, Outcome};
use crate::strings::demo as strings;
use crate::ui::{self, Tone, lucide};
use crate::visit::Visit;

/// The value of `do` in the banner's form.
pub(crate) const ACTION: &str = "demo";
const MACHINES_PATH: &str = "/machines";
/// The longest wait for the effect of a button. Afterwards, the page updates by itself.
const SWITCH_TIMEOUT: Duration = Duration::from_secs(15);

fn shown(visit: &Visit<'_>) -> Option<Shown> {
    guide::shown(&visit.node().context.data)
}

/// Returns whether this node belongs to a demo.
pub(crate) fn is_running(visit: &Visit<'_>) -> bool {
    shown(visit).is_some()
}

/// Renders the banner, if this node belongs to a demo.
pub(crate) fn render(visit: &Visit<'_>) -> Markup {
    let Some(shown) = shown(visit) else { return html! {} };
    let scene = shown.scene;
    let path = visit.address.path();
    let is_on_task_page = path.starts_with(&link(&["tasks", &shown.task]));
    html! {
        form #demo.(Tone::Active.class()) method="post" action="/"
            data-scene=(format!("{scene:?}")) {
            (ui::hidden("do", ACTION))
            p role="status" { b { (strings::title()) } " " (describe(visit, &shown)) }
            @if scene == Scene::Review && !is_on_task_page {
                a #demo-next.button.primary href=(link(&["tasks", &shown.task, "review"])) {
                    (strings::review_task())
                }
            } @else if scene == Scene::Proven && path != MACHINES_PATH {
                a #demo-next.button.primary href=(MACHINES_PATH) { (strings::see_proof()) }
            }
            div.actions { @for switch in &shown.machines { (button(switch, &shown)) } }
        }
    }
}

fn describe(visit: &Visit<'_>, shown: &Shown) -> &'static str {
    let is_any_off = shown.machines.iter().any(|machine| !machine.is_on);
    match shown.scene {
        Scene::Working | Scene::Offline | Scene::TakenOver | Scene::Merging
            if crate::pause::is_paused(visit) =>
        {
            strings::paused()
        }
        Scene::Working if is_any_off => strings::agent_offline(),
        Scene::Working => strings::working(),
        Scene::Offline => strings::offline(),
        Scene::TakenOver => strings::taken_over(),
        Scene::Blocked => strings::blocked(),
        Scene::Review => strings::review(),
        Scene::Merging => strings::merging(),
        Scene::Merged => strings::merged(),
        Scene::Verifying => strings::verifying(),
        Scene::Proven => strings::proven(),
    }
}

/// Renders the button that turns a machine off or on. The last one that is on serves this page.
fn button(Switch { machine, is_on }: &Switch, shown: &Shown) -> Markup {
    let is_suggested = shown.suggested.as_ref().is_some_and(|it| it.machine == *machine);
    let is_last = *is_on && shown.scene == Scene::Blocked;
    let (name, label) = if *is_on {
        ("off", strings::turn_off(machine))
    } else {
        ("on", strings::turn_on(machine))
    };
    html! {
        button.primary[is_suggested] id={ "switch-" (machine) } name=(name) value=(machine)
            disabled[is_last] title=[is_last.then(strings::serves_page)] {
            (ui::icon(lucide::LuPower)) (label)
        }
    }
}

/// Renders the agents' latest messages.
pub(crate) fn conversation(visit: &Visit<'_>) -> Markup {
    let Some(Shown { exchange, .. }) = shown(visit) else { return html! {} };
    html! {
        dl #demo-conversation {
            @for said in &exchange {
                dt {
                    @if said.is_question { (strings::asks(&said.agent, &said.machine)) }
                    @else { (strings::answers(&said.agent, &said.machine)) }
                }
                dd {
                    (said.text)
                    @if !said.has_arrived {
                        " " span.toned.attention { (strings::not_delivered()) }
                    }
                }
            }
        }
    }
}

/// Renders the result of comparing the machines, once there is one.
pub(crate) fn proof(visit: &Visit<'_>) -> Markup {
    let Some(Shown { proof: Some(Proof { messages, commit }), task, .. }) = shown(visit) else {
        return html! {};
    };
    let body = html! {
        p { b { (strings::nothing_lost()) } }
        ul {
            li { (strings::messages_once(messages)) }
            li {
                (ui::sentence(&strings::both_files(format!("{commit:.7}")))) " "
                a href=(link(&["tasks", &task, "review"])) { u { (strings::see_change()) } }
            }
        }
    };
    html! { div #demo-proof { (ui::callout(Tone::Success, &body)) } }
}

/// Passes the press of a button on, and leads to the Machines page once it has had its effect.
pub(crate) async fn submit(visit: &Visit<'_>, form: &Form) -> Result<Outcome, ApiError> {
    let switch = match (form.optional("on"), form.optional("off")) {
        (Some(machine), None) => Switch { machine, is_on: true },
        (None, Some(machine)) => Switch { machine, is_on: false },
        (Some(_), Some(_)) | (None, None) => return Err(pages::unknown_action(ACTION)),
    };
    let current = || shown(visit).ok_or_else(|| pages::unknown_action(ACTION));
    // A button of an outdated page may ask for the state that the machine has already.
    if !current()?.machines.contains(&switch) {
        let data = &visit.node().context.data;
        guide::press(data, &switch).map_err(|error| ApiError::internal(error.to_string()))?;
    }

    let deadline = Instant::now() + SWITCH_TIMEOUT;
    while !current()?.machines.contains(&switch) && Instant::now() < deadline {
        sleep(POLL_INTERVAL).await;
    }
    Ok(Outcome::Redirect(MACHINES_PATH.to_owned()))
}
