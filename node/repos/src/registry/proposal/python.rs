//! Chooses the test runner of a Python project, and the dependencies that its tests need.

use std::collections::BTreeSet;

use serde_json::Value;

use super::documents::{at, fields, items, strings, toml};
use super::ecosystems::{DJANGO, Ecosystem, has_marker};
use super::folder::{Folder, file_name, join, parents};
use super::shell::{mentions, with_arguments};

/// The names of extras, groups and requirements files for tests. The second set is the fallback.
const TEST_NAMES: [&[&str]; 2] = [&["test", "tests", "testing"], &["dev", "develop", "local"]];
/// The paths of requirements files, with `*` for one of those names.
const REQUIREMENTS: &str = "requirements-*.txt requirements_*.txt *-requirements.txt \
    *_requirements.txt requirements/*.txt */requirements.txt";
/// The files that can configure pytest.
const SETTINGS: [&str; 4] = ["pyproject.toml", "setup.cfg", "tox.ini", "pytest.ini"];
/// Texts in those files, each with the plugin that it needs.
const PLUGINS: [(&str, &str); 3] = [
    ("DJANGO_SETTINGS_MODULE", "pytest-django"),
    ("asyncio_mode", "pytest-asyncio"),
    ("--cov", "pytest-cov"),
];
/// The number of test files that are read.
const TEST_FILES_MAX: usize = 40;
/// The number of paths that a test command names.
const PATHS_MAX: usize = 8;
/// The number of dependency groups that are expanded.
const GROUPS_MAX: usize = 16;

/// Returns whether a Django project renders its pages only once its static files are collected.
pub(super) fn needs_static_files(folder: &Folder) -> bool {
    let is_settings = |path: &&String| path.contains("settings") && path.ends_with(".py");
    let mut settings = folder.listing().files.iter().filter(is_settings).take(TEST_FILES_MAX);
    has_marker(folder, &[DJANGO])
        && settings.any(|it| folder.read(it).contains("ManifestStaticFilesStorage"))
}

/// Returns the interpreter's arguments that run the tests, or `None` if there are no tests.
pub(super) fn default_test(folder: &Folder) -> Option<String> {
    let listing = folder.listing();
    // A subfolder with a manifest is a part of its own.
    let is_nested = |path: &str| {
        let names = ["pyproject.toml", "setup.py", DJANGO, "requirements.txt", "Pipfile"];
        let mut parents = parents(path).filter(|parent| !mentions(parent, "test tests"));
        parents.any(|parent| names.iter().any(|it| has_marker(folder, &[&join(parent, it)])))
    };
    let files = listing.files.iter().map(String::as_str).filter(|path| {
        let name = file_name(path);
        (name.starts_with("test") && name.ends_with(".py")) || name.ends_with("_test.py")
    });
    let files = files.filter(|path| !is_nested(path)).take(TEST_FILES_MAX);
    let files = files.map(|path| (path, folder.read(path)));
    let files = Vec::from_iter(files.filter(|(_, text)| text.contains("def test")));
    let settings = SETTINGS.map(|it| folder.read(it));
    let is_set =
        |texts: &[&str]| texts.iter().any(|it| settings.iter().any(|all| all.contains(it)));
    let is_configured = is_set(&["[tool.pytest", "[tool:pytest]", "[pytest]"])
        || ["pytest.ini", "conftest.py", "tests/conftest.py"].iter().any(|it| folder.has(it));
    let has_own_patterns = is_set(&["python_files", "--doctest"]);
    if files.is_empty() && !(is_configured && (has_own_patterns || listing.is_partial)) {
        return None;
    }
    // unittest only finds `test*.py` in packages, and passes if it finds nothing.
    let is_found = |path: &str| {
        file_name(path).starts_with("test")
            && parents(path).all(|parent| folder.has(&join(parent, "__init__.py")))
    };
    if has_marker(folder, &[DJANGO]) && !is_configured {
        if files.iter().any(|(path, _)| is_found(path)) {
            return Some("manage.py test".to_owned());
        }
        let folders = files.iter().map(|(path, _)| parents(path).last().unwrap_or("."));
        let folders = BTreeSet::from_iter(folders).into_iter().take(PATHS_MAX);
        return Some(with_arguments("manage.py test", &Vec::from_iter(folders)));
    }
    let suits_unittest = files.iter().all(|(path, text)| {
        let has_functions = text.lines().any(|line| line.starts_with("def test"));
        is_found(path) && text.contains("TestCase") && !has_functions && !text.contains("pytest")
    });
    let lists = ["pyproject.toml", "Pipfile", "requirements.txt", "requirements-dev.txt"];
    let is_listed = lists.iter().any(|it| folder.read(it).contains("pytest"));
    if suits_unittest && !is_configured && !is_listed {
        return Some("-m unittest".to_owned());
    }
    // pytest finds a file such as `tests.py` only if the command names it.
    let is_collected = |it: &str| file_name(it).starts_with("test_") || it.ends_with("_test.py");
    if has_own_patterns || files.iter().any(|(path, _)| is_collected(path)) {
        return Some("-m pytest".to_owned());
    }
    let paths = files.iter().map(|(path, _)| *path).take(PATHS_MAX);
    Some(with_arguments("-m pytest", &Vec::from_iter(paths)))
}

