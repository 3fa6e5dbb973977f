//! Members that have lost each other ask a third one for their addresses.

use std::sync::Arc;
use std::time::Duration;

use nexus_domain::command::Role;
use nexus_rt::{Jobs, SystemClock};
use tempfile::TempDir;
use tokio::time::Instant;

use super::{TIMEOUT, wait_for};
use crate::messages::{Answer, Call};
use crate::transport::Directory as _;
use crate::{Cluster, Config, Start, Timing};

/// A node over QUIC, with its folder.
struct QuicNode {
    cluster: Cluster,
    config: Config,
    folder: TempDir,
}

async fn open(folder: TempDir, name: &str, start: Start) -> QuicNode {
    let jobs = Jobs::new();
    let config = Config {
        data: folder.path().to_owned(),
        name: name.to_owned(),
        host: name.to_owned(),
        bind: ([127, 0, 0, 1], 0).into(),
        advertise: Vec::new(),
        portable: false,
        availability: nexus_domain::cluster::Availability::Late,
        timing: Some(Timing::Wired),
        software: "test".to_owned(),
        clock: Arc::new(SystemClock),
        jobs,
    };
    assert!(
        crate::wait_until_closed(&config.data, TIMEOUT).await,
        "{name}: the databases are still open"
    );
    let cluster = Cluster::open(config.clone(), start).await.unwrap();
    QuicNode { cluster, config, folder }
}

impl QuicNode {
    async fn join(&self, name: &str) -> Self {
        let code = self.cluster.invite(Role::Learner, TIMEOUT).await.unwrap().code;
        let seeds = vec![self.cluster.address()];
        let folder = tempfile::tempdir().unwrap();
        let joined = open(folder, name, Start::Join { code, seeds }).await;
        let own = joined.cluster.node();
        let described = || {
            let row =
                joined.cluster.core.state.view(|view| nexus_domain::cluster::member(view, own));
            row.unwrap().map(|row| row.addresses)
        };
        let there =
            |addresses: &Option<Vec<String>>| addresses.as_ref().is_some_and(|it| !it.is_empty());
        wait_for("a described member", described, there).await;
        joined
    }

    /// Stops the node.
    async fn stop(self) -> TempDir {
        self.cluster.shutdown().await;
        let _late = self.config.jobs.shutdown(Duration::from_secs(5)).await;
        self.folder
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn members_with_new_addresses_reconnect_through_a_third() {
    let voter = open(tempfile::tempdir().unwrap(), "voter", Start::Found).await;
    assert!(voter.cluster.ready(TIMEOUT).await);
    let one = voter.join("one").await;
    let two = voter.join("two").await;
    let third = voter.join("third").await;
    // All know each other before the addresses change.
    for place in [&one, &two, &third] {
        let others = || place.cluster.core.peers.others().len();
        wait_for("three others", others, |others| *others == 3).await;
    }
    // Without a leader, nothing is written: nobody learns the new addresses from the log.
    drop(voter.stop().await);
    let before = [one.cluster.address(), two.cluster.address()];
    let one = one.stop().await;
    let two = two.stop().await;
    let one = open(one, "one", Start::Resume).await;
    let two = open(two, "two", Start::Resume).await;
    assert_ne!([one.cluster.address(), two.cluster.address()], before);

    for (place, other) in [(&one, &two), (&two, &one)] {
        let core = &place.cluster.core;
        let node = other.cluster.node();
        let known = || core.peers.addresses(node);
        wait_for("the other's new address", known, |it| it.contains(&other.cluster.address()))
            .await;
        let deadline = Instant::now() + TIMEOUT;
        loop {
            match core.ask(node, &Call::Ping, Duration::from_secs(1)).await {
                Ok(Answer::Pong { .. }) => break,
                other => assert!(Instant::now() < deadline, "{other:?}"),
            }
        }
    }
    drop(third);
}
