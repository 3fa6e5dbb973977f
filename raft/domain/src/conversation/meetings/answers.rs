//! Turns that a node takes for a profile, or for an agent that it has resumed.
//!
//! Those runs are read-only and may have no nexus tools, so their node posts the final answer in
//! the member's name. A restarted node may repeat a run, but each request is answered once.

use alloc::format;
use alloc::string::String;

use nexus_ids::CallerId as _;

use super::drafts::{self, NewStance};
use super::problems::{self, Problem};
use super::{Meeting, active_with_capacity, announce, report, turns};
use crate::conversation::chat::{self, CLUSTER};
use crate::conversation::conversations::{self, CallerRow};
use crate::conversation::meetings::tables::MEETING_MEMBERS;
use crate::conversation::questions::{self, Silence};
use crate::conversation::{people, profiles};
use crate::kernel::context::{CommandError, Context};
use crate::protocol::command::meetings::TurnAnswer;
use crate::protocol::command::{Category, Client, Status};
use crate::protocol::event::Event;
use crate::protocol::limits::STANCE_NOTE_CHARS_MAX;
use crate::protocol::limits::profiles::FAILURE_CHARS_MAX;
use crate::protocol::rejection::Rejection;
use crate::protocol::texts;

pub(super) fn take_turn(
    context: &mut Context<'_>,
    (id, who): (&str, &str),
    asked: u64,
    answer: &TurnAnswer,
) -> Result<(), CommandError> {
    conversations::check_id_in("member", who)?;
    let meeting = active_with_capacity(context.state, id)?;
    let conflict = |why: &str| Rejection::conflict(format!("member {who}: {why}"));
    let member = MEETING_MEMBERS.get(context.state, (id, who))?;
    let mut member = member.filter(|it| !it.instance).ok_or_else(|| conflict("has left"))?;
    if people::is_person(who) || turns::host_of(context.state, id, who)? != Some(context.node) {
        return Err(conflict("is not an agent of this machine").into());
    }
    if member.answered >= Some(asked) || asked > chat::last_id(context.state, &meeting.room())? {
        return Err(conflict("has no such turn").into());
    }

    context.events.push(Event::Meeting { id: id.into() });
    if *answer == TurnAnswer::AwaitsPermission {
        let text = profiles::awaiting_permission(context, &people::name_of(context.state, who)?)?;
        return announce(context, &meeting, &text, Category::Update, CLUSTER).map(drop);
    }
    if let TurnAnswer::Paused(why) = answer {
        member.paused = Some(asked);
        MEETING_MEMBERS.put(context.state, (id, who), &member)?;
        return pause(context, &meeting, who, why);
    }

    let last_failure = member.failure.take();
    if let TurnAnswer::Started(session) = answer {
        conversations::check_id_in("session", session)?;
        member.session = Some(session.clone());
    } else {
        member.answered = Some(asked);
        member.paused = None;
        member.runs = Some(member.runs.unwrap_or_default().saturating_add(1));
        if !matches!(answer, TurnAnswer::Failed(_)) {
            member.shown = member.shown.max(Some(asked));
        }
    }

    // A profile's agent must not keep the name of a terminal in the same folder.
    if let Some((profile, session)) = who.caller_kind().profile().zip(member.session.as_ref()) {
        conversations::relabel(context, session, &format!("{profile}@meeting"), &meeting.topic)?;
    }

    let speaker = speaker(context, who)?;
    if let TurnAnswer::Failed(why) = answer {
        let why = texts::truncate(&report::one_line(why), FAILURE_CHARS_MAX);
        if last_failure.as_ref() != Some(&why) {
            let text = format!("{} cannot answer: {}.", speaker.name, why.trim_end_matches('.'));
            let message = announce(context, &meeting, &text, Category::Update, CLUSTER)?;
            problems::notify(context, &meeting, Problem::Failure(message), 0)?;
        }
        member.failure = Some(why);
    }
    MEETING_MEMBERS.put(context.state, (id, who), &member)?;

    // The member is saved before it speaks, because a post or a stance may change its row again.
    let room = meeting.room();
    let mut owed = questions::asked_of(context.state, who)?;
    owed.retain(|question| question.is_in(&room) && question.message <= asked);
    speak(&mut context.on_behalf_of(&speaker), &meeting, answer, !owed.is_empty())?;
    if matches!(answer, TurnAnswer::Message(_)) && !owed.is_empty() {
        // The member has answered a question, and may still owe a draft or a stance.
        turns::ask_again(context, id, who)?;
    }

    // The turn is over, so a question that it has not answered gets no answer.
    if !matches!(answer, TurnAnswer::Started(_)) {
        let still_open = questions::asked_of(context.state, who)?;
        for question in owed.iter().filter(|question| still_open.contains(question)) {
            questions::give_up(context, question, Silence::Ignored)?;
        }
    }
    Ok(())
}

/// Tells a meeting and its people that a member waits for its model. The turn stays open.
fn pause(
    context: &mut Context<'_>,
    meeting: &Meeting,
    member: &str,
    why: &str,
) -> Result<(), CommandError> {
    let why = texts::truncate(&report::one_line(why), FAILURE_CHARS_MAX);
    let name = people::name_of(context.state, member)?;
    let text = format!("{name} waits for its model: {}.", why.trim_end_matches('.'));
    let message = announce(context, meeting, &text, Category::Update, CLUSTER)?;
    Ok(problems::notify(context, meeting, Problem::Delay(message), 0)?)
}

fn speak(
    context: &mut Context<'_>,
    meeting: &Meeting,
    answer: &TurnAnswer,
    was_asked: bool,
) -> Result<(), CommandError> {
    let id = &meeting.id;
    let room = &meeting.room();
    match answer {
        TurnAnswer::Started(_)
        | TurnAnswer::Failed(_)
        | TurnAnswer::AwaitsPermission
        | TurnAnswer::Paused(_) => Ok(()),
        TurnAnswer::Message(text) => chat::send(context, room, text, Category::Chat).map(drop),
        TurnAnswer::Draft(text) if drafts::must_wait(context, meeting)? => {
            chat::send(context, room, text, Category::Proposal).map(drop)
        }
        TurnAnswer::Draft(text) => drafts::publish(context, id, text, 0).map(drop),
        TurnAnswer::Stance { proposal, opinion, note } => {
            let short = texts::truncate(note, STANCE_NOTE_CHARS_MAX.saturating_sub(1));
            // Only a post answers a question.
            if short != *note || (was_asked && !note.trim().is_empty()) {
                chat::send(context, room, note, Category::Chat).map(drop)?;
            }
            let stance = NewStance { proposal: *proposal, opinion: *opinion, note: &short };
            drafts::stance(context, id, &stance).map(drop)
        }
    }
}

/// Returns a temporary caller row with a member's id and name. The row looks active, so that
/// `mark_active` does not store it: a profile must get no row, and an ended agent must stay
/// offline.
fn speaker(context: &Context<'_>, id: &str) -> Result<CallerRow, CommandError> {
    Ok(CallerRow {
        id: id.into(),
        client: Client::Other,
        name: people::name_of(context.state, id)?,
        title: String::new(),
        own_title: None,
        note: String::new(),
        cwd: String::new(),
        status: Status::Working,
        home: context.node,
        incarnation: u64::MAX,
        registered_at: context.now.at,
        last_active_at: context.now.at,
        last_active_tick: context.now.tick,
        listens: false,
        first_home: None,
        alias_of: None,
        first_session: None,
    })
}
