//! Results of the tools for meetings.

use nexus_contract::chat::{Category, Identity, Message};
use nexus_contract::conversations::Status;
use nexus_contract::meetings::{
    Agenda, Approvals, Approver, ArchiveMeeting, Briefing, Contribution, Delay, Delivery,
    EndMeeting, EndReason, Invite, InviteOutput, JoinMeeting, JoinMeetingOutput, LeaveMeeting,
    LeaveMeetingOutput, Limit, ListMeetings, ListMeetingsOutput, Meeting, MeetingChangedOutput,
    MeetingMember, MeetingStatus, Mode, Opinion, Proposal, Remark, ReopenMeeting, SeatStance,
    Stance, StanceOutput, StartMeeting, StartMeetingOutput, Waiting,
};

use super::{Coverage, TIME};

fn waiting() -> Vec<Waiting> {
    let id = "profile:bot".into();
    let name = "bot".into();
    let failure = Some("no permission".into());
    vec![Waiting {
        id,
        name,
        owes: Contribution::Draft,
        why: Delay::Failed,
        failure,
        retrying: true,
    }]
}

fn briefing() -> Briefing {
    let message = Message {
        id: 1,
        from: "codex:1".into(),
        sender_name: Some("ada".into()),
        text: "REST".into(),
        category: Some(Category::Proposal),
        timestamp: TIME.into(),
        again: true,
    };
    let topic = "API".into();
    let question = Some("Which?".into());
    let next_step = "Wait.".into();
    Briefing {
        topic,
        question,
        members: vec!["bot".into()],
        recent: vec![message.clone()],
        draft: Some(message),
        next_step,
    }
}

fn approvals() -> Approvals {
    Approvals {
        required: vec!["a".into(), "b".into()],
        endorsed: vec!["a".into()],
        waiting: vec!["b".into()],
        objections: vec![Remark { id: "mcp-x".into(), note: "too soon".into() }],
        reservations: vec![Remark { id: "a".into(), note: "if it holds".into() }],
        seat: Some(SeatStance {
            id: "c".into(),
            stance: Some(Opinion::Endorse),
            note: Some("go".into()),
        }),
        undecided: Some("it waits for b".into()),
    }
}

/// Lists of meetings.
pub(super) fn lists(coverage: &mut Coverage) {
    let member = MeetingMember {
        id: "mcp-x".into(),
        name: None,
        title: None,
        mode: Mode::Async,
        approver: Approver::Optional,
        status: None,
        joined_at: TIME.into(),
        wakes: 0,
        last_woken_at: None,
    };
    let other = MeetingMember {
        id: "codex:1".into(),
        name: Some("codex@app".into()),
        title: Some(String::new()),
        mode: Mode::Active,
        approver: Approver::Required,
        status: Some(Status::Listening),
        last_woken_at: Some(TIME.into()),
        ..member.clone()
    };
    let meeting = Meeting {
        id: "m".into(),
        topic: "t".into(),
        status: MeetingStatus::Active,
        initiator: "codex:1".into(),
        start_time: TIME.into(),
        end_time: None,
        participants: vec![],
        members: vec![],
        message_count: 0,
        decision_count: 0,
        wakes: 0,
        summary: None,
        end_reason: None,
        seat: None,
        proposal: None,
        agenda: Some(Agenda {
            question: "Which?".into(),
            deadline: TIME.into(),
            paused: true,
            limit: Some(Limit::Time),
        }),
        waiting_for: waiting(),
    };
    let ended = Meeting {
        status: MeetingStatus::Archived,
        end_time: Some(TIME.into()),
        participants: vec!["codex:1".into()],
        members: vec![member, other],
        summary: Some("done".into()),
        end_reason: Some(EndReason::Consensus),
        seat: Some("codex:1".into()),
        proposal: Some(Proposal {
            message_id: 4,
            author: "codex:1".into(),
            approvers_version: 2,
            approvals: approvals(),
        }),
        ..meeting.clone()
    };
    coverage.fit::<ListMeetings>(vec![
        ListMeetingsOutput { count: 0, active_meeting_id: None, meetings: vec![], more: false },
        ListMeetingsOutput {
            count: 2,
            active_meeting_id: Some("m".into()),
            meetings: vec![meeting, ended],
            more: true,
        },
    ]);
}

/// Changes of meetings.
pub(super) fn changes(coverage: &mut Coverage) {
    coverage.fit::<StartMeeting>(vec![StartMeetingOutput {
        next_step: Some("Wait.".into()),
        ok: true,
        meeting_id: "m".into(),
        topic: "t".into(),
        status: MeetingStatus::Active,
    }]);
    let closed = MeetingChangedOutput {
        ok: true,
        meeting_id: "m".into(),
        status: MeetingStatus::Closed,
        summary: Some("done".into()),
    };
    coverage.fit::<EndMeeting>(vec![closed.clone()]);
    coverage.fit::<ArchiveMeeting>(vec![closed.clone()]);
    coverage.fit::<ReopenMeeting>(vec![
        MeetingChangedOutput { summary: None, ..closed.clone() },
        closed,
    ]);
    let joined = JoinMeetingOutput {
        meeting: Some(briefing()),
        ok: true,
        meeting_id: "m".into(),
        mode: Mode::Active,
        approver: Approver::Required,
        identity: Identity::Session,
        delivery: Delivery::NextHook,
        decision_id: None,
        uncounted: Some("set up hooks".into()),
    };
    coverage.fit::<JoinMeeting>(vec![
        JoinMeetingOutput { decision_id: Some(5), uncounted: None, ..joined.clone() },
        joined,
    ]);
    coverage.fit::<Invite>(vec![InviteOutput {
        ok: true,
        meeting_id: "m".into(),
        status: MeetingStatus::Active,
        waiting_for: waiting(),
    }]);
    coverage.fit::<LeaveMeeting>(vec![LeaveMeetingOutput { ok: true, meeting_id: "m".into() }]);
    let stance = StanceOutput {
        ok: true,
        meeting_id: "m".into(),
        message_id: 4,
        stance: Opinion::Withdraw,
        current_proposal_id: None,
        counted: false,
        uncounted: Some("set up hooks".into()),
        approvals: Approvals::default(),
        decided: false,
        decision_id: None,
    };
    let last = StanceOutput {
        stance: Opinion::Endorse,
        current_proposal_id: Some(4),
        counted: true,
        uncounted: None,
        approvals: approvals(),
        decided: true,
        decision_id: Some(9),
        ..stance.clone()
    };
    coverage.fit::<Stance>(vec![stance, last]);
}
