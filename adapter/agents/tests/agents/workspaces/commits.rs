//! A result is one commit, made with the owner's configuration and never with the agent's.

use std::path::Path;

use super::support::{
    Shop, commit, conflict, done, git, head, read, refusal, repository, script, write,
};

#[test]
fn a_result_is_one_commit_by_the_owner() {
    let shop = Shop::new();
    write(&shop.root.join("identity"), "[user]\nname = \"A \\\"B\\\" C\"\n");
    let condition = format!("includeIf.gitdir:{}/.path", shop.clone.display());
    shop.configure(&condition, shop.root.join("identity").to_str().unwrap());
    let workspace = shop.create(&shop.base);
    let base = &shop.base;
    let folder = workspace.folder();
    write(&folder.join("a"), "a");
    commit(folder, "Add a");
    write(&folder.join("b"), "b");
    write(&folder.join(".git/index.lock"), "");
    let first = done(&workspace, base, base).1;
    assert_eq!((head(folder), git(folder, &["status", "--short"])), (first, String::new()));
    write(&folder.join("c"), "c");
    let (parent, result, notes) = done(&workspace, base, base);
    assert_eq!((&parent, notes.as_str()), (base, ""));
    assert_eq!(shop.names(&result), ".gitignore a b c cart.txt");
    assert_eq!(shop.show(&result, "%P %an <%ae>"), format!("{base} A \"B\" C <owner@example.com>"));
    assert_eq!(shop.show(&result, "%B"), "Fix the cart\n\nSquashed commits:\n* Add a");
    assert!(shop.show(&result, "%ct") >= shop.show(base, "%ct"));
}

#[test]
fn without_an_identity_the_commit_is_by_nexus() {
    let shop = Shop::new();
    shop.configure("user.name", "");
    let workspace = shop.create(&shop.base);
    write(&workspace.folder().join("a"), "a");
    let (_, result, notes) = done(&workspace, &shop.base, &shop.base);
    assert!(shop.show(&result, "%an") == "nexus" && notes.contains("user.name"), "{notes}");
}

