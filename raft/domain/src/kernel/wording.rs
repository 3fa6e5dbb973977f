//! The texts that the state machine stores or sends: notifications, posts and history entries.
//!
//! A command describes a text as a value, and [`render`] words it. The texts are replicated, so
//! changing one needs a new state version.
//!
//! To add a text, add a variant and its wording in `conversation/wording.rs` or `work/wording/`. If
//! its type is in that floor's `first_wording.rs`, which has the wording of the versions before 9,
//! add the variant to the arm that returns `None` there.

use alloc::string::String;

use crate::protocol::compat::Rule;

/// A text that the state machine stores or sends.
pub(crate) trait Text: Legacy {
    /// Returns the wording of the newest state version.
    fn current(&self) -> String;
}

/// A text that may be older than state version 9.
pub(crate) trait Legacy {
    /// Returns the old wording; `None` for a text that was added later.
    fn legacy(&self) -> Option<String>;
}

/// Words a text for a state version.
pub(crate) fn render(version: u32, text: &impl Text) -> String {
    let legacy = if !Rule::TextsAreReworded.holds_at(version) { text.legacy() } else { None };
    legacy.unwrap_or_else(|| text.current())
}
