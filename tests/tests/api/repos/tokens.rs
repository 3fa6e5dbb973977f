//! An agent with a token delivers a repository's task with `nexus-client`.

use std::path::Path;
use std::process::Command;

use nexus_contract::client_url::ClientUrl;
use nexus_tests::api::tokens::{TokenClient, url_of};
use nexus_tests::api::{call, codex};
use nexus_tests::command::{self, Output};
use nexus_tests::process::{Node, TIMEOUT};
use nexus_tests::wait;
use serde_json::{Value, json};

use super::{Machine, assert_refused, assert_says, assert_succeeded, commit, git, init};

/// Returns a machine whose TLS listener has any port, and one address on loopback.
fn machine(name: &str) -> Machine {
    let mut machine = Machine::new(name);
    let mut setup = machine.home.setup();
    setup.settings["agentPort"] = json!(0);
    setup.settings["advertise"] = json!(["127.0.0.1"]);
    machine.node = Node::with(name, setup);
    machine
}

async fn client(url: &ClientUrl, folder: &Path, arguments: &[&str]) -> Output {
    let mut client = Command::new(command::binary().with_file_name("nexus-client"));
    client.env_clear().env("PATH", std::env::var_os("PATH").unwrap()).env("NEXUS_NO_MDNS", "1");
    client.env("NEXUS_URL", url.expose()).current_dir(folder).args(arguments);
    command::run(client).await
}

async fn wait_for_task(node: &Node, what: &str, is_reached: impl Fn(&Value) -> bool) {
    wait::until(what, TIMEOUT, async || {
        let show = json!({"action": "show", "taskId": "1"});
        let task = call(node, &codex("reader"), "board", show).await["task"].take();
        if is_reached(&task) { Ok(()) } else { Err(task) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn token_clones_and_pushes_over_the_socket_and_the_lan_and_its_result_lands() {
    let mut desk = machine("desk");
    let mut lap = machine("lap");
    init(&desk.shop).await;
    desk.node.start(&[]).await;
    lap.node.join_as_colleague(&desk.node, &["--learner"]).await;
    assert_succeeded(&desk.add(&["--max-agents", "0", "--check", "true"]).await);
    let add = ["task", "add", "Add a cart", "-c", "it works", "--project", "shop", "--as", "anna"];
    assert_succeeded(&desk.node.nexus(&add).await);
    let create = ["token", "create", "box", "--repo", "shop", "--lan", "--json"];
    let made = desk.node.nexus(&create).await.success().json();
    assert_says(&desk.node.nexus(&["token", "list"]).await, "repo shop");

    // The socket is that of the lap, which has no copy of the repository.
    let lan = ClientUrl { socket: None, ..url_of(&made) };
    let agent = TokenClient::connect(lap.node.data(), &lan.token).await;
    let folder = tempfile::tempdir_in("/tmp").unwrap();
    let home = folder.path();
    let clone = folder.path().join("task-1");
    std::os::unix::fs::symlink(lap.node.data().join("sockets"), home.join("run")).unwrap();
    let socket = Some(home.join("run/agent.sock"));
    let socket = ClientUrl { socket, addresses: Vec::new(), authority: None, ..url_of(&made) };

    assert_refused(&client(&socket, home, &["clone", "1"]).await, "claim it first");
    call(&agent, &codex("a"), "board", json!({"action": "claim", "taskId": "1"})).await;
    assert_succeeded(&client(&socket, home, &["clone", "1"]).await);
    assert_refused(&client(&socket, home, &["clone", "1"]).await, "is not empty");
    assert_refused(&client(&socket, &clone, &["push", "1"]).await, "commit your work first");
    commit(&clone, "cart.txt", "empty").await;
    assert_says(&client(&socket, &clone, &["push", "1"]).await, "to task/1");

    assert_succeeded(&client(&lan, home, &["clone", "1", "second"]).await);
    let second = home.join("second");
    let result = commit(&second, "till.txt", "open").await;
    assert_succeeded(&client(&lan, &second, &["push", "1"]).await);
    assert_says(&client(&socket, &clone, &["fetch", "1"]).await, &result[..7]);
    assert_refused(&client(&socket, &clone, &["push", "1"]).await, "git merge nexus/task/1");

    call(&agent, &codex("a"), "board", json!({"action": "hand_in", "taskId": "1"})).await;
    assert_refused(&client(&lan, &second, &["push", "1"]).await, "is in review");
    let is_checked = |task: &Value| task["board"]["code"]["check"]["passed"] == true;
    wait_for_task(&desk.node, "the check", is_checked).await;
    let copies = || {
        let entries = std::fs::read_dir(lap.node.data().join("repos")).unwrap().flatten();
        entries.filter(|entry| entry.path().join("HEAD").exists()).count()
    };
    assert_succeeded(&desk.node.nexus(&["task", "approve", "1", "--as", "anna"]).await);
    wait_for_task(&desk.node, "the merge", |task| task["stage"] == "done").await;
    git(&desk.shop, &["fetch", "nexus", "main"]).await;
    let files = git(&desk.shop, &["ls-tree", "--name-only", "FETCH_HEAD"]).await;
    assert_eq!(files, "README.md\ncart.txt\ntill.txt");
    let is_deleted = async || if copies() == 0 { Ok(()) } else { Err("it still exists") };
    wait::until("the deletion of the lap's relay copy", TIMEOUT, is_deleted).await;
}
