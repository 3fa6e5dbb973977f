//! Changes of grants, and the expiries that are kept in `lent.json` instead of the log.
//!
//! Before state version 7 the log has no expiry: a temporary grant is logged as a permanent one,
//! and this machine replaces it when its time is over. Once the cluster has version 7, the entries
//! move into the log and the file is deleted. If the file is damaged, any grant without an expiry
//! in the log may have been temporary, so all of those are revoked.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use nexus_contract::browsers::PERSON;
use nexus_contract::rights::{Access, Terms};
use nexus_contract::{ApiError, ErrorCode};
use nexus_domain::command::agents::{AgentCommand, Who};
use nexus_domain::{VERSION_TEMPORARY_GRANTS, agents, limits, system};
use nexus_node_core::errors;
use nexus_rt::state_file::StateFile;
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;

use super::grants::{ALL, Grants, command, of_log, to_log};
use crate::json_file::Persisted;

/// The expiries that are not in the log, by grantee: a node id, a person, or all.
#[derive(Debug)]
pub(super) struct Lent {
    all: Persisted<BTreeMap<String, Loan>>,
    /// Set from finding a damaged file until the grants it may have limited are revoked.
    is_lost: AtomicBool,
    /// Keeps `is_lost` across a restart.
    lost_marker: StateFile,
    pub(crate) changed: Notify,
    /// Held while grants change, so that an expiry undoes nothing that came later.
    changing: tokio::sync::Mutex<()>,
}

/// The expiries at one moment; `None` if they are lost.
pub(super) struct Expiries(Option<BTreeMap<String, Loan>>);

#[derive(Debug, Clone, Serialize, Deserialize)]
struct Loan {
    /// Until when, milliseconds since 1970.
    until: u64,
    /// What they may do afterwards, as before.
    before: Option<Before>,
    /// Who has allowed it.
    by: String,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(untagged)]
enum Before {
    /// As nexus 0.3 and 0.4 write it.
    Level(Access),
    Terms(Terms),
}

impl Loan {
    fn before(&self) -> Terms {
        match self.before.clone() {
            Some(Before::Level(access)) => access.into(),
            Some(Before::Terms(terms)) => terms,
            None => Terms::default(),
        }
    }
}

impl Expiries {
    /// Returns the current terms and the expiry of a grant that is permanent in the log.
    pub(super) fn apply(&self, who: &Who, logged: Terms, now: u64) -> (Terms, Option<u64>) {
        match self.0.as_ref().map(|all| all.get(&key(who))) {
            None => (Terms::default(), None),
            Some(None) => (logged, None),
            Some(Some(loan)) if loan.until <= now => (loan.before(), None),
            Some(Some(loan)) => (logged, Some(loan.until)),
        }
    }
}

impl Lent {
    /// Loads the expiries from a data folder.
    pub(crate) fn open(folder: &Path) -> Self {
        let lost_marker = StateFile::new(folder.join("lent.lost"));
        let mut is_lost = lost_marker.path().exists();
        let all = Persisted::open_or_else(folder.join("lent.json"), || {
            is_lost = true;
            if let Err(error) = lost_marker.save(b"") {
                tracing::error!("cannot write {}: {error}", lost_marker.path().display());
            }
        });
        let (is_lost, changing) = (is_lost.into(), tokio::sync::Mutex::default());
        Self { all, is_lost, lost_marker, changed: Notify::new(), changing }
    }

    /// Returns the current expiries.
    pub(super) fn snapshot(&self) -> Expiries {
        Expiries((!self.is_lost.load(Ordering::SeqCst)).then(|| self.all.read().clone()))
    }

    /// Stores or removes an expiry; nothing changes if the file cannot be written.
    fn set(&self, who: &Who, loan: Option<Loan>) -> Result<(), ApiError> {
        if loan.is_none() && self.get(who).is_none() {
            return Ok(());
        }
        self.all.try_change(|all| {
            all.remove(&key(who));
            all.extend(loan.map(|loan| (key(who), loan)));
            Ok(())
        })?;
        self.changed.notify_one();
        Ok(())
    }

    fn get(&self, who: &Who) -> Option<Loan> {
        self.all.read().get(&key(who)).cloned()
    }
}

