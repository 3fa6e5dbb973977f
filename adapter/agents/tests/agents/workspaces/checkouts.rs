//! Creating, resetting and removing workspaces.

use std::fs;
use std::os::unix::fs::symlink;

use nexus_ids::CommitId;

use super::support::{Shop, commit, done, git, has_lfs, head, read, repository, write};

#[test]
fn agent_sees_its_branch_the_target_and_no_changes() {
    let shop = Shop::new();
    write(&shop.clone.join(".git/info/exclude"), "notes\n");
    let workspace = shop.create(&shop.base);
    let folder = workspace.folder();
    write(&folder.join("notes"), "mine");
    assert_eq!(git(folder, &["status", "--short", "--branch"]), "## task/1\n");
    assert_eq!(git(folder, &["log", "--format=%H", "main"]).trim(), shop.base.0);
    workspace.create("task/1", &shop.base).unwrap();
    assert_eq!(read(&folder.join("notes")), "mine");
}

#[test]
fn a_failed_creation_does_not_count_and_can_be_repeated() {
    let shop = Shop::new();
    let base = shop.advance(".gitattributes", "cart.txt filter=broken\n");
    shop.configure("filter.broken.clean", "cat");
    shop.configure("filter.broken.smudge", "false");
    shop.configure("filter.broken.required", "true");
    let workspace = shop.workspace("one");
    workspace.create("task/1", &base).unwrap_err();
    assert!(workspace.folder().exists() && !workspace.exists());
    workspace.snapshot(&base).unwrap_err();
    shop.configure("filter.broken.smudge", "cat");
    workspace.create("task/1", &base).unwrap();
    assert_eq!(read(&workspace.folder().join("cart.txt")), "one\n");
}

#[test]
fn bad_names_and_foreign_folders_are_refused() {
    let shop = Shop::new();
    let workspace = shop.workspace("one");
    let error =
        |branch: &str, base: &CommitId| workspace.create(branch, base).unwrap_err().to_string();
    assert!(error("../x", &shop.base).contains("not a valid branch name"));
    assert!(error("task/1", &CommitId("1".repeat(40))).contains("lacks the commit"));
    write(&workspace.folder().join("draft"), "mine");
    assert!(error("task/1", &shop.base).contains("is not a workspace"));
    workspace.remove(&shop.root.join("aside")).unwrap();
    assert_eq!(read(&workspace.folder().join("draft")), "mine");
}

#[test]
fn included_files_never_leave_the_workspace() {
    let shop = Shop::new();
    let base = shop.advance(".worktreeinclude", ".env\n");
    write(&shop.clone.join(".env"), "secret");
    write(&shop.clone.join("out/other"), "not included");
    let workspace = shop.create(&base);
    let folder = workspace.folder();
    assert!(read(&folder.join(".env")) == "secret" && !folder.join("out").exists());
    write(&folder.join(".gitignore"), "");
    commit(folder, "everything");
    let snapshot = workspace.snapshot(&base).unwrap();
    assert_eq!(snapshot.changed, [".gitignore"]);
    assert_eq!(shop.show(&snapshot.commit, "%P"), base);
    let (_, result, notes) = done(&workspace, &base, &base);
    assert_eq!(shop.names(&result), ".gitignore .worktreeinclude cart.txt");
    assert_eq!(notes, "");
    let secret = git(folder, &["hash-object", ".env"]);
    let objects = shop.in_replica(&["cat-file", "--batch-all-objects", "--batch-check"]);
    assert!(!objects.contains(secret.trim()));
}

#[test]
fn target_branch_includes_files_before_the_owner_has_pulled_it() {
    let shop = Shop::new();
    write(&shop.clone.join("config/.gitignore"), "*.key\n");
    let base = shop.advance(".worktreeinclude", "*.key\ndraft");
    git(&shop.clone, &["reset", "-q", "--hard", &shop.base]);
    // Editors on Windows write a byte order mark.
    write(&shop.clone.join(".worktreeinclude"), "\u{feff}.env\n!private.key\n");
    for name in [".env", "config/test.key", "config/private.key", "draft"] {
        write(&shop.clone.join(name), "secret");
    }
    let workspace = shop.create(&base);
    let has = |name: &str| workspace.folder().join(name).exists();
    assert!(has(".env") && has("config/test.key"));
    assert!(!has("config/private.key") && !has("draft"));
}

#[test]
fn unreviewed_commit_cannot_include_files() {
    let shop = Shop::new();
    let unreviewed = shop.advance(".worktreeinclude", ".env\n");
    shop.in_replica(&["update-ref", "refs/heads/main", &shop.base]);
    git(&shop.clone, &["reset", "-q", "--hard", &shop.base]);
    write(&shop.clone.join(".env"), "secret");
    let check = shop.workspace("check");
    check.reset(&unreviewed).unwrap();
    assert!(!check.folder().join(".env").exists());
    assert!(!shop.create(&unreviewed).folder().join(".env").exists());
}

