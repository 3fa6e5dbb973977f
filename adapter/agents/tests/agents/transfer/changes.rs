//! Tests of the uncommitted changes of a folder.

use std::fs;

use nexus_agents::changes::{ChangesError, changes};
use nexus_contract::agents::FileStatus::{Added, Deleted, Modified};

use super::support::{Machines, change, everything, git, write};

#[test]
fn all_changes_are_listed_without_touching_the_repository() {
    let machines = Machines::new();
    let folder = machines.repository("pot");
    change(&folder);
    write(&folder.join("picture"), [0, 159, 146, 150]);
    let before = everything(&folder);
    let found = changes(&folder.join("src")).unwrap();
    assert_eq!(everything(&folder), before);
    assert_eq!(found.branch.as_deref(), Some("main"));
    let files: Vec<_> = found
        .files
        .iter()
        .map(|file| (file.path.as_str(), file.status, file.added, file.removed))
        .collect();
    assert_eq!(
        files,
        [
            ("link", Added, Some(1), Some(0)),
            ("new folder/späte\nlöffel", Added, Some(2), Some(0)),
            ("old", Deleted, Some(0), Some(1)),
            ("picture", Added, None, None),
            ("pot.txt", Modified, Some(2), Some(1)),
            ("run.sh", Added, Some(1), Some(0)),
            ("src/lid.rs", Modified, Some(0), Some(0)),
            ("staged", Added, Some(1), Some(0)),
        ]
    );
    assert!(found.diff.contains("\n-two\n+2\n+three\n"), "{}", found.diff);
    assert!(found.diff.contains("picture differ") && !found.truncated);
}

#[test]
fn file_list_and_diff_are_truncated() {
    let machines = Machines::new();
    let folder = machines.here.user.join("pot");
    fs::create_dir(&folder).unwrap();
    assert!(matches!(changes(&folder), Err(ChangesError::NoRepository)));
    assert!(matches!(changes(&folder.join("deleted")), Err(ChangesError::NoFolder)));
    git(&folder, &["init", "-q"]);
    let found = changes(&folder).unwrap();
    assert!(found.files.is_empty() && found.commit.is_none() && found.diff.is_empty());
    for number in 0..600 {
        write(&folder.join(format!("{number}.txt")), "a line\n".repeat(200));
    }
    let found = changes(&folder).unwrap();
    assert!(found.truncated);
    assert_eq!(found.files.len(), 500);
    assert!(found.diff.len() <= 512 * 1024 && found.diff.ends_with('\n'));
}
