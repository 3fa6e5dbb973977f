//! The service definitions for systemd and launchd.

use std::path::Path;

/// The contents of a service definition.
#[derive(Debug)]
pub(super) struct Unit<'a> {
    /// The binary, at a path that survives upgrades.
    pub(super) program: &'a Path,
    /// The data folder, if it is not the usual one.
    pub(super) data: Option<&'a Path>,
    /// The account that a system-wide service runs as.
    pub(super) user: Option<&'a str>,
    /// The log file, for launchd.
    pub(super) log: &'a Path,
    /// Environment variables of the service, which reads no shell profile.
    pub(super) environment: Vec<(String, String)>,
}

/// Variables that all agents need to find tools and the network. None is a secret.
const INHERITED: [&str; 19] = [
    "PATH",
    "LANG",
    "CARGO_HOME",
    "RUSTUP_HOME",
    "JAVA_HOME",
    "HTTP_PROXY",
    "HTTPS_PROXY",
    "ALL_PROXY",
    "NO_PROXY",
    "CURL_CA_BUNDLE",
    "SSL_CERT_FILE",
    "SSL_CERT_DIR",
    "NODE_EXTRA_CA_CERTS",
    "DOCKER_HOST",
    "DOCKER_CONTEXT",
    "GH_HOST",
    "GITLAB_HOST",
    "GITEA_HOST",
    "SSH_AUTH_SOCK",
];
/// Parts of the paths of ssh agents that end with a login session.
const SESSION_SOCKETS: [&str; 5] = ["/tmp/", "/T/", "/.ssh/agent/", "com.apple.launchd", "vscode"];

/// Selects the variables that the service inherits from the installing shell. URLs that contain
/// credentials are left out, because other users can read the unit.
pub(super) fn inherited(
    shell: impl Iterator<Item = (std::ffi::OsString, std::ffi::OsString)>,
) -> Vec<(String, String)> {
    let texts =
        shell.filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
    let mut kept: Vec<_> = texts
        .filter(|(name, value)| {
            let name = name.to_uppercase();
            let is_url = ["_PROXY", "_URL", "_HOST"].iter().any(|end| name.ends_with(end));
            let is_unsafe =
                value.contains(char::is_control) || (is_url && value.contains(['@', '?']));
            let is_temporary =
                name == "SSH_AUTH_SOCK" && SESSION_SOCKETS.iter().any(|part| value.contains(part));
            is_inherited(&name) && !is_unsafe && !is_temporary
        })
        .collect();
    kept.sort();
    kept
}

fn is_inherited(name: &str) -> bool {
    let mut agents = nexus_vendors::all().map(|vendor| vendor.info());
    INHERITED.contains(&name)
        || agents.any(|it| it.home_variable == Some(name) || it.environment.service.contains(&name))
}

impl Unit<'_> {
    fn arguments(&self) -> Vec<String> {
        let data = self.data.map(|data| ["--data".to_owned(), data.display().to_string()]);
        let program = self.program.display().to_string();
        [program, "up".to_owned()].into_iter().chain(data.into_iter().flatten()).collect()
    }

    /// Returns the unit for systemd. A crash starts the node again; `nexus down` and a mistake in
    /// the settings do not.
    pub(super) fn systemd(&self) -> String {
        let command: Vec<String> = self.arguments().iter().map(|word| quoted(word)).collect();
        let (user, network, target) = match self.user {
            Some(user) => (
                format!("User={user}\n"),
                "Wants=network-online.target\nAfter=network-online.target\n",
                "multi-user.target",
            ),
            None => (String::new(), "", "default.target"),
        };
        let command = command.join(" ");
        // Unlike a command line, an assignment does not expand `$`.
        let assignment = |(name, value): &(String, String)| {
            ["Environment=", &quoted(&format!("{name}={value}")).replace("$$", "$"), "\n"].concat()
        };
        let environment: String = self.environment.iter().map(assignment).collect();
        format!(
            "[Unit]\nDescription=nexus: lets AI agents on different machines work together\n\
             {network}\n[Service]\nType=exec\n{user}{environment}ExecStart={command}\n\
             {RESTARTS}\n[Install]\n\
             WantedBy={target}\n"
        )
    }

    /// Returns the job for launchd: a daemon if it has a user, or else an agent. Any process type
    /// other than `Interactive` throttles CPU and I/O, also of the agents' builds.
    pub(super) fn launchd(&self) -> String {
        let words = self.arguments();
        let words: String =
            words.iter().map(|word| format!("    <string>{}</string>\n", escaped(word))).collect();
        let entry = |(name, value): &(String, String)| {
            ["    <key>", name, "</key>\n    <string>", &escaped(value), "</string>\n"].concat()
        };
        let environment: String = self.environment.iter().map(entry).collect();
        let user = self.user.map_or_else(String::new, |user| {
            format!("  <key>UserName</key>\n  <string>{}</string>\n", escaped(user))
        });
        format!(
            "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n\
             <!DOCTYPE plist PUBLIC \"-//Apple//DTD PLIST 1.0//EN\" \
             \"http://www.apple.com/DTDs/PropertyList-1.0.dtd\">\n\
             <plist version=\"1.0\">\n<dict>\n  <key>Label</key>\n  <string>{LABEL}</string>\n  \
             <key>ProgramArguments</key>\n  <array>\n{words}  </array>\n  <key>RunAtLoad</key>\n  \
             <true/>\n  <key>KeepAlive</key>\n  <dict>\n    <key>SuccessfulExit</key>\n    \
             <false/>\n  </dict>\n  <key>ExitTimeOut</key>\n  <integer>30</integer>\n  \
             <key>ProcessType</key>\n  <string>Interactive</string>\n{user}  \
             <key>EnvironmentVariables</key>\n  <dict>\n{environment}  </dict>\n  \
             <key>StandardErrorPath</key>\n  <string>{}</string>\n</dict>\n</plist>\n",
            escaped(&self.log.display().to_string())
        )
    }
}

