//! The owner's clone, its remote `nexus`, and origin.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use nexus_agents::repos::{OwnerClone, PushOutcome};
use nexus_ids::CommitId;

use super::support::{Shop, commit, done, git, has_lfs, head, script, write};

const PUSH_TIMEOUT: Duration = Duration::from_secs(60);

/// Gives the clone a bare origin with the same commits.
fn add_origin(shop: &Shop) -> PathBuf {
    let origin = shop.root.join("origin.git");
    git(&shop.root, &["clone", "-q", "--bare", "shop", "origin.git"]);
    git(&shop.clone, &["remote", "add", "origin", &format!("file://{}", origin.display())]);
    origin
}

#[test]
fn missing_shallow_and_partial_clones_are_refused_with_the_fix() {
    let shop = Shop::new();
    shop.advance("cart.txt", "two\n");
    shop.owner().check_complete().unwrap();
    let error = OwnerClone::open(&shop.root.join("moved")).unwrap_err().to_string();
    assert!(error.contains("deleted or moved"), "{error}");
    let url = format!("file://{}", shop.clone.display());
    shop.configure("uploadpack.allowFilter", "true");
    for (name, option, fix) in
        [("a", "--depth=1", "--unshallow"), ("b", "--filter=blob:none", "without --filter")]
    {
        git(&shop.root, &["clone", "-q", "--no-checkout", option, &url, name]);
        let error = OwnerClone::open(&shop.root.join(name)).unwrap().check_complete().unwrap_err();
        assert!(error.to_string().contains(fix), "{error}");
    }
}

#[test]
fn id_and_default_branch_do_not_depend_on_the_checkout() {
    let shop = Shop::new();
    git(&shop.clone, &["checkout", "-q", "-b", "experiment"]);
    let newer = shop.advance("cart.txt", "two\n");
    let owner = shop.owner();
    assert_eq!(owner.default_branch().unwrap(), "main");
    assert_eq!(owner.repo_id(&newer).unwrap(), shop.base.0);
    assert_eq!(owner.tip("experiment").unwrap(), Some(newer));
    assert_eq!(owner.tip("experiment~1").unwrap(), None);
    assert!(!owner.has_commit(&"--all".into()).unwrap() && owner.repo_id("nothing").is_err());
}

#[test]
fn only_the_remote_that_nexus_made_is_replaced_or_removed() {
    let shop = Shop::new();
    let owner = shop.owner();
    for url in ["file:///old.git", "file:///new.git"] {
        owner.set_remote(url, "upload", "receive").unwrap();
    }
    assert_eq!(git(&shop.clone, &["remote", "get-url", "nexus"]), "file:///new.git\n");
    owner.remove_remote().unwrap();
    git(&shop.clone, &["remote", "add", "nexus", "../mine"]);
    owner.set_remote("file:///new.git", "upload", "receive").unwrap_err();
    owner.remove_remote().unwrap();
    assert_eq!(git(&shop.clone, &["remote", "get-url", "nexus"]), "../mine\n");
}

#[test]
fn fetch_changes_nothing_of_the_user() {
    let shop = Shop::new();
    let owner = shop.owner();
    assert_eq!(owner.fetch_origin(&shop.replica, "main").unwrap(), None);
    let origin = add_origin(&shop);
    let other = shop.root.join("other");
    git(&shop.root, &["clone", "-q", "origin.git", "other"]);
    commit(&other, "newer");
    git(&other, &["tag", "v1"]);
    git(&other, &["push", "-q", "origin", "main", "v1"]);
    let visible = || git(&shop.clone, &["for-each-ref", "refs/heads", "refs/tags", "refs/remotes"]);
    let before = visible();
    assert_eq!(owner.fetch_origin(&shop.replica, "main").unwrap(), Some(head(&other)));
    assert!(shop.replica.has(&head(&other)).unwrap());
    assert!(visible() == before && !shop.clone.join(".git/FETCH_HEAD").exists());
    assert_eq!(owner.fetch_origin(&shop.replica, "nothing").unwrap(), None);
    owner.fetch_origin(&shop.replica, "main:refs/heads/main").unwrap_err();
    fs::remove_dir_all(origin).unwrap();
    owner.fetch_origin(&shop.replica, "main").unwrap_err();
}

