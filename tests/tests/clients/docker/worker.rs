//! The manual's recipe for a worker in a container.

use nexus_tests::process::text;
use nexus_tests::repos::{Link, TeamSetup};

use super::images::build_image;
use super::tasks::AGENT;
use super::{LAN_ADDRESS, assert_has, build, docker, has_engine, volume};

async fn in_worker(script: &str) -> nexus_tests::command::Output {
    docker(&["exec", "box", "sh", "-ec", script]).await
}

#[tokio::test(flavor = "multi_thread")]
async fn worker_in_a_container_joins_and_does_a_task() {
    if !has_engine() {
        return;
    }
    build_image().await;
    let dockerfile = "FROM localhost/nexus\nCOPY claude /usr/local/bin/\n";
    build("localhost/worker", dockerfile, &[("claude", AGENT)]).await;
    let mut setup = TeamSetup::new(Link::Loopback);
    setup.nodes[0].cluster = Some("0.0.0.0:5689".to_owned());
    setup.nodes[1].cluster = Some("0.0.0.0:5690".to_owned());
    let team = setup.start_pair().await;
    team.create_project(&[("work.sh", "ls /.dockerenv > place.txt")]).await;
    let desk = &team.machines[0];
    desk.add_repository(&["--max-agents=0", "--check=test -s place.txt"]).await;

    let invite = desk.node.invite(&["--mine", "--learner"]).await;
    let code = format!("--env=NEXUS_JOIN={}", text(&invite["code"]));
    let seeds = format!("--env=NEXUS_SEEDS={LAN_ADDRESS}");
    let origin = volume(&team.origin(), "/origin");
    let start = ["run", "-d", "--init", "--name=box", &code, &seeds, &origin];
    let volumes = ["--volume=box-data:/data", "--volume=box-home:/home/nexus"];
    let node = ["localhost/worker", "up", "--mine", "--name=box", "--cluster=0.0.0.0:5689"];
    drop(docker(&[&start[..], &volumes, &node].concat()).await.success());
    let prepare = "until nexus status; do sleep 0.3; done; git config --global user.name Box; \
                   git config --global user.email box@example.com; \
                   git config --global safe.directory '*'; git clone /origin ~/shop";
    drop(in_worker(prepare).await.success());

    // Docker's defaults forbid the sandbox.
    let refused = in_worker("cd ~/shop; nexus repo add --sandbox").await;
    assert_has(&refused.to_string(), "--sandbox=false --full");
    drop(in_worker("cd ~/shop; nexus repo add --sandbox=false --full").await.success());
    let id = team.add_plain_task("Say where you are", &[]).await;
    team.land(&id).await;
    desk.pull().await;
    assert_eq!(desk.read("place.txt").unwrap(), "/.dockerenv\n");
}
