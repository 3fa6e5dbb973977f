//! Reminds an agent that is about to stop of its turns in meetings, and of the questions to it.
//!
//! Each is repeated once. If the agent then stops without answering a question, its asker is told.
//! The asker is also told if an error or an interrupt ends the turn, which allows no reminder.

use nexus_adapter::hook::NOTICE;
use nexus_domain::command::{MailCommand, Room};
use nexus_domain::meetings::{self, Phase};
use nexus_domain::questions::{self, Question};
use nexus_domain::{Command, Fault, Read, chat, mail, people, rooms};

use super::Delivery;
use super::quoted::{plain, verbatim_within};
use crate::messaging::mail::message_id;
use crate::messaging::meetings::guidance;

/// The bytes of a question that a reminder quotes.
const QUESTION_BYTES_MAX: usize = 400;

impl Delivery {
    /// Returns the text that continues a turn, if its agent has forgotten something.
    pub(super) fn reminder(&self, id: &str, is_task: bool) -> Option<String> {
        let awaited = self.cluster.read_local(|view| questions::asked_by(view, id)).ok()?;
        let mut lines = self.forgotten_turns(id, &awaited)?;
        // An agent that waits for an answer may need it before it can answer others. But if two
        // have asked each other, both would wait until the time limit.
        let owed = self.cluster.read_local(|view| questions::asked_of(view, id)).ok()?;
        let is_mutual = |own: &Question| {
            owed.iter().any(|other| other.room.is_none() && other.asker == own.recipient)
        };
        if awaited.iter().all(is_mutual) && !is_task {
            lines.extend(self.forgotten_questions(id, !lines.is_empty())?);
        }
        (!lines.is_empty()).then(|| format!("{NOTICE} {}", lines.join("\n")))
    }

    /// Returns the turns that an agent owes, except in meetings where it waits for an answer.
    fn forgotten_turns(&self, id: &str, awaited: &[Question]) -> Option<Vec<String>> {
        let mut owed = self.cluster.read_local(|view| meetings::owed_by(view, id)).ok()?;
        owed.retain(|(meeting, _)| {
            !awaited.iter().any(|question| question.is_in(&Room::Meeting(meeting.clone())))
        });

        let now = owed.iter().map(|(meeting, turn)| (meeting.clone(), turn.asked)).collect();
        let before = std::mem::replace(&mut self.lock().conversations.get_mut(id)?.owed, now);
        owed.retain(|(meeting, turn)| !before.contains(&(meeting.clone(), turn.asked)));
        Some(owed.iter().map(|(id, turn)| guidance::turn(id, &turn.step)).collect())
    }

    /// Returns the reminders of questions. If the turn ends instead, queues a report of those that
    /// the agent has ignored.
    fn forgotten_questions(&self, id: &str, continues: bool) -> Option<Vec<String>> {
        let now = self.clock.boot_millis();
        let (marks, _) = self.with_state(id, |state| state.delivered(now));
        let open = self.cluster.read_local(|view| reminders(view, id, marks.mail)).ok()?;

        // At the limit of automatic turns, the asker is told without a reminder.
        let may_remind = !self.is_at_limit(self.with_state(id, |state| state.turns()));
        let known = open.iter().map(|(question, _)| question.clone()).collect();
        let before = std::mem::replace(&mut self.lock().conversations.get_mut(id)?.reminded, known);
        let (ignored, new): (Vec<_>, Vec<_>) =
            open.into_iter().partition(|(question, _)| !may_remind || before.contains(question));

        if new.is_empty() && !continues {
            self.report_unanswered(ignored);
        }
        Some(new.into_iter().map(|(_, line)| line).collect())
    }

    /// Ends a turn that cannot be continued, and queues a report of the questions that it has left.
    pub(super) fn abort_turn(&self, id: &str) {
        let was_working = self.with_state(id, |state| state.is_working());
        self.with_state(id, |state| state.set_working(false));
        // The worker retries the agent of a task.
        if !was_working || self.is_started_for_task(id) {
            return;
        }

        // A question that a monitor is still delivering gets a turn of its own.
        let shown = self.with_state(id, |state| state.confirmed_mail());
        let open = self.cluster.read_local(|view| reminders(view, id, shown)).unwrap_or_default();
        self.report_unanswered(open);
    }

    /// Queues reports that tell the askers that a turn has ended without an answer.
    fn report_unanswered(&self, questions: Vec<(Question, String)>) {
        for (Question { recipient, asker, message, .. }, _reminder) in questions {
            self.report(Command::Mail(MailCommand::Unanswered { recipient, asker, message }));
        }
    }
}

/// Returns the open questions that have reached an agent, each with its reminder. `shown` is the
/// number of the last announced message.
fn reminders(state: &dyn Read, id: &str, shown: u64) -> Result<Vec<(Question, String)>, Fault> {
    let mut found = Vec::new();
    for question in questions::asked_of(state, id)? {
        let asked = match &question.room {
            None if mail::has_reached(state, question.message, shown)? => {
                let how = format!("the tool reply with messageId {}", message_id(question.message));
                mail::message(state, id, question.message)?.map(|message| (message.text, how))
            }
            // A mention arrives as a direct message.
            Some(room) if is_open(state, room)? && !mail::waiting(state, id, shown, 0)?.wake => {
                let how = format!("send_message with meetingId \"{}\"", rooms::id_of(room));
                let post = chat::after(state, room, question.message.saturating_sub(1), 1)?.pop();
                post.map(|post| (post.text, how))
            }
            Some(_) | None => None,
        };
        let Some((text, how)) = asked else { continue };
        let line = format!(
            "{} waits for an answer to {}. This agent's own output does not reach them; {how} \
             does.",
            plain(&people::address_of(state, &question.asker)?),
            verbatim_within(&text, QUESTION_BYTES_MAX),
        );
        found.push((question, line));
    }
    Ok(found)
}

fn is_open(state: &dyn Read, room: &Room) -> Result<bool, Fault> {
    let Room::Meeting(id) = room else { return Ok(true) };
    Ok(meetings::meeting(state, id)?.is_some_and(|meeting| meeting.phase == Phase::Active))
}
