//! Who may see and steer the coding agents of this machine.
//!
//! Steering an agent is running commands on its machine. So nobody else may, until whoever uses the
//! machine says so; that is in the log, under this machine's name, or in its settings. Who is not
//! allowed yet becomes a question on this machine's pages; silence is no.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use nexus_contract::browsers::PERSON;
use nexus_contract::coding::{CodingError, Reason};
use nexus_contract::rights::{Access, GrantQuestion, Terms};
use nexus_domain::command::agents::Who;
use nexus_domain::{NodeId, agents};
use nexus_raft::Cluster;
use nexus_rt::Clock;
use tokio::time::Instant;

use super::Asker;
use super::grants::{ALL, of_log};
use super::lending::Lent;
use super::rights::Rights;
use crate::service::conversations::Machines;

/// How long a question stays after it was last asked.
const ASKS: Duration = Duration::from_secs(120);
/// How long a no lasts before the question may come again.
const NO: Duration = Duration::from_secs(600);
/// How many questions there are at most; others are refused without one.
const QUESTIONS_MAX: usize = 50;

/// Who may see and steer the agents of this machine.
#[derive(Debug)]
pub(crate) struct Door {
    cluster: Cluster,
    clock: Arc<dyn Clock>,
    /// What the settings allow, and to whom.
    pub(super) settled: Vec<(String, Terms)>,
    /// What is allowed for a while.
    pub(super) lent: Lent,
    asked: Mutex<BTreeMap<Wish, Word>>,
}

/// What somebody wants.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Wish {
    node: NodeId,
    by: String,
    access: Access,
}

/// Whether somebody has said no, and until when it is kept.
#[derive(Debug, Clone, Copy)]
struct Word {
    is_no: bool,
    until: Instant,
}

impl Door {
    /// Creates it, with what the settings allow.
    pub(super) fn new(
        cluster: Cluster,
        clock: Arc<dyn Clock>,
        data: &Path,
        settled: Vec<(String, Terms)>,
    ) -> Self {
        Self { cluster, clock, settled, lent: Lent::open(data), asked: Mutex::default() }
    }

    /// Returns what somebody may do here now.
    pub(super) fn rights(&self, asker: Asker<'_>) -> Result<Rights, CodingError> {
        self.granted(asker, true)
    }

    /// Returns the same, with or without what everybody may do.
    fn granted(&self, asker: Asker<'_>, as_anybody: bool) -> Result<Rights, CodingError> {
        let own = self.cluster.node();
        if asker.node == own {
            return Ok(Rights::all());
        }
        let person = Some(asker.by).filter(|by| by.starts_with(PERSON));
        let read = self.cluster.read_local(|view| agents::granted(view, own, asker.node, person));
        let mut granted = read.map_err(|error| CodingError::new(Reason::Failed, error))?;
        granted.retain(|who, _| as_anybody || *who != Who::Everybody);
        let now = self.clock.wall_millis();
        // A loan ends on time, also while the log cannot be told.
        let present = |(who, terms)| self.lent.instead(&who, now).unwrap_or_else(|| of_log(&terms));
        let mut all: Vec<Terms> = granted.into_iter().map(present).collect();
        if !self.settled.is_empty() {
            let machine = self.name(asker.node).to_lowercase();
            let applies =
                |who: &str| (as_anybody && who == ALL) || who == machine || Some(who) == person;
            let settled = self.settled.iter().filter(|(who, _)| applies(who));
            all.extend(settled.map(|(_, terms)| terms.clone()));
        }
        all.retain(|terms| !terms.rights.is_empty());
        Ok(Rights(all))
    }

