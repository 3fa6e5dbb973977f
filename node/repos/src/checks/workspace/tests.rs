//! Checks and merges with real git and a real shell.

use futures::FutureExt as _;

use super::*;
use crate::checks::pool::Pool;
use crate::fixture::Fixture;

const TIMEOUT: Duration = Duration::from_secs(60);

fn pool(repo: &Fixture) -> Pool {
    Pool::new(repo.folder.path().join("checks"))
}

async fn open(repo: &Fixture, pool: &Pool) -> CheckWorkspace {
    let slot = pool.for_queue().await;
    CheckWorkspace::new(repo.workspace(slot.folder()), slot, Jobs::new())
}

#[tokio::test]
async fn check_sees_the_exact_commit_and_keeps_ignored_files() {
    let repo = Fixture::new();
    let workspace = open(&repo, &pool(&repo)).await;
    let (first, second) = (repo.commit(&repo.root, "a", "1"), repo.commit(&repo.root, "b", "2"));
    let litter = "cat a && touch stray && echo > .gitignore";
    let ran = workspace.check(&first, Some("touch cache"), litter, TIMEOUT, None).await.unwrap();
    assert!(ran.passed(), "{ran:?}");
    assert_eq!((ran.command.as_str(), &ran.commit), (litter, &first));
    let ran = workspace.check(&second, None, "ls; exit 3", TIMEOUT, None).await.unwrap();
    assert_eq!((ran.exit_code, ran.output.trim()), (Some(3), "b\ncache"));
}

#[tokio::test]
async fn failed_setup_is_a_failed_check_that_says_so() {
    let repo = Fixture::new();
    let workspace = open(&repo, &pool(&repo)).await;
    let setup = "seq 100000; exit 7";
    let ran = workspace.check(&repo.root, Some(setup), "touch ran", TIMEOUT, None).await.unwrap();
    assert_eq!((ran.command.as_str(), ran.exit_code), (setup, Some(7)));
    assert!(ran.output.starts_with(SETUP_FAILED) && ran.output.contains("100000"), "{ran:?}");
    assert!(ran.output.chars().count() <= OUTPUT_CHARS_MAX);
    assert!(!workspace.slot.folder().join("ran").exists());
}

#[tokio::test]
async fn hanging_check_fails_at_its_timeout() {
    let repo = Fixture::new();
    let workspace = open(&repo, &pool(&repo)).await;
    let ran = workspace.check(&repo.root, None, "sleep 600", Duration::from_millis(50), None).await;
    assert!(ran.is_ok_and(|ran| ran.timed_out && !ran.passed()));
}

#[tokio::test]
async fn damaged_workspace_is_repaired() {
    let repo = Fixture::new();
    let workspace = open(&repo, &pool(&repo)).await;
    let commit = repo.commit(&repo.root, "a", "1");
    for damage in ["touch .git/index.lock", "echo x > .git/index", "rm -rf .git"] {
        assert!(workspace.check(&repo.root, None, damage, TIMEOUT, None).await.unwrap().passed());
        let ran = workspace.check(&commit, None, "cat a", TIMEOUT, None).await.unwrap();
        assert!(ran.passed(), "after {damage}: {ran:?}");
    }
}

#[tokio::test]
async fn conflict_leaves_the_workspace_usable() {
    let repo = Fixture::new();
    let workspace = open(&repo, &pool(&repo)).await;
    let [head, rival, other] = [("a", "1"), ("a", "2"), ("b", "3")]
        .map(|(name, text)| repo.commit(&repo.root, name, text));
    let merged = workspace.merge(&head, &rival, "Merge").await.unwrap();
    assert!(matches!(&merged, Merged::Conflict(files) if *files == ["a"]), "{merged:?}");
    let Merged::Commit(merged) = workspace.merge(&head, &other, "Merge").await.unwrap() else {
        panic!("different files do not conflict");
    };
    assert!(repo.replica.is_ancestor(&head, &merged).unwrap());
    assert!(repo.replica.is_ancestor(&other, &merged).unwrap());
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
