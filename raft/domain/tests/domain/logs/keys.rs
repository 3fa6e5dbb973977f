//! A log in which a person's key is published, passed on and replaced, and seals a webhook.

use nexus_domain::command::keys::{KeyCopy, KeyUpdate};
use nexus_domain::command::notifications::{Format, SecretUrl, Webhook};
use nexus_domain::command::{ClusterCommand, Command, NotificationCommand};
use nexus_domain::limits::keys::COPY_BYTES;
use nexus_domain::sealed::{PublicKey, Sealed};
use nexus_domain::{Entry, Reply};

use super::owners::{ALPHA, ANNA, BETA, Owners, Sender};
use super::{ownership, votes};

/// The number of commands that only this log has.
pub(crate) const COMMANDS: usize = 2;

/// The keys of Anna's machines alpha and gamma, and of Ben's machine beta.
pub(crate) const ALPHA_KEY: u8 = 1;
pub(crate) const BETA_KEY: u8 = 2;
pub(crate) const GAMMA_KEY: u8 = 3;
/// The first keys of Anna and Ben, and a later one of Anna.
pub(crate) const ANNA_KEY: u8 = 10;
pub(crate) const BEN_KEY: u8 = 20;
pub(crate) const NEXT_KEY: u8 = 11;

/// Returns the log.
pub(crate) fn log() -> Vec<Entry> {
    let (mut owners, gamma) = start();
    let added = owners.run(ANNA, add_webhook("https://hooks.example/a", None));
    let Reply::Numbered { id: target } = added else { panic!("{added:?}") };
    owners.run(gamma, seal_webhook(target, ANNA_KEY));

    owners.run(gamma, Command::Cluster(ClusterCommand::Remove { node: gamma.0 }));
    let copies = [(NEXT_KEY, ALPHA_KEY), (ANNA_KEY, NEXT_KEY)];
    owners.run(ALPHA, update(ALPHA_KEY, Some(NEXT_KEY), &copies));
    owners.entries
}

/// Returns a cluster in which Anna and Ben have keys, and Anna's second machine, gamma.
pub(crate) fn start() -> (Owners, Sender) {
    let mut owners = ownership::start();
    let gamma = votes::join_as_own(&mut owners);
    owners.run(ALPHA, update(ALPHA_KEY, Some(ANNA_KEY), &[(ANNA_KEY, ALPHA_KEY)]));
    owners.run(BETA, update(BETA_KEY, Some(BEN_KEY), &[(BEN_KEY, BETA_KEY)]));
    owners.run(gamma, update(GAMMA_KEY, None, &[]));
    owners.run(ALPHA, update(ALPHA_KEY, None, &[(ANNA_KEY, GAMMA_KEY)]));
    (owners, gamma)
}

pub(crate) fn key(number: u8) -> PublicKey {
    PublicKey([number; 32])
}

pub(crate) fn update(machine: u8, new_key: Option<u8>, copies: &[(u8, u8)]) -> Command {
    Command::Cluster(ClusterCommand::UpdateKeys(key_update(machine, new_key, copies)))
}

/// Returns an update. Each copy is a key, and the key for which it is encrypted.
pub(crate) fn key_update(machine: u8, new_key: Option<u8>, copies: &[(u8, u8)]) -> KeyUpdate {
    let copy =
        |&(of, to): &(u8, u8)| KeyCopy { key: key(of), to: key(to), bytes: vec![7; COPY_BYTES] };
    let copies = copies.iter().map(copy).collect();
    KeyUpdate { machine: key(machine), new_key: new_key.map(key), copies }
}

/// Returns a text that is encrypted with one key alone.
pub(crate) fn sealed(number: u8) -> Sealed {
    Sealed { from: key(number), to: key(number), bytes: vec![7; 60] }
}

pub(crate) fn add_webhook(url: &str, sealed_url: Option<Sealed>) -> Command {
    let url = SecretUrl(url.into());
    let link = "http://127.0.0.1".into();
    let webhook = Webhook { url, format: Format::Json, link, omits_text: false, sealed_url };
    Command::Notification(NotificationCommand::Add(webhook))
}

pub(crate) fn seal_webhook(target: u64, key: u8) -> Command {
    Command::Notification(NotificationCommand::Seal { target, url: sealed(key) })
}
