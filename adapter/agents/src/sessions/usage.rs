//! Token usage by session. An answer counts once, for the first session that had it, however many
//! forks repeat it. A subagent's answers count for its parent session.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use nexus_contract::agents::{AgentKind, Usage};
use nexus_contract::usage::Cost;
use nexus_vendors::sessions::files::SessionFile;
use nexus_vendors::sessions::source::WHOLE_BYTES_MAX;
use nexus_vendors::sessions::{Answer, Ledger};

use super::threads::parallel_map;
use super::{Sessions, segments};

/// Maximum nesting depth of subagents.
const SUBAGENT_DEPTH_MAX: usize = 8;
/// Tolerance for modification times: some file systems store whole seconds.
const MTIME_TOLERANCE_MILLIS: u64 = 2_000;

/// The periods in which sessions ran on other machines, by session id.
pub type RemotePeriods = BTreeMap<String, Vec<(u64, u64)>>;

/// A file that was read.
struct Counted {
    file: SessionFile,
    ledger: Arc<Ledger>,
    /// True for a subagent, whose time is part of its parent session's.
    is_subagent: bool,
}

impl Sessions {
    /// Returns the answers since a time, by session, except those within `remote_periods`. Files
    /// that were not written since then are not read.
    #[must_use]
    pub fn answers_since(
        &self,
        from_millis: u64,
        remote_periods: &RemotePeriods,
    ) -> BTreeMap<(AgentKind, String), Vec<Answer>> {
        let counted = self.count_since(from_millis);
        let parent_of: BTreeMap<_, _> = counted
            .iter()
            .filter_map(|it| Some((&it.file.id, it.ledger.part_of.as_ref()?)))
            .collect();
        let mut seen = BTreeSet::new();
        for Counted { file, ledger, .. } in &counted {
            for (from, to) in remote_periods.get(&file.id).into_iter().flatten() {
                let there = ledger.answers.iter().filter(|it| (from..=to).contains(&&it.at));
                seen.extend(there.map(|answer| answer.key));
            }
        }
        let mut spent = BTreeMap::<_, Vec<_>>::new();
        for Counted { file, ledger, is_subagent } in &counted {
            let payers = std::iter::successors(Some(&file.id), |id| parent_of.get(id).copied());
            let payer = payers.take(SUBAGENT_DEPTH_MAX).last().unwrap_or(&file.id);
            let new =
                ledger.answers.iter().filter(|it| seen.insert(it.key) && it.at >= from_millis);
            spent.entry((file.agent(), payer.clone())).or_default().extend(new.map(|answer| {
                let duration_ms = if *is_subagent { None } else { answer.cost.duration_ms };
                Answer { cost: Cost { duration_ms, ..answer.cost }, ..answer.clone() }
            }));
        }
        spent.retain(|_, answers| !answers.is_empty());
        spent
    }

    /// Returns all answers in the files of one session.
    #[must_use]
    pub fn answers(&self, agent: AgentKind, id: &str) -> Vec<Answer> {
        let mut files = segments::of_session(&self.homes, agent, id)
            .unwrap_or_else(|| self.file(agent, id).into_iter().collect());
        files.extend(files.first().map(segments::subagents).unwrap_or_default());
        let files = files.into_iter();
        files.flat_map(|file| self.ledgers.read(&file).answers.clone()).collect()
    }

    /// Returns the tokens of the last turn in a file; `None` if the file is too large to read
    /// quickly.
    pub(super) fn last_turn(&self, file: &SessionFile) -> Option<Usage> {
        let ledger = (file.size <= WHOLE_BYTES_MAX).then(|| self.ledgers.read(file))?;
        let mut cost = Cost::default();
        let own = ledger.answers.iter().rev().take_while(|answer| answer.at >= ledger.turn_at);
        own.for_each(|answer| cost.add(answer.cost));
        if cost.incomplete { None } else { cost.usage }
    }

    /// Reads the files that were written since a time, and returns the oldest ones first.
    fn count_since(&self, from_millis: u64) -> Vec<Counted> {
        let mut files = Vec::new();
        for agent in self.agents() {
            // Rewound turns have used tokens, too.
            for file in segments::all(&self.homes, agent) {
                let parts = segments::subagents(&file).into_iter().map(|part| (part, true));
                files.extend(parts.chain([(file, false)]));
            }
            let unlinked = segments::unlinked_subagents(&self.homes, agent);
            files.extend(unlinked.into_iter().map(|part| (part, true)));
        }
        let (new, mut old): (Vec<_>, Vec<_>) = files.into_iter().partition(|(file, _)| {
            file.modified_millis() >= from_millis.saturating_sub(MTIME_TOLERANCE_MILLIS)
        });
        let count = |(file, is_subagent): &(SessionFile, bool)| {
            let ledger = self.ledgers.read(file);
            Counted {
                is_subagent: *is_subagent || ledger.part_of.is_some(),
                file: file.clone(),
                ledger,
            }
        };
        let mut counted = parallel_map(&new, count);
        // A fork may give the repeated answers the time of forking.
        let parents: BTreeSet<_> =
            counted.iter().filter_map(|it| it.ledger.parent.clone()).collect();
        old.retain(|(file, _)| parents.contains(&file.id));
        counted.extend(parallel_map(&old, count));
        counted.sort_by_key(|it| (it.ledger.parent.is_some(), it.file.created, it.file.modified));
        counted
    }
}
