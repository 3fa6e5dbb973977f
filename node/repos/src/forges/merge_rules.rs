//! The conditions that a forge sets for a merge into a branch.

use super::{CheckRun, CheckState};

/// The characters of Gitea's patterns, other than `*`, that are not evaluated.
const UNKNOWN_SYNTAX: [char; 4] = ['?', '[', '{', '\\'];

/// The rules of one branch.
#[derive(Clone, Debug, Default)]
pub(crate) struct MergeRules {
    /// The names of the checks that must pass.
    pub(super) required: Vec<String>,
    /// True if a `*` in those names stands for any text.
    pub(super) has_patterns: bool,
    /// On GitHub: true if whole workflows must pass too. The rule does not name their jobs.
    pub(crate) requires_workflows: bool,
    /// True if an approval no longer counts after a push.
    pub(crate) push_needs_approval: bool,
    /// True if neither a merge commit nor squashing is allowed.
    pub(crate) only_rebases: bool,
    /// On Gitea: true if a pull request has to contain the head of the branch.
    pub(crate) blocks_outdated: bool,
    /// True if the branch has a rule that may say so, which the login cannot read.
    pub(super) may_block_outdated: bool,
}

impl MergeRules {
    /// Returns whether a check's result matters. Where none is required, all do: people would not
    /// merge a red pull request just because the forge lets them.
    pub(crate) fn counts(&self, check: &str) -> bool {
        let may_match = |name: &String| self.matches(name, check) != Some(false);
        self.required.is_empty() || self.required.iter().any(may_match)
    }

    /// Returns whether a required check has failed, or has not run to its end. The cause may then
    /// be an optional one: many projects require only a job that needs all others.
    pub(crate) fn has_unmet(&self, checks: &[CheckRun]) -> bool {
        checks.iter().filter(|check| self.counts(&check.name)).any(|check| {
            check.is_skipped || matches!(check.state, CheckState::Failed | CheckState::Cancelled)
        })
    }

    /// Returns whether all required checks have been reported, and have passed.
    pub(crate) fn have_passed(&self, checks: &[CheckRun]) -> bool {
        let mut required = checks.iter().filter(|check| self.counts(&check.name));
        required.all(|check| check.state == CheckState::Passed) && self.missing(checks).is_empty()
    }

    /// Returns the required checks that are not among these.
    pub(crate) fn missing(&self, checks: &[CheckRun]) -> Vec<String> {
        let is_missing = |name: &&String| {
            checks.iter().all(|check| self.matches(name, &check.name) == Some(false))
        };
        self.required.iter().filter(is_missing).cloned().collect()
    }

    /// Compares a check with a required name; `None` for a pattern that is not understood.
    fn matches(&self, required: &str, check: &str) -> Option<bool> {
        if !self.has_patterns {
            return Some(required == check);
        }
        (!required.contains(UNKNOWN_SYNTAX)).then(|| matches_pattern(required, check))
    }
}

fn matches_pattern(pattern: &str, text: &str) -> bool {
    let Some((start, rest)) = pattern.split_once('*') else { return pattern == text };
    let (middle, end) = rest.rsplit_once('*').unwrap_or(("", rest));
    let between = text.strip_prefix(start).and_then(|text| text.strip_suffix(end));

    let Some(mut left) = between else { return false };
    for part in middle.split('*') {
        let Some((_, after)) = left.split_once(part) else { return false };
        left = after;
    }
    true
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn rules(required: &[&str]) -> MergeRules {
        let required = required.iter().map(|it| (*it).to_owned()).collect();
        MergeRules { required, has_patterns: true, ..MergeRules::default() }
    }

    #[test]
    fn only_required_checks_count_if_there_are_any() {
        let preview = CheckRun { name: "preview".into(), ..CheckRun::default() };
        assert!(rules(&[]).counts("preview") && !rules(&["ci/*"]).counts("preview"));
        assert!(rules(&["ci/* (*)"]).counts("ci/test (push)") && !rules(&["a*a"]).counts("a"));
        assert_eq!(rules(&["ci/*", "pre*"]).missing(&[preview]), ["ci/*"]);
        assert!(rules(&["{a,b}"]).counts("preview"), "an unknown pattern hides no failure");
    }

    proptest! {
        #![proptest_config(ProptestConfig {
            rng_seed: proptest::test_runner::RngSeed::Fixed(86),
            ..ProptestConfig::default()
        })]

        #[test]
        fn star_matches_any_text(pattern in "[aé*]{0,8}", text in "[aé]{0,3}") {
            prop_assert!(matches_pattern(&pattern, &pattern.replace('*', &text)));
        }
    }
}
