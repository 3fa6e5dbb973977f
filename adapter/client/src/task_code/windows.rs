//! `clone`, `fetch` and `push` on Windows, which `nexus-git` does not support.

use std::path::PathBuf;

use anyhow::Result;
use nexus_adapter::remote::Remote;

use crate::Output;

pub(crate) fn clone(_: &Remote, task: u64, _: Option<PathBuf>, _: &mut dyn Output) -> Result<()> {
    refuse("clone", task)
}

pub(crate) fn fetch(_: &Remote, task: u64, _: &mut dyn Output) -> Result<()> {
    refuse("fetch", task)
}

pub(crate) fn push(_: &Remote, task: u64, _: &mut dyn Output) -> Result<()> {
    refuse("push", task)
}

fn refuse(verb: &str, task: u64) -> Result<()> {
    anyhow::bail!(
        "{verb} is not supported on Windows: run `nexus-client {verb} {task}` with the Linux \
         binary in WSL 2, and the same NEXUS_URL"
    )
}
