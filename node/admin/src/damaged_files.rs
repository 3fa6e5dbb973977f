//! Warnings about damaged files that the node has set aside in its data folder.

use std::path::Path;

use nexus_rt::state_file::damaged_in;

/// The folders that hold state files, relative to the data folder.
const FOLDERS: [&str; 6] = ["", "coding", "coding/copies", "keys", "local", "local/outbox"];

/// The consequence of losing a file, by the start of its name, if the user has to act.
const CONSEQUENCES: [(&str, &str); 8] = [
    ("own-machines.json", "machines that join with --mine elsewhere get no permission here"),
    ("lent.json", "any grant that it may have limited was revoked: check `nexus agents`"),
    ("endpoints.json", "the models and API keys in it are not in use: add them again"),
    ("copies.json", "session copies are no longer updated: set them up again"),
    ("browsers.json", "browsers have to sign in again"),
    ("notifications.json", "notification commands have to be added again"),
    (
        "secret-keys.json",
        "if earlier direct messages stay unreadable, run `nexus restore FILE --keys-only` with a \
         backup",
    ),
    ("arrivals.json", "sessions that were moved here may show their previous folder"),
];

/// Returns one warning for each such file.
pub(crate) fn warnings(data: &Path) -> Vec<String> {
    let files = FOLDERS.iter().flat_map(|folder| damaged_in(&data.join(folder)));
    files.map(|file| warning(&file)).collect()
}

fn warning(file: &Path) -> String {
    let name = file.file_name().unwrap_or_default().to_string_lossy();
    let known = CONSEQUENCES.iter().find(|(start, _)| name.starts_with(start));
    let consequence = known.map_or("its unreadable content is not in use", |(_, text)| text);
    format!(
        "a damaged file was set aside as {}; {consequence}. Delete the file to clear this warning",
        file.display()
    )
}
