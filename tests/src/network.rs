//! A LAN made of network namespaces: hosts on one switch that can be unplugged or partitioned. A
//! host can have a Docker bridge, whose address must never be announced.
//!
//! Needs root and `ip`. The namespaces are deleted on drop.

use std::path::Path;
use std::process::Command;

/// A switch in a namespace of its own, and the hosts that are plugged in.
#[derive(Debug)]
pub struct Network {
    name: String,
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
        let network = Self { name, hosts: Vec::new() };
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

fn ip(arguments: &str) -> Result<(), String> {
    let output = Command::new("ip")
        .args(arguments.split_whitespace())
        .output()
        .map_err(|error| format!("ip cannot be run: {error}"))?;
    if output.status.success() {
        return Ok(());
    }
    let said = String::from_utf8_lossy(&output.stderr);
    Err(format!("ip {arguments}: {}", said.trim()))
}
