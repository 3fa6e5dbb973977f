//! Recognizes a machine's fault in the output of a failed command. A task can print the same words,
//! so they count only if the command fails like that without the task.

/// The words of libc, curl, git, cargo, npm, pip, uv and Go without a network, in lower case.
const OFFLINE: [&str; 12] = [
    "could not resolve host",
    "couldn't resolve host",
    "eai_again",
    "enetunreach",
    "failed to lookup address",
    " enotfound",
    "name or service not known",
    "network is unreachable",
    "nodename nor servname provided",
    "npm err! network",
    "npm error network",
    "temporary failure in name resolution",
];
/// The number of last lines in which those words count. Earlier ones may be the log of a test.
const OFFLINE_LINES: usize = 20;
/// The words that follow a command which has run out of space.
pub(super) const DISK_FULL: &str = "failed because the disk is full: free some space";

pub(super) fn is_offline(output: &str) -> bool {
    // The space tells ENOTFOUND from ModuleNotFoundError.
    let mut lines = output.lines().rev().take(OFFLINE_LINES).map(|it| format!(" {it}"));
    lines.any(|line| OFFLINE.iter().any(|words| line.to_lowercase().contains(words)))
}

pub(super) fn is_disk_full(output: &str) -> bool {
    output.to_lowercase().contains("no space left on device")
}

/// Returns the port of the host that Docker could not publish, because it is in use.
pub(super) fn taken_port(output: &str) -> Option<u16> {
    let port = |line: &str| {
        let ends = [" failed: port is already allocated", ": bind: address already in use"];
        let (start, _) = ends.iter().find_map(|end| line.split_once(end))?;
        start.rsplit(':').next()?.parse().ok()
    };
    output.lines().filter(|line| line.contains("response from daemon")).find_map(port)
}

/// Returns the words that follow a command for which a port is in use.
pub(super) fn port_advice(port: u16) -> String {
    format!(
        "needs port {port}, which is in use: stop your own server, or let checks use it with a \
         check that starts none and `nexus repo add --allow-host localhost:{port}`"
    )
}

/// Returns the program that a command did not find. A file of the project does not count, because a
/// task may exist to write it.
pub(super) fn missing_tool(exit_code: Option<i32>, output: &str) -> Option<&str> {
    if exit_code != Some(127) {
        return None;
    }
    let endings = [": not found", ": command not found", ": No such file or directory"];
    let mut lines = output.lines().rev();
    let start = lines.find_map(|line| endings.iter().find_map(|end| line.strip_suffix(end)))?;
    let name = start.rsplit(": ").next()?.trim_matches(['\'', '‘', '’']);
    let is_script = start.contains("sh: ") && name.ends_with(".sh");
    (!name.contains(['/', ' ']) && !is_script).then_some(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_script_of_the_project_is_no_missing_tool() {
        for (output, tool) in [
            ("/bin/sh: 1: pnpm: not found\n", Some("pnpm")),
            ("/usr/bin/env: ‘node’: No such file or directory", Some("node")),
            ("./ci: line 3: uv: command not found", Some("uv")),
            ("/bin/sh: 1: ./check: not found", None),
            ("bash: check.sh: No such file or directory", None),
        ] {
            assert_eq!(missing_tool(Some(127), output), tool);
        }
    }

    #[test]
    fn only_a_network_error_at_the_end_means_offline() {
        assert!(is_offline("npm error code ENOTFOUND\n"));
        assert!(is_offline("curl: (6) Could not resolve host: shop.test"));
        assert!(!is_offline("ModuleNotFoundError: No module named 'shop'"));
        assert!(!is_offline(&format!("ENOTFOUND\n{}", "ok\n".repeat(OFFLINE_LINES))));
    }
}
