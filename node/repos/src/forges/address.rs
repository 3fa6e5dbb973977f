//! Reads the web address of a repository from the URL of a git remote.

use std::fmt;
use std::path::Path;

use data_encoding::HEXLOWER;
use nexus_domain::limits::repos::ORIGIN_CHARS_MAX;
use reqwest::Url;
use sha2::{Digest as _, Sha256};

/// The web address of a repository, without credentials.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Address {
    /// `http` only if the URL says so, and otherwise `https`.
    pub(super) scheme: &'static str,
    pub(super) host: String,
    pub(super) port: Option<u16>,
    /// The path, such as `acme/shop`.
    pub(super) path: String,
}

impl Address {
    /// Parses a remote's URL; `None` for a folder. `resolve` returns the host of an ssh alias.
    pub(super) fn parse(remote: &str, resolve: fn(&str) -> Option<String>) -> Option<Self> {
        let address = Self::parse_any(remote, resolve)?;
        let is_plain = |it: u8| it.is_ascii_alphanumeric() || b"/-_.+".contains(&it);
        (address.path.bytes().all(is_plain) && address.path.contains('/')).then_some(address)
    }

    /// Like [`Self::parse`], also for a path that no forge has.
    fn parse_any(remote: &str, resolve: fn(&str) -> Option<String>) -> Option<Self> {
        let is_helper = |name: &str| !name.contains(['/', '[', ':']);
        if remote.split_once("::").is_some_and(|(name, _)| is_helper(name)) {
            return None;
        }
        let url = if remote.contains("://") {
            Url::parse(remote).ok()?
        } else {
            let (host, path) = remote.split_once(':').filter(|(host, _)| !host.contains('/'))?;
            Url::parse(&format!("ssh://{host}/{path}")).ok()?
        };
        let named = url.host_str().filter(|host| !host.starts_with('-'))?.to_owned();
        let (scheme, host, port) = match url.scheme() {
            "http" => ("http", named, url.port()),
            "https" => ("https", named, url.port()),
            "ssh" | "git+ssh" | "git" => ("https", resolve(&named).unwrap_or(named), None),
            _ => return None,
        };
        let host = match host.to_ascii_lowercase().as_str() {
            "ssh.github.com" | "www.github.com" => "github.com".to_owned(),
            "altssh.gitlab.com" => "gitlab.com".to_owned(),
            other => other.to_owned(),
        };
        let path = url.path().trim_matches('/');
        let path = path.strip_suffix(".git").unwrap_or(path).to_owned();
        Some(Self { scheme, host, port, path })
    }

    /// Returns the host, with its port if that is not the default.
    pub(super) fn authority(&self) -> String {
        self.port.map_or_else(|| self.host.clone(), |port| format!("{}:{port}", self.host))
    }

    /// Returns the base URL of Gitea's API, and `owner/name`. Gitea may be served below a path.
    pub(super) fn gitea_api(&self) -> (String, &str) {
        let start = self.path.rmatch_indices('/').nth(1).map_or(0, |(at, _)| at + 1);
        let (prefix, name) = self.path.split_at(start);
        (format!("{}://{}/{prefix}api/v1", self.scheme, self.authority()), name)
    }
}

impl fmt::Display for Address {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}://{}/{}", self.scheme, self.authority(), self.path)
    }
}

/// Returns a remote's address in a form that is equal for all clones of one repository, whatever
/// their protocol, port and user. It never has credentials, because the log stores it.
pub(crate) fn origin_address(
    remote: &str,
    clone: &Path,
    resolve: fn(&str) -> Option<String>,
) -> String {
    let address = if let Some(Address { host, path, .. }) = Address::parse_any(remote, resolve) {
        format!("{host}/{}", path.to_lowercase())
    } else if let Some(folder) =
        remote.strip_prefix("file://").or((!remote.contains(':')).then_some(remote))
    {
        let folder = clone.join(folder);
        let real = folder.canonicalize().unwrap_or(folder).display().to_string();
        real.trim_end_matches('/').trim_end_matches(".git").trim_end_matches('/').to_owned()
    } else {
        // The URL of a remote helper may have a secret anywhere.
        format!("sha256:{}", HEXLOWER.encode(&Sha256::digest(remote)))
    };
    address.chars().filter(|it| !it.is_control()).take(ORIGIN_CHARS_MAX).collect()
}

