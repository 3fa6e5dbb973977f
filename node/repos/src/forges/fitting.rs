//! Fits a clone to what its forge says: its parent, the login's permissions, its default branch.

use std::sync::Arc;
use std::time::Duration;

use nexus_agents::repos::OwnerClone;
use nexus_node_core::Context;

use super::connection::{Connection, Connector, in_thread};
use super::{ForgeError, ForgeResult};
use crate::error::RepoError;

/// The time for which `nexus repo add` waits for the forge.
const TIMEOUT: Duration = Duration::from_secs(15);

/// Checks that a clone can open pull requests for a branch, and returns notes for its owner. With
/// `is_chosen`, it also finds the owner's fork, and a login that cannot push is an error.
pub(crate) async fn fit_clone(
    context: &Context,
    clone: &OwnerClone,
    branch: &str,
    is_chosen: bool,
) -> Result<Vec<String>, RepoError> {
    let connector = Connector::new(context, clone.clone(), Arc::default());
    let branch = branch.to_owned();
    let fit = in_thread(context, move || fit(&connector, &branch, is_chosen));
    let why = match tokio::time::timeout(TIMEOUT, fit).await {
        Ok(Ok(notes)) => return Ok(notes),
        Ok(Err(ForgeError::Login(why))) if is_chosen => {
            return Err(RepoError::Invalid(format!("cannot use --land pr, because {why}")));
        }
        Ok(Err(error)) => error.to_string(),
        Err(_elapsed) => "origin's forge did not answer in time".to_owned(),
    };
    Ok(vec![format!("this machine cannot open pull requests yet: {why}")])
}

fn fit(connector: &Connector, branch: &str, is_chosen: bool) -> ForgeResult<Vec<String>> {
    let mut connection = connector.connect(None)?;
    let is_undecided = connection.fork.is_none() && connector.clone.chosen_origin()?.is_none();
    if is_chosen && connection.fork.is_none() && find_fork(connector, &connection, is_undecided)? {
        connection = connector.connect(None)?;
    }
    let Connection { forge, repository, fork, .. } = &*connection;
    let pushed = fork.as_ref().unwrap_or(repository);
    if pushed.can_push == Some(false) {
        return Err(forge.api().login_error(&format!(
            "there is no login with write access to {}. Add your fork as a remote with `git remote \
             add fork URL`, or change the login",
            pushed.page
        )));
    }
    let mut notes = Vec::new();
    if let Some(fork) = fork {
        notes.push(format!(
            "tasks start from {}, and their pull requests come from your fork {}",
            repository.name, fork.name
        ));
    } else if is_undecided && let Some(parent) = repository.parent.as_ref() {
        notes.push(format!(
            "pull requests are opened inside the fork {}. To open them in {parent}, run `git \
             remote add upstream URL`, and then `nexus repo add --land pr`",
            repository.name
        ));
    }
    let default = &repository.default_branch;
    if is_chosen && !default.is_empty() && default != branch {
        notes.push(format!("pull requests go to {branch}, but the default branch is {default}"));
    }
    if is_chosen && forge.rules(branch).is_ok_and(|rules| rules.may_block_outdated) {
        notes.push(format!(
            "your login cannot read whether {branch} blocks outdated pull requests. If it does, \
             set `up_to_date = true` under [pull_requests] in .nexus.toml"
        ));
    }
    Ok(notes)
}

/// Looks among the clone's remotes for origin's parent, or for a fork of an origin that is
/// read-only. Returns whether the clone now uses such a pair.
fn find_fork(connector: &Connector, of: &Connection, may_follow_parent: bool) -> ForgeResult<bool> {
    let clone = &connector.clone;
    let own = &of.repository;
    let parent = if may_follow_parent { own.parent.as_ref() } else { None };
    if parent.is_none() && own.can_push != Some(false) {
        return Ok(false);
    }
    let origin = clone.origin_name()?;
    for remote in clone.remotes()?.into_iter().filter(|name| *name != origin) {
        let other = match connector.describe_remote(of, &remote) {
            Err(ForgeError::Unknown(_) | ForgeError::Login(_)) => continue,
            other => other?,
        };
        let is_own_fork = other.parent.as_ref() == Some(&own.name) && other.can_push != Some(false);
        if own.can_push == Some(false) && is_own_fork {
            return Ok(clone.use_fork(&origin, &remote).map(|()| true)?);
        } else if own.can_push != Some(false) && parent == Some(&other.name) {
            return Ok(clone.use_fork(&remote, &origin).map(|()| true)?);
        }
    }
    Ok(false)
}
