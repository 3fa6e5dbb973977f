//! Finds the hosts, ports and paths that a failed command has missed in the sandbox.
//!
//! A finding pauses the worker, so it needs an error in the output that names something which the
//! sandbox hides. Any other failure may be a red branch, which a task can fix.

use std::collections::BTreeSet;
use std::path::Path;

use nexus_agents::sandbox::Sandbox;
use nexus_vendors::install::quoted;

use crate::environments::rules::exposes_logins;

/// The number of flags in one Inbox item. The trial after them finds the next ones.
const FLAGS_MAX: usize = 3;
/// The words of a failed connection, and of a missing file, in lower case.
const REFUSED: [&str; 3] = ["connection refused", "econnrefused", "failed to connect"];
const MISSING: [&str; 4] = ["no such file", "enoent", "does not exist", "doesn't exist"];
const LOOPBACK: [&str; 2] = ["localhost", "127.0.0.1"];
/// The start of the note that nexus puts before the output, which names every refused host.
const REFUSED_HOSTS_NOTE: &str = "The sandbox refused";

/// Returns the flags of `nexus repo add` that allow them. They are quoted for a shell.
pub(super) fn find(output: &str, refused: &BTreeSet<String>, sandbox: &Sandbox) -> Vec<String> {
    let mut flags = BTreeSet::new();
    for line in output.lines().filter(|line| !line.starts_with(REFUSED_HOSTS_NOTE)) {
        let lower = line.to_lowercase();
        let has_any = |phrases: &[&str]| phrases.iter().any(|phrase| lower.contains(phrase));
        let words = line.split(|it: char| !is_plain(it)).map(|it| it.trim_end_matches('.'));
        let words: Vec<_> = words.filter(|word| !word.is_empty()).collect();
        let named = refused.iter().filter(|host| lower.contains(*host));
        let named = named.filter(|host| host.chars().all(|it| is_plain(it) || it == ':'));
        flags.extend(named.map(|host| format!("--allow-host {host}")));
        if has_any(&REFUSED)
            && let Some(port) = loopback_port(&words)
            && !sandbox.rules.hosts.iter().any(|host| host.ends_with(&format!(":{port}")))
        {
            flags.insert(format!("--allow-host localhost:{port}"));
        }
        if has_any(&MISSING) {
            let fields = line.split(['\'', '"', ':']).map(str::trim);
            let mut paths = fields.filter(|it| it.chars().all(|it| is_plain(it) || it == ' '));
            let is_missed = |path: &&str| is_hidden(Path::new(path), sandbox);
            // The first word of a path with spaces may be another path.
            let path = paths.find(is_missed).or_else(|| words.iter().copied().find(is_missed));
            flags.extend(path.map(|path| format!("--allow-path {}", quoted(path))));
        }
    }
    flags.into_iter().take(FLAGS_MAX).collect()
}

fn is_plain(letter: char) -> bool {
    letter.is_alphanumeric() || "/._-@+".contains(letter)
}

/// Returns the port in `localhost:5432`, or in `"localhost" (::1), port 5432`.
fn loopback_port(words: &[&str]) -> Option<u16> {
    let is_loopback = |word: &str| LOOPBACK.contains(&word.trim_start_matches('/'));
    let after = |matches: &dyn Fn(&str) -> bool| {
        words.windows(2).find_map(|pair| match pair {
            [first, number] if matches(first) => number.split('/').next()?.parse().ok(),
            _ => None,
        })
    };
    let port = after(&|word| word == "port").or_else(|| after(&is_loopback));
    port.filter(|_| words.iter().any(|word| is_loopback(word)))
}

/// Returns whether a path exists in the owner's home, and is neither allowed, a tool nor a login.
/// The repository writes the output, so it must not make nexus recommend a key.
fn is_hidden(path: &Path, sandbox: &Sandbox) -> bool {
    let is_allowed = |rule: &String| path.starts_with(rule.trim_end_matches(":rw"));
    // An error often starts with the path of the program that prints it.
    let is_tool = std::env::split_paths(&sandbox.path).any(|folder| path.starts_with(folder));
    path.parent().is_some_and(|parent| parent.starts_with(&sandbox.home))
        && !path.starts_with(&sandbox.data)
        && !sandbox.rules.paths.iter().any(is_allowed)
        && !is_tool
        && !exposes_logins(path, &sandbox.home)
        && path.exists()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_of_common_tools_name_their_flags() {
        let home = tempfile::tempdir().unwrap();
        let file = home.path().join("prices.csv").display().to_string();
        std::fs::write(&file, "").unwrap();
        let mut sandbox = Sandbox {
            home: home.path().to_owned(),
            data: home.path().join("data"),
            path: "/usr/bin".into(),
            ..Sandbox::default()
        };
        sandbox.rules.hosts.push("localhost:6379".into());
        let flags = |output: &str| find(output, &["git.test".into()].into(), &sandbox).join(" ");
        for output in [
            "connection to server at \"localhost\" (::1), port 5432 failed: Connection refused",
            "Error: connect ECONNREFUSED 127.0.0.1:5432\r\n",
            "curl: (7) Failed to connect to localhost port 5432 after 0 ms",
            "Get \"http://localhost:5432/a\": dial tcp: connect: connection refused",
        ] {
            assert_eq!(flags(output), "--allow-host localhost:5432", "{output}");
        }
        assert_eq!(flags("fatal: unable to access 'https://git.test/a'"), "--allow-host git.test");
        assert_eq!(flags(&format!("No such file: '{file}'")), format!("--allow-path {file}"));
        let [spaced, login] = ["my prices", ".netrc"].map(|name| {
            std::fs::write(home.path().join(name), "").unwrap();
            home.path().join(name).display().to_string()
        });
        assert_eq!(
            flags(&format!("cat: {spaced}: No such file")),
            format!("--allow-path '{spaced}'")
        );
        for output in [
            format!("cat: {login}: No such file or directory").as_str(),
            "The sandbox refused git.test.\nexpected 1, got 2",
            "listening on localhost:5432",
            "connect ECONNREFUSED 127.0.0.1:6379",
            &format!("cat: {file}.old: No such file or directory"),
        ] {
            assert_eq!(flags(output), "", "{output}");
        }
    }
}
