//! Applying a change as one commit, and its identity.

use nexus_agents::repos::Merged;

use super::support::{Shop, git, head, read, script};

#[test]
fn change_becomes_one_commit_without_its_ancestors() {
    let shop = Shop::new();
    let ours = shop.advance("cart.txt", "ours\n");
    git(&shop.clone, &["checkout", "-q", "--detach", &shop.base]);
    let rival = shop.advance("cart.txt", "theirs\n");
    shop.advance("other.txt", "other\n");
    git(&shop.clone, &["commit", "--amend", "--no-edit", "--author=Ben <ben@example.com>"]);
    let other = shop.publish();
    let workspace = shop.workspace("check");
    let folder = workspace.folder();
    workspace.reset(&shop.base).unwrap();
    assert_eq!(workspace.apply(&shop.base, &ours, None).unwrap(), Merged::Commit(ours.clone()));
    let conflict = workspace.apply(&shop.base, &rival, None).unwrap();
    assert_eq!(conflict, Merged::Conflict(vec!["cart.txt".into()]));

    let apply = || workspace.apply(&rival, &other, Some("#2: add")).unwrap();
    let Merged::Commit(applied) = apply() else { panic!() };
    assert_eq!(shop.show(&applied, "%P %an %cn %s"), format!("{ours} Ben Owner #2: add"));
    assert_eq!(read(&folder.join("cart.txt")), "ours\n");
    assert_eq!(apply(), Merged::Commit(applied.clone()), "the change is there already");
    assert_eq!((head(folder), git(folder, &["status", "--short"])), (applied, String::new()));
}

#[test]
fn change_id_ignores_line_numbers_but_not_whitespace_modes_or_binary_content() {
    let shop = Shop::new();
    let id = |before: &str, after: &str| {
        let base = shop.advance("list", before);
        let result = shop.advance("list", after);
        shop.replica.change_id(&base, &result).unwrap()
    };
    let appended = id("1\n2\n3\n", "1\n2\n3\nx\n");
    assert_eq!(id("a\n1\n2\n3\n", "a\n1\n2\n3\nx\n"), appended);
    assert_ne!(id("1\n2\n3\n", "1\n2\n3\n x\n"), appended);
    assert_ne!(id("1\n2\n3\n", "x\n1\n2\n3\n"), appended);
    assert_ne!(id("\0", "\0a"), id("\0", "\0b"));
    let base = shop.advance("list", "1\n2\n3\n");
    script(&shop.clone.join("list"), "");
    let executable = shop.advance("list", "1\n2\n3\nx\n");
    assert_ne!(shop.replica.change_id(&base, &executable).unwrap(), appended);
}
