//! The `stance` tool: endorsing or objecting to a proposal.
//!
//! The log's reply says whether the stance decided the proposal. The missing stances are read from
//! a state that includes it. If this node lags, the stance is applied to its local copy, and the
//! result is marked as stale.

use nexus_contract::meetings::{Opinion, StanceInput, StanceOutput};
use nexus_contract::{ApiError, Listing};
use nexus_domain::command::meetings as command;
use nexus_domain::meetings::{self, Approvals, StanceNote, Step};
use nexus_domain::rejection::EntityKind;
use nexus_domain::{Command, Fault, MeetingCommand, Read, Reply, chat};
use nexus_node_core::caller::display_name;
use nexus_node_core::errors::{self, WriteError};
use nexus_node_core::{AfterWrite, Call, Context, ToolResult, with_note};

use super::{explain_error, guidance, reasons, view};
use crate::messaging::waiting::Wakeup;

/// `stance`.
pub(crate) async fn stance(context: &Context, call: &Call<'_>, input: StanceInput) -> ToolResult {
    let caller = call.require_caller()?;
    let StanceInput { meeting_id, message_id, stance, note } = input;
    let opinion = match stance {
        Opinion::Endorse => command::Opinion::Endorse,
        Opinion::Object => command::Opinion::Object,
        Opinion::Withdraw => command::Opinion::Withdraw,
    };
    let note = note.unwrap_or_default();
    let stance_command = MeetingCommand::Stance {
        meeting: meeting_id.clone(),
        proposal: message_id,
        opinion,
        note: note.clone(),
    };

    // Write the delivery marks first: an endorsement counts only if the log knows that its author
    // has seen a person's latest message.
    context.presence.flush_meeting_marks().await;
    let committed = context.propose(call, Command::Meeting(stance_command)).await;
    let committed =
        committed.map_err(|error| explain_stance_error(error, &meeting_id, message_id))?;
    let Reply::Stanced { draft, counted, decision } = committed.reply else {
        return Err(errors::unexpected_reply(call.tool));
    };

    let query = |view: &nexus_raft::View<'_>| meetings::approvals(view, &meeting_id, message_id);
    let AfterWrite { value: found, includes_write, marks } =
        context.read_after_write(call, &committed, query).await?;
    let not_visible = || {
        let decided = match decision {
            0 => String::new(),
            decision => format!("; it was the last one missing: decision {decision}"),
        };
        let text = format!(
            "the stance on message {message_id} of meeting {meeting_id} was recorded{decided}; \
             this machine is too far behind to show the state of the proposal"
        );
        errors::visible_later(&text, call.request_id, "list_meetings")
    };
    let mut found = found.ok_or_else(not_visible)?;
    if !includes_write {
        apply_stance(&mut found, &caller.id, opinion, &note);
    }

    let is_in_seat = found.seat.as_ref().is_some_and(|seat| seat.id == caller.id);
    let is_dropped = is_in_seat && opinion == command::Opinion::Object && draft != message_id;
    let is_open = decision == 0 && !is_dropped;
    let name_of = |id: &str| display_name(context, id);
    let standing = |view: &nexus_raft::View<'_>| standing(view, &meeting_id, &caller.id, &found);
    let (may_draft, missed) = context.cluster.read_local(standing).map_err(errors::read_failed)?;
    let undecided = is_open
        .then(|| reasons::undecided(&found, draft == message_id, may_draft, name_of))
        .flatten();
    // An agent that ends its turn here would miss a later draft, unless something wakes it.
    let must_wait = is_open && Wakeup::of(context, &caller.id) == Wakeup::WaitsInRead;
    let next = if must_wait {
        guidance::next_if_moderated(context, &meeting_id, &caller.id)?
    } else {
        None
    };

    let output = marks.stamp(&StanceOutput {
        ok: true,
        meeting_id,
        message_id,
        stance,
        current_proposal_id: (draft != 0).then_some(draft),
        counted: counted && missed.is_none(),
        uncounted: missed.or_else(|| reasons::uncounted(counted)),
        approvals: view::approvals(&found, undecided),
        // After a decision by the user's seat, the meeting continues without a draft.
        decided: decision != 0 && draft != 0,
        decision_id: (decision != 0).then_some(decision),
    })?;
    Ok(with_note(output, next))
}

/// Returns whether a member is the one to post another draft, and the message of a person that
/// its endorsement has missed.
fn standing(
    state: &dyn Read,
    id: &str,
    member: &str,
    found: &Approvals,
) -> Result<(bool, Option<String>), Fault> {
    let Some(meeting) = meetings::meeting(state, id)? else { return Ok((true, None)) };
    let step = meeting.agenda.as_ref().map(|agenda| &agenda.step);
    let may_draft =
        step.is_none_or(|step| matches!(step, Step::Drafting { by, .. } if by == member));

    let missed = if let Some(number) = meeting.person_message
        && found.stale.iter().any(|it| it == member)
    {
        chat::after(state, &meeting.room(), number.saturating_sub(1), 1)?.pop()
    } else {
        None
    };
    Ok((may_draft, missed.as_ref().map(reasons::missed_message)))
}

/// Adds the field to an error, which is either about the meeting or about the proposal in it.
fn explain_stance_error(error: WriteError, meeting: &str, proposal: u64) -> ApiError {
    if error.missing() == Some(EntityKind::Proposal) {
        let what = format!("message {proposal} of meeting {meeting}");
        return errors::not_found("messageId", &what, Listing::Proposals);
    }
    explain_error(error.with_field_if_about(EntityKind::Message, "messageId"), meeting)
}

