//! The form actions for coding agents.

use maud::html;
use nexus_contract::agents::{AgentKind, PermissionMode, Run};
use nexus_contract::coding::{AgentsView, SendRequest, Stopped};
use nexus_contract::mail::{Send, SendInput};
use nexus_contract::moving::{MoveRequest, Moved};
use nexus_contract::rights::{Access, AccessRequestView, RightsRequest};
use nexus_contract::{ApiError, ErrorCode, Reason};
use nexus_node_coding::{AgentRequest, TransferStep};
use serde_json::Value;

use super::target::{Subject, Target};
use super::{approval, permissions};
use crate::actions::{Outcome, unknown};
use crate::address::{Form, link};
use crate::visit::Visit;

/// The duration of a temporary grant.
const TEMPORARY_GRANT_SECONDS: u32 = 3_600;

/// Starts a session, requests access, or changes the permissions for this machine's agents.
pub(crate) async fn submit_list(visit: &Visit<'_>, form: &Form) -> Result<Outcome, ApiError> {
    let request = match form.get("do") {
        "start" => return start(visit, form).await,
        "ask" => return request_access(visit, form).await,
        action => permissions::request(form)?.ok_or_else(|| unknown(action))?,
    };
    if !request.rights.is_empty() {
        visit.check_may_grant()?;
    }
    let grants = &visit.node().agents.grants;
    grants.grant(visit.person, request, form.request_id("access").as_deref()).await?;
    Ok(Outcome::Redirect(visit.address.path()))
}

/// Sends an access request for another machine's agents.
async fn request_access(visit: &Visit<'_>, form: &Form) -> Result<Outcome, ApiError> {
    let (agents, machine) = (&visit.node().agents, form.get("machine"));
    let question = AgentRequest::Overview { fresh: false };
    match agents.router.ask::<AgentsView>(visit.person, Some(machine), question).await {
        Ok(_) => Ok(Outcome::Redirect(visit.address.path())),
        Err(error) if error.is(Reason::NotAllowed) => {
            Ok(Outcome::Notice(html! { p { (error.to_string()) } }))
        }
        Err(error) => Err(error),
    }
}

async fn start(visit: &Visit<'_>, form: &Form) -> Result<Outcome, ApiError> {
    let machine = form.get("machine").trim();
    let request = SendRequest {
        agent: form.get("agent").to_owned(),
        text: form.get("text").to_owned(),
        workspace: form.optional("folder").map(|folder| folder.trim().to_owned()),
        freedom: match form.get("freedom") {
            "read" => PermissionMode::ReadOnly,
            "full" => PermissionMode::Full,
            _ => PermissionMode::Edit,
        },
        ..SendRequest::default()
    };
    let run = send(visit, form, machine, request).await?;
    Ok(Outcome::Redirect(Target::of_run(&run, machine)))
}

async fn send(
    visit: &Visit<'_>,
    form: &Form,
    machine: &str,
    request: SendRequest,
) -> Result<Run, ApiError> {
    let agents = &visit.node().agents;
    let request = AgentRequest::send(form.request_id("run"), request);
    agents.router.ask(visit.person, Some(machine), request).await
}

