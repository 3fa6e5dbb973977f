//! A folder that was copied, or restored from a backup (decision 60).

use std::sync::Arc;

use nexus_rt::SystemClock;

use super::{Node, TIMEOUT, wait_for};
use crate::store::folder::copy_all;
use crate::{Config, Role};

#[tokio::test(flavor = "multi_thread")]
async fn copied_folder_is_always_refused_and_never_campaigns() {
    let folders = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let one = Node::found(&folders[0], Arc::new(SystemClock)).await;
    let two = Node::join(&folders[1], "two", &one, Role::Learner).await;
    let config = two.stop().await;
    assert!(crate::wait_until_closed(&config.data, TIMEOUT).await);
    copy_all(&config.data, folders[2].path());
    // The original runs once more, and the cluster records that.
    let two = Node::start(config).await.unwrap();
    let id = two.cluster.node();
    let boot = two.cluster.boot();
    let recorded = || {
        let row = one.cluster.read_local(|view| nexus_domain::cluster::member(view, id)).unwrap();
        row.map(|row| row.boot)
    };
    wait_for("the latest start", recorded, |recorded| *recorded == Some(boot)).await;

    let mut copy = Config { data: folders[2].path().to_owned(), ..two.stop().await };
    for _ in 0..3 {
        let node = Node::start(copy).await.unwrap();
        let core = &node.cluster.core;
        let refused = || (core.reach.refusal().map(|it| it.text), core.conflicts().is_outdated());
        let is_old = |(text, doubted): &(Option<String>, bool)| {
            *doubted && text.as_ref().is_some_and(|text| text.contains("in use twice"))
        };
        wait_for("a refusal", refused, is_old).await;
        copy = node.stop().await;
    }
}
