//! Reads the rules of a branch on GitHub, which has both branch protections and rulesets.

use serde_json::Value;

use super::GitHub;
use crate::forges::api::{encoded, is_set, items, text};
use crate::forges::{ForgeResult, MergeRules};

impl GitHub {
    pub(super) fn read_rules(&self, branch: &str) -> ForgeResult<MergeRules> {
        let branch = encoded(branch);
        let protected = self.0.get_if_allowed(&format!("branches/{branch}"))?;
        let rulesets = self.0.get_if_allowed(&format!("rules/branches/{branch}?per_page=100"))?;
        let rulesets = rulesets.unwrap_or_default();
        let rules = items(&rulesets, "");

        let mut required = Vec::new();
        // Without the branch's protection, the list may be incomplete, and so all checks count.
        if let Some(protected) = &protected {
            let names = items(protected, "/protection/required_status_checks/contexts");
            required.extend(names.iter().filter_map(Value::as_str).map(str::to_owned));
            let checks =
                rules.iter().flat_map(|it| items(it, "/parameters/required_status_checks"));
            required.extend(checks.map(|check| text(check, "/context").to_owned()));
        }

        let only_rebases =
            rules.iter().any(|rule| items(rule, "/parameters/allowed_merge_methods") == ["rebase"])
                || self.0.only_rebases(["/allow_merge_commit", "/allow_squash_merge"])?;
        let requires_workflows = rules.iter().any(|rule| text(rule, "/type") == "workflows");
        let push_needs_approval = rules.iter().any(|rule| {
            is_set(rule, "/parameters/dismiss_stale_reviews_on_push")
                || is_set(rule, "/parameters/require_last_push_approval")
        });
        Ok(MergeRules {
            required,
            requires_workflows,
            only_rebases,
            push_needs_approval,
            ..MergeRules::default()
        })
    }
}
