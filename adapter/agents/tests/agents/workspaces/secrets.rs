//! The values of `nexus secret` stay out of checkpoints and results.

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
    let (folder, cart) = (workspace.folder(), workspace.folder().join("cart.txt"));
    write(&cart, VALUE);
    write(&folder.join("tax.txt"), KNOWN);
    commit(folder, &format!("Use {VALUE}"));
    assert!(refusal(&workspace, &base, &base).contains("a secret is in cart.txt:"));

    // This move commits the files in the replica.
    let head = shop.advance("other.txt", "other\n");
    workspace.move_to_base(&base, &head, "Fix the cart").unwrap();
    let snapshot = workspace.snapshot(&head).unwrap();
    assert_eq!(snapshot.changed, ["tax.txt"]);
    assert!(!history(&snapshot.commit).contains(VALUE));
    let notes = shop.workspace("two").restore("task/1", &head, &snapshot.commit).unwrap();
    assert!(notes.concat().contains("a secret in cart.txt"), "{notes:?}");

    write(&cart, "two\n");
    assert!(!history(&done(&workspace, &head, &head).1).contains(VALUE));

    write(&folder.join("env.txt"), VALUE);
    assert!(!history(&workspace.snapshot(&head).unwrap().commit).contains(VALUE));
    workspace.remove(&shop.root.join("aside")).unwrap();
    assert_eq!(read(&shop.root.join("aside/env.txt")), VALUE);
}
