//! Validates the owner's rules and `PATH`.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use nexus_agents::containers::is_variable_name;
use nexus_agents::repos::Access;
use nexus_agents::runs::command_rules::simple_commands;
use nexus_agents::sandbox::built_in::SECRETS;
use nexus_agents::sandbox::{ALL_PUBLIC, node_folders, parse_host};
use nexus_contract::repos::WorkerRules;

/// The limits of each list of rules.
const RULES_MAX: usize = 100;
const RULE_CHARS_MAX: usize = 1_000;

/// Adds rules. An empty one removes the earlier rules of its list.
pub(super) fn extended(
    old: WorkerRules,
    new: &WorkerRules,
    data: &Path,
) -> Result<WorkerRules, String> {
    let variable = |name: &str| {
        let error = "--pass-env takes the name of one of the node's variables, not a value";
        is_variable_name(name).then(|| name.to_owned()).ok_or(error.to_owned())
    };
    Ok(WorkerRules {
        hosts: extend(old.hosts, &new.hosts, &parse_host)?,
        paths: extend(old.paths, &new.paths, &|path| parse_path(path, data))?,
        variables: extend(old.variables, &new.variables, &variable)?,
        mcp_servers: extend(old.mcp_servers, &new.mcp_servers, &|name| Ok(name.to_owned()))?,
        commands: extend(old.commands, &new.commands, &parse_command)?,
    })
}

fn extend(
    mut list: Vec<String>,
    new: &[String],
    parse: &dyn Fn(&str) -> Result<String, String>,
) -> Result<Vec<String>, String> {
    for text in new.iter().map(|text| text.trim()) {
        match text.chars().count() {
            0 => list.clear(),
            1..=RULE_CHARS_MAX => list.push(parse(text)?),
            _ => return Err(format!("the rule {text:.40}… exceeds {RULE_CHARS_MAX} characters")),
        }
    }
    list.sort();
    list.dedup();
    if list.len() > RULES_MAX {
        return Err(format!("a list has more than {RULES_MAX} rules: give \"\" to empty it"));
    }
    Ok(list)
}

fn parse_path(text: &str, data: &Path) -> Result<String, String> {
    let text = text.strip_suffix(":ro").unwrap_or(text);
    let (path, suffix) = text.strip_suffix(":rw").map_or((text, ""), |path| (path, ":rw"));
    let path = Path::new(path);
    let real = if path.is_absolute() { path.canonicalize().ok() } else { None };
    let Some(real) = real else {
        return Err(format!(
            "cannot allow {text}: give the absolute path of an existing file or folder"
        ));
    };
    let is_data = node_folders(data).any(|folder| real.starts_with(folder));
    if is_data || real.parent().is_none() || real.starts_with("/proc") {
        return Err(format!("cannot allow {text}, which exposes the node: name another folder"));
    }
    let is_plain = !path.iter().any(|part| part == "..");
    let path: PathBuf = if is_plain { path.components().collect() } else { real };
    Ok(format!("{}{suffix}", path.display()))
}

/// Returns whether a path, or the target of its links, is in or above a usual place of logins.
pub(crate) fn exposes_logins(path: &Path, home: &Path) -> bool {
    let real = |path: &Path| path.canonicalize().unwrap_or_else(|_| path.to_owned());
    let overlap = |one: &Path, other: &Path| one.starts_with(other) || other.starts_with(one);
    let mut places = SECRETS.iter().chain(&[".npmrc"]).map(|name| home.join(name));
    places.any(|place| overlap(path, &place) || overlap(&real(path), &real(&place)))
}

/// Returns a request that an agent must not make nexus recommend.
pub(super) fn find_excessive<'a>(
    access: &'a Access,
    clone: &Path,
    home: &Path,
    data: &Path,
) -> Option<&'a String> {
    let is_excessive = |rule: &&String| {
        let path = Path::new(rule.strip_suffix(":rw").unwrap_or(rule));
        let real = path.canonicalize().unwrap_or_else(|_| path.to_owned());
        let overlaps = |other: &Path| real.starts_with(other) || other.starts_with(&real);
        // Through those, a task would run code as the owner.
        let is_privileged =
            ["/dev", "/proc", "/run", "/var/run"].map(Path::new).into_iter().any(overlaps);
        exposes_logins(path, home)
            || is_privileged
            || clone.starts_with(&real)
            || overlaps(&clone.join(".git"))
            || node_folders(data).any(|folder| overlaps(&folder))
    };
    let host =
        access.hosts.iter().find(|host| host.starts_with(ALL_PUBLIC) && !is_one_domain(host));
    host.or_else(|| access.paths.iter().find(is_excessive))
}

