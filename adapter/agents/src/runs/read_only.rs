//! Answers the approval requests of a read-only run outside a task's sandbox, such as a planner in
//! a container, or a meeting's member on the host.
//!
//! Read-only mounts protect the workspace, but not enough to allow every command: unlike those in a
//! sandbox, a container's commands have the agent's network and login, and a home that later hooks
//! and checks use. Those on the host can reach the user's files and sockets. So only commands that
//! are known to read are allowed. Everything else is denied with a reason, because nobody is
//! watching.

use std::path::{Path, PathBuf};

use nexus_contract::agents::PermissionMode;
use nexus_contract::approvals::QUESTION_TOOL;
use nexus_vendors::driver::{ApprovalRequest, Confinement, Decision, ONLY_READING, UNATTENDED};
use serde_json::Value;

use super::command_rules::{is_shell_call, simple_commands, without_shell};
use super::{RunContainer, RunRequest};

/// The fields of a request that give its command no further rights.
const KNOWN_FIELDS: [&str; 5] = ["command", "cwd", "description", "details", "timeout"];
/// Programs that neither write nor start another program, whatever their arguments are.
const ALWAYS_READING: [&str; 15] = [
    "basename", "cat", "cut", "dirname", "du", "echo", "head", "ls", "nl", "pwd", "realpath",
    "stat", "tail", "tr", "wc",
];
/// Programs that [`only_reads`] allows with some arguments.
const SOMETIMES_READING: [&str; 7] = ["find", "git", "grep", "rg", "sed", "sort", "uniq"];
const GIT_COMMANDS: &str = "blame,diff,grep,log,ls-files,ls-tree,rev-parse,show,status";
const FIND_OPTIONS: &str = "a,and,empty,iname,ipath,iregex,maxdepth,mindepth,name,not,o,or,path,\
    print,printf,prune,regex,size,type";

/// The options with which a program only reads: the letters of the short ones, and the long ones.
type Options = (&'static str, &'static str);

/// Claude Code may replace grep with ugrep, whose other options can start programs.
const GREP: Options = (
    "ABCEFHILPRabcefhilmnoqrsvwx",
    "color,count,exclude,exclude-dir,files-with-matches,ignore-case,include,line-number,recursive",
);
const RIPGREP: Options = (
    "ABCFHILMNPSTUabcefgilmnoqstuvwx",
    "color,context,count,files,files-with-matches,fixed-strings,glob,hidden,ignore-case,\
     line-number,max-count,max-depth,no-heading,no-ignore,smart-case,sort,type",
);
const GIT: Options = (
    "ABCEFGLSbceilnprsvw",
    "abbrev-ref,all,author,branch,cached,date,decorate,follow,format,graph,grep,max-count,\
     name-only,name-status,no-color,oneline,porcelain,pretty,short,show-toplevel,since,stat",
);

/// A read-only run whose requests need no person.
#[derive(Debug)]
pub(super) enum ReadOnly {
    /// The run is in the container of this workspace, and no request waits for a person.
    Container(PathBuf),
    /// The run is in this folder of the host, and its shell has no network. Only the requests of
    /// that shell are answered: Codex asks when it wants to leave its sandbox.
    Shell(PathBuf),
}

impl ReadOnly {
    /// Returns the rules for a run; `None` if a person answers its requests.
    pub(super) fn of(request: &RunRequest, confinement: Option<&Confinement>) -> Option<Self> {
        if request.permission_mode != PermissionMode::ReadOnly {
            return None;
        }
        if let Some(RunContainer { folder, .. }) = request.place.container() {
            return crate::repos::borrowed_folder(folder).map(|_| Self::Container(folder.clone()));
        }
        let confined = confinement.filter(|it| it.shell.is_some())?;
        request.purpose.has_built_prompt().then(|| Self::Shell(confined.folder.clone()))
    }

    /// Answers a request; `None` if a person has to.
    pub(super) fn decide(&self, request: &ApprovalRequest) -> Option<Decision> {
        match self {
            Self::Container(folder) => Some(decide(request, folder)),
            Self::Shell(folder) => {
                ["Bash", QUESTION_TOOL].contains(&&*request.tool).then(|| decide(request, folder))
            }
        }
    }
}

/// Allows a shell command that only reads, and denies every other request.
fn decide(request: &ApprovalRequest, workspace: &Path) -> Decision {
    if request.tool == QUESTION_TOOL {
        Decision::DenyWithReason(UNATTENDED.to_owned())
    } else if is_reading(request, workspace) == Some(true) {
        Decision::Allow(request.input.clone())
    } else {
        let programs = [SOMETIMES_READING.as_slice(), &ALWAYS_READING].concat().join(", ");
        Decision::DenyWithReason(format!("{ONLY_READING} {programs}."))
    }
}

/// Returns whether a request only reads; `None` if it is not understood.
fn is_reading(request: &ApprovalRequest, workspace: &Path) -> Option<bool> {
    let fields = request.input.as_object()?;
    let is_top = |folder: &str| Path::new(folder) == workspace;
    let is_at_top = match request.tool.as_str() {
        // This tool keeps its directory between calls, and no `cd` below can change it.
        "Bash" => true,
        "shell" => fields.get("cwd").and_then(Value::as_str).is_some_and(is_top),
        _ => return None,
    };
    let script = format!("{} ", script_of(fields.get("command")?.as_str()?));
    let script = script.replace(" 2>/dev/null ", " ").replace(" 2>/dev/null;", ";");
    let is_allowed = |words: &Vec<String>| {
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        match words.as_slice() {
            ["cd", folder] => is_top(folder),
            // Any other directory may be a committed bare repository, whose config names programs.
            ["git", ..] => is_at_top && only_reads(&words),
            _ => only_reads(&words),
        }
    };
    let has_known_fields = fields.keys().all(|name| KNOWN_FIELDS.contains(&name.as_str()));
    Some(has_known_fields && simple_commands(&script)?.iter().all(is_allowed))
}

