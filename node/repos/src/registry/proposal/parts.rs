//! Finds the parts of a project, and the commands of each.

use std::collections::BTreeSet;

use super::ecosystems::{self, Ecosystem, Language};
use super::folder::{Folder, file_name};
use super::python::{self, Dependencies};
use super::scripts;
use super::shell::{Commands, mentions, with_arguments};
use super::task_runners::Target;
use super::workflows::{TestJob, Workflows};

/// The number of subfolders that are examined at each of the two levels.
const FOLDERS_MAX: usize = 100;
/// The number of folders with an ecosystem for which commands are worked out.
const PROJECTS_MAX: usize = 32;
/// The number of Rust files that are searched for a test.
const SOURCES_MAX: usize = 50;

/// One ecosystem in one folder, or a task runner alone.
#[derive(Debug)]
pub(super) struct Part {
    pub(super) folder: Folder,
    pub(super) commands: Commands,
    ecosystem: Option<&'static Ecosystem>,
}

/// Returns the parts that have a command, outermost first.
pub(super) fn find(top: &Folder, workflows: &Workflows) -> Vec<Part> {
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
        let target = Target::find(folder, workflows);
        for ecosystem in ecosystems {
            let project = Project { ecosystem, folder, workflows, target: target.as_ref() };
            let (ecosystem, mut commands) = project.among(&parts, &below);
            // One `make test` may cover several languages.
            let siblings = || parts.iter().filter(|part| part.folder.name == folder.name);
            commands.check.retain(|it| !siblings().any(|part| part.commands.check.contains(it)));
            parts.push(Part { folder: folder.clone(), commands, ecosystem: Some(ecosystem) });
        }
    }
    if parts.iter().all(|part| part.commands.check.is_empty()) {
        parts.extend(task_runner_alone(top, workflows, &parts));
    }
    parts.retain(|part| !part.commands.setup.is_empty() || !part.commands.check.is_empty());
    parts
}

/// Returns the `test` target at the top, for a project in which no ecosystem has found tests.
fn task_runner_alone(top: &Folder, workflows: &Workflows, parts: &[Part]) -> Option<Part> {
    // An ecosystem has already found that its own runner would run no test.
    let target = Target::find(top, workflows).filter(|it| it.is_custom() || parts.is_empty())?;
    let installed =
        parts.iter().filter(|it| it.folder.name.is_empty() && !it.commands.setup.is_empty());
    let run = installed.filter_map(|part| part.ecosystem).find(|it| !it.run.is_empty());
    let run = run.map(|it| it.fill(it.run, top)).unwrap_or_default();
    let commands = Commands { setup: vec![], check: vec![format!("{run}{} test", target.program)] };
    Some(Part { folder: top.clone(), commands, ecosystem: None })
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
    workflows: &'a Workflows,
    target: Option<&'a Target>,
}

