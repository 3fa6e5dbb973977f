//! What a conversation has not been told yet: worked out from the state, so that asking twice does
//! no harm.

use std::collections::BTreeMap;

use nexus_domain::Fault;
use nexus_domain::conversations::caller_row;
use nexus_domain::mail::{self, Waiting};
use nexus_domain::meetings::{self, News as MeetingNews};
use nexus_domain::notices::{self, Fact, Pending};
use nexus_node_core::presence::Marks;
use nexus_raft::View;

/// How many entries of each kind a text lists (n2n-nexus §5.2). What is beyond them is counted.
pub(super) const LISTED_MAX: usize = 5;

/// What is new for a conversation.
#[derive(Debug, Default)]
pub(super) struct News {
    /// Its inbox.
    pub(super) mail: Waiting,
    /// Facts about its own messages, and about turns for whose end it waits.
    pub(super) notices: Pending,
    /// What its meetings have to say.
    pub(super) meetings: Vec<MeetingNews>,
    /// The names of the conversations that the notices are about.
    pub(super) names: BTreeMap<String, String>,
}

impl News {
    /// Loads what goes beyond `told`.
    pub(super) fn load(view: &View<'_>, id: &str, told: &Marks) -> Result<Self, Fault> {
        let mail = mail::waiting(view, id, told.mail, LISTED_MAX)?;
        let notices = notices::pending(view, id, told.notices, usize::MAX)?;
        let meetings = meetings::news(view, id, &told.meetings)?;
        let mut names = BTreeMap::new();
        for notice in notices.notices.iter().take(LISTED_MAX) {
            let about = match &notice.fact {
                Fact::Unread { to, .. } | Fact::Deleted { to, .. } => to,
                Fact::Turn { conversation, .. } => conversation,
            };
            if let Some(row) = caller_row(view, about)? {
                names.insert(row.id, row.name);
            }
        }
        Ok(Self { mail, notices, meetings, names })
    }

    /// Returns only what meetings have to say.
    pub(super) fn of_meetings(self) -> Self {
        Self { meetings: self.meetings, ..Self::default() }
    }

    /// Returns whether there is nothing new.
    pub(super) fn is_empty(&self) -> bool {
        self.mail.fresh == 0 && self.notices.notices.is_empty() && self.meetings.is_empty()
    }

    /// Returns whether any of it may wake the conversation or hold its turn. Mail and notices may
    /// not once nexus has begun as many turns as the user allows (n2n-nexus §5.5).
    pub(super) fn wakes(&self, is_limited: bool) -> bool {
        (!is_limited && self.counts()) || self.meetings.iter().any(|news| news.wakes)
    }

    /// Returns whether a turn for this counts towards the user's limit.
    pub(super) fn counts(&self) -> bool {
        let wakes = |notice: &notices::Notice| notice.wake;
        (self.mail.fresh > 0 && self.mail.wake) || self.notices.notices.iter().any(wakes)
    }

    /// Returns what to remember once the conversation was told all this. `woke` says whether it was
    /// woken or held for it.
    pub(super) fn marks(&self, woke: bool) -> Marks {
        let told = |news: &MeetingNews| {
            let mut told = news.told.clone();
            told.woke = woke && news.wakes;
            told
        };
        Marks {
            mail: self.mail.last,
            notices: self.notices.last,
            meetings: self.meetings.iter().map(told).collect(),
        }
    }
}
