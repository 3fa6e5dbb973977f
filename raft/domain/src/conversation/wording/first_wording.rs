//! The wording of state versions 1 to 8. Older nodes write the same bytes, so it never changes.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::{ApproverChange, Named, Refusal, RoomText, VoteText, counts, deadline};
use crate::conversation::decisions::Decision;
use crate::kernel::wording::Legacy;

impl Legacy for RoomText<'_> {
    fn legacy(&self) -> Option<String> {
        Some(match *self {
            Self::Mention { by, room, quote, is_for_person: true } => {
                format!("{by} in {room}: {quote}")
            }
            Self::Mention { by, room, quote, is_for_person: false } => format!(
                "{by} in {room}: {quote}\n\nsend_message with meetingId {room} answers there."
            ),
            Self::Seat(_) | Self::Answer { .. } => return None,
            Self::Objection { by, proposal, note } => {
                format!("{} objects to #{proposal}: {note}", name_and_id(by))
            }
            Self::ApproversChanged { by, change, draft, revision, required, more } => {
                let change = match change {
                    ApproverChange::Required => "is required now",
                    ApproverChange::Optional => "is optional now",
                    ApproverChange::Left => "left",
                };
                let names: Vec<_> = required.iter().map(name_and_id).collect();
                let names = if names.is_empty() { "nobody".into() } else { names.join(", ") };
                let more = if more > 0 { format!(" and {more} more") } else { String::new() };
                format!(
                    "{} {change}. Approvers of draft #{draft}, version {revision}: {names}{more}.",
                    name_and_id(by)
                )
            }
        })
    }
}

fn name_and_id(named: &Named) -> String {
    let Named { id, name } = named;
    if name.is_empty() { id.clone() } else { format!("{name} ({id})") }
}

impl Legacy for VoteText<'_> {
    fn legacy(&self) -> Option<String> {
        Some(match *self {
            Self::Opened { vote, is_for_agent } => {
                let Decision { id, round, motion, .. } = vote;
                let options = motion.options.join(" | ");
                let mut text = format!("Decision {id}: {}\nOptions: {options}", motion.question);
                if !motion.criterion.is_empty() {
                    text.push_str(&format!("\nChoose by: {}", motion.criterion));
                }
                if let Some(reopening) = vote.reopenings.last() {
                    text.push_str(&format!(
                        "\nIt was {}. New evidence: {}",
                        reopening.was, reopening.evidence
                    ));
                }
                if is_for_agent {
                    text.push_str(&format!(
                        "\n\nThe tool decide takes action vote, with id {id}, round {round} and \
                         option, until {}.",
                        deadline(vote)
                    ));
                }
                text
            }
            Self::Escalated { vote } => format!(
                "Decision {} needs a person: {}\nVotes: {}\nDefault: {}\nIt holds unless somebody \
                 decides by {}.",
                vote.id,
                vote.motion.question,
                counts(vote),
                vote.motion.default,
                deadline(vote),
            ),
            Self::Decided { vote, option, name, .. } => {
                format!(
                    "Decision {} is made by {name}: {option}\n{}",
                    vote.id, vote.motion.question
                )
            }
        })
    }
}

impl Legacy for Refusal<'_> {
    fn legacy(&self) -> Option<String> {
        Some(match self {
            Self::Vote { id, why } => format!("decision {id}: {why}"),
            Self::NoInbox => {
                "caller: an instance has no direct messages; they need a conversation \
                              with hooks"
                    .into()
            }
        })
    }
}
