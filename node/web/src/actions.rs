//! Dispatches form submissions to tool calls.

use maud::Markup;
use nexus_contract::chat::{GLOBAL, SendMessage, SendMessageInput};
use nexus_contract::http::{InviteRequest, Role};
use nexus_contract::mail::{Read, ReadInput, Reply, ReplyInput, Send, SendInput};
use nexus_contract::meetings::{
    Approver, ArchiveMeeting, EndMeeting, EndMeetingInput, JoinMeeting, JoinMeetingInput,
    LeaveMeeting, MeetingInput, Mode, Opinion, ReopenMeeting, Stance, StanceInput, StartMeeting,
    StartMeetingInput,
};
use nexus_contract::{ApiError, ErrorCode, limits};
use nexus_node_admin::{invites, status};
use nexus_node_tools::messaging::meetings;

use crate::address::{Form, link};
use crate::layout::View;
use crate::visit::Visit;
use crate::{agents, chat, conversations, decisions, editor, machines, phone, principles, tasks};

/// The response to a form.
pub(crate) enum Outcome {
    /// Redirect to this path.
    Redirect(String),
    /// Show the same page with a notice.
    Notice(Markup),
    /// Show this view instead of the page.
    Page(View),
}

/// Performs the action of a form.
pub(crate) async fn dispatch(visit: &Visit<'_>, form: &Form) -> Result<Outcome, ApiError> {
    let action = form.get("do");
    match visit.address.parts().as_slice() {
        [] if action == "read" => read_upto(visit, form).await?,
        ["conversations", id] => send_direct_message(visit, form, id).await?,
        ["chat"] if action == "open" => return chat::open(visit, form).await,
        ["chat"] if action.starts_with("gates") => chat::submit(visit, form, GLOBAL).await?,
        ["chat"] => post_message(visit, form, GLOBAL).await?,
        ["chat", room] if action == "say" => post_message(visit, form, room).await?,
        ["chat", room] => chat::submit(visit, form, room).await?,
        ["meetings", id] if action.starts_with("gates") => chat::submit(visit, form, id).await?,
        ["decisions"] if form.is_checked("lesson") => principles::submit(visit, form).await?,
        ["decisions"] => decisions::submit(visit, form).await?,
        ["meetings"] => return start_meeting(visit, form).await,
        ["meetings", id] => submit_meeting(visit, form, id).await?,
        ["tasks"] => tasks::forms::create(visit, form).await?,
        ["tasks", id] => tasks::forms::submit(visit, form, id).await?,
        ["documents"] if action == "strategy" => return editor::save_strategy(visit, form).await,
        ["documents"] => return editor::create(visit, form).await,
        ["documents", id] => return editor::save(visit, form, id).await,
        ["machines"] => return submit_machines(visit, form).await,
        ["agents"] if form.is_checked("stays") => agents::answer_request(visit, form).await?,
        ["agents"] => return agents::submit_list(visit, form).await,
        ["agents", target] => return agents::submit_session(visit, form, target).await,
        _ => return Err(unknown(action)),
    }
    let to = match form.get("stays") {
        "" => visit.address.path(),
        "board" => link(&["tasks"]),
        _ => link(&[]),
    };
    Ok(Outcome::Redirect(to))
}

pub(crate) fn unknown(action: &str) -> ApiError {
    let action: String = action.chars().take(32).collect();
    ApiError::new(ErrorCode::BadRequest, format!("this page cannot do {action:?}: reload the page"))
}

/// Marks the person's messages as read, up to the last one that the page showed.
async fn read_upto(visit: &Visit<'_>, form: &Form) -> Result<(), ApiError> {
    let upto = form.get("upto");
    let messages = conversations::direct_messages(visit).await?;
    let unread = messages.iter().filter(|message| message.is_unread());
    let shown = unread.take_while(|message| message.id.as_str() <= upto).count();
    mark_read(visit, form, shown).await
}

/// Marks the oldest `count` unread messages as read.
async fn mark_read(visit: &Visit<'_>, form: &Form, count: usize) -> Result<(), ApiError> {
    let count = u32::try_from(count).unwrap_or(u32::MAX).min(limits::MAIL_MAX);
    if count > 0 {
        let input = ReadInput { count, ..ReadInput::default() };
        visit.call::<Read>(form.request_id("read"), &input).await?;
    }
    Ok(())
}

