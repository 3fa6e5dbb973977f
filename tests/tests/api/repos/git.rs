//! Fetches and pushes with plain git.

use nexus_tests::process::TIMEOUT;
use nexus_tests::{skip, wait};

use super::{
    Machine, assert_refused, assert_says, assert_succeeded, commit, git, path, try_git, two_holders,
};

#[tokio::test(flavor = "multi_thread")]
async fn push_reaches_a_second_machine_before_it_is_acknowledged() {
    let (mut desk, lap) = two_holders().await;
    let head = commit(&desk.shop, "cart.txt", "empty").await;
    git(&desk.shop, &["push", "nexus", "main"]).await;
    git(&lap.replica().await, &["--git-dir=.", "cat-file", "-e", &head]).await;
    git(&lap.shop, &["pull", "--ff-only", "nexus", "main"]).await;
    assert_eq!(git(&lap.shop, &["rev-parse", "HEAD"]).await, head);
    assert!(!git(&lap.shop, &["ls-remote", "nexus"]).await.contains("refs/nexus"));

    // A start rewrites the launcher, as it has to after the binary has moved.
    let launcher = desk.node.data().join("repos/nexus-git");
    desk.node.terminate().await;
    std::fs::remove_file(&launcher).unwrap();
    desk.node.start(&[]).await;
    wait::file(&launcher, TIMEOUT).await;
    assert!(git(&desk.shop, &["ls-remote", "nexus"]).await.contains(&head));
}

#[tokio::test(flavor = "multi_thread")]
async fn only_known_branches_are_accepted_and_a_force_push_keeps_the_old_head() {
    let desk = Machine::desk().await;
    let head = commit(&desk.shop, "cart.txt", "").await;
    assert_succeeded(&desk.add(&["--max-agents", "0"]).await);
    commit(&desk.shop, "coupon.txt", "").await;
    git(&desk.shop, &["tag", "-a", "-m", "one", "v1"]).await;
    let replica = desk.replica().await;
    for remote in ["nexus", path(&replica)] {
        for (words, reason) in [
            (":main", "cannot be deleted"),
            ("v1", "keeps no tags"),
            ("--force v1:refs/heads/main", "is not a commit"),
            ("main:feature", "no other branches"),
            ("main:refs/heads/task/7", "has no task 7"),
            ("main:refs/nexus/pins/x", "hidden ref"),
            ("--atomic main main:feature", "without --atomic"),
        ] {
            let push: Vec<&str> = ["push", remote].into_iter().chain(words.split(' ')).collect();
            assert_refused(&try_git(&desk.shop, &push).await, reason);
        }
    }
    assert_eq!(desk.listed().await["head"], head);
    assert_eq!(git(&desk.shop, &["ls-remote", "--refs", "nexus"]).await.lines().count(), 1);

    git(&desk.shop, &["push", path(&replica), "main"]).await;
    let pushed = git(&desk.shop, &["rev-parse", "HEAD"]).await;
    assert_eq!(desk.listed().await["head"], pushed);

    git(&desk.shop, &["push", "--force", "nexus", "HEAD^:main"]).await;
    assert_eq!(desk.listed().await["head"], head);
    assert!(git(&desk.shop, &["ls-remote", "nexus", "rescued/*"]).await.starts_with(&pushed));
}

#[tokio::test(flavor = "multi_thread")]
async fn dangerous_and_oversized_packs_are_refused() {
    let desk = Machine::desk().await;
    let head = git(&desk.shop, &["rev-parse", "HEAD"]).await;
    assert_succeeded(&desk.add(&["--max-agents", "0"]).await);
    // A tree with a file called `.git`, whose content is the README.
    let blob = git(&desk.shop, &["rev-parse", "HEAD:README.md"]).await;
    let id = data_encoding::HEXLOWER.decode(blob.as_bytes()).unwrap();
    std::fs::write(desk.home.path().join("tree"), [b"100644 .git\0".to_vec(), id].concat())
        .unwrap();
    let tree =
        git(&desk.shop, &["hash-object", "-w", "-t", "tree", "--literally", "../tree"]).await;
    let bad = git(&desk.shop, &["commit-tree", "-p", "HEAD", "-m", "bad", &tree]).await;
    let pushed = try_git(&desk.shop, &["push", "nexus", &format!("{bad}:main")]).await;
    assert_refused(&pushed, "hasDotgit");

    let replica = desk.replica().await;
    let limit = "receive.maxInputSize";
    assert_eq!(git(&replica, &["config", "--file=config", limit]).await, "4g");
    git(&replica, &["config", "--file=config", limit, "100"]).await;
    commit(&desk.shop, "cart.txt", "empty").await;
    assert_refused(&try_git(&desk.shop, &["push", "nexus", "main"]).await, "maximum allowed size");
    assert_eq!(desk.listed().await["head"], head);
}