    /// Returns the rights of somebody who has one of these, or needs none. If nobody has said yet
    /// whether they may have the first, notes the question.
    pub(super) fn check(&self, asker: Asker<'_>, any: &[Access]) -> Result<Rights, CodingError> {
        let rights = self.rights(asker)?;
        let is_missing = |_: &&Access| !any.iter().any(|access| rights.has(*access));
        let Some(&missing) = any.first().filter(is_missing) else { return Ok(rights) };
        // The owner has thought about this guest, and a hasty yes would replace that.
        if missing == Access::Approve || self.granted(asker, false)?.are_chosen() {
            return Err(self.beyond(asker, &rights, missing));
        }
        let (here, there) = (self.name(self.cluster.node()), self.name(asker.node));
        let (access, verb) =
            if missing == Access::Read { (missing, "see") } else { (Access::Steer, "steer") };
        let wish = Wish { node: asker.node, by: asker.by.to_owned(), access };
        let refused = match self.is_refused(&wish, asker.insists) {
            true => format!("whoever uses {here} does not let you {verb} its coding agents"),
            false if !asker.insists => format!("{here} has not let you {verb} its coding agents"),
            false => format!(
                "{here} has not let you {verb} its coding agents. Its pages ask for that now: \
                 answer there, or type there: nexus agents allow {there} {}",
                access.word()
            ),
        };
        Err(CodingError::new(Reason::NotAllowed, refused))
    }

    /// Returns the refusal for somebody whose rights do not reach so far.
    pub(super) fn beyond(&self, asker: Asker<'_>, rights: &Rights, needed: Access) -> CodingError {
        let (here, there) = (self.name(self.cluster.node()), self.name(asker.node));
        let has = if rights.0.is_empty() { "none".to_owned() } else { rights.to_string() };
        let further = if rights.has(needed) { " for other agents or folders" } else { "" };
        let text = format!(
            "this needs the right {}{further}, and your rights on {here} are: {has}. Each machine \
             decides for itself: `nexus agents allow {there} RIGHTS` there changes them",
            needed.word()
        );
        CodingError::new(Reason::NotAllowed, text)
    }

    /// Returns the name of a machine.
    pub(super) fn name(&self, node: NodeId) -> String {
        let name = self.cluster.read_local(|view| Ok(Machines::load(view)?.name(node)));
        name.unwrap_or_else(|_unreadable| format!("node {node}"))
    }

    /// Returns whether somebody has said no; if nobody has said anything, it is asked.
    fn is_refused(&self, wish: &Wish, insists: bool) -> bool {
        let mut asked = nexus_rt::lock(&self.asked);
        let now = Instant::now();
        asked.retain(|_, word| word.until > now);
        if let Some(word) = asked.get_mut(wish) {
            if !word.is_no && insists {
                word.until = now + ASKS;
            }
            return word.is_no;
        }
        if insists && asked.len() < QUESTIONS_MAX {
            asked.insert(wish.clone(), Word { is_no: false, until: now + ASKS });
        }
        false
    }

    /// Returns who asks, and was not answered yet.
    pub(crate) fn questions(&self) -> Vec<GrantQuestion> {
        let now = Instant::now();
        let asked = nexus_rt::lock(&self.asked).clone();
        let open = asked.into_iter().filter(|(_, word)| !word.is_no && word.until > now);
        open.map(|(wish, _)| GrantQuestion {
            machine: self.name(wish.node),
            by: wish.by,
            access: wish.access,
        })
        .collect()
    }

    /// Says no to a question, for a while.
    pub(crate) fn refuse(&self, question: &GrantQuestion) {
        let until = Instant::now() + NO;
        let members = self.cluster.local_status().members;
        if let Some(member) = members.iter().find(|member| member.name == question.machine) {
            let (node, by, access) = (member.id, question.by.clone(), question.access);
            nexus_rt::lock(&self.asked)
                .insert(Wish { node, by, access }, Word { is_no: true, until });
        }
    }

    /// Forgets the questions of those about whom something was decided.
    pub(super) fn forget(&self, who: &Who) {
        let concerns = |wish: &Wish| match who {
            Who::Everybody => true,
            Who::Member(node) => wish.node == *node,
            Who::Person(person) => wish.by == *person,
        };
        nexus_rt::lock(&self.asked).retain(|wish, _| !concerns(wish));
    }
}
