//! The service under a real systemd: it starts the node, again after a crash, and not after `nexus
//! down`. `nexus setup` installs it.
//!
//! Needs root and systemd; says so when it is skipped. systemd runs as that of a user, in
//! namespaces of its own, which end with it.

#![cfg(target_os = "linux")]

use std::process::Command;

use nexus_tests::command::{Output, binary, run, scratch};
use nexus_tests::skip;
use serde_json::json;

const SYSTEMD: &str = "/lib/systemd/systemd";

/// Starts systemd. `await` polls for a state.
const PRELUDE: &str = r#"
set -eu
mount -t tmpfs none /run
mkdir -p /run/systemd/system "$XDG_RUNTIME_DIR"
chmod 700 "$XDG_RUNTIME_DIR"
/lib/systemd/systemd --user --log-target=null &
await() {
    for _ in $(seq 300); do "$@" >/dev/null 2>&1 && return; sleep 0.1; done
    echo "never came: $*" >&2
    nexus service status --user >&2 || true
    exit 1
}
await systemctl --user is-system-running
"#;

/// A user's commands, with a check after each step.
const LIFE_CYCLE: &str = r#"
pid() { systemctl --user show --property MainPID --value nexus; }
restarted() { [ "$(pid)" != 0 ] && [ "$(pid)" != "$1" ] && nexus status; }
ended() { ! systemctl --user is-active nexus; }

nexus service status --user && exit 1
nexus service install --user
nexus status
nexus service status --user
unit=$HOME/.config/systemd/user/nexus.service
systemd-analyze --user verify "$unit"

first=$(pid)
# The node has the installing shell's PATH, and survives a child that runs out of memory.
tr '\0' '\n' <"/proc/$first/environ" | grep -qxF "PATH=$PATH"
[ "$(systemctl --user show --property OOMPolicy --value nexus)" = continue ]
kill -9 "$first"
await restarted "$first"
echo "started again"

nexus down
await ended
# Longer than systemd waits before it starts something again.
sleep 3
ended
nexus service install --user
nexus status

nexus service uninstall --user
if nexus status; then exit 1; fi
[ ! -e "$unit" ]
[ -e "$HOME/.local/share/n2n-nexus/member" ]
nexus service uninstall --user
echo "all is as said"
"#;

/// Repeats setup. For root it would install the machine's service, outside of the test's home,
/// so a user namespace makes it an ordinary user.
const SETUP: &str = r#"
setup() { unshare --map-user=1000 --map-group=1000 nexus setup --yes --no-open "$@"; }
setup
nexus service status --user
systemctl --user is-enabled nexus
nexus status
setup
nexus service uninstall --user

# A node that was started manually is handed to the service, with its flags.
nexus up --detach --cluster 127.0.0.2:0
setup --service
nexus service status --user
nexus status
grep -qF 127.0.0.2:0 "$HOME/.local/share/n2n-nexus/settings.json"
nexus service uninstall --user

# The invite's script does the same on macOS, without connecting any agent.
mkdir -p "$HOME/.codex"
nexus up --detach
setup --service --node-only
nexus service status --user
[ ! -e "$HOME/.codex/hooks.json" ]
nexus service uninstall --user
"#;

/// Runs a script in an empty home, beside a new systemd. Returns `None` if the test is skipped.
async fn with_systemd(script: &str) -> Option<Output> {
    let home = tempfile::tempdir_in(scratch()).unwrap();
    let namespaces = ["--mount", "--pid", "--fork", "--mount-proc"];
    let can = Command::new("unshare").args(namespaces).arg("true").output();
    if !std::path::Path::new(SYSTEMD).exists() || !can.is_ok_and(|ended| ended.status.success()) {
        skip("the systemd service", "it needs root and systemd");
        return None;
    }
    let data = home.path().join(".local/share/n2n-nexus");
    std::fs::create_dir_all(&data).unwrap();
    let settings = json!({"http": "127.0.0.1:0", "cluster": "127.0.0.1:0", "mdns": false});
    std::fs::write(data.join("settings.json"), settings.to_string()).unwrap();
    let programs = binary().parent().unwrap().display().to_string();
    let mut command = Command::new("unshare");
    command
        .args(namespaces)
        .args(["sh", "-c", &format!("{PRELUDE}{script}")])
        .env_clear()
        .env("PATH", format!("{programs}:/usr/bin:/bin"))
        .env("HOME", home.path())
        .env("USER", "tester")
        .env("XDG_RUNTIME_DIR", "/run/user/0");
    Some(run(command).await)
}

#[tokio::test]
async fn systemd_restarts_the_node_unless_it_was_stopped() {
    let Some(ended) = with_systemd(LIFE_CYCLE).await else { return };
    assert_eq!(ended.code(), 0, "{ended}");
    assert!(ended.stdout.contains("started again"), "{ended}");
    assert!(ended.stdout.ends_with("all is as said\n"), "{ended}");
}

#[tokio::test]
async fn setup_installs_the_service_once() {
    let Some(ended) = with_systemd(SETUP).await else { return };
    assert_eq!(ended.code(), 0, "{ended}");
    for line in ["Started the node as a service.", "The node is already running."] {
        assert_eq!(ended.stdout.matches(line).count(), 1, "{line}: {ended}");
    }
}
