//! Three machines on a multicast LAN join by invite code alone, and survive full and partial
//! partitions.
//!
//! Skipped, with a line that says why, where network namespaces cannot be made.
#![cfg(target_os = "linux")]
#![expect(clippy::print_stderr, reason = "all of this file is a test")]

use nexus_tests::network::Network;
use nexus_tests::process::{Node, Setup, TIMEOUT, text};
use nexus_tests::{skip, wait};
use serde_json::{Value, json};
use tokio::time::Instant;

/// Hosts with a node each, which are told nothing but what a user would tell them.
struct Lan {
    // Before the network, so that no node outlives its namespace.
    nodes: Vec<Node>,
    network: Network,
}

impl Lan {
    fn new() -> Result<Self, String> {
        let mut network = Network::new('l')?;
        let mut nodes = Vec::new();
        for number in 1..=3 {
            let setup = Setup {
                namespace: Some(network.host(number)?),
                arguments: Vec::new(),
                ..Setup::default()
            };
            nodes.push(Node::with(&format!("desk-{number}"), setup));
        }
        Ok(Self { nodes, network })
    }

    fn number(&self, name: &str) -> u8 {
        let place = self.nodes.iter().position(|node| node.name() == name).unwrap();
        u8::try_from(place + 1).unwrap()
    }
}

/// Returns the fields that all nodes must agree on: leader, term and members.
fn agreed(status: &Value) -> Value {
    let members = status["members"].as_array().unwrap().iter();
    let members: Vec<Value> = members
        .map(|member| json!([member["id"], member["name"], member["role"], member["state"]]))
        .collect();
    json!([status["cluster"], status["leader"], status["term"], members, status.get("stale")])
}

async fn all_agree(nodes: &[Node]) -> Value {
    wait::until("three voters on which all agree", TIMEOUT, async || {
        let mut all = Vec::new();
        for node in nodes {
            all.push(node.status().await);
        }
        let voters = all[0]["members"].as_array().unwrap().iter();
        let voters = voters.filter(|member| member["role"] == "voter" && member["state"] == "up");
        let same = all.iter().all(|status| agreed(status) == agreed(&all[0]));
        if voters.count() == 3 && same && all[0]["leader"].is_string() {
            Ok(all[0].clone())
        } else {
            Err(format!("{:#}", Value::from(all)))
        }
    })
    .await
}

async fn say(node: &Node, message: &str) -> u64 {
    let args = json!({"message": message}).to_string();
    let said = node.nexus(&["call", "send_message", &args]).await.success().json();
    said["messageId"].as_u64().unwrap()
}

async fn newest(node: &Node) -> Value {
    let args = r#"{"latest": true, "count": 10}"#;
    node.nexus(&["call", "read_messages", args]).await.success().json()
}

