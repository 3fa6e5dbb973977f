//! The table of package managers and build tools.

use super::documents::{at, json};
use super::folder::Folder;

/// A group of ecosystems of which a folder uses at most one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Language {
    Rust,
    JavaScript,
    Python,
    Go,
    Java,
    Ruby,
    C,
}

/// A package manager or build tool. A *marker* is a file name, or `FILE:TEXT` for a file that
/// contains the text.
#[derive(Debug)]
pub(super) struct Ecosystem {
    pub(super) language: Language,
    /// The program. It replaces `{tool}` in commands.
    pub(super) tool: &'static str,
    /// A script in the project that takes the place of the program.
    wrapper: &'static str,
    /// Markers, any of which selects this row.
    markers: &'static [&'static str],
    /// The start of the `packageManager` in `package.json` that selects this row.
    manager: &'static str,
    /// Markers of a folder whose commands also cover the projects below it.
    workspaces: &'static [&'static str],
    locks: &'static [&'static str],
    /// The text for `{lock}` in commands: with a lock file, and without one.
    lock_flags: [&'static str; 2],
    pub(super) install: &'static str,
    /// The prefix that runs a program in the project's environment.
    pub(super) run: &'static str,
    /// The test commands. The first whose markers match is the default.
    pub(super) tests: &'static [Test],
    /// The command that runs the tests of all members of a workspace.
    pub(super) test_members: &'static str,
    /// The folders that the commands create, unless the tool hides them from git itself.
    pub(super) outputs: &'static [&'static str],
}

/// A command that runs tests.
#[derive(Debug)]
pub(super) struct Test {
    pub(super) command: &'static str,
    /// Markers, any of which makes this the default. An empty list always matches.
    markers: &'static [&'static str],
}

