//! Checks and merges with real git and a real shell.

use std::fs;

use futures::FutureExt as _;

use super::*;
use crate::checks::pool::Pool;
use crate::fixture::Fixture;

fn pool(repo: &Fixture) -> Pool {
    Pool::new(repo.folder.path().join("checks"))
}

async fn open(repo: &Fixture, pool: &Pool) -> CheckWorkspace {
    let slot = pool.for_queue().await;
    CheckWorkspace::new(repo.workspace(slot.folder()), slot, Jobs::new())
}

fn commands(setup: Option<&str>, check: &str) -> Commands {
    Commands { setup: setup.map(str::to_owned), check: Some(check.into()), ..Commands::default() }
}

async fn check(workspace: &CheckWorkspace, commit: &CommitId, commands: &Commands) -> Check {
    let checkout = workspace.check_out(commit, commands).await.unwrap();
    workspace.check(commit, &checkout, commands, None).await.unwrap()
}

#[tokio::test]
async fn check_sees_the_exact_commit_and_only_declared_caches() {
    let repo = Fixture::new();
    let workspace = open(&repo, &pool(&repo)).await;
    let first = repo.commit(&repo.root, "a", "1");
    let second = repo.commit(&repo.root, "b", "2");
    let litter = "cat a && touch stray && echo > .gitignore";
    let ran = check(&workspace, &first, &commands(Some("touch cache"), litter)).await;
    assert!(ran.passed(), "{ran:?}");
    assert_eq!((ran.command.as_str(), &ran.commit), (litter, &first));
    for (caches, files) in [(Some(vec!["/cache".to_owned()]), "b\ncache"), (None, "b")] {
        let list = Commands { caches, ..commands(None, "ls; exit 3") };
        let ran = check(&workspace, &second, &list).await;
        assert_eq!((ran.exit_code, ran.output.trim()), (Some(3), files));
    }
}

#[tokio::test]
async fn checkout_with_the_cache_of_another_task_differs_from_that_of_the_queue() {
    let repo = Fixture::new();
    let pool = pool(&repo);
    let queue = open(&repo, &pool).await;
    let slot = pool.for_task().await;
    let task = CheckWorkspace::new(repo.workspace(slot.folder()), slot, Jobs::new());
    let build = Commands { caches: Some(vec!["/cache".into()]), ..commands(None, "touch cache") };
    check(&queue, &repo.root, &build).await;
    let deciding = queue.check_out(&repo.root, &build).await.unwrap();
    assert_eq!(task.check_out(&repo.root, &build).await.unwrap(), deciding);
    check(&task, &repo.root, &build).await;
    assert_ne!(task.check_out(&repo.root, &build).await.unwrap(), deciding);
}

#[tokio::test]
async fn stale_object_file_goes_and_the_default_caches_stay() {
    let repo = Fixture::new();
    let workspace = open(&repo, &pool(&repo)).await;
    let mut commit = repo.commit(&repo.root, ".gitignore", "*.o\ntarget\nnode_modules\n.venv\n");
    for name in ["Cargo.toml", "package.json", "uv.lock"] {
        commit = repo.commit(&commit, name, "");
    }
    let build = "for it in . .venv java/target node_modules target; do mkdir -p $it; \
                 touch $it/tax.o; done";
    assert!(check(&workspace, &commit, &commands(None, build)).await.passed());
    let find = commands(None, "find . -name tax.o | LC_ALL=C sort");
    let kept = "./.venv/tax.o\n./node_modules/tax.o\n./target/tax.o\n";
    assert_eq!(check(&workspace, &commit, &find).await.output, kept);
    let without = Commands { caches: Some(Vec::new()), ..find };
    assert_eq!(check(&workspace, &commit, &without).await.output, "");
}

#[tokio::test]
async fn failed_setup_is_a_failed_check_that_says_so() {
    let repo = Fixture::new();
    let workspace = open(&repo, &pool(&repo)).await;
    let setup = "seq 100000; exit 7";
    let ran = check(&workspace, &repo.root, &commands(Some(setup), "touch ran")).await;
    assert_eq!((ran.command.as_str(), ran.exit_code), (setup, Some(7)));
    assert!(ran.output.starts_with(SETUP_FAILED) && ran.output.contains("100000"), "{ran:?}");
    assert_eq!(ran.output.lines().count(), 100_001);
    assert!(!workspace.slot.folder().join("ran").exists());
}

#[tokio::test]
async fn hanging_check_fails_at_its_timeout() {
    let repo = Fixture::new();
    let workspace = open(&repo, &pool(&repo)).await;
    let hanging = Commands { timeout: Duration::from_millis(50), ..commands(None, "sleep 600") };
    let ran = check(&workspace, &repo.root, &hanging).await;
    assert!(ran.timed_out && !ran.passed());
}

#[tokio::test]
async fn damaged_workspace_is_repaired() {
    let repo = Fixture::new();
    let workspace = open(&repo, &pool(&repo)).await;
    let commit = repo.commit(&repo.root, "a", "1");
    for damage in ["touch .git/index.lock", "echo x > .git/index", "rm -rf .git"] {
        assert!(check(&workspace, &repo.root, &commands(None, damage)).await.passed());
        let ran = check(&workspace, &commit, &commands(None, "cat a")).await;
        assert!(ran.passed(), "after {damage}: {ran:?}");
    }
}

#[tokio::test]
async fn conflict_leaves_the_workspace_usable() {
    let repo = Fixture::new();
    let workspace = open(&repo, &pool(&repo)).await;
    let [head, rival, other] = [("a", "1"), ("a", "2"), ("b", "3")]
        .map(|(name, text)| repo.commit(&repo.root, name, text));
    let [rival, other] = [rival, other].map(|result| Commits { base: repo.root.clone(), result });
    let merged = workspace.apply(&head, &rival, None).await.unwrap();
    assert!(matches!(&merged, Merged::Conflict(files) if *files == ["a"]), "{merged:?}");
    let Merged::Commit(merged) = workspace.apply(&head, &other, None).await.unwrap() else {
        panic!("different files do not conflict");
    };
    assert_eq!(repo.replica.parents(&merged).unwrap(), [head]);
    assert_eq!(check(&workspace, &merged, &commands(None, "cat a b")).await.output, "13");
}

#[tokio::test]
async fn pre_push_hook_that_only_uploads_large_files_is_skipped() {
    let repo = Fixture::new();
    let workspace = open(&repo, &pool(&repo)).await;
    let hooks = repo.folder.path().join("clone/.git/hooks");
    fs::create_dir_all(&hooks).unwrap();
    let lfs = "#!/bin/sh\ncommand -v git-lfs >/dev/null 2>&1 || { echo >&2 missing; exit 2; }\n\
               git lfs pre-push \"$@\"\n";
    for (end, mode, runs) in [("", 0o700, false), ("scan", 0o700, true), ("scan", 0o600, false)] {
        let script = format!("{lfs}{end}");
        nexus_rt::write_atomic(&hooks.join("pre-push"), script.as_bytes(), mode).unwrap();
        assert_eq!(workspace.find_pre_push().await.unwrap().is_some(), runs, "{script}");
    }
}

#[tokio::test]
async fn abandoned_git_work_keeps_the_slot_until_it_ends() {
    let repo = Fixture::new();
    let pool = pool(&repo);
    let workspace = open(&repo, &pool).await;
    let (finish, finished) = std::sync::mpsc::channel::<()>();
    assert!(workspace.git(move |_| Ok(finished.recv())).now_or_never().is_none());
    drop(workspace);
    assert!(pool.for_queue().now_or_never().is_none());
    drop(finish);
    pool.for_queue().await;
}
