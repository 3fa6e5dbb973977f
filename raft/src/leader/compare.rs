//! Divergence detection: the leader compares the state digests of all members (decision 122).
//!
//! Every minute, it picks an index that all reachable members have applied, at a multiple of 64,
//! and asks each for its digests there. An index that has been compared is not asked for again, so
//! an idle cluster makes no calls. If most members agree, the others are told what the majority
//! has. Each of them checks its own state before it believes that, and then stops. Without a
//! majority nobody stops, and `status` names them all.
//!
//! The majority is that of the members compared, not of all members, since some may be asleep.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use nexus_domain::digest::{self, Digests};
use nexus_domain::limits::DIGEST_STRIDE;
use nexus_domain::{Fault, NodeId};

use crate::core::Core;
use crate::messages::status::Difference;
use crate::messages::{Answer, Call, WireDigests, failed};
use crate::transport::Lane;
use crate::wire::{decode, encode};

/// The interval between comparisons.
const COMPARE_INTERVAL: Duration =
    if cfg!(test) { Duration::from_millis(200) } else { Duration::from_secs(60) };
/// The timeout for a member's answer, including the member's own wait.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
/// The time that a member waits to apply the index. It has the entries, and learns from the next
/// heartbeat that they are committed.
const APPLY_TIMEOUT: Duration = Duration::from_secs(3);
/// A member that lags further behind is left for the next time. It would lower the common index to
/// one for which the others no longer keep digests.
const BEHIND_ENTRIES_MAX: u64 = 4_096;

/// The result of comparing the digests at one index.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Verdict {
    /// All are equal.
    Same,
    /// Most members have these digests, and some have others.
    Outliers { majority: Digests, outliers: BTreeSet<NodeId> },
    /// The digests differ, and no value has a majority.
    Split,
}

/// Judges the digests of members at one index; a majority is more than half of them.
fn judge(reported: &BTreeMap<NodeId, Digests>) -> Verdict {
    let mut groups: Vec<(Digests, BTreeSet<NodeId>)> = Vec::new();
    for (node, digests) in reported {
        match groups.iter_mut().find(|(other, _)| other == digests) {
            Some((_, nodes)) => {
                nodes.insert(*node);
            }
            None => groups.push((*digests, BTreeSet::from([*node]))),
        }
    }
    if groups.len() <= 1 {
        return Verdict::Same;
    }

    let majority = groups.iter().find(|(_, nodes)| nodes.len().saturating_mul(2) > reported.len());
    let Some((majority, agreeing)) = majority else { return Verdict::Split };
    let outliers = reported.keys().filter(|node| !agreeing.contains(node)).copied().collect();
    Verdict::Outliers { majority: *majority, outliers }
}

/// Returns the last multiple of 64 that this node and the others have reached, apart from members
/// that lag too far behind this one.
fn common_index(own: u64, others: impl Iterator<Item = u64>) -> u64 {
    let near = others.filter(|other| own.saturating_sub(*other) <= BEHIND_ENTRIES_MAX);
    let least = near.fold(own, u64::min);
    least.saturating_sub(least.checked_rem(DIGEST_STRIDE).unwrap_or(0))
}

/// The state that the leader keeps between comparisons.
#[derive(Debug, Default)]
struct ComparisonState {
    /// The index at which digests are compared.
    index: u64,
    /// The digests that each member reported there, and in which of its boots.
    reported: BTreeMap<NodeId, (u64, Digests)>,
    /// The members that differed from the majority when last compared, and at which index. They
    /// stay here after they have stopped, until they are removed, or compared as equal.
    outliers: BTreeMap<NodeId, u64>,
}

/// Runs until the node stops.
pub(crate) async fn run(core: Arc<Core>) {
    let mut compared = ComparisonState::default();
    loop {
        tokio::time::sleep(COMPARE_INTERVAL).await;
        if !core.leads() || core.progress.is_waiting() {
            compared = ComparisonState::default();
            core.divergence.publish(None);
            continue;
        }
        if let Err(fault) = core.compare(&mut compared).await {
            tracing::error!("digests: {fault}");
        }
    }
}

