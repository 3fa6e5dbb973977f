//! The values of `nexus secret` stay out of checkpoints, results and the replica.

use nexus_rt::secrets::Store;

use super::support::{Shop, commit, done, read, refusal, write};

const VALUE: &str = "pw-4f9c1e77";
const KNOWN: &str = "pw-in-the-base";

#[test]
fn secret_enters_no_checkpoint_or_result_and_no_work_is_lost() {
    let shop = Shop::new();
    let store = Store::of(&shop.root);
    store.set("NPM_TOKEN", VALUE).unwrap();
    store.set("DB_PASSWORD", KNOWN).unwrap();
    store.activate();
    let history = |tip: &str| shop.in_replica(&["log", "-p", "-m", tip]);
    let base = shop.advance("compose.yaml", KNOWN);
    let workspace = shop.create(&base);
    let folder = workspace.folder();
    let cart = workspace.folder().join("cart.txt");
    write(&cart, VALUE);
    write(&folder.join("tax.txt"), KNOWN);
    write(&folder.join("npmrc"), format!("token={VALUE}"));
    commit(folder, &format!("Use {VALUE}"));
    assert!(refusal(&workspace, &base, &base).contains("a secret is in cart.txt, npmrc:"));

    // A move would commit the files in the replica, so it waits.
    let head = shop.advance("other.txt", "other\n");
    assert_eq!(workspace.move_to_base(&base, &head).unwrap().base, base);
    assert_eq!(read(&cart), VALUE);
    let snapshot = workspace.snapshot(&base).unwrap();
    assert_eq!(snapshot.changed, ["tax.txt"]);
    assert!(!history(&snapshot.commit).contains(VALUE));
    let notes = shop.workspace("two").restore("task/1", &base, &snapshot.commit).unwrap();
    assert!(notes.concat().contains("a secret in cart.txt"), "{notes:?}");

    write(&cart, "two\n");
    write(&folder.join("npmrc"), "token=$NPM_TOKEN");
    assert_eq!(workspace.move_to_base(&base, &head).unwrap().base, head);
    assert!(!history(&done(&workspace, &head, &head).1).contains(VALUE));

    write(&folder.join("env.txt"), VALUE);
    assert!(!history(&workspace.snapshot(&head).unwrap().commit).contains(VALUE));
    workspace.remove(&shop.root.join("aside")).unwrap();
    assert_eq!(read(&shop.root.join("aside/env.txt")), VALUE);

    // This includes unreachable objects.
    let replica = nexus_git::Git::unconfined(&shop.root)
        .env("GIT_DIR", shop.in_replica(&["rev-parse", "--absolute-git-dir"]).trim());
    let objects = replica.text(&["cat-file", "--batch-all-objects", "--batch"]).unwrap();
    assert!(objects.contains(KNOWN) && !objects.contains(VALUE));
}
