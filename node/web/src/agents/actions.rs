//! The form actions for agents: start, send, stop, fork, move and copy.

use maud::html;
use nexus_contract::ApiError;
use nexus_contract::agents::{PermissionMode, Run};
use nexus_contract::coding::{SendRequest, Stopped};
use nexus_contract::mail::{self, SendInput};
use nexus_contract::moving::{MoveRequest, Moved};
use nexus_node_coding::{AgentRequest, TransferStep};
use serde_json::Value;

use super::source::{self, ask};
use super::target::{Place, Target, run_link};
use crate::address::Form;
use crate::pages::{self, Outcome};
use crate::strings::agents as strings;
use crate::ui;
use crate::visit::Visit;

/// Starts an agent. The field `agent` is `AGENT@MACHINE`, unless there is a field `machine`.
pub(super) async fn start(visit: &Visit<'_>, form: &Form) -> Result<Outcome, ApiError> {
    let agent = form.get("agent");
    let (agent, machine) = agent.split_once('@').unwrap_or((agent, form.get("machine").trim()));
    let prompt = SendRequest {
        agent: agent.to_owned(),
        text: form.get("text").to_owned(),
        workspace: form.optional("folder").map(|folder| folder.trim().to_owned()),
        permission_mode: permission_mode(form),
        ..SendRequest::default()
    };
    let run: Run = ask(visit, machine, AgentRequest::send(form.request_id("run"), prompt)).await?;
    Ok(Outcome::Redirect(run_link(&run, machine)))
}

/// Performs an action on an agent's page.
pub(super) async fn submit(
    visit: &Visit<'_>,
    form: &Form,
    target: &Target,
) -> Result<Outcome, ApiError> {
    let place = match (target, form.get("do")) {
        (Target::Session(Place { machine, .. }) | Target::Run { machine, .. }, "stop") => {
            let request = AgentRequest::Stop { run: form.get("run").to_owned() };
            ask::<Stopped>(visit, machine, request).await?;
            return Ok(Outcome::Redirect(visit.address.path()));
        }
        (Target::Session(place), _) => Some(place.clone()),
        (Target::Run { id, machine }, _) => source::run(visit, id, machine).await?.1,
        (Target::Agent(id), _) => source::find(visit, id, None).await.ok(),
    };
    let place = &place.ok_or_else(pages::not_found)?;
    match form.get("do") {
        "interrupt" => interrupt(visit, place, false).await?,
        "send" => send(visit, form, place).await?,
        "write" if !form.is_checked("take") => write(visit, form, place).await?,
        "write" | "take" => {
            interrupt(visit, place, true).await?;
            send(visit, form, place).await?;
        }
        "fork" => {
            let request = AgentRequest::fork(form.request_id("fork"), prompt(form, place));
            let run: Run = ask(visit, &place.machine, request).await?;
            return Ok(Outcome::Redirect(run_link(&run, &place.machine)));
        }
        "move" => return Box::pin(move_session(visit, form, place)).await,
        "copy" => {
            let agent = place.agent;
            let id = place.id.clone();
            let keeper = form.get("machine");
            let step = TransferStep::SetCopy { agent, id, keeper: Some(keeper.to_owned()) };
            ask::<Value>(visit, &place.machine, AgentRequest::Transfer(step)).await?;
            return Ok(Outcome::Notice(html! { p { (strings::copied(ui::isolated(keeper))) } }));
        }
        action => return Err(pages::unknown_action(action)),
    }
    Ok(Outcome::Redirect(visit.address.path()))
}

fn permission_mode(form: &Form) -> PermissionMode {
    match form.get("freedom") {
        "read" => PermissionMode::ReadOnly,
        "full" => PermissionMode::Full,
        _ if form.is_checked("full") => PermissionMode::Full,
        _ => PermissionMode::Edit,
    }
}

fn prompt(form: &Form, place: &Place) -> SendRequest {
    SendRequest {
        agent: place.agent.id().to_owned(),
        text: form.get("text").to_owned(),
        session_id: Some(place.id.clone()),
        permission_mode: permission_mode(form),
        now: !form.is_checked("wait"),
        ..SendRequest::default()
    }
}

/// Sends the next prompt of a session.
async fn send(visit: &Visit<'_>, form: &Form, place: &Place) -> Result<(), ApiError> {
    let request = AgentRequest::send(form.request_id("run"), prompt(form, place));
    ask::<Run>(visit, &place.machine, request).await.map(drop)
}

/// Sends a direct message to the agent of a session that is open in a terminal.
async fn write(visit: &Visit<'_>, form: &Form, place: &Place) -> Result<(), ApiError> {
    let to = form.optional("to").unwrap_or_else(|| place.key());
    let text = form.get("text").to_owned();
    let input =
        SendInput { to, text, notify_when_idle: false, expects_reply: Some(false), wake: true };
    Box::pin(visit.call::<mail::Send>(form.request_id("write"), &input)).await.map(drop)
}

/// Stops a session's current turn. With `close`, also ends the client that has it open.
async fn interrupt(visit: &Visit<'_>, place: &Place, close: bool) -> Result<(), ApiError> {
    let request = AgentRequest::Interrupt { agent: place.agent, id: place.id.clone(), close };
    ask::<Stopped>(visit, &place.machine, request).await.map(drop)
}

/// Moves a session, and redirects to it or first shows what was left behind.
async fn move_session(visit: &Visit<'_>, form: &Form, place: &Place) -> Result<Outcome, ApiError> {
    let request = MoveRequest {
        agent: place.agent,
        session_id: place.id.clone(),
        device: Some(place.machine.clone()),
        to: form.get("machine").to_owned(),
        folder: form.optional("folder"),
        by: None,
    };
    let moved: Moved =
        Box::pin(visit.node().agents.mover.move_session(visit.person, request)).await?;
    let id = moved.session_id.clone();
    let machine = moved.device.clone();
    let there = Place { agent: moved.agent, id, machine }.link();
    if moved.trouble.is_none() && moved.left_out.is_empty() && moved.notes.is_empty() {
        return Ok(Outcome::Redirect(there));
    }
    let machine = ui::isolated(&moved.device);
    let translated = |text: &str| ui::isolated(&crate::reasons::plain(text));
    Ok(Outcome::Notice(html! {
        p { a href=(there) { (strings::moved_to(&machine)) } }
        @for what in &moved.left_out { p { (strings::not_moved(translated(what))) } }
        @for note in &moved.notes { p { (strings::move_note(&machine, translated(note))) } }
        @if let Some(why) = &moved.trouble { p { (strings::not_resumed(translated(why))) } }
    }))
}