/// The dependencies to install, besides the project's own.
#[derive(Debug)]
pub(super) struct Dependencies<'a> {
    folder: &'a Folder,
    manifest: Value,
    extras: BTreeSet<String>,
    groups: BTreeSet<String>,
    needs_pytest: bool,
}

/// Returns the names for tests that `exists` accepts.
fn for_tests(exists: impl Fn(&str) -> bool) -> BTreeSet<String> {
    let sets = TEST_NAMES.iter().map(|names| names.iter().copied().filter(|it| exists(it)));
    let mut sets = sets.map(|names| BTreeSet::from_iter(names.map(str::to_owned)));
    sets.find(|names| !names.is_empty()).unwrap_or_default()
}

impl<'a> Dependencies<'a> {
    pub(super) fn select(folder: &'a Folder, needs_pytest: bool) -> Self {
        let manifest = toml(&folder.read("pyproject.toml"));
        let keys = |pointers: [&str; 2]| {
            BTreeSet::from_iter(
                pointers.iter().flat_map(|it| fields(at(&manifest, it)).into_keys()),
            )
        };
        let legacy = ["setup.cfg", "setup.py"].map(|name| folder.read(name));
        let mut extras = keys(["/project/optional-dependencies", "/tool/poetry/extras"]);
        extras.extend(legacy.iter().flat_map(|text| legacy_extras(text)));
        let extras = for_tests(|name| extras.contains(name));
        let groups = keys(["/dependency-groups", "/tool/poetry/group"]);
        let groups = for_tests(|name| groups.contains(name));
        Self { folder, manifest, extras, groups, needs_pytest }
    }

