//! Expiries of grants in `lent.json`, for clusters below state version 7.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use nexus_contract::ApiError;
use nexus_contract::rights::{Access, Terms};
use nexus_domain::command::agents::Grantee;
use nexus_rt::state_file::StateFile;
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;

use super::permissions::EVERYBODY;
use crate::persisted::Persisted;

/// The expiries that are not in the log, by grantee: a node id, a person, or all.
#[derive(Debug)]
pub(crate) struct LocalExpiries {
    pub(crate) entries: Persisted<BTreeMap<String, Expiry>>,
    /// Set from finding a damaged file until the grants it may have limited are revoked.
    pub(crate) is_lost: AtomicBool,
    /// Keeps `is_lost` across a restart.
    pub(crate) lost_marker: StateFile,
    /// Notified when an expiry is stored or removed.
    pub(crate) changed: Notify,
    /// Held while grants change, so that an expiry undoes nothing that came later.
    pub(crate) change_lock: tokio::sync::Mutex<()>,
}

impl LocalExpiries {
    /// Loads the expiries from a data folder.
    pub(crate) fn open(folder: &Path) -> Self {
        let lost_marker = StateFile::new(folder.join("lent.lost"));
        let mut is_lost = lost_marker.path().exists();
        let entries = Persisted::open_or_else(folder.join("lent.json"), || {
            is_lost = true;
            if let Err(error) = lost_marker.save(b"") {
                tracing::error!("cannot write {}: {error}", lost_marker.path().display());
            }
        });
        let is_lost = is_lost.into();
        let change_lock = tokio::sync::Mutex::default();
        Self { entries, is_lost, lost_marker, changed: Notify::new(), change_lock }
    }

    /// Returns the current expiries.
    pub(crate) fn snapshot(&self) -> ExpirySnapshot {
        ExpirySnapshot((!self.is_lost.load(Ordering::SeqCst)).then(|| self.entries.read().clone()))
    }

    /// Stores or removes an expiry; nothing changes if the file cannot be written.
    pub(crate) fn set(&self, who: &Grantee, expiry: Option<Expiry>) -> Result<(), ApiError> {
        if expiry.is_none() && self.get(who).is_none() {
            return Ok(());
        }
        self.entries.try_update(|entries| {
            entries.remove(&grantee_key(who));
            entries.extend(expiry.map(|expiry| (grantee_key(who), expiry)));
            Ok(())
        })?;
        self.changed.notify_one();
        Ok(())
    }

    pub(crate) fn get(&self, who: &Grantee) -> Option<Expiry> {
        self.entries.read().get(&grantee_key(who)).cloned()
    }
}

/// The expiries at one moment; `None` if they are lost.
pub(crate) struct ExpirySnapshot(Option<BTreeMap<String, Expiry>>);

impl ExpirySnapshot {
    /// Returns the current terms and the expiry of a grant that is permanent in the log.
    pub(crate) fn apply(&self, who: &Grantee, logged: Terms, now: u64) -> (Terms, Option<u64>) {
        match self.0.as_ref().map(|entries| entries.get(&grantee_key(who))) {
            None => (Terms::default(), None),
            Some(None) => (logged, None),
            Some(Some(expiry)) if expiry.until <= now => (expiry.previous_terms(), None),
            Some(Some(expiry)) => (logged, Some(expiry.until)),
        }
    }
}

/// The expiry of a temporary grant.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Expiry {
    /// The expiry time, in milliseconds since 1970.
    pub(crate) until: u64,
    /// The previous permissions, which apply again after the expiry.
    #[serde(rename = "before")]
    pub(crate) previous: Option<PreviousTerms>,
    /// The person who made the grant.
    pub(crate) by: String,
}

impl Expiry {
    pub(crate) fn previous_terms(&self) -> Terms {
        match self.previous.clone() {
            Some(PreviousTerms::Level(access)) => access.into(),
            Some(PreviousTerms::Terms(terms)) => terms,
            None => Terms::default(),
        }
    }
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(untagged)]
pub(crate) enum PreviousTerms {
    /// The format of nexus 0.3 and 0.4.
    Level(Access),
    Terms(Terms),
}