/// Sends the next message of a session, or stops a run.
pub(crate) async fn submit_session(
    visit: &Visit<'_>,
    form: &Form,
    target: &str,
) -> Result<Outcome, ApiError> {
    let not_found = || ApiError::new(ErrorCode::NotFound, "there is no such session");
    let Target { subject, machine } = Target::parse(target).ok_or_else(not_found)?;
    match (form.get("do"), subject) {
        ("stop", _) => {
            let question = AgentRequest::Stop { run: form.get("run").to_owned() };
            let agents = &visit.node().agents;
            let _had_ended: Stopped =
                agents.router.ask(visit.person, Some(&machine), question).await?;
        }
        ("interrupt", subject) => {
            interrupt(visit, session_of(visit, subject, &machine).await?, &machine, false).await?;
        }
        ("move", Subject::Session(agent, session_id)) => {
            let (device, to) = (Some(machine.clone()), form.get("machine").to_owned());
            let request = MoveRequest {
                agent,
                session_id,
                device,
                to,
                folder: form.optional("folder"),
                by: None,
            };
            let moved = visit.node().agents.mover.move_session(visit.person, request).await?;
            return Ok(moved_outcome(&moved));
        }
        ("copy", Subject::Session(agent, id)) => {
            let on = form.get("machine").to_owned();
            let copy = TransferStep::SetCopy { agent, id, keeper: Some(on.clone()) };
            let agents = &visit.node().agents;
            let copy = AgentRequest::Transfer(copy);
            agents.router.ask::<Value>(visit.person, Some(&machine), copy).await?;
            let text = format!("{on} has a copy now, and gets a new one after each turn.");
            return Ok(Outcome::Notice(html! { p { (text) } }));
        }
        ("write", subject) => {
            let (agent, id) = session_of(visit, subject, &machine).await?;
            let (to, text) = (format!("{}:{id}", agent.id()), form.get("text").to_owned());
            let input =
                SendInput { to, text, notify_when_idle: false, expects_reply: false, wake: true };
            visit.call::<Send>(form.request_id("write"), &input).await?;
            return Ok(Outcome::Notice(html! { p { "Sent to the agent in the terminal." } }));
        }
        (word @ ("send" | "take"), subject) => {
            let (agent, id) = session_of(visit, subject, &machine).await?;
            if word == "take" {
                interrupt(visit, (agent, id.clone()), &machine, true).await?;
            }
            let freedom =
                if form.is_checked("full") { PermissionMode::Full } else { PermissionMode::Edit };
            let request = SendRequest {
                agent: agent.id().to_owned(),
                text: form.get("text").to_owned(),
                session_id: Some(id),
                freedom,
                now: !form.is_checked("wait"),
                ..SendRequest::default()
            };
            send(visit, form, &machine, request).await?;
        }
        (action, _) => return Err(unknown(action)),
    }
    Ok(Outcome::Redirect(visit.address.path()))
}

/// Redirects to a moved session, or first shows what was left behind.
fn moved_outcome(moved: &Moved) -> Outcome {
    let target = format!("{}:{}@{}", moved.agent.id(), moved.session_id, moved.device);
    let there = link(&["agents", &target]);
    if moved.trouble.is_none() && moved.left_out.is_empty() && moved.notes.is_empty() {
        return Outcome::Redirect(there);
    }
    Outcome::Notice(html! {
        p { a href=(there) { (moved.device) " has the session now." } }
        @for what in &moved.left_out { p { "Not moved: " (what) } }
        @for note in &moved.notes { p { "On " (moved.device) ": " (note) } }
        @if let Some(why) = &moved.trouble { p { "Not all work was resumed: " (why) } }
    })
}

/// Stops a session's current turn. With `close`, also ends the client that has it open.
async fn interrupt(
    visit: &Visit<'_>,
    (agent, id): (AgentKind, String),
    machine: &str,
    close: bool,
) -> Result<(), ApiError> {
    let question = AgentRequest::Interrupt { agent, id, close };
    let agents = &visit.node().agents;
    let _had_ended: Stopped = agents.router.ask(visit.person, Some(machine), question).await?;
    Ok(())
}

/// Returns the session that a page shows.
async fn session_of(
    visit: &Visit<'_>,
    subject: Subject,
    machine: &str,
) -> Result<(AgentKind, String), ApiError> {
    match subject {
        Subject::Session(agent, id) => Ok((agent, id)),
        Subject::Run(id) => {
            let question = AgentRequest::Run { id, after: None };
            let agents = &visit.node().agents;
            let found: nexus_contract::coding::RunUpdate =
                agents.router.ask(visit.person, Some(machine), question).await?;
            Ok((found.run.agent, found.run.session_id))
        }
    }
}

/// Answers an approval or an access request.
pub(crate) async fn answer_request(visit: &Visit<'_>, form: &Form) -> Result<(), ApiError> {
    if form.optional("approval").is_some() {
        return approval::answer(visit, form).await;
    }
    let access =
        if form.get("access") == Access::Steer.as_str() { Access::Steer } else { Access::Read };
    let (machine, by) = (form.get("machine").to_owned(), form.get("by").to_owned());
    let (node, device) = (visit.node(), form.optional("on"));
    let (rights, seconds) = match form.get("do") {
        "always" => (vec![access], None),
        "once" => (vec![access], Some(TEMPORARY_GRANT_SECONDS)),
        "never" if device.is_some() => (Vec::new(), None),
        "never" => {
            node.agents.approver.deny_access_request(&AccessRequestView { machine, by, access });
            return Ok(());
        }
        action => return Err(unknown(action)),
    };
    let request = RightsRequest { who: machine, rights, seconds, device, ..Default::default() };
    if !request.rights.is_empty() {
        visit.check_may_grant()?;
    }
    let grants = &node.agents.grants;
    grants.grant(visit.person, request, form.request_id("access").as_deref()).await.map(drop)
}
