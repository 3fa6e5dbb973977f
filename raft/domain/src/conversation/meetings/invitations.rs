//! Inviting and removing members. An invitee is a required member at once, so a draft waits for it
//! even while its machine sleeps.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};
use nexus_ids::{CallerId as _, NodeId};

use super::{
    Agenda, Meeting, active_with_capacity, announce, approvals, drafts, existing, lifecycle,
    members, moderator, report, seat, short_id,
};
use crate::cluster::tables::MEMBERS;
use crate::conversation::bus::tables::BUS_AGENTS;
use crate::conversation::mail::{self, Subject};
use crate::conversation::meetings::tables::{MEETING_MEMBERS, MEETINGS};
use crate::conversation::people::{self, is_person};
use crate::conversation::wording::Named;
use crate::conversation::{chat, conversations, profiles, rooms};
use crate::kernel::context::{CommandError, Context};
use crate::protocol::command::Category;
use crate::protocol::command::meetings::{Approver, Invitees, Mode};
use crate::protocol::command::profiles::Host;
use crate::protocol::limits::{CWD_BYTES_MAX, moderation as limits};
use crate::protocol::rejection::Rejection;
use crate::protocol::texts;

/// The invitation of a member.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Invitation {
    /// The inviter.
    #[n(0)]
    pub by: String,
    /// The inviter's machine, whose permissions apply if the member's agent has to be started.
    #[n(1)]
    pub node: NodeId,
    /// True if that machine lets the inviter start agents.
    #[n(2)]
    pub may_start: bool,
    /// The member's place among those who were invited together.
    #[n(3)]
    pub place: usize,
    /// The message that announced the invitation.
    #[n(4)]
    pub message: u64,
}

/// Gives a new meeting its agenda, its first message and its invitees.
pub(super) fn convene(
    context: &mut Context<'_>,
    id: &str,
    question: &str,
    ticks: u64,
    invitees: &Invitees,
) -> Result<(), CommandError> {
    texts::check_length("question", question, limits::QUESTION_CHARS_MAX)?;
    if !(limits::TICKS_MIN..=limits::TICKS_MAX).contains(&ticks) {
        return Err(Rejection::invalid("within", "must be between 1s and 7d").into());
    }

    let caller = context.caller()?;
    let mut meeting = existing(context.state, id)?;
    meeting.agenda = Some(Agenda { question: question.into(), ticks, ..Agenda::default() });
    MEETINGS.put(context.state, id, &meeting)?;

    if !question.is_empty() {
        // This bypasses `chat::send`: the question must not count as its author's position, and
        // its mentions must not start profiles.
        let sender_name = caller.is_peer().then(|| caller.name.clone());
        let from = caller.id.as_str();
        let category = Category::MeetingStart;
        let post = chat::Post { from, sender_name, text: question, category, about: None };
        chat::append(context, &meeting.room(), post)?;
    }
    invite(context, id, invitees)
}