const fn test(command: &'static str, markers: &'static [&'static str]) -> Test {
    Test { command, markers }
}

/// The marker of a Django project. Flask applications also have a `manage.py`.
pub(super) const DJANGO: &str = "manage.py:django";
const CMAKE_TEST: &str = "cmake --build .cmake-build && \
    ctest --test-dir .cmake-build --output-on-failure --no-tests=error";
const CMAKE_MARKERS: &[&str] =
    &["CMakeLists.txt:enable_testing", "CMakeLists.txt:ENABLE_TESTING", "CMakeLists.txt:CTest"];

const DEFAULTS: Ecosystem = Ecosystem {
    language: Language::C,
    tool: "",
    wrapper: "",
    markers: &[],
    manager: "",
    workspaces: &[],
    locks: &[],
    lock_flags: ["", ""],
    install: "",
    run: "",
    tests: &[],
    test_members: "",
    outputs: &[],
};
const JAVASCRIPT: Ecosystem = Ecosystem {
    language: Language::JavaScript,
    workspaces: &["package.json:\"workspaces\"", "pnpm-workspace.yaml:packages:"],
    install: "{tool} install{lock}",
    outputs: &["node_modules"],
    ..DEFAULTS
};
/// The module `python` chooses the test command by the test files.
const PYTHON: Ecosystem = Ecosystem { language: Language::Python, ..DEFAULTS };

/// The first matching row of each language applies.
const ECOSYSTEMS: &[Ecosystem] = &[
    Ecosystem {
        language: Language::Rust,
        tool: "cargo",
        markers: &["Cargo.toml"],
        workspaces: &["Cargo.toml:[workspace"],
        locks: &["Cargo.lock"],
        lock_flags: [" --locked", ""],
        tests: &[test("cargo test{lock}", &[])],
        test_members: "cargo test{lock} --workspace",
        outputs: &["target"],
        ..DEFAULTS
    },
    Ecosystem {
        tool: "bun",
        markers: &["bun.lock", "bun.lockb", "bunfig.toml"],
        manager: "bun@",
        locks: &["bun.lock", "bun.lockb"],
        lock_flags: [" --frozen-lockfile", " --no-save"],
        test_members: "bun run --filter '*' test",
        ..JAVASCRIPT
    },
    Ecosystem {
        tool: "pnpm",
        markers: &["pnpm-lock.yaml", "pnpm-workspace.yaml"],
        manager: "pnpm@",
        locks: &["pnpm-lock.yaml"],
        lock_flags: [" --frozen-lockfile", " --no-lockfile"],
        test_members: "pnpm -r test",
        ..JAVASCRIPT
    },
    Ecosystem {
        tool: "yarn",
        markers: &["yarn.lock:__metadata:", ".yarnrc.yml"],
        manager: "yarn@",
        locks: &["yarn.lock"],
        lock_flags: [" --immutable", " --no-immutable"],
        ..JAVASCRIPT
    },
    Ecosystem {
        tool: "yarn",
        markers: &["yarn.lock"],
        manager: "yarn@1.",
        locks: &["yarn.lock"],
        lock_flags: [" --frozen-lockfile", " --no-lockfile"],
        ..JAVASCRIPT
    },
    Ecosystem {
        tool: "npm",
        markers: &["package.json"],
        manager: "npm@",
        locks: &["package-lock.json", "npm-shrinkwrap.json"],
        lock_flags: ["ci", "install --no-package-lock"],
        install: "npm {lock}",
        test_members: "npm test --workspaces --if-present",
        ..JAVASCRIPT
    },
    Ecosystem {
        tool: "uv",
        markers: &["uv.lock"],
        workspaces: &["pyproject.toml:[tool.uv.workspace]"],
        locks: &["uv.lock"],
        // `--locked` fails if the file has an earlier version of the project, or another index.
        install: "uv sync --frozen",
        run: "uv run --frozen ",
        ..PYTHON
    },
    Ecosystem {
        tool: "pixi",
        markers: &["pixi.toml", "pyproject.toml:[tool.pixi"],
        locks: &["pixi.lock"],
        lock_flags: [" --locked", ""],
        install: "pixi install{lock}",
        run: "pixi run{lock} ",
        ..PYTHON
    },
    // Without a lock file, `poetry install` would write one. Such a project uses pip.
    Ecosystem {
        tool: "poetry",
        markers: &["poetry.lock"],
        locks: &["poetry.lock"],
        install: "POETRY_VIRTUALENVS_IN_PROJECT=true poetry install",
        run: "poetry run ",
        outputs: &[".venv"],
        ..PYTHON
    },
    Ecosystem {
        tool: "pipenv",
        markers: &["Pipfile"],
        locks: &["Pipfile.lock"],
        lock_flags: ["sync", "install --skip-lock"],
        install: "PIPENV_VENV_IN_PROJECT=1 pipenv {lock} --dev",
        run: "pipenv run ",
        outputs: &[".venv"],
        ..PYTHON
    },
    Ecosystem {
        tool: "pip",
        markers: &[
            "pyproject.toml",
            "setup.py",
            DJANGO,
            "requirements.txt",
            "requirements-dev.txt",
            "requirements-test.txt",
            "requirements/base.txt",
            "requirements/dev.txt",
            "requirements/test.txt",
        ],
        locks: &["requirements.txt"],
        install: "python3 -m venv .venv && echo '*' >.venv/.gitignore",
        ..PYTHON
    },
    Ecosystem {
        language: Language::Go,
        tool: "go",
        markers: &["go.mod"],
        // `./...` leaves out nested modules, so each module is a part of its own.
        locks: &["go.mod"],
        tests: &[test("go test ./...", &[])],
        ..DEFAULTS
    },
    Ecosystem {
        language: Language::Java,
        tool: "mvn",
        wrapper: "mvnw",
        markers: &["pom.xml"],
        workspaces: &["pom.xml:<module>"],
        tests: &[test("{tool} -B test", &[])],
        outputs: &["target"],
        ..DEFAULTS
    },
    Ecosystem {
        language: Language::Java,
        tool: "gradle",
        wrapper: "gradlew",
        markers: &["build.gradle", "build.gradle.kts", "settings.gradle", "settings.gradle.kts"],
        workspaces: &["settings.gradle", "settings.gradle.kts"],
        tests: &[test("{tool} --no-daemon test", &[])],
        outputs: &[".gradle", "build"],
        ..DEFAULTS
    },
    Ecosystem {
        language: Language::Ruby,
        tool: "bundle",
        markers: &["Gemfile"],
        locks: &["Gemfile.lock"],
        lock_flags: [" BUNDLE_FROZEN=true", ""],
        // `bundle config` would change `.bundle/config`, which may be tracked.
        install: "BUNDLE_PATH=.gems{lock} bundle install",
        run: "BUNDLE_PATH=.gems bundle exec ",
        tests: &[
            test("{run}rspec", &[".rspec", "spec/spec_helper.rb", "Gemfile:rspec"]),
            test("{run}rails test", &["bin/rails"]),
            test("{run}rake test", &["Rakefile:TestTask", "Rakefile::test"]),
            test("{run}rake spec", &["Rakefile::spec"]),
        ],
        outputs: &[".gems"],
        ..DEFAULTS
    },
    Ecosystem {
        language: Language::C,
        tool: "cmake",
        markers: &["CMakeLists.txt"],
        workspaces: &["CMakeLists.txt"],
        // `build` may be a tracked folder.
        install: "mkdir -p .cmake-build && echo '*' >.cmake-build/.gitignore && \
                  cmake -S . -B .cmake-build",
        tests: &[test(CMAKE_TEST, CMAKE_MARKERS)],
        ..DEFAULTS
    },
];

/// Returns the ecosystems that a folder uses.
pub(super) fn detect(folder: &Folder) -> Vec<&'static Ecosystem> {
    let package = json(&folder.read("package.json"));
    let manager = at(&package, "/packageManager").as_str().unwrap_or_default();
    let languages = ECOSYSTEMS.chunk_by(|one, next| one.language == next.language);
    let chosen = languages.filter_map(|rows| {
        let named =
            rows.iter().filter(|it| !it.manager.is_empty() && manager.starts_with(it.manager));
        let named = named.max_by_key(|row| row.manager.len());
        named.or_else(|| rows.iter().find(|row| has_marker(folder, row.markers)))
    });
    chosen.filter(|row| row.language != Language::JavaScript || package.is_object()).collect()
}