#[test]
fn included_files_are_not_written_through_links() {
    let shop = Shop::new();
    let outside = shop.root.join("outside");
    fs::create_dir(&outside).unwrap();
    symlink(&outside, shop.clone.join("config")).unwrap();
    let base = shop.advance(".worktreeinclude", ".env\n");
    fs::remove_file(shop.clone.join("config")).unwrap();
    commit(&shop.clone, "remove the link");
    write(&shop.clone.join("config/.env"), "secret");
    let notes = shop.workspace("one").create("task/1", &base).unwrap();
    assert!(notes.concat().ends_with("could not be copied: config/.env."), "{notes:?}");
    assert_eq!(fs::read_dir(&outside).unwrap().count(), 0);
}

#[test]
fn reset_keeps_only_ignored_files() {
    let shop = Shop::new();
    let workspace = shop.workspace("check");
    workspace.reset(&shop.base).unwrap();
    let folder = workspace.folder();
    for name in ["out/cache", "stray", "cart.txt", ".git/index.lock"] {
        write(&folder.join(name), "left");
    }
    let newer = shop.advance("new.txt", "new\n");
    workspace.reset(&newer).unwrap();
    assert_eq!(git(folder, &["status", "--short", "--ignored"]), "!! out/\n");
    assert_eq!((head(folder), read(&folder.join("cart.txt"))), (newer, "one\n".to_owned()));
}

#[test]
fn removal_sets_aside_only_what_the_agent_made() {
    let shop = Shop::new();
    let base = shop.advance(".worktreeinclude", ".env\n");
    write(&shop.clone.join(".env"), "secret");
    let workspace = shop.create(&base);
    let aside = shop.root.join("aside");
    let folder = workspace.folder();
    write(&folder.join("out/modules/a/index.js"), "from setup");
    fs::create_dir(folder.join("out/modules/empty")).unwrap();
    workspace.record_setup().unwrap();
    assert_eq!(done(&workspace, &base, &base).2, "");
    write(&folder.join("out/report.csv"), "result");
    workspace.record_setup().unwrap();
    let work = workspace.work_before_setup().unwrap();
    write(&folder.join("out/modules/a/index.js"), "from the setup of a new base");
    workspace.record_repeated_setup(&work).unwrap();
    repository(&folder.join("nested"));
    let (_, result, notes) = done(&workspace, &base, &base);
    assert_eq!(result, base);
    assert!(notes.contains(": out/.") && notes.contains(": nested/."), "{notes}");
    assert_eq!(workspace.remove(&aside).unwrap().len(), 1);
    assert_eq!(fs::read_dir(folder.parent().unwrap()).unwrap().count(), 0);
    assert!(aside.join("out/report.csv").exists() && aside.join("nested/.git").exists());
    assert!(!aside.join("out/modules").exists() && fs::read_dir(&aside).unwrap().count() == 2);
    assert!(workspace.remove(&aside).unwrap().is_empty());
}

#[test]
fn removal_keeps_stashes_and_edits_after_the_last_snapshot() {
    let shop = Shop::new();
    let workspace = shop.create(&shop.base);
    let aside = shop.root.join("aside");
    write(&workspace.folder().join("cart.txt"), "stashed\n");
    git(workspace.folder(), &["stash", "-q"]);
    workspace.snapshot(&shop.base).unwrap();
    write(&workspace.folder().join("cart.txt"), "too late\n");
    workspace.remove(&aside).unwrap();
    assert_eq!(read(&aside.join("cart.txt")), "too late\n");
    assert_eq!(git(&aside, &["show", "stash:cart.txt"]), "stashed\n");
}

#[test]
fn removal_keeps_content_that_is_only_staged() {
    let shop = Shop::new();
    let workspace = shop.create(&shop.base);
    let aside = shop.root.join("aside");
    write(&workspace.folder().join("cart.txt"), "staged\n");
    git(workspace.folder(), &["add", "cart.txt"]);
    write(&workspace.folder().join("cart.txt"), "edited\n");
    workspace.snapshot(&shop.base).unwrap();
    workspace.remove(&aside).unwrap();
    assert_eq!(git(&aside, &["show", ":cart.txt"]), "staged\n");
}

