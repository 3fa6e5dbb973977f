//! Converts meetings from the state's types to the contract's.

use nexus_contract::CallerId as _;
use nexus_contract::conversations::Status;
use nexus_contract::meetings::{
    Agenda, Approvals, Approver, Contribution, Delay, EndReason, Limit, Meeting, MeetingMember,
    MeetingStatus, Mode, Opinion, Proposal, Remark, SeatStance, Waiting,
};
use nexus_domain::command::Status as OwnStatus;
use nexus_domain::command::meetings as command;
use nexus_domain::meetings::{self, Ending, MemberView, Phase, StanceNote, Step, Turn, View};
use nexus_domain::people;
use nexus_node_core::machines::Machines;
use nexus_node_format::names::shown_name;
use nexus_node_format::time;

use super::reasons;

/// The maximum size of the notes on one proposal. Hundreds of members may object at length.
const NOTES_BYTES_MAX: usize = 256 * 1024;

/// The placeholder for an omitted note.
const NOTE_LEFT_OUT: &str = "(not shown: the notes together are too long for one answer; an \
                             objection is also in the meeting's messages)";

/// Converts a meeting with its members and proposal. `machines` gives the members' status.
pub fn meeting(found: &View, machines: &Machines) -> Meeting {
    let View { meeting, participants, members, messages, proposal, turns, .. } = found;
    Meeting {
        id: meeting.id.clone(),
        topic: meeting.topic.clone(),
        status: match meeting.phase {
            Phase::Active => MeetingStatus::Active,
            Phase::Closed => MeetingStatus::Closed,
            Phase::Archived => MeetingStatus::Archived,
        },
        initiator: meeting.initiator.clone(),
        start_time: time::text(meeting.started_at),
        end_time: meeting.ended_at.map(time::text),
        participants: participants.clone(),
        members: members.iter().map(|row| member(row, machines)).collect(),
        message_count: *messages,
        decision_count: meeting.decisions,
        wakes: meeting.wakes,
        summary: meeting.outcome().map(str::to_owned),
        end_reason: match meeting.ending {
            Ending::Open => None,
            Ending::Manual => Some(EndReason::Manual),
            Ending::Consensus { .. } => Some(EndReason::Consensus),
        },
        seat: meeting.seat.clone(),
        proposal: proposal.as_ref().map(|found| Proposal {
            message_id: found.message_id,
            author: found.author.clone(),
            approvers_version: found.approvers_version,
            approvals: approvals(found, undecided(meeting, members, found)),
        }),
        agenda: meeting.agenda.as_ref().map(|agenda| Agenda {
            question: agenda.question.clone(),
            deadline: time::text(agenda.until_at),
            paused: agenda.ticks_left.is_some() && meeting.ended_at.is_none(),
            limit: match agenda.limit {
                meetings::Limit::None => None,
                meetings::Limit::Time => Some(Limit::Time),
                meetings::Limit::Turns => Some(Limit::Turns),
                meetings::Limit::Drafts => Some(Limit::Drafts),
            },
        }),
        waiting_for: turns.iter().filter_map(|turn| waiting(found, turn, machines)).collect(),
    }
}

fn waiting(found: &View, turn: &Turn, machines: &Machines) -> Option<Waiting> {
    let member = found.members.iter().find(|member| member.id == turn.member.id)?;
    let why = match machines.status_of(OwnStatus::Idle, member.home) {
        _ if people::is_person(&member.id) => Delay::NoAnswer,
        Status::Asleep => Delay::Asleep,
        Status::Offline => Delay::Offline,
        _ if found.blocked.contains(&member.id) => Delay::Approval,
        Status::Working | Status::Idle | Status::Listening => delay(turn, member.status?),
    };
    Some(Waiting {
        id: member.id.clone(),
        name: shown_name(&member.id, member.name.as_deref().unwrap_or_default()).to_owned(),
        owes: match turn.step {
            Step::Positions => Contribution::Position,
            Step::Drafting { .. } => Contribution::Draft,
            Step::Stances { .. } => Contribution::Stance,
        },
        why,
        failure: if why == Delay::Failed { turn.member.failure.clone() } else { None },
        retrying: why == Delay::Thinking && turn.member.paused.is_some(),
    })
}