pub(super) fn has_marker(folder: &Folder, markers: &[&str]) -> bool {
    markers.iter().any(|marker| match marker.split_once(':') {
        Some((file, text)) => folder.read(file).contains(text) && !is_ignored_lock(folder, file),
        None => folder.has(marker) && !is_ignored_lock(folder, marker),
    })
}

/// Some libraries ignore their lock file, so that the clone has it and a workspace does not.
fn is_ignored_lock(folder: &Folder, name: &str) -> bool {
    name.contains("lock") && folder.ignores(name)
}

impl Ecosystem {
    pub(super) fn is_locked(&self, folder: &Folder) -> bool {
        has_marker(folder, self.locks)
    }

    pub(super) fn is_workspace(&self, folder: &Folder) -> bool {
        has_marker(folder, self.workspaces)
    }

    pub(super) fn default_test(&self, folder: &Folder) -> Option<&Test> {
        self.tests.iter().find(|test| test.markers.is_empty() || has_marker(folder, test.markers))
    }

    /// Replaces the placeholders in one of the table's commands.
    pub(super) fn fill(&self, command: &str, folder: &Folder) -> String {
        let [locked, unlocked] = self.lock_flags;
        let wrapper = folder.has(self.wrapper).then(|| format!("./{}", self.wrapper));
        command
            .replace("{run}", self.run)
            .replace("{tool}", wrapper.as_deref().unwrap_or(self.tool))
            .replace("{lock}", if self.is_locked(folder) { locked } else { unlocked })
    }
}
