//! Moving a task's change onto a new base, and conflicts that remain.

use nexus_agents::repos::{Committed, Message, Workspace};
use nexus_ids::CommitId;

use super::support::{Shop, commit, done, git, head, read, refusal, write};

const EXAMPLE: &str = "<<<<<<< HEAD\na\n=======\nb\n>>>>>>> other\n";

/// Moves the work, and returns the conflicts.
fn move_to(workspace: &Workspace, logged: &CommitId, new: &CommitId) -> Vec<String> {
    workspace.move_to_base(logged, new).unwrap().conflicts
}

/// Continues a workspace in another folder, from its snapshot.
fn fail_over(shop: &Shop, workspace: &Workspace, logged: &CommitId) -> Workspace {
    let snapshot = workspace.snapshot(logged).unwrap();
    let restored = shop.workspace("two");
    restored.restore("task/1", logged, &snapshot.commit).unwrap();
    restored
}

#[test]
fn a_merged_head_becomes_the_base() {
    let shop = Shop::new();
    let workspace = shop.create(&shop.base);
    write(&workspace.folder().join("cart.txt"), "ours\n");
    let merged = shop.advance("new.txt", "new\n");
    for _ in 0..2 {
        assert!(move_to(&workspace, &shop.base, &merged).is_empty());
    }
    let newest = shop.advance("newest.txt", "newest\n");
    assert_eq!(workspace.snapshot(&shop.base).unwrap().changed, ["cart.txt"]);
    let (base, result, _) = done(&workspace, &shop.base, &newest);
    assert_eq!(base, merged);
    assert_eq!(shop.show(&result, "%P %B"), format!("{merged} Fix the cart"));
    assert_eq!(shop.names(&result), ".gitignore cart.txt new.txt");
}

#[test]
fn markers_are_refused_until_the_agent_removes_them() {
    let shop = Shop::new();
    let workspace = shop.create(&shop.base);
    write(&workspace.folder().join("cart.txt"), "ours\n");
    write(&workspace.folder().join("example.txt"), EXAMPLE);
    let newer = shop.advance("cart.txt", "theirs\n");
    for _ in 0..2 {
        assert_eq!(move_to(&workspace, &shop.base, &newer), ["cart.txt"]);
    }
    assert!(read(&workspace.folder().join("cart.txt")).starts_with("<<<<<<< HEAD\nours\n"));
    let restored = fail_over(&shop, &workspace, &shop.base);
    write(&workspace.folder().join("more.txt"), "");
    commit(workspace.folder(), "keep the markers");
    for workspace in [&workspace, &restored] {
        let why = refusal(workspace, &shop.base, &newer);
        assert!(why.starts_with("conflict markers remain in cart.txt:"), "{why}");
        // A sandboxed agent cannot run `git add`.
        write(&workspace.folder().join("cart.txt"), "both\n");
        let (base, result, _) = done(workspace, &shop.base, &newer);
        assert!(base == newer && shop.show(&result, "%P") == newer);
        assert_eq!(git(workspace.folder(), &["status", "--short"]), "");
    }
}

#[test]
fn intended_markers_are_committed() {
    let shop = Shop::new();
    let workspace = shop.create(&shop.base);
    write(&workspace.folder().join("example.txt"), EXAMPLE);
    done(&workspace, &shop.base, &shop.base);
    write(&workspace.folder().join("cart.txt"), EXAMPLE);
    assert!(refusal(&workspace, &shop.base, &shop.base).contains("conflict-marker-size"));
    write(&workspace.folder().join(".gitattributes"), "cart.txt conflict-marker-size=32\n");
    done(&workspace, &shop.base, &shop.base);
}

#[test]
fn a_merge_that_fails_halfway_leaves_the_work_as_it_was() {
    let shop = Shop::new();
    let workspace = shop.create(&shop.base);
    write(&workspace.folder().join("cart.txt"), "ours\n");
    write(&shop.clone.join(".gitattributes"), "new.txt filter=broken\n");
    let newer = shop.advance("new.txt", "new\n");
    shop.configure("filter.broken.clean", "cat");
    shop.configure("filter.broken.smudge", "false");
    shop.configure("filter.broken.required", "true");
    workspace.move_to_base(&shop.base, &newer).unwrap_err();
    assert_eq!(workspace.snapshot(&shop.base).unwrap().changed, ["cart.txt"]);
    shop.configure("filter.broken.smudge", "cat");
    assert!(move_to(&workspace, &shop.base, &newer).is_empty());
}

