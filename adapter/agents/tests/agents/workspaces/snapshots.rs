//! Snapshots, and restoring them.

use std::fs;
use std::os::unix::fs::symlink;

use super::support::{Shop, commit, conflict, done, files, git, head, script, write};

#[test]
fn a_restored_snapshot_has_the_same_files_commits_and_status() {
    let shop = Shop::new();
    let workspace = shop.create(&shop.base);
    let folder = workspace.folder();
    write(&folder.join("old"), "old");
    commit(folder, "step");
    fs::remove_file(folder.join("old")).unwrap();
    for name in ["old/file", ":(top)*", "-n", "späte\nlöffel", "cart.txt", "out/forced"] {
        write(&folder.join(name), name);
    }
    git(folder, &["add", "--force", "out/forced"]);
    script(&folder.join("run.sh"), "true");
    symlink("cart.txt", folder.join("link")).unwrap();
    write(&folder.join(".git/index.lock"), "");
    let snapshot = workspace.snapshot(&shop.base).unwrap();
    assert_eq!(snapshot.changed.len(), 8, "{snapshot:?}");
    assert_eq!(workspace.snapshot(&shop.base).unwrap(), snapshot);

    let restored = shop.workspace("two");
    for _ in 0..2 {
        restored.restore("task/1", &shop.base, &snapshot.commit).unwrap();
    }
    assert_eq!(files(restored.folder()), files(folder));
    assert_eq!(head(restored.folder()), head(folder));
    assert_eq!(git(restored.folder(), &["status", "--short"]), git(folder, &["status", "--short"]));
    assert_eq!(restored.snapshot(&shop.base).unwrap(), snapshot);
    restored.restore("task/1", &shop.base, &shop.base).unwrap_err();
}

#[test]
fn files_that_are_ignored_later_leave_the_snapshot() {
    let shop = Shop::new();
    let workspace = shop.create(&shop.base);
    write(&workspace.folder().join("cache/file"), "generated");
    assert_eq!(workspace.snapshot(&shop.base).unwrap().changed, ["cache/file"]);
    write(&workspace.folder().join(".gitignore"), "cache\n");
    assert_eq!(workspace.snapshot(&shop.base).unwrap().changed, [".gitignore"]);
}

#[test]
fn work_survives_a_deleted_git_folder_and_a_damaged_index() {
    let shop = Shop::new();
    let workspace = shop.create(&shop.base);
    let folder = workspace.folder();
    write(&folder.join("cart.txt"), "edited\n");
    fs::remove_dir_all(folder.join(".git")).unwrap();
    for name in ["index", "index.lock", "HEAD"] {
        write(&folder.with_file_name(".shop.nexus").join("git").join(name), "");
    }
    assert_eq!(workspace.snapshot(&shop.base).unwrap().changed, ["cart.txt"]);
    let result = done(&workspace, &shop.base, &shop.base).1;
    assert_eq!(head(folder), result);
}

#[test]
fn a_snapshot_keeps_the_commits_of_an_unfinished_rebase() {
    let shop = Shop::new();
    let newer = shop.advance("cart.txt", "theirs\n");
    let workspace = shop.create(&shop.base);
    write(&workspace.folder().join("cart.txt"), "ours\n");
    commit(workspace.folder(), "step");
    let before = head(workspace.folder());
    conflict(workspace.folder(), &["rebase", &newer]);
    let snapshot = workspace.snapshot(&shop.base).unwrap();
    let restored = shop.workspace("two");
    let notes = restored.restore("task/1", &shop.base, &snapshot.commit).unwrap();
    assert!(notes.concat().contains("before-rebase"), "{notes:?}");
    assert_eq!(git(restored.folder(), &["rev-parse", "before-rebase"]).trim(), before.0);
}

#[test]
fn replica_stays_borrowed_after_an_agent_has_deleted_its_git() {
    let shop = Shop::new();
    let tasks = shop.root.join("data/tasks");
    assert!(!shop.replica.is_borrowed(&tasks));
    fs::remove_dir_all(shop.create(&shop.base).folder().join(".git")).unwrap();
    assert!(shop.replica.is_borrowed(&tasks));
}
