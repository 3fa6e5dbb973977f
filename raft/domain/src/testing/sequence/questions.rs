//! Commands in a generated log: questions, and tasks that wait for answers.

use alloc::string::String;

use nexus_ids::NodeId;

use super::Sequence;
use crate::conversation::{conversations, questions, rooms};
use crate::protocol::command::{Category, ChatCommand, Command, MailCommand, Room};
use crate::protocol::entry::{Actor, Proposal};
use crate::work::tasks;

impl Sequence {
    /// Sometimes asks, answers, or reports that an agent has not answered.
    pub(super) fn question_proposal(&mut self) -> Option<(NodeId, Proposal)> {
        if !self.random.chance(4) {
            return None;
        }
        let caller = self.some_caller().1;
        if let Some(question) = questions::asked_of(&self.state, &caller).ok()?.pop() {
            if self.random.chance(60) {
                return self.as_teammate(caller, send(question.asker, "200"));
            }
            let home = conversations::caller_row(&self.state, &caller).ok()??.home;
            let report = MailCommand::Unanswered {
                recipient: caller,
                asker: question.asker,
                message: question.message,
            };
            return Some(self.wrap(self.position_of(home)?, Actor::Node, Command::Mail(report)));
        }
        let working =
            tasks::on_workers(&self.state).filter_map(|task| task.ok()?.workflow?.owner).next();
        if let Some(agent) = working
            && self.random.chance(50)
        {
            return self.as_teammate(agent, send(caller, "Which fee?"));
        }
        let meeting = self.some_meeting();
        let members = rooms::members(&self.state, &meeting).ok()?;
        let name =
            crate::conversation::people::name_of(&self.state, self.random.one(&members)?).ok()?;
        let post = ChatCommand::Send {
            room: Room::Meeting(meeting),
            text: alloc::format!("@{name} why {}?", self.index),
            category: Category::Chat,
        };
        let sender = self.random.one(&members)?.clone();
        self.as_teammate(sender, Command::Chat(post))
    }
}

fn send(to: String, text: &str) -> Command {
    let text = text.into();
    let send = MailCommand::Send {
        to,
        text,
        expects_reply: true,
        wake: true,
        notify_when_idle: false,
        is_question: None,
    };
    Command::Mail(send)
}
