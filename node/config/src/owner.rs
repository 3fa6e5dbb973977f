//! The person that commands act as by default.
//!
//! The log records who owns a machine. The node copies that to the data folder, so that a command
//! knows it without a call. Other accounts on the machine act under their own login names.

use std::io;
use std::path::Path;
use std::sync::Mutex;

use nexus_contract::limits;
use nexus_rt::JsonFile;
use serde::{Deserialize, Serialize};

use crate::{account, host_name, is_name_char};

/// The file in the data folder.
pub(crate) const FILE: &str = "owner.json";
/// Generic account names, which do not identify a person.
const COMMON_ACCOUNTS: [&str; 8] =
    ["root", "admin", "administrator", "user", "ubuntu", "debian", "ec2-user", "pi"];

/// The owner, and the login name of the node's account.
#[derive(PartialEq, Eq, Serialize, Deserialize)]
struct Owner {
    login: String,
    name: String,
}

/// Returns the name that this account suggests: its own, with the host name if it is generic.
pub fn login_name() -> String {
    let plain = |character| if is_name_char(character) { character } else { '-' };
    let account: String = account().to_lowercase().chars().map(plain).collect();
    let name = if COMMON_ACCOUNTS.contains(&account.as_str()) {
        format!("{account}@{}", host_name().to_lowercase())
    } else {
        account
    };
    let max = usize::try_from(limits::NAME_CHARS_MAX).unwrap_or(usize::MAX);
    name.chars().take(max).collect()
}

/// Returns the name of the person that this account is on the machine of a data folder.
pub fn person(data: &Path) -> String {
    let login = login_name();
    read(data).filter(|owner| owner.login == login).map_or(login, |owner| owner.name)
}

/// Makes this account act as the person `name`.
///
/// # Errors
/// If the file cannot be written.
pub fn save(data: &Path, name: &str) -> io::Result<()> {
    static WRITING: Mutex<()> = Mutex::new(());
    let _one_at_a_time = nexus_rt::lock(&WRITING);
    let owner = Owner { login: login_name(), name: name.to_owned() };
    if read(data).as_ref() == Some(&owner) {
        return Ok(());
    }
    JsonFile::new(data.join(FILE)).save(&owner)
}

/// Reads the file without moving a damaged one aside, because the node writes it again.
fn read(data: &Path) -> Option<Owner> {
    serde_json::from_slice(&std::fs::read(data.join(FILE)).ok()?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_account_of_the_node_acts_as_the_owner() {
        let data = tempfile::tempdir().unwrap();
        assert_eq!(person(data.path()), login_name());
        save(data.path(), "ann-2").unwrap();
        assert_eq!(person(data.path()), "ann-2");
        for other in [r#"{"login": "another account", "name": "ann"}"#, "{"] {
            std::fs::write(data.path().join(FILE), other).unwrap();
            assert_eq!(person(data.path()), login_name());
        }
    }
}
