//! Invitations and turns in a generated log.

use alloc::format;
use alloc::vec::Vec;

use nexus_ids::NodeId;

use super::Sequence;
use crate::conversation::meetings::{self, Step, Turn};
use crate::conversation::rooms;
use crate::protocol::command::Command;
use crate::protocol::command::meetings::{Invitees, MeetingCommand, Opinion, TurnAnswer};
use crate::protocol::entry::{Actor, Proposal};

impl Sequence {
    /// Makes a few proposals in a hundred.
    pub(super) fn moderation_proposal(&mut self) -> Option<(NodeId, Proposal)> {
        if !self.random.chance(4) {
            return None;
        }
        let meeting = self.some_meeting();
        if let Some(known) = meetings::meeting(&self.state, &meeting).ok()?
            && let Some(turn) = meetings::turns(&self.state, &known).ok()?.pop()
            && self.random.chance(70)
        {
            return self.turn_proposal(&meeting, turn);
        }
        let mut ids = Vec::from([self.some_caller().1, self.some_caller().1]);
        ids.extend(self.random.chance(20).then(|| "profile:bot0".into()));
        let folder = self.random.chance(40).then(|| "/shop".into());
        ids.extend(folder.iter().flat_map(|_| ["profile:claude".into(), "profile:codex".into()]));
        let invitees = Invitees { ids, may_start: true, folder };
        let command = if self.random.chance(40) {
            let topic = "API".into();
            let question = "Which?".into();
            let ticks = self.random.below(900_000);
            let in_seat = self.random.chance(10);
            MeetingCommand::Convene { topic, question, ticks, invitees, in_seat }
        } else {
            let members = rooms::members(&self.state, &meeting).ok()?;
            let removed = Vec::from_iter(self.random.one(&members).cloned());
            MeetingCommand::ChangeMembers { meeting, invitees, removed }
        };
        let person = format!("person:{}", self.random.below(3));
        self.as_teammate(person, Command::Meeting(command))
    }

    fn turn_proposal(&mut self, meeting: &str, turn: Turn) -> Option<(NodeId, Proposal)> {
        let answer = match turn.step {
            _ if self.random.chance(5) => TurnAnswer::Paused("overloaded".into()),
            _ if self.random.chance(30) => TurnAnswer::Message("@codex @claude why?".into()),
            _ if self.random.chance(10) => TurnAnswer::Failed("its agent failed".into()),
            Step::Positions => TurnAnswer::Message("position".into()),
            Step::Drafting { .. } => TurnAnswer::Draft("draft".into()),
            Step::Stances { draft } => {
                let opinion = *self.random.one(&[Opinion::Endorse, Opinion::Object])?;
                TurnAnswer::Stance { proposal: draft, opinion, note: "because".into() }
            }
        };
        let member = turn.member.id;
        let host = self.position_of(meetings::host_of(&self.state, meeting, &member).ok()??)?;
        let command =
            MeetingCommand::TakeTurn { meeting: meeting.into(), member, asked: turn.asked, answer };
        Some(self.wrap(host, Actor::Node, Command::Meeting(command)))
    }
}
