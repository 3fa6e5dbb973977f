//! `nexus-client` and `NEXUS_URL`: hooks, waiters, tools and commands over a socket, TLS and a
//! proxy, their errors, and failover between real nodes.

mod measure;
pub(crate) mod proxy;
pub(crate) mod support;

use nexus_contract::client_url::ClientUrl;
use nexus_tests::network::Network;
use nexus_tests::process::{Node, Setup, TIMEOUT, converge};
use nexus_tests::{api, command, skip, wait};
use serde_json::json;

use proxy::{CREDENTIALS, Proxy};
use support::{Client, create_token, send, single_node, wait_listening, wait_printed};

#[tokio::test(flavor = "multi_thread")]
async fn agent_is_woken_and_calls_tools_over_socket_tls_and_proxy() {
    let node = single_node().await;
    // The TLS listener closes with the last token that needs it.
    create_token(&node, "other").await;
    for way in ["socket", "tls", "proxy"] {
        let url = create_token(&node, way).await;
        let proxy = Proxy::start(&url.addresses);
        let mut client = Client::new(match way {
            "socket" => ClientUrl { addresses: Vec::new(), authority: None, ..url },
            _ => ClientUrl { socket: None, ..url },
        });
        client.variables.push(("HTTPS_PROXY", proxy.url(CREDENTIALS)));
        client.variables.extend((way == "tls").then(|| ("NO_PROXY", "lan, 127.0.0.0/8".into())));
        client.start_session("additionalContext").await;
        let monitor = client.monitor();
        wait_listening(&node, way, "").await;
        send(&node, way, "hello there").await;
        wait_printed(&monitor, "hello there").await;
        let read = client.call("use-1", "read", json!({})).await;
        assert!(read.contains("hello there"), "{way}: {read}");
        assert_eq!(proxy.tunnels() > 0, way == "proxy", "{way}");

        // A revocation ends the waiter, and every other part names it.
        let _revoked = node.nexus(&["token", "revoke", way]).await.success();
        assert_eq!(monitor.wait(TIMEOUT).await.code(), 0);
        client.start_session("was revoked").await;
        let refused = client.call("use-2", "read", json!({})).await;
        assert!(refused.contains("was revoked"), "{way}: {refused}");
        let checked = client.doctor().await;
        assert!(checked.code() == 1 && checked.stdout.contains("was revoked"), "{checked}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn client_without_hooks_gets_its_mail_in_its_next_process() {
    let node = single_node().await;
    let mut client = Client::new(create_token(&node, "box").await);
    client.variables.push(("NEXUS_INSTANCE_ID", "bot".to_owned()));
    let read = json!({"name": "read", "arguments": {}});

    client.call_as_client("bot", read.clone()).await;
    api::wait_for_status(&node, "bot~token.box", "idle").await;

    send(&node, "box", "Which fee?").await;
    let result = client.call_as_client("bot", read).await;
    assert!(result.contains("Which fee?"), "{result}");
}

#[tokio::test(flavor = "multi_thread")]
async fn wrong_certificate_proxy_or_url_gives_a_clear_error() {
    let node = single_node().await;
    let url = ClientUrl { socket: None, ..create_token(&node, "box").await };
    let foreign = Client::new(ClientUrl { authority: Some("ab".repeat(32)), ..url.clone() });
    let expected = "its certificate is not from the cluster of this token";
    foreign.start_session(expected).await;
    let refused = foreign.call("use-1", "peers", json!({})).await;
    assert!(refused.contains(expected) && !refused.contains(&url.token), "{refused}");

    let open = Proxy::start(&url.addresses);
    let closed = Proxy::start(&[]);
    for (name, value, expected) in [
        ("HTTPS_PROXY", open.url("ann:hunter2"), "rejected the user name and password (HTTP 407)"),
        ("https_proxy", format!("127.0.0.1:{}", open.port), "needs a user name and password"),
        ("HTTPS_PROXY", closed.url(CREDENTIALS), "refused the connection (HTTP 403)"),
        ("HTTPS_PROXY", format!("socks5://127.0.0.1:{}", open.port), "HTTPS_PROXY is not http://"),
        ("NEXUS_URL", url.expose().replace("?ca=", "?ca=x"), "invalid NEXUS_URL: ca is not"),
        ("NEXUS_URL", " ".to_owned(), "NEXUS_URL is not set"),
    ] {
        let mut client = Client::new(url.clone());
        client.variables.push((name, value));
        let checked = client.doctor().await;
        let shown = checked.to_string();
        assert!(checked.code() == 1 && shown.contains(expected), "{expected}: {shown}");
        assert!(!shown.contains("hunter2"), "{shown}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn nexus_runs_tool_commands_with_a_token_and_refuses_the_others() {
    let node = single_node().await;
    let mut client = Client::new(create_token(&node, "box").await);
    // The token wins over a data folder.
    client.variables.push(("NEXUS_ROOT", node.data().display().to_string()));
    let nexus =
        async |words: &[&str]| command::run(client.command_of(&command::binary(), words)).await;
    let _posted = nexus(&["chat", "the build is green"]).await.success();
    assert!(node.nexus(&["chat"]).await.stdout.contains("box, "));
    send(&node, "box", "thank you").await;
    assert!(nexus(&["inbox"]).await.success().stdout.contains("thank you"));
    assert!(nexus(&["peers"]).await.success().stdout.contains("box"));
    assert!(nexus(&["doctor"]).await.success().stdout.contains("the token is valid"));
    let _added = nexus(&["task", "add", "Tidy up"]).await.success();
    for (words, expected) in [
        (&["down"][..], "cannot run `nexus down`"),
        (&["token", "create", "more"], "cannot run `nexus token`"),
        (&["chat", "--as", "ann", "hello"], "cannot act as a person"),
        (&["task", "purge", "1", "--yes"], "the agent token in NEXUS_URL cannot"),
    ] {
        let refused = nexus(words).await;
        assert!(refused.code() == 1 && refused.stderr.contains(expected), "{words:?}: {refused}");
    }
}

/// Returns two agents whose URL has only the second node's socket or address, and which have
/// learned the other nodes. They share no cache, so each has to notice a failure itself.
async fn clients_of_second(url: &ClientUrl, has_socket: bool) -> (Client, Client) {
    let url = match has_socket {
        true => ClientUrl { addresses: Vec::new(), ..url.clone() },
        false => ClientUrl { addresses: url.addresses[..1].to_vec(), socket: None, ..url.clone() },
    };
    let first = Client::new(url.clone());
    let mut second = Client::new(url);
    second.variables = vec![("CLAUDE_CODE_SESSION_ID", "d".into()), ("CLAUDE_PID", String::new())];
    for client in [&first, &second] {
        client.learn_routes(3 + usize::from(has_socket)).await;
    }
    (first, second)
}

#[tokio::test(flavor = "multi_thread")]
async fn client_fails_over_when_its_node_freezes_or_stops() {
    let [desk, mut near, _far] = support::cluster(support::setup()).await;
    for (name, has_socket, freezes) in [("a", true, true), ("b", false, true), ("c", true, false)] {
        let url = create_token(&near, name).await;
        let (waiter, caller) = clients_of_second(&url, has_socket).await;
        waiter.start_session("additionalContext").await;
        let monitor = waiter.monitor();
        wait_listening(&desk, name, "").await;
        if freezes {
            near.freeze();
        } else {
            near.terminate().await;
        }
        let message = format!("written once by {name}");
        let posted = caller.call("use-1", "send_message", json!({"message": message})).await;
        assert!(!posted.contains("\"isError\":true"), "{name}: {posted}");
        wait_listening(&desk, name, "near").await;
        send(&desk, name, "still there?").await;
        wait_printed(&monitor, "still there?").await;
        if freezes {
            // The node finds the first attempt in its socket.
            near.thaw();
            converge(&[&desk, &near], TIMEOUT).await;
        }
        let read = waiter.call("use-2", "read", json!({})).await;
        assert!(read.contains("still there?"), "{name}: {read}");
        let chat =
            api::call(&desk, &api::instance(name), "read_messages", json!({"latest": true})).await;
        assert_eq!(api::texts(&chat).iter().filter(|it| **it == message).count(), 1, "{chat}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn client_finds_a_node_by_mdns_when_its_addresses_fail() {
    let hosts = Network::new('s').and_then(|mut network| {
        let hosts = (network.host(1)?, network.host(2)?);
        Ok((network, hosts))
    });
    let (_network, (first, second)) = match hosts {
        Ok(found) => found,
        Err(why) => return skip("a client that uses mDNS", why),
    };
    let setup = |host| Setup { namespace: Some(host), arguments: Vec::new(), ..Setup::default() };
    let mut node = Node::with("desk", setup(first));
    let guest = Node::with("guest", setup(second));
    node.start(&[]).await;
    let addresses = vec!["10.78.0.1:1".to_owned()];
    let url = ClientUrl { addresses, socket: None, ..create_token(&node, "box").await };
    wait::until("a node on the LAN", TIMEOUT, async || {
        let mut doctor = guest.command_of(&support::binary(), &["doctor"]);
        doctor.env("NEXUS_URL", url.expose()).env("NEXUS_NO_MDNS", "0").env("no_proxy", "*");
        doctor.env("XDG_CACHE_HOME", guest.data());
        let checked = command::run(doctor).await;
        if checked.stdout.contains("desk answers") { Ok(()) } else { Err(checked) }
    })
    .await;
}
