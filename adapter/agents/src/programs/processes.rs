//! The processes of this user, and which of them are agents.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use nexus_contract::agents::AgentKind;
use tokio::process::Command;
use tokio::time::timeout;

/// How long `ps` may take where there is no `/proc`.
const PS_LIMIT: Duration = Duration::from_secs(8);
/// How many words of a command line are looked at: further on, a name is about something else.
const WORDS: usize = 4;
/// How far up it is looked who has started a process. The table is no picture of one moment, so it
/// could have a circle.
const GENERATIONS_MAX: usize = 32;
const INTERPRETERS: [&str; 3] = ["node", "bun", "deno"];

/// A process that has not ended.
#[derive(Debug, Clone, Default)]
pub(crate) struct Process {
    pub(crate) id: i32,
    pub(crate) parent: i32,
    pub(crate) group: i32,
    /// The names under which it is known: that of its program's file, and that of its command,
    /// which differ for scripts and links.
    names: [String; 2],
    /// The beginning of its command line.
    words: Vec<String>,
}

impl Process {
    /// Returns true if the process is the program of this agent.
    pub(crate) fn is(&self, kind: AgentKind) -> bool {
        agent(self) == Some(kind)
    }

    /// Returns whether something stands at the begin of its command line.
    pub(crate) fn says(&self, text: &str) -> bool {
        self.words.iter().any(|word| word.contains(text))
    }
}

/// Returns the processes of this user; none if the system does not tell them.
pub(crate) async fn own() -> Vec<Process> {
    if cfg!(target_os = "linux") {
        from_proc(Path::new("/proc"), rustix::process::geteuid().as_raw())
    } else {
        let (rows, programs) = tokio::join!(ps("pid=,ppid=,pgid=,stat=,args="), ps("pid=,comm="));
        from_ps(&rows, &programs)
    }
}

/// Returns the start time of a process in clock ticks since boot. Only Linux reports it.
pub(crate) fn start_ticks(process: i32) -> Option<u64> {
    /// The position of the start time among the fields that follow the name.
    const START_FIELD: usize = 19;
    let stat = std::fs::read_to_string(format!("/proc/{process}/stat")).ok()?;
    stat.rsplit_once(") ")?.1.split(' ').nth(START_FIELD)?.parse().ok()
}

fn from_proc(root: &Path, user: u32) -> Vec<Process> {
    let is_own = |path: &Path| {
        path.metadata().is_ok_and(|file| std::os::unix::fs::MetadataExt::uid(&file) == user)
    };
    let entries = std::fs::read_dir(root).into_iter().flatten().flatten();
    let folders = entries.map(|entry| entry.path());
    folders.filter(|path| is_own(path)).filter_map(|path| read_process(&path)).collect()
}

/// Reads a folder of `/proc`; a process that ends meanwhile is none.
fn read_process(folder: &Path) -> Option<Process> {
    let id = folder.file_name()?.to_str()?.parse().ok()?;
    let stat = std::fs::read(folder.join("stat")).ok()?;
    let stat = String::from_utf8_lossy(&stat);
    // The command stands in brackets, and may itself hold brackets and spaces.
    let (before, after) = stat.rsplit_once(')')?;
    let mut fields = after.split_whitespace();
    if matches!(fields.next()?, "Z" | "X") {
        return None;
    }
    let (parent, group) = (fields.next()?.parse().ok()?, fields.next()?.parse().ok()?);
    let command = before.split_once('(')?.1.to_lowercase();
    let program = std::fs::read_link(folder.join("exe")).unwrap_or_default();
    let line = std::fs::read(folder.join("cmdline")).unwrap_or_default();
    let words = line.split(|byte| *byte == 0).take(WORDS);
    Some(Process {
        id,
        parent,
        group,
        names: [base_name(&program.to_string_lossy()), command],
        words: words.map(|word| String::from_utf8_lossy(word).into_owned()).collect(),
    })
}

async fn ps(columns: &str) -> String {
    printed(Command::new("ps").args(["-xo", columns])).await
}

/// Returns the table that a command prints; an empty one if it fails or hangs.
async fn printed(command: &mut Command) -> String {
    command.stdin(Stdio::null()).kill_on_drop(true);
    let table = match timeout(PS_LIMIT, command.output()).await {
        Ok(Ok(output)) => output.stdout,
        Ok(Err(_)) | Err(_) => Vec::new(),
    };
    String::from_utf8_lossy(&table).into_owned()
}

/// Reads two tables, since a command line does not show where a path with spaces ends.
fn from_ps(rows: &str, programs: &str) -> Vec<Process> {
    let programs = programs.lines().filter_map(|row| {
        let (id, program) = row.trim().split_once(' ')?;
        Some((id.parse().ok()?, program.trim()))
    });
    let programs = programs.collect();
    rows.lines().filter_map(|row| read_row(row, &programs)).collect()
}