/// Returns a grantee's key in the file.
pub(crate) fn grantee_key(who: &Grantee) -> String {
    match who {
        Grantee::Everybody => EVERYBODY.to_owned(),
        Grantee::Member(node) => node.to_string(),
        Grantee::Person(person) => person.clone(),
        Grantee::PersonAt(person, node) => format!("{person}/{node}"),
    }
}

/// Returns the expiries to store during and after a write of new terms to the log.
///
/// The first is safe whether or not the write commits: it extends no temporary grant and restores
/// no revoked permission.
pub(crate) fn expiries_for_write(
    earlier: Option<&Expiry>,
    in_log: Option<Terms>,
    terms: &Terms,
    until: Option<u64>,
    by: &str,
) -> (Option<Expiry>, Option<Expiry>) {
    let expiry = |until, previous: Option<Terms>| Expiry {
        until,
        previous: previous.map(PreviousTerms::Terms),
        by: by.to_owned(),
    };
    let Some(until) = until else {
        return (earlier.map(|earlier| expiry(earlier.until, Some(terms.clone()))), None);
    };
    let previous = earlier.map(Expiry::previous_terms).or(in_log);
    let sooner = earlier.map_or(until, |earlier| earlier.until.min(until));
    (Some(expiry(sooner, previous.clone())), Some(expiry(until, previous)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use nexus_domain::NodeId;

    #[test]
    fn expiry_survives_a_restart_and_takes_effect() {
        let folder = tempfile::tempdir().unwrap();
        let previous = Terms { folders: vec!["/srv".into()], ..Access::Send.into() };
        let expiry = |until| {
            let previous = Some(PreviousTerms::Terms(previous.clone()));
            Some(Expiry { until, previous, by: "person:anna".to_owned() })
        };
        let grantees =
            [Grantee::Member(NodeId(1)), Grantee::Person("person:ben".into()), Grantee::Everybody];
        let expiries = LocalExpiries::open(folder.path());
        for (who, until) in grantees.iter().zip([50, 55, 70]) {
            expiries.set(who, expiry(until)).unwrap();
        }
        let expiries = LocalExpiries::open(folder.path());
        let steer = Terms::from(Access::Steer);
        let at = |expiries: &LocalExpiries, now| {
            expiries.snapshot().apply(&grantees[0], steer.clone(), now)
        };
        assert_eq!(at(&expiries, 49), (steer.clone(), Some(50)));
        assert_eq!(at(&expiries, 50), (previous.clone(), None));
        expiries.set(&grantees[0], None).unwrap();
        assert_eq!(at(&LocalExpiries::open(folder.path()), 50), (steer.clone(), None));
        std::fs::write(folder.path().join("lent.json"), "{").unwrap();
        for _start in 0..2 {
            assert_eq!(at(&LocalExpiries::open(folder.path()), 0), (Terms::default(), None));
        }
    }

    #[test]
    fn uncertain_write_neither_extends_nor_restores_a_grant() {
        let read = Terms::from(Access::Read);
        let steer = Terms::from(Access::Steer);
        let shown = |(during, afterwards): (Option<Expiry>, Option<Expiry>)| {
            [during, afterwards]
                .map(|expiry| expiry.map(|expiry| (expiry.until, expiry.previous_terms())))
        };
        let (_, hour) = expiries_for_write(None, Some(read.clone()), &steer, Some(60), "anna");
        let next = |terms, until| {
            shown(expiries_for_write(hour.as_ref(), Some(steer.clone()), terms, until, "anna"))
        };
        assert_eq!(next(&read, Some(900)), [Some((60, read.clone())), Some((900, read.clone()))]);
        let nothing = Terms::default();
        assert_eq!(next(&nothing, None), [Some((60, Terms::default())), None]);
        assert_eq!(shown(expiries_for_write(None, None, &steer, None, "anna")), [None, None]);
    }

    #[test]
    fn expiries_from_older_versions_are_read() {
        let folder = tempfile::tempdir().unwrap();
        let written = r#"{"7":{"until":5,"before":"read","by":"person:anna"},
            "9":{"until":5,"before":null,"by":"person:anna"}}"#;
        std::fs::write(folder.path().join("lent.json"), written).unwrap();
        let expiries = LocalExpiries::open(folder.path());
        let after =
            |node| expiries.snapshot().apply(&Grantee::Member(node), Access::Steer.into(), 5).0;
        assert_eq!([after(NodeId(7)), after(NodeId(9))], [Access::Read.into(), Terms::default()]);
    }
}
