//! The registry of 0xAgent, on nodes that are restarted or refuse to start.

mod delivery;
mod token;

use nexus_tests::api::bus::{self, Bus, TOKEN};
use nexus_tests::process::{Node, Setup};

fn node(name: &str, address: &str, token: Option<&str>) -> Node {
    Node::with(name, Setup { settings: bus::settings(address, token), ..Setup::default() })
}

async fn bus_of(node: &Node) -> Bus {
    Bus::of(node, || node.log()).await
}

async fn single_node() -> (Node, Bus) {
    let mut node = node("one", "127.0.0.1:0", Some(TOKEN));
    node.start(&[]).await;
    let bus = bus_of(&node).await;
    (node, bus)
}
