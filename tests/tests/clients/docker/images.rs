//! The files in `ops/container`: the image, its Compose file, and the devcontainer feature.

use std::path::PathBuf;
use std::time::Duration;

use nexus_tests::command::{self, Output};
use nexus_tests::containers::BASE_IMAGE;
use nexus_tests::process::text;
use nexus_tests::wait;

use super::{TIMEOUT, docker, has_engine, run, stripped, volume};

/// The pause between polls that start Docker's client.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
const SERVICES: [&str; 3] = ["one", "two", "three"];
/// The address at which the compose file publishes the web UI.
const WEB_ADDRESS: &str = "127.0.0.1:5680";

/// Installs the feature as the devcontainer CLI does: as root, then connects as the user.
const FEATURE_SCRIPT: &str = r#"
export DOWNLOAD=file:///binaries/nexus-client AGENTS=claude,codex
if DOWNLOAD= /feature/install.sh; then exit 1; fi
if SHA256=$(printf %064d 0) /feature/install.sh; then exit 1; fi
test ! -e /usr/local/bin/nexus-client
SHA256=$(sha256sum </binaries/nexus-client | cut -c 1-64) /feature/install.sh
DOWNLOAD= /feature/install.sh
useradd --create-home dev
runuser -u dev -- /usr/local/bin/nexus-connect
cat /home/dev/.claude/skills/nexus/hooks/hooks.json /home/dev/.codex/config.toml
"#;

fn container_file(name: &str) -> PathBuf {
    command::clients().join("../../ops/container").join(name).canonicalize().unwrap()
}

async fn compose(arguments: &[&str]) -> Output {
    let file = container_file("compose.yaml").display().to_string();
    docker(&[&["compose", "-f", &file][..], arguments].concat()).await
}

/// Repeats a nexus command in a service's container until it succeeds and prints all of `expected`.
async fn nexus(service: &str, arguments: &[&str], expected: &[&str]) -> Output {
    let line = [&["exec", "-T", service, "nexus"][..], arguments].concat();
    wait::until(&format!("{expected:?} from {arguments:?} in {service}"), TIMEOUT, async || {
        let output = compose(&line).await;
        if output.status.success() && expected.iter().all(|text| output.stdout.contains(text)) {
            return Ok(output);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
        Err(output)
    })
    .await
}

/// Builds `localhost/nexus` from the Containerfile, with the binaries under test.
pub(super) async fn build_image() {
    let binaries = stripped(&["nexus", "nexus-hook", "nexus-client"]).await;
    let arguments = [
        "build",
        "--tag=localhost/nexus",
        &format!("--build-arg=BASE_IMAGE={BASE_IMAGE}"),
        &format!("--build-arg=BUILD_IMAGE={BASE_IMAGE}"),
        &format!("--build-context=binaries={}", binaries.path().display()),
        &format!("--file={}", container_file("Containerfile").display()),
        &container_file(".").display().to_string(),
    ];
    drop(docker(&arguments).await.success());
}

/// Fetches a page as a browser without earlier cookies does.
async fn fetch(url: &str) -> Output {
    run("curl", &["--silent", "--show-error", "--fail", "--location", "--cookie", "", url]).await
}

async fn assert_web_ui_needs_a_login() {
    let listeners = run("ss", &["--listening", "--tcp", "--numeric"]).await.success();
    assert!(listeners.stdout.contains(WEB_ADDRESS), "{listeners}");
    let root = format!("http://{WEB_ADDRESS}/");
    let refused = fetch(&root).await;
    assert!(refused.stderr.contains("401"), "{refused}");

    let link = nexus("one", &["open", "--print"], &[root.as_str()]).await;
    let page = fetch(link.stdout.trim()).await.success();
    assert!(page.stdout.contains(">Inbox<"), "{page}");
}

#[tokio::test(flavor = "multi_thread")]
async fn compose_cluster_survives_the_loss_of_its_leader() {
    if !has_engine() {
        return;
    }
    build_image().await;
    drop(compose(&["up", "-d", "--wait"]).await.success());
    // A promotion is recorded once it is complete.
    let promotions = ["call", "list_events", r#"{"action": "node.promote"}"#, "--json"];
    nexus("one", &promotions, &[r#""target": "two""#, r#""target": "three""#]).await;
    let tools = "id -u && git --version && curl --version && nexus-client --version";
    let inside = compose(&["exec", "-T", "one", "sh", "-c", tools]).await.success();
    assert!(inside.stdout.starts_with("1000\n"), "{inside}");
    assert_web_ui_needs_a_login().await;

    let leader = text(&nexus("one", &["status", "--json"], &[]).await.json()["leader"]);
    let others = Vec::from_iter(SERVICES.into_iter().filter(|name| *name != leader));
    let before = "written before the loss";
    let after = "written after the loss";
    nexus(&leader, &["chat", "--as", "ann", before], &["is posted"]).await;
    drop(compose(&["kill", &leader]).await.success());
    nexus(others[0], &["chat", "--as", "bob", after], &[]).await;
    nexus(others[1], &["chat", "--as", "cy"], &[before, after]).await;

    // The data folder is a mount point, which cannot be renamed.
    let data = format!("--volume=nexus_{leader}:/data");
    let recover = ["run", "--rm", "--network=none", &data, "localhost/nexus", "recover", "--yes"];
    let recovered = docker(&recover).await.success();
    assert!(recovered.stdout.contains("/data/before-recover-"), "{recovered}");

    // A code in a file gives all three one owner.
    let status = nexus(others[0], &["status", "--json"], &[]).await.json();
    let members = status["members"].as_array().unwrap();
    assert!(members.len() == 3 && members.iter().all(|it| it["owner"] == "nexus"), "{status}");
    nexus(others[0], &["machine", "remove", &leader, "--lost"], &[]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn devcontainer_feature_installs_the_client_and_connects_the_agents() {
    if !has_engine() {
        return;
    }
    let binaries = stripped(&["nexus-client"]).await;
    let feature = volume(&container_file("devcontainer/nexus"), "/feature");
    let client = volume(binaries.path(), "/binaries");
    let arguments = ["run", "--rm", &feature, &client, BASE_IMAGE, "sh", "-ec", FEATURE_SCRIPT];
    let output = docker(&arguments).await.success();
    for expected in ["/usr/local/bin/nexus-client hook claude", "NEXUS_URL"] {
        assert!(output.stdout.contains(expected), "{expected}: {output}");
    }
    for expected in ["nexus-client is missing", "the SHA-256 of", "NEXUS_URL is not set"] {
        assert!(output.stderr.contains(expected), "{expected}: {output}");
    }
}
