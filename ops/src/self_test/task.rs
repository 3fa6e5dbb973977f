//! The self-test's task, which `agent.sh` starts on node one and finishes on node two.

use std::path::Path;

use anyhow::Context as _;
use tokio::process::Command;

use super::cluster::Cluster;
use super::home::{Home, output, text_at, wait_for};
use super::{ONE, TWO};

/// The oldest version of git that nexus supports.
const GIT_VERSION_MIN: (u32, u32) = (2, 32);
const GIT_CONFIG: &str = "[user]\nname = Tester\nemail = tester@example.invalid\n";
/// The text that the first agent writes.
const DRAFT: &str = "written before the failover";
/// A check that passes on the empty base and on the result, but not on unfinished work.
const CHECK: &str = "test ! -e draft.txt || test -s result.txt";

/// Returns whether a supported version of git is installed.
pub(crate) async fn has_git(home: &Home) -> bool {
    let version = output(&mut git(home, "--version")).await;
    version.is_ok_and(|text| git_version(&text) >= Some(GIT_VERSION_MIN))
}

fn git_version(text: &str) -> Option<(u32, u32)> {
    let mut numbers = text.split_whitespace().nth(2)?.split('.').map(|it| it.parse().ok());
    Some((numbers.next()??, numbers.next()??))
}

/// Starts a task on node one, and returns its id once node two has the uncommitted work.
pub(super) async fn start(cluster: &Cluster<'_>) -> anyhow::Result<String> {
    let home = cluster.home;
    std::fs::write(home.path(".gitconfig"), GIT_CONFIG)?;
    std::fs::write(home.path("agent.sh"), include_str!("agent.sh"))?;
    output(&mut git(home, "init --initial-branch main clone-one")).await?;
    output(&mut git(home, "-C clone-one commit --allow-empty --message Start")).await?;
    for (node, role) in [(ONE, "start"), (TWO, "finish")] {
        wait_for(&mut cluster.nexus(node, "access trust --all"), "").await?;
        let agent = format!(r#"/bin/sh -c 'exec /bin/sh "$HOME/agent.sh" {role}'"#);
        output(cluster.nexus(node, "agents add scripted --acp").arg(agent)).await?;
    }
    let add = "repo add clone-one --name demo --agent scripted --full --check";
    output(cluster.nexus(ONE, add).arg(CHECK)).await?;
    output(&mut cluster.nexus(TWO, "repo clone demo clone-two")).await?;
    let add = "task add Finish --criterion done --project demo --json";
    let added = output(&mut cluster.nexus(TWO, add)).await?;
    let id = text_at(&added, "/task_id")?;
    if let Err(error) = wait_for_file(home, TWO, &format!("task/{id}"), "draft.txt", DRAFT).await {
        // The task's history has the cause, such as an agent that did not start.
        let history = output(cluster.nexus(TWO, "task show").arg(&id)).await;
        return Err(error.context(history.unwrap_or_default()));
    }
    // As an earlier worker, node two could have got the task first.
    output(&mut cluster.nexus(TWO, "repo add clone-two --agent scripted --full")).await?;
    Ok(id)
}

/// Waits until node two has submitted the task, then approves it and waits for the merge.
pub(super) async fn finish(cluster: &Cluster<'_>, id: &str) -> anyhow::Result<()> {
    wait_for(cluster.nexus(TWO, "task show --json").arg(id), r#""stage": "review""#).await?;
    output(cluster.nexus(TWO, "task approve --wait").arg(id)).await?;
    wait_for_merge(cluster.home, TWO).await
}

/// Waits until a node's target branch has the work of both agents.
pub(super) async fn wait_for_merge(home: &Home, node: &str) -> anyhow::Result<()> {
    wait_for_file(home, node, "main", "result.txt", DRAFT).await
}

/// Waits until a file on a branch has a text, as seen from the clone of a node.
pub(crate) async fn wait_for_file(
    home: &Home,
    node: &str,
    branch: &str,
    file: &str,
    text: &str,
) -> anyhow::Result<()> {
    let script = r#"cd "clone-$1" && git fetch --quiet nexus "$2" && git show "FETCH_HEAD:$3""#;
    let mut shell = home.command(Path::new("/bin/sh"));
    let found = wait_for(shell.args(["-c", script, "sh", node, branch, file]), text).await;
    found.with_context(|| format!("node {node} has no {file} on the branch {branch}"))
}

/// Returns a git command. Spaces separate the arguments.
pub(crate) fn git(home: &Home, arguments: &str) -> Command {
    let mut git = home.command(Path::new("git"));
    git.args(arguments.split(' '));
    git
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn git_version_ignores_a_vendor_suffix() {
        assert_eq!(git_version("git version 2.39.5 (Apple Git-154)\n"), Some((2, 39)));
        assert_eq!(git_version("xcode-select: no developer tools were found"), None);
    }
}
