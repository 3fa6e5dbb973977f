//! Announcement marks that are not in the log yet.

use std::collections::BTreeMap;

use nexus_domain::command::meetings::DeliveredNews;
use nexus_domain::limits;

/// The maximum number of conversations with pending meeting marks. If marks are dropped, the
/// announcement is repeated.
const PENDING_MAX: usize = 4_096;

/// The positions up to which messages, notices and meetings were announced to a conversation.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Marks {
    /// The number of the newest announced message in its inbox.
    pub mail: u64,
    /// The number of the newest announced message in the outbox. It is not written to the log.
    pub queued: u64,
    /// The number of the newest notice that was shown.
    pub notices: u64,
    /// The marks for each meeting.
    pub meetings: Vec<DeliveredNews>,
    /// The time of the session's last move before the announcement. It is not written to the log.
    pub moved_at: u64,
}

impl Marks {
    /// Advances the marks to those in `later`.
    pub fn advance(&mut self, later: &Self) {
        self.mail = self.mail.max(later.mail);
        self.queued = self.queued.max(later.queued);
        self.notices = self.notices.max(later.notices);
        self.moved_at = self.moved_at.max(later.moved_at);
        for told in &later.meetings {
            match self.meetings.iter_mut().find(|known| known.meeting == told.meeting) {
                Some(known) => {
                    known.messages = known.messages.max(told.messages);
                    known.stances = known.stances.max(told.stances);
                    known.reminder = known.reminder.max(told.reminder);
                    known.ended = known.ended.max(told.ended);
                    known.woke |= told.woke;
                }
                None => self.meetings.push(told.clone()),
            }
        }
    }
}

/// The unwritten meeting marks, by conversation.
#[derive(Debug, Default)]
pub(super) struct MeetingMarksQueue(BTreeMap<String, Vec<DeliveredNews>>);

impl MeetingMarksQueue {
    /// Adds a conversation's meeting marks.
    pub(super) fn add(&mut self, id: &str, told: Vec<DeliveredNews>) {
        if told.is_empty() || (self.0.len() >= PENDING_MAX && !self.0.contains_key(id)) {
            return;
        }
        let waiting = self.0.entry(id.to_owned()).or_default();
        let mut marks = Marks { meetings: std::mem::take(waiting), ..Marks::default() };
        marks.advance(&Marks { meetings: told, ..Marks::default() });
        *waiting = marks.meetings;
    }

    /// Removes and returns as many marks as fit into one log entry.
    pub(super) fn take(&mut self) -> Vec<DeliveredNews> {
        let mut taken = Vec::new();
        while let Some(first) = self.0.first_entry() {
            if taken.len().saturating_add(first.get().len()) > limits::DELIVERED_NEWS_MAX
                && !taken.is_empty()
            {
                break;
            }
            taken.extend(first.remove());
        }
        taken.truncate(limits::DELIVERED_NEWS_MAX);
        taken
    }

    /// Requeues marks that could not be written.
    pub(super) fn requeue(&mut self, told: Vec<DeliveredNews>) {
        for told in told {
            self.add(&told.conversation.clone(), vec![told]);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn told(conversation: &str, meeting: &str, messages: u64) -> DeliveredNews {
        DeliveredNews {
            meeting: meeting.into(),
            conversation: conversation.into(),
            messages,
            stances: 0,
            reminder: 0,
            ended: 0,
            woke: false,
        }
    }

    #[test]
    fn later_marks_replace_earlier_ones_and_entries_are_bounded() {
        let mut queue = MeetingMarksQueue::default();
        queue.add("a", vec![told("a", "m", 3)]);
        queue.requeue(vec![told("a", "m", 2), told("a", "n", 1)]);
        assert_eq!(queue.take(), [told("a", "m", 3), told("a", "n", 1)]);
        for number in 0..limits::DELIVERED_NEWS_MAX {
            let id = format!("{number:04}");
            queue.add(&id, vec![told(&id, "m", 1), told(&id, "n", 1)]);
        }
        let sizes: Vec<usize> = std::iter::repeat_with(|| queue.take().len()).take(3).collect();
        assert_eq!(sizes, [limits::DELIVERED_NEWS_MAX, limits::DELIVERED_NEWS_MAX, 0]);
    }
}
