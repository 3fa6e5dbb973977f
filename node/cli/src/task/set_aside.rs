//! `nexus task set-aside`: lists and deletes the files that nexus has kept because no commit had
//! them.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use bytesize::ByteSize;
use nexus_agents::sandbox::remove_folder;
use serde::Serialize;

use crate::out::Out;
use crate::{Exit, Failure, LocalArgs, prompt};

#[derive(Debug, clap::Args)]
pub(super) struct SetAsideArgs {
    /// Delete the folders with these names, or `all`. They have no other copy
    #[arg(long, value_name = "NAME", num_args = 1..)]
    delete: Vec<String>,
}

#[derive(Debug, Serialize)]
struct Entry {
    name: String,
    path: PathBuf,
    bytes: u64,
}

pub(super) fn run(local: &LocalArgs, args: &SetAsideArgs, out: &mut Out) -> Result<Exit, Failure> {
    let all = list(local.folder()?.path());
    let names = |name: &String, entry: &Entry| name == "all" || *name == entry.name;
    let is_unknown = |name: &&String| *name != "all" && !all.iter().any(|it| names(name, it));
    if let Some(name) = args.delete.iter().find(is_unknown) {
        let text =
            format!("nothing is set aside as {name:?}: `nexus task set-aside` lists the names");
        return Err(Failure::Usage(text));
    }
    let (deleted, kept): (Vec<_>, Vec<_>) =
        all.into_iter().partition(|entry| args.delete.iter().any(|name| names(name, entry)));
    if !deleted.is_empty()
        && args.delete.iter().any(|name| name == "all")
        && prompt::is_interactive(out)
    {
        let names: Vec<_> = deleted.iter().map(|entry| entry.name.as_str()).collect();
        let question =
            format!("Delete {} ({})? There is no other copy.", names.join(", "), size(&deleted));
        if !prompt::confirm(&question, false, out)? {
            out.note("Nothing was deleted.");
            return Ok(Exit::Failed);
        }
    }
    for Entry { path, .. } in &deleted {
        remove_folder(path).with_context(|| format!("cannot delete {}", path.display()))?;
    }
    if out.is_json() {
        out.value(&serde_json::json!({"folders": kept, "deleted": deleted}));
    } else if !deleted.is_empty() {
        out.line(&format!("Deleted {}.", size(&deleted)));
    } else if kept.is_empty() {
        out.line("Nothing is set aside.");
    } else {
        let row = |it: &Entry| {
            vec![it.name.clone(), size(std::slice::from_ref(it)), it.path.display().to_string()]
        };
        out.wrapped_table(&["NAME", "SIZE", "FOLDER"], kept.iter().map(row).collect());
        for Entry { name, .. } in kept.iter().filter(|entry| entry.path.join(".git").is_dir()) {
            out.warning(&format!(
                "{name} has work in its hidden .git folder: run `git stash list` and `git log \
                 --all` there"
            ));
        }
        out.hint("copy what you need, then run `nexus task set-aside --delete NAME`");
    }
    Ok(Exit::Done)
}

/// Returns the line for `nexus status`, if anything is set aside.
pub(crate) fn summary(data: &Path) -> Option<String> {
    let all = Some(list(data)).filter(|all| all.iter().any(|entry| entry.bytes > 0))?;
    Some(format!("Set aside on this machine: {} (see `nexus task set-aside`)", size(&all)))
}

fn size(entries: &[Entry]) -> String {
    ByteSize(entries.iter().map(|entry| entry.bytes).sum()).display().iec().to_string()
}

fn list(data: &Path) -> Vec<Entry> {
    let found = fs::read_dir(data.join("coding/set-aside")).into_iter().flatten().flatten();
    let describe = |found: fs::DirEntry| {
        let name = found.file_name().to_string_lossy().into_owned();
        Entry { name, path: found.path(), bytes: bytes_in(found.path()) }
    };
    let mut all: Vec<_> = found.filter(|it| it.path().is_dir()).map(describe).collect();
    all.sort_by(|one, other| one.name.cmp(&other.name));
    all
}

fn bytes_in(top: PathBuf) -> u64 {
    let mut pending = vec![top];
    let mut bytes = 0;
    while let Some(folder) = pending.pop() {
        for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
            match entry.metadata() {
                Ok(found) if found.is_dir() => pending.push(entry.path()),
                found => bytes += found.map_or(0, |file| file.len()),
            }
        }
    }
    bytes
}
