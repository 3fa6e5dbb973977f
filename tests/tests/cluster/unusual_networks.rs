//! Networks without IPv4, with only link-local addresses, or without multicast, as between
//! containers.
//!
//! Skipped, with a line that says why, where network namespaces cannot be made.
#![cfg(target_os = "linux")]

use nexus_tests::network::Network;
use nexus_tests::process::{Node, Setup, TIMEOUT, text};
use nexus_tests::{skip, wait};
use serde_json::Value;

/// Makes the network of a test, or says why the test is skipped.
fn network(letter: char) -> Option<Network> {
    let made = Network::new(letter);
    made.inspect_err(|why| skip("network namespaces, which need root and ip", why)).ok()
}

fn node(number: usize, namespace: String, arguments: &[&str]) -> Node {
    let arguments = arguments.iter().map(|argument| (*argument).to_owned()).collect();
    let setup = Setup { namespace: Some(namespace), arguments, ..Setup::default() };
    Node::with(&format!("desk-{number}"), setup)
}

/// Waits until all vote and are up, and each of them writes.
async fn all_serve(nodes: &[Node]) {
    for node in nodes {
        wait::until("all voters", TIMEOUT, async || {
            let status = node.status().await;
            let members = status["members"].as_array().unwrap().iter();
            let there = members.filter(|it| it["role"] == "voter" && it["state"] == "up");
            if there.count() == nodes.len() { Ok(()) } else { Err(format!("{status:#}")) }
        })
        .await;
        let said = node.nexus(&["call", "send_message", r#"{"message": "here"}"#]).await;
        assert!(said.success().json()["messageId"].is_u64(), "{}", node.name());
    }
}

/// Lets three machines join by the code alone, as people type it.
async fn by_code(namespaces: Vec<String>) -> Vec<Node> {
    let mut nodes: Vec<Node> = Vec::new();
    for (number, namespace) in (1..).zip(namespaces) {
        let mut node = node(number, namespace, &[]);
        match nodes.first() {
            None => drop(node.start(&[]).await),
            Some(first) => {
                let code = text(&first.invite(&["--voter"]).await["code"]);
                node.start(&["--join", &code]).await;
            }
        }
        nodes.push(node);
    }
    nodes
}

#[tokio::test(flavor = "multi_thread")]
async fn ipv6_only_machines_form_a_cluster() {
    let Some(mut network) = network('v') else { return };
    let hosts = [1, 2, 3].map(|number| network.ipv6_host(number).unwrap()).to_vec();
    let nodes = by_code(hosts).await;
    all_serve(&nodes).await;
    let status = nodes[0].status().await;
    let told = status["members"][0]["addresses"].to_string();
    assert!(told.contains("[fd78::1]:5689"), "{told}");
    let invite = nodes[0].invite(&["--voter"]).await;
    assert!(text(&invite["seedCommand"]).contains("--seed [fd78::1]:5689"), "{invite}");
}

#[tokio::test(flavor = "multi_thread")]
async fn link_local_machines_form_a_cluster() {
    let Some(mut network) = network('w') else { return };
    let hosts = [1, 2, 3].map(|number| network.bare_host(number).unwrap()).to_vec();
    let mut nodes = by_code(hosts).await;
    all_serve(&nodes).await;
    // They find each other again after all were stopped.
    for node in &mut nodes {
        node.terminate().await;
    }
    for node in &mut nodes {
        node.launch(&[]);
    }
    for node in &mut nodes {
        node.ready().await;
    }
    all_serve(&nodes).await;
}

/// A recreated container gets a new address and has no multicast, so it relies on a seed with a
/// stable address.
#[tokio::test(flavor = "multi_thread")]
async fn containers_find_each_other_by_seeds() {
    let Some(mut network) = network('x') else { return };
    let mut nodes: Vec<Node> = Vec::new();
    for number in 1..=3 {
        let host = network.host(number).unwrap();
        let arguments = ["--no-mdns", "--cluster", "0.0.0.0:5689", "--seed", "10.78.0.1"];
        let mut node = node(usize::from(number), host, &arguments);
        match nodes.first() {
            None => drop(node.start(&["--new"]).await),
            Some(first) => {
                let code = text(&first.invite(&["--voter"]).await["code"]);
                node.start(&["--join", &code]).await;
            }
        }
        nodes.push(node);
    }
    all_serve(&nodes).await;
    // All are made anew; only the first one keeps its address.
    for node in &mut nodes {
        node.terminate().await;
    }
    for (number, instead) in [(2, 102), (3, 103)] {
        network.renumber(number, instead);
    }
    for node in &mut nodes {
        node.launch(&[]);
    }
    for node in &mut nodes {
        node.ready().await;
    }
    all_serve(&nodes).await;
    let status: Value = nodes[0].status().await;
    assert!(status["members"][1]["addresses"].to_string().contains("10.78.0.102"), "{status:#}");
}
