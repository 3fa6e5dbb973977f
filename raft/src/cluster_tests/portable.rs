//! Stationary machines are preferred over laptops as voters.

use std::sync::Arc;

use nexus_rt::SystemClock;

use super::{Node, config, wait_for};
use crate::{Config, Role, Start};

#[tokio::test(flavor = "multi_thread")]
async fn laptop_gives_its_vote_to_a_stationary_machine() {
    let folders = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let laptop =
        Config { portable: true, ..config(folders[0].path(), "lap", Arc::new(SystemClock)) };
    let laptop = Node::open(laptop, Start::Found).await.unwrap();
    assert!(laptop.cluster.ready(super::TIMEOUT).await);
    laptop.register("mcp-a").await;
    let desk = Node::join(&folders[1], "desk", &laptop, Role::Voter).await;
    let decides = || {
        let status = desk.cluster.local_status();
        (status.leader == Some(desk.cluster.node()), desk.voters())
    };
    wait_for("the desk to decide", decides, |seen| *seen == (true, 1)).await;
    // Writes continue, and the laptop can go offline.
    laptop.post("mcp-a", 5, 10).await;
    drop(laptop.stop().await);
    assert!(desk.cluster.ready(super::TIMEOUT).await, "{:?}", desk.cluster.local_status());
    assert_eq!(desk.voters(), 1);
}