#[test]
fn commits_are_signed_without_a_prompt_and_a_signing_failure_is_an_error() {
    let shop = Shop::new();
    let gpg = shop.root.join("gpg");
    script(&gpg, "exit 2");
    shop.configure("gpg.format", "openpgp");
    shop.configure("gpg.program", gpg.to_str().unwrap());
    shop.configure("commit.gpgSign", "true");
    let workspace = shop.create(&shop.base);
    write(&workspace.folder().join("a"), "a");
    workspace.snapshot(&shop.base).unwrap();
    workspace.commit(&shop.base, &shop.base, "Fix").unwrap_err();
    script(&gpg, r#"cat >/dev/null; printf '\n[GNUPG:] SIG_CREATED \n' >&2; echo "signed $*""#);
    let result = done(&workspace, &shop.base, &shop.base).1;
    let object = shop.in_replica(&["cat-file", "commit", &result]);
    assert!(object.contains("gpgsig signed --batch --pinentry-mode error"), "{object}");
}

#[test]
fn the_owners_hooks_can_refuse_and_change_a_commit() {
    let shop = Shop::new();
    shop.configure("core.hooksPath", ".husky/_");
    let hook = "grep KEY cart.txt && exit 7\necho formatted >cart.txt && git add cart.txt";
    script(&shop.clone.join(".husky/_/pre-commit"), hook);
    let workspace = shop.create(&shop.base);
    script(&workspace.folder().join(".husky/_/pre-commit"), "true");
    write(&workspace.folder().join("cart.txt"), "KEY=1\n");
    workspace.snapshot(&shop.base).unwrap();
    assert!(refusal(&workspace, &shop.base, &shop.base).ends_with("\nKEY=1"));
    write(&workspace.folder().join("cart.txt"), "no secret\n");
    let result = done(&workspace, &shop.base, &shop.base).1;
    assert_eq!(shop.in_replica(&["show", &format!("{result}:cart.txt")]), "formatted");
}

#[test]
fn a_silent_hook_is_named_with_its_exit_code() {
    let shop = Shop::new();
    script(&shop.clone.join(".git/hooks/pre-commit"), "git -c alias.x='!false' x || true");
    script(&shop.clone.join(".git/hooks/commit-msg"), "exit 7");
    let workspace = shop.create(&shop.base);
    write(&workspace.folder().join("a"), "a");
    assert_eq!(
        refusal(&workspace, &shop.base, &shop.base),
        "the commit-msg hook refused the commit with exit code 7, and printed nothing"
    );
}

#[test]
fn the_owners_filters_run_with_the_owners_keys() {
    let shop = Shop::new();
    write(&shop.clone.join(".git/git-crypt/keys/default"), "n-za-m");
    let filter = r#"tr a-z "$(cat "$(git rev-parse --git-dir)/git-crypt/keys/default")""#;
    shop.configure("filter.crypt.clean", filter);
    shop.configure("filter.crypt.smudge", filter);
    write(&shop.clone.join(".gitattributes"), "secret filter=crypt\n");
    let base = shop.advance("secret", "abc");
    let workspace = shop.create(&base);
    assert_eq!(read(&workspace.folder().join("secret")), "abc");
    write(&workspace.folder().join("secret"), "abcd");
    let result = done(&workspace, &base, &base).1;
    assert_eq!(shop.in_replica(&["show", &format!("{result}:secret")]), "nopq");
}

/// Gives a repository a filter, a file monitor and hooks. Each creates `ran`.
fn configure_commands(folder: &Path, ran: &Path) {
    let command = format!("touch {}; cat", ran.display());
    for name in ["filter.x.clean", "filter.x.smudge", "core.fsmonitor"] {
        git(folder, &["config", name, &command]);
    }
    write(&folder.join(".git/info/attributes"), "* filter=x\n");
    for hook in ["pre-commit", "post-index-change", "reference-transaction"] {
        script(&folder.join(".git/hooks").join(hook), &command);
    }
}

#[test]
fn config_and_hooks_of_a_workspace_never_run() {
    let shop = Shop::new();
    let library = repository(&shop.root.join("library"));
    git(&shop.clone, &["submodule", "-q", "add", library.to_str().unwrap(), "sub"]);
    let base = shop.advance("cart.txt", "with a submodule\n");
    let workspace = shop.create(&base);
    let ran = shop.root.join("ran");
    for folder in [workspace.folder().to_owned(), workspace.folder().join("sub")] {
        write(&folder.join("cart.txt"), "two\n");
        commit(&folder, "step");
    }
    for folder in [workspace.folder().to_owned(), workspace.folder().join("sub")] {
        configure_commands(&folder, &ran);
        write(&folder.join("cart.txt"), "six\n");
    }
    let newer = shop.advance("new.txt", "new\n");
    workspace.snapshot(&base).unwrap();
    workspace.move_to_base(&base, &newer).unwrap();
    done(&workspace, &base, &newer);
    workspace.remove(&shop.root.join("aside")).unwrap();
    assert!(!ran.exists());
}

#[test]
fn an_unfinished_rebase_or_cherry_pick_is_refused() {
    let shop = Shop::new();
    let newer = shop.advance("cart.txt", "theirs\n");
    let workspace = shop.create(&shop.base);
    write(&workspace.folder().join("cart.txt"), "ours\n");
    commit(workspace.folder(), "step");
    for command in ["rebase", "cherry-pick"] {
        conflict(workspace.folder(), &[command, &newer]);
        let why = refusal(&workspace, &shop.base, &newer);
        assert!(why.starts_with(&format!("`git {command}` is unfinished")), "{why}");
        git(workspace.folder(), &[command, "--abort"]);
    }
}

#[test]
fn a_commit_that_other_machines_would_reject_is_refused() {
    let shop = Shop::new();
    let workspace = shop.create(&shop.base);
    write(&workspace.folder().join(".gitmodules"), "[submodule \"../x\"]\n\tpath = x\n");
    let why = refusal(&workspace, &shop.base, &shop.base);
    assert!(why.contains("gitmodulesName"), "{why}");
}
