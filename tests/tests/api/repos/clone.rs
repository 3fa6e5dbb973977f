//! Cloning a repository from the cluster.

use serde_json::json;

use super::{
    Machine, assert_refused, assert_says, assert_succeeded, commit, git, path, try_git, two_holders,
};

#[tokio::test(flavor = "multi_thread")]
async fn clone_makes_a_new_machine_a_holder_without_agents() {
    let desk = Machine::desk().await;
    let head = commit(&desk.shop, "cart.txt", "empty").await;
    assert_succeeded(&desk.add(&["--check", "make test"]).await);
    let lap = Machine::lap(&desk).await;
    assert_refused(&lap.repo(&["clone", "shpo", path(&lap.shop)]).await, "did you mean shop?");
    assert_refused(&lap.repo(&["clone", "shop", path(lap.home.path())]).await, "is not empty");

    let mut clone = lap.node.command(&["repo", "clone", "shop", "--json"]);
    clone.current_dir(lap.shop.parent().unwrap());
    let cloned = nexus_tests::command::run(clone).await.success().json();
    let own = json!({"name": "lap", "folder": lap.shop, "maxAgents": 0, "isLocal": true});
    assert!(cloned["repository"]["machines"].as_array().unwrap().contains(&own), "{cloned}");
    assert_eq!(cloned["repository"]["check"], "make test");
    assert_eq!(std::fs::read_to_string(lap.shop.join("cart.txt")).unwrap(), "empty");
    assert_eq!(git(&lap.shop, &["rev-parse", "HEAD"]).await, head);
    git(&lap.shop, &["fsck", "--strict"]).await;

    let next = commit(&desk.shop, "cart.txt", "full").await;
    git(&desk.shop, &["push", "nexus", "main"]).await;
    git(&lap.shop, &["pull", "--ff-only"]).await;
    assert_eq!(git(&lap.shop, &["rev-parse", "HEAD"]).await, next);
    assert_says(&lap.add(&[]).await, "starts no agents");
}

#[tokio::test(flavor = "multi_thread")]
async fn clone_on_a_holder_replaces_only_a_lost_clone() {
    let desk = Machine::desk().await;
    assert_succeeded(&desk.add(&["--max-agents", "2"]).await);
    let [second, third] = ["second", "third"].map(|name| desk.shop.with_file_name(name));
    assert_says(&desk.repo(&["clone", "shop", path(&second)]).await, "Cloned shop");
    assert_eq!(desk.listed().await["machines"][0]["folder"], path(&desk.shop));
    let head = commit(&second, "cart.txt", "").await;
    git(&second, &["push"]).await;

    std::fs::remove_dir_all(&desk.shop).unwrap();
    assert_succeeded(&desk.repo(&["clone", "shop", path(&third)]).await);
    assert_eq!(git(&third, &["rev-parse", "HEAD"]).await, head);
    let own = desk.listed().await["machines"][0].take();
    assert_eq!((&own["folder"], &own["maxAgents"]), (&json!(third), &json!(2)));
}

#[tokio::test(flavor = "multi_thread")]
async fn clone_from_a_leftover_replica_gets_no_hidden_objects() {
    let (_desk, lap) = two_holders().await;
    let replica = lap.replica().await;
    let session = lap.home.path().join("session");
    std::fs::write(&session, "a transcript").unwrap();
    let hidden = git(&replica, &["--git-dir=.", "hash-object", "-w", path(&session)]).await;
    // A workspace that borrows the objects keeps the replica after the removal.
    let info = lap.node.data().join("task-worktrees/task-9-0000/shop/.git/objects/info");
    std::fs::create_dir_all(&info).unwrap();
    std::fs::write(info.join("alternates"), path(&replica)).unwrap();
    assert_says(&lap.repo(&["remove", "shop"]).await, "stays, because");

    let second = lap.shop.with_file_name("second");
    assert_succeeded(&lap.repo(&["clone", "shop", path(&second)]).await);
    assert!(!try_git(&second, &["cat-file", "-e", &hidden]).await.status.success());
}