/// Like [`without_shell`], but also accepts the backslashes with which Codex quotes a script. A
/// line that is exactly its quoted words has nothing that a shell would expand.
fn script_of(line: &str) -> String {
    let is_quoted = |words: &[String]| {
        shlex::try_join(words.iter().map(String::as_str)).is_ok_and(|joined| joined == line)
    };
    let words = shlex::split(line).filter(|words| is_shell_call(words) && is_quoted(words));
    words.and_then(|mut words| words.pop()).unwrap_or_else(|| without_shell(line))
}

fn only_reads(words: &[&str]) -> bool {
    match words {
        ["find", arguments @ ..] => {
            let mut options = arguments.iter().filter_map(|word| word.strip_prefix('-'));
            options.all(|name| is_listed(FIND_OPTIONS, name))
        }
        ["git", "--no-pager", command, arguments @ ..] | ["git", command, arguments @ ..] => {
            is_listed(GIT_COMMANDS, command) && has_only(GIT, arguments)
        }
        ["grep", arguments @ ..] => has_only(GREP, arguments),
        ["rg", arguments @ ..] => has_only(RIPGREP, arguments),
        ["sed", "-n", script, files @ ..] => {
            script.chars().all(|letter| letter.is_ascii_digit() || ",$p;".contains(letter))
                && !files.iter().any(|file| file.starts_with('-'))
        }
        ["sort", arguments @ ..] => has_only(("Vbfhknrtu", ""), arguments),
        // A second file would be its output.
        ["uniq"] | ["uniq", _] | ["true"] => true,
        [program, ..] => ALWAYS_READING.contains(program),
        [] => false,
    }
}

/// Returns whether each word that could be an option is a listed one. That includes the words after
/// `--`, which may itself be the value of an option.
fn has_only((short, long): Options, arguments: &[&str]) -> bool {
    let is_known = |option: &str| match option.strip_prefix('-') {
        Some("") => true,
        Some(name) => is_listed(long, name.split_once('=').map_or(name, |(name, _)| name)),
        None => option.chars().all(|it| it.is_ascii_digit() || it == ',' || short.contains(it)),
    };
    arguments.iter().filter_map(|word| word.strip_prefix('-')).all(is_known)
}

fn is_listed(list: &str, name: &str) -> bool {
    !name.is_empty() && list.split(',').any(|known| known == name)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn is_allowed(tool: &str, input: Value) -> bool {
        let request = ApprovalRequest { id: "1".into(), tool: tool.into(), input, origin: None };
        matches!(decide(&request, Path::new("/shop")), Decision::Allow(_))
    }

    /// Returns the decisions on a script as Claude Code and as Codex send it.
    fn decisions(script: &str) -> [bool; 2] {
        let quoted = shlex::try_join(["/bin/bash", "-lc", script]).unwrap();
        [
            is_allowed("Bash", json!({"command": script, "description": "Look"})),
            is_allowed("shell", json!({"command": quoted, "cwd": "/shop"})),
        ]
    }

    #[test]
    fn reading_and_searching_need_no_approval() {
        for script in [
            "ls -la && cat README.md 2>/dev/null; wc -l src/cart.rs 2>/dev/null",
            r"rg -n --glob '!target' 'fn total\(.*$' src | head -50",
            "grep -rn -A3 --include='*.rs' \"a coupon\" . | cut -d: -f1 | sort -k1,2 | uniq -c",
            "find . -maxdepth 2 -type f -not -path './.git/*'",
            "nl -ba src/cart.rs | sed -n '1,80p;200,$p'",
            "cd /shop && git --no-pager log --oneline -5 -- src || true",
        ] {
            assert_eq!(decisions(script), [true; 2], "{script}");
        }
    }

    #[test]
    fn commands_that_could_write_or_start_a_program_are_denied() {
        for script in [
            "",
            "make",
            "./cat a",
            "PATH=. cat a",
            "cat a; touch b",
            "cat a\ntouch b",
            "cat a & make",
            "cat a > b",
            "cat a 2>/dev/null.txt",
            "cat \"$(make)\"",
            "find *",
            "find . -delete",
            "find . -exec make ';'",
            "rg --pre=make a",
            "rg -e -- --pre make",
            "rg -nz a",
            "grep --filter='*:make' a",
            "sed -n 'w b' a",
            "sed -n 1p -i a",
            "sort -ro b a",
            "sort --compress-program=make a",
            "uniq a b",
            "git push",
            "git -c core.pager=make log",
            "git log --output=b",
            "git grep -Omake a",
            "cd sub && git log",
        ] {
            assert_eq!(decisions(script), [false; 2], "{script}");
        }
    }

    #[test]
    fn other_tools_shells_fields_and_git_directories_are_denied() {
        assert!(is_allowed("shell", json!({"command": "ls", "cwd": "/shop/sub"})));
        for (tool, input) in [
            ("WebFetch", json!({"command": "ls"})),
            ("edit", Value::Null),
            (QUESTION_TOOL, json!({})),
            ("shell", json!({"command": "./bash -lc ls"})),
            ("shell", json!({"command": "bash -c \"ls '$(make)'\""})),
            ("shell", json!({"command": "ls", "additionalPermissions": {}})),
            ("shell", json!({"command": "git log", "cwd": "/shop/sub"})),
            ("shell", json!({"command": "git log"})),
        ] {
            assert!(!is_allowed(tool, input.clone()), "{tool} {input}");
        }
    }
}
