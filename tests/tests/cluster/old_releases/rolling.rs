//! Three machines of the last release upgrade one by one under writes, while one of them sleeps.
//!
//! `NEXUS_TEST_UPGRADES` sets the number of rounds, and `NEXUS_TEST_SEED` repeats a failed one.

use std::time::Duration;

use futures::future::join_all;
use nexus_tests::process::Node;
use nexus_tests::random::{Rng, env_number};
use nexus_tests::repos::{Link, NAMES, Team, TeamSetup};
use tokio::time::Instant;

use super::writers::{Write, Writers};
use super::{Installation, chat, last_release, post, upgrade, wait_for_advice, wait_until_settled};
use crate::repos::assert_no_failure;

/// More than the time after which a node takes the quorum for lost.
const FAILED_READS_DURATION: Duration = Duration::from_secs(6);

/// The positions of the first machine to upgrade, the second, and the sleeper. Position 0 leads.
const ORDERS: [[usize; 3]; 6] = [[0, 1, 2], [1, 0, 2], [1, 2, 0], [0, 2, 1], [2, 0, 1], [2, 1, 0]];

/// The ids of the tasks, by their stage at the upgrade.
#[derive(Debug)]
struct Tasks {
    pending_approval: String,
    waiting: String,
    ready: String,
    in_progress: String,
    review: String,
    merging: String,
    escalated: String,
    done: String,
    cancelled: String,
}

impl Tasks {
    /// Brings a task into each stage, and stops the sleeper. The running task and the merge wait
    /// for the signal `upgraded`.
    async fn prepare(team: &mut Team, sleeper: usize) -> Self {
        let [hold, upgraded] = ["hold", "upgraded"].map(|name| team.agent.signal_file(name));
        let check = format!("while [ -e {hold:?} ] && [ ! -e {upgraded:?} ]; do sleep 0.2; done");
        team.add_repository(&["--check", &check]).await;

        let done = add_task(team, "done", &[]).await;
        let review = add_task(team, "review", &[]).await;
        let merging = add_task(team, "merging", &[]).await;
        team.land(&done).await;
        team.wait_for_stage(&review, "review").await;
        team.wait_for_stage(&merging, "review").await;

        team.agent.signal("hold");
        // With another command, the queue cannot reuse the pass of the review.
        team.available().add_repository(&["--check", &format!("{check} # again")]).await;
        team.approve(&merging).await;

        let script = "[ -e in_progress ] || tool sh -c 'echo kept > in_progress'; await upgraded";
        let in_progress = team.add_task("in_progress", script, &[]).await;
        team.wait_for_checkpoint(&in_progress, "in_progress").await;
        let after = ["--after", &in_progress];
        let waiting = team.add_task("waiting", "cp in_progress waiting", &after).await;

        let pending_approval = add_task(team, "pending_approval", &["--high-risk"]).await;
        let cancelled = add_task(team, "cancelled", &["--high-risk"]).await;
        let escalated = add_task(team, "escalated", &["--after", &cancelled]).await;
        team.available().nexus(&["task", "cancel", &cancelled]).await;

        team.machines[sleeper].node.terminate().await;
        let ready = add_task(team, "ready", &["--on", NAMES[sleeper]]).await;
        Self {
            pending_approval,
            waiting,
            ready,
            in_progress,
            review,
            merging,
            escalated,
            done,
            cancelled,
        }
    }

    async fn wait_for_their_stages(&self, team: &Team) {
        for (id, stage) in [
            (&self.pending_approval, "pending_approval"),
            (&self.waiting, "waiting"),
            (&self.ready, "ready"),
            (&self.in_progress, "in_progress"),
            (&self.review, "review"),
            (&self.merging, "merging"),
            (&self.escalated, "escalated"),
            (&self.done, "done"),
            (&self.cancelled, "cancelled"),
        ] {
            team.wait_for_stage(id, stage).await;
        }
    }

