//! Images that were not made for nexus, and the choice of an engine.

use nexus_tests::command;
use nexus_tests::containers::{BASE_IMAGE, Engine};
use nexus_tests::process::TIMEOUT;
use nexus_tests::repos::{Link, PROJECT, TeamSetup, write_file, write_script};
use serde_json::json;

use super::super::{DESK, required};
use super::faults::AGENT;

const IMAGE: &str = "localhost/nexus-test-ordinary";
/// An image without git, whose home has a toolchain that is too large to copy.
const STEPS: &str = "
COPY claude /usr/local/bin/claude
RUN rm /usr/bin/git && mkdir /root/.toolchain && echo stable > /root/.toolchain/default \
    && head -c 9000000 /dev/urandom > /root/.toolchain/compiler
ENV PATH=/root/.local/bin:/usr/local/bin:/usr/bin:/bin
";
const SETUP: &str =
    "echo extra >> ~/.toolchain/default && install -D /bin/true ~/.local/bin/shoplint";
const CHECK: &str = r#"test "$(head -1 ~/.toolchain/default)" = stable
test "$(grep -c extra /root/.toolchain/default)" = 1
test "$(whoami) $USER $LANG" = "root root C.UTF-8"
test "$(getent passwd root | cut -d: -f6)" = /nexus/home
test "$(df --output=size /dev/shm | tail -1)" -gt 1000000
bash -lc 'shoplint && git log -1'"#;

#[tokio::test(flavor = "multi_thread")]
async fn image_keeps_its_home_and_user_and_is_tried_before_any_agent() {
    let Some(engine) = required("containers", Engine::find()) else { return };
    let mut setup = TeamSetup::new(Link::Loopback);
    let context = setup.folder().join("image");
    write_file(&context.join("Dockerfile"), &format!("FROM {BASE_IMAGE}{STEPS}"));
    write_script(&context.join("claude"), AGENT);
    let mut build = engine.podman();
    build.args(["build", "--layers=false", "--network=none", "--tag", IMAGE]).arg(&context);
    let _built = command::run(build).await.success();
    let desk = &mut setup.nodes[DESK];
    desk.settings["containerEngine"] = json!("podman");
    desk.settings["containerNetwork"] = json!("none");
    desk.variables.extend(engine.environment());
    let team = Box::pin(setup.start()).await;
    team.create_project(&[]).await;
    let desk = &team.machines[DESK];

    let lost = ["--setup", "cp /bin/true /usr/local/bin/shoplint", "--check", "shoplint"];
    let worker = ["--image", IMAGE, "--agent", "claude", "--full"];
    desk.add_repository(&[&worker[..], &lost].concat()).await;
    let id = team.add_plain_task("Finish", &[]).await;
    team.wait_for(&id, "the reason", |task| task.waiting().contains("needs shoplint")).await;
    assert!(desk.workspace(&id).is_none());

    desk.add_repository(&["--setup", SETUP, "--check", CHECK]).await;
    let done = team.wait_within(TIMEOUT * 2, &id, "review", |it| it.stage() == "review").await;
    assert_eq!(done.code()["check"]["passed"], true, "{done}");
}

#[tokio::test(flavor = "multi_thread")]
async fn repo_add_explains_a_remote_docker_an_image_in_the_other_engine_and_a_proxy() {
    const DOCKER: &str = r#"#!/bin/sh
case $1 in
info) echo '{"OperatingSystem": "Debian"}' ;;
context) echo tcp://builder.test:2375 ;;
*) echo sha256:abc ;;
esac
"#;
    const PODMAN: &str = r#"#!/bin/sh
[ "$1" = info ] || { echo 'image not known' >&2; exit 125; }
echo '{"host": {}}'
"#;
    // Other systems refuse every engine.
    let Some(_) = required("containers", Engine::find()) else { return };
    let mut setup = TeamSetup::new(Link::Loopback);
    let proxy = [("HTTPS_PROXY", "http://proxy.test"), ("NO_PROXY", "*")];
    setup.nodes[DESK].variables.extend(proxy.map(|(name, it)| (name.to_owned(), it.to_owned())));
    let team = Box::pin(setup.start()).await;
    team.create_project(&[]).await;
    let desk = &team.machines[DESK];
    let add = ["repo", "add", PROJECT, "--json", "--image", "shop/dev", "--agent", "claude"];
    // An engine is recognized by its answers, and not by its name.
    for name in ["bin/podman", "bin/docker"] {
        write_script(&desk.home().join(name), DOCKER);
    }
    let added = desk.nexus(&add).await;
    assert!(added.contains("over tcp") && added.contains("--pass-env HTTPS_PROXY"), "{added}");
    write_script(&desk.home().join("bin/podman"), PODMAN);
    let added = desk.nexus(&add).await;
    assert!(added.contains("docker has it, so you can set containerEngine"), "{added}");
}