    /// Returns the setup commands. A member of a workspace adds to the workspace's environment.
    pub(super) fn setup(&self, ecosystem: &Ecosystem, is_member: bool) -> Vec<String> {
        let install = ecosystem.fill(ecosystem.install, self.folder);
        let mut listed = self.requirements(true).join(" ");
        let mut flags = Vec::new();
        let mut groups = self.groups.clone();
        let (extra_flag, group_flag, pip) = match ecosystem.tool {
            "uv" => {
                groups.remove("dev");
                listed += &self.group_requirements(["dev"]).join(" ");
                listed += &at(&self.manifest, "/tool/uv/dev-dependencies").to_string();
                flags.extend(ecosystem.is_workspace(self.folder).then_some("--all-packages"));
                ("--extra", "--group", "uv pip")
            }
            "poetry" => {
                let all = at(&self.manifest, "/tool/poetry/group");
                groups.retain(|name| all.get(name).is_some_and(|it| at(it, "/optional") == true));
                listed += &self.poetry_requirements().join(" ");
                ("--extras", "--with", "poetry run pip")
            }
            "pipenv" => {
                let is_missing =
                    self.needs_pytest && !self.folder.read("Pipfile").contains("pytest");
                let pytest = is_missing.then(|| "pipenv run pip install pytest".to_owned());
                return [install].into_iter().chain(pytest).collect();
            }
            _ => return self.pip_setup(install),
        };
        flags.extend(self.extras.iter().flat_map(|name| [extra_flag, name]));
        flags.extend(groups.iter().flat_map(|name| [group_flag, name]));
        let is_needed = !is_member || !flags.is_empty();
        flags.extend(is_member.then_some("--inexact"));
        let is_missing = self.needs_pytest && !listed.contains("pytest");
        let pytest = is_missing.then(|| format!("{pip} install pytest"));
        is_needed.then(|| with_arguments(&install, &flags)).into_iter().chain(pytest).collect()
    }

    fn pip_setup(&self, create: String) -> Vec<String> {
        let files = self.requirements_files();
        let is_package = self.is_package();
        let mut packages = self.requirements(!is_package);
        packages.extend(self.poetry_requirements());
        let texts = files.iter().map(|file| self.folder.read(file));
        let listed = Vec::from_iter(texts.chain(self.requirements(true)).chain(packages.clone()));
        let is_listed = |name: &str| listed.join("\n").lines().any(|it| it.starts_with(name));
        let settings = SETTINGS.map(|it| self.folder.read(it)).concat();
        let implied = PLUGINS.iter().filter(|(text, _)| settings.contains(text)).map(|it| it.1);
        let needed = implied.chain(["pytest"]).filter(|it| self.needs_pytest && !is_listed(it));
        packages.extend(needed.map(str::to_owned));
        packages
            .retain(|it| it.starts_with(char::is_alphanumeric) && !it.contains(char::is_control));
        let mut packages = Vec::from_iter(BTreeSet::from_iter(packages));
        if is_package {
            let extras = Vec::from_iter(self.extras.iter().map(String::as_str)).join(",");
            let project = if extras.is_empty() { ".".to_owned() } else { format!(".[{extras}]") };
            packages.splice(..0, ["-e".to_owned(), project]);
        }
        // Files with hashes cannot share a command with other requirements.
        let files = Vec::from_iter(files.into_iter().flat_map(|file| ["-r".to_owned(), file]));
        let lists = [files, packages].into_iter().filter(|list| !list.is_empty());
        let mut setup =
            Vec::from_iter(lists.map(|it| with_arguments(".venv/bin/pip install", &it)));
        if !setup.is_empty() || default_test(self.folder).is_some() {
            setup.insert(0, create);
        }
        let backend = at(&self.manifest, "/build-system/build-backend").as_str();
        let is_setuptools = is_package && backend.is_none_or(|it| it.starts_with("setuptools"));
        if is_setuptools && !self.folder.ignores("project.egg-info") {
            let find = "find . -maxdepth 2 -type d -name '*.egg-info'";
            setup.push(format!("{find} -exec cp .venv/.gitignore {{}} ';'"));
        }
        setup
    }

    /// Returns whether pip can install the project itself.
    fn is_package(&self) -> bool {
        let has = |pointer| !at(&self.manifest, pointer).is_null();
        let flags = ["/tool/poetry/package-mode", "/tool/uv/package"];
        if flags.iter().any(|it| at(&self.manifest, it) == false) {
            return false;
        }
        if self.folder.has("setup.py") || has("/build-system") || has("/tool/setuptools") {
            return true;
        }
        // Without settings, setuptools refuses a project with several top-level packages.
        let sources = self.folder.listing().files.iter().filter(|it| it.ends_with(".py"));
        let names = sources.filter_map(|it| it.split('/').next());
        let names = names.filter(|it| !mentions(it, "test tests conftest noxfile scripts tools"));
        let (modules, packages): (BTreeSet<_>, BTreeSet<_>) =
            names.partition(|it| it.contains('.'));
        let count = if packages.is_empty() { modules.len() } else { packages.len() };
        has("/project") && !self.folder.has("manage.py") && (count <= 1 || packages.contains("src"))
    }

