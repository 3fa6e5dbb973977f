//! Properties of encryption and of the key file.

use std::os::unix::fs::PermissionsExt as _;

use nexus_domain::limits::keys::COPY_BYTES;
use proptest::prelude::*;
use proptest::sample::Index;
use proptest::test_runner::RngSeed;
use tempfile::TempDir;

use super::*;

fn config() -> ProptestConfig {
    ProptestConfig {
        failure_persistence: None,
        rng_seed: RngSeed::Fixed(96),
        ..ProptestConfig::with_cases(32)
    }
}

/// Returns a keyring in a new folder, with a key that has this secret.
fn person(secret: [u8; 32]) -> (Keyring, PublicKey, TempDir) {
    let folder = tempfile::tempdir().unwrap();
    let keyring = Keyring::load(folder.path());
    let key = keyring.change(|secrets| secrets.add(SecretKey::from_bytes(secret))).unwrap();
    (keyring, key, folder)
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn text_opens_for_both_people_and_nobody_else(secrets: [[u8; 32]; 3], text: String) {
        let [(ann, from, _a), (ben, to, _b), (eve, _, _e)] = secrets.map(person);
        let sealed = ann.seal(&from, &to, &text).unwrap();
        prop_assert_eq!(sealed.text_bytes(), text.len());
        prop_assert_eq!(ann.open(&sealed), Some(text.clone()));
        prop_assert_eq!(ben.open(&sealed), Some(text.clone()));
        prop_assert_eq!(eve.open(&sealed), None);
        prop_assert_eq!(eve.seal(&from, &to, &text), None);
        prop_assert_ne!(ann.seal(&from, &to, &text), Some(sealed));
    }

    #[test]
    fn changed_or_cut_text_does_not_open(secret: [u8; 32], text: String, at: Index) {
        let (keyring, key, _folder) = person(secret);
        let sealed = keyring.seal(&key, &key, &text).unwrap();
        let at = at.index(sealed.bytes.len());
        let mut changed = sealed.clone();
        changed.bytes[at] ^= 1;
        prop_assert_eq!(keyring.open(&changed), None);
        let mut cut = sealed;
        cut.bytes.truncate(at);
        prop_assert_eq!(keyring.open(&cut), None);
    }

    #[test]
    fn key_file_keeps_its_secrets_and_a_cut_one_is_set_aside(secret: [u8; 32], at: Index) {
        let (keyring, key, folder) = person(secret);
        let machine = keyring.create_machine_key().unwrap();
        let sealed = keyring.seal(&key, &key, "hello").unwrap();
        let again = Keyring::load(folder.path());
        prop_assert_eq!(again.open(&sealed), Some("hello".to_owned()));
        prop_assert_eq!(again.machine_key(), Some(machine));

        let keys = folder.path().join(KEYS_FOLDER);
        let file = keys.join(FILE);
        prop_assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600);
        let mut bytes = std::fs::read(&file).unwrap();
        bytes.truncate(at.index(bytes.len()));
        std::fs::write(&file, &bytes).unwrap();
        prop_assert!(!Keyring::load(folder.path()).has(&key));
        let kept = nexus_rt::state_file::damaged_in(&keys);
        prop_assert_eq!(std::fs::read(&kept[0]).unwrap(), bytes);
    }
}

#[test]
fn one_copy_passes_on_a_chain_of_keys_to_its_machine_only() {
    let (desk, old, _desk) = person([1; 32]);
    let (lap, _, _lap) = person([2; 32]);
    let (other, _, _other) = person([3; 32]);
    let new = desk.create_key().unwrap();
    let machine = lap.create_machine_key().unwrap();
    other.create_machine_key().unwrap();

    let copies = [desk.copy(&old, &new).unwrap(), desk.copy(&new, &machine).unwrap()];
    assert!(copies.iter().all(|copy| copy.bytes.len() == COPY_BYTES));
    assert!(lap.receive(&copies).unwrap() && lap.has(&old) && lap.has(&new));
    assert!(!lap.can_learn_from(&copies));
    assert!(!other.receive(&copies).unwrap() && !other.has(&new));
}

#[test]
fn copy_with_another_keys_secret_is_ignored() {
    let (desk, key, _desk) = person([1; 32]);
    let (lap, _, _lap) = person([2; 32]);
    let claimed = PublicKey([9; 32]);
    let copy = desk.copy(&key, &lap.create_machine_key().unwrap()).unwrap();
    assert!(!lap.receive(&[KeyCopy { key: claimed, ..copy }]).unwrap());
    assert!(!lap.has(&claimed) && !lap.has(&key));
}

#[test]
fn export_has_the_keys_of_people_but_not_the_machines() {
    let (desk, key, _desk) = person([1; 32]);
    let (lap, own, _lap) = person([2; 32]);
    desk.create_machine_key().unwrap();
    assert_eq!(Secrets::parse(&desk.export()).unwrap().machine, None);
    lap.import(&desk.export()).unwrap();
    assert!(lap.has(&key) && lap.has(&own));
    assert!(lap.import(b"{}").is_err());
}
