//! `clone`, `fetch` and `push`: the code of a task that an agent of this token has claimed.
//!
//! The branches arrive as `nexus/TARGET` and `nexus/task/N`. git runs with the clone's own config,
//! because the caller could run the same commands.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use nexus_adapter::remote::Remote;
use nexus_contract::tokens::{PATH_TASK_CODE, PUSH_BYTES_MAX, PackRequest, TaskBranches};
use nexus_git::Git;
use nexus_rt::CancellationToken;

use crate::Output;

/// The length of a commit's id in a repository that uses SHA-256.
const SHA256_DIGITS: usize = 64;

/// Creates a clone with the task's branch checked out.
pub(crate) fn clone(
    remote: &Remote,
    task: u64,
    folder: Option<PathBuf>,
    out: &mut dyn Output,
) -> Result<()> {
    let branches = read_branches(remote, task)?;
    let folder = folder.unwrap_or_else(|| format!("task-{task}").into());
    let shown = folder.display();
    let entries = fs::create_dir_all(&folder).and_then(|()| fs::read_dir(&folder));
    ensure!(
        entries.with_context(|| format!("cannot create {shown}"))?.next().is_none(),
        "{shown} is not empty: name another folder, or run `nexus-client fetch {task}` in a clone"
    );
    let git = Git::unconfined(&folder);
    let hash = if branches.head.len() == SHA256_DIGITS { "sha256" } else { "sha1" };
    git.run(&["init", "--quiet", &format!("--object-format={hash}")])?;
    if let Err(error) = download(remote, &git, task, &branches) {
        // The same command then works again.
        fs::remove_dir_all(folder.join(".git")).ok();
        return Err(error);
    }
    let start = branches.result.as_deref().unwrap_or(&branches.head);
    git.run(&["checkout", "--quiet", "-b", &format!("task/{task}"), start])?;
    out.line(&format!("Cloned {} into {shown}, on the branch task/{task}.", branches.repository));
    out.hint(&format!("commit your work there, and run `nexus-client push {task}`"));
    Ok(())
}

/// Fetches the task's branches into the clone in the working directory.
pub(crate) fn fetch(remote: &Remote, task: u64, out: &mut dyn Output) -> Result<()> {
    let git = current_clone(task)?;
    let branches = read_branches(remote, task)?;
    download(remote, &git, task, &branches)?;
    for (name, commit) in tips(task, &branches) {
        out.line(&format!("{name} is at {commit:.7}."));
    }
    Ok(())
}

/// Makes the current commit the task's result.
pub(crate) fn push(remote: &Remote, task: u64, out: &mut dyn Output) -> Result<()> {
    let git = current_clone(task)?;
    let branches = read_branches(remote, task)?;
    download(remote, &git, task, &branches)?;
    let commit = git.text(&["rev-parse", "--verify", "HEAD"])?;
    let is_ancestor = |ancestor: &str, of: &str| {
        git.line(&["merge-base", "--is-ancestor", ancestor, of]).map(|found| found.is_some())
    };
    ensure!(
        !is_ancestor(&commit, &branches.head)?,
        "HEAD has no commit that nexus/{} lacks: commit your work first",
        branches.target
    );
    let mut revisions = format!("{commit}\n^{}\n", branches.head);
    if let Some(result) = &branches.result {
        ensure!(
            is_ancestor(result, &commit)?,
            "this would drop commits of task/{task}: run `git merge nexus/task/{task}`, and push \
             again"
        );
        revisions.push_str(&format!("^{result}\n"));
    }
    let arguments = ["pack-objects", "--revs", "--stdout", "-q", "--delta-base-offset"];
    let pack = git.run_with_input(&arguments, revisions.as_bytes())?;
    ensure!(
        pack.len() <= PUSH_BYTES_MAX,
        "the new commits are over the limit of 64 MiB for one push: leave large files out"
    );
    remote.upload(&format!("{PATH_TASK_CODE}/{task}/push/{commit}"), &pack)?;
    git.run(&["update-ref", &format!("refs/remotes/nexus/task/{task}"), &commit])?;
    out.line(&format!("Pushed {commit:.7} to task/{task}."));
    if git.line(&["status", "--porcelain"])?.is_some_and(|changes| !changes.is_empty()) {
        out.warning("uncommitted changes were not pushed");
    }
    out.hint("submit the task to have this commit checked and reviewed");
    Ok(())
}

fn read_branches(remote: &Remote, task: u64) -> Result<TaskBranches> {
    Ok(remote.get(&format!("{PATH_TASK_CODE}/{task}"))?)
}

fn current_clone(task: u64) -> Result<Git> {
    let top = Git::unconfined(Path::new(".")).text(&["rev-parse", "--show-toplevel"]);
    let top =
        top.with_context(|| format!("no clone here (`nexus-client clone {task}` makes one)"))?;
    Ok(Git::unconfined(Path::new(&top)))
}

/// Returns the name and the commit of each branch.
fn tips(task: u64, branches: &TaskBranches) -> Vec<(String, String)> {
    let mut tips = vec![(format!("nexus/{}", branches.target), branches.head.clone())];
    tips.extend(branches.result.clone().map(|result| (format!("nexus/task/{task}"), result)));
    tips
}

/// Downloads the commits that the clone lacks, and moves its remote-tracking branches.
fn download(remote: &Remote, git: &Git, task: u64, branches: &TaskBranches) -> Result<()> {
    let resolve =
        |name: &str| git.line(&["rev-parse", "--verify", "--quiet", &format!("{name}^{{commit}}")]);
    let tips = tips(task, branches);
    let mut request = PackRequest { commits: Vec::new(), haves: Vec::new() };
    for (name, commit) in &tips {
        if resolve(commit)?.is_none() {
            request.commits.push(commit.clone());
        }
        request.haves.extend(resolve(&format!("refs/remotes/{name}"))?);
    }
    if !request.commits.is_empty() {
        let path = format!("{PATH_TASK_CODE}/{task}/fetch");
        let pack = remote.download(&path, &serde_json::to_vec(&request)?)?;
        let index = ["index-pack", "--stdin", "--fix-thin"];
        git.stream(&index, &CancellationToken::new(), pack, |_| Ok(()))?;
    }
    for (name, commit) in &tips {
        git.run(&["update-ref", &format!("refs/remotes/{name}"), commit])?;
    }
    Ok(())
}
