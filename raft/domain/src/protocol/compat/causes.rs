//! The causes of problems from before state version 18, which stored only their texts.

use crate::protocol::problem::Cause;

/// Recognizes a text that was stored without its cause, before state version 18. These words
/// are in existing data, so they never change.
pub(crate) fn infer_cause(text: &str) -> Option<Cause> {
    let is_login = text.ends_with("so that `git push origin` works without a prompt");
    let starts = [
        ("the merge queue of ", Cause::Queue { is_login }),
        ("cannot synchronize with origin", Cause::Origin { is_login }),
        ("origin was rewritten", Cause::Rewritten),
        ("origin refused the push to ", Cause::PushRefused),
        ("the forge reports that it conflicts with", Cause::PullRequestConflict),
        ("the agent did not get the comments of ", Cause::UnconfirmedComments),
    ];
    if text.contains("A checkpoint may already have copied the rejected files to other") {
        Some(Cause::Hook)
    } else if let Some((_, cause)) = starts.iter().find(|(start, _)| text.starts_with(start)) {
        Some(*cause)
    } else {
        let (_, why) = text.split_once(" cannot open or follow pull requests: ")?;
        Some(Cause::Forge { node: None, is_login: why.contains("login") })
    }
}
