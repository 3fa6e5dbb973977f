//! Lists the parts of a repository that a move leaves on the source machine.

use std::fs;

use nexus_git::snapshot::Flags;
use nexus_git::{Checkout, GitError, listed};

use super::repository::Repository;

/// Returns one line for each kind of content that stays behind.
pub(super) fn of(repository: &Repository) -> Result<Vec<String>, GitError> {
    let checkout = &repository.checkout;
    let git = &repository.checkout.git;
    let mut left = Vec::new();
    let mut note = |what: &str, names: Option<String>| {
        left.extend(names.map(|names| format!("{what}: {names}")));
    };
    note(
        "local edits in files marked assume-unchanged or skip-worktree",
        listed(Flags::read(git)?.edited(checkout)?),
    );
    let mut clean = Vec::new();
    let mut changed = Vec::new();
    for (path, entry) in git.index()?.into_iter().filter(|(_, entry)| entry.is_gitlink()) {
        // A submodule that git cannot read may have changes.
        let has_changes = has_changes(&checkout.root.join(&path), &entry.id).unwrap_or(true);
        if has_changes { &mut changed } else { &mut clean }.push(path);
    }
    note("edits and commits inside submodules", listed(changed));
    note("submodules, which `git submodule update --init` fetches", listed(clean));
    let stashes = git.line(&["rev-list", "--walk-reflogs", "--count", "refs/stash", "--"])?;
    let entries = if stashes.as_deref() == Some("1") { "entry" } else { "entries" };
    note("the stash", stashes.map(|count| format!("{count} {entries}")));
    for (what, prefix) in [
        ("other branches", "refs/heads/"),
        ("tags", "refs/tags/"),
        ("remote-tracking branches, which `git fetch` restores", "refs/remotes/"),
    ] {
        let names = git.text(&["for-each-ref", "--format=%(refname:lstrip=2)", prefix])?;
        let own = if prefix == "refs/heads/" { repository.branch.as_deref() } else { None };
        note(what, listed(names.lines().filter(|name| Some(*name) != own)));
    }
    let of_branch =
        |key: &str| checkout.config.get(&format!("branch.{}.{key}", repository.branch.as_deref()?));
    let upstream = of_branch("remote")
        .zip(of_branch("merge"))
        .map(|(remote, branch)| format!("{remote}/{}", branch.trim_start_matches("refs/heads/")));
    note("the branch's upstream setting", upstream);
    let hooks = fs::read_dir(checkout.common.join("hooks")).into_iter().flatten().flatten();
    let hooks = hooks.map(|hook| hook.file_name());
    note("git hooks", listed(hooks.filter(|name| !name.to_string_lossy().ends_with(".sample"))));
    let mut filters = checkout.config.filters();
    filters.remove("lfs");
    if !filters.is_empty() {
        let files = git.paths(&["ls-files", "-z", "--cached", "--others", "--exclude-standard"])?;
        let used = git.filters_of(&files)?;
        filters.retain(|filter| used.iter().any(|(_, name)| name == filter));
        note(
            "settings and keys of git filters (changed files arrive unfiltered and unencrypted: \
             set the filter up there before you commit)",
            listed(filters),
        );
    }
    left.extend(repository.operation_in_progress().map(|what| in_progress(checkout, what)));
    if checkout.common.join("lfs/objects").is_dir() {
        left.push("unchanged Git LFS files, which `git lfs pull` fetches".to_owned());
    }
    Ok(left)
}

fn in_progress(checkout: &Checkout, what: &str) -> String {
    let head = |folder: &str| fs::read_to_string(checkout.own.join(folder).join("head-name")).ok();
    match head("rebase-merge").or_else(|| head("rebase-apply")) {
        Some(branch) => format!(
            "the rebase in progress, with the branch {} and its remaining commits (only the \
             commits rebased so far and the current files are moved)",
            branch.trim().trim_start_matches("refs/heads/")
        ),
        None => format!(
            "the {what} in progress, with its conflict state (its files are moved as uncommitted \
             changes)"
        ),
    }
}

/// Returns whether a submodule has edits, or commits that no remote has.
fn has_changes(folder: &std::path::Path, commit: &str) -> Result<bool, GitError> {
    if !folder.join(".git").exists() {
        return Ok(fs::read_dir(folder).is_ok_and(|mut entries| entries.next().is_some()));
    }
    let Some(inner) = Checkout::find(folder)? else { return Ok(true) };
    let git = inner.git.skipping_blocked_filters();
    let unpushed = ["rev-list", "--max-count=1", "HEAD", "--not", "--remotes", "--"];
    Ok(!git.run(&["ls-files", "--modified", "--others", "--exclude-standard"])?.is_empty()
        || git.line(&["diff-index", "--cached", "--quiet", commit, "--"])?.is_none()
        || !git.run(&unpushed)?.is_empty())
}
