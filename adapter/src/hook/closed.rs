//! Keeps moved sessions closed while the node is down. The node leaves a file for each, with the
//! reason.

use std::path::{Path, PathBuf};

use nexus_contract::hook::{HookAnswer, HookInput, USER_PROMPT_SUBMIT};

/// The folder of the files, relative to the data folder.
pub const FOLDER: &str = "coding/closed";

/// Returns the file of a session.
#[must_use]
pub fn file(data: &Path, session: &str) -> PathBuf {
    data.join(FOLDER).join(session.replace(|letter: char| !letter.is_ascii_alphanumeric(), "-"))
}

/// Returns the hook answer that blocks a prompt, if the session has such a file.
pub(super) fn answer(data: &Path, event: &HookInput) -> Option<HookAnswer> {
    if event.hook_event_name != USER_PROMPT_SUBMIT {
        return None;
    }
    let why = std::fs::read_to_string(file(data, &event.session_id)).ok()?;
    let text = format!("{why} (start the node first: nexus up --detach)");
    Some(HookAnswer { output: Some(super::block(&text)), wait: None })
}
