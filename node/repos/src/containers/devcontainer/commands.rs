//! The creation commands of a dev container.
//!
//! They run in each workspace, before the repository's setup. A task's container has no privileges,
//! and keeps only its workspace and home. So commands that change the system also run once while
//! the image is built, and in a workspace their `sudo` and package managers then do nothing.
//!
//! Those commands are recognized by their words and by those of the scripts that they call. For a
//! command that this misses, the error in the workspace names [`BUILD_MARKER`].

use std::collections::{BTreeSet, VecDeque};
use std::hash::Hash;
use std::path::Path;
use std::{fs, io};

use nexus_agents::GitError;
use nexus_vendors::install::quoted;
use serde_json::{Map, Value};

use super::{Devcontainer, Environment, Workspace, resolve, variables};

/// The keys of the commands, in their order.
pub(super) const KEYS: [&str; 3] = ["onCreateCommand", "updateContentCommand", "postCreateCommand"];
/// The variable with the creation commands of the installed features. The setup command cannot
/// contain them, because it is the same on all machines, and known before any build.
pub(super) const FEATURES_VARIABLE: &str = "NEXUS_FEATURE_COMMANDS";
/// The programs that work only in a build.
const ROOT_PROGRAMS: [&str; 8] =
    ["sudo", "apt", "apt-get", "apk", "dnf", "microdnf", "yum", "zypper"];
/// The words of commands that may install something outside the workspace and the home.
const INSTALL_WORDS: [&str; 8] =
    ["pip", "pip3", "pipx", "gem", "bundle", "corepack", "conda", "rustup"];
/// The words that have that meaning next to `install`, `i` or `add`.
const INSTALL_QUALIFIERS: [&str; 6] = ["-g", "--global", "global", "go", "cargo", "make"];
const INSTALL_FOLDERS: [&str; 3] = ["/usr/", "/opt/", "/etc/"];
/// The comment that makes a command run in the build, where it must pass.
const BUILD_MARKER: &str = "# nexus-build";
/// The words that run a task, and the files that define those tasks.
const TASK_FILES: [(&str, &str); 4] =
    [("make", "Makefile"), ("just", "justfile"), ("task", "Taskfile.yml"), ("run", "package.json")];
/// The extensions of scripts that need no `#!` line.
const SCRIPT_EXTENSIONS: [&str; 4] = ["sh", "bash", "zsh", "py"];
/// The image's folder with a stub for each of [`ROOT_PROGRAMS`], and the result of each step.
const STUBS: &str = "/usr/local/lib/nexus-stubs";
/// The number of files that are read for all commands.
const NAMED_FILES_MAX: usize = 32;
/// The number of paths that are looked up for one script, and the length of each.
const CANDIDATES_MAX: usize = 400;
const CANDIDATE_BYTES_MAX: usize = 200;

/// The part of a container that a command seems to change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Scope {
    Workspace,
    /// Possibly the system. The command may fail in the build, which has no secrets.
    System,
    /// The system, through one of [`ROOT_PROGRAMS`].
    Root,
}

/// One creation command.
#[derive(Debug, Clone, Hash)]
pub(super) struct Step {
    pub(super) command: String,
    scope: Scope,
    /// The contents of the repository's files that it names, directly or through scripts.
    files: Vec<Vec<u8>>,
}

/// Returns the commands of a file, or of an entry of an image's label.
pub(super) fn steps(file: &Map<String, Value>) -> Result<Vec<Step>, String> {
    let mut steps = Vec::new();
    for (key, value) in KEYS.into_iter().filter_map(|key| Some((key, file.get(key)?))) {
        let invalid = || format!("{key} must be a string, or a list or an object of strings");
        for value in value.as_object().map_or_else(|| vec![value], |it| it.values().collect()) {
            let command = command(value).ok_or_else(invalid)?;
            variables::refuse_host_variable(key, &command)?;
            steps.push(Step { scope: scope(&command), command, files: Vec::new() });
        }
    }
    steps.retain(|step| !step.command.trim().is_empty());
    Ok(steps)
}

/// Returns one command that runs those of the features in an image's label.
pub(super) fn of_features(entries: &[Map<String, Value>]) -> String {
    let features = entries.iter().filter(|entry| entry.contains_key("id"));
    let all = features.flat_map(|entry| steps(entry).unwrap_or_default());
    all.map(|step| in_shell(&step.command)).collect::<Vec<_>>().join(" && ")
}