impl Project<'_> {
    /// Returns the ecosystem that manages the folder, and the commands that `parts` do not cover.
    fn among(self, parts: &[Part], below: &[Folder]) -> (&'static Ecosystem, Commands) {
        let Self { ecosystem, folder, .. } = self;
        let as_workspace = |part: &Part| {
            let outer = part.ecosystem.filter(|it| it.language == ecosystem.language)?;
            (is_below(folder, &part.folder) && outer.is_workspace(&part.folder))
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
        let Self { ecosystem, folder, workflows, .. } = self;
        let fill = |command: &str| ecosystem.fill(command, folder);
        let job = workflows.find_tests(folder, ecosystem.tests);
        let members = Some(fill(ecosystem.test_members))
            .filter(|command| !command.is_empty() && ecosystem.is_workspace(folder));
        let mut setup = Vec::from_iter((!is_member).then(|| fill(ecosystem.install)));
        setup.retain(|command| !command.is_empty());
        let (used, default) = match ecosystem.language {
            Language::Python => return self.python(&job, is_member),
            Language::JavaScript => {
                let is_tested = |it: &Folder| is_below(it, folder) && scripts::has_test(it);
                let members = if below.iter().any(is_tested) { members } else { None };
                let own = scripts::default_test(ecosystem.tool, folder);
                let default = if scripts::has_test(folder) { own } else { members.or(own) };
                (scripts::from_workflows(ecosystem.tool, folder, workflows), default)
            }
            Language::Rust | Language::Go | Language::Java | Language::Ruby | Language::C => {
                if !self.may_have_tests() {
                    return Commands { setup, check: Vec::new() };
                }
                let used =
                    job.runs.iter().map(|(it, args)| with_arguments(&fill(it.command), args));
                let default = ecosystem.default_test(folder).map(|test| fill(test.command));
                (used.collect(), members.or(default))
            }
        };
        if ecosystem.tool == "cmake" {
            setup = setup.iter().map(|it| with_arguments(it, &self.cmake_options())).collect();
        }
        let target = self.target_command(&fill(ecosystem.run));
        let default =
            default.or_else(|| (ecosystem.tool == "cmake").then(|| self.cmake_programs())?);
        let check = if used.is_empty() { Vec::from_iter(target.or(default)) } else { used };
        Commands { setup, check }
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

    fn target_command(self, run: &str) -> Option<String> {
        let target = self.target.filter(|target| target.replaces(self.ecosystem))?;
        Some(format!("{run}{} test", target.program))
    }

    fn python(self, job: &TestJob<'_>, is_member: bool) -> Commands {
        let Self { ecosystem, folder, workflows, .. } = self;
        let (mut commands, run) = match ecosystem.tool {
            "pixi" => scripts::pixi(ecosystem, folder, workflows),
            _ => (Commands::default(), ecosystem.run.to_owned()),
        };
        let default = python::default_test(folder);
        let mut needs_pytest = false;
        if let Some(default) = default
            && commands.check.is_empty()
        {
            let prefix = if ecosystem.tool == "pip" { ".venv/bin/" } else { &run };
            let used = job.runs.iter().map(|(test, args)| with_arguments(test.command, args));
            let mut tests = Vec::from_iter(used);
            let target = if tests.is_empty() { self.target_command(&run) } else { None };
            tests.extend(tests.is_empty().then_some(default));
            let recipe = if target.is_some() { self.target.map(|it| &it.recipe) } else { None };
            needs_pytest = tests.iter().chain(recipe).any(|it| it.contains("pytest"));
            // Otherwise a run of the tests leaves `__pycache__` folders for the commit. The
            // sample names match the usual patterns, whose brackets `ignores` takes literally.
            let is_ignored = ["__pycache__", "a.pyc", "a.py[cod]", "a.py[co]", "a.py[oc]"];
            let flag = if is_ignored.iter().any(|it| folder.ignores(it)) { "" } else { " -B" };
            let tests = tests.iter().map(|it| format!("{prefix}python{flag} {it}"));
            commands.check = target.map_or_else(|| tests.collect(), |it| vec![it]);
            if python::needs_static_files(folder) {
                let collect = format!("{prefix}python{flag} manage.py collectstatic --noinput");
                commands.check.insert(0, collect);
            }
        }
        if ecosystem.tool != "pixi" {
            // The job that runs `make test` also shows what to install.
            let other = if job.runs.is_empty() {
                let mut jobs = workflows.jobs(folder);
                jobs.find(|job| job.iter().any(|it| it.essence().get(1) == Some(&"test")))
            } else {
                None
            };
            let installs = other.as_ref().unwrap_or(&job.commands);
            let dependencies = Dependencies::select(folder, installs, needs_pytest);
            commands.setup = dependencies.setup(ecosystem, is_member);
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
        let commands = self.workflows.jobs(self.folder).flatten();
        let words = commands.filter(|it| it.essence().first() == Some(&"cmake"));
        let used = words.flat_map(|it| &it.words);
        let used = used.filter_map(|it| it.strip_prefix("-D")?.strip_suffix("=ON"));
        // Options such as `X_FUZZ_TESTS` turn on more than the ordinary tests.
        let names = declared.chain(used).filter(|name| {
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
