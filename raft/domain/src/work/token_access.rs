//! The commands of agent tokens, and their access to repositories. `conversation/tokens.rs` has the
//! rows.
//!
//! A token's creator names its repositories, and the token reaches one
//! only through a task that one of its agents has in progress.

use alloc::format;

use nexus_ids::NodeId;

use crate::cluster;
use crate::conversation::rooms;
use crate::conversation::tokens::{self, by_name, token_of};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Fault, Read};
use crate::protocol::command::tokens::{TokenCommand, TokenSpec};
use crate::protocol::command::{Command, RepoCommand};
use crate::protocol::entry::Actor;
use crate::protocol::rejection::{EntityKind, Rejection};
use crate::protocol::reply::Reply;
use crate::work::consent;
use crate::work::repos::{self, Repository};
use crate::work::tasks::{Stage, Workflow};
use crate::work::token_scope::Scope;

/// The maximum number of repositories of a token.
const REPOS_MAX: usize = 32;
/// The maximum number of rooms of a token.
const ROOMS_MAX: usize = 32;

pub(crate) fn run(
    context: &mut Context<'_>,
    command: &TokenCommand,
) -> Result<Reply, CommandError> {
    match command {
        TokenCommand::Create(spec) => {
            tokens::check_spec(context, spec)?;
            check_list(context.state, spec)?;
            check_rooms(spec)?;
            tokens::create(context, spec)?;
        }
        TokenCommand::Revoke { name } => revoke(context, name)?,
        TokenCommand::Listen { addresses } => tokens::record_listener(context, addresses)?,
        TokenCommand::BindProcess { process, conversation } => {
            tokens::bind_process(context, process, conversation)?;
        }
        TokenCommand::AddHost { name, proof } => tokens::add_host(context, name, proof)?,
    }
    Ok(Reply::Done)
}

/// Returns the refusal of a command in a token's name, if its machine may not act for that token,
/// or the token does not see its subject.
pub(crate) fn refusal(
    context: &Context<'_>,
    command: &Command,
) -> Result<Option<Rejection>, Fault> {
    let state: &dyn Read = &*context.state;
    let Some(name) = acting_token(context.actor, command) else { return Ok(None) };
    let Some(token) = by_name(state, name)? else { return Ok(None) };
    let is_excluded = || match context.actor {
        Actor::Caller(id) => Scope::of_token(state, name)?.excludes(state, id, command),
        Actor::Node => Ok(false),
    };

    let why = if !token.is_hosted_on(state, context.node)? {
        "belongs to another machine's owner, and this machine was not shown its secret"
    } else if matches!(command, Command::Mail(_)) && !token.is_owned_on(state, context.node)? {
        "can send and read direct messages only through a machine of its owner"
    } else if is_excluded()? {
        "does not see this task, room or meeting; ask a person"
    } else {
        return Ok(None);
    };
    Ok(Some(Rejection::forbidden(format!("token {name}: {why}"))))
}

/// Returns the name of the token for which a command is proposed.
fn acting_token<'a>(actor: &'a Actor, command: &'a Command) -> Option<&'a str> {
    if let Actor::Caller(id) = actor {
        token_of(id)
    } else if let Command::Token(TokenCommand::BindProcess { conversation, .. }) = command {
        token_of(conversation)
    } else if let Command::Repo(RepoCommand::PushResult { token, .. }) = command {
        token.as_deref()
    } else {
        None
    }
}

/// Revokes a token, unless the machine that created it has denied the proposing one.
fn revoke(context: &mut Context<'_>, name: &str) -> Result<(), CommandError> {
    tokens::check_name(name)?;
    let missing = || Rejection::not_found(EntityKind::Token, name);
    let before = by_name(context.state, name)?.ok_or_else(missing)?;
    if consent::standing(context.state, before.node)?.denied.contains(&context.node) {
        let owner = cluster::display_name(context.state, before.node)?;
        let what = format!(
            "token {name}: was created on {owner}, which has denied this machine; revoke it on \
             {owner}"
        );
        return Err(Rejection::forbidden(what).into());
    }
    tokens::revoke(context, &before)
}

/// Checks the repositories of a new token.
fn check_list(state: &dyn Read, spec: &TokenSpec) -> Result<(), CommandError> {
    let Some(listed) = &spec.repos else { return Ok(()) };
    let all = repos::all(state)?;
    let are_added =
        listed.iter().all(|id| all.iter().any(|repo| repo.id == *id && repo.target.is_some()));
    if are_added && listed.len() <= REPOS_MAX {
        return Ok(());
    }
    Err(Rejection::invalid("repos", "must be at most 32 that `nexus repo list` shows").into())
}

/// Checks the rooms of a new token. They need not be open yet.
fn check_rooms(spec: &TokenSpec) -> Result<(), Rejection> {
    let listed = spec.rooms.as_deref().unwrap_or_default();
    if listed.len() <= ROOMS_MAX && listed.iter().all(|name| rooms::is_valid_name(name)) {
        return Ok(());
    }
    let rule = "must be at most 32 names of rooms, such as dev; for a meeting, invite the agent";
    Err(Rejection::invalid("rooms", rule))
}

/// Returns the repository of a task, if a token may fetch and push that task's code now.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn claimed_repository(
    state: &dyn Read,
    token: &str,
    work: &Workflow,
) -> Result<Result<Repository, Rejection>, Fault> {
    let Some(repo) = work.repository(state)? else {
        return Ok(Err(Rejection::conflict("task: belongs to no repository, so it has no code")));
    };
    if let Some(refusal) = refuse_repository(state, token, &repo)? {
        return Ok(Err(refusal));
    }
    if !matches!(work.stage, Stage::Ready | Stage::InProgress) {
        let stage = work.stage.words();
        let what = format!("task: {stage}; a token can fetch and push only a task in progress");
        return Ok(Err(Rejection::forbidden(what)));
    }
    if work.stage != Stage::InProgress || work.owner.as_deref().and_then(token_of) != Some(token) {
        let what = format!("token {token}: does not have this task in progress; claim it first");
        return Ok(Err(Rejection::forbidden(what)));
    }
    Ok(Ok(repo))
}

/// Checks that a token may push to a task, and returns the machine that created the token.
pub(crate) fn check_push(
    context: &Context<'_>,
    name: &str,
    work: &Workflow,
) -> Result<NodeId, CommandError> {
    tokens::check_name(name)?;
    let valid = by_name(context.state, name)?.filter(|token| token.is_valid(context.now.at));
    let token = valid.ok_or_else(|| tokens::ended(name))?;
    claimed_repository(context.state, name, work)??;
    Ok(token.node)
}

/// Returns the refusal to give a task to a caller whose token could not deliver the result.
pub(crate) fn refuse_task(
    state: &dyn Read,
    caller: &str,
    work: &Workflow,
) -> Result<Option<Rejection>, Fault> {
    if let Some(token) = token_of(caller)
        && let Some(repo) = work.repository(state)?
    {
        return refuse_repository(state, token, &repo);
    }
    Ok(None)
}

fn refuse_repository(
    state: &dyn Read,
    token: &str,
    repo: &Repository,
) -> Result<Option<Rejection>, Fault> {
    let listed = by_name(state, token)?.and_then(|token| token.spec.repos).unwrap_or_default();
    Ok((!listed.contains(&repo.id)).then(|| {
        Rejection::forbidden(format!(
            "token {token}: has no access to the repository {0}; ask a person for a token from \
             `nexus token create NAME --repo {0}`",
            repo.name
        ))
    }))
}
