//! Reads the simple commands in GitHub and GitLab workflows.
//!
//! No line is proposed as it is written. Callers recognize a command, and take only known arguments
//! from it.

use serde_json::Value;

use super::documents::{at, fields, items, strings, yaml};
use super::ecosystems::Test;
use super::folder::{Folder, join};
use super::shell::{is_refused, mentions};

/// The number of workflow files that are read.
const FILES_MAX: usize = 24;
/// The number of commands that are kept from one job, and of jobs.
const COMMANDS_MAX: usize = 100;
/// The number of test commands that are taken from one job.
pub(super) const TESTS_MAX: usize = 3;
/// Words in the names of workflows and jobs that do not run the ordinary tests.
const OTHER_PURPOSES: &str = "release publish deploy nightly docs pages bench benchmark benchmarks \
    fuzz e2e integration downstream windows macos";
/// Arguments that do not change which tests run. Reports would also leave files in the workspace.
const DROPPED: &str = "-q -v -vv -ra --quiet --verbose --color= --locked --frozen --no-sync --dev \
    --no-fail-fast --cov= --cov-report= --cov-branch --junitxml= --junit-xml= --durations= --tb= \
    -race -cover -coverprofile= -covermode= ./... -B --batch-mode -ntp --no-transfer-progress \
    --no-daemon --stacktrace --if-present --coverage -- --all-extras --all-groups --all-packages \
    --extra= --group=";
/// Prefixes that only run the rest of a command.
const WRAPPERS: &str = "uv run|poetry run|pipenv run|bundle exec|coverage run -m|coverage run|\
    python -m|python3 -m|python|python3";

/// The jobs of all workflows. Those with "test" in their name come first.
#[derive(Debug)]
pub(super) struct Workflows(Vec<Vec<Command>>);

/// A command without variables, pipes or redirections.
#[derive(Debug)]
pub(super) struct Command {
    /// The working directory, like [`Folder::name`].
    folder: String,
    pub(super) words: Vec<String>,
}

impl Workflows {
    pub(super) fn read(top: &Folder) -> Self {
        let names = top.entries(".github/workflows").into_iter().map(|(name, _)| name);
        let mut names = Vec::from_iter(names.filter(|name| {
            (name.ends_with(".yml") || name.ends_with(".yaml")) && !mentions(name, OTHER_PURPOSES)
        }));
        names.sort_by_key(|name| !mentions(name, "ci test tests"));
        let files = names.iter().take(FILES_MAX).map(|it| join(".github/workflows", it));
        let mut jobs = Vec::from_iter(files.flat_map(|file| github(&yaml(&top.read(&file)))));
        jobs.extend(gitlab(&yaml(&top.read(".gitlab-ci.yml"))));
        jobs.retain(|(name, _)| !mentions(name, OTHER_PURPOSES));
        jobs.sort_by_key(|(name, _)| !name.contains("test"));
        let jobs = jobs.into_iter().take(COMMANDS_MAX);
        Self(jobs.map(|(_, job)| job.into_iter().take(COMMANDS_MAX).collect()).collect())
    }

    /// Returns the commands that each job runs in a folder.
    pub(super) fn jobs(&self, folder: &Folder) -> impl Iterator<Item = Vec<&Command>> {
        self.0.iter().map(|job| job.iter().filter(|it| it.folder == folder.name).collect())
    }

