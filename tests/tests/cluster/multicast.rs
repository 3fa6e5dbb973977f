//! Real multicast between two network namespaces on one switch.
//!
//! Needs root and `ip`, and is skipped without them. Each host is this test binary, run inside a
//! namespace as the ignored test below, and controlled by lines on its standard input.

#![cfg(target_os = "linux")]

use std::io::{BufRead, BufReader, Write};
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::Duration;

use nexus_discovery::{
    Announcement, ClusterHint, Config, Discovery, Found, Hint, Lan, Record, Role, Search, mdns,
};
use nexus_rt::{Jobs, SystemClock};
use nexus_tests::network::Network;
use nexus_tests::skip;

/// Discovery takes well under a second on a quiet switch, and longer on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(40);
/// The environment variable that distinguishes a host from a manual run of the ignored test.
const HOST_VARIABLE: &str = "NEXUS_DISCOVERY_DESK";

/// This test binary inside a namespace.
struct Host {
    child: Child,
    commands: Option<ChildStdin>,
    lines: Receiver<String>,
}

impl Host {
    fn start(namespace: &str) -> Self {
        let mut child = Command::new("ip")
            .args(["netns", "exec", namespace])
            .arg(std::env::current_exe().unwrap())
            .args(["--ignored", "--exact", "multicast::host_process", "--nocapture"])
            .env(HOST_VARIABLE, "1")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let (said, lines) = channel();
        let output = BufReader::new(child.stdout.take().unwrap());
        std::thread::spawn(move || {
            for line in output.lines().map_while(Result::ok) {
                if said.send(line).is_err() {
                    break;
                }
            }
        });
        let commands = child.stdin.take();
        Self { child, commands, lines }
    }

    fn command(&mut self, command: &str) {
        writeln!(self.commands.as_mut().unwrap(), "{command}").unwrap();
    }

    /// Waits for a line that begins so, and returns the rest of it.
    fn wait(&self, beginning: &str) -> String {
        let deadline = tokio::time::Instant::now() + TIMEOUT;
        let mut heard = Vec::new();
        loop {
            let left = deadline.saturating_duration_since(tokio::time::Instant::now());
            match self.lines.recv_timeout(left) {
                Ok(line) => match line.strip_prefix(beginning) {
                    Some(rest) => return rest.trim().to_owned(),
                    None => heard.push(line),
                },
                Err(end @ (RecvTimeoutError::Timeout | RecvTimeoutError::Disconnected)) => {
                    panic!("no line {beginning:?} ({end}); heard {heard:#?}");
                }
            }
        }
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        // Closing its input ends the host. The kill is for one that hangs.
        drop(self.commands.take());
        if std::thread::panicking() {
            drop(self.child.kill());
        }
        drop(self.child.wait());
    }
}

#[test]
fn a_joiner_on_another_machine_finds_its_inviter_by_the_code_alone() {
    let Some(mut switch) = switch('a') else { return };
    let first = switch.docker_host(1).unwrap();
    let second = switch.docker_host(2).unwrap();
    let mut inviter = Host::start(&first);
    let mut joiner = Host::start(&second);

    joiner.command("search aaaa11 ipv4");
    inviter.command("announce 1 aaaa11");
    let found = joiner.wait("found");
    assert!(found.starts_with("1 10.78.0.1:7000"), "the LAN's address is first: {found}");
    assert!(!found.contains("172.18."), "a container's address was announced: {found}");

    // The same start with another invite.
    joiner.command("search bbbb22 ipv4");
    inviter.command("announce 1 bbbb22");
    assert!(joiner.wait("found").starts_with("1 10.78.0.1:7000"));

    // Both lose their network and get it back, and then rebuild their sockets.
    for number in [1, 2] {
        switch.unplug(number);
        switch.plug_in(number);
    }
    inviter.command("rebuild");
    joiner.command("rebuild");
    joiner.command("search cccc33 ipv4");
    inviter.command("announce 1 cccc33");
    assert!(joiner.wait("found").starts_with("1 10.78.0.1:7000"));

    // A goodbye takes effect at once, long before the record's TTL ends.
    inviter.command("silence");
    assert_eq!(inviter.wait("silent"), "true");
    joiner.command("until-gone");
    joiner.wait("gone");
}