#[test]
fn push_never_forces_and_reports_origins_reason() {
    let shop = Shop::new();
    let origin = add_origin(&shop);
    let workspace = shop.create(&shop.base);
    write(&workspace.folder().join("a"), "a");
    let result = done(&workspace, &shop.base, &shop.base).1;
    let push = |commit: &CommitId, branch: &str, expected: Option<&CommitId>| {
        shop.owner().push_origin(&shop.replica, commit, branch, expected, &|| PUSH_TIMEOUT)
    };
    shop.owner().push_origin(&shop.replica, &result, "late", None, &|| Duration::ZERO).unwrap_err();
    assert_eq!(push(&result, "main", None).unwrap(), PushOutcome::Moved);
    assert_eq!(push(&result, "deleted", Some(&shop.base)).unwrap(), PushOutcome::Moved);
    assert_eq!(push(&result, "main", Some(&result)).unwrap(), PushOutcome::Moved, "rewound");
    for _ in 0..2 {
        assert_eq!(push(&result, "main", Some(&shop.base)).unwrap(), PushOutcome::Pushed);
    }
    push(&shop.base, "main", Some(&result)).unwrap_err();
    assert_eq!((head(&origin), head(&shop.clone)), (result.clone(), shop.base.clone()));
    script(&origin.join("hooks/pre-receive"), "echo protected; exit 1");
    git(&origin, &["config", "core.hooksPath", "hooks"]);
    let PushOutcome::Rejected(why) = push(&result, "task/1", None).unwrap() else { panic!() };
    assert!(why.ends_with("remote: protected"), "{why}");
}

#[test]
fn replacement_needs_the_lease() {
    let shop = Shop::new();
    let origin = add_origin(&shop);
    let workspace = shop.create(&shop.base);
    write(&workspace.folder().join("a"), "a");
    let result = done(&workspace, &shop.base, &shop.base).1;
    let replace = |commit: &CommitId, expected: &CommitId| {
        let owner = shop.owner();
        owner.replace_on_origin(&shop.replica, commit, "main", Some(expected), &|| PUSH_TIMEOUT)
    };
    assert_eq!(replace(&result, &shop.base).unwrap(), PushOutcome::Pushed);

    assert_eq!(replace(&shop.base, &shop.base).unwrap(), PushOutcome::Moved);
    assert_eq!(head(&origin), result);
    assert_eq!(replace(&shop.base, &result).unwrap(), PushOutcome::Pushed);
    assert_eq!(head(&origin), shop.base);
}

#[test]
fn push_uploads_lfs_objects() {
    if !has_lfs() {
        return;
    }
    let shop = Shop::new();
    git(&shop.clone, &["lfs", "install", "--local"]);
    let origin = add_origin(&shop);
    let workspace = shop.create(&shop.base);
    write(&workspace.folder().join(".gitattributes"), "*.bin filter=lfs -text\n");
    write(&workspace.folder().join("model.bin"), "weights");
    let result = done(&workspace, &shop.base, &shop.base).1;
    // A fetch brings the commit into the clone without its LFS object.
    shop.in_replica(&["update-ref", "refs/heads/main", &result]);
    let url = format!("file://{}", shop.replica.folder().display());
    git(&shop.clone, &["fetch", "-q", &url, "main:refs/remotes/nexus/main"]);
    let expected = Some(&shop.base);
    shop.owner().push_origin(&shop.replica, &result, "main", expected, &|| PUSH_TIMEOUT).unwrap();
    assert_eq!(fs::read_dir(origin.join("lfs/objects")).unwrap().count(), 1);
}

#[test]
fn open_clone_notices_a_new_setting_and_a_move() {
    let shop = Shop::new();
    let before = shop.owner();
    assert!(!before.has_origin().unwrap());
    add_origin(&shop);
    assert!(!before.is_unchanged() && before.has_origin().unwrap());

    let before = shop.owner();
    let moved = shop.root.join("two\nlines");
    fs::rename(&shop.clone, &moved).unwrap();
    assert!(!before.is_unchanged());
    git(&moved, &["config", "include.path", "later"]);
    let with_include = OwnerClone::open(&moved).unwrap();
    assert!(with_include.root() == moved && !with_include.is_unchanged());
}
