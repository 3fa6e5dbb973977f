//! The commands that open ports in the usual firewalls of Linux, and the settings of macOS.

/// The two settings that can keep a Mac from answering. Its firewall knows programs, not ports.
pub const MACOS_SETTINGS: &str =
    "System Settings > Privacy & Security > Local Network, and in Network > Firewall > Options";

/// A port's number, and `tcp` or `udp`.
pub type Port = (u16, &'static str);

/// Returns the command for ufw.
pub fn ufw_rule(ports: &[Port]) -> String {
    let allow = |(number, protocol): &Port| format!("sudo ufw allow {number}/{protocol}");
    Vec::from_iter(ports.iter().map(allow)).join(" && ")
}

/// Returns the command for firewalld.
pub fn firewalld_rule(ports: &[Port]) -> String {
    let add = |(number, protocol): &Port| format!("--add-port={number}/{protocol}");
    let ports = Vec::from_iter(ports.iter().map(add)).join(" ");
    format!("sudo firewall-cmd --permanent {ports} && sudo firewall-cmd --reload")
}

/// Returns both commands, for a machine whose firewall is unknown.
pub fn both_rules(ports: &[Port]) -> String {
    format!("`{}`, or `{}`", ufw_rule(ports), firewalld_rule(ports))
}
