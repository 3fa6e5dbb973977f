//! Proposes setup and check commands from a project's lock files.

use std::fs;
use std::path::Path;

use nexus_contract::repos::Proposal;

/// Returns the commands for the languages at the top of a clone.
pub(super) fn for_project(root: &Path) -> Proposal {
    let found = [rust(root), node(root), python(root), go(root)].into_iter().flatten();
    let (setups, checks): (Vec<_>, Vec<_>) = found.unzip();
    let join = |mut commands: Vec<String>| {
        commands.retain(|command| !command.is_empty());
        (!commands.is_empty()).then(|| commands.join(" && "))
    };
    Proposal { setup: join(setups), check: join(checks) }
}

/// A setup and a check command. Either may be empty.
type Pair = Option<(String, String)>;

fn rust(root: &Path) -> Pair {
    root.join("Cargo.toml").is_file().then(|| (String::new(), "cargo test".into()))
}

fn go(root: &Path) -> Pair {
    root.join("go.mod").is_file().then(|| (String::new(), "go test ./...".into()))
}

fn node(root: &Path) -> Pair {
    let manifest: serde_json::Value = serde_json::from_str(&read(root, "package.json")).ok()?;
    let managers = [
        ("pnpm-lock.yaml", "pnpm", "install --frozen-lockfile"),
        ("yarn.lock", "yarn", "install --frozen-lockfile"),
        ("package-lock.json", "npm", "ci"),
        ("package.json", "npm", "install --no-package-lock"),
    ];
    let (_, manager, install) =
        managers.into_iter().find(|(file, ..)| root.join(file).is_file())?;
    let script = manifest.pointer("/scripts/test").and_then(|script| script.as_str());
    // `npm init` writes a script that always fails.
    let check =
        script.filter(|it| !it.contains("no test specified")).map(|_| format!("{manager} test"));
    Some((format!("{manager} {install}"), check.unwrap_or_default()))
}

fn python(root: &Path) -> Pair {
    let lists = ["requirements.txt", "requirements-dev.txt"];
    let mut files = lists.into_iter().chain(["uv.lock"]);
    let runner =
        if files.any(|it| read(root, it).contains("pytest")) { "pytest" } else { "unittest" };
    if root.join("uv.lock").is_file() {
        return Some(("uv sync --locked".into(), format!("uv run python -m {runner}")));
    }
    let lists = lists.into_iter().filter(|name| root.join(name).is_file());
    let options: String = lists.flat_map(|name| [" -r ", name]).collect();
    // The project may not ignore this folder.
    let create = "python3 -m venv .venv && echo '*' >.venv/.gitignore";
    let setup = format!("{create} && .venv/bin/pip install{options}");
    (!options.is_empty()).then(|| (setup, format!(".venv/bin/python -m {runner}")))
}

fn read(root: &Path, name: &str) -> String {
    let text =
        Some(root.join(name)).filter(|it| it.is_file()).and_then(|it| fs::read_to_string(it).ok());
    text.unwrap_or_default().trim_start_matches('\u{feff}').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_lock_file_adds_its_commands() {
        let root = tempfile::tempdir().unwrap();
        let add = |name: &str, text: &str| {
            fs::write(root.path().join(name), text).unwrap();
            let Proposal { setup, check } = for_project(root.path());
            format!("{}; {}", setup.unwrap_or_default(), check.unwrap_or_default())
        };
        assert_eq!(add("package-lock.json", "{}"), "; ");
        let manifest = "\u{feff}{\"scripts\": {\"test\": \"jest\"}}\r\n";
        assert_eq!(add("package.json", manifest), "npm ci; npm test");
        assert_eq!(add("pnpm-lock.yaml", ""), "pnpm install --frozen-lockfile; pnpm test");
        assert_eq!(add("package.json", ""), "; ");
        let pip = add("requirements.txt", "six");
        assert!(
            pip.ends_with("install -r requirements.txt; .venv/bin/python -m unittest"),
            "{pip}"
        );
        assert_eq!(add("uv.lock", "pytest"), "uv sync --locked; uv run python -m pytest");
        add("go.mod", "");
        let all = "uv sync --locked; cargo test && uv run python -m pytest && go test ./...";
        assert_eq!(add("Cargo.toml", ""), all);
    }
}
