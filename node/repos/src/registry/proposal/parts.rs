//! Finds the parts of a project, and the commands of each.

use std::collections::BTreeSet;

use super::ecosystems::{self, Ecosystem, Language};
use super::folder::{Folder, file_name};
use super::python::{self, Dependencies};
use super::scripts;
use super::shell::{Commands, mentions, with_arguments};

/// The number of subfolders that are examined at each of the two levels.
const FOLDERS_MAX: usize = 100;
/// The number of folders with an ecosystem for which commands are worked out.
const PROJECTS_MAX: usize = 32;
/// The number of Rust files that are searched for a test.
const SOURCES_MAX: usize = 50;

/// One ecosystem in one folder.
#[derive(Debug)]
pub(super) struct Part {
    pub(super) folder: Folder,
    pub(super) commands: Commands,
    ecosystem: &'static Ecosystem,
}

/// Returns the parts that have a command, outermost first.
pub(super) fn find(top: &Folder) -> Vec<Part> {
    // The manifests in a folder of tests belong to test data.
    let is_candidate = |it: &Folder| {
        !mentions(file_name(&it.name), "test tests spec e2e bench benches benchmarks fuzz")
    };
    let first = Vec::from_iter(top.children().filter(is_candidate).take(FOLDERS_MAX));
    let second = first.iter().flat_map(Folder::children).filter(is_candidate).take(FOLDERS_MAX);
    let below = Vec::from_iter(first.iter().cloned().chain(second));
    let found = [top].into_iter().chain(&below).map(|it| (it, ecosystems::detect(it)));
    let mut parts: Vec<Part> = Vec::new();
    for (folder, ecosystems) in found.filter(|(_, it)| !it.is_empty()).take(PROJECTS_MAX) {
        for ecosystem in ecosystems {
            let (ecosystem, commands) = Project { ecosystem, folder }.among(&parts, &below);
            parts.push(Part { folder: folder.clone(), commands, ecosystem });
        }
    }
    parts.retain(|part| !part.commands.setup.is_empty() || !part.commands.check.is_empty());
    parts
}

fn is_below(folder: &Folder, outer: &Folder) -> bool {
    let is_below_top = outer.name.is_empty() && !folder.name.is_empty();
    is_below_top || folder.name.starts_with(&format!("{}/", outer.name))
}

/// The facts from which a part's commands follow.
#[derive(Clone, Copy)]
struct Project<'a> {
    ecosystem: &'static Ecosystem,
    folder: &'a Folder,
}

