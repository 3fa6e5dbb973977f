//! Machines whose address changes while they are at work: from Wi-Fi to a cable, into a VPN.
//!
//! Skipped, with a line that says why, where network namespaces cannot be made.
#![cfg(target_os = "linux")]

use std::time::Duration;

use nexus_tests::network::Network;
use nexus_tests::process::{Node, Setup, TIMEOUT, text};
use nexus_tests::{skip, wait};
use serde_json::Value;
use tokio::time::Instant;

async fn three_voters(network: &mut Network) -> Vec<Node> {
    let mut nodes: Vec<Node> = Vec::new();
    for number in 1..=3 {
        let namespace = Some(network.host(number).unwrap());
        let setup = Setup { namespace, arguments: Vec::new(), ..Setup::default() };
        let mut node = Node::with(&format!("desk-{number}"), setup);
        if let Some(first) = nodes.first() {
            let code = text(&first.invite(&["--voter"]).await["code"]);
            node.start(&["--join", &code]).await;
        } else {
            node.start(&[]).await;
        }
        nodes.push(node);
    }
    wait::until("three voters", TIMEOUT, async || {
        let status = nodes[0].status().await;
        if status["tolerance"] == 1 { Ok(()) } else { Err(status) }
    })
    .await;
    nodes
}

/// Writes through a node until the deadline; returns the longest that a write took.
async fn write(node: &Node, until: Instant) -> Duration {
    let mut longest = Duration::ZERO;
    while Instant::now() < until {
        let begun = Instant::now();
        // One caller on several nodes would move with each call.
        let who = ["--instance", node.name()];
        let call = ["call", "send_message", r#"{"message": "on the way"}"#];
        let ended = node.nexus(&[&call[..], &who].concat()).await;
        let _answer = ended.success();
        longest = longest.max(begun.elapsed());
    }
    longest
}

async fn sees(node: &Node, name: &str, address: &str) {
    wait::until(&format!("{name} at {address}"), TIMEOUT, async || {
        let status = node.status().await;
        let members = status["members"].as_array().unwrap().iter();
        let mut found = members.filter(|member| member["name"] == *name);
        let at = found.next().map(|member| member["addresses"].clone()).unwrap_or_default();
        let is_there =
            at.as_array().is_some_and(|at| at.iter().any(|at| text(at).starts_with(address)));
        if is_there { Ok(()) } else { Err(at) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn address_change_causes_no_failed_write_or_election() {
    let mut network = match Network::new('r') {
        Ok(network) => network,
        Err(why) => {
            skip("machines that roam, which needs root and ip", why);
            return;
        }
    };
    let nodes = three_voters(&mut network).await;
    let before = nodes[0].status().await;
    let leader = text(&before["leader"]);
    let at = |name: &str| nodes.iter().position(|node| node.name() == name).unwrap();
    let follower = (at(&leader) + 1) % 3;
    for (place, instead) in [(at(&leader), 101), (follower, 102)] {
        let until = Instant::now() + Duration::from_secs(3);
        let moves = async {
            tokio::time::sleep(Duration::from_millis(500)).await;
            network.renumber(u8::try_from(place + 1).unwrap(), instead);
        };
        let [one, two, three] = [0, 1, 2].map(|place| write(&nodes[place], until));
        let (one, two, three, ()) = tokio::join!(one, two, three, moves);
        let longest = one.max(two).max(three);
        let roamer = nodes[place].name();
        eprintln!("{roamer} roamed, writes took at most {longest:?}");
        for node in &nodes {
            sees(node, roamer, &format!("10.78.0.{instead}:")).await;
        }
    }
    let after = nodes[0].status().await;
    let same = |status: &Value| (status["leader"].clone(), status["term"].clone());
    assert_eq!(same(&after), same(&before), "somebody else was elected");
}
