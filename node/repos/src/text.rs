//! Formats texts and git commands for messages and for the log.

/// Returns how to log in, if an error of git is about a missing or refused login.
pub(crate) fn login_problem(error: &str) -> Option<String> {
    let signs = ["read Username for '", "read Password for '", "Authentication failed for '"];
    let (_, url) = signs.into_iter().find_map(|sign| error.split_once(sign))?;
    let host = url.split(['/', '\'']).nth(2)?.rsplit('@').next()?;
    Some(format!(
        "git's login for {host} is missing or expired: store a valid access token in git's \
         credential helper, so that `git push origin` works without a prompt"
    ))
}

/// Disables the issue references, mentions and GitLab quick actions in an untrusted text. Their
/// signs become full-width characters, which forges ignore, so `closes #2` closes nothing.
#[must_use]
pub fn without_references(text: &str) -> String {
    let lower = text.to_ascii_lowercase();
    let replace = |(at, sign): (usize, char)| {
        let before = lower.get(..at).unwrap_or_default();
        let after = lower.get(at + sign.len_utf8()..).unwrap_or_default();
        let has_number = after.starts_with(|it: char| it.is_ascii_digit());
        let has_word = after.starts_with(|it: char| !it.is_whitespace() && it != '#');
        let paths = ["/issues", "/pull", "/pulls", "/merge_requests", "/work_items"];
        let is_link = paths.iter().any(|path| before.ends_with(path));
        match sign {
            '#' if has_word => '＃',
            '!' if has_number => '！',
            '-' if has_number && ["gh", "gl"].iter().any(|it| before.ends_with(it)) => '－',
            '&' if ["num;", "excl;", "commat;"].iter().any(|it| after.starts_with(it)) => '＆',
            // An email address stays as it is.
            '@' if has_word && !before.ends_with(|it: char| it.is_ascii_alphanumeric()) => '＠',
            '/' if before.is_empty() || before.ends_with('\n') || (is_link && has_number) => '／',
            _ => sign,
        }
    };
    text.char_indices().map(replace).collect()
}

/// Returns a command such as `git push nexus main`, with the branch quoted for a shell.
pub(crate) fn git_command(verb: &str, branch: &str) -> String {
    format!("`git {verb} nexus {}`", nexus_vendors::install::quoted(branch))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn references_mentions_and_quick_actions_are_disabled() {
        let safe = without_references("Fix x; closes #2, a/b!3, GH-4, h/issues/5 @all\n/merge");
        assert_eq!(safe, "Fix x; closes ＃2, a/b！3, GH－4, h/issues／5 ＠all\n／merge");
        for text in [safe.as_str(), "## Größe in C# and src/a.rs! By <ann@example.com>"] {
            assert_eq!(without_references(text), text);
        }
    }

    #[test]
    fn failed_login_names_only_the_host() {
        let error = "could not read Password for 'http://secret@host:3': terminal prompts disabled";
        assert!(login_problem(error).unwrap().starts_with("git's login for host:3 is missing"));
        assert_eq!(login_problem("connection refused"), None);
    }

    #[test]
    fn git_command_quotes_an_odd_branch() {
        assert_eq!(git_command("pull", "release/1.2"), "`git pull nexus release/1.2`");
        assert_eq!(git_command("pull", "a;b"), "`git pull nexus 'a;b'`");
    }
}