impl Core {
    /// Compares the digests at a new index, and publishes the result.
    async fn compare(self: &Arc<Self>, compared: &mut ComparisonState) -> Result<(), Fault> {
        let (own, rows) =
            self.state.view(|view| Ok((view.applied()?, nexus_domain::cluster::members(view)?)))?;
        let boots: BTreeMap<NodeId, u64> = rows.iter().map(|row| (row.id, row.boot)).collect();
        let reach = self.reachable_members();
        compared.renew(common_index(own, reach.values().copied()), &boots);
        if compared.index == 0 {
            return Ok(());
        }

        self.ask_for_digests(compared, &boots, &reach).await?;
        let reported =
            compared.reported.iter().map(|(node, (_, digests))| (*node, *digests)).collect();
        let verdict = judge(&reported);
        let split = self.apply_verdict(compared, &verdict, &reach).await;
        self.divergence.publish(split.or_else(|| compared.difference()));
        Ok(())
    }

    /// Returns the matched log index of each other live member.
    fn reachable_members(&self) -> BTreeMap<NodeId, u64> {
        let mut up = self.liveness.members_where(|observed| observed.up);
        up.retain(|node| *node != self.node);
        up.into_iter().filter_map(|node| Some((node, self.matched(node)?))).collect()
    }

    /// Adds the digests of this node, and of those members that have not reported theirs.
    async fn ask_for_digests(
        &self,
        compared: &mut ComparisonState,
        boots: &BTreeMap<NodeId, u64>,
        reach: &BTreeMap<NodeId, u64>,
    ) -> Result<(), Fault> {
        let index = compared.index;
        let boot_of = |node: NodeId| boots.get(&node).copied();
        if let Some(digests) = self.state.view(|view| digest::kept(view, index))?
            && let Some(boot) = boot_of(self.node)
        {
            compared.reported.insert(self.node, (boot, digests));
        }

        let asked = compared.to_ask(reach).into_iter().filter_map(|node| {
            let boot = boot_of(node)?;
            Some(async move { (node, boot, self.ask_digest(node, index, None).await) })
        });
        for (node, boot, answer) in futures::future::join_all(asked).await {
            if let Some(digests) = answer {
                compared.reported.insert(node, (boot, digests));
            }
        }
        Ok(())
    }

    /// Requests a member's digests at an index, optionally sending those of the majority.
    async fn ask_digest(
        &self,
        node: NodeId,
        index: u64,
        majority: Option<Digests>,
    ) -> Option<Digests> {
        let call = encode(&Call::Digest { index, majority: majority.map(Into::into) });
        let log_failure = |error: &dyn Display| {
            tracing::debug!(node = node.0, index, "digest: request failed: {error}");
        };
        let answer = self.transport.call(node, Lane::Rpc, call, ANSWER_TIMEOUT).await;
        let bytes = answer.inspect_err(|error| log_failure(error)).ok()?;
        let answer = decode::<Answer>(&bytes).inspect_err(|error| log_failure(error)).ok()?;
        let Answer::Digest { kept } = answer else { return None };
        kept.map(Into::into)
    }

    /// Records and notifies the outliers. Returns the difference if there is no majority.
    async fn apply_verdict(
        &self,
        compared: &mut ComparisonState,
        verdict: &Verdict,
        reach: &BTreeMap<NodeId, u64>,
    ) -> Option<Difference> {
        let index = compared.index;
        let (majority, outliers) = match verdict {
            Verdict::Same => {
                compared.record(&BTreeSet::new());
                return None;
            }
            Verdict::Split => {
                let members: Vec<NodeId> = compared.reported.keys().copied().collect();
                tracing::error!(?members, index, "states differ, and no majority has one of them");
                return Some(Difference { index, majority: false, members });
            }
            Verdict::Outliers { majority, outliers } => (*majority, outliers),
        };

        compared.record(outliers);
        tracing::error!(members = ?outliers, index, "states differ from that of most members");
        for node in outliers.iter().filter(|node| reach.contains_key(node)) {
            // The outlier stops, and may not have time to answer.
            let _reported = self.ask_digest(*node, index, Some(majority)).await;
        }
        // This node stops last, after it has told the other outliers.
        if outliers.contains(&self.node) {
            self.stop_if_different(index, majority);
        }
        None
    }

    /// Returns this node's digests at an index, once that is applied. If the leader sent the
    /// majority's digests, compares them with its own.
    pub(crate) async fn answer_digest(
        &self,
        from: NodeId,
        index: u64,
        majority: Option<WireDigests>,
    ) -> Answer {
        self.wait_applied(index, APPLY_TIMEOUT).await;
        // This state is about to be replaced by the converted one.
        if self.progress.is_waiting() {
            return Answer::Digest { kept: None };
        }
        let kept = match self.state.view(|view| digest::kept(view, index)) {
            Ok(kept) => kept,
            Err(fault) => return failed(fault),
        };

        // Only the leader's report of the majority can stop this node.
        if let Some(majority) = majority
            && self.leader() == Some(from)
        {
            self.stop_if_different(index, majority.into());
        }
        Answer::Digest { kept: kept.map(Into::into) }
    }

