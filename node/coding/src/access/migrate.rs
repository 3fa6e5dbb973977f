//! The file `lent.json`, in which nexus 0.5 kept the expiries of grants that are permanent in the
//! log. It limits those grants until its expiries are imported into the log, and is then deleted.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::Mutex;

use nexus_contract::rights::{Access, Terms};
use nexus_domain::command::agents::Grantee;
use nexus_rt::state_file::StateFile;
use nexus_rt::{JsonFile, lock};
use serde::{Deserialize, Serialize};

use super::permissions::EVERYBODY;

/// The file, and what remains to be imported from it.
#[derive(Debug)]
pub(crate) struct LentFile {
    file: JsonFile<BTreeMap<String, Expiry>>,
    /// Exists from finding a damaged file until the grants that it may have limited are revoked.
    lost_marker: StateFile,
    pending: Mutex<Option<Expiries>>,
}

impl LentFile {
    /// Loads the file from a data folder.
    pub(crate) fn open(folder: &Path) -> Self {
        let lost_marker = StateFile::new(folder.join("lent.lost"));
        let mut is_lost = lost_marker.path().exists();
        let file = JsonFile::new(folder.join("lent.json"));
        let entries = file.load_or_else(|| {
            is_lost = true;
            if let Err(error) = lost_marker.save(b"") {
                tracing::error!("cannot write {}: {error}", lost_marker.path().display());
            }
        });
        let pending = if is_lost { Some(Expiries::Lost) } else { entries.map(Expiries::Known) };
        Self { file, lost_marker, pending: Mutex::new(pending) }
    }

    /// Returns the expiries, unless there is nothing to import.
    pub(crate) fn pending(&self) -> Option<Expiries> {
        lock(&self.pending).clone()
    }

    /// Deletes the file, once the log has its expiries.
    pub(crate) fn finish(&self) -> io::Result<()> {
        self.file.remove()?;
        self.lost_marker.remove()?;
        *lock(&self.pending) = None;
        Ok(())
    }
}

/// The content of the file.
#[derive(Debug, Clone)]
pub(crate) enum Expiries {
    /// The expiries by grantee: a node id, a person, or all.
    Known(BTreeMap<String, Expiry>),
    /// The file was damaged, so any grant may have expired.
    Lost,
}

impl Expiries {
    /// Returns the expiry of a grant that is permanent in the log.
    pub(crate) fn of(&self, who: &Grantee) -> Option<Expiry> {
        let key = match who {
            Grantee::Everybody => EVERYBODY.to_owned(),
            Grantee::Member(node) => node.to_string(),
            Grantee::Person(person) => person.clone(),
            Grantee::PersonAt(person, node) => format!("{person}/{node}"),
        };
        match self {
            Self::Known(all) => all.get(&key).cloned(),
            Self::Lost => Some(Expiry { until: 0, before: None, by: None }),
        }
    }
}

/// The expiry of a temporary grant.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Expiry {
    /// The expiry time, in milliseconds since 1970.
    pub(crate) until: u64,
    before: Option<PreviousTerms>,
    /// The person who made the grant, if that is known.
    pub(crate) by: Option<String>,
}

impl Expiry {
    /// Returns the permissions that apply after the expiry.
    pub(crate) fn afterwards(&self) -> Terms {
        match self.before.clone() {
            Some(PreviousTerms::Level(access)) => access.into(),
            Some(PreviousTerms::Terms(terms)) => terms,
            None => Terms::default(),
        }
    }

    /// Returns the terms that are in force at `now`, and their deadline.
    pub(crate) fn apply(&self, logged: Terms, now: u64) -> (Terms, Option<u64>) {
        if self.until <= now { (self.afterwards(), None) } else { (logged, Some(self.until)) }
    }
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(untagged)]
enum PreviousTerms {
    Level(Access),
    Terms(Terms),
}

#[cfg(test)]
mod tests {
    use nexus_domain::NodeId;

    use super::*;

    #[test]
    fn file_limits_grants_until_it_is_imported() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("lent.json");
        let steer = Terms::from(Access::Steer);
        let at = |node, now| {
            let expiry =
                LentFile::open(folder.path()).pending()?.of(&Grantee::Member(NodeId(node)));
            Some(expiry?.apply(steer.clone(), now))
        };
        let written = r#"{"7":{"until":5,"before":"read","by":"person:anna"},
            "8":{"until":5,"before":{"rights":["send"]},"by":"person:anna"},
            "9":{"until":5,"before":null,"by":"person:anna"}}"#;
        std::fs::write(&path, written).unwrap();
        assert_eq!(at(7, 4), Some((steer.clone(), Some(5))));
        assert_eq!(at(7, 5), Some((Access::Read.into(), None)));
        assert_eq!(at(8, 5), Some((Access::Send.into(), None)));
        assert_eq!(at(9, 5), Some((Terms::default(), None)));
        assert_eq!(at(1, 5), None);

        // The first start sets the damaged file aside.
        std::fs::write(&path, "{").unwrap();
        for _start in 0..2 {
            assert_eq!(at(1, 0), Some((Terms::default(), None)));
        }
        LentFile::open(folder.path()).finish().unwrap();
        assert_eq!(at(1, 0), None);
    }
}