fn read_row(row: &str, programs: &BTreeMap<i32, &str>) -> Option<Process> {
    let mut fields = row.split_whitespace();
    let mut number = || fields.next()?.parse::<i32>().ok();
    let (id, parent, group) = (number()?, number()?, number()?);
    if fields.next()?.starts_with('Z') {
        return None;
    }
    let parts = programs.get(&id).map_or(1, |program| program.split_whitespace().count());
    let program = fields.by_ref().take(parts).collect::<Vec<_>>().join(" ");
    // The desktop program of the same name is not the one for code.
    let name = if program.contains("/Claude.app/") { String::new() } else { base_name(&program) };
    let words = [program].into_iter().chain(fields.map(str::to_owned)).take(WORDS).collect();
    Some(Process { id, parent, group, names: [name, String::new()], words })
}

fn base_name(path: &str) -> String {
    // So Linux marks a program that an update has replaced while it runs.
    let path = path.strip_suffix(" (deleted)").unwrap_or(path);
    path.rsplit('/').next().unwrap_or(path).to_lowercase()
}

/// Counts the processes of each agent, in the order of [`AgentKind::ALL`]. One that was started by
/// another of the same agent, through whatever is between them, belongs to that one.
pub(super) fn count(processes: &[Process]) -> [u32; 3] {
    let parents: BTreeMap<i32, i32> =
        processes.iter().map(|process| (process.id, process.parent)).collect();
    AgentKind::ALL.map(|kind| {
        let of_kind = processes.iter().filter(|process| agent(process) == Some(kind));
        let ids: BTreeSet<i32> = of_kind.clone().map(|process| process.id).collect();
        let first = of_kind.filter(|process| {
            let above = std::iter::successors(Some(process.parent), |id| parents.get(id).copied());
            !above.take(GENERATIONS_MAX).any(|id| ids.contains(&id))
        });
        u32::try_from(first.count()).unwrap_or(u32::MAX)
    })
}

fn agent(process: &Process) -> Option<AgentKind> {
    // Cursor's program leaves these behind for the next time.
    if process.words.iter().any(|word| word == "worker-server") {
        return None;
    }
    process.names.iter().find_map(|name| by_name(name)).or_else(|| {
        let is_script = process.names.iter().any(|name| INTERPRETERS.contains(&name.as_str()));
        let mut arguments = process.words.iter().skip(1);
        let script = arguments.find(|word| !word.starts_with('-')).filter(|_| is_script)?;
        let of_package = [
            ("@anthropic-ai/claude-code/", AgentKind::Claude),
            ("@openai/codex/", AgentKind::Codex),
            ("cursor-agent", AgentKind::Cursor),
        ];
        let packaged = of_package.into_iter().find(|(package, _)| process.says(package));
        packaged.map(|(_, kind)| kind).or_else(|| by_name(&base_name(script)))
    })
}