/// Returns a string as it is, and a list as the words of one command.
fn command(value: &Value) -> Option<String> {
    let Some(words) = value.as_array() else {
        return Some(variables::for_shell(value.as_str()?, ("", "")));
    };
    let word = |it: &Value| Some(variables::for_shell(&quoted(it.as_str()?), ("'\"", "\"'")));
    Some(words.iter().map(word).collect::<Option<Vec<_>>>()?.join(" "))
}

fn in_shell(command: &str) -> String {
    format!("/bin/sh -c {}", quoted(command))
}

/// Returns the names, paths and options in a script, without lines of comments.
fn words(script: &str) -> Vec<&str> {
    let lines = script.lines().filter(|line| !line.trim_start().starts_with('#'));
    let all = lines.flat_map(|line| line.split(|it: char| !variables::is_plain(it) && it != '/'));
    all.filter(|word| !word.is_empty()).collect()
}

fn scope(script: &str) -> Scope {
    let words = words(script);
    let has = |known: &[&str]| words.iter().any(|word| known.contains(word));
    if has(&ROOT_PROGRAMS) || script.contains(BUILD_MARKER) {
        Scope::Root
    } else if has(&INSTALL_WORDS)
        || (has(&["install", "i", "add"]) && has(&INSTALL_QUALIFIERS))
        || (has(&["curl", "wget"]) && has(&["sh", "bash"]))
        || words.iter().any(|word| is_system_path(word))
    {
        Scope::System
    } else {
        Scope::Workspace
    }
}

fn is_system_path(word: &str) -> bool {
    // The default in `${PREFIX:-/usr/local}` starts with a dash.
    let path = Path::new(word.trim_start_matches('-'));
    INSTALL_FOLDERS.iter().any(|folder| path.starts_with(folder))
}

fn has_script_extension(path: &str) -> bool {
    path.rsplit_once('.').is_some_and(|(_, extension)| SCRIPT_EXTENSIONS.contains(&extension))
}

fn is_task_file(path: &str) -> bool {
    TASK_FILES.iter().any(|(_, name)| Path::new(path).ends_with(name))
}

/// Returns the paths in the repository that the script at `path` may name.
fn candidates(workspace: &Workspace, path: &str, script: &str) -> BTreeSet<String> {
    let words = words(script);
    let beside = path.rsplit_once('/').map_or("", |(folder, _)| folder);
    let entered = words.iter().skip_while(|word| **word != "cd").nth(1).copied();
    let folders = ["", workspace.subfolder(), beside, entered.unwrap_or_default()];
    let mut found = BTreeSet::new();
    for word in words {
        let task_file = TASK_FILES.into_iter().find(|(runner, _)| *runner == word);
        let name = task_file.map_or(word, |(_, file)| file);
        // A Makefile also names source files, whose changes must not rebuild the image.
        let is_wanted =
            if is_task_file(path) { has_script_extension(name) } else { name.contains(['.', '/']) };
        if !(is_wanted || task_file.is_some()) || found.len() >= CANDIDATES_MAX {
            continue;
        }
        let name = name.strip_prefix(workspace.mount.as_str()).unwrap_or(name);
        // The first part may be a variable, as in `$HERE/tools.sh`.
        for name in [name, name.split_once('/').map_or(name, |(_, rest)| rest)] {
            found.extend(folders.iter().filter_map(|folder| resolve(folder, name).ok()));
        }
    }
    found.retain(|path| (1..=CANDIDATE_BYTES_MAX).contains(&path.len()));
    found
}

impl Devcontainer {
    /// Reads the files that the commands and their scripts name. A script counts as part of its
    /// command. `list` returns the files at or below some paths.
    pub(super) fn read_named_files(
        &mut self,
        list: impl Fn(&[&str]) -> Result<Vec<String>, GitError>,
        read: impl Fn(&str) -> Result<Option<Vec<u8>>, GitError>,
    ) -> Result<(), GitError> {
        let mut remaining = NAMED_FILES_MAX;
        for step in &mut self.steps {
            let mut seen = BTreeSet::new();
            let mut scripts = VecDeque::from([(String::new(), step.command.clone(), Scope::Root)]);
            while let Some((path, script, scope_max)) = scripts.pop_front() {
                step.scope = step.scope.max(scope(&script).min(scope_max));
                let wanted = candidates(&self.workspace, &path, &script);
                if wanted.is_empty() || remaining == 0 {
                    continue;
                }
                let mut paths = list(&wanted.iter().map(String::as_str).collect::<Vec<_>>())?;
                paths.retain(|path| wanted.contains(path) && seen.insert(path.clone()));
                paths.truncate(remaining);
                remaining -= paths.len();
                for path in paths {
                    let Some(content) = read(&path)? else { continue };
                    let text = String::from_utf8_lossy(&content).into_owned();
                    if is_task_file(&path) {
                        // The command may not run the task that uses sudo.
                        scripts.push_back((path, text, Scope::System));
                    } else if text.starts_with("#!") || has_script_extension(&path) {
                        scripts.push_back((path, text, scope_max));
                    }
                    step.files.push(content);
                }
            }
        }
        Ok(())
    }

