//! The recipients of a broadcast: the agents that are online when it is sent.

use alloc::vec::Vec;

use crate::conversation::conversations::{self, CallerRow};
use crate::conversation::people;
use crate::kernel::context::CommandError;
use crate::kernel::store::Read;
use crate::protocol::limits;
use crate::protocol::rejection::Rejection;

/// Returns the other online agents that work in or below `folder`; all of them if it is empty.
pub(super) fn recipients(
    state: &dyn Read,
    sender: &str,
    folder: &str,
    text_bytes: usize,
) -> Result<Vec<CallerRow>, CommandError> {
    if folder.len() > limits::CWD_BYTES_MAX {
        return Err(Rejection::invalid("project", "must have at most 4,096 bytes").into());
    }
    let mut found = conversations::peers(state, None, limits::CONVERSATIONS_LIST_MAX)?;
    found.retain(|row| {
        let is_selected = folder.is_empty() || is_within(&row.cwd, folder);
        is_selected && row.id != sender && !people::is_person(&row.id)
    });
    if found.len() > limits::BROADCAST_RECIPIENTS_MAX
        || found.len().saturating_mul(text_bytes) > limits::BROADCAST_BYTES_MAX
    {
        let what = "broadcast: is limited to 80 agents and 4 MiB for all copies; choose fewer \
            agents (project), or post to the global chat (send_message)";
        return Err(Rejection::full(what).into());
    }
    Ok(found)
}

/// Returns whether `cwd` is `folder` or below it. The paths may come from any operating system.
fn is_within(cwd: &str, folder: &str) -> bool {
    const SEPARATORS: [char; 2] = ['/', '\\'];
    let rest = cwd.strip_prefix(folder.trim_end_matches(SEPARATORS));
    !cwd.is_empty() && rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(SEPARATORS))
}

#[cfg(test)]
mod tests {
    use super::is_within;

    #[test]
    fn folders_match_by_whole_components() {
        for (cwd, folder, expected) in [
            ("/srv/shop", "/srv/shop", true),
            ("/srv/shop/web", "/srv/shop/", true),
            ("/srv/shopping", "/srv/shop", false),
            ("/srv", "/srv/shop", false),
            ("/srv", "/", true),
            ("", "/", false),
            ("D:\\shop\\web", "D:\\shop\\", true),
            ("D:\\shopping", "D:\\shop", false),
        ] {
            assert_eq!(is_within(cwd, folder), expected, "{cwd} in {folder}");
        }
    }
}