    /// Stops this node if its digests at an index differ from the majority's. A false claim of
    /// divergence has no effect.
    fn stop_if_different(&self, index: u64, majority: Digests) {
        let kept = self.state.view(|view| digest::kept(view, index));
        match difference_text(index, kept.ok().flatten(), majority) {
            Some(text) => {
                tracing::error!("state: {text}");
                self.progress.stop_node(&text);
            }
            None => tracing::warn!(index, "digests: reported divergence is not confirmed locally"),
        }
    }
}

impl ComparisonState {
    /// Moves on to a newer index, and forgets the digests of nodes that are no longer members, or
    /// have restarted since.
    fn renew(&mut self, index: u64, boots: &BTreeMap<NodeId, u64>) {
        if index > self.index {
            self.index = index;
            self.reported.clear();
        }
        self.reported.retain(|node, (boot, _)| boots.get(node) == Some(boot));
        self.outliers.retain(|node, _| boots.contains_key(node));
    }

    /// Returns the members that have the index, and have not reported their digests there.
    fn to_ask(&self, reach: &BTreeMap<NodeId, u64>) -> Vec<NodeId> {
        let has_it = reach.iter().filter(|(_, matched)| **matched >= self.index);
        has_it.map(|(node, _)| *node).filter(|node| !self.reported.contains_key(node)).collect()
    }

    /// Records the outliers, and clears the members that were found equal.
    fn record(&mut self, outliers: &BTreeSet<NodeId>) {
        self.outliers.retain(|node, _| !self.reported.contains_key(node));
        self.outliers.extend(outliers.iter().map(|node| (*node, self.index)));
    }

    /// Returns the members whose state differs from the majority's.
    fn difference(&self) -> Option<Difference> {
        let index = self.outliers.values().copied().max()?;
        Some(Difference { index, majority: true, members: self.outliers.keys().copied().collect() })
    }
}

