//! The person's own clone, before and after a task: its commits that the task would lack, and the
//! command that brings the result into it.

use std::path::Path;

use anyhow::anyhow;
use nexus_agents::repos::{Divergence, OwnerClone};
use nexus_contract::repos::{LandMode, PATH_REPOS, RepoList};
use nexus_contract::tasks::Task;
use nexus_vendors::install::quoted;

use crate::out::Out;
use crate::{Failure, LocalArgs, prompt};

/// A target branch in the clone on this machine.
struct Branch {
    clone: OwnerClone,
    /// True if the current folder is in that clone.
    is_here: bool,
    name: String,
    land: LandMode,
    /// Absent if the clone lacks the branch, or the comparison failed.
    divergence: Option<Divergence>,
}

impl Branch {
    /// Finds a repository's clone: the current one, or else the one that was added.
    async fn find(local: &LocalArgs, project: &str, branch: Option<&str>) -> Option<Self> {
        let list: RepoList = local.node().ok()?.get(PATH_REPOS).await.ok()?;
        let mut repositories = list.repositories.into_iter();
        let repo = repositories.find(|repo| repo.name.eq_ignore_ascii_case(project))?;
        let current = std::env::current_dir().ok().and_then(|it| OwnerClone::open(&it).ok());
        let current = current.filter(|clone| {
            clone.has_own_remote().unwrap_or(false)
                && clone.repo_id("HEAD").is_ok_and(|id| id == repo.id)
        });
        let is_here = current.is_some();
        let clone = current.or_else(|| {
            let own = repo.machines.iter().find(|machine| machine.is_local)?;
            OwnerClone::open(Path::new(&own.folder)).ok()
        })?;
        let name = branch.unwrap_or(&repo.branch).to_owned();
        let other = repo.branches.iter().find(|other| other.branch == name).map(|it| &it.head);
        let head = if name == repo.branch { Some(&repo.head) } else { other };
        let divergence = head.and_then(|head| clone.divergence(&name, head).ok()?);
        Some(Self { clone, is_here, name, land: repo.land, divergence })
    }

    fn is_checked_out(&self) -> bool {
        self.clone.current_branch().is_ok_and(|it| it.as_ref() == Some(&self.name))
    }

    /// Returns a git command as the person would type it in the current folder.
    fn command(&self, arguments: &[String]) -> String {
        let root = self.clone.root().display().to_string();
        let place = if self.is_here { Vec::new() } else { vec!["-C".to_owned(), root] };
        let words: Vec<_> = place.iter().chain(arguments).map(|word| quoted(word)).collect();
        format!("`git {}`", words.join(" "))
    }

    fn run(&self, arguments: &[String]) -> Result<bool, Failure> {
        let arguments: Vec<_> = arguments.iter().map(String::as_str).collect();
        Ok(self.clone.run_for_user(&arguments).map_err(anyhow::Error::new)?)
    }

    /// Returns the arguments with which git gets the cluster's commits.
    fn update(&self) -> Vec<String> {
        let is_ahead = self.divergence.is_some_and(|it| it.ahead > 0);
        update_arguments(&self.name, self.is_checked_out(), is_ahead)
    }
}

fn update_arguments(branch: &str, is_checked_out: bool, is_ahead: bool) -> Vec<String> {
    let both = format!("{branch}:{branch}");
    let words = match (is_checked_out, is_ahead) {
        (true, false) => vec!["pull", "nexus", branch],
        // A merge rewrites no commit that origin may have.
        (true, true) => vec!["pull", "--no-rebase", "--no-edit", "nexus", branch],
        (false, false) => vec!["fetch", "nexus", &both],
        (false, true) => vec!["fetch", "nexus", branch],
    };
    words.into_iter().map(str::to_owned).collect()
}

/// Says if the clone has commits that a task of a project would lack. In a terminal, it offers to
/// share them first.
///
/// # Errors
/// If the person has asked to share them, and git fails.
pub(crate) async fn check_before_start(
    local: &LocalArgs,
    project: Option<&str>,
    branch: Option<&str>,
    out: &mut Out,
) -> Result<(), Failure> {
    let Some(project) = project else { return Ok(()) };
    let Some(branch) = Branch::find(local, project, branch).await else { return Ok(()) };
    let follows_origin = matches!(branch.land, LandMode::Push | LandMode::Pr);
    let unshared = |it: &Divergence| it.has_unshared_commits(follows_origin);
    let Some(Divergence { ahead, behind, .. }) = branch.divergence.filter(unshared) else {
        return Ok(());
    };
    let name = &branch.name;
    let count = if ahead == 1 { "1 commit".to_owned() } else { format!("{ahead} commits") };
    out.warning(&format!("your {name} has {count} that the task will lack"));
    if branch.land == LandMode::Pr {
        out.hint(&format!("tasks start from origin's {name}: get your commits merged there first"));
        return Ok(());
    }
    let push = ["push", "nexus", name].map(str::to_owned);
    let share = branch.command(&push);
    if behind > 0 {
        let switch = branch.command(&["switch", name].map(str::to_owned));
        let first = if branch.is_checked_out() { String::new() } else { format!("{switch}, ") };
        let pull = branch.command(&update_arguments(name, true, true));
        out.hint(&format!("to give them to later tasks, run {first}{pull}, and then {share}"));
    } else if !prompt::is_interactive(out) {
        out.hint(&format!("to give them to later tasks, run {share}"));
    } else {
        let also = if follows_origin { ", which also pushes them to origin" } else { "" };
        let question = format!("Include them with {share}{also}?");
        if prompt::confirm_without_typeahead(&question, !follows_origin, out)?
            && !branch.run(&push)?
        {
            return Err(anyhow!("{share} failed, so the task was not started").into());
        }
    }
    Ok(())
}

/// Like [`check_before_start`], for a task that exists.
pub(super) async fn check_task(
    local: &LocalArgs,
    task: &Task,
    out: &mut Out,
) -> Result<(), Failure> {
    let Some(work) = task.settings() else { return Ok(()) };
    check_before_start(local, work.project.as_deref(), work.branch.as_deref(), out).await
}

/// Returns the hint on how to get a target branch into the clone.
pub(super) async fn update_hint(local: &LocalArgs, repository: &str, target: &str) -> String {
    let command = match Branch::find(local, repository, Some(target)).await {
        Some(branch) => branch.command(&branch.update()),
        None => format!("`nexus repo clone {}`", quoted(repository)),
    };
    format!("to get it, run {command}")
}

/// Offers to bring a target branch into the clone. Returns false if nothing was run.
pub(super) async fn offer_update(
    local: &LocalArgs,
    repository: &str,
    target: &str,
    out: &mut Out,
) -> Result<bool, Failure> {
    let Some(branch) = Branch::find(local, repository, Some(target)).await else {
        return Ok(false);
    };
    let update = branch.update();
    let command = branch.command(&update);
    if !prompt::confirm_without_typeahead(&format!("Update your clone with {command}?"), true, out)?
    {
        return Ok(false);
    }
    if branch.run(&update)? {
        return Ok(true);
    }
    Err(anyhow!("the task is merged, but {command} failed: see git's message above").into())
}