/// Makes the invitees required members. Inviting a member again repeats the request for its turn.
pub(super) fn invite(
    context: &mut Context<'_>,
    id: &str,
    invitees: &Invitees,
) -> Result<(), CommandError> {
    let mut meeting = checked_meeting(context, id, "with", &invitees.ids)?;
    let caller = conversations::mark_active(context)?;
    let ids: Vec<_> = invitees.ids.iter().filter(|id| **id != caller.id).cloned().collect();
    if ids.is_empty() {
        return Ok(());
    }

    let mut hosts = Vec::new();
    for invitee in &ids {
        if let Some(owner) = conversations::new_owner(context, invitee)? {
            conversations::add_owner(context, &owner)?;
        }
        let host = installed_agent(context, id, invitee, invitees)?;
        if host.is_none() {
            check_invitee(context, invitee, invitees.may_start)?;
        }
        hosts.push(host);
    }

    let by = people::address_of(context.state, &caller.id)?;
    let names = report::names(context.state, &ids)?;
    let limit = if meeting.agenda.is_none() { " The time limit is 30 minutes." } else { "" };
    let text = format!("{by} invited {names}.{limit}");
    if !invitees.ids.contains(&caller.id) {
        excuse_asker(context, &meeting)?;
    }
    let node = context.node;
    let may_start = invitees.may_start && !profiles::is_guest(context.state, &caller.id)?;
    let message = announce(context, &meeting, &text, Category::Update, &caller.id)?;

    let by_default = || Agenda { ticks: limits::DEFAULT_TICKS, ..Agenda::default() };
    let mut agenda = meeting.agenda.take().unwrap_or_else(by_default);
    let short = short_id(id);
    let question = &agenda.question;
    let mail = format!("{by} invited you to meeting {short} ({}).\n\n{question}", meeting.topic);
    for (place, (invitee, host)) in ids.iter().zip(hosts).enumerate() {
        let invitation = Invitation { by: caller.id.clone(), node, may_start, place, message };
        add(context, &meeting, invitee, invitation, host)?;
        if is_person(invitee) {
            mail::notify(context, invitee, &Subject::Meeting(id.into()), mail.trim_end(), true)?;
        }
    }

    if agenda.timer != 0 {
        moderator::ask(context, &meeting, &mut agenda)?;
    }
    meeting.agenda = Some(agenda);
    if let Some(draft) = &mut meeting.draft {
        draft.approvers_version = draft.approvers_version.saturating_add(1);
    }
    MEETINGS.put(context.state, id, &meeting)?;
    lifecycle::record(context, "meeting.invite", &meeting, Some(names))
}

/// Lets a meeting decide without the person or script that started it, and is alone in it so far.
fn excuse_asker(context: &mut Context<'_>, meeting: &Meeting) -> Result<(), CommandError> {
    if let [asker] = approvals::members_of(context.state, &meeting.id)?.as_mut_slice()
        && asker.id == context.caller()?.id
        && (is_person(&asker.id) || !asker.id.caller_kind().is_conversation())
    {
        asker.approver = Approver::Optional;
        members::add(context.state, meeting, asker)?;
    }
    Ok(())
}

/// Returns the active meeting whose members are to change.
fn checked_meeting(
    context: &Context<'_>,
    id: &str,
    field: &str,
    members: &[String],
) -> Result<Meeting, CommandError> {
    if members.len() > limits::INVITEES_MAX {
        return Err(Rejection::invalid(field, "must have at most 16 names").into());
    }
    members.iter().try_for_each(|member| conversations::check_id_in(field, member))?;
    let meeting = active_with_capacity(context.state, id)?;
    if rooms::is_named(id) {
        let rule = "names a room, which has no invitations; mention an agent there with @NAME";
        return Err(Rejection::invalid("meetingId", rule).into());
    }
    Ok(meeting)
}

/// Returns the machine and folder of an invitee that is an installed agent without a profile.
fn installed_agent(
    context: &Context<'_>,
    meeting: &str,
    id: &str,
    invitees: &Invitees,
) -> Result<Option<Host>, CommandError> {
    let state = &*context.state;
    let Some(name) = id.caller_kind().profile() else { return Ok(None) };
    let known = MEETING_MEMBERS.get(state, (meeting, id))?.and_then(|member| member.host);
    let host = match (known, &invitees.folder) {
        (Some(host), _) => host,
        (None, Some(folder)) if profiles::profile(state, name)?.is_none() => {
            if !(1..=CWD_BYTES_MAX).contains(&folder.len())
                || !name.bytes().all(|letter| letter.is_ascii_lowercase())
            {
                return Err(Rejection::invalid("with", "must name an agent and a folder").into());
            }
            Host { node: context.node, folder: folder.clone() }
        }
        (None, _) => return Ok(None),
    };
    if !invitees.may_start || profiles::is_guest(state, &context.caller()?.id)? {
        let what = format!("with: cannot invite {name}: this agent may not start agents");
        return Err(Rejection::forbidden(what).into());
    }
    Ok(Some(host))
}