/// The restart and stop policy for systemd. Agents share the node's cgroup: the node outlives an
/// out-of-memory kill of one of them, and stops them itself.
const RESTARTS: &str = "\
Restart=on-failure
RestartSec=2
RestartPreventExitStatus=2
TimeoutStopSec=30
OOMPolicy=continue
KillMode=mixed
";

/// The name by which launchd knows the job.
pub(super) const LABEL: &str = "nexus";

/// Quotes one argument for systemd, which gives `%` and `$` special meanings.
fn quoted(word: &str) -> String {
    let mut quoted = String::from('"');
    for character in word.chars() {
        match character {
            '"' | '\\' => quoted.push('\\'),
            '%' | '$' => quoted.push(character),
            _ => {}
        }
        quoted.push(character);
    }
    quoted.push('"');
    quoted
}

/// Escapes a text for XML.
fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn service_inherits_hosts_and_only_a_lasting_ssh_agent() {
        for (name, value, count) in [
            ("DOCKER_HOST", "unix:///run/user/1000/docker.sock", 1),
            ("GH_HOST", "git.example.com", 1),
            ("SSH_AUTH_SOCK", "/run/user/1000/keyring/ssh", 1),
            ("SSH_AUTH_SOCK", "/tmp/ssh-abc/agent.7", 0),
        ] {
            assert_eq!(inherited([(name.into(), value.into())].into_iter()).len(), count, "{name}");
        }
    }

    #[test]
    fn paths_are_escaped() {
        let unit = Unit {
            program: Path::new("/opt/my tools/nexus"),
            data: Some(Path::new("/data/100% \"mine\" & $HOME")),
            user: Some("anna"),
            log: Path::new("/tmp/<log>"),
            environment: inherited(
                [
                    ("PATH", "/a%/$b&"),
                    ("ANTHROPIC_API_KEY", "secret"),
                    ("https_proxy", "a:secret@b"),
                ]
                .into_iter()
                .map(|(name, value)| (name.into(), value.into())),
            ),
        };
        let systemd = unit.systemd();
        let command =
            r#"ExecStart="/opt/my tools/nexus" "up" "--data" "/data/100%% \"mine\" & $$HOME""#;
        assert!(systemd.lines().any(|line| line == command), "{systemd}");
        assert!(systemd.contains("\nUser=anna\n") && systemd.contains("multi-user.target"));
        assert!(systemd.contains("\nEnvironment=\"PATH=/a%%/$b&\"\n"), "{systemd}");
        assert!(systemd.contains("\nOOMPolicy=continue\n") && !systemd.contains("secret"));
        let launchd = unit.launchd();
        assert!(launchd.contains("<key>PATH</key>\n    <string>/a%/$b&amp;</string>"), "{launchd}");
        assert!(launchd.contains("<string>/data/100% \"mine\" &amp; $HOME</string>"), "{launchd}");
        assert!(launchd.contains("<string>/tmp/&lt;log&gt;</string>"), "{launchd}");
    }

    #[test]
    fn launchd_job_is_not_throttled_and_only_a_daemon_has_a_user() {
        let path = Path::new("/nexus");
        let job = |user| {
            Unit { program: path, data: None, user, log: path, environment: Vec::new() }.launchd()
        };
        let agent = job(None);
        let daemon = job(Some("anna"));
        assert!(agent.contains("<key>ProcessType</key>\n  <string>Interactive</string>"));
        assert!(!agent.contains("UserName"), "{agent}");
        assert!(daemon.contains("\n  <key>UserName</key>\n  <string>anna</string>\n"), "{daemon}");
    }
}