#[test]
fn untouched_conflicts_without_markers_are_named_until_they_are_edited() {
    let shop = Shop::new();
    for name in ["logo", "icon", "legacy", "obsolete", "deps.lock"] {
        write(&shop.clone.join(name), name);
    }
    let base = shop.advance(".gitattributes", "deps.lock -merge\n");
    let workspace = shop.create(&base);
    for (folder, side, deleted) in
        [(workspace.folder(), "ours", "obsolete"), (&shop.clone, "theirs", "legacy")]
    {
        for name in ["logo", "icon", "legacy", "obsolete"] {
            write(&folder.join(name), format!("\0{side} {name}"));
        }
        write(&folder.join("deps.lock"), side);
        std::fs::remove_file(folder.join(deleted)).unwrap();
        std::os::unix::fs::symlink(side, folder.join("link")).unwrap();
    }
    let newer = shop.advance("cart.txt", "theirs\n");
    move_to(&workspace, &base, &newer);
    write(&workspace.folder().join("icon"), "\0both");
    let restored = fail_over(&shop, &workspace, &base);
    for workspace in [&workspace, &restored] {
        done(workspace, &base, &newer);
        assert_eq!(
            workspace.one_sided_files().unwrap().join(" "),
            "deps.lock legacy link logo obsolete"
        );
        write(&workspace.folder().join("logo"), "\0both");
        done(workspace, &newer, &newer);
        assert_eq!(
            workspace.one_sided_files().unwrap().join(" "),
            "deps.lock legacy link obsolete"
        );
    }
}

#[test]
fn a_dropped_commit_stays_out_although_the_log_has_the_old_base() {
    let shop = Shop::new();
    let leaked = shop.advance("key.txt", "secret\n");
    let workspace = shop.create(&leaked);
    write(&workspace.folder().join("late.txt"), "late\n");
    commit(workspace.folder(), "Add late");
    git(&shop.clone, &["reset", "-q", "--hard", &shop.base]);
    let rewound = shop.publish();
    assert!(move_to(&workspace, &leaked, &rewound).is_empty());
    let snapshot = workspace.snapshot(&leaked).unwrap();
    assert_eq!(snapshot.changed, ["late.txt"]);
    assert!(!shop.replica.is_ancestor(&leaked, &snapshot.commit).unwrap());
    for workspace in [&fail_over(&shop, &workspace, &leaked), &workspace] {
        let (base, result, _) = done(workspace, &leaked, &rewound);
        assert!(base == rewound && shop.show(&result, "%P") == rewound);
        assert_eq!(shop.names(&result), ".gitignore cart.txt late.txt");
        assert!(shop.show(&result, "%B").ends_with("* Add late"));
        assert!(workspace.work_outside().unwrap().is_empty());
    }
}

#[test]
fn a_dependency_that_was_edited_and_squashed_does_not_conflict() {
    let shop = Shop::new();
    let dependency = shop.advance("list.txt", "a\nb\nc\n");
    let workspace = shop.create(&dependency);
    write(&workspace.folder().join("list.txt"), "a\nb\nc\nd\n");
    git(&shop.clone, &["reset", "-q", "--hard", &shop.base]);
    let squashed = shop.advance("list.txt", "A\nb\nc\n");
    assert!(move_to(&workspace, &dependency, &squashed).is_empty());
    assert_eq!(read(&workspace.folder().join("list.txt")), "A\nb\nc\nd\n");
    assert_eq!(shop.show(&done(&workspace, &dependency, &squashed).1, "%P"), squashed.0);
}

