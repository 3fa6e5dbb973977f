//! Tells a model where a meeting stands, and what it needs from the model.

use nexus_contract::ApiError;
use nexus_contract::meetings::Briefing;
use nexus_domain::meetings::{self, Meeting, Phase, Step};
use nexus_domain::{Fault, chat, questions};
use nexus_node_core::{Context, errors};
use nexus_node_format::names::shown_name;
use nexus_raft::View;

use crate::messaging::chat::to_messages;
use crate::messaging::waiting::Wakeup;

/// The maximum number of messages in a briefing.
const RECENT_MAX: usize = 20;
/// The maximum size of their texts.
const RECENT_BYTES_MAX: usize = 12_000;

/// Describes a member's turn, with the call that takes it.
pub(crate) fn turn(meeting: &str, step: &Step) -> String {
    let id = meetings::short_id(meeting);
    let draft = format!("send_message with meetingId \"{id}\" and draft true posts it");
    let what = match step {
        Step::Positions => {
            format!("position on the question; send_message with meetingId \"{id}\" posts it")
        }
        Step::Drafting { replaces: 0, .. } => {
            format!("draft of a decision that all members can endorse; {draft}")
        }
        Step::Drafting { replaces, .. } => {
            format!("new draft, which resolves the objections to draft #{replaces}; {draft}")
        }
        Step::Stances { draft } => format!(
            "stance on draft #{draft}; the tool stance with meetingId \"{id}\" and messageId \
             {draft} endorses it, or objects with a reason"
        ),
    };
    format!("The meeting waits for this agent's {what}.")
}

/// Returns a member's next step; `None` if the meeting is not moderated.
pub(crate) fn next_if_moderated(
    context: &Context,
    id: &str,
    member: &str,
) -> Result<Option<String>, ApiError> {
    let found = context.cluster.read_local(|view| {
        let meeting = meetings::meeting(view, id)?.filter(|meeting| meeting.agenda.is_some());
        let Some(meeting) = meeting else { return Ok(None) };
        next(view, &meeting, member, Wakeup::of(context, member)).map(Some)
    });
    found.map_err(errors::read_failed)
}

fn next(view: &View<'_>, meeting: &Meeting, member: &str, wakeup: Wakeup) -> Result<String, Fault> {
    let room = meeting.room();
    let asked = questions::asked_of(view, member)?.into_iter().find(|it| it.is_in(&room));
    Ok(match meetings::turn_of(view, meeting, member)? {
        Some(own) => turn(&meeting.id, &own.step),
        None if meeting.phase != Phase::Active => "The meeting has ended.".to_owned(),
        None if let Some(question) = asked => {
            format!("The question in #{} waits for this agent's answer.", question.message)
        }
        None if meeting.agenda.is_some() => {
            format!("The meeting needs nothing from this agent now. {}", wakeup.for_turn())
        }
        None => "send_message with this meetingId posts here.".to_owned(),
    })
}

/// Returns the briefing for a member; `None` if the meeting is not in this state.
pub(super) fn briefing(
    view: &View<'_>,
    id: &str,
    member: &str,
    wakeup: Wakeup,
) -> Result<Option<Briefing>, Fault> {
    let Some(meeting) = meetings::meeting(view, id)? else { return Ok(None) };
    let room = meeting.room();
    let mut next = next(view, &meeting, member, wakeup)?;

    let draft = match meeting.draft_number() {
        0 => Vec::new(),
        number => chat::after(view, &room, number - 1, 1)?,
    };
    let mut recent = chat::latest(view, &room, RECENT_MAX)?;
    while recent.iter().map(|message| message.text.len()).sum::<usize>() > RECENT_BYTES_MAX {
        recent.remove(0);
    }
    if chat::count(view, &room)? > nexus_node_format::to_u64(recent.len()) {
        next.push_str(" Earlier messages are left out: read_messages with afterId 0 has them.");
    }

    let name = |member: &meetings::MemberView| {
        shown_name(&member.id, member.name.as_deref().unwrap_or_default()).to_owned()
    };
    Ok(Some(Briefing {
        topic: meeting.topic,
        question: meeting.agenda.map(|agenda| agenda.question).filter(|text| !text.is_empty()),
        members: meetings::members(view, id)?.iter().map(name).collect(),
        recent: to_messages(view, recent, false)?,
        draft: to_messages(view, draft, false)?.pop(),
        next_step: next,
    }))
}