#[test]
fn link_local_addresses_of_ipv6_come_with_their_interface() {
    let Some(mut switch) = switch('b') else { return };
    if !std::path::Path::new("/proc/sys/net/ipv6").exists() {
        skip("link-local addresses", "this system has no IPv6");
        return;
    }
    let first = switch.bare_host(1).unwrap();
    let second = switch.bare_host(2).unwrap();
    let mut inviter = Host::start(&first);
    let mut joiner = Host::start(&second);
    joiner.command("search aaaa11 ipv6");
    inviter.command("announce 1 aaaa11");
    let found = joiner.wait("found");
    assert!(found.starts_with("1 [fe80::") && found.contains('%'), "{found}");
}

/// Makes a switch, or says why the test is skipped.
fn switch(letter: char) -> Option<Network> {
    match Network::new(letter) {
        Ok(switch) => Some(switch),
        Err(reason) => {
            skip("network namespaces", reason);
            None
        }
    }
}

#[test]
#[ignore = "the tests above run this inside a namespace"]
fn host_process() {
    if std::env::var_os(HOST_VARIABLE).is_none() {
        return;
    }
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(run_commands());
}

fn say(line: &str) {
    // Bypasses the test harness's capture. A failure means that the parent is gone.
    drop(writeln!(std::io::stdout(), "\n{line}"));
}

async fn run_commands() {
    let jobs = Jobs::new();
    let discovery = Discovery::start(Config {
        announce: None,
        seeds: Vec::new(),
        lan: Lan::Mdns(mdns::Options::default()),
        clock: Arc::new(SystemClock),
        jobs: jobs.clone(),
    });
    let mut searches: Vec<Search> = Vec::new();
    loop {
        let read = jobs.blocking("orders", || {
            let mut line = String::new();
            std::io::stdin().read_line(&mut line).map(|_| line)
        });
        let line = read.await.unwrap().unwrap();
        let words: Vec<&str> = line.split_whitespace().collect();
        match words.as_slice() {
            [] => break,
            ["announce", node, invite] => discovery.announce(announcement(node, invite)),
            ["search", invite, family] => {
                let mut search = discovery.search(Hint::Invite(invite.parse().unwrap()));
                match find(&mut search, *family == "ipv4").await {
                    Some(found) => {
                        let node = found.node.map_or(0, |(_, node)| node);
                        let addresses: Vec<String> =
                            found.addresses.iter().map(ToString::to_string).collect();
                        say(&format!("found {node} {}", addresses.join(" ")));
                    }
                    None => say(&format!("nothing {:?}", discovery.status())),
                }
                searches.push(search);
            }
            ["rebuild"] => discovery.rebuild(),
            ["silence"] => say(&format!("silent {}", discovery.withdraw(TIMEOUT).await)),
            ["until-gone"] => {
                let mut changes = discovery.changes();
                let cluster = Hint::Cluster(ClusterHint::of("ours"));
                let gone = changes.wait_for(|known| known.candidates(&cluster, 0).is_empty());
                if tokio::time::timeout(TIMEOUT, gone).await.is_ok() {
                    say("gone");
                } else {
                    say(&format!("still there {:?}", discovery.directory()));
                }
            }
            other => panic!("unknown order {other:?}"),
        }
    }
    drop(searches);
    assert_eq!(jobs.shutdown(TIMEOUT).await, Vec::<&str>::new());
}

/// Searches until the target has an address of one family. Each family comes in its own packet.
async fn find(search: &mut Search, is_ipv4: bool) -> Option<Found> {
    loop {
        let found = search.next(TIMEOUT).await?;
        if found.addresses.iter().any(|address| address.is_ipv4() == is_ipv4) {
            return Some(found);
        }
    }
}

fn announcement(node: &str, invite: &str) -> Announcement {
    let record = Record {
        cluster: ClusterHint::of("ours"),
        node: node.parse().unwrap(),
        role: Role::Voter,
        boot: 0xb007,
        invites: vec![invite.parse().unwrap()],
    };
    Announcement { record, port: 7000, addresses: Vec::new() }
}
