//! A LAN made of network namespaces: hosts on one switch that can be unplugged or partitioned. A
//! host can have a Docker bridge, whose address must never be announced.
//!
//! Needs root and `ip`. The namespaces are deleted on drop.

use std::path::Path;
use std::process::Command;

/// The first group of the private IPv6 addresses on client links.
const CLIENT_PREFIX: &str = "fd79";
/// The queue of a degraded link: delay, loss, duplicates and reordering.
const NETEM: &str = "netem delay 75ms 50ms loss 20% duplicate 5% reorder 25%";
/// The same for kernels without netem: a narrow link, whose queue delays packets and overflows.
const NARROW_LINK: &str = "tbf rate 64kbit burst 3000 latency 200ms";

/// A switch in a namespace of its own, and the hosts that are plugged in.
#[derive(Debug)]
pub struct Network {
    name: String,
    letter: char,
    hosts: Vec<String>,
}

impl Network {
    /// Creates the switch. `letter` distinguishes the switches of one process.
    ///
    /// # Errors
    /// If `ip` fails, for example without root.
    pub fn new(letter: char) -> Result<Self, String> {
        let name = format!("nx{letter}{}", std::process::id());
        ip(&format!("netns add {name}"))?;
        let network = Self { name, letter, hosts: Vec::new() };
        network.inside("link add br0 type bridge")?;
        network.inside("link set br0 up")?;
        Ok(network)
    }

    fn inside(&self, arguments: &str) -> Result<(), String> {
        ip(&format!("-n {} {arguments}", self.name))
    }

    /// Plugs a host in, with the address 10.78.0.NUMBER; returns its namespace.
    ///
    /// # Errors
    /// If `ip` fails, for example without root.
    pub fn host(&mut self, number: u8) -> Result<String, String> {
        let host = self.bare_host(number)?;
        ip(&format!("-n {host} addr add 10.78.0.{number}/24 dev eth0"))?;
        Ok(host)
    }

    /// Adds a host as [`Network::host`] does, with a `docker0` bridge that has the same address on
    /// every such host.
    ///
    /// # Errors
    /// If `ip` fails, for example without root.
    pub fn docker_host(&mut self, number: u8) -> Result<String, String> {
        let host = self.host(number)?;
        let inside = |arguments: &str| ip(&format!("-n {host} {arguments}"));
        inside(&format!("link add docker0 type veth peer name hidden netns {}", self.name))?;
        inside("addr add 172.18.0.1/16 dev docker0")?;
        inside("link set docker0 up")?;
        self.inside(&format!("link set hidden name h{number} up"))?;
        Ok(host)
    }

    /// Plugs a host in that has no address but the link-local one of IPv6.
    ///
    /// # Errors
    /// If `ip` fails, for example without root.
    pub fn bare_host(&mut self, number: u8) -> Result<String, String> {
        let host = format!("{}h{number}", self.name);
        ip(&format!("netns add {host}"))?;
        self.hosts.push(host.clone());
        let inside = |arguments: &str| ip(&format!("-n {host} {arguments}"));
        self.inside(&format!("link add p{number} type veth peer name eth0 netns {host}"))?;
        self.inside(&format!("link set p{number} master br0 up"))?;
        inside("link set lo up")?;
        inside("link set eth0 up")?;
        Ok(host)
    }

    /// Plugs a host in that speaks IPv6 only, with the address `fd78::NUMBER`.
    ///
    /// # Errors
    /// If `ip` fails, for example without root.
    pub fn ipv6_host(&mut self, number: u8) -> Result<String, String> {
        let host = self.bare_host(number)?;
        ip(&format!("-n {host} addr add fd78::{number:x}/64 dev eth0 nodad"))?;
        Ok(host)
    }

    /// Connects the test's process to a host by a second link, which no fault affects. Returns the
    /// address for the node's `--http`.
    ///
    /// # Errors
    /// If `ip` fails, for example without root.
    pub fn client_link(&self, number: u8) -> Result<String, String> {
        let host = format!("{}h{number}", self.name);
        // One end is in the namespace that all tests share, so its subnet must be unique.
        let process = std::process::id();
        let letter = u32::from(self.letter);
        let high = process >> 16;
        let low = process & 0xffff;
        let subnet = format!("{CLIENT_PREFIX}:{high:x}:{low:x}:{letter:x}{number:02x}");
        ip(&format!("link add {host} type veth peer name client0 netns {host}"))?;
        ip(&format!("addr add {subnet}::1/64 dev {host} nodad"))?;
        ip(&format!("link set {host} up"))?;
        ip(&format!("-n {host} addr add {subnet}::2/64 dev client0 nodad"))?;
        ip(&format!("-n {host} link set client0 up"))?;
        Ok(format!("[{subnet}::2]:5688"))
    }

