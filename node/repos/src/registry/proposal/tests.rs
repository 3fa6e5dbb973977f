//! Proposals for small projects.

use std::fs;

use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed};

use super::*;

type Files<'a> = &'a [(&'a str, &'a str)];

const IGNORED: &str =
    "node_modules/\ntarget\n.venv\n*.egg-info/\n__pycache__\n.gems\n.gradle\nbuild";
const JEST: (&str, &str) = ("package.json", r#"{"scripts": {"test": "jest"}}"#);
const PYTEST: (&str, &str) = ("tests/test_a.py", "def test_a(): pass");
const CASE: &str = "class A(TestCase):\n  def test_a(self): pass";
const REQUIREMENTS: (&str, &str) = ("requirements.txt", "six");
const RUST: (&str, &str) = ("src/lib.rs", "#[test] fn a() {}");
const GO: [(&str, &str); 2] = [("go.mod", ""), ("a_test.go", "")];

fn project(files: Files<'_>) -> tempfile::TempDir {
    let root = tempfile::tempdir().unwrap();
    for (name, text) in [(".gitignore", IGNORED)].iter().chain(files) {
        let path = root.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
    root
}

/// Compares `SETUP | CHECK`, in which `VENV` creates the environment and `.venv/bin/` is left out.
#[track_caller]
fn assert_proposals(cases: &[(Files<'_>, &str)]) {
    for (files, expected) in cases {
        let Proposal { setup, check } = for_project(project(files).path());
        let found = format!("{} | {}", setup.unwrap_or_default(), check.unwrap_or_default())
            .replace("python3 -m venv .venv && echo '*' >.venv/.gitignore", "VENV")
            .replace(".venv/bin/", "");
        assert_eq!(found.trim(), *expected, "{files:?}");
    }
}

#[test]
fn tests_get_the_steps_that_their_tools_leave_to_the_developer() {
    let cmake = "add_executable(cart_tests a.cpp)\nadd_executable(latest b.cpp)";
    let check = for_project(project(&[("CMakeLists.txt", cmake)]).path()).check;
    assert_eq!(check.unwrap(), "cmake --build .cmake-build && .cmake-build/cart_tests");
    let settings = ("shop/settings.py", "whitenoise.storage.CompressedManifestStaticFilesStorage");
    assert_proposals(&[(
        &[("manage.py", "import django"), REQUIREMENTS, settings, ("test_a.py", CASE)],
        "VENV && pip install -r requirements.txt | python manage.py collectstatic --noinput && \
         python manage.py test",
    )]);
}

#[test]
fn lock_files_choose_the_javascript_package_manager() {
    let named = |it| format!(r#"{{"packageManager": "{it}", "scripts": {{"test": "jest"}}}}"#);
    let classic = named("yarn@1.22.0");
    let berry = named("yarn@4.1.0");
    let npm = ("package-lock.json", "");
    let yarn = ("yarn.lock", "");
    assert_proposals(&[
        (&[npm], "|"),
        (&[npm, ("package.json", "{")], "|"),
        (&[JEST], "npm install --no-package-lock | npm test"),
        (&[npm, ("package.json", &format!("\u{feff}{}\r\n", JEST.1))], "npm ci | npm test"),
        (&[JEST, ("pnpm-lock.yaml", "")], "pnpm install --frozen-lockfile | pnpm test"),
        (&[JEST, ("bun.lock", "")], "bun install --frozen-lockfile | bun run test"),
        (&[JEST, yarn], "yarn install --frozen-lockfile | yarn test"),
        (&[JEST, ("yarn.lock", "__metadata:")], "yarn install --immutable | yarn test"),
        (&[("package.json", &berry), yarn], "yarn install --immutable | yarn test"),
        (
            &[("package.json", &classic), yarn, ("bun.lock", "")],
            "yarn install --frozen-lockfile | yarn test",
        ),
        (
            &[("package.json", "{}"), ("bun.lockb", ""), ("a.test.ts", "")],
            "bun install --frozen-lockfile | bun test",
        ),
    ]);
}

#[test]
fn placeholder_and_watch_scripts_are_no_checks() {
    for (scripts, check) in [
        (r#""test": "echo \"no test specified\" && exit 1""#, ""),
        (r#""test": "jest --watch", "test:ci": "jest""#, " npm run test:ci"),
        (r#""test": "jest --watchAll=false""#, " npm test"),
        (r#""test": "docker compose run app", "test:unit": "jest""#, " npm run test:unit"),
    ] {
        let package = format!(r#"{{"scripts": {{{scripts}}}}}"#);
        let files = [("package.json", &*package), ("package-lock.json", "")];
        assert_proposals(&[(&files, &format!("npm ci |{check}"))]);
    }
}

#[test]
fn pip_installs_the_project_with_its_test_dependencies() {
    let extras = "[project]\noptional-dependencies = {test = ['pytest'], dev = ['ruff']}";
    let groups = "[project]\n[dependency-groups]\ntest = ['pytest>=8', {include-group = 'a'}]\n\
                  a = ['six', '--pre', {include-group = 'test'}]";
    let poetry = "[build-system]\n[tool.poetry.group.dev.dependencies]\npytest = '^8'\n\
                  own = {path = 'own'}";
    let application = ("pyproject.toml", "[project]\ndependencies = ['flask']");
    let cases: &[(Files<'_>, &str)] = &[
        (&[("pyproject.toml", extras)], "-e '.[test]'"),
        (&[("pyproject.toml", groups)], "-e . 'pytest>=8' six"),
        (&[("pyproject.toml", poetry)], "-e . pytest"),
        (&[("setup.py", "setup(extras_require={'tests': ['a']})")], "-e '.[tests]' pytest"),
        (
            &[("setup.py", ""), ("setup.cfg", "[options.extras_require]\ndev = a")],
            "-e '.[dev]' pytest",
        ),
        (&[application, ("a/a.py", ""), ("b/b.py", "")], "flask pytest"),
        (
            &[("setup.py", ""), ("requirements/test.txt", "pytest"), ("requirements/dev.txt", "")],
            "-r requirements/test.txt && pip install -e .",
        ),
    ];
    for (files, arguments) in cases {
        let expected = format!("VENV && pip install {arguments} | python -m pytest");
        assert_proposals(&[(&[files, &[PYTEST][..]].concat(), &expected)]);
    }
}

#[test]
fn python_checks_find_the_tests() {
    let case = ("tests/test_a.py", CASE);
    let manage = ("manage.py", "import django");
    let cases: &[(Files<'_>, &str)] = &[
        (&[], "|"),
        (&[case], "&& pip install pytest | python -m pytest"),
        (&[case, ("tests/__init__.py", "")], "| python -m unittest"),
        (&[PYTEST, ("tests/__init__.py", "")], "&& pip install pytest | python -m pytest"),
        (&[("tests.py", PYTEST.1)], "&& pip install pytest | python -m pytest tests.py"),
        (&[manage, ("a/tests.py", CASE), ("a/__init__.py", "")], "| python manage.py test"),
        (&[manage, case], "| python manage.py test tests"),
        (&[manage, ("a/tests.py", "# Nothing yet.")], "|"),
        (
            &[("a/manage.py", "import flask"), ("a/test_a.py", PYTEST.1)],
            "&& pip install pytest | python -m pytest",
        ),
        (
            &[PYTEST, ("pytest.ini", "[pytest]\nDJANGO_SETTINGS_MODULE = a")],
            "&& pip install pytest pytest-django | python -m pytest",
        ),
        (&[manage, case, ("pytest.ini", "")], "&& pip install pytest | python -m pytest"),
    ];
    for (files, rest) in cases {
        let expected = format!("VENV && pip install -r requirements.txt {rest}");
        assert_proposals(&[(&[files, &[REQUIREMENTS][..]].concat(), &expected)]);
    }
}

#[test]
fn python_lock_files_choose_their_tools() {
    let poetry = "[tool.poetry.group.test]\noptional = true\ndependencies = {pytest = '*'}";
    let pixi = "tasks = {postinstall = 'pip install -e .'}\nfeature.t.tasks.test = 'pytest'\n\
                environments = {a = ['b'], ci = {features = ['t']}}";
    assert_proposals(&[
        (&[("pyproject.toml", "[tool.ruff]")], "|"),
        (
            &[PYTEST, ("uv.lock", ""), ("pyproject.toml", "dependency-groups.test = ['pytest']")],
            "uv sync --frozen --group test | uv run --frozen python -m pytest",
        ),
        (
            &[PYTEST, ("uv.lock", "")],
            "uv sync --frozen && uv pip install pytest | uv run --frozen python -m pytest",
        ),
        (
            &[PYTEST, ("poetry.lock", ""), ("pyproject.toml", poetry)],
            "POETRY_VIRTUALENVS_IN_PROJECT=true poetry install --with test | \
             poetry run python -m pytest",
        ),
        (
            &[PYTEST, ("Pipfile", "pytest = '*'"), ("Pipfile.lock", "")],
            "PIPENV_VENV_IN_PROJECT=1 pipenv sync --dev | pipenv run python -m pytest",
        ),
        (
            &[("pixi.toml", pixi), ("pixi.lock", "")],
            "pixi install --locked -e ci && pixi run --locked -e ci postinstall | \
             pixi run --locked -e ci test",
        ),
    ]);
}

#[test]
fn other_ecosystems_get_a_check_only_with_tests() {
    let java = ("src/test/java/com/example/A.java", "");
    let ruby = ("test/a_test.rb", "");
    let bundle = "BUNDLE_PATH=.gems bundle install | BUNDLE_PATH=.gems bundle exec";
    let cmake = "option(A_BUILD_TESTS \"\" OFF)\noption(A_CUDA_TESTS \"\" OFF)\nenable_testing()";
    assert_proposals(&[
        (&[("Cargo.toml", ""), ("Cargo.lock", ""), RUST], "| cargo test --locked"),
        (
            &[("Cargo.toml", ""), ("Cargo.lock", ""), RUST, (".gitignore", "/target\nCargo.lock")],
            "| cargo test",
        ),
        (&[("Cargo.toml", ""), ("src/main.rs", "fn main() {}")], "|"),
        (&GO, "| go test ./..."),
        (&[("go.mod", "")], "|"),
        (&[("pom.xml", ""), java], "| mvn -B test"),
        (&[("pom.xml", ""), ("mvnw", ""), java], "| ./mvnw -B test"),
        (&[("build.gradle.kts", ""), ("gradlew", ""), java], "| ./gradlew --no-daemon test"),
        (&[("Gemfile", ""), (".rspec", ""), ("spec/a_spec.rb", "")], &format!("{bundle} rspec")),
        (&[("Gemfile", ""), ("bin/rails", ""), ruby], &format!("{bundle} rails test")),
        (&[("Gemfile", ""), ("Rakefile", "task :test"), ruby], &format!("{bundle} rake test")),
        (
            &[("Gemfile", ""), ("Gemfile.lock", "")],
            "BUNDLE_PATH=.gems BUNDLE_FROZEN=true bundle install |",
        ),
        (
            &[
                ("CMakeLists.txt", cmake),
                ("lib/CMakeLists.txt", cmake),
                ("Makefile", "test:\n\t./a"),
            ],
            "mkdir -p .cmake-build && echo '*' >.cmake-build/.gitignore && \
             cmake -S . -B .cmake-build -DA_BUILD_TESTS=ON | cmake --build .cmake-build && \
             ctest --test-dir .cmake-build --output-on-failure --no-tests=error",
        ),
    ]);
}

#[test]
fn new_folders_are_hidden_from_git() {
    assert_proposals(&[
        (
            &[JEST, ("package-lock.json", ""), (".gitignore", "")],
            "npm ci && mkdir -p node_modules && echo '*' >node_modules/.gitignore | npm test",
        ),
        (
            &[("setup.py", ""), PYTEST, (".gitignore", "")],
            "VENV && pip install -e . pytest && find . -maxdepth 2 -type d -name '*.egg-info' \
             -exec cp .venv/.gitignore {} ';' | python -B -m pytest",
        ),
        (
            &[("a/package.json", JEST.1), ("a/package-lock.json", ""), (".gitignore", "a/node_*")],
            "(cd a && npm ci) | (cd a && npm test)",
        ),
    ]);
}

#[test]
fn subfolders_are_parts_unless_a_workspace_covers_them() {
    let workspace = [("package.json", r#"{"workspaces": ["a"]}"#), ("a/package.json", JEST.1)];
    let foreign = ["examples/a", "docs", "tests/a", ".hidden", "a/b/c", "node_modules/a"];
    let foreign = foreign.map(|it| format!("{it}/package.json"));
    assert_proposals(&[
        (&foreign.each_ref().map(|name| (name.as_str(), JEST.1)), "|"),
        (
            &[("apps/it's/package.json", JEST.1), ("apps/it's/package-lock.json", "")],
            r"(cd 'apps/it'\''s' && npm ci) | (cd 'apps/it'\''s' && npm test)",
        ),
        (
            &[workspace[0], workspace[1], ("package-lock.json", "")],
            "npm ci | npm test --workspaces --if-present",
        ),
        (
            &[workspace[0], workspace[1], ("yarn.lock", "")],
            "yarn install --frozen-lockfile | (cd a && yarn test)",
        ),
        (
            &[("Cargo.toml", "[workspace]"), ("a/Cargo.toml", ""), ("a/src/lib.rs", RUST.1)],
            "| cargo test --workspace",
        ),
        (
            &[
                ("uv.lock", ""),
                ("pyproject.toml", "[tool.uv.workspace]"),
                ("api/pyproject.toml", "dependency-groups.dev = ['pytest']"),
                ("api/test_a.py", PYTEST.1),
            ],
            "uv sync --frozen --all-packages | (cd api && uv run --frozen python -m pytest)",
        ),
    ]);
}

#[test]
fn proposals_are_bounded() {
    for (width, expected) in [(2, PARTS_MAX), (250, 7)] {
        let names = (0..40).flat_map(|it| GO.map(|(file, _)| format!("{it:0width$}/{file}")));
        let names = Vec::from_iter(names);
        let root = project(&Vec::from_iter(names.iter().map(|name| (name.as_str(), ""))));
        assert_eq!(for_project(root.path()).check.unwrap().matches("go test").count(), expected);
    }
}

#[test]
#[cfg(unix)]
fn links_and_pipes_are_not_read() {
    let outside = project(&[JEST]);
    let root = project(&[]);
    let link =
        |from: &Path, name| std::os::unix::fs::symlink(from, root.path().join(name)).unwrap();
    link(&outside.path().join(JEST.0), JEST.0);
    link(outside.path(), "web");
    let pipe =
        std::process::Command::new("mkfifo").arg(root.path().join("CMakeLists.txt")).status();
    assert!(pipe.unwrap().success());
    assert_eq!(for_project(root.path()), Proposal::default());
}

#[test]
fn nesting_is_bounded() {
    assert!(documents::toml(&format!("a = {}", "[".repeat(100_000))).is_null());
}

proptest! {
    #![proptest_config(Config { rng_seed: RngSeed::Fixed(46), ..Config::default() })]

    #[test]
    fn quoted_words_round_trip(word in r#"(\PC|'|"|\\| |\$){0,12}"#) {
        assert_eq!(shlex::split(&shell::quote(&word)), Some(vec![word]));
    }
}
