//! The command of a hook, in the syntax of the shell that runs it.
//!
//! On Windows, agents use PowerShell, Git Bash or `cmd.exe`, which have no quoting in common. All
//! three accept an unquoted path with forward slashes, so a path is quoted only if it must be.

use std::path::Path;

use jsonc_parser::cst::CstInputValue;
use jsonc_parser::json as input;
use nexus_rt::platform::IS_WINDOWS;

use super::hooks::{Hook, hook_binary};
use super::{Setup, quoted};

/// The way in which an agent starts its hooks on Windows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum WindowsShell {
    /// PowerShell runs the command.
    PowerShell,
    /// The shell depends on the user's terminal, unless the hook's `shell` field selects one.
    Selectable,
    /// A hook with an `args` field needs no shell. Git Bash runs other commands.
    Direct,
}

/// The part of the command that all hooks of an agent share.
#[derive(Debug)]
pub(crate) struct HookCommand {
    /// Assignments for a POSIX shell. `nexus-client`, the only binary for Windows, has none.
    variables: String,
    program: String,
    /// The subcommand and a space, or nothing.
    verb: &'static str,
    /// `None` on other systems.
    windows: Option<WindowsShell>,
}

impl HookCommand {
    /// Returns the command `nexus hook`.
    pub(crate) fn subcommand(setup: &Setup, shell: WindowsShell) -> Self {
        Self::new(&setup.program, "hook ", setup, shell)
    }

    /// Returns the faster `nexus-hook` if that is installed, else [`Self::subcommand`].
    pub(crate) fn fastest(setup: &Setup, shell: WindowsShell) -> Self {
        match hook_binary(&setup.program) {
            Some(program) => Self::new(&program, "", setup, shell),
            None => Self::subcommand(setup, shell),
        }
    }

    fn new(program: &Path, verb: &'static str, setup: &Setup, shell: WindowsShell) -> Self {
        let variables = setup.environment.iter();
        let variables = variables.map(|(name, value)| format!("{name}={} ", quoted(value)));
        let program = program.display().to_string();
        let windows = IS_WINDOWS.then_some(shell);
        Self { variables: variables.collect(), program, verb, windows }
    }

    /// Returns the command line with these arguments.
    pub(crate) fn line(&self, arguments: &str) -> String {
        let slashed = || self.program.replace('\\', "/");
        let program = match self.windows() {
            None => quoted(&self.program),
            Some(_) if self.is_plain() => slashed(),
            Some(WindowsShell::Direct) => quoted(&slashed()),
            // Without the call operator, PowerShell takes a quoted path for a string.
            Some(WindowsShell::PowerShell | WindowsShell::Selectable) => {
                format!("& '{}'", escaped_for_powershell(&self.program))
            }
        };
        format!("{}{program} {}{arguments}", self.variables, self.verb)
    }

    /// Returns the JSON fields that start a hook.
    pub(super) fn fields(&self, hook: &Hook) -> Vec<(String, CstInputValue)> {
        let field = |name: &str, text: &str| (name.to_owned(), input!(text));
        // PowerShell would turn the exit code that wakes the agent into 1.
        if self.windows() == Some(WindowsShell::Direct) {
            let words = self.verb.split_whitespace().chain(hook.arguments.split_whitespace());
            let words = CstInputValue::Array(words.map(|word| input!(word)).collect());
            return vec![field("command", &self.program), ("args".to_owned(), words)];
        }
        let mut line = self.line(hook.arguments);
        if hook.ignores_failure {
            // Windows PowerShell 5.1 has no `||`.
            line.push_str(if self.windows().is_some() { "; exit 0" } else { " || true" });
        }
        let mut fields = vec![field("command", &line)];
        if self.windows() == Some(WindowsShell::Selectable) && !self.is_plain() {
            fields.push(field("shell", "powershell"));
        }
        fields
    }

    /// The constant condition keeps the code for Windows out of other binaries.
    fn windows(&self) -> Option<WindowsShell> {
        if IS_WINDOWS || cfg!(test) { self.windows } else { None }
    }

    /// Returns whether no Windows shell needs quotes for the path.
    fn is_plain(&self) -> bool {
        let is_plain = |letter: char| letter.is_alphanumeric() || r"\/:._-@~".contains(letter);
        self.program.chars().all(is_plain) && !self.program.starts_with('\\')
    }
}

/// Doubles single quotes. PowerShell also ends a string at the typographic ones.
fn escaped_for_powershell(text: &str) -> String {
    let count = |letter| if matches!(letter, '\'' | '\u{2018}'..='\u{201b}') { 2 } else { 1 };
    text.chars().flat_map(|letter| std::iter::repeat_n(letter, count(letter))).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::WindowsShell::{Direct, PowerShell, Selectable};
    use super::*;
    use crate::install::files;
    use crate::install::hooks::{HookEntries, places};

    #[test]
    fn windows_hooks_fit_their_shell_and_are_recognised_again() {
        let plain = r"C:\李\nexus-client.exe";
        let spaced = r"C:\Al O'Neil\nexus-client.exe";
        let call = r"& 'C:\Al O''Neil\nexus-client.exe' hook qwen";
        for (program, shell, ignores_failure, mut expected) in [
            (plain, Selectable, false, json!({"command": "C:/李/nexus-client.exe hook qwen"})),
            (spaced, Selectable, false, json!({"command": call, "shell": "powershell"})),
            (spaced, PowerShell, false, json!({"command": call})),
            (spaced, PowerShell, true, json!({"command": format!("{call}; exit 0")})),
            (spaced, Direct, false, json!({"command": spaced, "args": ["hook", "qwen"]})),
        ] {
            let variables = String::new();
            let program = program.to_owned();
            let command = HookCommand { variables, program, verb: "hook ", windows: Some(shell) };
            let hook = Hook { ignores_failure, ..Hook::new("Stop", "qwen", 10) };
            let text = files::render(&HookEntries::new(&[hook], &command));
            expected["type"] = json!("command");
            expected["timeout"] = json!(10);
            let written: Value = serde_json::from_str(&text).unwrap();
            assert_eq!(written["hooks"]["Stop"][0]["hooks"][0], expected);
            assert_eq!(places(&text).len(), 1, "{text}");
        }
    }
}
