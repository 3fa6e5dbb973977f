//! Task worktrees lose no content, and say what they lack.

use std::fs;
use std::path::Path;

use nexus_agents::repos::{Visits, is_worktree};
use nexus_agents::worktrees::{DependencyResult, FinalTip, Worktree};
use nexus_ids::CommitId;

use super::support::{Machines, commit, git, write};

pub(crate) fn worktree(machines: &Machines, name: &str) -> Worktree {
    let folder = machines.here.user.join(name);
    let aside = machines.here.user.join("aside");
    Worktree { folder, branch: name.to_owned(), now: 1 << 30, aside }
}

#[test]
fn removal_keeps_ignored_and_staged_content() {
    let machines = Machines::new();
    let folder = machines.repository("pot");
    let tree = worktree(&machines, "task");
    tree.prepare(&folder, &[]).unwrap();
    for name in ["target/load.csv", "pot.txt"] {
        write(&tree.folder.join(name), name);
    }
    git(&tree.folder, &["add", "pot.txt"]);
    write(&tree.folder.join("pot.txt"), "edited again");
    let notes = tree.collect("work", 999).unwrap().notes.join(" ");
    assert!(notes.contains("aside: target/") && notes.contains("refs/nexus/kept/"), "{notes}");
    let kept = git(&folder, &["for-each-ref", "--format=%(refname):pot.txt", "refs/nexus/kept"]);
    assert_eq!(git(&folder, &["show", kept.trim()]), "pot.txt");
    tree.remove(&FinalTip::Latest).unwrap();
    assert!(!tree.folder.exists() && git(&folder, &["worktree", "list"]).lines().count() == 1);
    assert_eq!(fs::read_to_string(tree.aside.join("target/load.csv")).unwrap(), "target/load.csv");
    assert_eq!(fs::read_dir(&tree.aside).unwrap().count(), 1);
}

#[test]
fn result_has_the_edits_of_flagged_files() {
    for (flag, edit, is_changed) in [
        ("--assume-unchanged", Some("edited"), true),
        ("--skip-worktree", Some("edited"), true),
        ("--assume-unchanged", None, true),
        // As in a sparse checkout.
        ("--skip-worktree", None, false),
    ] {
        let machines = Machines::new();
        let folder = machines.repository("pot");
        let tree = worktree(&machines, "task");
        tree.prepare(&folder, &[]).unwrap();
        git(&tree.folder, &["update-index", flag, "old"]);
        match edit {
            Some(text) => write(&tree.folder.join("old"), text),
            None => fs::remove_file(tree.folder.join("old")).unwrap(),
        }
        let files = tree.collect("work", 999).unwrap().files;
        assert_eq!(files, Vec::from_iter(is_changed.then_some("old")), "{flag} {edit:?}");
        tree.remove(&FinalTip::Latest).unwrap();
        if let Some(text) = edit {
            assert_eq!(git(&folder, &["show", "task:old"]), text);
        }
        assert!(!tree.aside.exists(), "{flag} {edit:?}");
    }
}

