//! `--join-file`: takes the invite code from a file that may not exist yet.
//!
//! A node that is not a member waits for the file, and never creates a cluster unasked. So all
//! containers of a set can have one command line, and one that loses its volume splits nothing.

use std::io::ErrorKind;
use std::path::Path;
use std::time::Duration;

use nexus_node_cli::out::Out;
use nexus_node_config::folder::file_error;
use nexus_node_config::{Flags, Folder, FolderError};
use nexus_raft::Folder as FolderState;

/// The interval between reads of the file.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The content of a file that asks for a new cluster.
const NEW: &str = "new";

/// Sets `--join` or `--new` from the file. Waits for the file, unless the node is a member.
pub(super) async fn apply(
    file: &Path,
    folder: &Folder,
    flags: &mut Flags,
    out: &mut Out,
) -> Result<(), FolderError> {
    // The start reports a folder that cannot be inspected.
    let is_outside = matches!(
        nexus_raft::inspect(folder.path()),
        Ok(FolderState::Empty | FolderState::Joining { .. })
    );
    let mut text = read(file)?;
    if is_outside && text.is_empty() {
        out.note(&format!(
            "This machine is in no cluster. Waiting for {}: write an invite code to it, or the \
             word {NEW} to create a cluster.",
            file.display()
        ));
    }
    while is_outside && text.is_empty() {
        tokio::time::sleep(POLL_INTERVAL).await;
        text = read(file)?;
    }
    if text == NEW {
        flags.new = is_outside;
    } else if !text.is_empty() {
        flags.join = Some(first_code(&text).to_owned());
    }
    Ok(())
}

/// Returns the file's text without surrounding white space; an empty text if it does not exist.
fn read(file: &Path) -> Result<String, FolderError> {
    match std::fs::read_to_string(file) {
        Ok(text) => Ok(text.trim().to_owned()),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(String::new()),
        Err(error) => Err(file_error(file, "read")(error)),
    }
}

/// Returns the first code in a text, such as the output of `nexus invite`. A text without one is
/// returned whole, so that the parser says what is wrong with it.
fn first_code(text: &str) -> &str {
    let mut words = text.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '.');
    words.find(|word| word.starts_with("nexus1.")).unwrap_or(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn code_is_found_in_the_output_of_invite() {
        let code = "nexus1.voter.ab.cd.ef";
        for text in [
            code.to_owned(),
            format!("  sh $f {code}\n  nexus up --join {code}"),
            format!("{{\"code\":\"{code}\",\"id\":\"cd\"}}"),
            format!("  NEXUS_JOIN={code}\n  NEXUS_SEEDS=10.0.0.1:5689"),
        ] {
            assert_eq!(first_code(&text), code, "{text}");
        }
        assert_eq!(first_code("no code"), "no code");
    }

    #[tokio::test(start_paused = true)]
    async fn empty_folder_creates_a_cluster_only_when_the_file_says_so() {
        let temp = tempfile::tempdir().unwrap();
        let folder = Folder::find(Some(&temp.path().join("data"))).unwrap();
        let file = temp.path().join("join");
        let mut flags = Flags::default();
        let mut out = Out::new(false);
        let waiting = apply(&file, &folder, &mut flags, &mut out);
        assert!(tokio::time::timeout(Duration::from_secs(60), waiting).await.is_err());
        std::fs::write(&file, "new\n").unwrap();
        apply(&file, &folder, &mut flags, &mut out).await.unwrap();
        assert_eq!((flags.new, flags.join), (true, None));
    }
}