#[tokio::test(flavor = "multi_thread")]
async fn one_of_two_concurrent_pushes_wins() {
    let (desk, lap) = two_holders().await;
    let commits =
        [commit(&desk.shop, "desk.txt", "").await, commit(&lap.shop, "lap.txt", "").await];
    let push = ["push", "nexus", "main"];
    let (first, second) = tokio::join!(try_git(&desk.shop, &push), try_git(&lap.shop, &push));
    let (winner, loser, refusal) =
        if first.status.success() { (0, &lap, second) } else { (1, &desk, first) };
    // git itself refuses the push if the other one has already arrived.
    let reason = if refusal.stderr.contains("fetch first") { "fetch first" } else { "has moved" };
    assert_refused(&refusal, reason);
    assert_eq!(desk.listed().await["head"], commits[winner]);

    git(&loser.shop, &["pull", "--rebase", "nexus", "main"]).await;
    git(&loser.shop, &push).await;
    assert_eq!(desk.listed().await["head"], git(&loser.shop, &["rev-parse", "HEAD"]).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn branch_of_a_claimed_task_can_be_pushed_and_fetched() {
    let (desk, lap) = two_holders().await;
    let add = ["task", "add", "Add a cart", "-c", "it works", "--project", "shop", "--as", "anna"];
    assert_succeeded(&desk.node.nexus(&add).await);
    let result = commit(&desk.shop, "cart.txt", "empty").await;
    let push = ["push", "--force", "nexus", "HEAD:refs/heads/task/1"];
    assert_refused(&try_git(&desk.shop, &push).await, "task in progress");
    assert_refused(&try_git(&desk.shop, &push).await, "task 1 is ");
    assert_succeeded(&desk.node.nexus(&["task", "claim", "1", "--as", "ben"]).await);
    git(&desk.shop, &push).await;

    git(&desk.shop, &["commit", "--amend", "-m", "rewritten"]).await;
    assert_refused(&try_git(&desk.shop, &push).await, "refuses force pushes");
    git(&lap.shop, &["fetch", "nexus", "task/1"]).await;
    assert_eq!(git(&lap.shop, &["rev-parse", "FETCH_HEAD"]).await, result);
    assert_ne!(lap.listed().await["head"], result);
}

#[tokio::test(flavor = "multi_thread")]
async fn without_a_quorum_or_a_node_fetch_warns_and_push_is_refused() {
    let (mut desk, mut lap) = two_holders().await;
    let head = git(&lap.shop, &["rev-parse", "HEAD"]).await;
    let replica = lap.replica().await;
    commit(&lap.shop, "cart.txt", "").await;
    desk.node.kill();
    for (has_node, cause) in [(true, "no majority"), (false, "nexus is not running")] {
        if !has_node {
            lap.node.terminate().await;
        }
        let fetched = try_git(&lap.shop, &["fetch", "nexus", "main"]).await;
        assert_says(&fetched, cause);
        assert_says(&fetched, "may be outdated");
        assert_eq!(git(&lap.shop, &["rev-parse", "FETCH_HEAD"]).await, head);
        assert_refused(&try_git(&lap.shop, &["push", "nexus", "main"]).await, "nothing was pushed");
        assert_refused(&try_git(&lap.shop, &["push", path(&replica), "main"]).await, cause);
    }
    assert_eq!(git(&replica, &["--git-dir=.", "rev-parse", "main"]).await, head);
}

#[tokio::test(flavor = "multi_thread")]
async fn lfs_content_travels_with_a_push_even_if_origin_is_unreachable() {
    let (desk, lap) = two_holders().await;
    if !try_git(&desk.shop, &["lfs", "version"]).await.status.success() {
        return skip("pushing Git LFS content", "git-lfs is not installed");
    }
    for machine in [&desk, &lap] {
        git(&machine.shop, &["lfs", "install", "--local"]).await;
    }
    git(&lap.shop, &["remote", "add", "origin", path(&lap.home.path().join("gone.git"))]).await;
    git(&lap.shop, &["config", "branch.main.remote", "origin"]).await;
    git(&desk.shop, &["lfs", "track", "*.bin"]).await;
    commit(&desk.shop, "model.bin", "weights").await;
    git(&desk.shop, &["push", "nexus", "main"]).await;

    git(&lap.shop, &["pull", "--ff-only", "nexus", "main"]).await;
    assert_eq!(std::fs::read_to_string(lap.shop.join("model.bin")).unwrap(), "weights");
}
