//! This machine's secret keys, and the encryption of texts with them.
//!
//! A text is a `crypto_box` (as in libsodium) between the keys of two people, so one ciphertext
//! opens for both. A secret travels to another machine as a sealed box (`crypto_box_seal`).

mod file;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex};

use crypto_box::SecretKey;
use crypto_box::aead::OsRng;
use nexus_domain::command::keys::KeyCopy;
use nexus_domain::sealed::{PublicKey, Sealed, Unseal};
use nexus_domain::{Direction, Fault, KeyRange, Read, Rows};
use nexus_node_config::folder::KEYS_FOLDER;
use nexus_raft::transport::shared_key::SharedKey;
use nexus_rt::lock;
use nexus_rt::state_file::StateFile;
use sha2::{Digest as _, Sha256};

use file::{Secrets, public_key};

/// The name of the key file in its folder.
const FILE: &str = "secret-keys.json";
/// The number of cached shared keys. A full cache is emptied.
const SHARED_KEYS_MAX: usize = 4_096;

/// The secret keys of this machine and of its person.
pub struct Keyring {
    /// Locked for a whole change, so that `secrets` is never locked while the disk is written.
    file: Mutex<StateFile>,
    secrets: Mutex<Arc<Secrets>>,
    /// The shared key of each pair, which saves a curve operation for each text.
    shared: Mutex<BTreeMap<(PublicKey, PublicKey), Arc<SharedKey>>>,
}

impl std::fmt::Debug for Keyring {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.debug_struct("Keyring").finish_non_exhaustive()
    }
}

impl Keyring {
    /// Loads the key file of a data folder. A damaged one is set aside, and the keyring is empty.
    pub fn load(data: &Path) -> Self {
        // A sandbox may hide only the entries that the data folder has when a run starts. So the
        // file, which is replaced later, is in a folder that exists from the node's start.
        let folder = data.join(KEYS_FOLDER);
        if let Err(error) = nexus_rt::platform::create_private_folder(&folder) {
            tracing::warn!(%error, "{} cannot be created", folder.display());
        }
        let file = StateFile::new(folder.join(FILE));
        let secrets = Arc::new(file.load(Secrets::parse).unwrap_or_default());
        Self { file: Mutex::new(file), secrets: Mutex::new(secrets), shared: Mutex::default() }
    }

    /// Returns whether this machine has the secret of a person's key.
    pub fn has(&self, key: &PublicKey) -> bool {
        self.secrets().people.contains_key(key)
    }

    /// Encrypts a text between two keys; `None` without either secret.
    pub fn seal(&self, from: &PublicKey, to: &PublicKey, text: &str) -> Option<Sealed> {
        let bytes = self.shared_key(from, to)?.encrypt(text.as_bytes())?;
        Some(Sealed { from: *from, to: *to, bytes })
    }

    /// Decrypts a text; `None` without either secret, or if the text is damaged.
    pub fn open(&self, sealed: &Sealed) -> Option<String> {
        let key = self.shared_key(&sealed.from, &sealed.to)?;
        String::from_utf8(key.decrypt(&sealed.bytes)?).ok()
    }

    /// Replaces the hash of a text with one that only the holders of a key can compute; `None`
    /// without its secret.
    pub fn disguise(&self, key: &PublicKey, hash: u64) -> Option<u64> {
        let secret = self.secrets().people.get(key)?.to_bytes();
        let keyed =
            Sha256::digest([b"nexus hash".as_slice(), &secret, &hash.to_be_bytes()].concat());
        keyed.first_chunk().copied().map(u64::from_be_bytes)
    }

    /// Returns a state whose queries decrypt with this keyring. A node's own views already do.
    pub fn over<'a>(&'a self, state: &'a dyn Read) -> Unsealed<'a> {
        Unsealed { keyring: self, state }
    }

    /// Creates a key for a person. Its secret is on disk when this returns.
    ///
    /// # Errors
    /// If the key file cannot be written.
    pub fn create_key(&self) -> io::Result<PublicKey> {
        let secret = SecretKey::generate(&mut OsRng);
        self.change(|secrets| secrets.add(secret))
    }

    /// Returns the secrets of people for a backup. The machine's own is left out, because it would
    /// also open later keys.
    pub fn export(&self) -> Vec<u8> {
        Secrets { machine: None, people: self.secrets().people.clone() }.to_bytes()
    }

    /// Adds the secrets of [`Self::export`] to those that this machine has.
    ///
    /// # Errors
    /// If the bytes are no such export, or the key file cannot be written.
    pub fn import(&self, exported: &[u8]) -> io::Result<()> {
        let added = Secrets::parse(exported).map_err(io::Error::other)?;
        self.change(|secrets| secrets.people.extend(added.people))
    }

    /// Returns the public keys of the secrets of [`Self::export`].
    pub(crate) fn keys_in(exported: &[u8]) -> Option<Vec<PublicKey>> {
        Some(Secrets::parse(exported).ok()?.people.into_keys().collect())
    }

    /// Returns this machine's own key.
    pub(crate) fn machine_key(&self) -> Option<PublicKey> {
        self.secrets().machine.as_ref().map(public_key)
    }

