//! Recognition of coding agents in the process table.

use std::collections::{BTreeMap, BTreeSet};

use nexus_contract::agents::AgentKind;
use nexus_rt::process_table;
use nexus_vendors::{Homes, VendorRef};

/// The number of arguments that are searched. Later ones are input, such as a prompt.
const ARGUMENTS_MAX: usize = 4;
/// The limit for following parents. The table is not an atomic snapshot, so it could have a cycle.
const GENERATIONS_MAX: usize = 32;
const INTERPRETERS: [&str; 3] = ["node", "bun", "deno"];

/// A live process of this user.
#[derive(Debug, Clone, Default)]
pub(crate) struct Process {
    pub(crate) id: i32,
    pub(crate) parent: i32,
    pub(crate) group: i32,
    /// The start time in seconds since 1970.
    pub(crate) started: u64,
    executable: String,
    /// The names of its executable and of its command, which differ for scripts and links.
    names: [String; 2],
    /// Its command line.
    pub(super) arguments: Vec<String>,
}

impl From<process_table::Process> for Process {
    fn from(process: process_table::Process) -> Self {
        let process_table::Process { id, parent, group, started, .. } = process;
        let executable = process.executable.to_string_lossy().into_owned();
        let names = [base_name(&executable), process.name.to_lowercase()];
        Self { id, parent, group, started, executable, names, arguments: process.arguments }
    }
}

impl Process {
    /// Returns true if the process is the program of this agent.
    pub(crate) fn is(&self, homes: &Homes, kind: AgentKind) -> bool {
        agent(&homes.vendors(), self) == Some(kind)
    }

    /// Returns whether the process is a JavaScript runtime.
    pub(super) fn is_script(&self) -> bool {
        self.names.iter().any(|name| INTERPRETERS.contains(&name.as_str()))
    }

    /// Returns the first arguments of its command line.
    fn words(&self) -> impl Iterator<Item = &str> {
        self.arguments.iter().take(ARGUMENTS_MAX).map(String::as_str)
    }

    /// Returns whether one of the first arguments contains the text.
    pub(crate) fn has_argument(&self, text: &str) -> bool {
        self.words().any(|word| word.contains(text))
    }
}

/// Returns the processes of this user; none if the table cannot be read.
pub(crate) async fn own() -> Vec<Process> {
    process_table::own_processes(None).await.into_iter().map(Process::from).collect()
}

fn base_name(path: &str) -> String {
    path.rsplit('/').next().unwrap_or(path).to_lowercase()
}

/// Counts the processes of each agent, in the order of [`Homes::vendors`]. A descendant of a
/// process of the same agent is not counted again.
pub(super) fn count(homes: &Homes, processes: &[Process]) -> Vec<u32> {
    let count = |vendor: VendorRef| {
        let found = topmost(processes, |process| process.is(homes, vendor.kind()));
        u32::try_from(found.len()).unwrap_or(u32::MAX)
    };
    homes.vendors().map(count).collect()
}

/// Returns the matching processes that are no descendants of another one that matches.
pub(super) fn topmost(processes: &[Process], matches: impl Fn(&Process) -> bool) -> Vec<&Process> {
    let parents: BTreeMap<i32, i32> =
        processes.iter().map(|process| (process.id, process.parent)).collect();
    let mut found: Vec<_> = processes.iter().filter(|process| matches(process)).collect();
    let ids: BTreeSet<i32> = found.iter().map(|process| process.id).collect();

    found.retain(|process| {
        let above = std::iter::successors(Some(process.parent), |id| parents.get(id).copied());
        !above.take(GENERATIONS_MAX).any(|id| ids.contains(&id))
    });
    found
}

