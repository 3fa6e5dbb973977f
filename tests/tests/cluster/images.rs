//! The files in `ops/container`, run by podman: the image, its compose file, and the devcontainer
//! feature.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use nexus_tests::command::{self, Output, Running};
use nexus_tests::containers::{BASE_IMAGE, Engine, Host};
use nexus_tests::{skip, wait};

/// The timeout of each step. Podman is slow on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(180);
/// The pause between polls that start podman.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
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

/// Returns a folder with the named binaries under test, without their debug information.
async fn stripped(names: &[&str]) -> tempfile::TempDir {
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    for name in names {
        let mut strip = Command::new("strip");
        strip.arg("-o").arg(folder.path().join(name)).arg(command::binary().with_file_name(name));
        drop(finish(strip).await.success());
    }
    folder
}

async fn finish(command: Command) -> Output {
    Running::start(command).wait(TIMEOUT).await
}

async fn run(host: &Host, program: &str, arguments: &[&str]) -> Output {
    let mut command = host.command(program);
    command.args(arguments).env_remove("NEXUS_JOIN").env_remove("NEXUS_WEB_PORT");
    finish(command).await
}

/// Repeats a nexus command in a service's container until it succeeds and prints all of `expected`.
async fn nexus(host: &Host, service: &str, arguments: &[&str], expected: &[&str]) -> Output {
    let container = format!("nexus_{service}_1");
    let line = [&["exec", container.as_str(), "nexus"][..], arguments].concat();
    wait::until(&format!("{expected:?} from {arguments:?} in {service}"), TIMEOUT, async || {
        let output = run(host, "podman", &line).await;
        if output.status.success() && expected.iter().all(|text| output.stdout.contains(text)) {
            return Ok(output);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
        Err(output)
    })
    .await
}

/// Builds the image from the Containerfile, with the binaries under test.
async fn build_image(host: &Host) {
    let binaries = stripped(&["nexus", "nexus-hook", "nexus-client"]).await;
    let mut build = host.command("podman");
    build
        .args(["build", "--network=none", "--tag=localhost/nexus"])
        .arg(format!("--build-arg=BASE_IMAGE={BASE_IMAGE}"))
        .arg(format!("--build-context=binaries={}", binaries.path().display()))
        .arg("--file")
        .arg(container_file("Containerfile"))
        .arg(container_file("."));
    drop(finish(build).await.success());
}

/// Fetches a page as a browser without earlier cookies does.
async fn fetch(host: &Host, url: &str) -> Output {
    let flags = ["--silent", "--show-error", "--fail", "--location", "--noproxy", "127.0.0.1"];
    run(host, "curl", &[&flags[..], &["--cookie", "", url][..]].concat()).await
}

#[tokio::test(flavor = "multi_thread")]
async fn three_containers_form_a_cluster_and_survive_the_loss_of_one() {
    let host = match Engine::find() {
        Ok(engine) => Host::new(&engine),
        Err(why) => return skip("the image and its compose file", why),
    };
    build_image(&host).await;
    let file = container_file("compose.yaml").display().to_string();
    drop(run(&host, "podman-compose", &["-p", "nexus", "-f", &file, "up", "-d"]).await.success());
    // A promotion is recorded once it is complete.
    let promotions = ["call", "list_events", r#"{"action": "node.promote"}"#, "--json"];
    nexus(&host, "one", &promotions, &[r#""target": "two""#, r#""target": "three""#]).await;

    let tools = "id -u && git --version && curl --version && nexus-client --version";
    let inside = run(&host, "podman", &["exec", "nexus_one_1", "sh", "-c", tools]).await.success();
    assert!(inside.stdout.starts_with("1000\n"), "{inside}");

    let listeners = run(&host, "ss", &["--listening", "--tcp", "--numeric"]).await.success();
    assert!(listeners.stdout.contains(WEB_ADDRESS), "{listeners}");
    let root = format!("http://{WEB_ADDRESS}/");
    let refused = fetch(&host, &root).await;
    assert!(refused.stderr.contains("401"), "{refused}");
    let link = nexus(&host, "one", &["open", "--print"], &[root.as_str()]).await;
    let page = fetch(&host, link.stdout.trim()).await.success();
    assert!(page.stdout.contains(">Inbox<"), "{page}");

    let before = "written before the loss";
    let after = "written after the loss";
    nexus(&host, "one", &["chat", "--as", "ann", before], &["is posted"]).await;
    drop(run(&host, "podman", &["kill", "nexus_one_1"]).await.success());
    nexus(&host, "two", &["chat", "--as", "bob", after], &[]).await;
    nexus(&host, "three", &["chat", "--as", "cy"], &[before, after]).await;

    // The data folder is a mount point, which cannot be renamed.
    let container = ["run", "--rm", "--network=none", "--volume=nexus_one:/data"];
    let recover = [&container[..], &["localhost/nexus", "recover", "--yes"][..]].concat();
    let recovered = run(&host, "podman", &recover).await.success();
    assert!(recovered.stdout.contains("/data/before-recover-"), "{recovered}");
}

#[tokio::test(flavor = "multi_thread")]
async fn devcontainer_feature_installs_the_client_and_connects_the_agents() {
    let engine = match Engine::find() {
        Ok(engine) => engine,
        Err(why) => return skip("the devcontainer feature", why),
    };
    let binaries = stripped(&["nexus-client"]).await;
    let mount = |from: &Path, to: &str| format!("--volume={}:{to}:ro", from.display());
    let mut podman = engine.podman();
    podman
        .args(["run", "--rm", "--network=none"])
        .arg(mount(&container_file("devcontainer/nexus"), "/feature"))
        .arg(mount(binaries.path(), "/binaries"))
        .args([BASE_IMAGE, "sh", "-ec", FEATURE_SCRIPT]);
    let output = finish(podman).await.success();
    for expected in ["/usr/local/bin/nexus-client hook claude", "NEXUS_URL"] {
        assert!(output.stdout.contains(expected), "{expected}: {output}");
    }
    for expected in ["nexus-client is missing", "the SHA-256 of", "NEXUS_URL is not set"] {
        assert!(output.stderr.contains(expected), "{expected}: {output}");
    }
}
