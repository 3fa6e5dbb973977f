//! Tests of rewritten heads, purges and resolution diffs.

use super::*;
use crate::repos::{OwnerClone, Workspace};

#[test]
fn rewritten_head_has_a_branch_only_while_the_log_keeps_it() {
    let fixture = Fixture::new();
    let replica = &fixture.replica;
    let first = &fixture.first;
    let [old, release, pushed] =
        ["old", "release", "pushed"].map(|name| fixture.commit(first, &[(name, b"text")]));
    replica.follow(&fixture.log(&old, &[])).unwrap();
    replica.follow(&fixture.log(first, &[])).unwrap();
    assert_eq!(fixture.visible_refs(), ["HEAD", "refs/heads/trunk"]);

    let branches = vec![("release/1".to_owned(), release), ("rescued/head-1".to_owned(), old)];
    let mut log = LoggedRefs { branches, pushes: vec![pushed.clone()], ..fixture.log(first, &[]) };
    replica.follow(&log).unwrap();
    replica.forget_arrivals().unwrap();
    assert!(fixture.visible_refs().contains(&"refs/heads/rescued/head-1".to_owned()));
    assert!(replica.refs().unwrap().values().any(|commit| *commit == pushed));

    log.branches.pop();
    replica.follow(&LoggedRefs { has_all_tasks: false, pushes: Vec::new(), ..log }).unwrap();
    assert_eq!(fixture.visible_refs(), ["HEAD", "refs/heads/release/1", "refs/heads/trunk"]);
    assert!(replica.refs().unwrap().values().all(|commit| *commit != pushed));
}

#[test]
fn branch_of_a_task_that_landed_as_another_commit_expires() {
    let fixture = Fixture::new();
    let result = fixture.commit(&fixture.first, &[("b.txt", b"two\n")]);
    let mut log = fixture.log(&fixture.first, &[(1, &result)]);
    log.tasks.get_mut(&TaskId(1)).unwrap().has_landed = true;
    fixture.replica.follow(&log).unwrap();
    fixture.replica.follow(&fixture.log(&fixture.first, &[])).unwrap();
    assert_eq!(fixture.visible_refs(), ["HEAD", "refs/heads/trunk"]);
}

#[test]
fn purge_erases_old_checkpoints_and_spares_objects_in_use() {
    let fixture = Fixture::new();
    let replica = &fixture.replica;
    let first = &fixture.first;
    let [outdated, other, borrowed, late, _staged] = ["key", "other", "borrowed", "late", "staged"]
        .map(|name| fixture.commit(first, &[(name, name.as_bytes())]));
    let (purged, large_file) = fixture.commit_large_file(b"secret", b"secret");
    replica.import(&fixture.clone, &purged).unwrap();
    let mut log = fixture.log(first, &[(1, &purged), (2, &other)]);
    replica.follow(&log).unwrap();
    replica.maintain(fixture.root.path(), now() + GRACE_SECONDS).unwrap();
    let folder = fixture.root.path().join("shop");
    let owner = OwnerClone::open(&fixture.clone).unwrap();
    Workspace::new(folder.clone(), replica.clone(), owner).create("task/3", &borrowed).unwrap();
    // git finds this content in the replica, and stores no copy of it.
    fs::write(folder.join("staged"), "staged").unwrap();
    isolated(&folder).run(&["add", "staged"]).unwrap();

    log.tasks.insert(TaskId(1), TaskRefs { is_withheld: true, ..TaskRefs::default() });
    replica.follow(&log).unwrap();
    replica.forget_arrivals().unwrap();
    let garbage = replica.garbage().unwrap();
    replica.keep(std::slice::from_ref(&late)).unwrap();
    replica.erase(garbage, &|| vec![folder.clone()]).unwrap();

    for id in [outdated.0, purged.0, fixture.object("blob", b"key")] {
        assert_eq!(replica.git().line(&["cat-file", "-e", &id]).unwrap(), None);
    }
    assert!(!replica.folder.join(large_file).exists());
    assert!(replica.missing(&[other, borrowed, late]).unwrap().is_empty());
    assert_eq!(isolated(&folder).text(&["cat-file", "blob", ":staged"]).unwrap(), "staged");
    replica.git().run(&["fsck"]).unwrap();
}

#[test]
fn purge_restores_an_object_that_was_staged_during_the_deletion() {
    let fixture = Fixture::new();
    let replica = &fixture.replica;
    let first = &fixture.first;
    let outdated = fixture.commit(first, &[("same", b"same")]);
    replica.follow(&fixture.log(first, &[])).unwrap();
    let folder = fixture.root.path().join("shop");
    let owner = OwnerClone::open(&fixture.clone).unwrap();
    Workspace::new(folder.clone(), replica.clone(), owner).create("task/3", first).unwrap();
    fs::write(folder.join("same"), "same").unwrap();
    isolated(&folder).run(&["add", "same"]).unwrap();
    replica.forget_arrivals().unwrap();

    // No scan sees the workspace until the garbage has left the replica.
    let is_deleted = || replica.git().line(&["cat-file", "-e", &outdated]).unwrap().is_none();
    let workspaces = || Vec::from_iter(is_deleted().then(|| folder.clone()));
    replica.erase(replica.garbage().unwrap(), &workspaces).unwrap();
    replica.restore_trash().unwrap();
    assert!(is_deleted());
    assert_eq!(isolated(&folder).text(&["cat-file", "blob", ":same"]).unwrap(), "same");
}

#[test]
fn resolution_shows_conflicts_and_additions_but_not_the_approved_change() {
    let fixture = Fixture::new();
    let commit = |parent: &CommitId, files: &[(&str, &str)]| {
        let files: Vec<_> = files.iter().map(|(name, text)| (*name, text.as_bytes())).collect();
        fixture.commit(parent, &files)
    };
    let old = commit(&fixture.first, &[("list", "1\n2\n3\n4\n5\n")]);
    let own = [("a.txt", "mine\n"), ("list", "x\n2\n3\n4\n5\n"), ("cart", "c"), ("logo", "\0a")];
    let approved = commit(&old, &own);
    let theirs = [("a.txt", "yours\n"), ("list", "1\n2\n3\n4\ny\n"), ("tax", "t"), ("logo", "\0b")];
    let base = commit(&old, &theirs);
    let resolved = [("a.txt", "both\n"), ("list", "x\n2\n3\n4\ny\n"), ("extra", "e")];
    let result = commit(&commit(&base, &own), &resolved);

    let mut diff = Vec::new();
    fixture.replica.write_diff_since(Some(&[old, approved]), [&base, &result], &mut diff).unwrap();
    let diff = String::from_utf8(diff).unwrap();
    let files = diff.lines().filter_map(|it| it.strip_prefix("diff --git a/")?.split(' ').next());
    assert_eq!(Vec::from_iter(files), ["a.txt", "extra", "logo"]);
    assert!(diff.contains("-yours\n-=======\n-mine\n->>>>>>> approved\n+both\n"), "{diff}");
}