/// Returns the agent, among these vendors, whose program a process is.
pub(super) fn agent(
    vendors: &(impl Iterator<Item = VendorRef> + Clone),
    process: &Process,
) -> Option<AgentKind> {
    let patterns = || vendors.clone().map(|vendor| (vendor.kind(), &vendor.info().process));
    let by_name = |name: &str| {
        let name = name.strip_suffix(".exe").unwrap_or(name);
        patterns().find(|(_, pattern)| pattern.names.contains(&name))
    };
    let (kind, pattern) = process.names.iter().find_map(|name| by_name(name)).or_else(|| {
        if !process.is_script() {
            return None;
        }
        let script = process.words().skip(1).find(|word| !word.starts_with('-'))?;
        let packaged =
            patterns().find(|(_, it)| it.package.is_some_and(|path| process.has_argument(path)));
        packaged.or_else(|| by_name(&base_name(script)))
    })?;
    let is_helper = process.words().any(|word| pattern.helper_argument == Some(word));
    let is_unrelated = pattern.unrelated_path.is_some_and(|path| process.executable.contains(path));
    (!is_helper && !is_unrelated).then_some(kind)
}

#[cfg(test)]
mod tests {
    use std::process::Stdio;

    use tokio::process::Command;

    use super::*;

    fn homes() -> Homes {
        Homes::find(std::path::Path::new("/h"), |_| None)
    }

    fn process(id: i32, parent: i32, name: &str, arguments: &[&str]) -> Process {
        Process::from(process_table::Process {
            id,
            parent,
            name: name.to_owned(),
            executable: arguments[0].into(),
            arguments: arguments.iter().map(|&argument| argument.to_owned()).collect(),
            ..Default::default()
        })
    }

    /// Counts Claude Code, Codex and Cursor, and checks that there is no other agent.
    fn counted(processes: &[Process]) -> Vec<u32> {
        let mut counts = count(&homes(), processes);
        assert!(counts.split_off(3).iter().all(|count| *count == 0));
        counts
    }

    /// Counts them in rows of PID, parent and command line.
    fn table(rows: &str) -> Vec<u32> {
        let row = |row: &str| {
            let fields: Vec<_> = row.split(' ').collect();
            process(fields[0].parse().unwrap(), fields[1].parse().unwrap(), "", &fields[2..])
        };
        counted(&rows.lines().map(row).collect::<Vec<_>>())
    }

    #[test]
    fn agents_are_recognized_by_name_and_not_by_arguments() {
        assert_eq!(table("7 1 /usr/bin/claude -p hello"), [1, 0, 0]);
        assert_eq!(table("7 1 nexus install codex\n8 1 vim codex claude"), [0, 0, 0]);
    }

    #[test]
    fn scripts_are_recognized_by_package_and_counted_once() {
        let codex = "7 1 node /lib/node_modules/@openai/codex/bin/codex.js exec\n\
                     8 7 /lib/vendor/codex exec\n\
                     9 8 bwrap --as-pid-1\n10 9 /lib/vendor/codex sandbox";
        assert_eq!(table(codex), [0, 1, 0]);
        assert_eq!(table("7 1 node --x=1 /o/cursor-agent/index.js -p"), [0, 0, 1]);
        assert_eq!(table("7 1 node -r hook /o/cursor-agent/index.js"), [0, 0, 1]);
        assert_eq!(table("7 1 node a b c /o/cursor-agent/index.js"), [0, 0, 0]);
        assert_eq!(table("7 1 node /lib/@anthropic-ai/claude-code/cli.js"), [1, 0, 0]);
        assert_eq!(table("7 1 node /usr/bin/claude\n8 7 codex"), [1, 1, 0]);
        assert_eq!(table("7 1 node /home/me/codex/server.js"), [0, 0, 0]);
        assert_eq!(table("7 1 cursor\n8 7 cursor\n9 8 cursor"), [0, 0, 1]);
        assert_eq!(table("7 1 /o/cursor-agent worker-server"), [0, 0, 0]);
    }

