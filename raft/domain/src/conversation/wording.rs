//! The texts of rooms, meetings and votes.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::conversation::decisions::{BY_DEFAULT, BY_NOBODY, BY_VOTERS, Decision};
use crate::kernel::wording::Text;
use crate::protocol::calendar;

/// An agent or person.
pub(crate) struct Named {
    pub(crate) id: String,
    /// The name; empty if there is none.
    pub(crate) name: String,
}

impl Named {
    fn label(&self) -> &str {
        if self.name.is_empty() { &self.id } else { &self.name }
    }
}

/// A change to a draft's required approvers.
#[derive(Clone, Copy)]
pub(crate) enum ApproverChange {
    Required,
    Optional,
    Left,
}

/// A post in a meeting, or a notification about a post.
pub(crate) enum RoomText<'a> {
    Mention {
        by: &'a str,
        room: &'a str,
        quote: &'a str,
        is_for_person: bool,
    },
    Answer {
        by: &'a str,
        room: &'a str,
        quote: &'a str,
    },
    Objection {
        by: &'a Named,
        proposal: u64,
        note: &'a str,
    },
    ApproversChanged {
        by: &'a Named,
        change: ApproverChange,
        draft: u64,
        /// The first approvers.
        required: &'a [Named],
        /// The number of further approvers.
        more: usize,
    },
    Seat(SeatNews<'a>),
}

/// A post about the user's seat.
#[derive(Clone, Copy)]
pub(crate) enum SeatNews<'a> {
    Taken { by: &'a Named },
    Released { by: &'a Named },
    Adopted { by: &'a Named, draft: u64, note: &'a str },
    Rejected { by: &'a Named, draft: u64, note: &'a str },
    Consensus { draft: u64, is_agreed: bool },
}

impl SeatNews<'_> {
    fn text(self) -> String {
        let verdict = |by: &Named, verb: &str, draft: u64, note: &str| {
            let end = if note.is_empty() { "." } else { ": " };
            format!("{} (user's seat) {verb} draft #{draft}{end}{note}", by.label())
        };
        match self {
            Self::Taken { by } => {
                format!("{} took the user's seat, and decides on drafts.", by.label())
            }
            Self::Released { by } => {
                format!("{} left the user's seat. Drafts are decided by consensus.", by.label())
            }
            Self::Adopted { by, draft, note } => verdict(by, "adopted", draft, note),
            Self::Rejected { by, draft, note } => verdict(by, "rejected", draft, note),
            Self::Consensus { draft, is_agreed: true } => {
                format!("All required approvers endorse draft #{draft}. The user's seat decides.")
            }
            Self::Consensus { draft, is_agreed: false } => {
                format!("Draft #{draft} has lost its consensus.")
            }
        }
    }
}

impl Text for RoomText<'_> {
    fn render(&self) -> String {
        match *self {
            Self::Mention { by, room, quote, is_for_person } => {
                let mut text = format!("{by} mentioned you in {room}: {quote}");
                if !is_for_person {
                    text.push_str(&format!(
                        "\n\nTo reply, call send_message with meetingId {room}."
                    ));
                }
                text
            }
            Self::Answer { by, room, quote } => format!("{by} answered you in {room}: {quote}"),
            Self::Seat(news) => news.text(),
            Self::Objection { by, proposal, note } => {
                format!("{} objects to #{proposal}: {note}", by.label())
            }
            Self::ApproversChanged { by, change, draft, required, more, .. } => {
                let change = match change {
                    ApproverChange::Required => "is now a required approver",
                    ApproverChange::Optional => "is now an optional approver",
                    ApproverChange::Left => "left",
                };
                let names: Vec<_> = required.iter().map(Named::label).collect();
                let names = if names.is_empty() { "none".into() } else { names.join(", ") };
                let more = if more > 0 { format!(" and {more} more") } else { String::new() };
                let by = by.label();
                format!("{by} {change}. Required approvers of draft #{draft}: {names}{more}.")
            }
        }
    }
}

/// A post or notification about a vote.
pub(crate) enum VoteText<'a> {
    /// A round has begun. An agent is also told how to vote.
    Opened { vote: &'a Decision, is_for_agent: bool },
    /// The voters' time is up, and people are asked.
    Escalated { vote: &'a Decision },
    /// The vote has a result. `by` is as in the stored phase, and `name` is a person's name.
    Decided { vote: &'a Decision, option: &'a str, by: &'a str, name: &'a str },
}

impl Text for VoteText<'_> {
    fn render(&self) -> String {
        match *self {
            Self::Opened { vote, is_for_agent } => {
                let Decision { id, round, motion, .. } = vote;
                let options = motion.options.join(" | ");
                let mut text =
                    format!("Vote {id} is open: {}\nOptions: {options}", motion.question);
                if !motion.criterion.is_empty() {
                    text.push_str(&format!("\nCriterion: {}", motion.criterion));
                }
                if let Some(reopening) = vote.reopenings.last() {
                    text.push_str(&format!(
                        "\nPrevious result: {}\nNew evidence: {}",
                        reopening.was, reopening.evidence
                    ));
                }
                if is_for_agent {
                    text.push_str(&format!(
                        "\n\nTo vote, call decide with action vote, id {id}, round {round} and \
                         your option, before {}.",
                        deadline(vote)
                    ));
                }
                text
            }
            Self::Escalated { vote } if vote.motion.default.is_empty() => format!(
                "Vote {} needs a person to settle it: {}\nVotes so far: {}\nIt ends undecided if \
                 there is no result by {}.",
                vote.id,
                vote.motion.question,
                counts(vote),
                deadline(vote),
            ),
            Self::Escalated { vote } => format!(
                "Vote {} needs a person to settle it: {}\nVotes so far: {}\nThe default ({}) \
                 applies if there is no result by {}.",
                vote.id,
                vote.motion.question,
                counts(vote),
                vote.motion.default,
                deadline(vote),
            ),
            Self::Decided { vote, by: BY_NOBODY, .. } => {
                format!("Vote {} has ended undecided.\nQuestion: {}", vote.id, vote.motion.question)
            }
            Self::Decided { vote, option, by, name } => {
                let how = match by {
                    BY_VOTERS => "has a result".into(),
                    BY_DEFAULT => "timed out, so its default applies".into(),
                    _ => format!("was settled by {name}"),
                };
                format!("Vote {} {how}: {option}\nQuestion: {}", vote.id, vote.motion.question)
            }
        }
    }
}

/// Returns the end of a vote's current phase.
fn deadline(vote: &Decision) -> String {
    calendar::text(vote.at.saturating_add(vote.motion.ticks))
}

/// Returns each option with its number of votes.
fn counts(vote: &Decision) -> String {
    let counted = |option: &String| format!("{option} ({})", vote.votes_for(option));
    vote.motion.options.iter().map(counted).collect::<Vec<_>>().join(" | ")
}

/// The text of a refusal that several commands give.
pub(crate) enum Refusal<'a> {
    /// The state of a vote does not allow the command.
    Vote { id: u64, why: &'a str },
    /// The caller has no inbox.
    NoInbox,
}

impl Text for Refusal<'_> {
    fn render(&self) -> String {
        match self {
            Self::Vote { id, why } => format!("vote {id}: {why}"),
            Self::NoInbox => "caller: has no session, so it has no direct messages; that needs an \
                              agent with nexus hooks installed"
                .into(),
        }
    }
}
