//! Moves a session of Claude Code: `ID.jsonl`, and the folder `ID` with its subagents' files.

use std::fs;
use std::path::{Path, PathBuf};

use super::sessions::ClaudeSessions;
use super::{INFO, status};
use crate::sessions::{SessionReader as _, slug};
use crate::transfer::{Destination, Incoming, Merge, Transfer, TransferError, at, is_prefix};

/// Limits for the folder beside a session. Files beyond them stay behind.
const DEPTH_MAX: usize = 8;
const FILES_MAX: usize = 20_000;

pub(super) struct ClaudeTransfer;

impl Transfer for ClaudeTransfer {
    fn files(
        &self,
        _home: &Path,
        session: &str,
        main: &Path,
    ) -> Result<Vec<(String, PathBuf)>, TransferError> {
        let mut files = vec![(format!("{session}.jsonl"), main.to_owned())];
        add_folder(&mut files, &main.with_extension(""), session, DEPTH_MAX)?;
        Ok(files)
    }

    fn check_closed(&self, home: &Path, session: &str) -> Result<(), TransferError> {
        if status::open_sessions(home).iter().any(|open| open.id == session) {
            return Err(TransferError::Open { session: session.to_owned(), fix: "close it" });
        }
        Ok(())
    }

    fn destination(
        &self,
        home: &Path,
        session: &str,
        folder: &Path,
        name: &str,
    ) -> Option<Destination> {
        let (owner, segment) = match name.split_once('/') {
            Some((first, _)) => (first, None),
            None => (name.strip_suffix(".jsonl")?, Some(String::new())),
        };
        let store = home.join(INFO.sessions_folder);
        let path = store.join(slug::project(&folder.to_string_lossy())).join(name);
        (owner == session).then_some(Destination { path, store, segment })
    }

    fn merge(
        &self,
        home: &Path,
        session: &str,
        main: &Incoming,
        _all: &[Incoming],
    ) -> Result<Merge, TransferError> {
        let mut diverged = Vec::new();
        for file in ClaudeSessions.list(home).into_iter().filter(|file| file.id == session) {
            if !is_prefix(&file.path, &main.staged).map_err(at(&file.path))? {
                diverged.push(file.path);
            }
        }
        // Other copies can stay: Claude Code only looks in the project of its working directory.
        let superfluous = diverged.iter().filter(|path| **path != main.target).cloned().collect();
        Ok(Merge { superfluous, diverged, ..Merge::default() })
    }
}

/// Adds the regular files below a folder, without following symbolic links.
fn add_folder(
    files: &mut Vec<(String, PathBuf)>,
    folder: &Path,
    name: &str,
    depth: usize,
) -> Result<(), TransferError> {
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        let path = entry.path();
        let kind = entry.file_type().map_err(at(folder))?;
        let Ok(file) = entry.file_name().into_string() else { continue };
        let name = format!("{name}/{file}");
        if kind.is_dir() && depth > 0 {
            add_folder(files, &path, &name, depth - 1)?;
        } else if kind.is_file() && files.len() < FILES_MAX {
            files.push((name, path));
        }
    }
    Ok(())
}