/// Applies a stance to this node's stale copy of the approvals.
fn apply_stance(known: &mut Approvals, id: &str, opinion: command::Opinion, note: &str) {
    if let Some(seat) = known.seat.as_mut().filter(|seat| seat.id == id) {
        seat.opinion = (opinion != command::Opinion::Withdraw).then_some(opinion);
        seat.note = (!note.is_empty()).then(|| note.to_owned());
        return;
    }

    let Approvals { required, endorsed, waiting, objections, reservations, .. } = known;
    for list in [&mut *endorsed, &mut *waiting] {
        list.retain(|other| other != id);
    }
    for list in [&mut *objections, &mut *reservations] {
        list.retain(|remark| remark.id != id);
    }

    let is_required = required.iter().any(|other| other == id);
    match opinion {
        command::Opinion::Endorse if is_required => {
            insert_sorted(endorsed, id.to_owned(), |own| own);
        }
        command::Opinion::Withdraw if is_required => {
            insert_sorted(waiting, id.to_owned(), |own| own);
        }
        command::Opinion::Endorse | command::Opinion::Object | command::Opinion::Withdraw => {}
    }

    let remark = StanceNote { id: id.to_owned(), note: note.to_owned() };
    match opinion {
        command::Opinion::Object => insert_sorted(objections, remark, |remark| &remark.id),
        command::Opinion::Endorse if !note.is_empty() => {
            insert_sorted(reservations, remark, |remark| &remark.id);
        }
        command::Opinion::Endorse | command::Opinion::Withdraw => {}
    }
}

/// Inserts an item so that the list stays sorted by id.
fn insert_sorted<T>(list: &mut Vec<T>, item: T, id: impl Fn(&T) -> &String) {
    let place = list.partition_point(|other| id(other) < id(&item));
    list.insert(place, item);
}

#[cfg(test)]
mod tests {
    use nexus_domain::Rejection;

    use super::*;

    fn ids(list: &[&str]) -> Vec<String> {
        list.iter().map(|id| (*id).to_owned()).collect()
    }

    fn remark(id: &str, note: &str) -> StanceNote {
        StanceNote { id: id.to_owned(), note: note.to_owned() }
    }

    fn known() -> Approvals {
        Approvals {
            has_invitee: false,
            message_id: 4,
            author: "a".into(),
            approvers_version: 1,
            required: ids(&["a", "b", "c", "d"]),
            endorsed: ids(&["a", "d"]),
            waiting: ids(&["b"]),
            objections: vec![remark("c", "no")],
            reservations: vec![remark("a", "if"), remark("d", "but")],
            seat: None,
            stale: Vec::new(),
        }
    }

    #[test]
    fn unapplied_stance_is_merged_locally() {
        let after = |id, opinion, note| {
            let mut known = known();
            apply_stance(&mut known, id, opinion, note);
            known
        };
        let endorsed = Approvals {
            endorsed: ids(&["a", "b", "d"]),
            waiting: ids(&[]),
            reservations: vec![remark("a", "if"), remark("b", "well"), remark("d", "but")],
            ..known()
        };
        assert_eq!(after("b", command::Opinion::Endorse, "well"), endorsed);
        let turned =
            Approvals { endorsed: ids(&["a", "c", "d"]), objections: Vec::new(), ..known() };
        assert_eq!(after("c", command::Opinion::Endorse, ""), turned);
        let withdrawn = Approvals {
            endorsed: ids(&["d"]),
            waiting: ids(&["a", "b"]),
            reservations: vec![remark("d", "but")],
            ..known()
        };
        assert_eq!(after("a", command::Opinion::Withdraw, ""), withdrawn);
        // Members that are not required appear only in the lists of remarks.
        let guest =
            Approvals { objections: vec![remark("bb", "no"), remark("c", "no")], ..known() };
        assert_eq!(after("bb", command::Opinion::Object, "no"), guest);
        assert_eq!(after("bb", command::Opinion::Endorse, ""), known());
    }

    #[test]
    fn a_refusal_names_the_meeting_or_the_message() {
        let missing = |thing, id: &str| Rejection::NotFound { thing: Some(thing), id: id.into() };
        let conflict = |what: &str| Rejection::Conflict { what: what.into() };
        for (rejection, expected) in [
            (
                missing(EntityKind::Meeting, "m"),
                "meetingId: meeting m does not exist; list_meetings shows the existing meetings",
            ),
            (
                missing(EntityKind::Proposal, "7"),
                "messageId: message 7 of meeting m does not exist; read_messages shows the \
                 meeting's messages; stance needs a PROPOSAL",
            ),
            (
                Rejection::Full { what: "message 7: has 500 stances".into() },
                "messageId: message 7: has 500 stances",
            ),
            (
                conflict("messageId: message 7 is not a PROPOSAL; a stance needs one"),
                "messageId: message 7 is not a PROPOSAL; a stance needs one",
            ),
            (conflict("meeting m: has ended"), "meetingId: meeting m: has ended"),
        ] {
            let error = WriteError::new("stance", nexus_raft::ProposeError::Rejected(rejection));
            assert_eq!(explain_stance_error(error, "m", 7).to_string(), expected);
        }
    }
}
