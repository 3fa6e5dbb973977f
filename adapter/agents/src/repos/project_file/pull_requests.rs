//! The table `pull_requests` of `.nexus.toml`.

use toml::de::DeValue;

use super::additions::check_place;
use super::patterns;

const DEFAULT_BRANCH: &str = "nexus/task-{id}";
const PATTERN_BYTES_MAX: usize = 100;
/// The length of a title in a branch's name.
const TITLE_CHARS_MAX: usize = 40;

/// A team's conventions for pull requests.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PullRequestRules {
    /// The pattern of branch names.
    branch_name: Option<String>,
    /// True if pull requests are opened as drafts.
    pub is_draft: bool,
    /// The review bots whose comments go to the agent.
    pub trusted_bots: Vec<String>,
    /// True if Gitea blocks outdated pull requests, which it tells only its administrators.
    pub must_be_up_to_date: bool,
}

impl PullRequestRules {
    pub(super) fn parse(value: &DeValue<'_>) -> Result<Self, String> {
        let why = "pull_requests must be a table: write [pull_requests] above its keys";
        let mut rules = Self::default();
        for (key, value) in value.as_table().ok_or(why)? {
            let key: &str = key.get_ref();
            let value = value.get_ref();
            check_place(key, "pull_requests")?;
            match key {
                "branch_name" => {
                    let why = "branch_name must be a valid name of a branch with {id} in it, such \
                               as \"feature/{id}-{title}\"";
                    let pattern = value.as_str().map(str::trim).filter(|it| is_pattern(it));
                    rules.branch_name = Some(pattern.ok_or(why)?.to_owned());
                }
                "draft" => {
                    rules.is_draft =
                        value.as_bool().ok_or("draft must be true or false, without quotes")?;
                }
                "trusted_bots" => {
                    let why = "trusted_bots must be a list of names, such as [\"Copilot\"]";
                    rules.trusted_bots = patterns(value).ok_or(why)?;
                }
                "up_to_date" => {
                    let why = "up_to_date must be true or false, without quotes";
                    rules.must_be_up_to_date = value.as_bool().ok_or(why)?;
                }
                _ => {
                    return Err(format!(
                        "unknown key {key:?} in [pull_requests]: use branch_name, draft, \
                         trusted_bots or up_to_date"
                    ));
                }
            }
        }
        Ok(rules)
    }

    /// Returns the name of a task's branch.
    #[must_use]
    pub fn branch_of(&self, id: u64, title: &str) -> String {
        let title = title.to_ascii_lowercase();
        let words = title.split(|it: char| !it.is_ascii_alphanumeric()).filter(|it| !it.is_empty());
        let slug = format!("{:.TITLE_CHARS_MAX$}", Vec::from_iter(words).join("-"));
        let slug = Some(slug.trim_end_matches('-')).filter(|it| !it.is_empty() && *it != "lock");
        let pattern = self.branch_name.as_deref().unwrap_or(DEFAULT_BRANCH);
        pattern.replace("{id}", &id.to_string()).replace("{title}", slug.unwrap_or("task"))
    }
}

fn is_pattern(pattern: &str) -> bool {
    let name = pattern.replace("{id}", "1").replace("{title}", "a");
    let is_part = |part: &str| {
        part.starts_with(|it: char| it.is_ascii_alphanumeric())
            && part.chars().all(|it| it.is_ascii_alphanumeric() || "-_.".contains(it))
            && part.split('.').all(|piece| !piece.is_empty() && piece != "lock")
    };
    pattern.contains("{id}") && pattern.len() <= PATTERN_BYTES_MAX && name.split('/').all(is_part)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::repos::ProjectFile;

    fn parse(keys: &str) -> Result<PullRequestRules, String> {
        ProjectFile::parse(format!("\u{feff}[pull_requests]\r\n{keys}").as_bytes())
            .map(|file| file.pull_requests)
    }

    #[test]
    fn branch_follows_the_pattern() {
        let rules = parse("branch_name = 'feature/{id}-{title}'").unwrap();
        assert_eq!(rules.branch_of(7, "Fix: the Cart (again)!"), "feature/7-fix-the-cart-again");
        assert_eq!(rules.branch_of(7, "购物车"), "feature/7-task");
        assert_eq!(parse("").unwrap().branch_of(7, "Cart"), "nexus/task-7");
    }

    #[test]
    fn wrong_keys_and_values_are_named() {
        for (keys, words) in [
            ("branch_name = 'feature/{title}'", "{id}"),
            ("branch_name = 'a..b/{id}'", "valid name"),
            ("branch_name = '{id}/{name}'", "valid name"),
            ("draft = 'yes'", "true or false"),
            ("trusted_bots = 'Copilot'", "a list"),
            ("up_to_date = 'yes'", "true or false"),
            ("check = 'make'", "move it above"),
            ("drafts = true", "unknown key"),
        ] {
            assert!(parse(keys).unwrap_err().contains(words), "{keys}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig {
            rng_seed: proptest::test_runner::RngSeed::Fixed(66),
            ..ProptestConfig::default()
        })]

        #[test]
        fn any_title_gives_a_valid_branch(title in "(.|\\.\\.|lock|/){0,60}") {
            let rules = parse("branch_name = '{title}/{id}.{title}'").unwrap();
            let name = rules.branch_of(1, &title) + "{id}";
            prop_assert!(is_pattern(&name), "{}", name);
        }
    }
}
