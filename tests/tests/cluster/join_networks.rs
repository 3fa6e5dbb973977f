//! The printed join command, run by an ordinary user with default settings in three kinds of
//! networks. Each machine has a network namespace, with real multicast DNS.
//!
//! `NEXUS_TEST_JOINS` sets the number of joins in each network. Every second one starts from a
//! running node.
#![cfg(target_os = "linux")]

use std::fs::Permissions;
use std::os::unix::fs::{PermissionsExt as _, chown};
use std::path::{Path, PathBuf};
use std::process::Command;

use nexus_tests::command::{self, Output};
use nexus_tests::network::Network;
use nexus_tests::process::text;
use nexus_tests::skip;
use serde_json::Value;
use tokio::time::Instant;

/// A user id that owns nothing else.
const USER_ID: u32 = 64_124;

/// A user's empty home on a host. Its node is stopped on drop.
struct Account {
    namespace: String,
    binary: PathBuf,
    home: PathBuf,
}

impl Account {
    fn new(namespace: &str, folder: &Path, name: &str) -> Self {
        let home = folder.join(name);
        std::fs::create_dir(&home).unwrap();
        chown(&home, Some(USER_ID), Some(USER_ID)).unwrap();
        Self { namespace: namespace.to_owned(), binary: folder.join("nexus"), home }
    }

    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new("ip");
        command.args(["netns", "exec", &self.namespace, "setpriv", "--clear-groups"]);
        command.args([format!("--reuid={USER_ID}"), format!("--regid={USER_ID}")]);
        command.args(["env", "-i", "PATH=/usr/bin:/bin", "USER=ann", "NEXUS_DESKTOP=off"]);
        command.arg(format!("HOME={}", self.home.display()));
        command.arg(&self.binary).args(arguments).current_dir(&self.home);
        command
    }

    async fn nexus(&self, arguments: &[&str]) -> Output {
        command::run(self.command(arguments)).await.success()
    }

    async fn status(&self) -> Value {
        self.nexus(&["status", "--json"]).await.json()
    }
}

impl Drop for Account {
    fn drop(&mut self) {
        drop(self.command(&["down"]).output());
    }
}

/// Joins a desktop's cluster from a new laptop, writes there, and leaves again, several times.
#[expect(clippy::print_stdout, reason = "it reports the times")]
async fn join_and_leave(letter: char, has_lan: bool, has_vpn: bool) {
    let mut network = match Network::new(letter) {
        Ok(network) => network,
        Err(why) => return skip("joins in network namespaces", why),
    };
    let hosts = [1, 2].map(|number| network.host(number).unwrap());
    if has_vpn {
        network.vpn(1, 2).unwrap();
    }
    if !has_lan {
        network.partition(1, 2);
    }

    // The build folder may be in a home that this user cannot enter.
    let folder = tempfile::tempdir().unwrap();
    std::fs::set_permissions(folder.path(), Permissions::from_mode(0o755)).unwrap();
    let copied =
        Command::new("cp").arg(command::binary()).arg(folder.path().join("nexus")).status();
    assert!(copied.unwrap().success());

    let desk = Account::new(&hosts[0], folder.path(), "desk");
    drop(desk.nexus(&["up", "--detach", "--name", "desk"]).await);
    let cluster = desk.status().await["cluster"].clone();

    let rounds =
        std::env::var_os("NEXUS_TEST_JOINS").map(|it| it.to_string_lossy().parse().unwrap());
    let mut times = Vec::new();
    for round in 0..rounds.unwrap_or(2_usize) {
        let lap = Account::new(&hosts[1], folder.path(), &format!("lap-{round}"));
        if round % 2 == 0 {
            drop(lap.nexus(&["up", "--detach"]).await);
        }
        let mine: &[&str] = if round % 4 == 3 { &[] } else { &["--mine"] };
        let invite = desk.nexus(&[&["invite", "--json"], mine].concat()).await.json();
        let line = text(&invite["joinCommand"]);
        let arguments: Vec<&str> = line.split(' ').skip(1).chain(["--name", "lap"]).collect();

        let begun = Instant::now();
        let joined = lap.nexus(&arguments).await;
        times.push(begun.elapsed());

        assert_eq!(lap.status().await["cluster"], cluster, "round {round}: {joined}");
        let words = format!("hello from round {round}");
        drop(lap.nexus(&["chat", &words]).await);
        assert!(desk.nexus(&["chat"]).await.stdout.contains(&words));

        let left = lap.nexus(&["leave"]).await;
        assert_eq!(lap.status().await["node"], "lap");
        assert_eq!(desk.status().await["members"].as_array().unwrap().len(), 1, "{left}");
    }

    times.sort();
    let median = times[times.len() / 2];
    let longest = times[times.len() - 1];
    println!("{} joins: median {median:.1?}, longest {longest:.1?}", times.len());
}

#[tokio::test(flavor = "multi_thread")]
async fn join_works_on_a_lan() {
    join_and_leave('j', true, false).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn join_works_on_a_lan_with_a_vpn() {
    join_and_leave('k', true, true).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn join_works_over_a_vpn_alone() {
    join_and_leave('l', false, true).await;
}