    /// Replaces this machine's own key. Its secret is on disk when this returns.
    pub(crate) fn create_machine_key(&self) -> io::Result<PublicKey> {
        let secret = SecretKey::generate(&mut OsRng);
        self.change(|secrets| public_key(secrets.machine.insert(secret)))
    }

    /// Encrypts the secret of a person's key for another key.
    pub(crate) fn copy(&self, key: &PublicKey, to: &PublicKey) -> io::Result<KeyCopy> {
        let secrets = self.secrets();
        let recipient = crypto_box::PublicKey::from_bytes(to.0);
        let secret = secrets.people.get(key);
        let bytes = secret.and_then(|secret| recipient.seal(&mut OsRng, &secret.to_bytes()).ok());
        let bytes = bytes.ok_or_else(|| io::Error::other("the secret of a key is missing"))?;
        Ok(KeyCopy { key: *key, to: *to, bytes })
    }

    /// Returns whether [`Self::receive`] has a copy to open.
    pub(crate) fn can_learn_from(&self, copies: &[KeyCopy]) -> bool {
        let machine = self.machine_key();
        let is_readable = |copy: &KeyCopy| Some(copy.to) == machine || self.has(&copy.to);
        copies.iter().any(|copy| is_readable(copy) && !self.has(&copy.key))
    }

    /// Opens the copies for this machine, and those that their secrets open in turn. Returns
    /// whether any secret is new.
    pub(crate) fn receive(&self, copies: &[KeyCopy]) -> io::Result<bool> {
        let mut by_recipient = BTreeMap::<PublicKey, Vec<&KeyCopy>>::new();
        for copy in copies {
            by_recipient.entry(copy.to).or_default().push(copy);
        }

        self.change(|secrets| {
            let before = secrets.people.len();
            let mut untried: Vec<_> = secrets.people.clone().into_iter().collect();
            untried.extend(secrets.machine.clone().map(|secret| (public_key(&secret), secret)));
            while let Some((key, secret)) = untried.pop() {
                for copy in by_recipient.remove(&key).unwrap_or_default() {
                    if !secrets.people.contains_key(&copy.key)
                        && let Some(opened) = open_copy(copy, &secret)
                    {
                        untried.push((secrets.add(opened.clone()), opened));
                    }
                }
            }
            secrets.people.len() > before
        })
    }

    fn secrets(&self) -> Arc<Secrets> {
        Arc::clone(&lock(&self.secrets))
    }

    /// Changes the secrets on disk, and only then in memory. Blocks on the disk.
    fn change<T>(&self, change: impl FnOnce(&mut Secrets) -> T) -> io::Result<T> {
        let file = lock(&self.file);
        let before = self.secrets();
        let mut secrets = Secrets::clone(&before);
        let result = change(&mut secrets);
        if secrets != *before {
            file.save(&secrets.to_bytes())?;
            *lock(&self.secrets) = Arc::new(secrets);
        }
        Ok(result)
    }

    fn shared_key(&self, from: &PublicKey, to: &PublicKey) -> Option<Arc<SharedKey>> {
        let pair = (*from.min(to), *from.max(to));
        let cached = lock(&self.shared).get(&pair).cloned();
        if cached.is_some() {
            return cached;
        }

        let secrets = self.secrets();
        let (secret, other) = match secrets.people.get(from) {
            Some(secret) => (secret, to),
            None => (secrets.people.get(to)?, from),
        };
        let key = Arc::new(SharedKey::new(secret, other.0));

        let mut shared = lock(&self.shared);
        if shared.len() >= SHARED_KEYS_MAX {
            shared.clear();
        }
        shared.insert(pair, Arc::clone(&key));
        Some(key)
    }
}

/// Decrypts a copy, if it has the secret that it claims to have.
fn open_copy(copy: &KeyCopy, secret: &SecretKey) -> Option<SecretKey> {
    let opened = SecretKey::from_slice(&secret.unseal(&copy.bytes).ok()?).ok()?;
    (public_key(&opened) == copy.key).then_some(opened)
}

impl Unseal for Keyring {
    fn unseal(&self, sealed: &Sealed) -> Option<String> {
        self.open(sealed)
    }

    fn has_secret(&self, key: &PublicKey) -> bool {
        self.has(key)
    }
}

/// A state outside a running node, such as a backup's, with the keyring that decrypts it.
pub struct Unsealed<'a> {
    keyring: &'a Keyring,
    state: &'a dyn Read,
}

impl std::fmt::Debug for Unsealed<'_> {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.debug_struct("Unsealed").finish_non_exhaustive()
    }
}

impl Read for Unsealed<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Fault> {
        self.state.get(key)
    }

    fn scan(&self, range: KeyRange, direction: Direction) -> Rows<'_> {
        self.state.scan(range, direction)
    }

    fn unseal(&self, sealed: &Sealed) -> Option<String> {
        self.keyring.open(sealed)
    }

    fn has_secret(&self, key: &PublicKey) -> bool {
        self.keyring.has(key)
    }
}
