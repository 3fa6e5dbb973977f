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

    /// Returns several git commands, to be run in this order.
    fn commands(&self, steps: &[Vec<String>]) -> String {
        let commands: Vec<_> = steps.iter().map(|step| self.command(step)).collect();
        commands.join(", ")
    }

    /// Returns the number of commits that only the clone has.
    fn ahead(&self) -> u64 {
        self.divergence.map_or(0, |it| it.ahead)
    }

    fn follows_origin(&self) -> bool {
        matches!(self.land, LandMode::Push | LandMode::Pr)
    }

    /// Returns the arguments of each git command that brings the cluster's commits into the branch.
    fn update(&self) -> Vec<Vec<String>> {
        update_steps(&self.name, self.is_checked_out(), self.ahead() > 0)
    }

    /// Returns the arguments with which git gives the branch to the cluster.
    fn push(&self) -> [String; 3] {
        ["push", "nexus", self.name.as_str()].map(str::to_owned)
    }

    fn push_question(&self) -> String {
        let also = if self.follows_origin() { ", which also pushes them to origin" } else { "" };
        format!("Include them with {}{also}?", self.command(&self.push()))
    }

    fn unshared_warning(&self) -> String {
        let ahead = self.ahead();
        let count = if ahead == 1 { "1 commit".to_owned() } else { format!("{ahead} commits") };
        format!("your {} has {count} that the task will lack", self.name)
    }
}

fn update_steps(branch: &str, is_checked_out: bool, is_ahead: bool) -> Vec<Vec<String>> {
    let step = |words: &[&str]| words.iter().copied().map(str::to_owned).collect::<Vec<_>>();
    let both = format!("{branch}:{branch}");
    // A merge rewrites no commit that origin may have.
    let merge = step(&["pull", "--no-rebase", "--no-edit", "nexus", branch]);
    match (is_checked_out, is_ahead) {
        (true, false) => vec![step(&["pull", "nexus", branch])],
        (true, true) => vec![merge],
        (false, false) => vec![step(&["fetch", "nexus", both.as_str()])],
        // Git merges only into the branch that is checked out.
        (false, true) => vec![step(&["switch", branch]), merge],
    }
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
    let unshared = |it: &Divergence| it.has_unshared_commits(branch.follows_origin());
    let Some(Divergence { behind, .. }) = branch.divergence.filter(unshared) else {
        return Ok(());
    };
    out.warning(&branch.unshared_warning());
    let name = &branch.name;
    let share = branch.command(&branch.push());
    if branch.land == LandMode::Pr {
        out.hint(&format!("tasks start from origin's {name}: get your commits merged there first"));
    } else if behind > 0 {
        let update = branch.commands(&branch.update());
        out.hint(&format!("to give them to later tasks, run {update}, and then {share}"));
    } else if prompt::is_interactive(out) {
        Box::pin(offer_push(local, project, branch, out)).await?;
    } else {
        out.hint(&format!("to give them to later tasks, run {share}"));
    }
    Ok(())
}

/// Offers to push a branch's commits. Asks again if their number has changed during the question.
async fn offer_push(
    local: &LocalArgs,
    project: &str,
    mut branch: Branch,
    out: &mut Out,
) -> Result<(), Failure> {
    loop {
        let question = branch.push_question();
        if !prompt::confirm_without_typeahead(&question, !branch.follows_origin(), out)? {
            return Ok(());
        }
        let current = Branch::find(local, project, Some(branch.name.as_str())).await;
        let differs = |it: &Branch| it.ahead() != branch.ahead() || it.push_question() != question;
        let Some(changed) = current.filter(|it| it.ahead() > 0).filter(differs) else { break };
        branch = changed;
        out.warning(&branch.unshared_warning());
    }
    let push = branch.push();
    if branch.run(&push)? {
        return Ok(());
    }
    Err(anyhow!("{} failed, so the task was not started", branch.command(&push)).into())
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
        Some(branch) => branch.commands(&branch.update()),
        None => format!("`nexus repo clone {}`", quoted(repository)),
    };
    format!("to get it, run {command}")
}

/// Offers to bring a target branch into the clone, or else prints the commands that do so.
///
/// The right command depends on the branch that is checked out, which may change during the
/// question. So a command runs only if it is still the right one after the answer.
pub(super) async fn offer_update(
    local: &LocalArgs,
    repository: &str,
    target: &str,
    out: &mut Out,
) -> Result<(), Failure> {
    let mut confirmed: Option<String> = None;
    while let Some(branch) = Branch::find(local, repository, Some(target)).await {
        let steps = branch.update();
        let command = branch.commands(&steps);
        if let Some(old) = confirmed.take_if(|it| *it != command) {
            out.warning(&format!("your clone has changed, so {old} was not run"));
        }
        // Switching branches is left to the person.
        let [update] = steps.as_slice() else { break };
        if confirmed.is_some() {
            if branch.run(update)? {
                return Ok(());
            }
            let error =
                anyhow!("the task is merged, but {command} failed: see git's message above");
            return Err(error.into());
        }
        let question = format!("Update your clone with {command}?");
        if !prompt::confirm_without_typeahead(&question, true, out)? {
            break;
        }
        confirmed = Some(command);
    }
    let hint = update_hint(local, repository, target).await;
    out.hint(&hint);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn update_moves_the_branch_in_every_case() {
        let merge = "pull --no-rebase --no-edit nexus main";
        for (is_checked_out, is_ahead, expected) in [
            (true, false, vec!["pull nexus main"]),
            (true, true, vec![merge]),
            (false, false, vec!["fetch nexus main:main"]),
            (false, true, vec!["switch main", merge]),
        ] {
            let steps = update_steps("main", is_checked_out, is_ahead);
            assert_eq!(steps.iter().map(|step| step.join(" ")).collect::<Vec<_>>(), expected);
        }
    }
}