impl Project<'_> {
    /// Returns the ecosystem that manages the folder, and the commands that `parts` do not cover.
    fn among(self, parts: &[Part], below: &[Folder]) -> (&'static Ecosystem, Commands) {
        let Self { ecosystem, folder } = self;
        let as_workspace = |part: &Part| {
            let outer = part.ecosystem;
            let is_around = outer.language == ecosystem.language && is_below(folder, &part.folder);
            (is_around && outer.is_workspace(&part.folder))
                .then_some((outer, !part.commands.check.is_empty()))
        };
        let is_locked = ecosystem.is_locked(folder);
        let workspace = if is_locked { None } else { parts.iter().find_map(as_workspace) };
        let Some((ecosystem, is_tested)) = workspace else {
            let mut commands = self.commands(false, below);
            // A subfolder with neither tests nor a lock file is rarely a project.
            let is_project = folder.name.is_empty() || is_locked || !commands.check.is_empty();
            if !is_project {
                commands.setup.clear();
            } else if !commands.setup.is_empty() || !commands.check.is_empty() {
                commands.setup.extend(self.hide_outputs());
            }
            return (ecosystem, commands);
        };
        let member = Self { ecosystem, ..self };
        let is_covered =
            is_tested || ![Language::JavaScript, Language::Python].contains(&ecosystem.language);
        let mut commands =
            if is_covered { Commands::default() } else { member.commands(true, &[]) };
        if [Language::JavaScript, Language::Java].contains(&ecosystem.language) {
            commands.setup.extend(member.hide_outputs());
        }
        (ecosystem, commands)
    }

    fn commands(self, is_member: bool, below: &[Folder]) -> Commands {
        let Self { ecosystem, folder } = self;
        let fill = |command: &str| ecosystem.fill(command, folder);
        let members = Some(fill(ecosystem.test_members))
            .filter(|command| !command.is_empty() && ecosystem.is_workspace(folder));
        let mut setup = Vec::from_iter((!is_member).then(|| fill(ecosystem.install)));
        setup.retain(|command| !command.is_empty());

        let mut check = match ecosystem.language {
            Language::Python => return self.python(is_member),
            Language::JavaScript => {
                let is_tested = |it: &Folder| is_below(it, folder) && scripts::has_test(it);
                let members = if below.iter().any(is_tested) { members } else { None };
                let own = scripts::default_test(ecosystem.tool, folder);
                if scripts::has_test(folder) { own } else { members.or(own) }
            }
            Language::Rust | Language::Go | Language::Java | Language::Ruby | Language::C => {
                if !self.may_have_tests() {
                    return Commands { setup, check: Vec::new() };
                }
                members.or_else(|| ecosystem.default_test(folder).map(|test| fill(test.command)))
            }
        };

        if ecosystem.tool == "cmake" {
            setup = setup.iter().map(|it| with_arguments(it, &self.cmake_options())).collect();
            check = check.or_else(|| self.cmake_programs());
        }
        Commands { setup, check: Vec::from_iter(check) }
    }

    /// Returns the check of a project without `ctest`: its build, and its test programs.
    fn cmake_programs(self) -> Option<String> {
        let text = self.folder.read("CMakeLists.txt");
        let declared = text.lines().filter_map(|line| line.trim().strip_prefix("add_executable("));
        let names = declared.filter_map(|rest| rest.split([' ', '\t', ')']).next());
        let is_plain =
            |name: &&str| name.chars().all(|it| it.is_ascii_alphanumeric() || "-_".contains(it));
        let tests = names.filter(is_plain).filter(|name| mentions(name, "test tests"));
        let runs = String::from_iter(tests.map(|name| format!(" && .cmake-build/{name}")));
        (!runs.is_empty()).then(|| format!("cmake --build .cmake-build{runs}"))
    }

    fn python(self, is_member: bool) -> Commands {
        let Self { ecosystem, folder } = self;
        let (mut commands, run) = match ecosystem.tool {
            "pixi" => scripts::pixi(ecosystem, folder),
            "pip" => (Commands::default(), ".venv/bin/".to_owned()),
            _ => (Commands::default(), ecosystem.run.to_owned()),
        };

        let mut needs_pytest = false;
        if commands.check.is_empty()
            && let Some(test) = python::default_test(folder)
        {
            needs_pytest = test.contains("pytest");
            // Otherwise a run of the tests leaves `__pycache__` folders for the commit. The
            // sample names match the usual patterns, whose brackets `ignores` takes literally.
            let is_ignored = ["__pycache__", "a.pyc", "a.py[cod]", "a.py[co]", "a.py[oc]"];
            let flag = if is_ignored.iter().any(|it| folder.ignores(it)) { "" } else { " -B" };
            if python::needs_static_files(folder) {
                commands.check.push(format!("{run}python{flag} manage.py collectstatic --noinput"));
            }
            commands.check.push(format!("{run}python{flag} {test}"));
        }

        if ecosystem.tool != "pixi" {
            commands.setup = Dependencies::select(folder, needs_pytest).setup(ecosystem, is_member);
        }
        commands
    }

    /// Returns false if the folder's files show that it has no tests.
    fn may_have_tests(self) -> bool {
        let listing = self.folder.listing();
        let files = |end: &'static str| listing.files.iter().filter(move |it| it.ends_with(end));
        let is_in_tests = |path: &String| path.to_lowercase().contains("test");
        listing.is_partial
            || match self.ecosystem.language {
                Language::Rust => files(".rs").enumerate().any(|(count, path)| {
                    let has_test = |text: String| text.contains("test") || text.contains("```");
                    count >= SOURCES_MAX || has_test(self.folder.read(path))
                }),
                Language::Go => files("_test.go").next().is_some(),
                // The listing leaves out Java packages with names such as `example`.
                Language::Java => {
                    self.folder.exists("src/test")
                        || self.ecosystem.is_workspace(self.folder)
                        || files("").any(is_in_tests)
                }
                Language::Ruby => files(".rb").any(|it| is_in_tests(it) || it.contains("_spec.")),
                Language::JavaScript | Language::Python | Language::C => true,
            }
    }

    /// Returns the flags for `cmake` that turn on the tests, if they are off by default.
    fn cmake_options(self) -> Vec<String> {
        let text = self.folder.read("CMakeLists.txt");
        let declared = text.lines().filter_map(|line| {
            let rest = line.trim().strip_prefix("option")?.trim_start().strip_prefix('(')?;
            if rest.ends_with("OFF)") { rest.split_whitespace().next() } else { None }
        });
        // Options such as `X_FUZZ_TESTS` turn on more than the ordinary tests.
        let names = declared.filter(|name| {
            let mut words = name.rsplit('_');
            words.next().is_some_and(|it| mentions(it, "test tests testing"))
                && (words.clone().count() < 2
                    || words.next().is_some_and(|it| mentions(it, "build enable with unit")))
                && !mentions(name, "no skip disable fuzz")
        });
        BTreeSet::from_iter(names).into_iter().map(|name| format!("-D{name}=ON")).collect()
    }

    /// Returns the commands that hide new folders from git, if the project does not ignore them.
    fn hide_outputs(self) -> impl Iterator<Item = String> {
        let names = self.ecosystem.outputs.iter().filter(move |name| {
            let may_be_tracked = **name == "build" && self.folder.exists(name);
            !self.folder.ignores(name) && !may_be_tracked
        });
        names.map(|name| format!("mkdir -p {name} && echo '*' >{name}/.gitignore"))
    }
}