/// Returns whether a wildcard is as narrow as `*.example.com`, unlike `*.com`.
fn is_one_domain(host: &str) -> bool {
    host.matches('.').count() > 1
}

/// Returns a warning for each rule that exposes logins.
pub(super) fn warnings(rules: &WorkerRules, home: &Path) -> Vec<String> {
    let is_risky = |rule: &&String| exposes_logins(Path::new(rule.trim_end_matches(":rw")), home);
    let paths = rules.paths.iter().filter(is_risky).map(|path| {
        format!(
            "--allow-path {path} gives every task your keys or logins: allow only what tasks need"
        )
    });
    let hosts = rules.hosts.iter().filter(|host| *host == ALL_PUBLIC).map(|_| {
        "--allow-host '*' lets every task send what it can read to any public host".to_owned()
    });
    paths.chain(hosts).collect()
}

fn parse_command(text: &str) -> Result<String, String> {
    if simple_commands(text).is_some_and(|commands| commands.len() == 1) {
        return Ok(text.to_owned());
    }
    Err(format!(
        "invalid rule {text:?}: give the first words of one command, such as \"cargo test\""
    ))
}

/// Returns whether a `PATH` has some, but not all, of the folders of another one, and no others.
pub(super) fn is_part_of(part: &str, whole: &str) -> bool {
    let [part, whole] = [part, whole].map(|path| BTreeSet::from_iter(std::env::split_paths(path)));
    part.is_subset(&whole) && part != whole
}

/// Joins values of `PATH`, without relative entries and those in the owner's clone. An active
/// virtual environment there would make a check test the clone instead of the workspace.
pub(super) fn search_path(values: [OsString; 2], clone: Option<&Path>) -> OsString {
    let is_in_clone = |folder: &Path| clone.is_some_and(|clone| folder.starts_with(clone));
    let mut kept = Vec::new();
    for folder in values.iter().flat_map(std::env::split_paths) {
        let is_outside =
            !is_in_clone(&folder) && !folder.canonicalize().is_ok_and(|it| is_in_clone(&it));
        if folder.is_absolute() && is_outside && !kept.contains(&folder) {
            kept.push(folder);
        }
    }
    std::env::join_paths(kept).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn callers_path_comes_first_without_entries_in_the_clone() {
        let values = ["/shop/.venv/bin:/new::.:/usr/bin", "/usr/bin:/shop/bin:/shopping"];
        let path = search_path(values.map(OsString::from), Some(Path::new("/shop")));
        assert_eq!(path, "/new:/usr/bin:/shopping");
    }

    #[test]
    fn logins_are_exposed_by_their_files_their_parents_and_links() {
        let folder = tempfile::tempdir().unwrap();
        let home = folder.path();
        std::fs::create_dir(home.join(".ssh")).unwrap();
        std::os::unix::fs::symlink(".ssh", home.join("keys")).unwrap();
        for name in ["", ".ssh", ".ssh/id_ed25519", ".config", ".netrc", ".claude", "keys"] {
            assert!(exposes_logins(&home.join(name), home), "{name}");
        }
        assert!(!exposes_logins(&home.join(".config/shop"), home));
    }

    #[test]
    fn agents_cannot_ask_for_logins_privileges_or_everything() {
        let folder = tempfile::tempdir().unwrap();
        let home = folder.path().canonicalize().unwrap();
        std::fs::create_dir(home.join("data")).unwrap();
        let is_excessive = |access: Access| {
            find_excessive(&access, &home.join("code/shop"), &home, &home.join("data")).is_some()
        };
        let path = |name: &str| Access {
            paths: vec![home.join(name).display().to_string()],
            ..Access::default()
        };
        let host = |name: &str| Access { hosts: vec![name.to_owned()], ..Access::default() };

        for name in ["", "/", ".ssh/id", "code", "code/shop/.git/hooks:rw", "data/a", "/run/a.sock"]
        {
            assert!(is_excessive(path(name)), "{name}");
        }
        assert!(is_excessive(host("*")) && is_excessive(host("*.com")));
        assert!(!is_excessive(path("code/fixtures")) && !is_excessive(path("code/shop/.env")));
        assert!(!is_excessive(host("*.example.com")) && !is_excessive(host("localhost:5432")));
    }

    #[test]
    fn data_folder_cannot_be_allowed() {
        let data = tempfile::tempdir().unwrap();
        for path in [&format!("{}/.:rw", data.path().display()), "/", "/no/such/folder", "usr"] {
            assert!(parse_path(path, data.path()).is_err(), "{path}");
        }
        assert_eq!(parse_path("/usr/:rw", data.path()).unwrap(), "/usr:rw");
    }
}