async fn send_direct_message(visit: &Visit<'_>, form: &Form, id: &str) -> Result<(), ApiError> {
    let text = form.get("text").to_owned();
    if form.get("do") != "reply" {
        let expects_reply = form.is_checked("expects_reply");
        let to = id.to_owned();
        let input = SendInput { to, text, notify_when_idle: false, expects_reply, wake: true };
        visit.call::<Send>(form.request_id("send"), &input).await?;
        return mark_conversation_read(visit, form, id).await;
    }
    let message_id = form.get("message").to_owned();
    let input = ReplyInput { message_id, text, expects_reply: false, wake: true };
    visit.call::<Reply>(form.request_id("reply"), &input).await?;
    mark_conversation_read(visit, form, id).await
}

/// Marks as read the messages from the conversation that the person just wrote to, stopping at the
/// first unanswered message from another sender.
async fn mark_conversation_read(
    visit: &Visit<'_>,
    form: &Form,
    with: &str,
) -> Result<(), ApiError> {
    let messages = conversations::direct_messages(visit).await?;
    let unread = messages.iter().filter(|message| message.is_unread());
    let settled = unread.take_while(|it| it.is_answered || it.with == with).count();
    mark_read(visit, form, settled).await
}

async fn post_message(visit: &Visit<'_>, form: &Form, room: &str) -> Result<(), ApiError> {
    let input = SendMessageInput {
        message: form.get("text").to_owned(),
        category: None,
        meeting_id: Some(room.to_owned()),
        draft: form.is_checked("draft").then_some(true),
    };
    visit.call::<SendMessage>(form.request_id("say"), &input).await.map(drop)
}

async fn start_meeting(visit: &Visit<'_>, form: &Form) -> Result<Outcome, ApiError> {
    let input = StartMeetingInput { topic: form.get("topic").trim().to_owned() };
    let started = visit.call::<StartMeeting>(form.request_id("start"), &input).await?;
    Ok(Outcome::Redirect(link(&["meetings", &started.meeting_id])))
}

async fn submit_meeting(visit: &Visit<'_>, form: &Form, id: &str) -> Result<(), ApiError> {
    let meeting_id = id.to_owned();
    let input = MeetingInput { meeting_id: meeting_id.clone() };
    let action = form.get("do");
    let request = form.request_id(action);
    match action {
        "say" => post_message(visit, form, id).await,
        "join" => {
            let approver = Some(Approver::Required);
            let input = JoinMeetingInput { meeting_id, mode: Mode::Active, approver, since: None };
            visit.call::<JoinMeeting>(request, &input).await.map(drop)
        }
        "ask" => {
            let (meeting, _marks) = meetings::meeting(&visit.node().context, id).await?;
            let text = format!(
                "Please join the meeting about \"{}\": call join_meeting with meetingId {id:?}, or \
                 open it in the web UI.",
                meeting.topic
            );
            let to = form.get("who").trim().to_owned();
            let input =
                SendInput { to, text, notify_when_idle: false, expects_reply: false, wake: true };
            visit.call::<Send>(request, &input).await.map(drop)
        }
        "leave" => visit.call::<LeaveMeeting>(request, &input).await.map(drop),
        "archive" => visit.call::<ArchiveMeeting>(request, &input).await.map(drop),
        "reopen" => visit.call::<ReopenMeeting>(request, &input).await.map(drop),
        "end" => {
            let summary = form.optional("summary");
            let input = EndMeetingInput { meeting_id: Some(meeting_id), summary };
            visit.call::<EndMeeting>(request, &input).await.map(drop)
        }
        "endorse" | "object" => {
            let stance = if action == "endorse" { Opinion::Endorse } else { Opinion::Object };
            let message_id = form.get("message").parse().map_err(|_words| unknown(action))?;
            let input = StanceInput { meeting_id, message_id, stance, note: form.optional("note") };
            visit.call::<Stance>(request, &input).await.map(drop)
        }
        _ => Err(unknown(action)),
    }
}

async fn submit_machines(visit: &Visit<'_>, form: &Form) -> Result<Outcome, ApiError> {
    let node = visit.node();
    match form.get("do") {
        "invite" => {
            visit.check_may_grant()?;
            let role = form.is_checked("voter").then_some(Role::Voter);
            let request = InviteRequest { role, ..InviteRequest::default() };
            let made = visit.web.invite_from(visit.browser, &request).await?;
            return Ok(Outcome::Notice(machines::invitation(&made)));
        }
        "phone" => {
            visit.check_may_grant()?;
            let link = visit.web.link(visit.person, true, Some(&visit.browser.id)).await?;
            return Ok(Outcome::Notice(phone::invitation(&link)?));
        }
        "withdraw" => drop(invites::withdraw(&node.cluster, form.get("id")).await?),
        "remove" => drop(status::remove(&node.cluster, form.get("name"), false).await?),
        action => return Err(unknown(action)),
    }
    Ok(Outcome::Redirect(visit.address.path()))
}
