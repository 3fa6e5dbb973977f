//! A conversation's unannounced messages and notices. Loading them has no side effects.

use std::collections::BTreeMap;

use nexus_domain::chat::Message;
use nexus_domain::conversations::{caller_row, shown_address};
use nexus_domain::mail::{self, Envelope, Waiting};
use nexus_domain::meetings::{self, News as MeetingNews};
use nexus_domain::notices::{self, Fact, Pending};
use nexus_domain::{Fault, NodeId, people, questions};
use nexus_node_core::outbox::Outbox;
use nexus_node_core::presence::Marks;
use nexus_raft::View;

use super::posts;
use crate::messaging::local_mail::{self, LocalInbox};

/// The maximum number of entries of each kind in an announcement. The rest is only counted.
pub(super) const LISTED_MAX: usize = 5;

/// The news for one conversation.
#[derive(Debug, Default)]
pub(super) struct News {
    /// Its inbox.
    pub(super) mail: Waiting,
    /// The agents and people that wait for its answer.
    askers: Vec<String>,
    /// Notices about its sent messages, and about turn ends that it awaits.
    pub(super) notices: Pending,
    /// Updates from its meetings.
    pub(super) meetings: Vec<MeetingNews>,
    /// The new posts of the listed meetings, by their ids.
    pub(super) posts: BTreeMap<String, Vec<Message>>,
    /// The number of announced messages whose text the agent has not got.
    pub(super) unshown: u64,
    /// The names of the conversations that the notices and meeting updates are about.
    pub(super) names: BTreeMap<String, String>,
    /// Set if unread messages must be announced again, because the session has moved or returned
    /// since the last announcement. A move blocks prompts, so the model may not have seen it.
    pub(super) repeats_unread: bool,
    /// The time of the session's last move; 0 if it never moved.
    moved_at: u64,
    /// The number of the newest message from the outbox that `mail` includes.
    queued: u64,
}

impl News {
    /// Loads the news after the marks in `announced`, for a session that last moved at `moved_at`.
    pub(super) fn load(
        view: &View<'_>,
        outbox: &Outbox,
        node: NodeId,
        id: &str,
        announced: &Marks,
        moved_at: u64,
    ) -> Result<Self, Fault> {
        let mut mail = mail::waiting(view, id, announced.mail, LISTED_MAX)?;
        let inbox = LocalInbox::load(view, outbox, node, id)?;
        let queued = inbox.merge_news(view, &mut mail, announced.queued)?;
        mail.headings.truncate(LISTED_MAX);
        let unshown = if inbox.is_empty() {
            mail::unshown(view, id, announced.mail, LISTED_MAX)?
        } else {
            mail.announced
        };

        let mut notices = notices::pending(view, id, announced.notices, usize::MAX)?;
        notices.notices.retain(|notice| match &notice.fact {
            Fact::Unread { to, first, count } | Fact::Deleted { to, first, count } => {
                !local_mail::were_read(outbox, id, to, *first, *count)
            }
            Fact::Turn { .. } => true,
        });

        let mut meetings = meetings::news(view, id, &announced.meetings)?;
        meetings.sort_by_key(|news| news.turn.is_none());
        let mut posts = BTreeMap::new();
        for news in meetings.iter().take(LISTED_MAX) {
            posts.insert(news.meeting.id.clone(), posts::load(view, id, news)?);
        }

        let in_notices = notices.notices.iter().take(LISTED_MAX).map(|notice| match &notice.fact {
            Fact::Unread { to, .. } | Fact::Deleted { to, .. } => to,
            Fact::Turn { conversation, .. } => conversation,
        });
        let in_meetings = meetings.iter().take(LISTED_MAX).flat_map(|news| {
            let with_stance = news.stances.iter().map(|stance| &stance.id);
            with_stance.chain(&news.missing).chain(&news.meeting.ended_by).chain(&news.invited_by)
        });
        let mut names = BTreeMap::new();
        for about in in_notices.chain(in_meetings) {
            if let Some(row) = caller_row(view, about)? {
                names.insert(row.id.clone(), shown_address(view, &row)?);
            }
        }

        let repeats_unread = mail.announced > 0 && moved_at > announced.moved_at;
        let asked = if mail.fresh > 0 { questions::asked_of(view, id)? } else { Vec::new() };
        Ok(Self {
            mail,
            askers: asked.into_iter().map(|question| question.asker).collect(),
            notices,
            meetings,
            posts,
            unshown,
            names,
            repeats_unread,
            moved_at,
            queued,
        })
    }

    /// Returns whether an announcement should say how to answer a message. If it always did, agents
    /// would thank each other forever. A queued message (id 0) has not opened its question yet.
    pub(super) fn invites_reply(&self, message: &Envelope) -> bool {
        let is_awaited = self.askers.contains(&message.from);
        let is_special = message.id == 0 || message.broadcast.is_some();
        message.expects_reply && (is_awaited || is_special || people::is_person(&message.from))
    }

    /// Keeps only the updates from meetings.
    pub(super) fn of_meetings(self) -> Self {
        Self { meetings: self.meetings, posts: self.posts, names: self.names, ..Self::default() }
    }

    /// Returns whether there is nothing new.
    pub(super) fn is_empty(&self) -> bool {
        !self.repeats_unread
            && self.mail.fresh == 0
            && self.notices.notices.is_empty()
            && self.meetings.is_empty()
    }

    /// Returns whether the news may wake the conversation or continue its turn. At the automatic
    /// turn limit, only meetings may.
    pub(super) fn wakes(&self, is_limited: bool) -> bool {
        (!is_limited && self.counts()) || self.meetings.iter().any(|news| news.wakes)
    }

    /// Returns whether a notice or a meeting may wake the conversation.
    pub(super) fn wakes_without_mail(&self) -> bool {
        self.notices.notices.iter().any(|notice| notice.wake) || self.wakes(true)
    }

    /// Returns whether a turn that this news starts counts towards the automatic turn limit.
    pub(super) fn counts(&self) -> bool {
        let wakes = |notice: &notices::Notice| notice.wake;
        self.repeats_unread
            || (self.mail.fresh > 0 && self.mail.wake)
            || self.notices.notices.iter().any(wakes)
    }

    /// Returns the marks to record after the announcement. `woke` is set if it started or continued
    /// a turn.
    pub(super) fn marks(&self, woke: bool) -> Marks {
        let announced = |news: &MeetingNews| {
            let mut announced = news.told.clone();
            announced.woke = woke && news.wakes;
            announced
        };
        Marks {
            mail: self.mail.last,
            queued: self.queued,
            notices: self.notices.last,
            meetings: self.meetings.iter().map(announced).collect(),
            moved_at: self.moved_at,
        }
    }
}
