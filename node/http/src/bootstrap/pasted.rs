//! The command that a person pastes on a machine without nexus, and advice on firewalls.

use std::net::SocketAddr;
use std::path::Path;

use nexus_node_format::firewall::{self, Port};

/// The seconds that all addresses have together to send the script.
const SECONDS_MAX: usize = 12;
/// The maximum number of addresses to try, so that each has a second.
const SOURCES_MAX: usize = 12;

/// Returns the command that gets a script from the first address that has it, and runs it.
/// `script` is its name and its hash.
pub(super) fn command(
    node: &str,
    sources: &[SocketAddr],
    (name, hash): (&str, &str),
    ports: &[Port],
    arguments: &str,
) -> String {
    let sources = Vec::from_iter(sources.iter().take(SOURCES_MAX).map(|it| format!("'{it}'")));
    let seconds = (SECONDS_MAX / sources.len().max(1)).min(SECONDS_MAX / 2);
    let url = format!("http://$a/{name}");
    let get = format!(
        "if command -v curl; then curl -gfsm{seconds} -o $f {url}; else wget -qt1 -T{seconds} -O \
         $f {url}; fi"
    );
    // Before version 15, macOS has only `shasum`, which picks the algorithm by the hash length.
    let check = "if command -v sha256sum; then sha256sum -c -; else shasum -c -; fi";
    let no_answer = format!(
        "{node} does not answer. If the invite is still open, allow its ports in the firewall of \
         {node}: {}",
        firewall::both_rules(ports)
    );
    format!(
        "f=$(mktemp); u=; for a in {}; do ({get} && echo \"{hash}  $f\" | {check}) >/dev/null 2>&1 \
         && u=$a && break; done; if [ -n \"$u\" ]; then NEXUS_FROM=$u sh $f {arguments}; else echo \
         '{no_answer}' >&2; false; fi",
        sources.join(" ")
    )
}

/// Returns the rule for the firewall that is active below `root`. Only root could read whether the
/// ports are open already.
pub(super) fn firewall_warning(root: &Path, ports: &[Port]) -> Option<String> {
    let ufw = std::fs::read_to_string(root.join("etc/ufw/ufw.conf")).unwrap_or_default();
    let (name, rule) = if ufw.lines().any(|line| line.trim() == "ENABLED=yes") {
        ("ufw", firewall::ufw_rule(ports))
    } else if root.join("run/firewalld").exists() {
        ("firewalld", firewall::firewalld_rule(ports))
    } else {
        return None;
    };
    Some(format!("{name} is active here: unless the ports of nexus are open, run `{rule}`"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_active_firewall_gets_a_rule() {
        let root = tempfile::tempdir().unwrap();
        let warning = || firewall_warning(root.path(), &[(5689, "udp"), (7, "tcp")]);
        let write = |text| std::fs::write(root.path().join("etc/ufw/ufw.conf"), text).unwrap();
        std::fs::create_dir_all(root.path().join("etc/ufw")).unwrap();
        write("# ENABLED=yes\nENABLED=no\n");
        assert_eq!(warning(), None);
        std::fs::create_dir_all(root.path().join("run/firewalld")).unwrap();
        assert!(warning().unwrap().contains("--add-port=5689/udp --add-port=7/tcp"));
        write("ENABLED=yes\n");
        assert!(warning().unwrap().contains("`sudo ufw allow 5689/udp && sudo ufw allow 7/tcp`"));
    }
}