#[test]
fn submodules_come_from_the_owners_clone_and_changes_in_them_are_kept() {
    let shop = Shop::new();
    let library = repository(&shop.root.join("library"));
    for name in ["edited", "untouched", "missing"] {
        git(&shop.clone, &["submodule", "-q", "add", library.to_str().unwrap(), name]);
    }
    let base = shop.advance("cart.txt", "with submodules\n");
    git(&shop.clone, &["submodule", "-q", "deinit", "-f", "missing"]);
    let workspace = shop.workspace("one");
    let aside = shop.root.join("aside");
    let notes = workspace.create("task/1", &base).unwrap();
    assert!(notes.len() == 1 && notes[0].contains("git submodule update --init"), "{notes:?}");
    let folder = workspace.folder();
    assert_eq!(read(&folder.join("untouched/cart.txt")), "one\n");
    assert_eq!(git(folder, &["status", "--short"]), "");
    write(&folder.join("edited/cart.txt"), "edited\n");
    let (_, result, notes) = done(&workspace, &base, &base);
    assert!(result == base && notes.ends_with(": edited/cart.txt."), "{notes}");
    assert_eq!(workspace.uncommittable_work(true).unwrap().unwrap(), "edited/cart.txt");
    workspace.remove(&aside).unwrap();
    assert_eq!(read(&aside.join("edited/cart.txt")), "edited\n");
    assert_eq!(fs::read_dir(&aside).unwrap().count(), 1);
}

#[test]
fn missing_submodule_is_checked_out_once_the_owners_clone_has_it() {
    let shop = Shop::new();
    let library = repository(&shop.root.join("library"));
    git(&shop.clone, &["submodule", "-q", "add", library.to_str().unwrap(), "sub"]);
    let base = shop.advance("cart.txt", "with a submodule\n");
    git(&shop.clone, &["submodule", "-q", "deinit", "-f", "sub"]);
    let workspace = shop.workspace("one");
    workspace.create("task/1", &base).unwrap();
    let missing = workspace.complete_submodules().unwrap();
    assert!(missing.len() == 1 && missing[0].may_be_optional, "{missing:?}");
    git(&shop.clone, &["submodule", "-q", "update", "--init"]);
    assert!(workspace.complete_submodules().unwrap().is_empty());
    assert_eq!(read(&workspace.folder().join("sub/cart.txt")), "one\n");
}

#[test]
fn only_an_agents_unpublished_changes_in_a_submodule_are_uncommittable() {
    let shop = Shop::new();
    let library = repository(&shop.root.join("library"));
    git(&shop.clone, &["submodule", "-q", "add", library.to_str().unwrap(), "sub"]);
    let base = shop.advance("cart.txt", "with a submodule\n");
    write(&shop.clone.join("sub/cart.txt"), "newer\n");
    commit(&shop.clone.join("sub"), "newer");
    let newer = git(&shop.clone.join("sub"), &["rev-parse", "HEAD"]);
    let workspace = shop.create(&base);
    let folder = workspace.folder();
    let sub = workspace.folder().join("sub");
    write(&sub.join("generated"), "by setup\n");
    workspace.record_setup().unwrap();
    let uncommittable = || {
        git(folder, &["add", "sub"]);
        done(&workspace, &base, &base);
        workspace.uncommittable_work(false).unwrap()
    };
    git(&sub, &["checkout", "-q", newer.trim()]);
    assert_eq!(uncommittable(), None);
    write(&sub.join("cart.txt"), "only here\n");
    commit(&sub, "only here");
    assert_eq!(uncommittable().unwrap(), "sub/cart.txt");
}

#[test]
fn lfs_files_have_their_content_and_missing_ones_are_named() {
    if !has_lfs() {
        return;
    }
    let shop = Shop::new();
    git(&shop.clone, &["lfs", "install", "--local"]);
    write(&shop.clone.join(".gitattributes"), "*.bin filter=lfs -text\n");
    let id = "0".repeat(64);
    let pointer = format!("version https://git-lfs.github.com/spec/v1\noid sha256:{id}\nsize 9\n");
    write(&shop.clone.join("lost.bin"), pointer);
    let base = shop.advance("model.bin", "weights");
    let workspace = shop.workspace("one");
    let notes = workspace.create("task/1", &base).unwrap();
    assert!(notes.concat().ends_with(": lost.bin."), "{notes:?}");
    assert_eq!(read(&workspace.folder().join("model.bin")), "weights");
    write(&workspace.folder().join("model.bin"), "better weights");
    let result = done(&workspace, &base, &base).1;
    assert!(shop.in_replica(&["show", &format!("{result}:model.bin")]).starts_with("version "));
    let check = shop.workspace("check");
    check.reset(&result).unwrap();
    assert_eq!(read(&check.folder().join("model.bin")), "better weights");
}

#[test]
fn files_beside_the_shared_objects_do_not_count_as_stored() {
    let shop = Shop::new();
    let stored = shop.replica.stored_bytes();
    write(&shop.replica.shared_folder().join("stray"), "left by an agent");
    assert!(stored > 0 && shop.replica.stored_bytes() == stored);
}