impl Grants {
    /// Replaces a grantee's permissions, temporarily or permanently.
    pub(super) async fn change_rights(
        &self,
        by: &str,
        who: &Who,
        terms: &Terms,
        seconds: Option<u32>,
        request_id: Option<&str>,
    ) -> Result<(), ApiError> {
        let (lent, own) = (&self.agents.door.lent, self.context.cluster.node());
        let _one_at_a_time = lent.changing.lock().await;
        let is_logged = self.has_logged_expiry()?;
        // A full disk must not prevent a revocation.
        let required =
            |result: Result<(), ApiError>| if terms.rights.is_empty() { Ok(()) } else { result };
        required(Box::pin(self.settle(is_logged)).await)?;
        let millis = seconds.map(|seconds| u64::from(seconds) * 1_000);
        let until = millis.map(|millis| self.context.clock.wall_millis() + millis);
        if let Some((millis, deadline)) = millis.zip(until).filter(|_| is_logged) {
            let terms = to_log(terms);
            let grant = AgentCommand::AllowFor {
                who: who.clone(),
                terms,
                millis,
                deadline,
                afterwards: None,
            };
            return self.write_grant(by, who, grant, request_id).await;
        }
        let allowed = self.context.cluster.read_local(|view| agents::permits(view, own));
        let lasting = allowed.map_err(errors::read_failed)?.get(who).map(of_log);
        let earlier = lent.get(who);
        let (meanwhile, afterwards) = loans(earlier.as_ref(), lasting, (terms, until), by);
        required(lent.set(who, meanwhile))?;
        let written = self.write_grant(by, who, command(who.clone(), terms), request_id).await;
        let stored = match &written {
            Ok(()) => lent.set(who, afterwards),
            Err(error) if error.code == ErrorCode::UnknownOutcome => Ok(()),
            Err(_) => lent.set(who, earlier),
        };
        written.and(required(stored))
    }

    /// Returns whether the cluster's state version has expiries and bound grants in the log.
    pub(super) fn has_logged_expiry(&self) -> Result<bool, ApiError> {
        let version = self.context.cluster.read_local(|view| system::state_version(view));
        Ok(version.map_err(errors::read_failed)? >= VERSION_TEMPORARY_GRANTS)
    }

    /// Brings the log in line with the local expiries; a failure is retried by the next call.
    pub(super) async fn settle_local_expiries(&self) {
        let _one_at_a_time = self.agents.door.lent.changing.lock().await;
        if let Err(error) = self.settle(self.has_logged_expiry().unwrap_or(false)).await {
            tracing::warn!(%error, "local expiries of grants are not in the log yet");
        }
    }

    /// Replaces expired grants, and moves the other expiries into the log if it can hold them.
    async fn settle(&self, is_logged: bool) -> Result<(), ApiError> {
        let (lent, own) = (&self.agents.door.lent, self.context.cluster.node());
        let mut due = lent.all.read().clone();
        due.retain(|_, loan| is_logged || loan.until <= self.context.clock.wall_millis());
        let is_lost = lent.is_lost.load(Ordering::SeqCst);
        if is_lost || !due.is_empty() {
            self.agents.catch_up().await?;
            let read = self.context.cluster.read_local(|view| {
                Ok((agents::permits(view, own)?, agents::temporary_grants(view, own)?))
            });
            let (permanent, temporary) = read.map_err(errors::read_failed)?;
            for (who, terms) in permanent.into_iter().filter(|it| !temporary.contains_key(&it.0)) {
                let (by, change) = match due.get(&key(&who)) {
                    Some(loan) => (loan.by.clone(), self.replacement(&who, &of_log(&terms), loan)),
                    None if is_lost => (
                        format!("{PERSON}{}", nexus_node_config::person()),
                        AgentCommand::Deny { who: who.clone() },
                    ),
                    None => continue,
                };
                self.write_grant(&by, &who, change, None).await?;
            }
            lent.all.try_change(|all| {
                all.retain(|key, _| !due.contains_key(key));
                Ok(())
            })?;
            lent.lost_marker.remove().map_err(crate::transfer::archives::failed)?;
            lent.is_lost.store(false, Ordering::SeqCst);
        }
        if is_logged {
            // An empty file that stays is harmless.
            lent.all.remove_file().ok();
        }
        Ok(())
    }