    #[test]
    fn agents_are_recognized_by_executable_or_command_name() {
        let all = [
            process(7, 1, "other", &["/Volumes/My Disk/Claude.exe"]),
            process(8, 1, "claude", &["/versions/2.1"]),
            process(9, 1, "worker", &["/bin/codex"]),
            process(10, 1, "MainThread", &["/bin/node", "/my disk/cursor-agent/index.js"]),
            process(11, 1, "edit", &["/opt/codex notes/edit"]),
        ];
        assert_eq!(counted(&all), [2, 1, 1]);
    }

    #[test]
    fn macos_editor_counts_once_and_the_desktop_app_not_at_all() {
        let editor = "/Applications/Cursor.app/Contents";
        let part = format!("{editor}/Frameworks/Cursor Part.app/Contents/MacOS/Cursor Part (GPU)");
        let all = [
            process(7, 1, "Cursor", &[&format!("{editor}/MacOS/Cursor")]),
            process(8, 7, "Cursor Part (GPU)", &[&part, "--type=gpu"]),
            process(9, 1, "Claude", &["/Applications/Claude.app/Contents/MacOS/Claude"]),
            process(10, 1, "node", &["/Users/Ana Lee/bin/node", "/opt/homebrew/bin/codex", "exec"]),
            process(11, 1, "claude", &["claude", "--resume"]),
            process(12, 1, "node", &["node", "/opt/cursor-agent-2/index.js"]),
            process(13, 1, "less", &["/usr/bin/less", "/opt/cursor-agent/index.js"]),
        ];
        assert_eq!(counted(&all), [1, 1, 2]);
    }

    #[test]
    fn further_agents_are_recognized_by_their_command_lines() {
        use AgentKind::{Copilot, Gemini, Opencode, Pi, Qwen};
        for (line, expected) in [
            ("node /usr/bin/gemini --acp", Some(Gemini)),
            ("node --max-old-space-size=9 /lib/@google/gemini-cli/bundle/gemini.js", Some(Gemini)),
            ("/lib/@opencode/cli/bin/opencode.exe acp", Some(Opencode)),
            ("/lib/@github/copilot-linux-x64/copilot --acp", Some(Copilot)),
            ("node /lib/@qwen-code/qwen-code/cli.js --acp", Some(Qwen)),
            ("node /usr/bin/pi", Some(Pi)),
            ("ollama run qwen", None),
            ("node /home/pi/copilot-language-server.js", None),
        ] {
            let process = process(7, 1, "", &line.split(' ').collect::<Vec<_>>());
            assert_eq!(agent(&homes().vendors(), &process), expected, "{line}");
        }
    }

    #[test]
    fn executable_name_wins_over_command_name() {
        for command in ["claude", "codex-x86_64-un"] {
            let names = ["codex", command].map(str::to_owned);
            assert_eq!(
                agent(&homes().vendors(), &Process { names, ..Process::default() }),
                Some(AgentKind::Codex)
            );
        }
    }

    #[tokio::test]
    async fn real_processes_with_the_names_of_agents_are_counted() {
        use tokio::io::AsyncReadExt as _;
        let folder = tempfile::tempdir().unwrap();
        let mut children = Vec::new();
        for name in ["claude", "codex", "codex", "cursor-agent", "other"] {
            let program = tempfile::tempdir_in(&folder).unwrap().keep().join(name);
            // On macOS, `/bin/sh` starts another shell, and loses the name of the link.
            std::os::unix::fs::symlink("/bin/bash", &program).unwrap();
            let mut command = Command::new(program);
            command.args(["-c", "echo; read -r claude", "codex"]).kill_on_drop(true);
            let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
            child.stdout.as_mut().unwrap().read_u8().await.unwrap();
            children.push(child);
        }
        let mut processes = own().await;
        let ids: Vec<_> = children.iter().map(|child| child.id().unwrap().cast_signed()).collect();
        processes.retain(|process| ids.contains(&process.id));
        assert_eq!(counted(&processes), [1, 2, 1]);
    }
}
