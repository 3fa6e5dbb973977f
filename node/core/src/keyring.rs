//! This machine's secret keys, and the encryption of texts with them.
//!
//! A text is a NaCl `crypto_box` between the keys of two people, so one ciphertext opens for both.
//! A secret travels to another machine as a sealed box (`crypto_box_seal`).

mod file;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex};

use crypto_box::aead::{Aead as _, OsRng};
use crypto_box::{Nonce, SalsaBox, SecretKey};
use nexus_domain::sealed::{PublicKey, Sealed, Unseal};
use nexus_domain::{Direction, Fault, KeyRange, Read, Rows};
use nexus_rt::lock;
use nexus_rt::state_file::StateFile;

use file::Secrets;

/// The name of the key file in the data folder, and of its attachment to a backup.
pub const FILE: &str = "message-keys.json";
/// The length of the nonce at the start of a sealed text.
const NONCE_BYTES: usize = 24;
/// The number of cached shared keys. A full cache is emptied.
const SHARED_KEYS_MAX: usize = 4_096;

/// The secret keys of this machine and of its person.
pub struct Keyring {
    /// Locked for a whole change, so that `secrets` is never locked while the disk is written.
    file: Mutex<StateFile>,
    secrets: Mutex<Arc<Secrets>>,
    /// The shared key of each pair, which saves a curve operation for each text.
    shared: Mutex<BTreeMap<(PublicKey, PublicKey), Arc<SalsaBox>>>,
}

impl std::fmt::Debug for Keyring {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.debug_struct("Keyring").finish_non_exhaustive()
    }
}

impl Keyring {
    /// Loads the key file of a folder. A damaged file is set aside, and the keyring is then empty.
    pub fn load(folder: &Path) -> Self {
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
        let nonce: [u8; NONCE_BYTES] = nexus_rt::unique_bytes();
        let boxed =
            self.shared_key(from, to)?.encrypt(&Nonce::from(nonce), text.as_bytes()).ok()?;
        Some(Sealed { from: *from, to: *to, bytes: [nonce.as_slice(), boxed.as_slice()].concat() })
    }

    /// Decrypts a text; `None` without either secret, or if the text is damaged.
    pub fn open(&self, sealed: &Sealed) -> Option<String> {
        let (nonce, boxed) = sealed.bytes.split_first_chunk::<NONCE_BYTES>()?;
        let key = self.shared_key(&sealed.from, &sealed.to)?;
        String::from_utf8(key.decrypt(&Nonce::from(*nonce), boxed).ok()?).ok()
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

    fn shared_key(&self, from: &PublicKey, to: &PublicKey) -> Option<Arc<SalsaBox>> {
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
        let key = Arc::new(SalsaBox::new(&crypto_box::PublicKey::from_bytes(other.0), secret));

        let mut shared = lock(&self.shared);
        if shared.len() >= SHARED_KEYS_MAX {
            shared.clear();
        }
        shared.insert(pair, Arc::clone(&key));
        Some(key)
    }
}

impl Unseal for Keyring {
    fn unseal(&self, sealed: &Sealed) -> Option<String> {
        self.open(sealed)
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
}