fn by_name(name: &str) -> Option<AgentKind> {
    match name.strip_suffix(".exe").unwrap_or(name) {
        "claude" => Some(AgentKind::Claude),
        "codex" => Some(AgentKind::Codex),
        "cursor-agent" | "cursor" => Some(AgentKind::Cursor),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(rows: &str) -> [u32; 3] {
        count(&from_ps(rows, ""))
    }

    #[test]
    fn programs_are_known_by_their_own_name_and_not_by_their_arguments() {
        assert_eq!(table("7 1 7 S /usr/bin/claude -p hello"), [1, 0, 0]);
        assert_eq!(table("7 1 7 S nexus install codex\n8 1 8 S vim codex claude"), [0, 0, 0]);
        assert_eq!(table("7 1 7 Z codex"), [0, 0, 0]);
        assert_eq!(table("7 1 7 S /Applications/Claude.app/Contents/MacOS/Claude"), [0, 0, 0]);
        assert_eq!(table("no table at all\n\n7"), [0, 0, 0]);
    }

    #[test]
    fn a_script_is_known_by_its_package_and_its_children_are_not_counted_again() {
        let codex = "7 1 7 S node /lib/node_modules/@openai/codex/bin/codex.js exec\n\
                     8 7 7 S /lib/vendor/codex exec\n\
                     9 8 9 S bwrap --as-pid-1\n10 9 9 S /lib/vendor/codex sandbox";
        assert_eq!(table(codex), [0, 1, 0]);
        assert_eq!(table("7 1 7 S node --x=1 /o/cursor-agent/index.js -p"), [0, 0, 1]);
        assert_eq!(table("7 1 7 S node -r hook /o/cursor-agent/index.js"), [0, 0, 1]);
        assert_eq!(table("7 1 7 S node a b c /o/cursor-agent/index.js"), [0, 0, 0]);
        assert_eq!(table("7 1 7 S node /lib/@anthropic-ai/claude-code/cli.js"), [1, 0, 0]);
        assert_eq!(table("7 1 7 S node /usr/bin/claude\n8 7 7 S codex"), [1, 1, 0]);
        assert_eq!(table("7 1 7 S node /home/me/codex/server.js"), [0, 0, 0]);
        assert_eq!(table("7 1 7 S cursor\n8 7 7 S cursor\n9 8 7 S cursor"), [0, 0, 1]);
        assert_eq!(table("7 1 7 S /o/cursor-agent worker-server"), [0, 0, 0]);
    }

    #[test]
    fn the_path_of_a_program_may_have_spaces() {
        let rows = "7 1 7 S /Volumes/My Disk/claude -p x\n8 1 8 S /opt/codex notes/edit";
        let programs = "  7 /Volumes/My Disk/claude\n  8 /opt/codex notes/edit";
        assert_eq!(count(&from_ps(rows, programs)), [1, 0, 0]);
    }

    #[test]
    fn on_linux_the_users_own_processes_are_known_by_their_file_or_their_command() {
        let root = tempfile::tempdir().unwrap();
        for (id, command, program, line) in [
            ("7", "a name) that is", "/bin/Claude.exe", ""),
            ("8", "claude", "/versions/2.1", ""),
            ("9", "worker", "/bin/codex (deleted)", ""),
            ("10", "MainThread", "/bin/node", "node\0/my disk/cursor-agent/index.js\0"),
            ("11", "nexus", "/bin/nexus", "nexus\0codex\0"),
            ("self", "codex", "/bin/codex", ""),
        ] {
            let folder = root.path().join(id);
            std::fs::create_dir(&folder).unwrap();
            std::fs::write(folder.join("stat"), format!("{id} ({command}) S 1 1")).unwrap();
            std::fs::write(folder.join("cmdline"), line).unwrap();
            std::os::unix::fs::symlink(program, folder.join("exe")).unwrap();
        }
        let user = rustix::process::geteuid().as_raw();
        assert_eq!(count(&from_proc(root.path(), user)), [2, 1, 1]);
        assert!(from_proc(root.path(), user + 1).is_empty());
        assert!(from_proc(&root.path().join("missing"), user).is_empty());
    }

    #[test]
    fn the_table_of_macos_counts_an_editor_once_and_no_desktop_program() {
        let editor = "/Applications/Cursor.app/Contents";
        let part = format!("{editor}/Frameworks/Cursor Part.app/Contents/MacOS/Cursor Part (GPU)");
        let all = [
            (7, 1, format!("{editor}/MacOS/Cursor"), ""),
            (8, 7, part, "--type=gpu"),
            (9, 1, "/Applications/Claude.app/Contents/MacOS/Claude".to_owned(), ""),
            (10, 1, "/Users/Ana Lee/bin/node".to_owned(), "/opt/homebrew/bin/codex exec"),
            (11, 1, "claude".to_owned(), "--resume"),
            (12, 1, "node".to_owned(), "/opt/cursor-agent-2/index.js"),
            (13, 1, "/usr/bin/less".to_owned(), "/opt/cursor-agent/index.js"),
        ];
        let (mut rows, mut programs) = (String::new(), String::new());
        for (id, parent, program, arguments) in all {
            rows += &format!("{id:5} {parent:5} {id:5} S+   {program} {arguments}\n");
            programs += &format!("{id:5} {program}\n");
        }
        assert_eq!(count(&from_ps(&rows, &programs)), [1, 1, 2]);
    }

    #[test]
    fn the_file_of_a_program_counts_before_a_command_that_is_cut_or_another() {
        for command in ["claude", "codex-x86_64-un"] {
            let names = ["codex", command].map(str::to_owned);
            assert_eq!(agent(&Process { names, ..Process::default() }), Some(AgentKind::Codex));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_table_that_does_not_come_in_eight_seconds_is_an_empty_one() {
        let begun = tokio::time::Instant::now();
        let table = printed(Command::new("sleep").arg("600")).await;
        assert_eq!((table.as_str(), begun.elapsed().as_secs()), ("", 8));
    }

    #[tokio::test]
    async fn real_processes_with_the_names_of_agents_are_counted() {
        use tokio::io::AsyncReadExt as _;
        let (folder, mut children) = (tempfile::tempdir().unwrap(), Vec::new());
        for name in ["claude", "codex", "codex", "cursor-agent", "other"] {
            let program = tempfile::tempdir_in(&folder).unwrap().keep().join(name);
            std::os::unix::fs::symlink("/bin/sh", &program).unwrap();
            let mut command = Command::new(program);
            command.args(["-c", "echo; read -r claude", "codex"]).kill_on_drop(true);
            let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
            child.stdout.as_mut().unwrap().read_u8().await.unwrap();
            children.push(child);
        }
        let mut processes = own().await;
        let ids: Vec<_> = children.iter().map(|child| child.id().unwrap().cast_signed()).collect();
        processes.retain(|process| ids.contains(&process.id));
        assert_eq!(count(&processes), [1, 2, 1]);
        assert_eq!(ps("no-such-column").await, "", "a table that fails is an empty one");
    }
}
