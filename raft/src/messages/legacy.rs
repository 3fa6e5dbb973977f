//! Decoders for older nodes, which give the cause of a failure only in its text.
//!
//! Released versions do not change their wording, so matching on it is safe. Current nodes send a
//! typed cause, and their texts never get here.

/// The end of the answer to an unknown application call. Older nodes recognize that answer by these
/// words, so current nodes send them too.
pub(crate) const UNKNOWN_QUESTION: &str = "cannot answer that";

/// Returns whether an older node failed an application call because it does not know the call.
pub(crate) fn is_unknown_question(text: &str) -> bool {
    text.contains(UNKNOWN_QUESTION)
}
