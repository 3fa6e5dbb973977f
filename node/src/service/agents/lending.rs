//! What somebody may do with the agents of this machine for a while.
//!
//! In the log it stands like everything that is allowed, so everybody sees it, and it holds for
//! approvals, too. This machine refuses it once its time is over, and takes it out of the log as
//! soon as it can, also after a restart.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use nexus_contract::browsers::PERSON;
use nexus_contract::rights::{Access, Terms};
use nexus_contract::{ApiError, ErrorCode};
use nexus_domain::agents;
use nexus_domain::command::agents::Who;
use nexus_rt::{CancellationToken, next_beat};
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;
use tokio::time::Instant;

use super::grants::{ALL, of_log};
use super::json_file::JsonFile;
use crate::service::{Service, errors};

/// How often to look what has to be taken back: the clock may jump, and a write may fail.
const LOOK: Duration = Duration::from_secs(30);

/// What was lent, by whom to: a machine's number, a person, or all.
#[derive(Debug)]
pub(super) struct Lent {
    all: JsonFile<BTreeMap<String, Loan>>,
    changed: Notify,
    /// Held while rights change, so that the end of a loan undoes nothing that came later.
    changing: tokio::sync::Mutex<()>,
}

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

impl Lent {
    /// Reads what was lent before the last stop.
    pub(super) fn open(folder: &Path) -> Self {
        let all = JsonFile::open(folder.join("lent.json"));
        Self { all, changed: Notify::new(), changing: tokio::sync::Mutex::default() }
    }

    /// Returns until when something is lent to somebody.
    pub(super) fn until(&self, who: &Who) -> Option<u64> {
        self.get(who).map(|loan| loan.until)
    }

    /// Returns what somebody may do instead of what the log says, if their loan is over.
    pub(super) fn instead(&self, who: &Who, now: u64) -> Option<Terms> {
        self.get(who).filter(|loan| loan.until <= now).map(|loan| loan.before())
    }

    /// Notes a loan, or its end.
    fn set(&self, who: &Who, loan: Option<Loan>) {
        match loan {
            Some(loan) => {
                self.all.change(|all| all.insert(key(who), loan));
                self.changed.notify_one();
            }
            None if self.get(who).is_some() => drop(self.all.change(|all| all.remove(&key(who)))),
            None => {}
        }
    }

    fn get(&self, who: &Who) -> Option<Loan> {
        self.all.read().get(&key(who)).cloned()
    }

    fn over(&self, now: u64) -> Vec<Who> {
        let all = self.all.read();
        let over = all.iter().filter(|(_, loan)| loan.until <= now);
        over.filter_map(|(key, _)| of_key(key)).collect()
    }

    /// Returns how long it is until the next one ends.
    fn next_end(&self, now: u64) -> Option<Duration> {
        let ends = self.all.read().values().map(|loan| loan.until).filter(|end| *end > now).min();
        ends.map(|end| Duration::from_millis(end - now))
    }
}

impl Service {
    /// Has somebody's rights be these, for a while or for good.
    pub(super) async fn change_rights(
        &self,
        by: &str,
        who: &Who,
        terms: &Terms,
        seconds: Option<u32>,
        request_id: Option<&str>,
    ) -> Result<(), ApiError> {
        let (lent, own) = (&self.agents.door.lent, self.cluster.node());
        let _one_at_a_time = lent.changing.lock().await;
        let allowed = self.cluster.read_local(|view| agents::permits(view, own));
        let lasting = allowed.map_err(errors::read_failed)?.get(who).map(of_log);
        let earlier = lent.get(who);
        let until = seconds.map(|seconds| self.clock.wall_millis() + u64::from(seconds) * 1_000);
        let (meanwhile, afterwards) = loans(earlier.as_ref(), lasting, (terms, until), by);
        lent.set(who, meanwhile);
        let written = self.write_grant(by, who, terms, request_id).await;
        match &written {
            Ok(()) => lent.set(who, afterwards),
            Err(error) if error.code == ErrorCode::UnknownOutcome => {}
            Err(_) => lent.set(who, earlier),
        }
        written
    }

    /// Writes what other machines have decided for this one, and takes back what was lent whenever
    /// its time is over. Sessions that were taken over are looked for in the same moment, so that
    /// an idle machine wakes once.
    pub(crate) async fn keep_rights(self, token: CancellationToken) {
        let lent = &self.agents.door.lent;
        let take_back = async {
            loop {
                let now = self.clock.wall_millis();
                let end = lent.next_end(now).filter(|end| *end < LOOK);
                let next = end.map_or_else(|| next_beat(LOOK), |end| Instant::now() + end);
                for who in lent.over(now) {
                    Box::pin(self.take_back(&who)).await;
                }
                self.agents.mark_taken_over();
                // Either is a reason to look again.
                tokio::time::timeout_at(next, lent.changed.notified()).await.ok();
            }
        };
        let both = async { tokio::join!(take_back, self.write_admissions()) };
        Box::pin(token.run_until_cancelled(both)).await;
    }

    async fn take_back(&self, who: &Who) {
        self.agents.stop_forbidden().await;
        let lent = &self.agents.door.lent;
        let _one_at_a_time = lent.changing.lock().await;
        let now = self.clock.wall_millis();
        let Some(loan) = lent.get(who).filter(|loan| loan.until <= now) else { return };
        match self.write_grant(&loan.by, who, &loan.before(), None).await {
            // Without a majority it is tried again.
            Err(error) if error.code != ErrorCode::InvalidArguments => {
                tracing::warn!(%error, "what was allowed for a while is still in the log");
            }
            // One that has left the cluster took its rights along.
            Ok(()) | Err(_) => lent.set(who, None),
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
    }
}

fn of_key(key: &str) -> Option<Who> {
    match key {
        ALL => Some(Who::Everybody),
        _ if key.starts_with(PERSON) => Some(Who::Person(key.to_owned())),
        _ => key.parse().ok().map(Who::Member),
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
        guests.iter().zip([50, 55, 70]).for_each(|(who, until)| lent.set(who, loan(until)));
        let lent = Lent::open(folder.path());
        let over = lent.over(60);
        assert_eq!((&over[..], lent.next_end(60)), (&guests[..2], Some(Duration::from_millis(10))));
        assert_eq!(lent.instead(&guests[0], 49), None);
        assert_eq!(lent.instead(&guests[0], 50).as_ref(), Some(&before));
        lent.set(&guests[0], None);
        assert_eq!(Lent::open(folder.path()).until(&guests[0]), None);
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
        assert_eq!(lent.instead(&Who::Member(7), 5), Some(Access::Read.into()));
        assert_eq!(lent.instead(&Who::Member(9), 5), Some(Terms::default()));
    }
}
