//! The texts that the state machine stores or sends: notifications, posts and history entries.
//!
//! A command describes a text as a value, and [`Text::render`] words it. The texts are replicated,
//! so changing one changes the rules.
//!
//! To add a text, add a variant and its wording in `conversation/wording.rs` or `work/wording/`.

use alloc::string::String;

/// A text that the state machine stores or sends.
pub(crate) trait Text {
    /// Returns its wording.
    fn render(&self) -> String;
}
