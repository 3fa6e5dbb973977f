//! The contents of the key file: JSON, with keys in hexadecimal.

use std::collections::BTreeMap;

use crypto_box::SecretKey;
use data_encoding::HEXLOWER;
use nexus_domain::sealed::PublicKey;
use serde::Deserialize;

/// The error for a file that cannot be parsed. The parser's own might quote a secret.
const NOT_A_KEY_FILE: &str = "not a key file of nexus";

/// The secrets of a machine.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Secrets {
    /// The key for which other machines encrypt the copies of a person's key.
    pub(super) machine: Option<SecretKey>,
    /// The keys of people, earlier ones included.
    pub(super) people: BTreeMap<PublicKey, SecretKey>,
}

#[derive(Deserialize)]
struct Stored {
    machine: Option<String>,
    people: Vec<String>,
}

impl Secrets {
    /// Adds the secret of a person's key, and returns the public key.
    pub(super) fn add(&mut self, secret: SecretKey) -> PublicKey {
        let key = public_key(&secret);
        self.people.insert(key, secret);
        key
    }

    pub(super) fn parse(bytes: &[u8]) -> Result<Self, &'static str> {
        let stored: Stored = serde_json::from_slice(bytes).ok().ok_or(NOT_A_KEY_FILE)?;
        let machine = stored.machine.as_deref().map(decode).transpose()?;
        let mut secrets = Self { machine, people: BTreeMap::new() };
        for text in &stored.people {
            secrets.add(decode(text)?);
        }
        Ok(secrets)
    }

    pub(super) fn to_bytes(&self) -> Vec<u8> {
        let encode = |secret: &SecretKey| HEXLOWER.encode(&secret.to_bytes());
        let machine = self.machine.as_ref().map(encode);
        let people: Vec<String> = self.people.values().map(encode).collect();
        serde_json::json!({ "machine": machine, "people": people }).to_string().into_bytes()
    }
}

pub(super) fn public_key(secret: &SecretKey) -> PublicKey {
    PublicKey(secret.public_key().to_bytes())
}

fn decode(text: &str) -> Result<SecretKey, &'static str> {
    let bytes = HEXLOWER.decode(text.as_bytes()).ok();
    bytes.and_then(|bytes| SecretKey::from_slice(&bytes).ok()).ok_or(NOT_A_KEY_FILE)
}
