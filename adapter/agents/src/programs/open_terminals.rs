//! Finds the terminals of agents that report a session only with its first prompt. Until then, only
//! the process table shows that they are open.

use std::path::PathBuf;

use nexus_rt::process_table;
use nexus_vendors::VendorRef;

use super::processes::{Process, agent, topmost};

/// A process that shows a session.
struct Terminal {
    id: i32,
    /// True if its arguments choose another folder than its working directory.
    chooses_folder: bool,
}

/// Returns the working folder of each terminal of an agent among these processes; `None` for one
/// whose arguments choose another folder.
#[must_use]
pub fn folders(vendor: VendorRef, processes: &[process_table::Process]) -> Vec<Option<PathBuf>> {
    let folder = |terminal: Terminal| {
        if terminal.chooses_folder {
            return None;
        }
        process_table::working_folder(terminal.id.cast_unsigned())
    };
    let processes: Vec<_> = processes.iter().cloned().map(Process::from).collect();
    find(vendor, &processes).into_iter().map(folder).collect()
}

fn find(vendor: VendorRef, processes: &[Process]) -> Vec<Terminal> {
    let Some(pattern) = &vendor.info().process.silent_terminal else { return Vec::new() };
    // A script only starts the agent's binary, and its path would look like a folder.
    let is_binary = |process: &Process| {
        !process.is_script() && agent(&std::iter::once(vendor), process).is_some()
    };
    let chooses_folder =
        |word: &String| pattern.folder_arguments.iter().any(|start| word.starts_with(start));

    let mut found = Vec::new();
    for process in topmost(processes, is_binary) {
        let arguments = process.arguments.get(1..).unwrap_or_default();
        let is_headless = arguments.iter().any(|word| pattern.headless.contains(&word.as_str()));
        if !is_headless {
            let chooses_folder = arguments.iter().any(chooses_folder);
            found.push(Terminal { id: process.id, chooses_folder });
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use nexus_contract::agents::AgentKind::{Claude, Codex, Copilot, Opencode};

    use super::*;

    #[test]
    fn only_interactive_processes_are_terminals() {
        for (agent, lines, expected) in [
            (Codex, "node /bin/codex\n/lib/codex resume", vec![false]),
            (Codex, "codex --cd=/src", vec![true]),
            (Codex, "codex exec hi\ncodex", vec![]),
            (Codex, "codex\nbash -c codex\ncodex", vec![false]),
            (Codex, "codex app-server", vec![]),
            (Codex, "vim codex", vec![]),
            (Opencode, "/lib/opencode.exe\nopencode serve", vec![false]),
            (Opencode, "opencode ../api", vec![true]),
            (Copilot, "copilot -p hi", vec![]),
            (Claude, "claude", vec![]),
        ] {
            // Each process is the parent of the next.
            let process = |(parent, line): (i32, &str)| {
                let arguments: Vec<_> = line.split(' ').map(str::to_owned).collect();
                let executable = PathBuf::from(&arguments[0]);
                let id = parent + 1;
                process_table::Process { id, parent, executable, arguments, ..Default::default() }
            };
            let processes: Vec<_> =
                (1..).zip(lines.lines()).map(process).map(Process::from).collect();

            let found = find(nexus_vendors::of(agent).unwrap(), &processes);
            let found: Vec<_> = found.iter().map(|terminal| terminal.chooses_folder).collect();
            assert_eq!(found, expected, "{lines}");
        }
    }
}