/// Returns why an agent whose machine is online has not taken its turn.
fn delay(Turn { member, asked, .. }: &Turn, status: OwnStatus) -> Delay {
    let is_profile = member.id.caller_kind().is_profile();
    match status {
        OwnStatus::Working => Delay::Thinking,
        _ if member.answered >= Some(*asked) && member.failure.is_some() => Delay::Failed,
        _ if member.answered >= Some(*asked) => Delay::NoAnswer,
        _ if member.session.is_some() && !is_profile => Delay::Thinking,
        OwnStatus::Offline => Delay::Ended,
        _ if member.delivered_messages >= *asked => Delay::NoAnswer,
        OwnStatus::Listening => Delay::Thinking,
        OwnStatus::Idle => Delay::NextPrompt,
    }
}

fn member(row: &MemberView, machines: &Machines) -> MeetingMember {
    MeetingMember {
        id: row.id.clone(),
        name: row.name.clone(),
        title: row.title.clone(),
        mode: mode(row.mode),
        approver: approver(row.approver),
        status: row.status.map(|own| machines.status_of(own, row.home)),
        joined_at: time::text(row.joined_at),
        wakes: row.wakes,
        last_woken_at: row.last_woken_at.map(time::text),
    }
}

/// Returns the size of a meeting in a result.
pub(super) fn bytes(found: &View) -> usize {
    let shown = serde_json::to_vec(&meeting(found, &Machines::default()));
    shown.map_or(usize::MAX, |bytes| bytes.len())
}

/// Converts the approvals of a proposal.
pub(super) fn approvals(found: &meetings::Approvals, undecided: Option<String>) -> Approvals {
    let mut left = NOTES_BYTES_MAX;
    let objections = remarks(&found.objections, &mut left);
    let reservations = remarks(&found.reservations, &mut left);
    Approvals {
        required: found.required.clone(),
        endorsed: found.endorsed.clone(),
        waiting: found.waiting.clone(),
        objections,
        reservations,
        seat: found.seat.as_ref().map(|seat| SeatStance {
            id: seat.id.clone(),
            stance: seat.opinion.map(|opinion| match opinion {
                command::Opinion::Endorse => Opinion::Endorse,
                command::Opinion::Object => Opinion::Object,
                command::Opinion::Withdraw => Opinion::Withdraw,
            }),
            note: seat.note.clone(),
        }),
        undecided,
    }
}

/// Returns why the draft of an active meeting is not decided.
fn undecided(
    meeting: &meetings::Meeting,
    members: &[MemberView],
    draft: &meetings::Approvals,
) -> Option<String> {
    let name_of = |id: &str| {
        let member = members.iter().find(|member| member.id == id);
        member.and_then(|member| member.name.clone()).unwrap_or_else(|| id.to_owned())
    };
    (meeting.phase == Phase::Active)
        .then(|| reasons::undecided(draft, true, meeting.agenda.is_none(), name_of))
        .flatten()
}

/// Converts remarks. Each note is shown in full or not at all.
fn remarks(notes: &[StanceNote], left: &mut usize) -> Vec<Remark> {
    let shown = notes.iter().map(|StanceNote { id, note }| {
        let fits = left.checked_sub(note.len());
        *left = fits.unwrap_or(*left);
        let note = if fits.is_some() { note.as_str() } else { NOTE_LEFT_OUT };
        Remark { id: id.clone(), note: note.to_owned() }
    });
    shown.collect()
}

/// Converts the mode in which a member takes part.
pub(super) fn mode(mode: command::Mode) -> Mode {
    match mode {
        command::Mode::Active => Mode::Active,
        command::Mode::Async => Mode::Async,
    }
}

/// Converts whether drafts need a member's endorsement.
pub(super) fn approver(approver: command::Approver) -> Approver {
    match approver {
        command::Approver::Required => Approver::Required,
        command::Approver::Optional => Approver::Optional,
    }
}

#[cfg(test)]
mod tests {
    use nexus_domain::NodeId;
    use nexus_domain::command::Status;
    use nexus_domain::command::presence::NodeState;
    use nexus_domain::meetings::Draft;
    use serde_json::json;

    use super::*;

    fn members() -> Vec<MemberView> {
        let conversation = MemberView {
            id: "codex:a".into(),
            instance: false,
            name: Some("codex@app".into()),
            title: Some("work".into()),
            status: Some(Status::Idle),
            home: NodeId(8),
            mode: command::Mode::Active,
            approver: command::Approver::Required,
            joined_at: 1_500,
            wakes: 2,
            last_woken_at: Some(1_700),
        };
        let instance = MemberView {
            id: "mcp-1".into(),
            instance: true,
            name: None,
            title: None,
            status: None,
            mode: command::Mode::Async,
            approver: command::Approver::Optional,
            wakes: 0,
            last_woken_at: None,
            ..conversation
        };
        vec![conversation, instance]
    }