#[test]
fn a_published_result_is_not_applied_again() {
    let shop = Shop::new();
    let workspace = shop.create(&shop.base);
    write(&workspace.folder().join("total.txt"), "wrong\n");
    let published = done(&workspace, &shop.base, &shop.base).1;
    let restored = fail_over(&shop, &workspace, &shop.base);
    shop.advance("total.txt", "wrong\n");
    git(&shop.clone, &["revert", "--no-edit", "HEAD"]);
    let reverted = shop.publish();
    for workspace in [&workspace, &restored] {
        assert!(move_to(workspace, &published, &reverted).is_empty());
        assert_eq!(head(workspace.folder()), reverted);
        assert!(!workspace.folder().join("total.txt").exists());
    }
}

#[test]
fn a_crash_at_the_end_of_a_move_restores_the_files_with_their_base() {
    let shop = Shop::new();
    let workspace = shop.create(&shop.base);
    write(&workspace.folder().join("a"), "a");
    let before = done(&workspace, &shop.base, &shop.base).1;
    let newer = shop.advance("new.txt", "new\n");
    move_to(&workspace, &shop.base, &newer);
    let record = workspace.folder().with_file_name(".shop.nexus").join("git/nexus-before-merge");
    write(&record, format!("{before} {}", shop.base));
    assert_eq!(workspace.snapshot(&shop.base).unwrap().changed, ["a"]);
    assert!(!workspace.folder().join("new.txt").exists());
    move_to(&workspace, &shop.base, &newer);
    let result = done(&workspace, &shop.base, &newer).1;
    assert_eq!(shop.names(&result), ".gitignore a cart.txt new.txt");
}

#[test]
fn a_chosen_message_survives_a_move_and_a_failover() {
    let shop = Shop::new();
    let workspace = shop.create(&shop.base);
    write(&workspace.folder().join("a"), "a");
    workspace.choose_message("feat: a\n\nIt helps.").unwrap();
    let newer = shop.advance("new.txt", "new\n");
    move_to(&workspace, &shop.base, &newer);
    let result = done(&fail_over(&shop, &workspace, &shop.base), &shop.base, &newer).1;
    assert_eq!(shop.show(&result, "%B"), "feat: a\n\nIt helps.");
}

#[test]
fn the_first_subject_and_all_trailers_survive_a_move_and_later_turns() {
    let shop = Shop::new();
    let workspace = shop.create(&shop.base);
    let folder = workspace.folder();
    write(&folder.join("a"), "a");
    commit(folder, "feat!: use cents\n\nBREAKING CHANGE: no floats\nCo-authored-by: Ann <a@b.c>");
    write(&folder.join("b"), "b");
    commit(folder, "style: format");
    let newer = shop.advance("new.txt", "new\n");
    move_to(&workspace, &shop.base, &newer);
    let finish_turn = || {
        let committed = workspace.commit(&newer, &newer, Message::Fallback("Use cents")).unwrap();
        assert!(matches!(committed, Committed::Done { .. }), "{committed:?}");
        head(folder)
    };
    let first = finish_turn();
    assert_eq!(shop.show(&first, "%s"), "feat!: use cents");
    assert_eq!(shop.show(&first, "%(trailers)").trim(), "Co-authored-by: Ann <a@b.c>");

    write(&folder.join("c"), "c");
    commit(folder, "fix: round\n\nCo-authored-by: Ann <a@b.c>\nRefs: 7");
    workspace.choose_message("feat!: store cents").unwrap();
    let second = finish_turn();
    assert_eq!(shop.show(&second, "%s"), "feat!: store cents");
    assert_eq!(shop.show(&second, "%(trailers)").trim(), "Co-authored-by: Ann <a@b.c>\nRefs: 7");
    assert!(shop.show(&second, "%b").contains("\n* fix: round\n\nBREAKING CHANGE: no floats\n\n"));
}

#[test]
fn a_chosen_message_survives_a_turn_without_changes() {
    let shop = Shop::new();
    let workspace = shop.create(&shop.base);
    workspace.choose_message("feat: a").unwrap();
    assert_eq!(done(&workspace, &shop.base, &shop.base).1, shop.base);
    write(&workspace.folder().join("a"), "a");
    assert_eq!(shop.show(&done(&workspace, &shop.base, &shop.base).1, "%B"), "feat: a");
}
