//! The command that a person pastes on a machine without nexus, and advice on firewalls.

use std::net::SocketAddr;
use std::path::Path;

use nexus_node_format::firewall::{self, Port};

/// The seconds that all addresses have together to send the script.
const SECONDS_MAX: usize = 12;
/// The maximum number of addresses to try, so that each has a second.
const SOURCES_MAX: usize = 12;

/// The way in which the inviting machine lets other machines in.
#[derive(Clone, Copy, Debug)]
pub(super) enum Firewall<'a> {
    /// These ports have to be open, as on Linux.
    Ports(&'a [Port]),
    /// The program needs permissions, as on macOS.
    Permissions,
}

/// Returns the command that gets a script from the first address that has it, and runs it.
/// `script` is its name and its hash.
pub(super) fn command(
    node: &str,
    sources: &[SocketAddr],
    (name, hash): (&str, &str),
    firewall: Firewall<'_>,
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
    let fix = match firewall {
        Firewall::Ports(ports) => {
            format!("allow its ports in the firewall of {node}: {}", firewall::both_rules(ports))
        }
        Firewall::Permissions => format!("allow nexus on {node} in {}", firewall::MACOS_SETTINGS),
    };
    let no_answer = format!("{node} does not answer. If the invite is still open, {fix}");
    format!(
        "f=$(mktemp); u=; for a in {}; do ({get} && echo \"{hash}  $f\" | {check}) >/dev/null 2>&1 \
         && u=$a && break; done; if [ -n \"$u\" ]; then NEXUS_FROM=$u sh $f {arguments}; else echo \
         '{no_answer}' >&2; false; fi",
        sources.join(" ")
    )
}

/// Returns the rule for the firewall that is active below `root`. Only root could read whether the
/// ports are open already, and macOS does not reveal a program's permissions.
pub(super) fn firewall_warning(root: &Path, firewall: Firewall<'_>) -> Option<String> {
    let Firewall::Ports(ports) = firewall else {
        let settings = firewall::MACOS_SETTINGS;
        return Some(format!(
            "if the other machine gets no answer, allow nexus here in {settings}"
        ));
    };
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
    fn mac_names_its_settings_instead_of_the_rules_of_linux() {
        let root = tempfile::tempdir().unwrap();
        let warning = firewall_warning(root.path(), Firewall::Permissions).unwrap();
        // Without an address, the command only reports the failure.
        let pasted = command("mac", &[], ("join.sh", "0"), Firewall::Permissions, "CODE");
        let mut shell = std::process::Command::new("sh");
        let failed = shell.env("TMPDIR", root.path()).args(["-c", &pasted]).output().unwrap();
        assert!(!failed.status.success());
        for text in [warning, String::from_utf8(failed.stderr).unwrap()] {
            assert!(text.contains("> Local Network") && text.contains("> Firewall"), "{text}");
            assert!(!text.contains("ufw"), "{text}");
        }
    }

    #[test]
    fn only_an_active_firewall_gets_a_rule() {
        let root = tempfile::tempdir().unwrap();
        let warning =
            || firewall_warning(root.path(), Firewall::Ports(&[(5689, "udp"), (7, "tcp")]));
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
