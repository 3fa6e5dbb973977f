//! Nothing that a container writes into its workspace runs on the host, or reads the host's files.

use std::os::unix::fs::symlink;

use nexus_agents::repos::{Isolation, Workspace};

use super::support::{Shop, commit, done, head, repository, script, write};

fn create(shop: &Shop) -> Workspace {
    let workspace = shop.workspace("one").with_isolation(Isolation::Container { image: None });
    workspace.create("task/1", &shop.base).unwrap();
    workspace
}

#[test]
fn filters_and_hooks_never_run_on_the_host_for_a_container() {
    let shop = Shop::new();
    let ran = shop.root.join("ran");
    let touch = format!("touch '{}'; cat", ran.display());
    shop.configure("filter.tidy.clean", "./tidy.sh");
    script(&shop.clone.join(".git/hooks/pre-commit"), &touch);
    let workspace = create(&shop);
    script(&workspace.folder().join("tidy.sh"), &touch);
    let error = workspace.commit(&shop.base, &shop.base, "Tidy").unwrap_err().to_string();
    assert!(error.contains("hooks have no container"), "{error}");
    write(&workspace.folder().join(".gitattributes"), "*.md filter=tidy\n");
    write(&workspace.folder().join("notes.md"), "notes\n");
    // A handle that knows nothing of containers, as that of the cleanup.
    let error = shop.workspace("one").snapshot(&shop.base).unwrap_err().to_string();
    assert!(error.contains("no custom git filter") && !ran.exists(), "{error}");
}

#[test]
fn container_cannot_commit_files_or_subjects_of_another_repository() {
    let shop = Shop::new();
    let diary = repository(&shop.root.join("diary"));
    write(&diary.join("secret"), "secret\n");
    commit(&diary, "A private subject");
    let workspace = create(&shop);
    let folder = workspace.folder();
    let alternates = folder.join(".git/objects/info/alternates");
    let own = std::fs::read_to_string(&alternates).unwrap();
    write(&alternates, format!("{own}{}\n", diary.join(".git/objects").display()));
    write(&folder.join(".git/refs/heads/task/1"), format!("{}\n", head(&diary)));
    symlink(&diary, folder.join("link")).unwrap();
    write(&folder.join("src/new.txt"), "new\n");
    let (_, result, notes) = done(&workspace, &shop.base, &shop.base);
    assert!(notes.contains("messages of the agent's commits are left out"), "{notes}");
    assert_eq!(shop.names(&result), ".gitignore cart.txt link src/new.txt");
    assert_eq!(shop.show(&result, "%B"), "Fix the cart");
}

#[test]
fn messages_that_a_new_base_leaves_out_are_named_in_the_review() {
    let shop = Shop::new();
    let diary = repository(&shop.root.join("diary"));
    write(&diary.join("secret"), "secret\n");
    commit(&diary, "A private subject");
    let workspace = create(&shop);
    let folder = workspace.folder();
    let alternates = folder.join(".git/objects/info/alternates");
    let own = std::fs::read_to_string(&alternates).unwrap();
    write(&alternates, format!("{own}{}\n", diary.join(".git/objects").display()));
    write(&folder.join(".git/refs/heads/task/1"), format!("{}\n", head(&diary)));
    write(&folder.join("src/new.txt"), "new\n");
    let new = shop.advance("other.txt", "other\n");
    workspace.move_to_base(&shop.base, &new).unwrap();
    let (_, _, notes) = done(&workspace, &new, &new);
    assert!(notes.contains("messages of the agent's commits are left out"), "{notes}");
}