    /// Connects two hosts by a second link that looks like a VPN: it is called `wg0`, has addresses
    /// such as 100.64.0.NUMBER, and carries no multicast.
    ///
    /// # Errors
    /// If `ip` fails, for example without root.
    pub fn vpn(&self, one: u8, other: u8) -> Result<(), String> {
        let host = |number| format!("{}h{number}", self.name);
        ip(&format!(
            "-n {} link add wg0 type veth peer name wg0 netns {}",
            host(one),
            host(other)
        ))?;
        for number in [one, other] {
            ip(&format!("-n {} addr add 100.64.0.{number}/24 dev wg0", host(number)))?;
            ip(&format!("-n {} link set wg0 multicast off addrgenmode none", host(number)))?;
            ip(&format!("-n {} link set wg0 up", host(number)))?;
        }
        Ok(())
    }

    /// Silently drops the packets from one host to another, but not those in the other direction.
    ///
    /// # Panics
    /// When `ip` fails.
    pub fn block(&self, from: u8, to: u8) {
        // No host has this hardware address.
        let entry = format!("10.78.0.{to} dev eth0 lladdr 02:00:00:00:00:00 nud permanent");
        ip(&format!("-n {}h{from} neigh replace {entry}", self.name)).expect("a link can be cut");
    }

    /// Reverts [`Network::block`].
    ///
    /// # Panics
    /// When `ip` fails.
    pub fn unblock(&self, from: u8, to: u8) {
        let deleted = ip(&format!("-n {}h{from} neigh del 10.78.0.{to} dev eth0", self.name));
        deleted.expect("the link was blocked");
    }

    /// Delays and drops packets on their way to a host, as far as the kernel can. Returns the
    /// queueing discipline that does so.
    pub fn degrade(&self, number: u8) -> Option<&'static str> {
        [NETEM, NARROW_LINK].into_iter().find(|queue| {
            run("tc", &format!("-n {} qdisc add dev p{number} root {queue}", self.name)).is_ok()
        })
    }

    /// Reverts [`Network::degrade`].
    pub fn restore(&self, number: u8) {
        // This fails if the kernel could not degrade the link.
        run("tc", &format!("-n {} qdisc del dev p{number} root", self.name)).ok();
    }

    /// Disconnects a host from the switch.
    ///
    /// # Panics
    /// When `ip` fails.
    pub fn unplug(&self, number: u8) {
        self.inside(&format!("link set p{number} down")).expect("a port can be set down");
    }

    /// Changes a host's address, as when a machine roams.
    ///
    /// # Panics
    /// When `ip` fails.
    pub fn renumber(&self, number: u8, instead: u8) {
        let host = format!("{}h{number}", self.name);
        for change in [format!("del 10.78.0.{number}"), format!("add 10.78.0.{instead}")] {
            ip(&format!("-n {host} addr {change}/24 dev eth0")).expect("a host takes an address");
        }
    }

    /// Blocks traffic between two hosts. Both still reach all others.
    ///
    /// # Panics
    /// When `ip` fails.
    pub fn partition(&self, one: u8, other: u8) {
        self.isolate([one, other], "on");
    }

    /// Removes the partition between two hosts.
    ///
    /// # Panics
    /// When `ip` fails.
    pub fn heal(&self, one: u8, other: u8) {
        self.isolate([one, other], "off");
    }

    /// Isolated bridge ports reach every port except other isolated ones.
    fn isolate(&self, ports: [u8; 2], word: &str) {
        for number in ports {
            let set = self.inside(&format!("link set p{number} type bridge_slave isolated {word}"));
            set.expect("a port can be isolated");
        }
    }

    /// Reconnects a host to the switch.
    ///
    /// # Panics
    /// When `ip` fails.
    pub fn plug_in(&self, number: u8) {
        self.inside(&format!("link set p{number} up")).expect("a port can be set up");
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        for name in self.hosts.iter().chain([&self.name]) {
            // A leftover namespace is harmless.
            ip(&format!("netns del {name}")).ok();
        }
    }
}

/// Returns a command that runs a program, in a namespace if one is given.
pub(crate) fn command_in(namespace: Option<&str>, program: &Path) -> Command {
    let Some(namespace) = namespace else { return Command::new(program) };
    let mut command = Command::new("ip");
    command.args(["netns", "exec", namespace]).arg(program);
    command
}

/// Returns whether a URL has the address of a [`Network::client_link`].
pub(crate) fn is_client_link(url: &str) -> bool {
    url.starts_with(&format!("http://[{CLIENT_PREFIX}:"))
}

fn ip(arguments: &str) -> Result<(), String> {
    run("ip", arguments)
}

fn run(program: &str, arguments: &str) -> Result<(), String> {
    let output = Command::new(program)
        .args(arguments.split_whitespace())
        .output()
        .map_err(|error| format!("{program} cannot be run: {error}"))?;
    if output.status.success() {
        return Ok(());
    }
    let said = String::from_utf8_lossy(&output.stderr);
    Err(format!("{program} {arguments}: {}", said.trim()))
}
