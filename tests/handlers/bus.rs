//! The registry of 0xAgent, called as its agents call it.

mod answers;
mod gates;
mod registry;
mod team;

use nexus_tests::api::bus::{Bus, TOKEN, settings};

use crate::log;
use crate::node::Node;

async fn single_node() -> (Node, Bus) {
    let node = Node::with_settings("one", &settings("127.0.0.1:0", Some(TOKEN))).await;
    let bus = Bus::of(&node, log::text).await;
    (node, bus)
}