    /// Returns the first job that runs one of `tests` in a folder, and its runs with their
    /// arguments.
    pub(super) fn find_tests(&self, folder: &Folder, tests: &'static [Test]) -> TestJob<'_> {
        let found = self.jobs(folder).find_map(|commands| {
            let runs = commands.iter().filter_map(|command| {
                tests.iter().find_map(|test| Some((test, command.arguments_of(test, folder)?)))
            });
            let mut runs = Vec::from_iter(runs.take(TESTS_MAX));
            runs.dedup_by(|one, next| one.0.command == next.0.command && one.1 == next.1);
            (!runs.is_empty()).then_some(TestJob { commands, runs })
        });
        found.unwrap_or_default()
    }
}

/// A job that runs tests.
#[derive(Debug, Default)]
pub(super) struct TestJob<'a> {
    pub(super) commands: Vec<&'a Command>,
    pub(super) runs: Vec<(&'static Test, Vec<String>)>,
}

fn github(workflow: &Value) -> Vec<(String, Vec<Command>)> {
    let triggers = at(workflow, "/on");
    let mut triggers = strings(triggers).chain(fields(triggers).into_keys());
    if !triggers.any(|it| ["push", "pull_request", "merge_group", "workflow_call"].contains(&it)) {
        return Vec::new();
    }
    let jobs = fields(at(workflow, "/jobs")).into_iter().filter(|(_, job)| {
        // After a checkout of another repository, or into a subfolder, paths mean something else.
        let is_moved = items(at(job, "/steps")).any(|step| {
            strings(at(step, "/uses")).any(|it| it.starts_with("actions/checkout"))
                && ["/with/repository", "/with/path"].iter().any(|it| step.pointer(it).is_some())
        });
        !is_moved && !strings(at(job, "/runs-on")).any(|it| mentions(it, "windows macos"))
    });
    let commands = |job: &Value| {
        let default = [job, workflow].map(|it| it.pointer("/defaults/run/working-directory"));
        let steps = items(at(job, "/steps"))
            .filter(|step| step.get("if").or(step.get("continue-on-error")).is_none());
        let scripts = steps.filter_map(|step| {
            let folder = step.get("working-directory").or(default.into_iter().flatten().next());
            let folder = resolve("", folder.map_or(Some("."), Value::as_str)?)?;
            Some(parse_script(folder, step.get("run")?.as_str()?))
        });
        scripts.flatten().collect()
    };
    jobs.map(|(name, job)| (name.to_owned(), commands(job))).collect()
}

fn gitlab(pipeline: &Value) -> Vec<(String, Vec<Command>)> {
    let jobs = fields(pipeline).into_iter();
    let jobs = jobs.filter(|(name, job)| !name.starts_with('.') && job.get("script").is_some());
    let commands = |job: &Value| {
        let before = [job, at(pipeline, "/default"), pipeline].map(|it| it.get("before_script"));
        let scripts = before.into_iter().flatten().take(1).chain(job.get("script"));
        // All lines of a job run in one shell.
        parse_script(String::new(), &Vec::from_iter(scripts.flat_map(strings)).join("\n"))
    };
    jobs.take(COMMANDS_MAX).map(|(name, job)| (name.to_owned(), commands(job))).collect()
}

/// Returns the simple commands of a script, up to the first line that makes the rest uncertain.
pub(super) fn parse_script(mut folder: String, script: &str) -> Vec<Command> {
    let mut commands = Vec::new();
    let script = script.replace("\\\n", " ");
    let lines = script.lines().filter(|line| !line.trim_start().starts_with('#'));
    for line in lines.flat_map(|line| line.split("&&")) {
        let first = line.split_whitespace().next().unwrap_or_default();
        let is_block = ["if", "for", "while", "case", "pushd"].contains(&first);
        if is_block || first.starts_with(['(', '{']) || line.contains("<<") {
            break;
        }
        let is_simple = !line.contains(['$', '`', '|', ';', '&', '<', '>', '\0']);
        let words = if is_simple && !is_refused(line) { shlex::split(line) } else { None };
        if first == "cd" {
            let Some(next) = words.and_then(|it| resolve(&folder, it.get(1)?)) else { break };
            folder = next;
        } else if let Some(words) = words.filter(|it| !it.is_empty()) {
            commands.push(Command { folder: folder.clone(), words });
        }
    }
    commands
}

/// Applies a relative path to a folder, unless it has a variable or leaves the clone.
fn resolve(folder: &str, path: &str) -> Option<String> {
    if path.starts_with(['/', '~']) || path.contains('$') {
        return None;
    }
    let mut steps = Vec::new();
    for step in folder.split('/').chain(path.split('/')) {
        match step {
            "" | "." => {}
            ".." => drop(steps.pop()?),
            _ => steps.push(step),
        }
    }
    Some(steps.join("/"))
}

/// Returns the number of words that the first argument takes, if it is one of the `known`.
fn known_length(words: &[&str], known: &str) -> Option<usize> {
    let (first, rest) = words.split_first()?;
    known.split_whitespace().find_map(|flag| match flag.strip_suffix('=') {
        Some(name) if name == *first => {
            Some(if rest.first().is_some_and(|it| !it.starts_with('-')) { 2 } else { 1 })
        }
        Some(_) => first.starts_with(flag).then_some(1),
        None => (flag == *first).then_some(1),
    })
}

/// Removes one of the `|`-separated prefixes.
fn strip<'a, 'b>(words: &'a [&'b str], prefixes: &'b str) -> Option<&'a [&'b str]> {
    prefixes.split('|').find_map(|it| words.strip_prefix(Vec::from_iter(it.split(' ')).as_slice()))
}

impl Command {
    /// Returns the words without wrappers, and without arguments that do not select tests.
    pub(super) fn essence(&self) -> Vec<&str> {
        let all = Vec::from_iter(self.words.iter().map(String::as_str));
        let mut rest = all.as_slice();
        let mut kept = Vec::new();
        while let Some(first) = rest.first() {
            let dropped = known_length(rest, DROPPED);
            kept.extend(dropped.is_none().then_some(*first));
            rest = rest.get(dropped.unwrap_or(1)..).unwrap_or_default();
        }
        let mut words = kept.as_slice();
        while let Some(rest) = strip(words, WRAPPERS) {
            words = rest;
        }
        let program =
            words.first().map(|it| it.trim_start_matches("./").trim_start_matches("bin/"));
        program.into_iter().chain(words.iter().skip(1).copied()).collect()
    }

    /// Returns the arguments if this command is `test`, and all of them are known.
    fn arguments_of(&self, test: &Test, folder: &Folder) -> Option<Vec<String>> {
        let words = self.essence();
        let arguments = strip(&words, test.spellings)?;
        let mut rest = arguments;
        while let Some(first) = rest.first() {
            let is_path = test.arguments.starts_with("PATH") && folder.exists(first);
            let length = known_length(rest, test.arguments).or(is_path.then_some(1))?;
            rest = rest.get(length..)?;
        }
        Some(arguments.iter().map(|it| (*it).to_owned()).collect())
    }

    /// Returns the values of the space-separated `flags`, as in `--extra a` or `--extra=a`.
    pub(super) fn values(&self, flags: &str) -> Vec<&str> {
        let next = self.words.iter().skip(1).map(|it| Some(it.as_str())).chain([None]);
        let values = self.words.iter().zip(next).filter_map(|(word, next)| {
            let (flag, value) =
                word.split_once('=').map_or((&**word, next), |it| (it.0, Some(it.1)));
            if flags.split(' ').any(|it| it == flag) { value } else { None }
        });
        values.collect()
    }
}
