//! An agent in a container keeps the node on its host when the host's address changes.

use nexus_contract::client_url::ClientUrl;
use nexus_tests::containers::BASE_IMAGE;
use nexus_tests::process::{Node, Setup, text};

use super::{LAN_ADDRESS, assert_has, docker, has_engine, stripped, volume};

/// Moves the test's machine to another network. Its user can do that only through the engine.
async fn change_address() {
    let script = format!(
        "ip address del {LAN_ADDRESS}/24 dev eth0 && ip address add 192.168.88.20/24 dev eth0"
    );
    let on_host = ["run", "--rm", "--network=host", "--cap-add=NET_ADMIN", "--volume=/usr:/usr:ro"];
    drop(docker(&[&on_host[..], &[BASE_IMAGE, "sh", "-c", &script]].concat()).await.success());
}

#[tokio::test(flavor = "multi_thread")]
async fn container_reaches_its_host_after_a_move_to_another_network() {
    if !has_engine() {
        return;
    }
    let setup = Setup { cluster: Some("0.0.0.0:5689".to_owned()), ..Setup::default() };
    let mut node = Node::with("desk", setup);
    node.start(&[]).await;
    let created = node.nexus(&["token", "create", "box", "--lan", "--json"]).await.success().json();
    let url: ClientUrl = text(&created["url"]).parse().unwrap();
    assert_eq!(url.addresses, [format!("{LAN_ADDRESS}:5691")]);

    let binaries = stripped(&["nexus-client"]).await;
    let client = volume(binaries.path(), "/client");
    let variable = format!("--env=NEXUS_URL={}", text(&created["url"]));
    let doctor = async |network: &str| {
        let container = ["run", "--rm", "--network", network, &client, &variable, BASE_IMAGE];
        docker(&[&container[..], &["/client/nexus-client", "doctor"]].concat()).await.to_string()
    };
    drop(docker(&["network", "create", "--internal", "closed"]).await.success());
    assert_has(&doctor("bridge").await, "desk answers");

    change_address().await;
    for network in ["bridge", "closed"] {
        assert_has(&doctor(network).await, "desk answers");
    }
    assert_has(&doctor("none").await, "cannot reach a node");
}
