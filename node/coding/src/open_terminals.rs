//! Finds the terminals of agents that report a session only with its first prompt. Until then, only
//! the process table shows that they are open.

use std::path::PathBuf;

use nexus_rt::process_table::{self, Process};
use nexus_vendors::{ProcessPattern, VendorRef};

/// Returns the working folder of each terminal of an agent among these processes; `None` for one
/// whose arguments choose another folder.
#[must_use]
pub fn folders(vendor: VendorRef, processes: &[Process]) -> Vec<Option<PathBuf>> {
    let pattern = &vendor.info().process;
    let folder = |(process, chooses_folder): (&Process, bool)| {
        if chooses_folder {
            return None;
        }
        process_table::working_folder(process.id.cast_unsigned())
    };
    find(pattern, processes).into_iter().map(folder).collect()
}

/// Returns the terminals, each with whether its arguments choose a folder.
fn find<'a>(pattern: &ProcessPattern, processes: &'a [Process]) -> Vec<(&'a Process, bool)> {
    let Some(terminal) = &pattern.silent_terminal else { return Vec::new() };
    let own: Vec<_> = processes.iter().filter(|process| is_named(pattern, process)).collect();

    let mut found = Vec::new();
    for process in &own {
        let arguments = process.arguments.get(1..).unwrap_or_default();
        let is_headless = arguments.iter().any(|word| terminal.headless.contains(&word.as_str()));
        let is_child = own.iter().any(|parent| parent.id == process.parent);
        if !is_headless && !is_child {
            let chooses_folder = |word: &String| {
                terminal.folder_arguments.iter().any(|start| word.starts_with(start))
            };
            found.push((*process, arguments.iter().any(chooses_folder)));
        }
    }
    found
}

fn is_named(pattern: &ProcessPattern, process: &Process) -> bool {
    let program = process.arguments.first().and_then(|path| path.rsplit('/').next());
    program.is_some_and(|name| pattern.names.contains(&name.trim_end_matches(".exe")))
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
            (Codex, "codex app-server", vec![]),
            (Codex, "vim codex", vec![]),
            (Opencode, "/lib/opencode.exe\nopencode serve", vec![false]),
            (Opencode, "opencode ../api", vec![true]),
            (Copilot, "copilot -p hi", vec![]),
            (Claude, "claude", vec![]),
        ] {
            // Each process is the parent of the next.
            let process = |(parent, line): (i32, &str)| Process {
                id: parent + 1,
                parent,
                arguments: line.split(' ').map(str::to_owned).collect(),
                ..Process::default()
            };
            let processes: Vec<_> = (1..).zip(lines.lines()).map(process).collect();
            let found = find(&nexus_vendors::of(agent).unwrap().info().process, &processes);
            assert_eq!(found.iter().map(|it| it.1).collect::<Vec<_>>(), expected, "{lines}");
        }
    }
}
