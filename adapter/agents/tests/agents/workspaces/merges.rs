//! Merges for the queue and for an agent, and conflicts that remain.

use nexus_agents::repos::Merged;

use super::support::{Shop, commit, done, git, head, read, refusal, write};

const EXAMPLE: &str = "<<<<<<< HEAD\na\n=======\nb\n>>>>>>> other\n";

#[test]
fn merge_fast_forwards_merges_or_undoes_a_conflict() {
    let shop = Shop::new();
    let ours = shop.advance("cart.txt", "ours\n");
    let [other, rival] = ["other.txt", "cart.txt"].map(|name| {
        git(&shop.clone, &["checkout", "-q", "--detach", &shop.base]);
        shop.advance(name, "theirs\n")
    });
    let workspace = shop.workspace("check");
    let folder = workspace.folder();
    workspace.reset(&shop.base).unwrap();
    assert_eq!(workspace.merge(&ours, "Merge").unwrap(), Merged::Commit(ours.clone()));
    assert_eq!(
        workspace.merge(&rival, "Merge").unwrap(),
        Merged::Conflict(vec!["cart.txt".into()])
    );
    assert_eq!(read(&folder.join("cart.txt")), "ours\n");
    let Merged::Commit(merged) = workspace.merge(&other, "Merge #2").unwrap() else { panic!() };
    assert_eq!(shop.show(&merged, "%P %an %s"), format!("{ours} {other} Owner Merge #2"));
    assert_eq!((head(folder), git(folder, &["status", "--short"])), (merged, String::new()));
}

#[test]
fn a_merged_head_becomes_the_base() {
    let shop = Shop::new();
    let workspace = shop.create(&shop.base);
    write(&workspace.folder().join("cart.txt"), "ours\n");
    let merged = shop.advance("new.txt", "new\n");
    for _ in 0..2 {
        assert!(workspace.start_merge(&merged).unwrap().is_empty());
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
        assert_eq!(workspace.start_merge(&newer).unwrap(), ["cart.txt"]);
    }
    assert_eq!(git(workspace.folder(), &["status", "--short"]), "UU cart.txt\n");
    let (snapshot, restored) = (workspace.snapshot(&shop.base).unwrap(), shop.workspace("two"));
    restored.restore("task/1", &shop.base, &snapshot.commit).unwrap();
    commit(workspace.folder(), "commit the markers");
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
    workspace.start_merge(&newer).unwrap_err();
    assert_eq!(workspace.snapshot(&shop.base).unwrap().changed, ["cart.txt"]);
    shop.configure("filter.broken.smudge", "cat");
    assert!(workspace.start_merge(&newer).unwrap().is_empty());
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
    workspace.start_merge(&newer).unwrap();
    write(&workspace.folder().join("icon"), "\0both");
    let (snapshot, restored) = (workspace.snapshot(&base).unwrap(), shop.workspace("two"));
    restored.restore("task/1", &base, &snapshot.commit).unwrap();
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
