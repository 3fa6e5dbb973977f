//! An agent's transcript, its approvals and its Stop button, for the page of its task.

use std::time::Duration;

use maud::{Markup, html};
use nexus_contract::coding::Stopped;
use nexus_contract::timeline::{Anchor, Timeline};
use nexus_contract::{ApiError, Reason};
use nexus_node_coding::{AgentRequest, WatchTarget};
use nexus_node_tools::directory::Directory;
use tokio::time::timeout;

use super::session::{self, Page};
use super::target::{Place, Target};
use super::{runs, source, transcript};
use crate::address::link;
use crate::strings::tasks::page as strings;
use crate::ui;
use crate::visit::Visit;

/// The time for which a task's page waits for the agent's machine, which may have just died.
const READ_TIMEOUT: Duration = Duration::from_secs(2);

/// Renders the end of an agent's transcript and its approvals, and makes the page follow them.
/// `worker` is the machine that started the agent, if any.
pub(crate) async fn activity(
    visit: &Visit<'_>,
    id: &str,
    worker: Option<&str>,
) -> Result<Markup, ApiError> {
    let directory = Directory::load(&visit.node().context)?;
    let mut agent = directory.describe_id(id);
    if let Some(worker) = worker {
        worker.clone_into(&mut agent.machine);
    }
    let reading = Box::pin(read(visit, id, &agent.machine, worker.is_some()));
    let outcome = timeout(READ_TIMEOUT, reading).await;
    let machine = ui::isolated(&agent.machine);
    let reason = match outcome {
        Ok(Ok(Some((place, found)))) => {
            let agent = directory.describe_session(&found.session, &place.machine);
            let anchor = Anchor::Latest;
            let page = Page { visit, place: &place, agent: &agent, found: &found, anchor };
            page.follow();
            let approvals = session::approvals(visit, &agent, &place.id).await?;
            return Ok(html! { (entries(&page)) (approvals) });
        }
        Ok(Ok(None)) => {
            visit.follow(WatchTarget::Runs);
            html! { (strings::no_transcript()) }
        }
        // Opening the agent's own page raises the access request.
        Ok(Err(error)) if error.is(Reason::NotAllowed) => html! {
            @let url = link(&["agents", &format!("{id}@{}", agent.machine)]);
            (strings::transcript_not_allowed(machine)) " "
            a href=(url) { (strings::request_access()) }
        },
        Ok(Err(_)) | Err(_) => html! { (strings::transcript_unavailable(machine)) },
    };
    visit.note_incomplete();
    let approvals = session::approvals(visit, &agent, "").await?;
    Ok(html! { p.muted #no-transcript { (reason) } (approvals) })
}

/// Stops the turn of an agent that a worker has started. Returns false if it has none.
pub(crate) async fn stop_turn(
    visit: &Visit<'_>,
    id: &str,
    machine: &str,
) -> Result<bool, ApiError> {
    let Target::Session(place) = Target::parse(&format!("{id}@{machine}")) else {
        return Ok(false);
    };
    let request = AgentRequest::Interrupt { agent: place.agent, id: place.id, close: false };
    Ok(source::ask::<Stopped>(visit, machine, request).await?.stopped)
}

/// Renders a link to the task that an agent works on, if any.
pub(crate) fn task_link(visit: &Visit<'_>, id: &str) -> Result<Markup, ApiError> {
    let agent = Directory::load(&visit.node().context)?.describe_id(id);
    Ok(html! {
        @if let Some(task) = &agent.task {
            @let number = task.id.to_string();
            p.small {
                a href=(link(&["tasks", &number])) { "#" (number) " " (ui::text(&task.title)) }
            }
        }
    })
}

/// Reads the latest entries of an agent's session. Looking at a task raises no access request.
async fn read(
    visit: &Visit<'_>,
    id: &str,
    machine: &str,
    is_started: bool,
) -> Result<Option<(Place, Timeline)>, ApiError> {
    let place = match Target::parse(&format!("{id}@{machine}")) {
        Target::Session(place) if is_started => Some(place),
        // The id of an open agent may differ from that of its session.
        Target::Session(_) | Target::Run { .. } | Target::Agent(_) => {
            source::find(visit, id, Some(machine)).await.ok()
        }
    };
    let Some(place) = place else { return Ok(None) };
    let request =
        AgentRequest::Timeline { agent: place.agent, id: place.id.clone(), anchor: Anchor::Latest };
    let router = &visit.node().agents.router;
    match router.send_request::<Timeline>(visit.person, Some(machine), request, false).await {
        Ok(found) => Ok(Some((place, found))),
        Err(error) if error.is(Reason::NoSession) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Renders the entries in a box that scrolls. With `role=log`, the whole page would scroll instead.
fn entries(page: &Page<'_>) -> Markup {
    html! {
        div.task-transcript #task-transcript role="region" tabindex="0"
            aria-label=(strings::transcript()) {
            div.transcript #transcript {
                (transcript::render(page, &[])) (runs::after_transcript(page))
            }
        }
    }
}
