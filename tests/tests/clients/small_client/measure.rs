//! Prints the time of a hook inside and outside a container, and the time of a failover:
//! `cargo test --test clients -- --ignored --nocapture --test-threads=1 small_client::measure`.

use std::path::Path;
use std::process::Command;

use nexus_contract::client_url::ClientUrl;
use nexus_tests::command;
use nexus_tests::containers::{BASE_IMAGE, Engine};
use nexus_tests::process::{TIMEOUT, converge};
use serde_json::json;
use tokio::time::Instant;

use super::clients_of_second;
use super::support::{self, Client, create_token, send, single_node, wait_listening, wait_printed};

/// Runs the hook in its arguments many times, and prints the median.
const TIMER: &str = r#"
import statistics, subprocess, sys, time
def run(name):
    event = '{"hook_event_name": "%s", "session_id": "timed"}' % name
    since = time.perf_counter()
    output = subprocess.run(sys.argv[1:], input=event.encode(), stdout=subprocess.PIPE).stdout
    return time.perf_counter() - since, output
assert b"additionalContext" in run("SessionStart")[1]
print("%.2f ms" % (1000 * statistics.median(run("PostToolUse")[0] for _ in range(500))))
"#;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "measures, by hand"]
async fn hook_time_inside_and_outside_a_container() {
    let engine = Engine::find().unwrap();
    let node = single_node().await;
    let url = create_token(&node, "box").await;
    let hook = command::binary().with_file_name("nexus-hook").display().to_string();
    let client = support::binary().display().to_string();
    let python = Path::new("/usr/bin/python3");
    let on_socket = ClientUrl { addresses: Vec::new(), authority: None, ..url.clone() };
    let with_tls = Client::new(ClientUrl { socket: None, ..url });
    let inside = ClientUrl { socket: Some("/nexus/agent.sock".into()), ..on_socket.clone() };
    let folder = on_socket.socket.as_ref().unwrap().parent().unwrap().display().to_string();
    let on_socket = Client::new(on_socket);
    let timed = ["-c", TIMER, &client, "hook", "claude"];
    let mut container = engine.podman();
    container
        .args(["run", "--rm", "--network=none", "--env=NEXUS_URL"])
        .env("NEXUS_URL", inside.expose())
        .args([format!("--volume={folder}:/nexus:ro"), format!("--volume={client}:{client}:ro")])
        .args([BASE_IMAGE, "python3"])
        .args(timed);
    let cases: [(&str, Command); 4] = [
        ("nexus-hook, loopback", node.command_of(python, &["-c", TIMER, &hook, "claude"])),
        ("nexus-client, socket", on_socket.command_of(python, &timed)),
        ("nexus-client, TLS", with_tls.command_of(python, &timed)),
        ("nexus-client, socket, in a container", container),
    ];
    for (name, timer) in cases {
        println!("{name}: {}", command::run(timer).await.success().stdout.trim());
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "measures, by hand"]
async fn failover_time_of_a_waiter_and_a_call() {
    let [desk, near, _far] = support::cluster(support::setup()).await;
    for (name, has_socket) in [("socket", true), ("tls", false)] {
        let url = create_token(&near, name).await;
        let (waiter, caller) = clients_of_second(&url, has_socket).await;
        waiter.start_session("additionalContext").await;
        let monitor = waiter.monitor();
        wait_listening(&desk, name, "").await;
        near.freeze();
        let since = Instant::now();
        let woken = async {
            send(&desk, name, "wake up").await;
            wait_printed(&monitor, "wake up").await;
            since.elapsed()
        };
        let called = async {
            caller.call("use-1", "peers", json!({})).await;
            since.elapsed()
        };
        let (woken, called) = tokio::join!(woken, called);
        println!("{name}: woken after {woken:.2?}, call answered after {called:.2?}");
        near.thaw();
        converge(&[&desk, &near], TIMEOUT).await;
    }
}
