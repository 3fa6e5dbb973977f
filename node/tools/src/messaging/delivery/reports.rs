//! Writes to the log what hooks have observed about messages. Hooks never wait for the log, so
//! their reports are queued.
//!
//! A lost report does little harm: a question has a time limit, a message stays unread, and loop
//! protection ends after ten minutes.

use nexus_domain::command::{ConversationCommand, MailCommand};
use nexus_domain::{Actor, Command, conversations, limits, mail};
use nexus_raft::Request;

use super::Delivery;

/// The number of reports that may wait for the log.
const REPORTS_MAX: usize = 256;

impl Delivery {
    /// Queues a report.
    pub(super) fn report(&self, command: Command) {
        let mut inner = self.lock();
        let is_new = !inner.reports.contains(&command);
        if is_new && inner.reports.len() < REPORTS_MAX {
            inner.reports.push(command);
            self.report_queued.notify_one();
        }
    }

    /// Writes the queued reports. Never returns.
    pub(super) async fn write_reports(&self) {
        loop {
            self.report_queued.notified().await;
            let reports = std::mem::take(&mut self.lock().reports);
            for command in reports {
                let request = Request { actor: Actor::Node, id: None, command };
                if let Err(error) = self.cluster.propose(request).await {
                    tracing::debug!(%error, "a report about messages is not written");
                }
            }
        }
    }

    /// Restarts the count of loop protection for an agent that a person has prompted.
    pub(super) fn report_prompt(&self, id: &str) {
        if self.cluster.read_local(|view| mail::is_in_streak(view, id)).unwrap_or(false) {
            self.report(Command::Mail(MailCommand::Prompted { agent: id.to_owned() }));
        }
    }

    /// Marks messages as read that announcements have quoted whole, when the turn that saw them
    /// ends. Until then `read` returns them, because models often call it after an announcement.
    pub(super) fn report_quoted(&self, id: &str) {
        let quoted = self.with_state(id, |state| state.take_quoted());
        let unread = |view: &nexus_raft::View<'_>| Ok(mail::next(view, id, 1, None)?.again.after);
        let Ok(read_upto) = self.cluster.read_local(unread) else { return };

        let unread = quoted.into_iter().filter(|(number, _)| *number > read_upto);
        let messages: Vec<u64> = unread.map(|(_, id)| id).take(limits::MAIL_SHOWN_MAX).collect();
        if !messages.is_empty() {
            self.report(Command::Mail(MailCommand::MarkShown { reader: id.to_owned(), messages }));
        }
    }

    /// Tells the log whether `maxAutoTurns` replaces loop protection on this machine.
    pub(super) fn report_turn_limit(&self) {
        let is_set = self.turns_max.is_some();
        let node = self.cluster.node();
        let logged = self.cluster.read_local(|view| conversations::has_turn_limit(view, node));
        if logged.is_ok_and(|logged| logged != is_set) {
            self.report(Command::Conversation(ConversationCommand::SetTurnLimit { is_set }));
        }
    }
}
