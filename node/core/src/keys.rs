//! The job that publishes this machine's key and its owner's, passes the owner's keys on to their
//! other machines, and replaces them. `raft/domain/src/cluster/keys.rs` has the rules.
//!
//! Each step compares the state with the keyring, so it writes nothing while the two agree.

mod plan;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use nexus_contract::{ApiError, CallerId as _, ErrorCode};
use nexus_domain::cluster::{self, keys};
use nexus_domain::command::{ClusterCommand, NotificationCommand};
use nexus_domain::sealed::{PublicKey, Sealed};
use nexus_domain::{Actor, Command, notifications};
use nexus_raft::{Backup, BackupError, Fresh, Request};
use nexus_rt::{Backoff, CancellationToken, boxed};

use crate::keyring::Keyring;
use crate::{Context, errors, owner};
use plan::Plan;

/// The shortest and the longest delay before a failed step is repeated.
const RETRY_DELAYS: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(10));
/// The time for which a step waits for a majority.
const READY_TIMEOUT: Duration = Duration::from_secs(5);
/// The time for which a start or a join waits for the owner's key.
const KEY_TIMEOUT: Duration = Duration::from_secs(5);

/// Keeps the keys current, for as long as the node runs.
#[boxed]
pub async fn follow(context: Context, token: CancellationToken) {
    token.run_until_cancelled(step_until(&context, || false)).await;
}

/// Gets the owner's key before the first call is served, if the node is new or needs no other.
/// After a timeout, the node serves without it.
#[boxed]
pub async fn prepare(context: &Context) {
    let members = context.cluster.read_local(|view| cluster::members(view));
    let is_alone = members.is_ok_and(|members| members.len() == 1);
    if is_ready(context) || !(is_alone || context.cluster.boot() == 1) {
        return;
    }
    let work = async {
        context.cluster.ready(READY_TIMEOUT).await;
        if owner::claim(context).await.is_ok() {
            step_until(context, || is_ready(context)).await;
        }
    };
    tokio::time::timeout(KEY_TIMEOUT, work).await.ok();
}

/// Waits briefly until this machine has its owner's key, which [`follow`] gets.
#[boxed]
pub async fn wait(context: &Context) {
    let mut members = context.cluster.members_changed();
    let work = async { while !is_ready(context) && members.changed().await.is_ok() {} };
    tokio::time::timeout(KEY_TIMEOUT, work).await.ok();
}

/// Returns the current key of this machine's owner, whether or not this machine has its secret.
fn current(context: &Context) -> Option<PublicKey> {
    let person = owner::recorded(context, context.cluster.node())?;
    context.cluster.read_local(|view| keys::current_key(view, &person)).ok()?
}

fn has_current(context: &Context) -> bool {
    current(context).is_some_and(|key| context.keyring().has(&key))
}

/// Returns whether this machine has its owner's key, the log knows that, and the key can stay.
fn is_ready(context: &Context) -> bool {
    let own = context.cluster.node();
    let Some(person) = owner::recorded(context, own) else { return false };
    let read = context.cluster.read_local(|view| keys::distribution(view, &person));
    let Ok(now) = read else { return false };
    let has_copy = now.machines.iter().any(|it| it.node == own && it.has_copy);
    has_copy && !now.must_replace && now.current.is_some_and(|key| context.keyring().has(&key))
}

/// Returns a warning if other machines have the owner's key, and this one lacks it.
pub fn warning(context: &Context) -> Option<String> {
    if has_current(context) {
        return None;
    }
    let own = context.cluster.node();
    let person = owner::recorded(context, own)?;
    let holders = context.cluster.read_local(|view| {
        let mut names = Vec::new();
        for machine in keys::distribution(view, &person)?.machines {
            if machine.has_copy && machine.node != own {
                names.extend(cluster::member(view, machine.node)?.map(|member| member.name));
            }
        }
        Ok(names)
    });
    let holders = holders.ok()?;
    let machine = holders.first()?;
    let name = person.caller_kind().person()?;
    Some(format!(
        "this machine lacks the key for the direct messages and webhooks of {name}. Start \
         {machine}, which passes it on. If that machine is lost, remove it, and run `nexus \
         restore FILE --keys-only` with one of your backups"
    ))
}

/// Encrypts a text that only the machines of this machine's owner can read.
///
/// # Errors
/// If this machine lacks its owner's key.
pub fn seal_for_owner(context: &Context, text: &str) -> Result<Sealed, ApiError> {
    let sealed = current(context).and_then(|key| context.keyring().seal(&key, &key, text));
    sealed.ok_or_else(|| {
        let missing = || "this machine has no key yet: try again once writes work".to_owned();
        ApiError::new(ErrorCode::Conflict, warning(context).unwrap_or_else(missing))
    })
}