fn texts(read: &Value) -> Vec<String> {
    read["messages"].as_array().unwrap().iter().map(|message| text(&message["text"])).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn machines_join_by_code_and_survive_partitions() {
    let mut lan = match Lan::new() {
        Ok(lan) => lan,
        Err(why) => {
            skip("three machines on a LAN, which needs root and ip", why);
            return;
        }
    };
    lan.nodes[0].start(&[]).await;
    let since = Instant::now();
    for joiner in 1..3 {
        let invite = lan.nodes[0].invite(&["--voter"]).await;
        let code = text(&invite["code"]);
        lan.nodes[joiner].start(&["--join", &code]).await;
    }
    let status = all_agree(&lan.nodes).await;
    eprintln!("three voters by code alone in {:.1} s", since.elapsed().as_secs_f32());
    assert_eq!(status["tolerance"], 1, "{status:#}");
    for (number, node) in (1..).zip(&lan.nodes) {
        assert_eq!(say(node, &format!("from {}", node.name())).await, number);
    }
    for node in &lan.nodes {
        let read = newest(node).await;
        assert_eq!(texts(&read), ["from desk-1", "from desk-2", "from desk-3"], "{read:#}");
    }

    let leader = text(&status["leader"]);
    unplug_and_recover(&mut lan, &leader, "the leader's").await;
    let status = all_agree(&lan.nodes).await;
    let members = status["members"].as_array().unwrap().iter();
    let follower =
        members.map(|member| text(&member["name"])).find(|name| status["leader"] != **name);
    unplug_and_recover(&mut lan, &follower.unwrap(), "a follower's").await;
    partition_follower_from_leader(&lan).await;
}

/// Partitions a follower from the leader. Both keep working, through the third node.
async fn partition_follower_from_leader(lan: &Lan) {
    let status = all_agree(&lan.nodes).await;
    let leader = text(&status["leader"]);
    let leads = |node: &&Node| node.name() == leader;
    let (leading, followers): (Vec<&Node>, Vec<&Node>) = lan.nodes.iter().partition(leads);
    let leading = leading[0];
    let parted = followers[0];
    let [one, other] = [leading, parted].map(|node| lan.number(node.name()));
    lan.network.partition(one, other);

    let since = Instant::now();
    for count in 1..=3 {
        say(parted, &format!("around {count}")).await;
        let read = newest(parted).await;
        let last = texts(&read).pop();
        assert_eq!((read.get("stale"), last), (None, Some(format!("around {count}"))), "{read:#}");
    }
    let gap = since.elapsed();
    // The follower receives entries without writing, and starts no election.
    let message = say(leading, "to all").await;
    wait::until("what the leader said", TIMEOUT, async || {
        let read = newest(parted).await;
        let has_it = read.get("stale").is_none() && texts(&read).last() == Some(&"to all".into());
        if has_it { Ok(()) } else { Err(format!("message {message}: {read:#}")) }
    })
    .await;
    let after = all_agree(&lan.nodes).await;
    assert_eq!((&after["leader"], &after["term"]), (&status["leader"], &status["term"]));

    lan.network.heal(one, other);
    say(parted, "directly").await;
    all_agree(&lan.nodes).await;
    eprintln!("leader and follower parted: three writes and reads in {} ms", gap.as_millis());
}

/// Unplugs a host, which serves stale reads while the others continue, and then reconnects it.
async fn unplug_and_recover(lan: &mut Lan, cut_off: &str, whose: &str) {
    let number = lan.number(cut_off);
    let (minority, majority): (Vec<&Node>, Vec<&Node>) =
        lan.nodes.iter().partition(|node| node.name() == cut_off);
    let lone = minority[0];
    let other = majority[0];
    let before = texts(&newest(lone).await);
    lan.network.unplug(number);
    let since = Instant::now();
    let message = format!("without {cut_off}");
    say(other, &message).await;
    let gap = since.elapsed();
    assert_eq!(texts(&newest(other).await).last(), Some(&message));

    // The old leader believes for a moment that it leads: only what it says after that is judged.
    let stale = wait::until("a stale read of the lone node", TIMEOUT, async || {
        let read = newest(lone).await;
        if read["stale"] == true { Ok(read) } else { Err(format!("{read:#}")) }
    })
    .await;
    assert_eq!(texts(&stale), before, "{stale:#}");
    assert!(stale["asOf"].is_string(), "{stale:#}");
    let status = lone.nexus(&["status", "--json"]).await.success().json();
    assert_eq!(status["stale"], true, "{status:#}");
    let args = r#"{"content": "nobody hears this"}"#;
    let refused = lone.nexus(&["call", "update_global_strategy", args, "--json"]).await;
    assert_eq!((refused.code(), text(&refused.json()["code"]).as_str()), (4, "no_quorum"));
    let error = text(&refused.json()["error"]);
    for node in &majority {
        assert!(error.contains(node.name()), "who is missing is not named: {error}");
    }

    lan.network.plug_in(number);
    let since = Instant::now();
    wait::until("the lone node's return", TIMEOUT, async || {
        let read = newest(lone).await;
        let is_back = read.get("stale").is_none() && texts(&read).last() == Some(&message);
        if is_back { Ok(()) } else { Err(format!("{read:#}")) }
    })
    .await;
    let back = since.elapsed();
    say(lone, &format!("{cut_off} is back")).await;
    all_agree(&lan.nodes).await;
    wait::until("the same digests everywhere", TIMEOUT, async || {
        let mut all = Vec::new();
        for node in &lan.nodes {
            all.push(node.digest().await["now"].clone());
        }
        let same = all.iter().all(|digest| *digest == all[0]);
        if same { Ok(()) } else { Err(format!("{:#}", Value::from(all))) }
    })
    .await;
    let all = texts(&newest(lone).await);
    assert!(!all.contains(&"nobody hears this".to_owned()), "{all:?}");
    eprintln!(
        "{whose} cable: the others write again after {} ms, the lone node is back after {} ms",
        gap.as_millis(),
        back.as_millis()
    );
}
