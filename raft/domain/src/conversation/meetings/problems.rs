//! Tells a meeting's people that a member blocks or delays the meeting.
//!
//! One entry notifies only a few people, so a timer continues. Its name, such as
//! `failure/7/MEETING`, identifies the problem.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::{Meeting, Phase, Turn, report, turns};
use crate::conversation::people::is_person;
use crate::conversation::{chat, conversations};
use crate::kernel::context::Context;
use crate::kernel::store::{Fault, Read};
use crate::protocol::command::Status;

/// A problem of a meeting. A number is the id of the message that announces it.
#[derive(Clone, Copy)]
pub(super) enum Problem {
    /// A member cannot answer.
    Failure(u64),
    /// A member waits for its model.
    Delay(u64),
    /// Agents that owe a turn have ended, and no node has resumed them.
    EndedAgents,
}

impl Problem {
    /// Parses the name of a timer into a problem and the id of its meeting.
    pub(super) fn parse(name: &str) -> Option<(Self, &str)> {
        let (kind, rest) = name.split_once('/')?;
        let (message, meeting) = rest.split_once('/')?;
        let problem = match kind {
            "failure" => Self::Failure(message.parse().ok()?),
            "delay" => Self::Delay(message.parse().ok()?),
            "ended" => Self::EndedAgents,
            _ => return None,
        };
        Some((problem, meeting))
    }

    fn timer_name(self, meeting: &str) -> String {
        match self {
            Self::Failure(message) => format!("failure/{message}/{meeting}"),
            Self::Delay(message) => format!("delay/{message}/{meeting}"),
            Self::EndedAgents => format!("ended/0/{meeting}"),
        }
    }

    /// Returns the words that follow the meeting's name, or `None` if there is nothing to report.
    fn describe(self, state: &dyn Read, meeting: &Meeting) -> Result<Option<String>, Fault> {
        let announced = |id: u64| {
            chat::message(state, &meeting.room(), id).map(|found| found.map(|it| it.text))
        };
        Ok(match self {
            Self::Failure(id) => announced(id)?
                .map(|text| format!("is blocked. {text} Invite it again to retry, or remove it.")),
            Self::Delay(id) => announced(id)?.map(|text| {
                format!("is delayed. {text} nexus retries until the meeting's time is up.")
            }),
            Self::EndedAgents => ended_agents(state, meeting)?.map(|names| {
                format!("is blocked by ended agents: {names}. Resume them, or remove them.")
            }),
        })
    }
}

/// Sends a problem of an active meeting to its next people. `told` is the number of people who
/// already have it.
pub(super) fn notify(
    context: &mut Context<'_>,
    meeting: &Meeting,
    problem: Problem,
    told: usize,
) -> Result<(), Fault> {
    if meeting.phase != Phase::Active {
        return Ok(());
    }
    let Some(text) = problem.describe(context.state, meeting)? else { return Ok(()) };
    report::notify(context, meeting, &text, "", told, problem.timer_name(&meeting.id))
}

/// Returns the names of the ended agents that owe a turn, if there are any.
fn ended_agents(state: &dyn Read, meeting: &Meeting) -> Result<Option<String>, Fault> {
    let mut ended = Vec::new();
    for Turn { member, .. } in turns(state, meeting)? {
        let row = conversations::caller_row(state, &member.id)?;
        let is_resumed = member.session.is_some() || member.answered.is_some();
        if !is_person(&member.id)
            && !is_resumed
            && row.is_some_and(|it| it.status == Status::Offline)
        {
            ended.push(member.id);
        }
    }
    if ended.is_empty() {
        return Ok(None);
    }
    report::names(state, &ended).map(Some)
}