/// Returns the fatal error message if this node's digests, `kept`, differ from the majority's.
fn difference_text(index: u64, kept: Option<Digests>, majority: Digests) -> Option<String> {
    let kept = kept?;
    let what = match (kept.content == majority.content, kept.bookkeeping == majority.bookkeeping) {
        (true, true) => return None,
        (false, true) => "content",
        (true, false) => "books",
        (false, false) => "content and books",
    };
    Some(format!(
        "the state of this node differs from that of most members at entry {index} ({what}); \
         replace this member: remove it from another node with `nexus machine remove`, then join \
         again with an empty folder, and keep the old one for a report"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn digests(content: u8, bookkeeping: u8) -> Digests {
        Digests { content: [content; 32], bookkeeping: [bookkeeping; 32] }
    }

    fn reported(all: &[(NodeId, u8)]) -> BTreeMap<NodeId, Digests> {
        all.iter().map(|(node, content)| (*node, digests(*content, 0))).collect()
    }

    #[test]
    fn outliers_are_members_outside_the_majority() {
        let odd = |majority: u8, odd: &[NodeId]| Verdict::Outliers {
            majority: digests(majority, 0),
            outliers: odd.iter().copied().collect(),
        };
        for (what, all, expected) in [
            ("nobody", reported(&[]), Verdict::Same),
            ("one alone", reported(&[(NodeId(1), 7)]), Verdict::Same),
            ("two alike", reported(&[(NodeId(1), 7), (NodeId(2), 7)]), Verdict::Same),
            ("two that differ", reported(&[(NodeId(1), 7), (NodeId(2), 8)]), Verdict::Split),
            (
                "one of three",
                reported(&[(NodeId(1), 7), (NodeId(2), 8), (NodeId(3), 7)]),
                odd(7, &[NodeId(2)]),
            ),
            (
                "the first of three",
                reported(&[(NodeId(1), 8), (NodeId(2), 7), (NodeId(3), 7)]),
                odd(7, &[NodeId(1)]),
            ),
            (
                "three ways",
                reported(&[(NodeId(1), 7), (NodeId(2), 8), (NodeId(3), 9)]),
                Verdict::Split,
            ),
            (
                "half and half",
                reported(&[(NodeId(1), 7), (NodeId(2), 7), (NodeId(3), 8), (NodeId(4), 8)]),
                Verdict::Split,
            ),
            (
                "half is not a majority",
                reported(&[(NodeId(1), 7), (NodeId(2), 7), (NodeId(3), 8), (NodeId(4), 9)]),
                Verdict::Split,
            ),
            (
                "two odd ones of five, each in its way",
                reported(&[
                    (NodeId(1), 7),
                    (NodeId(2), 8),
                    (NodeId(3), 7),
                    (NodeId(4), 9),
                    (NodeId(5), 7),
                ]),
                odd(7, &[NodeId(2), NodeId(4)]),
            ),
        ] {
            assert_eq!(judge(&all), expected, "{what}");
        }
        let bookkeeping = BTreeMap::from([
            (NodeId(1), digests(7, 1)),
            (NodeId(2), digests(7, 2)),
            (NodeId(3), digests(7, 1)),
        ]);
        let expected =
            Verdict::Outliers { majority: digests(7, 1), outliers: BTreeSet::from([NodeId(2)]) };
        assert_eq!(judge(&bookkeeping), expected, "books count like content");
    }

    #[test]
    fn common_index_is_applied_by_all_reachable_members() {
        for (own, others, expected) in [
            (63, vec![], 0),
            (64, vec![], 64),
            (200, vec![], 192),
            (200, vec![130, 199], 128),
            (200, vec![10], 0),
            // A member that lags far behind does not hold up the others.
            (10_000, vec![9_999, 100], 9_984),
            // A member that is ahead of what this node has applied changes nothing.
            (200, vec![500], 192),
        ] {
            let found = common_index(own, others.iter().copied());
            assert_eq!(found, expected, "{own} {others:?}");
        }
    }

    #[test]
    fn compared_index_is_not_requested_again() {
        let boots = BTreeMap::from([(NodeId(1), 4), (NodeId(2), 9), (NodeId(3), 5)]);
        let reach = BTreeMap::from([(NodeId(2), 130), (NodeId(3), 120)]);
        let mut compared = ComparisonState::default();
        compared.renew(128, &boots);
        assert_eq!(compared.to_ask(&reach), [NodeId(2)], "3 does not have that entry yet");
        compared.reported =
            BTreeMap::from([(NodeId(1), (4, digests(7, 0))), (NodeId(2), (9, digests(7, 0)))]);
        let reach = BTreeMap::from([(NodeId(2), 130), (NodeId(3), 130)]);
        compared.renew(128, &boots);
        assert_eq!(compared.to_ask(&reach), [NodeId(3)]);
        compared.reported.insert(NodeId(3), (5, digests(8, 0)));
        compared.record(&BTreeSet::from([NodeId(3)]));
        assert_eq!(compared.to_ask(&reach), [NodeId(0); 0], "nothing is new");
        let odd = |members: &[NodeId], index| {
            Some(Difference { index, majority: true, members: members.to_vec() })
        };
        assert_eq!(compared.difference(), odd(&[NodeId(3)], 128));

        // A member that has restarted reports its state again, at the same index.
        compared.renew(128, &BTreeMap::from([(NodeId(1), 4), (NodeId(2), 10), (NodeId(3), 5)]));
        assert_eq!(compared.to_ask(&reach), [NodeId(2)]);

        // At the next index, all are asked. A member that is not compared there stays named.
        compared.renew(192, &boots);
        let reach = BTreeMap::from([(NodeId(2), 200)]);
        assert_eq!(compared.to_ask(&reach), [NodeId(2)]);
        compared.reported =
            BTreeMap::from([(NodeId(1), (4, digests(1, 0))), (NodeId(2), (9, digests(1, 0)))]);
        compared.record(&BTreeSet::new());
        assert_eq!(compared.difference(), odd(&[NodeId(3)], 128));

        // It was compared as equal, or removed.
        let mut removed = BTreeMap::clone(&boots);
        removed.remove(&NodeId(3));
        compared.renew(192, &removed);
        assert_eq!(compared.difference(), None);
    }

    #[test]
    fn only_a_locally_confirmed_divergence_stops_a_node() {
        let most = digests(7, 1);
        assert_eq!(difference_text(128, None, most), None, "nothing is kept of that index");
        assert_eq!(difference_text(128, Some(most), most), None);
        for (kept, named) in [
            (digests(8, 1), "(content)"),
            (digests(7, 2), "(books)"),
            (digests(8, 2), "(content and books)"),
        ] {
            let text = difference_text(128, Some(kept), most).unwrap();
            assert!(text.contains("entry 128") && text.contains(named), "{text}");
            assert!(text.contains("replace this member"), "{text}");
        }
    }
}