#[test]
fn lfs_pointers_and_empty_submodules_are_named() {
    let machines = Machines::new();
    let folder = machines.repository("pot");
    let tree = worktree(&machines, "task");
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

/// Runs a task that writes one file, and returns its result as a commit and as a diff.
fn run_task(
    (machines, folder): (&Machines, &Path),
    name: &str,
    earlier: &[DependencyResult],
    cart: &str,
) -> DependencyResult {
    let tree = worktree(machines, name);
    assert!(tree.prepare(folder, earlier).unwrap().is_empty(), "{name}");
    write(&tree.folder.join("cart.txt"), cart);
    let changes = tree.collect(name, 999).unwrap();
    let revision = Some(changes.commit);
    let diff = changes.diff.unwrap();
    DependencyResult { name: name.to_owned(), revision: revision.map(String::from), diff }
}

fn abandoned_branch(folder: &Path) -> String {
    git(folder, &["branch", "--list", "--format=%(refname)", "abandoned/*"]).trim().to_owned()
}

#[test]
fn a_diff_is_not_applied_again_after_a_commit_that_contains_it() {
    let machines = Machines::new();
    let folder = machines.repository("pot");
    let first = run_task((&machines, &folder), "1", &[], "one\n");
    let mut earlier = vec![DependencyResult { revision: None, ..first }];
    earlier.push(run_task((&machines, &folder), "2", &earlier, "two\n"));
    let third = run_task((&machines, &folder), "3", &earlier, "three\n");
    assert!(third.diff.ends_with("-two\n+three\n"), "{}", third.diff);
}

#[test]
fn a_dependency_that_changed_after_the_start_is_named() {
    let machines = Machines::new();
    let folder = machines.repository("pot");
    let first = run_task((&machines, &folder), "1", &[], "one\n");
    let earlier = [DependencyResult { revision: None, ..first }];
    run_task((&machines, &folder), "2", &earlier, "two\n");
    let tree = worktree(&machines, "2");
    assert!(tree.prepare(&folder, &earlier).unwrap().is_empty());
    let redone = run_task((&machines, &folder), "1", &[], "better\n");
    assert_eq!(tree.prepare(&folder, &[redone]).unwrap(), ["1"]);
}

#[test]
fn a_conflicting_dependency_is_named_also_after_a_restart() {
    let machines = Machines::new();
    let folder = machines.repository("pot");
    let earlier = ["1", "2"].map(|name| run_task((&machines, &folder), name, &[], name));
    let tree = worktree(&machines, "3");
    for _ in 0..2 {
        assert_eq!(tree.prepare(&folder, &earlier).unwrap(), ["2"]);
    }
    assert_eq!(tree.unfinished_operation().unwrap(), None);
}

#[test]
fn the_diff_leaves_out_what_was_merged_and_an_unfinished_merge_is_not_committed() {
    let machines = Machines::new();
    let folder = machines.repository("pot");
    let tree = worktree(&machines, "task");
    tree.prepare(&folder, &[]).unwrap();
    write(&tree.folder.join("mine.txt"), "mine\n");
    tree.collect("work", 999).unwrap();
    let merge_trunk = |file: &str, option: &str| {
        write(&folder.join(file), "theirs\n");
        commit(&folder, file);
        let trunk = git(&folder, &["rev-parse", "HEAD"]).trim().to_owned();
        git(&tree.folder, &["merge", option, &trunk]);
        trunk
    };
    let trunk = merge_trunk("theirs.txt", "--no-edit");
    let changes = tree.collect("work", 999).unwrap();
    assert_eq!((changes.base.0, changes.files), (trunk, vec!["mine.txt".to_owned()]));

    merge_trunk("later.txt", "--no-commit");
    assert_eq!(tree.unfinished_operation().unwrap(), Some("merge"));
    tree.remove(&FinalTip::Latest).unwrap();
    assert_eq!(git(&folder, &["rev-parse", "task"]).trim(), changes.commit.0);
    assert!(tree.aside.join("later.txt").exists());
}

#[test]
fn leftovers_stay_off_the_accepted_branch() {
    let machines = Machines::new();
    let folder = machines.repository("pot");
    let tree = worktree(&machines, "task");
    let result = run_task((&machines, &folder), "task", &[], "reviewed\n");
    write(&tree.folder.join("cart.txt"), "debug\n");
    tree.remove(&FinalTip::Collected).unwrap();
    assert_eq!(git(&folder, &["rev-parse", "task"]).trim(), result.revision.unwrap());
    let abandoned = format!("{}:cart.txt", abandoned_branch(&folder));
    assert_eq!(git(&folder, &["show", &abandoned]), "debug\n");
}

#[test]
fn abandoned_work_gives_up_the_name_of_the_branch() {
    for has_commit in [true, false] {
        let machines = Machines::new();
        let folder = machines.repository("pot");
        let tree = worktree(&machines, "task");
        let accepted = run_task((&machines, &folder), "other", &[], "whole\n").revision;
        let accepted = if has_commit { accepted } else { None };
        tree.prepare(&folder, &[]).unwrap();
        write(&tree.folder.join("cart.txt"), "half\n");
        tree.remove(&FinalTip::Elsewhere(accepted.clone().map(CommitId))).unwrap();
        let tip = git(&folder, &["branch", "--list", "--format=%(objectname)", "task"]);
        assert_eq!(tip.trim(), accepted.unwrap_or_default());
        let abandoned = format!("{}:cart.txt", abandoned_branch(&folder));
        assert_eq!(git(&folder, &["show", &abandoned]), "half\n");
    }
}

#[test]
fn a_new_folder_outside_a_sparse_checkout_is_committed() {
    let machines = Machines::new();
    let folder = machines.repository("pot");
    let tree = worktree(&machines, "task");
    write(&folder.join("hidden/kept.txt"), "kept\n");
    commit(&folder, "second");
    git(&folder, &["sparse-checkout", "set", "--cone", "shown"]);
    tree.prepare(&folder, &[]).unwrap();
    write(&tree.folder.join("new/cart.txt"), "cart\n");
    assert_eq!(tree.collect("work", 999).unwrap().files, ["new/cart.txt"]);
}

#[test]
fn diff_that_only_changes_a_mode_is_applied() {
    let machines = Machines::new();
    let folder = machines.repository("pot");
    let tree = worktree(&machines, "task");
    let diff = "diff --git a/old b/old\nold mode 100644\nnew mode 100755\n".to_owned();
    let earlier = DependencyResult { name: "task 1".to_owned(), revision: None, diff };
    assert!(tree.prepare(&folder, &[earlier]).unwrap().is_empty());
    assert!(git(&tree.folder, &["ls-tree", "HEAD", "old"]).starts_with("100755"));
}

#[test]
fn result_names_skipped_rules_large_files_and_private_commits() {
    let machines = Machines::new();
    let folder = machines.repository("pot");
    let tree = worktree(&machines, "task");
    git(&folder, &["checkout", "-qb", "private"]);
    write(&folder.join(".gitattributes"), "*.bin filter=lfs\n");
    write(&folder.join(".worktreeinclude"), ".env\n");
    commit(&folder, "private");
    git(&folder, &["config", "commit.gpgSign", "true"]);
    tree.prepare(&folder, &[]).unwrap();
    assert!(tree.missing_content().unwrap().concat().contains(".worktreeinclude"));
    write(&tree.folder.join("model.bin"), "weights");
    let notes = tree.collect("work", 999).unwrap().notes.concat();
    for words in
        ["neither signed", "clone: model.bin", "private, whose commits that main lacks (1)"]
    {
        assert!(notes.contains(words), "{notes}");
    }
}

#[test]
fn index_lock_is_a_transient_error_until_it_is_stale() {
    let machines = Machines::new();
    let folder = machines.repository("pot");
    let mut tree = worktree(&machines, "task");
    tree.prepare(&folder, &[]).unwrap();
    write(&tree.folder.join("mine.txt"), "mine\n");
    let lock = git(&tree.folder, &["rev-parse", "--git-path", "index.lock"]);
    let now = std::time::UNIX_EPOCH + std::time::Duration::from_secs(tree.now);
    fs::File::create(tree.folder.join(lock.trim())).unwrap().set_modified(now).unwrap();
    assert!(tree.collect("work", 999).unwrap_err().is_transient());
    tree.now += 60;
    let shell = Visits::of(&tree.folder).open_shell("ann").unwrap();
    assert!(tree.collect("work", 999).unwrap_err().is_transient(), "it may be the person's");
    drop(shell);
    assert_eq!(tree.collect("work", 999).unwrap().files, ["mine.txt"]);
}

#[test]
fn stash_and_branch_of_the_agent_are_named_but_not_those_of_the_owner() {
    let machines = Machines::new();
    let folder = machines.repository("pot");
    let tree = worktree(&machines, "task");
    tree.prepare(&folder, &[]).unwrap();
    for (place, name) in [(&tree.folder, "side"), (&folder, "owners")] {
        write(&place.join("stashed.txt"), name);
        git(place, &["stash", "--include-untracked"]);
        git(place, &["checkout", "-b", name]);
        write(&place.join("side.txt"), name);
        commit(place, name);
        git(place, &["checkout", "-"]);
    }
    let notes = tree.collect("work", 999).unwrap().notes;
    assert_eq!(notes, ["Work that is not in the commit: stash@{1}, the branch side."]);
}

#[test]
fn stash_on_a_detached_head_or_a_branch_without_commits_is_named() {
    for checkout in [&["checkout", "--detach"][..], &["checkout", "-b", "idea"]] {
        let machines = Machines::new();
        let folder = machines.repository("pot");
        let tree = worktree(&machines, "task");
        tree.prepare(&folder, &[]).unwrap();
        git(&tree.folder, checkout);
        for place in [&tree.folder, &folder] {
            write(&place.join("stashed.txt"), "draft");
            git(place, &["stash", "--include-untracked"]);
        }
        let notes = tree.collect("work", 999).unwrap().notes;
        assert_eq!(notes, ["Work that is not in the commit: stash@{1}."], "{checkout:?}");
    }
}

#[test]
fn edits_after_a_result_are_found_without_changing_the_worktree() {
    let machines = Machines::new();
    let folder = machines.repository("pot");
    let tree = worktree(&machines, "task");
    tree.prepare(&folder, &[]).unwrap();
    write(&tree.folder.join("cart.txt"), "cart\n");
    tree.collect("work", 999).unwrap();
    assert_eq!(tree.edits().unwrap(), None);
    write(&tree.folder.join("late.txt"), "late\n");
    let edits = tree.edits().unwrap();
    assert!(edits.is_some());
    assert_eq!(git(&tree.folder, &["status", "--short"]).trim(), "?? late.txt");
    commit(&tree.folder, "by hand");
    assert_eq!(tree.edits().unwrap(), edits);
    tree.collect("work", 999).unwrap();
    assert_eq!(tree.edits().unwrap(), None);
}

#[test]
fn a_workspace_whose_git_folder_became_a_file_is_not_a_worktree() {
    let task = tempfile::tempdir().unwrap();
    let folder = task.path().join("shop");
    fs::create_dir(&folder).unwrap();
    fs::write(folder.join(".git"), "gitdir: ../other.git\n").unwrap();
    assert!(is_worktree(&folder));
    fs::create_dir(task.path().join(".shop.nexus")).unwrap();
    assert!(!is_worktree(&folder));
}