    /// Returns the command that runs the file's commands, and then the repository's own setup.
    pub(crate) fn before(self, setup: Option<String>) -> Option<String> {
        let enter = match self.workspace.subfolder() {
            "" => String::new(),
            folder => format!("cd ./{folder} || exit; "),
        };
        let features = format!("{enter}eval \"${{{FEATURES_VARIABLE}-}}\"");
        let mut all = Vec::from_iter((!self.features.is_empty()).then_some(features));
        let built = self.build_steps().len();
        all.extend(self.steps.iter().enumerate().map(|(at, Step { command, .. })| {
            if at >= built {
                return format!("{enter}{command}");
            }
            // The file is missing on a machine that allows no builds.
            let file = format!("{STUBS}/step-{at}");
            let command = in_shell(command);
            format!("{enter}(f={file}; [ ! -f $f ] || . $f; {command})")
        }));
        all.extend(setup);
        if all.len() <= 1 {
            return all.pop();
        }
        // Inside another shell, only the last line of a command would count.
        let lines = all.pop_if(|last| last.trim().contains('\n'));
        let first = all.iter().map(|it| in_shell(it)).collect::<Vec<_>>().join(" && ");
        Some(lines.map(|lines| format!("{first}\n{lines}")).unwrap_or(first))
    }

    /// Like [`Self::before`], for display: returns the user's commands without the wrappers.
    pub(crate) fn describe_setup(self, setup: Option<String>) -> String {
        let all: Vec<_> = self.steps.into_iter().map(|step| step.command).chain(setup).collect();
        if all.is_empty() {
            return "(from the features in devcontainer.json)".to_owned();
        }
        all.join(" && ")
    }

    /// Returns the commands up to the last one that changes the system.
    fn build_steps(&self) -> &[Step] {
        let last = self.steps.iter().rposition(|step| step.scope != Scope::Workspace);
        last.and_then(|last| self.steps.get(..=last)).unwrap_or_default()
    }

    /// Returns the inputs of the commands' build; `None` if no command changes the system.
    pub(crate) fn build_inputs(&self) -> Option<impl Hash> {
        let steps = self.build_steps();
        (!steps.is_empty()).then_some((steps, &self.workspace, &self.settings))
    }

    /// Writes the files for the commands' build on the image `base`, and returns its Dockerfile.
    /// The caller puts the repository's files into the folder `workspace` of the context.
    pub(crate) fn write_build(
        &self,
        context: &Path,
        base: &str,
        Environment { user, variables }: &Environment,
    ) -> io::Result<String> {
        let mount = &self.workspace.mount;
        let folder = &self.workspace.folder;
        let mut lines: Vec<String> =
            variables.iter().map(|(name, it)| format!("export {name}={}", quoted(it))).collect();
        lines.push(format!("git init -q {mount} 2>/dev/null; cd {folder} || exit"));
        lines.push(format!("stubs={STUBS}\n{}", include_str!("build_steps.sh")));
        for (at, Step { command, scope, .. }) in self.build_steps().iter().enumerate() {
            let on_failure = if *scope == Scope::Root { "exit" } else { "true" };
            lines.push(format!("step {at} {} || {on_failure}", quoted(command)));
        }
        lines.push(format!("find {mount} -mindepth 1 -delete 2>/dev/null"));
        lines.push(format!("write_stubs {}\n", ROOT_PROGRAMS.join(" ")));
        fs::create_dir(context.join("stubs"))?;
        fs::write(context.join("stubs/create.sh"), lines.join("\n"))?;
        Ok(format!(
            "FROM {base}\nCOPY --chown={user} stubs {STUBS}\n\
             COPY --chown={user} workspace {mount}\nUSER {user}\n\
             RUN [\"/bin/sh\", \"{STUBS}/create.sh\"]\n"
        ))
    }
}
