//! The details of events, worded for people.
//!
//! An event stores its details in a terse form that never changes. They are worded when they are
//! read, so that their wording can change without a state version. This
//! module is the only code that takes those forms apart for display.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::cluster::events::{EventRow, list};
use crate::conversation::people;
use crate::kernel::store::{Fault, Read};

/// Returns the same events as [`list`], with their details worded for people.
///
/// # Errors
/// A fault if the state cannot be read, or an index refers to a missing row.
pub fn list_for_display(
    state: &dyn Read,
    action: Option<&str>,
    limit: usize,
) -> Result<Vec<EventRow>, Fault> {
    list(state, action, limit)?.into_iter().map(|event| for_display(state, event)).collect()
}

/// Returns an event with its details worded for people.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn for_display(state: &dyn Read, mut event: EventRow) -> Result<EventRow, Fault> {
    if let Some(detail) = event.detail.take() {
        event.detail = describe(state, &event.action, detail)?;
    }
    Ok(event)
}

/// Returns the description of an event's details; `None` if they say nothing to people.
fn describe(state: &dyn Read, action: &str, detail: String) -> Result<Option<String>, Fault> {
    let reworded = match action {
        "node.remove" | "node.expire" => return Ok(None),
        "run.begin" => run_start(state, &detail)?,
        _ => reword(action, &detail),
    };
    Ok(Some(reworded.unwrap_or(detail)))
}

/// Returns `None` if the stored form is readable as it is.
fn reword(action: &str, detail: &str) -> Option<String> {
    let count = |unit: &str| detail.split_once(", ")?.1.strip_suffix(unit);
    Some(match action {
        "cluster.upgrade" => {
            format!("data format from version {}", detail.strip_prefix("state version ")?)
        }
        "cluster.authority" => format!("certificate authority {detail}"),
        "cluster.quota" => format!(
            "storage limit for project files from {} bytes",
            detail.strip_suffix(" bytes of assets")?
        ),
        "node.join" => format!("with {}", detail.split_once(", ")?.1),
        "node.promote" | "node.demote" => match count(" voters")? {
            "1" => "1 machine counts towards the majority".into(),
            voters => format!("{voters} machines count towards the majority"),
        },
        "node.signer" => match count(" signers")? {
            "1" => "1 machine can admit new machines".into(),
            signers => format!("{signers} machines can admit new machines"),
        },
        "conversation.move" => format!("from {detail}"),
        "approval.expire" => {
            format!("{} no longer needs an answer", detail.strip_suffix(" does not ask any more")?)
        }
        "board.offer" => match detail.strip_prefix("at most ")?.strip_suffix(" at a time")? {
            "0" => "no longer starts agents".into(),
            "1" => "starts 1 agent at a time".into(),
            most => format!("starts up to {most} agents at a time"),
        },
        "board.limit" if detail == "none" => "no daily token limit".into(),
        _ => return None,
    })
}

/// Rewords "AGENT, for ID, in SESSION".
fn run_start(state: &dyn Read, detail: &str) -> Result<Option<String>, Fault> {
    let Some((agent, rest)) = detail.split_once(", for ") else { return Ok(None) };
    let Some((by, session)) = rest.split_once(", in ") else { return Ok(None) };
    let by = people::name_of(state, by)?;
    let noun = if session == "a new session" { "" } else { "session " };
    Ok(Some(format!("{agent}, started by {by} in {noun}{session}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_details_are_reworded() {
        for (action, stored, shown) in [
            ("cluster.upgrade", "state version 5 to 6", "data format from version 5 to 6"),
            ("node.promote", "node 1, 1 voters", "1 machine counts towards the majority"),
            ("node.signer", "node 7, 3 signers", "3 machines can admit new machines"),
            ("node.join", "node 7, invite abc", "with invite abc"),
            ("board.offer", "at most 0 at a time", "no longer starts agents"),
        ] {
            assert_eq!(reword(action, stored).as_deref(), Some(shown));
        }
        assert_eq!(reword("meeting.start", "state version 5 to 6"), None);
    }
}