fn check_invitee(context: &Context<'_>, id: &str, may_start: bool) -> Result<(), CommandError> {
    let state = &*context.state;
    let Some(name) = id.caller_kind().profile() else {
        let row = conversations::caller_row(state, id)?;
        if row.is_some_and(|row| row.is_peer()) && !BUS_AGENTS.has(state, id)? {
            return Ok(());
        }
        let rule = format!("{id} cannot endorse drafts; invite an agent, a person or a profile");
        return Err(Rejection::invalid("with", rule).into());
    };

    let profile = profiles::existing(state, name)?;
    let host = profile.settings.host.as_ref().map_or(NodeId(0), |host| host.node);
    if !MEMBERS.has(state, host)? {
        let fix = format!("set one with `nexus profile set {name} --on MACHINE --folder DIR`");
        return Err(Rejection::invalid("with", format!("{name} has no machine; {fix}")).into());
    }
    let refusal = profiles::refusal(state, &profile, &context.caller()?.id)?;
    match refusal.or_else(|| (!may_start).then(|| "this agent may not start agents".into())) {
        Some(why) => Err(Rejection::forbidden(format!("with: cannot invite {name}: {why}")).into()),
        None => Ok(()),
    }
}

fn add(
    context: &mut Context<'_>,
    meeting: &Meeting,
    id: &str,
    invitation: Invitation,
    host: Option<Host>,
) -> Result<(), CommandError> {
    let known = MEETING_MEMBERS.get(context.state, (&meeting.id, id))?;
    if known.is_none() {
        members::check_capacity(context.state, &meeting.id)?;
        let displaced = members::plan_join(context.state, &meeting.id, id)?;
        members::drop_news(context.state, id, &displaced)?;
    }

    // Otherwise an agent could make any member its own invitee, and then remove it.
    let replaces = known.is_none() || is_person(&invitation.by);
    let mut member = known.unwrap_or_else(|| members::new(context, id, false, 0));
    member.mode = Mode::Active;
    member.approver = Approver::Required;
    // An instance may have become a peer since it joined.
    member.instance = false;
    member.failure = None;
    member.host = host;
    if replaces {
        member.invitation = Some(invitation);
    }
    Ok(members::add(context.state, meeting, &member)?)
}

/// Removes members. A person may remove anyone, and an agent only the agents that it invited to its
/// own meeting.
pub(super) fn remove(
    context: &mut Context<'_>,
    id: &str,
    removed: &[String],
) -> Result<(), CommandError> {
    let mut meeting = checked_meeting(context, id, "remove", removed)?;
    let by = &context.caller()?.id;
    for who in removed {
        let name = people::address_of(context.state, who)?;
        let missing = || Rejection::invalid("remove", format!("{name} is not a member"));
        let member = MEETING_MEMBERS.get(context.state, (id, who))?.ok_or_else(missing)?;
        let is_own = member.invitation.is_some_and(|it| it.by == *by) && meeting.initiator == *by;
        if !is_person(by) && (is_person(who) || !is_own) {
            let what = format!("remove: only a person can remove {name}; ask one");
            return Err(Rejection::forbidden(what).into());
        }

        let text = format!("{} removed {name}.", people::address_of(context.state, by)?);
        announce(context, &meeting, &text, Category::Update, by)?;
        lifecycle::record(context, "meeting.dismiss", &meeting, Some(name.clone()))?;
        drafts::withdraw_objection(context.state, &meeting, who)?;
        members::remove(context.state, &meeting, who)?;
        seat::release(context, &mut meeting, &Named { id: who.clone(), name })?;
    }

    if let Some(draft) = meeting.draft.as_mut()
        && !removed.is_empty()
    {
        draft.approvers_version = draft.approvers_version.saturating_add(1);
        drafts::close_if_agreed(context, &mut meeting, by)?;
        MEETINGS.put(context.state, id, &meeting)?;
    }
    Ok(())
}
