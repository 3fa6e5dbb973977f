//! Formats texts and git commands for messages and for the log.

/// The start of each problem that the merge queue records. Reaching origin does not end those.
pub(crate) const QUEUE_PROBLEM: &str = "the merge queue ";

/// Returns a text in at most `chars_max` characters. A longer one loses its middle, because errors
/// start with the cause and end with the fix.
pub(crate) fn clipped(text: &str, chars_max: usize) -> String {
    let count = text.chars().count();
    if count <= chars_max {
        return text.to_owned();
    }
    let half = chars_max.saturating_sub(1) / 2;
    text.chars().take(half).chain(['…']).chain(text.chars().skip(count - half)).collect()
}

/// Returns a command such as `git push nexus main`, with the branch quoted for a shell.
pub(crate) fn git_command(verb: &str, branch: &str) -> String {
    format!("`git {verb} nexus {}`", nexus_vendors::install::quoted(branch))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn git_command_quotes_an_odd_branch() {
        assert_eq!(git_command("pull", "release/1.2"), "`git pull nexus release/1.2`");
        assert_eq!(git_command("pull", "a;b"), "`git pull nexus 'a;b'`");
    }

    #[test]
    fn long_text_keeps_its_start_and_end() {
        assert_eq!(clipped("größer", 6), "größer");
        assert_eq!(clipped("größer", 5), "gr…er");
    }
}
