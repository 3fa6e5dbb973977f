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
    Go(String),
    /// Show the same page with a notice.
    Say(Markup),
    /// Show this view instead of the page.
    Show(View),
}

/// Performs the action of a form.
pub(crate) async fn act(visit: &Visit<'_>, form: &Form) -> Result<Outcome, ApiError> {
    let what = form.get("do");
    match visit.address.parts().as_slice() {
        [] if what == "read" => read_upto(visit, form).await?,
        ["conversations", id] => write_to(visit, form, id).await?,
        ["chat"] if what == "open" => return chat::open(visit, form).await,
        ["chat"] if what.starts_with("gates") => chat::act(visit, form, GLOBAL).await?,
        ["chat"] => say(visit, form, GLOBAL).await?,
        ["chat", room] if what == "say" => say(visit, form, room).await?,
        ["chat", room] => chat::act(visit, form, room).await?,
        ["meetings", id] if what.starts_with("gates") => chat::act(visit, form, id).await?,
        ["decisions"] if form.is_on("lesson") => principles::act(visit, form).await?,
        ["decisions"] => decisions::act(visit, form).await?,
        ["meetings"] => return start_meeting(visit, form).await,
        ["meetings", id] => in_meeting(visit, form, id).await?,
        ["tasks"] => tasks::forms::create(visit, form).await?,
        ["tasks", id] => tasks::forms::act(visit, form, id).await?,
        ["documents"] if what == "strategy" => return editor::save_strategy(visit, form).await,
        ["documents"] => return editor::create(visit, form).await,
        ["documents", id] => return editor::save(visit, form, id).await,
        ["machines"] => return manage(visit, form).await,
        ["agents"] if form.is_on("stays") => agents::let_in(visit, form).await?,
        ["agents"] => return agents::on_list(visit, form).await,
        ["agents", place] => return agents::on_place(visit, form, place).await,
        _ => return Err(unknown(what)),
    }
    let to = match form.get("stays") {
        "" => visit.address.path(),
        "board" => link(&["tasks"]),
        _ => link(&[]),
    };
    Ok(Outcome::Go(to))
}

pub(crate) fn unknown(what: &str) -> ApiError {
    let what: String = what.chars().take(32).collect();
    ApiError::new(ErrorCode::BadRequest, format!("this page cannot do {what:?}: load it again"))
}

/// Marks the person's messages as read, up to the last one that the page showed.
async fn read_upto(visit: &Visit<'_>, form: &Form) -> Result<(), ApiError> {
    let upto = form.get("upto");
    let letters = conversations::letters(visit).await?;
    let unread = letters.iter().filter(|letter| letter.is_unread());
    let shown = unread.take_while(|letter| letter.id.as_str() <= upto).count();
    take(visit, form, shown).await
}

/// Marks the oldest `count` unread messages as read.
async fn take(visit: &Visit<'_>, form: &Form, count: usize) -> Result<(), ApiError> {
    let count = u32::try_from(count).unwrap_or(u32::MAX).min(limits::MAIL_MAX);
    if count > 0 {
        let input = ReadInput { count, ..ReadInput::default() };
        visit.call::<Read>(form.request("read"), &input).await?;
    }
    Ok(())
}

async fn write_to(visit: &Visit<'_>, form: &Form, id: &str) -> Result<(), ApiError> {
    let text = form.get("text").to_owned();
    if form.get("do") != "reply" {
        let expects_reply = form.is_on("expects_reply");
        let to = id.to_owned();
        let input = SendInput { to, text, notify_when_idle: false, expects_reply, wake: true };
        visit.call::<Send>(form.request("send"), &input).await?;
        return settle(visit, form, id).await;
    }
    let message_id = form.get("message").to_owned();
    let input = ReplyInput { message_id, text, expects_reply: false, wake: true };
    visit.call::<Reply>(form.request("reply"), &input).await?;
    settle(visit, form, id).await
}

/// Marks as read the messages from the conversation that the person just wrote to, stopping at the
/// first unanswered message from another sender.
async fn settle(visit: &Visit<'_>, form: &Form, with: &str) -> Result<(), ApiError> {
    let letters = conversations::letters(visit).await?;
    let unread = letters.iter().filter(|letter| letter.is_unread());
    let settled = unread.take_while(|it| it.is_answered || it.with == with).count();
    take(visit, form, settled).await
}

async fn say(visit: &Visit<'_>, form: &Form, room: &str) -> Result<(), ApiError> {
    let input = SendMessageInput {
        message: form.get("text").to_owned(),
        category: None,
        meeting_id: Some(room.to_owned()),
        draft: form.is_on("draft").then_some(true),
    };
    visit.call::<SendMessage>(form.request("say"), &input).await.map(drop)
}

async fn start_meeting(visit: &Visit<'_>, form: &Form) -> Result<Outcome, ApiError> {
    let input = StartMeetingInput { topic: form.get("topic").trim().to_owned() };
    let started = visit.call::<StartMeeting>(form.request("start"), &input).await?;
    Ok(Outcome::Go(link(&["meetings", &started.meeting_id])))
}

async fn in_meeting(visit: &Visit<'_>, form: &Form, id: &str) -> Result<(), ApiError> {
    let meeting_id = id.to_owned();
    let input = MeetingInput { meeting_id: meeting_id.clone() };
    let what = form.get("do");
    let request = form.request(what);
    match what {
        "say" => say(visit, form, id).await,
        "join" => {
            let approver = Some(Approver::Required);
            let input = JoinMeetingInput { meeting_id, mode: Mode::Active, approver, since: None };
            visit.call::<JoinMeeting>(request, &input).await.map(drop)
        }
        "ask" => {
            let (meeting, _marks) = meetings::meeting(&visit.node().context, id).await?;
            let text = format!(
                "Please join the meeting about \"{}\": call join_meeting with meetingId {id:?}, or \
                 open it on the page.",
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
            let summary = form.given("summary");
            let input = EndMeetingInput { meeting_id: Some(meeting_id), summary };
            visit.call::<EndMeeting>(request, &input).await.map(drop)
        }
        "endorse" | "object" => {
            let stance = if what == "endorse" { Opinion::Endorse } else { Opinion::Object };
            let message_id = form.get("message").parse().map_err(|_words| unknown(what))?;
            let input = StanceInput { meeting_id, message_id, stance, note: form.given("note") };
            visit.call::<Stance>(request, &input).await.map(drop)
        }
        _ => Err(unknown(what)),
    }
}

async fn manage(visit: &Visit<'_>, form: &Form) -> Result<Outcome, ApiError> {
    let node = visit.node();
    match form.get("do") {
        "invite" => {
            visit.check_may_grant()?;
            let role = form.is_on("voter").then_some(Role::Voter);
            let request = InviteRequest { role, ttl_seconds: None };
            let made = visit.web.invite_from(visit.browser, &request).await?;
            return Ok(Outcome::Say(machines::invitation(&made)));
        }
        "phone" => {
            visit.check_may_grant()?;
            let link = visit.web.link(visit.person, true, Some(&visit.browser.id)).await?;
            return Ok(Outcome::Say(phone::invitation(&link)?));
        }
        "withdraw" => drop(invites::withdraw(&node.cluster, form.get("id")).await?),
        "remove" => drop(status::remove(&node.cluster, form.get("name"), false).await?),
        what => return Err(unknown(what)),
    }
    Ok(Outcome::Go(visit.address.path()))
}