    fn requirements_files(&self) -> Vec<String> {
        let paths = |name: &str| {
            let paths = REQUIREMENTS.split(' ').map(|pattern| pattern.replace('*', name));
            Vec::from_iter(paths.filter(|path| self.folder.has(path)))
        };
        let base = ["requirements.txt", "requirements/base.txt"];
        let base = base.into_iter().find(|it| self.folder.has(it));
        let mut files = BTreeSet::from_iter(base.map(str::to_owned));
        files.extend(for_tests(|it| !paths(it).is_empty()).iter().flat_map(|it| paths(it)));
        files.into_iter().collect()
    }

    /// Returns the requirements of the selected groups, and optionally those of the project and its
    /// selected extras. Groups are spelled out because pip before 25.1 has no `--group`.
    fn requirements(&self, with_project: bool) -> Vec<String> {
        let of_groups = self.group_requirements(self.groups.iter().map(String::as_str));
        if !with_project {
            return of_groups;
        }
        let extras = at(&self.manifest, "/project/optional-dependencies");
        let extras = self.extras.iter().filter_map(|name| extras.get(name));
        let lists = extras.chain([at(&self.manifest, "/project/dependencies")]);
        lists.flat_map(strings).map(str::to_owned).chain(of_groups).collect()
    }

    fn group_requirements<'b>(&'b self, names: impl IntoIterator<Item = &'b str>) -> Vec<String> {
        let mut pending = Vec::from_iter(names);
        let mut seen = BTreeSet::new();
        let mut requirements = Vec::new();
        while let Some(name) = pending.pop()
            && seen.len() < GROUPS_MAX
        {
            let group = at(&self.manifest, "/dependency-groups").get(name);
            if let Some(group) = group
                && seen.insert(name)
            {
                requirements.extend(strings(group).map(str::to_owned));
                pending.extend(items(group).filter_map(|it| it.get("include-group")?.as_str()));
            }
        }
        requirements
    }

    /// Returns the names in Poetry's groups for tests. pip does not understand Poetry's versions.
    fn poetry_requirements(&self) -> Vec<String> {
        let poetry = at(&self.manifest, "/tool/poetry");
        let groups = self.groups.iter().filter_map(|name| at(poetry, "/group").get(name));
        let tables =
            groups.map(|it| at(it, "/dependencies")).chain([at(poetry, "/dev-dependencies")]);
        // A dependency with a path or a URL may not be the registry's package of that name.
        let is_local =
            |it: &Value| ["path", "git", "url", "source"].iter().any(|key| it.get(key).is_some());
        tables.flat_map(fields).filter(|(_, it)| !is_local(it)).map(|it| it.0.to_owned()).collect()
    }
}

/// Returns the names of the extras in a `setup.cfg` or a `setup.py`. It may return too many, of
/// which pip only warns.
fn legacy_extras(text: &str) -> impl Iterator<Item = &str> {
    let rest = text.split_once("extras_require").map_or("", |(_, rest)| rest);
    let section = rest.split("\n[").next().unwrap_or_default();
    let keys = section.split_inclusive([':', '=']).filter_map(|it| it.strip_suffix([':', '=']));
    keys.filter_map(|it| {
        let key = it.trim_end_matches([' ', '"', '\'']);
        key.rsplit(|it: char| !it.is_alphanumeric() && !"-_".contains(it)).next()
    })
}