/// Makes a backup of the state, with the secrets that open this machine's part of it.
///
/// # Errors
/// If the state cannot be read, or the snapshot cannot be written.
#[boxed]
pub async fn backup(context: &Context) -> Result<Fresh<Backup>, BackupError> {
    let mut backup = context.cluster.backup().await?;
    // The snapshot may have a key that the job has not opened yet.
    if let Err(error) = receive(context).await {
        tracing::warn!(%error, "the backup may lack the newest key for direct messages");
    }
    backup.value.set_keys(context.keyring().export());
    Ok(backup)
}

/// Adds the secrets of a backup to the keyring. The job then passes them on.
///
/// # Errors
/// If none of them is a key of this cluster, or the key file cannot be written.
#[boxed]
pub async fn import(context: &Context, exported: String) -> Result<(), ApiError> {
    let offered = Keyring::keys_in(exported.as_bytes()).unwrap_or_default();
    let known = context.read(|view| {
        for key in &offered {
            if keys::person_of_key(view, key)?.is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    });
    if !known.await?.value {
        let text = "the backup has no key of this cluster: use one from a machine of yours";
        return Err(ApiError::invalid(text));
    }

    on_disk(context, move |keyring| keyring.import(exported.as_bytes())).await?;
    context.cluster.wake_listeners();
    Ok(())
}

/// Takes a step after each change of members or keys, until `is_done`.
async fn step_until(context: &Context, is_done: impl Fn() -> bool) {
    let mut members = context.cluster.members_changed();
    let mut pause = Backoff::new(RETRY_DELAYS.0, RETRY_DELAYS.1);
    loop {
        members.mark_unchanged();
        if let Err(error) = Box::pin(step(context)).await {
            tracing::debug!(%error, "the keys of this machine are not current yet");
            tokio::time::sleep(pause.next()).await;
            continue;
        }
        pause.reset();
        if is_done() || members.changed().await.is_err() {
            return;
        }
    }
}

async fn step(context: &Context) -> Result<(), ApiError> {
    receive(context).await?;
    if load_plan(context)?.is_some() {
        // An outdated state might name a machine that is no longer the owner's.
        if !context.cluster.ready(READY_TIMEOUT).await {
            return Err(ApiError::new(ErrorCode::Busy, "no majority answers"));
        }
        receive(context).await?;
        if let Some(plan) = load_plan(context)? {
            let update = on_disk(context, move |keyring| plan.into_update(keyring)).await?;
            propose(context, Command::Cluster(ClusterCommand::UpdateKeys(update))).await?;
        }
    }
    seal_webhooks(context).await
}

fn load_plan(context: &Context) -> Result<Option<Plan>, ApiError> {
    let own = context.cluster.node();
    let plan = context.cluster.read_local(|view| Plan::load(view, own, context.keyring()));
    plan.map_err(errors::read_failed)
}

/// Opens the copies that are for this machine, and saves their secrets.
async fn receive(context: &Context) -> Result<(), ApiError> {
    let copies = context.cluster.read_local(|view| keys::copies(view));
    let copies = copies.map_err(errors::read_failed)?;
    if context.keyring().can_learn_from(&copies)
        && on_disk(context, move |keyring| keyring.receive(&copies)).await?
    {
        // Readers can now open more texts.
        context.cluster.wake_listeners();
    }
    Ok(())
}

/// Encrypts the owner's webhook URLs that an older release stored as plain text.
async fn seal_webhooks(context: &Context) -> Result<(), ApiError> {
    if !has_current(context) {
        return Ok(());
    }
    let own = context.cluster.node();
    let plain = context.cluster.read_local(|view| notifications::awaiting_seal(view, own));
    for target in plain.map_err(errors::read_failed)? {
        let url = seal_for_owner(context, &target.webhook.url.0)?;
        let seal = NotificationCommand::Seal { target: target.id, url };
        propose(context, Command::Notification(seal)).await?;
    }
    Ok(())
}

async fn propose(context: &Context, command: Command) -> Result<(), ApiError> {
    let request = Request { actor: Actor::Node, id: None, command };
    let written = context.cluster.propose(request).await;
    written.map(drop).map_err(|error| errors::write_failed("keys", error))
}

/// Runs work that may write the key file.
async fn on_disk<T: Send + 'static>(
    context: &Context,
    work: impl FnOnce(&Keyring) -> io::Result<T> + Send + 'static,
) -> Result<T, ApiError> {
    let keyring = Arc::clone(context.keyring());
    let done = context.jobs.blocking("write keys", move || work(&keyring)).await;
    done.map_err(ApiError::internal)?.map_err(|error| {
        tracing::warn!(%error, "the key file cannot be written");
        ApiError::internal(error)
    })
}
