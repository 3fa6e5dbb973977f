//! The repository of a folder: its HEAD, history, remotes and settings.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use nexus_git::{Checkout, GitError};

/// Limits the offered commits. Two clones of one project rarely differ by more.
const OFFERED_MAX: &str = "--max-count=200";
/// The marker files of operations in progress, each with the operation's name.
const OPERATION_MARKERS: [(&str, &str); 6] = [
    ("MERGE_HEAD", "merge"),
    ("rebase-merge", "rebase"),
    ("rebase-apply", "rebase"),
    ("CHERRY_PICK_HEAD", "cherry-pick"),
    ("REVERT_HEAD", "revert"),
    ("BISECT_LOG", "bisection"),
];
/// Settings that affect how files are checked out.
const CHECKOUT_SETTINGS: [&str; 7] = [
    "core.filemode",
    "core.ignorecase",
    "core.symlinks",
    "core.precomposeunicode",
    "core.excludesfile",
    "core.autocrlf",
    "core.eol",
];
/// The settings for line endings.
pub(super) const LINE_ENDING_SETTINGS: [&str; 2] = ["core.autocrlf", "core.eol"];

/// A repository with a work tree.
#[derive(Debug)]
pub(super) struct Repository {
    pub(super) checkout: Checkout,
    pub(super) commit: Option<String>,
    /// `None` for a detached HEAD.
    pub(super) branch: Option<String>,
}

impl Repository {
    /// Returns the repository that contains a folder; `None` if there is none.
    pub(super) fn find(folder: &Path) -> Result<Option<Self>, GitError> {
        let Some(checkout) = Checkout::find(folder)? else { return Ok(None) };
        let git = &checkout.git;
        let branch = git.line(&["symbolic-ref", "-q", "HEAD"])?;
        Ok(Some(Self {
            commit: git.line(&["rev-parse", "-q", "--verify", "HEAD^{commit}"])?,
            branch: branch.and_then(|name| Some(name.strip_prefix("refs/heads/")?.to_owned())),
            checkout,
        }))
    }

    /// Returns the newest commits, starting with HEAD.
    pub(super) fn commits(&self) -> Result<Vec<String>, GitError> {
        if self.commit.is_none() {
            return Ok(Vec::new());
        }
        Ok(lines(&self.checkout.git.run(&["rev-list", OFFERED_MAX, "HEAD"])?))
    }

    /// Returns those of the commits that the repository has with their complete history.
    pub(super) fn known(&self, commits: &[String]) -> Result<Vec<String>, GitError> {
        let query: String =
            commits.iter().filter(|id| is_id(id)).map(|id| format!("{id}\n")).collect();
        let present = self.checkout.git.run_with_input(
            &["cat-file", "--batch-check=%(objecttype) %(objectname)"],
            query.as_bytes(),
        )?;
        let present = lines(&present);
        let mut present: Vec<_> =
            present.iter().filter_map(|line| line.strip_prefix("commit ")).collect();
        if present.is_empty() {
            return Ok(Vec::new());
        }
        // An unreachable commit may be left from a deleted branch, and lack its ancestors.
        let wanted = present.join("\n") + "\n--not\n--all\n";
        let unreferenced =
            lines(&self.checkout.git.run_with_input(&["rev-list", "--stdin"], wanted.as_bytes())?);
        present.retain(|id| !unreferenced.iter().any(|unreferenced| unreferenced == id));
        Ok(present.into_iter().map(str::to_owned).collect())
    }

    /// Returns the name of the operation in progress, such as a merge.
    pub(super) fn operation_in_progress(&self) -> Option<&'static str> {
        OPERATION_MARKERS
            .into_iter()
            .find(|(file, _)| self.checkout.own.join(file).exists())
            .map(|(_, what)| what)
    }

    /// Returns whether the object format is SHA-256.
    pub(super) fn is_sha256(&self) -> bool {
        self.checkout.config.get("extensions.objectformat") == Some("sha256")
    }

    /// Returns the settings that affect how files are checked out.
    pub(super) fn settings(&self) -> BTreeMap<String, String> {
        let value = |name: &str| Some((name.to_owned(), self.checkout.config.get(name)?.into()));
        CHECKOUT_SETTINGS.into_iter().filter_map(value).collect()
    }

    /// Returns the URLs of the remotes, without credentials.
    pub(super) fn remotes(&self) -> BTreeMap<String, String> {
        let urls = self.checkout.config.each("remote", "url");
        urls.map(|(name, url)| (name.to_owned(), without_secrets(url))).collect()
    }

    /// Returns the line-ending settings that are set.
    pub(super) fn line_ending_settings(&self) -> BTreeMap<String, String> {
        let mut settings = self.settings();
        settings.retain(|name, _| LINE_ENDING_SETTINGS.contains(&name.as_str()));
        settings
    }

    /// Returns the boundary commits of a shallow clone.
    pub(super) fn shallow(&self) -> Vec<String> {
        lines(&fs::read(self.checkout.common.join("shallow")).unwrap_or_default())
    }
}

/// Returns whether a text is an object id. Other text must not reach git's arguments.
pub(super) fn is_id(text: &str) -> bool {
    matches!(text.len(), 40 | 64) && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

fn without_secrets(url: &str) -> String {
    let Some((scheme, rest)) = url.split_once("://") else { return url.to_owned() };
    let end = rest.find('/').unwrap_or(rest.len());
    let (host, path) = rest.split_at(end);
    let Some((user, host)) = host.rsplit_once('@') else { return url.to_owned() };
    match user.split(':').next() {
        // An SSH user name is no secret, and the URL does not work without it.
        Some(user) if scheme.ends_with("ssh") => format!("{scheme}://{user}@{host}{path}"),
        _ => format!("{scheme}://{host}{path}"),
    }
}

fn lines(output: &[u8]) -> Vec<String> {
    String::from_utf8_lossy(output).lines().map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn remote_urls_lose_their_credentials() {
        for (url, left) in [
            ("https://ana:token@git.example/a.git", "https://git.example/a.git"),
            ("https://token@git.example", "https://git.example"),
            ("https://git.example/@scope/a", "https://git.example/@scope/a"),
            ("ssh://git:secret@git.example:22/a", "ssh://git@git.example:22/a"),
            ("git@git.example:a.git", "git@git.example:a.git"),
            ("/srv/git/a.git", "/srv/git/a.git"),
        ] {
            assert_eq!(without_secrets(url), left);
        }
    }
}
