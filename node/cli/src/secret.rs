//! `nexus secret`: stores variables in this machine's data folder. It needs no running node.

use std::io::{self, IsTerminal as _, Read as _};
use std::path::PathBuf;

use anyhow::{Context as _, anyhow};
use nexus_agents::containers::is_variable_name;
use nexus_node_config::Folder;
use nexus_rt::secrets::{REDACTED_BYTES_MIN, Store};
use rustix::termios::{LocalModes, OptionalActions, tcgetattr, tcsetattr};
use serde_json::json;

use crate::out::Out;
use crate::{Exit, Failure};

/// The size limit of a value. Linux starts no program with a variable of twice this size.
const VALUE_BYTES_MAX: u16 = u16::MAX;

const AFTER_HELP: &str = "\
A secret stays on this machine, and takes effect without a restart. An agent gets its own variables,
such as ANTHROPIC_API_KEY; in a container, that needs `nexus repo add --pass-login AGENT`. Setup and
check get the secrets that `nexus repo add --pass-env NAME` names.

Examples:
  nexus secret set CLAUDE_CODE_OAUTH_TOKEN    ask for the value
  gh auth token | nexus secret set GH_TOKEN   read it from standard input";

/// Arguments of `nexus secret`.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct SecretArgs {
    #[command(subcommand)]
    verb: Option<Verb>,
    /// Use this data folder [default on Linux: ~/.local/share/n2n-nexus]
    #[arg(long, global = true, value_name = "DIR", env = "NEXUS_ROOT")]
    data: Option<PathBuf>,
    /// Print the result as JSON
    #[arg(long, global = true)]
    pub json: bool,
}

#[derive(Debug, clap::Subcommand)]
enum Verb {
    /// Store a secret, with its value from a prompt or standard input
    Set {
        /// The variable's name
        name: String,
    },
    /// List the names of the secrets
    List,
    /// Delete a secret
    Remove {
        /// The variable's name
        name: String,
    },
}

/// Runs the command.
///
/// # Errors
/// If the name or the value is invalid, or the data folder cannot be used.
pub fn run(args: SecretArgs, out: &mut Out) -> Result<Exit, Failure> {
    let folder = Folder::find(args.data.as_deref())?;
    let store = Store::of(folder.path());
    let failed = || format!("cannot use the secrets in {}", folder.path().display());
    let names = store.names().with_context(failed)?;
    let text = match args.verb.unwrap_or(Verb::List) {
        Verb::List if names.is_empty() => "No secrets on this machine.".to_owned(),
        Verb::List => names.join("\n"),
        Verb::Set { name } => {
            check_name(&name)?;
            let value = read_value(&name, out)?;
            folder.create()?;
            store.set(&name, &value).with_context(failed)?;
            if value.trim().len() < REDACTED_BYTES_MIN {
                out.warning("the value is too short to be redacted in the output of commands");
            }
            format!("Stored {name} on this machine.")
        }
        Verb::Remove { name } => {
            check_name(&name)?;
            if !names.contains(&name) {
                return Err(anyhow!("there is no secret {name}: see `nexus secret list`").into());
            }
            store.remove(&name).with_context(failed)?;
            format!("Removed {name}.")
        }
    };
    if out.is_json() {
        let names = store.names().with_context(failed)?;
        out.value(&json!({"ok": true, "secrets": names}));
    } else {
        out.line(&text);
    }
    Ok(Exit::Done)
}

/// Validates a name. The error omits an invalid one, which may contain the value.
fn check_name(name: &str) -> Result<(), Failure> {
    if !is_variable_name(name) {
        let text = "invalid name: give a variable's name without its value, such as NPM_TOKEN";
        return Err(Failure::Usage(text.to_owned()));
    }
    let is_home = nexus_vendors::all().any(|vendor| vendor.info().home_variable == Some(name));
    if is_home || ["HOME", "PATH"].contains(&name) {
        let text = format!("{name} cannot be a secret: set it in the node's environment");
        return Err(Failure::Usage(text));
    }
    Ok(())
}

fn read_value(name: &str, out: &mut Out) -> Result<String, Failure> {
    let mut text = String::new();
    let read = if io::stdin().is_terminal() {
        prompt(name, &mut text, out)
    } else {
        io::stdin().take(u64::from(VALUE_BYTES_MAX) + 1).read_to_string(&mut text)
    };
    let bytes = read.with_context(|| format!("cannot read the value of {name}"))?;
    let value = text.trim_start_matches('\u{feff}').trim_end_matches(['\r', '\n']);
    if value.is_empty() || value.contains('\0') || bytes > usize::from(VALUE_BYTES_MAX) {
        let text = format!("invalid value of {name}: give a non-empty text of less than 64 KiB");
        return Err(Failure::Usage(text));
    }
    Ok(value.to_owned())
}

/// Reads a line from the terminal without showing it.
fn prompt(name: &str, line: &mut String, out: &mut Out) -> io::Result<usize> {
    let input = io::stdin();
    let usual = tcgetattr(&input)?;
    let mut hidden = usual.clone();
    hidden.local_modes.remove(LocalModes::ECHO);
    tcsetattr(&input, OptionalActions::Now, &hidden)?;
    out.note(&format!("Value of {name} (one line, not shown):"));
    let read = input.read_line(line);
    // Flushing keeps further pasted lines away from the shell.
    tcsetattr(&input, OptionalActions::Flush, &usual)?;
    read
}