    /// Returns the command that makes a local expiry unnecessary.
    fn replacement(&self, who: &Who, terms: &Terms, loan: &Loan) -> AgentCommand {
        let millis = loan.until.saturating_sub(self.context.clock.wall_millis());
        if millis == 0 || terms.rights.is_empty() {
            return command(who.clone(), &loan.before());
        }
        AgentCommand::AllowFor {
            who: who.clone(),
            terms: to_log(terms),
            millis: millis.min(limits::TEMPORARY_GRANT_MILLIS_MAX),
            deadline: loan.until,
            afterwards: Some(to_log(&loan.before())),
        }
    }
}

/// Returns what is noted while new terms are written to the log, and what when they are there.
///
/// The first is right whether or not the write arrives: nothing lent lasts longer than it was to,
/// and nothing that was taken back returns.
fn loans(
    earlier: Option<&Loan>,
    in_log: Option<Terms>,
    (terms, until): (&Terms, Option<u64>),
    by: &str,
) -> (Option<Loan>, Option<Loan>) {
    let loan = |until, before: Option<Terms>| Loan {
        until,
        before: before.map(Before::Terms),
        by: by.to_owned(),
    };
    let Some(until) = until else {
        return (earlier.map(|earlier| loan(earlier.until, Some(terms.clone()))), None);
    };
    let before = earlier.map(Loan::before).or(in_log);
    let sooner = earlier.map_or(until, |earlier| earlier.until.min(until));
    (Some(loan(sooner, before.clone())), Some(loan(until, before)))
}

fn key(who: &Who) -> String {
    match who {
        Who::Everybody => ALL.to_owned(),
        Who::Member(node) => node.to_string(),
        Who::Person(person) => person.clone(),
        Who::PersonAt(person, node) => format!("{person}/{node}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loan_outlives_the_node_and_ends() {
        let folder = tempfile::tempdir().unwrap();
        let before = Terms { folders: vec!["/srv".into()], ..Access::Send.into() };
        let loan = |until| {
            let before = Some(Before::Terms(before.clone()));
            Some(Loan { until, before, by: "person:anna".to_owned() })
        };
        let guests = [Who::Member(1), Who::Person("person:ben".into()), Who::Everybody];
        let lent = Lent::open(folder.path());
        for (who, until) in guests.iter().zip([50, 55, 70]) {
            lent.set(who, loan(until)).unwrap();
        }
        let (lent, steer) = (Lent::open(folder.path()), Terms::from(Access::Steer));
        let at = |lent: &Lent, now| lent.snapshot().apply(&guests[0], steer.clone(), now);
        assert_eq!(at(&lent, 49), (steer.clone(), Some(50)));
        assert_eq!(at(&lent, 50), (before.clone(), None));
        lent.set(&guests[0], None).unwrap();
        assert_eq!(at(&Lent::open(folder.path()), 50), (steer.clone(), None));
        std::fs::write(folder.path().join("lent.json"), "{").unwrap();
        for _start in 0..2 {
            assert_eq!(at(&Lent::open(folder.path()), 0), (Terms::default(), None));
        }
    }

    #[test]
    fn a_write_that_may_be_lost_prolongs_no_loan_and_brings_back_nothing_that_was_denied() {
        let (read, steer) = (Terms::from(Access::Read), Terms::from(Access::Steer));
        let shown = |(meanwhile, afterwards): (Option<Loan>, Option<Loan>)| {
            [meanwhile, afterwards].map(|loan| loan.map(|loan| (loan.until, loan.before())))
        };
        let (_, hour) = loans(None, Some(read.clone()), (&steer, Some(60)), "anna");
        let next =
            |terms, until| shown(loans(hour.as_ref(), Some(steer.clone()), (terms, until), "anna"));
        assert_eq!(next(&read, Some(900)), [Some((60, read.clone())), Some((900, read.clone()))]);
        let nothing = Terms::default();
        assert_eq!(next(&nothing, None), [Some((60, Terms::default())), None]);
        assert_eq!(shown(loans(None, None, (&steer, None), "anna")), [None, None]);
    }

    #[test]
    fn loans_of_older_programs_are_read() {
        let folder = tempfile::tempdir().unwrap();
        let written = r#"{"7":{"until":5,"before":"read","by":"person:anna"},
            "9":{"until":5,"before":null,"by":"person:anna"}}"#;
        std::fs::write(folder.path().join("lent.json"), written).unwrap();
        let lent = Lent::open(folder.path());
        let after = |node| lent.snapshot().apply(&Who::Member(node), Access::Steer.into(), 5).0;
        assert_eq!([after(7), after(9)], [Access::Read.into(), Terms::default()]);
    }
}