/// Returns the number in an issue's URL, if the issue belongs to the repository with this page.
pub(crate) fn issue_number(page: &str, url: &str) -> Option<u64> {
    let url = url.trim().split(['#', '?']).next()?.to_ascii_lowercase();
    let rest = url.strip_prefix(page.to_ascii_lowercase().as_str())?;
    let folders = ["/issues/", "/-/issues/", "/-/work_items/"];
    let number = folders.into_iter().find_map(|folder| rest.strip_prefix(folder))?;
    number.trim_end_matches('/').parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(remote: &str) -> Option<Address> {
        Address::parse(remote, |host| (host == "work").then(|| "git.example".to_owned()))
    }

    #[test]
    fn remote_urls_lead_to_the_repository_page() {
        for (remote, page) in [
            ("git@github.com:acme/shop.git", "https://github.com/acme/shop"),
            ("ssh://git@ssh.github.com:443/acme/shop", "https://github.com/acme/shop"),
            ("work:/acme/web/shop.git/", "https://git.example/acme/web/shop"),
            ("http://anna:secret@Git.Example:3000/a/b.git", "http://git.example:3000/a/b"),
        ] {
            assert_eq!(parse(remote).unwrap().to_string(), page);
        }
        for remote in ["/srv/a:b/c.git", "../b", "file:///a/b", "-oX:a/b", "work:b", "work:a/:b"] {
            assert_eq!(parse(remote), None, "{remote}");
        }
    }

    fn origin(remote: &str) -> String {
        origin_address(remote, Path::new("/nowhere/shop"), |it| {
            (it == "work").then(|| "git.example".into())
        })
    }

    #[test]
    fn spellings_of_one_origin_have_one_address_without_credentials() {
        for prefix in ["https://", "http://ann:secret@", "ssh://git@", "git://"] {
            for host in ["git.example", "Git.Example:2222"] {
                for path in ["acme/shop", "Acme/Shop.git", "acme/shop.git/"] {
                    assert_eq!(origin(&format!("{prefix}{host}/{path}")), "git.example/acme/shop");
                }
            }
        }
        assert_eq!(origin("git@work:acme/shop.git"), "git.example/acme/shop");
        assert_eq!(origin("work:shop"), "git.example/shop");
        for folder in ["/nowhere/shop.git", "file:///nowhere/shop.git/", "/nowhere/shop/.git"] {
            assert_eq!(origin(folder), "/nowhere/shop");
        }
        assert_ne!(origin("git@work:ben/shop"), origin("git@work:acme/shop"));
        assert_ne!(origin("git@mirror:acme/shop"), origin("git@work:acme/shop"));
        for helper in
            ["gcrypt::https://ann:secret@host/a", "ext::tunnel secret", "s3://a:secret@b/c"]
        {
            assert!(!origin(helper).contains("secret"), "{}", origin(helper));
        }
    }

    #[test]
    fn gitea_may_be_served_below_a_path() {
        let address = parse("https://git.example/tea/acme/shop.git").unwrap();
        assert_eq!(address.gitea_api(), ("https://git.example/tea/api/v1".into(), "acme/shop"));
    }

    #[test]
    fn issue_must_belong_to_the_repository() {
        let number = |url: &str| issue_number("https://git.example/Acme/shop", url);
        assert_eq!(number("https://git.example/acme/shop/issues/7#note"), Some(7));
        assert_eq!(number("https://git.example/Acme/shop/-/work_items/7/"), Some(7));
        assert_eq!(number("https://git.example/acme/shop2/issues/7"), None);
        assert_eq!(number("https://git.example/acme/shop/issues/7/../8"), None);
        assert_eq!(number("https://other.example/acme/shop/issues/7"), None);
    }
}
