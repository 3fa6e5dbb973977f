//! In the sandbox, the workspace has the path of the owner's clone.

use nexus_tests::repos::{write_file, write_script};

use super::trial::{ADD_NOTE, PYTHON, TEST, pair_with};
use super::{output_of, try_check};
use crate::repos::{DESK, assert_has};

#[tokio::test(flavor = "multi_thread")]
async fn editable_install_tests_the_workspace_and_never_the_clone() {
    let script = (".scripts/Break the shop", "echo 'ONE = 2' > src/shop.py");
    let team = pair_with(&[("src/shop.py", "ONE = 1\n"), ("test_shop.py", TEST), script]).await;
    let desk = &team.machines[DESK];
    let clone = desk.clone_folder().display().to_string();
    write_file(&desk.clone_folder().join("src/shop.py"), "ONE = 'not committed'\n");
    // An editable install puts the clone on Python's path in the same way.
    let check = format!("PYTHONPATH={clone}/src {PYTHON} -B -m unittest");

    let sources = format!("{clone}/src");
    for options in [&[][..], &["--allow-path", &clone], &["--allow-path", &sources]] {
        let found = try_check(desk, &check, options).await;
        assert_eq!(found["result"]["passed"], true, "{options:?}: {found}");
        assert_eq!(found["failsOnBrokenSources"], true, "{options:?}: {found}");
    }

    desk.git(&["checkout", "src"]).await;
    desk.add_repository(&["--sandbox", "--max-agents=1"]).await;
    let id = team.add_plain_task("Break the shop", &[]).await;
    team.wait_for(&id, "a failed check", |task| !task.steps("check failed").is_empty()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn allowed_paths_are_where_the_project_expects_them() {
    let team = pair_with(&[(".gitignore", "/local.db\n"), ADD_NOTE]).await;
    let desk = &team.machines[DESK];
    let clone = desk.clone_folder();
    let files = ["../fixtures/prices", "data/large", "local.db"];
    for name in files.iter().chain(&["diary"]) {
        write_file(&clone.join(name), &format!("{name}\n"));
    }
    let allowed = ["fixtures", "shop/data", "shop/local.db", "shop/diary"];
    let allowed = allowed.map(|name| format!("--allow-path={}", desk.home().join(name).display()));
    let allowed = allowed.each_ref().map(String::as_str);

    let check = format!("pwd -P; cat {} && test ! -e diary && touch new", files.join(" "));
    let output = output_of(desk, &check, &allowed).await;
    assert_eq!(output, format!("{}\n{}\n", clone.display(), files.join("\n")));
    assert!(!clone.join("new").exists());

    // No mount point ends up in a commit.
    desk.add_repository(&["--sandbox", "--max-agents=1", "--setup", "test -s local.db"]).await;
    let id = team.add_plain_task("Add a note", &[]).await;
    let task = team.wait_for_stage(&id, "review").await;
    assert_eq!(task.0["evidence"]["files"], serde_json::json!(["NOTE"]), "{task}");
}

#[tokio::test(flavor = "multi_thread")]
async fn git_finds_the_keys_of_git_crypt_and_hooks_find_the_clones_path() {
    let team = pair_with(&[]).await;
    let desk = &team.machines[DESK];
    let clone = desk.clone_folder();
    write_file(&clone.join(".git/git-crypt/keys/default"), "the key\n");
    let hook = format!("#!/bin/sh\ncat {}/installed .git/git-crypt/keys/*; false", clone.display());
    write_script(&clone.join(".git/hooks/pre-commit"), &hook);

    let setup = ["--setup", "echo tool > installed"];
    let found = try_check(desk, "cat .git/git-crypt/keys/default", &setup).await;
    assert_eq!(found["result"]["output"], "the key\n", "{found}");
    assert_has(found["failedHook"].as_str().unwrap(), "tool\nthe key");
}
