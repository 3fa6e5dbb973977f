//! Decoders for older nodes, which give the cause of a failure only in its text.
//!
//! Released versions do not change their wording, so matching on it is safe. Current nodes send a
//! typed cause, and their texts never get here.

use crate::transport::code;

/// The end of the answer to an unknown application call. Older nodes recognize that answer by these
/// words, so current nodes send them too.
pub(crate) const UNKNOWN_QUESTION: &str = "cannot answer that";
/// Part of the refusal of a node that is not a member. Older nodes recognize that refusal by these
/// words, so current nodes send them too.
pub(crate) const NOT_A_MEMBER: &str = "is not a member of this cluster";
/// The code with which older nodes refuse both a node that is not a member and a wrong key.
const NOT_ADMITTED: u32 = code::OWNER;

/// Returns whether an older node failed an application call because it does not know the call.
pub(crate) fn is_unknown_question(text: &str) -> bool {
    text.contains(UNKNOWN_QUESTION)
}

/// Returns whether an older node refused a connection because the caller is not a member.
pub(crate) fn is_not_a_member(code: u32, text: &str) -> bool {
    code == NOT_ADMITTED && text.contains(NOT_A_MEMBER)
}