    /// Lands all tasks that are not over, and checks their work in every clone.
    async fn finish(&self, team: &Team) {
        team.agent.signal("upgraded");
        team.available().nexus(&["task", "approve-start", &self.pending_approval]).await;
        assert_no_failure(&team.wait_for_stage(&self.merging, "done").await);
        for id in [&self.review, &self.in_progress, &self.waiting, &self.ready] {
            assert_no_failure(&team.land(id).await);
        }
        assert_no_failure(&team.land(&self.pending_approval).await);

        let landed = "done review merging in_progress waiting ready pending_approval";
        for machine in &team.machines {
            machine.pull().await;
            for name in landed.split(' ') {
                assert_eq!(machine.read(name).as_deref(), Some("kept\n"), "{name}");
            }
            assert_eq!(machine.read("cancelled").or(machine.read("escalated")), None);
        }
    }
}

/// Adds a task that writes a file with the name of its title.
async fn add_task(team: &Team, title: &str, arguments: &[&str]) -> String {
    team.add_task(title, &format!("echo kept > {title}"), arguments).await
}

async fn upgrade_three(order: [usize; 3]) {
    let [first, second, sleeper] = order;
    let installations = NAMES.map(|_| Installation::new(&last_release()));
    let mut setup = TeamSetup::new(Link::Loopback);
    for (node, installation) in setup.nodes.iter_mut().zip(&installations) {
        *node = installation.setup(node.clone());
    }
    let mut team = Box::pin(setup.start()).await;
    team.create_project(&[]).await;
    let tasks = Box::pin(Tasks::prepare(&mut team, sleeper)).await;
    tasks.wait_for_their_stages(&team).await;

    let writers = Writers::default();
    let folders = [first, second].map(|at| (NAMES[at], team.machines[at].node.data().to_owned()));
    let writing = folders.iter().flat_map(|(name, data)| {
        [Write::Message, Write::Task].map(|write| writers.run(name, data, write))
    });
    let upgrading = async {
        writers.wait_for_progress("writes before the upgrade").await;
        installations[first].restart(&mut team.machines[first].node).await;
        writers.wait_for_progress("writes with one upgraded machine").await;
        upgrade(&mut team.machines[second].node).await;
        writers.wait_for_progress("writes with two upgraded machines").await;
        tasks.wait_for_their_stages(&team).await;

        // The sleeper returns with the old release, stays up, and cannot write.
        team.machines[sleeper].node.start(&[]).await;
        let posted = post(&team.machines[sleeper].node, "from-the-sleeper").await;
        assert_eq!(posted["state"], "queued-local", "{posted}");
        for at in [first, second] {
            wait_for_advice(&team.machines[at].node, NAMES[sleeper]).await;
        }
        // Reads that fail for this long make an old node give up on its leader.
        let reading = Instant::now();
        while reading.elapsed() < FAILED_READS_DURATION {
            drop(team.machines[sleeper].node.nexus(&["chat"]).await.success());
        }
        upgrade(&mut team.machines[sleeper].node).await;
        writers.wait_for_progress("writes after the upgrade").await;
        writers.stop();
    };
    tokio::join!(join_all(writing), Box::pin(upgrading));

    Box::pin(tasks.finish(&team)).await;
    let nodes: Vec<&Node> = team.machines.iter().map(|machine| &machine.node).collect();
    wait_until_settled(&nodes).await;
    for node in nodes {
        writers.assert_stored_once(node, Write::Message).await;
        writers.assert_stored_once(node, Write::Task).await;
        let queued = chat(node).await.into_iter().filter(|text| text == "from-the-sleeper");
        assert_eq!(queued.count(), 1, "on {}", node.name());
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the binary of the last release"]
async fn last_release_upgrades_three_machines_with_tasks_in_every_stage() {
    let (_, first_seed) = Rng::seeded();
    for round in 0..env_number("NEXUS_TEST_UPGRADES").unwrap_or(1) {
        // Six rounds in a row cover all orders.
        let seed = first_seed.wrapping_add(round);
        let order = ORDERS[usize::try_from(seed % ORDERS.len() as u64).unwrap()];
        let [first, second, sleeper] = order.map(|at| NAMES[at]);
        eprintln!("NEXUS_TEST_SEED={seed}: {first}, then {second}, while {sleeper} sleeps");

        Box::pin(upgrade_three(order)).await;
    }
}