    fn found() -> View {
        let meeting = meetings::Meeting {
            id: "m".into(),
            topic: "t".into(),
            phase: Phase::Archived,
            initiator: "codex:a".into(),
            started: 3,
            started_at: 1_000,
            activated: 3,
            ended: 9,
            ended_at: Some(2_000),
            ended_by: Some("codex:a".into()),
            ending: Ending::Consensus { decision: 5 },
            summary: Some("done".into()),
            decisions: 1,
            wakes: 4,
            draft: Some(Draft {
                number: 2,
                author: "codex:a".into(),
                published: 7,
                approvers_version: 3,
                quiet_ticks: 0,
                timer: 0,
                reminded_at: None,
                delivered_stances: 0,
                delivered_missing: false,
                is_agreed: false,
            }),
            ended_tick: None,
            agenda: None,
            person_message: None,
            seat: None,
        };
        let notes = |note: &str| vec![StanceNote { id: "mcp-1".into(), note: note.into() }];
        let proposal = meetings::Approvals {
            has_invitee: false,
            stale: Vec::new(),
            message_id: 2,
            author: "codex:a".into(),
            approvers_version: 3,
            required: vec!["codex:a".into(), "codex:b".into()],
            endorsed: vec!["codex:a".into()],
            waiting: vec!["codex:b".into()],
            objections: notes("no"),
            reservations: notes("but"),
            seat: None,
        };
        View {
            turns: Vec::new(),
            blocked: Vec::new(),
            meeting,
            participants: vec!["codex:a".into()],
            members: members(),
            messages: 6,
            proposal: Some(proposal),
        }
    }

    #[test]
    fn meeting_converts_all_fields() {
        let machines = Machines::new([].into(), [(NodeId(8), NodeState::Asleep)].into());
        let expected = json!({
            "id": "m", "topic": "t", "status": "archived", "initiator": "codex:a",
            "startTime": "1970-01-01T00:00:01.000Z", "endTime": "1970-01-01T00:00:02.000Z",
            "participants": ["codex:a"],
            "members": [
                {
                    "id": "codex:a", "name": "codex@app", "title": "work", "mode": "active",
                    "approver": "required", "status": "asleep",
                    "joinedAt": "1970-01-01T00:00:01.500Z", "wakes": 2,
                    "lastWokenAt": "1970-01-01T00:00:01.700Z",
                },
                {
                    "id": "mcp-1", "name": null, "title": null, "mode": "async",
                    "approver": "optional", "status": null,
                    "joinedAt": "1970-01-01T00:00:01.500Z", "wakes": 0, "lastWokenAt": null,
                },
            ],
            "messageCount": 6, "decisionCount": 1, "wakes": 4, "summary": "done",
            "endReason": "consensus",
            "proposal": {
                "messageId": 2, "author": "codex:a", "approversVersion": 3,
                "required": ["codex:a", "codex:b"], "endorsed": ["codex:a"],
                "waiting": ["codex:b"], "objections": [{"id": "mcp-1", "note": "no"}],
                "reservations": [{"id": "mcp-1", "note": "but"}],
            },
        });
        assert_eq!(serde_json::to_value(meeting(&found(), &machines)).unwrap(), expected);
        let mut open = found();
        open.meeting.phase = Phase::Active;
        open.meeting.ended_at = None;
        open.meeting.ending = Ending::Open;
        open.meeting.summary = None;
        open.proposal = None;
        let open = serde_json::to_value(meeting(&open, &Machines::default())).unwrap();
        assert_eq!((&open["endReason"], &open["proposal"]), (&json!(null), &json!(null)));
        assert!(open.get("endTime").is_none() && open.get("summary").is_none(), "{open}");
        assert_eq!(open["members"][0]["status"], "idle");
    }

    #[test]
    fn notes_are_shown_whole_while_they_fit() {
        let mut found = found().proposal.unwrap();
        let notes = |id: &str, bytes| StanceNote { id: id.into(), note: "x".repeat(bytes) };
        found.objections = vec![notes("a", NOTES_BYTES_MAX - 10), notes("b", 11), notes("c", 4)];
        found.reservations = vec![notes("d", 7), notes("e", 6)];
        let shown = approvals(&found, None);
        let whole = |notes: &[Remark]| notes.iter().map(|it| it.note != NOTE_LEFT_OUT).collect();
        let objections: Vec<bool> = whole(&shown.objections);
        let reservations: Vec<bool> = whole(&shown.reservations);
        assert_eq!((objections, reservations), (vec![true, false, true], vec![false, true]));
        let all: Vec<&str> = shown.objections.iter().map(|it| it.id.as_str()).collect();
        assert_eq!(all, ["a", "b", "c"], "every objector is named");
    }
}
