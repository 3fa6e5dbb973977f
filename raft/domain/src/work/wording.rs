//! The texts that the state machine stores or sends: notifications, posts and history entries.
//!
//! A command describes a text as a value, and [`render`] words it. The texts are replicated, so
//! changing one needs a new state version. `compat` has the wording of the versions before 9.
//!
//! To add a text, add a variant and its wording to its family's file. In `compat`, add the variant
//! to the arm that returns `None`.

mod changes;
pub(crate) mod plans;
mod repos;
pub(crate) mod rooms;
mod tasks;

use alloc::string::String;

use crate::protocol::compat::{Legacy, Rule};

pub(crate) use crate::work::wording::changes::ChangeText;
pub(crate) use crate::work::wording::repos::{Absence, RepoText, absent_machine, assigned_machine};
pub(crate) use crate::work::wording::rooms::{
    ApproverChange, Named, Refusal, RoomText, SeatNews, VoteText,
};
pub(crate) use crate::work::wording::tasks::{
    Approval, Brief, Reason, TaskNews, TaskNotification, comment_list,
};

/// A text that the state machine stores or sends.
pub(crate) trait Text: Legacy {
    /// Returns the wording of the newest state version.
    fn current(&self) -> String;
}

/// Words a text for a state version.
pub(crate) fn render(version: u32, text: &impl Text) -> String {
    let legacy = if !Rule::TextsAreReworded.holds_at(version) { text.legacy() } else { None };
    legacy.unwrap_or_else(|| text.current())
}
