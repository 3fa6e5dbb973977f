//! Task worktrees lose no content, and say what they lack.

use std::fs;

use nexus_agents::worktrees::Worktree;

use super::support::{Machines, commit, git, write};

pub(crate) fn worktree(machines: &Machines, name: &str) -> Worktree {
    let (folder, aside) = (machines.here.user.join(name), machines.here.user.join("aside"));
    Worktree { folder, branch: name.to_owned(), now: 1 << 30, aside }
}

#[test]
fn removal_keeps_ignored_flagged_and_staged_content() {
    let machines = Machines::new();
    let (folder, tree) = (machines.repository("pot"), worktree(&machines, "task"));
    tree.prepare(&folder, &[]).unwrap();
    git(&tree.folder, &["update-index", "--assume-unchanged", "old"]);
    for name in ["target/load.csv", "old", "pot.txt"] {
        write(&tree.folder.join(name), name);
    }
    git(&tree.folder, &["add", "pot.txt"]);
    write(&tree.folder.join("pot.txt"), "edited again");
    let notes = tree.collect("work", 999).unwrap().notes.join(" ");
    assert!(notes.contains("aside: target/") && notes.contains("refs/nexus/kept/"), "{notes}");
    let kept = git(&folder, &["for-each-ref", "--format=%(refname):pot.txt", "refs/nexus/kept"]);
    assert_eq!(git(&folder, &["show", kept.trim()]), "pot.txt");
    tree.remove().unwrap();
    assert!(!tree.folder.exists() && git(&folder, &["worktree", "list"]).lines().count() == 1);
    for name in ["target/load.csv", "old"] {
        assert_eq!(fs::read_to_string(tree.aside.join(name)).unwrap(), name);
    }
    assert_eq!(fs::read_dir(&tree.aside).unwrap().count(), 2);
}

#[test]
fn lfs_pointers_and_empty_submodules_are_named() {
    let machines = Machines::new();
    let (folder, tree) = (machines.repository("pot"), worktree(&machines, "task"));
    machines.repository("pot/sub");
    write(&folder.join(".gitattributes"), "*.bin filter=lfs\n");
    let id = "0".repeat(64);
    let pointer = format!("version https://git-lfs.github.com/spec/v1\noid sha256:{id}\nsize 9\n");
    write(&folder.join("model.bin"), pointer);
    commit(&folder, "second");
    tree.prepare(&folder, &[]).unwrap();
    let gaps = tree.missing_content().unwrap();
    assert!(gaps[0].ends_with(": model.bin.") && gaps[1].ends_with(": sub."), "{gaps:?}");
    assert!(tree.collect("nothing", 999).unwrap().files.is_empty());
}
