//! Removing a repository, which loses no commit.

use nexus_tests::process::{TIMEOUT, text};
use nexus_tests::wait;

use super::{
    Machine, assert_refused, assert_says, assert_succeeded, commit, git, path, try_git, two_holders,
};

#[tokio::test(flavor = "multi_thread")]
async fn last_machine_keeps_the_commits_and_says_where() {
    let desk = Machine::desk().await;
    assert_succeeded(&desk.add(&[]).await);
    let only_in_nexus = commit(&desk.shop, "cart.txt", "").await;
    git(&desk.shop, &["push", "nexus", "main"]).await;
    git(&desk.shop, &["reset", "--hard", "HEAD~"]).await;
    let replica = desk.replica().await;
    assert_refused(&desk.repo(&["remove", "shpo"]).await, "did you mean shop?");

    let removed = desk.repo(&["remove", "shop", "--json"]).await.success().json();
    assert!(desk.listed().await.is_null() && !replica.exists());
    assert_eq!(git(&desk.shop, &["remote"]).await, "");
    assert_succeeded(&desk.add(&[]).await);
    git(desk.home.path(), &["clone", &text(&removed["keptIn"]), "kept"]).await;
    assert_eq!(git(&desk.home.path().join("kept"), &["rev-parse", "HEAD"]).await, only_in_nexus);
}

#[tokio::test(flavor = "multi_thread")]
async fn machine_with_the_only_copy_cannot_leave_until_another_has_it() {
    let (desk, mut lap) = two_holders().await;
    lap.node.terminate().await;
    let head = commit(&desk.shop, "cart.txt", "").await;
    wait::until("a push while lap is offline", TIMEOUT, async || {
        let pushed = try_git(&desk.shop, &["push", "nexus", "main"]).await;
        if pushed.status.success() { Ok(()) } else { Err(pushed) }
    })
    .await;
    let refused = desk.repo(&["remove", "shop"]).await;
    assert_refused(&refused, "the only copy of branch main");
    assert_refused(&refused, "bring lap online");

    lap.node.start(&[]).await;
    let removed = wait::until("the removal", TIMEOUT, async || {
        let removed = desk.repo(&["remove", "shop"]).await;
        if removed.status.success() { Ok(removed) } else { Err(removed) }
    })
    .await;
    assert_eq!(removed.stdout, "Removed shop from this machine. It stays on lap.\n");
    assert_says(&removed, "the remote `nexus` was removed");
    assert_refused(&desk.repo(&["remove", "shop"]).await, "run the command on lap");
    let copy = lap.home.path().join("copy");
    assert_says(&lap.repo(&["clone", "shop", path(&copy)]).await, &head[..7]);
}

#[tokio::test(flavor = "multi_thread")]
async fn last_machine_cannot_leave_an_unfinished_task() {
    let desk = Machine::desk().await;
    assert_succeeded(&desk.add(&["--max-agents", "0"]).await);
    let add = ["task", "add", "Add a cart", "-c", "it works", "--project", "shop", "--as", "anna"];
    assert_succeeded(&desk.node.nexus(&add).await);
    assert_succeeded(&desk.node.nexus(&["task", "claim", "1", "--as", "ben"]).await);
    assert_refused(&desk.repo(&["remove", "shop"]).await, "task 1 is unfinished");
    assert_eq!(git(&desk.shop, &["remote"]).await, "nexus");

    assert_succeeded(
        &desk.node.nexus(&["task", "cancel", "1", "not needed", "--as", "anna"]).await,
    );
    assert_says(&desk.repo(&["remove", "shop"]).await, "are kept in");
}

#[tokio::test(flavor = "multi_thread")]
async fn machines_that_leave_at_the_same_time_keep_a_copy() {
    let (desk, lap) = two_holders().await;
    commit(&desk.shop, "cart.txt", "").await;
    git(&desk.shop, &["push", "nexus", "main"]).await;
    let remove = ["remove", "shop", "--json"];
    let (one, other) = tokio::join!(Box::pin(desk.repo(&remove)), Box::pin(lap.repo(&remove)));
    let one = one.success().json();
    let other = other.success().json();
    assert!(one["keptIn"].is_string() || other["keptIn"].is_string(), "{one} {other}");
}
