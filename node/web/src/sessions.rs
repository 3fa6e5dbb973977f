//! The sessions of the web UI: a browser signs in with a login link that works once.
//!
//! A session has a random path prefix and a cookie that is restricted to that prefix, and a request
//! needs both (see [`super::session_path`]). `browsers.json` in the data folder keeps only the hash
//! of the cookie. It also records which session created a phone or an invite, so that revoking the
//! session revokes those as well.

use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard};

use axum::http::HeaderMap;
use axum::http::header::{COOKIE, USER_AGENT};
use data_encoding::HEXLOWER;
use nexus_contract::ApiError;
use nexus_contract::browsers::{BrowserList, BrowserView};
use nexus_node_format::time;
use nexus_rt::{Clock, Jobs, JsonFile};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::phone_hosts::{Route, base_url};
use crate::{ENTER, session_path};

/// The file in the data folder.
const FILE: &str = "browsers.json";
/// The lifetime of a login link.
const LINK_MILLIS: u64 = 10 * 60 * 1_000;
/// The maximum number of open login links. The oldest is dropped.
const LINKS_MAX: usize = 16;
/// The maximum number of sessions. One more revokes the oldest.
const BROWSERS_MAX: usize = 100;
/// The lifetime of a session: 30 days from signing in.
const SESSION_MILLIS: u64 = 30 * 24 * 60 * 60 * 1_000;
/// The resolution of a browser's last-seen time.
const SEEN_MILLIS: u64 = 60 * 60 * 1_000;
/// The number of random bytes in a key.
const KEY_BYTES: usize = 20;
/// The number of random bytes in an id, which is not secret.
const ID_BYTES: usize = 4;

/// The session of a browser.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Browser {
    /// The id by which it is revoked.
    pub(crate) id: String,
    /// The signed-in person: `person:NAME`.
    pub(crate) person: String,
    /// Set if it signed in as a phone, over the LAN.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) phone: bool,
    /// The host in a phone's login link. Its cookie works only there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    host: Option<String>,
    /// Set if that host was this machine's address. Earlier versions set it only for a VPN.
    #[serde(rename = "overVpn", default, skip_serializing_if = "std::ops::Not::not")]
    has_own_address: bool,
    /// The hash of its cookie; empty once it is revoked.
    key: String,
    /// The secret of its path prefix. Earlier versions wrote none: their cookies went to every port
    /// of the host, so those sessions are not accepted.
    #[serde(default)]
    path_key: String,
    /// The session that created its login link; `None` for `nexus open`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    created_by: Option<String>,
    /// The invites that it created. The record outlives the session until they are closed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    invites: Vec<String>,
    device: String,
    since: u64,
    seen: u64,
}

impl Browser {
    /// Returns the path prefix of its pages.
    pub(crate) fn prefix(&self) -> String {
        session_path::prefix(&self.path_key)
    }

    fn is_active(&self, now: u64) -> bool {
        let is_valid = !self.key.is_empty() && !self.path_key.is_empty();
        is_valid && now < self.since.saturating_add(SESSION_MILLIS)
    }
}

/// A link that was not opened yet.
#[derive(Debug)]
struct LoginLink {
    key: String,
    person: String,
    /// The host in the link, if it is for a phone.
    host: Option<String>,
    /// Set if that host is this machine's address.
    has_own_address: bool,
    created_by: Option<String>,
    expires_at: u64,
}

#[derive(Debug, Default)]
struct Inner {
    browsers: Vec<Browser>,
    links: Vec<LoginLink>,
}

impl Inner {
    /// Revokes a session and everything that it created, transitively. Returns the sessions' ids.
    fn revoke(&mut self, id: &str) -> Vec<String> {
        let mut revoked = Vec::new();
        let mut next = vec![id.to_owned()];
        while let Some(id) = next.pop() {
            self.links.retain(|link| link.created_by.as_ref() != Some(&id));
            for browser in &mut self.browsers {
                if browser.id == id {
                    browser.key.clear();
                    revoked.push(id.clone());
                } else if browser.created_by.as_ref() == Some(&id) && !browser.key.is_empty() {
                    next.push(browser.id.clone());
                }
            }
        }
        revoked
    }
}

/// The web UI sessions and login links of this node.
#[derive(Debug)]
pub(crate) struct SessionStore {
    file: JsonFile<Vec<Browser>>,
    cookie: String,
    clock: Arc<dyn Clock>,
    jobs: Jobs,
    inner: Mutex<Inner>,
    /// Allows one write at a time, so that an older list never replaces a newer one.
    saving: tokio::sync::Mutex<()>,
}

impl SessionStore {
    /// Loads the sessions. `token` is this machine's, and makes the cookie's name.
    pub(crate) fn open(data: &Path, token: &str, clock: Arc<dyn Clock>, jobs: Jobs) -> Self {
        let file = JsonFile::new(data.join(FILE));
        let browsers = file.load();
        let own: String = hash(token).chars().take(8).collect();
        let inner = Mutex::new(Inner { browsers: browsers.unwrap_or_default(), links: Vec::new() });
        let saving = tokio::sync::Mutex::default();
        Self { file, cookie: format!("nexus-{own}"), clock, jobs, inner, saving }
    }

    /// Locks the sessions and drops expired entries. Also returns the current time.
    fn lock(&self) -> (MutexGuard<'_, Inner>, u64) {
        let mut inner = nexus_rt::lock(&self.inner);
        let now = self.clock.wall_millis();
        inner.links.retain(|link| link.expires_at > now);
        inner.browsers.retain(|browser| {
            browser.is_active(now) || (browser.key.is_empty() && !browser.invites.is_empty())
        });
        (inner, now)
    }

    /// Returns whether a phone is signed in, or has an open link.
    pub(crate) fn has_phones(&self) -> bool {
        let (inner, now) = self.lock();
        inner.browsers.iter().any(|browser| browser.phone && browser.is_active(now))
            || inner.links.iter().any(|link| link.host.is_some())
    }

    /// Returns the hosts of the phones that are signed in, or have an open link.
    pub(crate) fn phone_hosts(&self) -> Vec<String> {
        let (inner, now) = self.lock();
        let active = inner.browsers.iter().filter(|browser| browser.is_active(now));
        let of_links = inner.links.iter().map(|link| &link.host);
        active.map(|browser| &browser.host).chain(of_links).flatten().cloned().collect()
    }

    /// Returns the routes of the phones that are signed in, or have an open link.
    pub(crate) fn phone_routes(&self) -> Vec<Route> {
        let (inner, now) = self.lock();
        let phones = inner.browsers.iter().filter(|it| it.phone && it.is_active(now));
        let links = inner.links.iter().filter(|link| link.host.is_some());
        let of_links = links.map(|link| (link.host.clone(), link.has_own_address));
        let all = phones.map(|phone| (phone.host.clone(), phone.has_own_address)).chain(of_links);
        all.map(|(host, was_own)| Route { host, was_own }).collect()
    }

    /// Records that the host of open links is this machine's address. Their sessions keep the mark.
    pub(crate) fn mark_own_address(&self, host: &str) {
        let (mut inner, _now) = self.lock();
        for link in &mut inner.links {
            link.has_own_address |= link.host.as_deref() == Some(host);
        }
    }

    /// Creates the key of a login link, and returns it with its expiry. Returns `None` if the
    /// session that asks for it has ended.
    pub(crate) fn create_link(
        &self,
        person: &str,
        phone_host: Option<&str>,
        created_by: Option<&str>,
    ) -> Option<(String, u64)> {
        let (mut inner, now) = self.lock();
        let is_active = |id| inner.browsers.iter().any(|it| it.id == id && it.is_active(now));
        if !created_by.is_none_or(is_active) {
            return None;
        }
        if inner.links.len() >= LINKS_MAX {
            inner.links.remove(0);
        }
        let key = new_key::<KEY_BYTES>();
        let expires_at = now.saturating_add(LINK_MILLIS);
        let person = person.to_owned();
        let created_by = created_by.map(str::to_owned);
        let host = phone_host.map(str::to_owned);
        let link = LoginLink {
            key: hash(&key),
            person,
            host,
            has_own_address: false,
            created_by,
            expires_at,
        };
        inner.links.push(link);
        Some((key, expires_at))
    }

    /// Signs in a browser that has the key of a link. Returns its session and the cookies to set.
    pub(crate) async fn sign_in(
        &self,
        key: &str,
        over_tls: bool,
        headers: &HeaderMap,
    ) -> Option<(Browser, [String; 2])> {
        let given = hash(key);
        let secret = new_key::<KEY_BYTES>();
        let browser = {
            let (mut inner, now) = self.lock();
            let at = inner.links.iter().position(|link| link.key == given)?;
            let LoginLink { person, host, has_own_address, created_by, .. } =
                inner.links.remove(at);
            let agent = headers.get(USER_AGENT).and_then(|agent| agent.to_str().ok());
            let mut browser = Browser {
                id: new_key::<ID_BYTES>(),
                person,
                phone: host.is_some() || over_tls,
                host,
                has_own_address,
                key: hash(&secret),
                path_key: new_key::<KEY_BYTES>(),
                created_by,
                invites: Vec::new(),
                device: device(agent.unwrap_or_default()),
                since: now,
                seen: now,
            };
            // A browser that signs in again keeps its id, so its open tabs keep working and
            // revoking it still covers what it created before.
            let previous = inner.browsers.iter().position(|known| {
                (known.phone, &known.created_by) == (browser.phone, &browser.created_by)
                    && self.is_remembered(known, headers)
            });
            if let Some(at) = previous {
                let Browser { id, path_key, invites, .. } = inner.browsers.remove(at);
                browser = Browser { id, path_key, invites, ..browser };
            }
            inner.browsers.push(browser.clone());
            let active = || inner.browsers.iter().filter(|known| known.is_active(now));
            let oldest = if active().count() > BROWSERS_MAX { active().next() } else { None };
            if let Some(oldest) = oldest.map(|oldest| oldest.id.clone()) {
                inner.revoke(&oldest);
            }
            browser
        };
        if let Err(error) = self.save().await {
            tracing::warn!("{error}; the new session ends when the node stops");
        }
        let name = &self.cookie;
        let seconds = SESSION_MILLIS / 1_000;
        let secure = if over_tls { "; Secure" } else { "" };
        let rest = format!("HttpOnly; SameSite=Lax; Max-Age={seconds}{secure}");
        let cookies = [
            format!("{name}={secret}; Path={}; {rest}", browser.prefix()),
            // Only recognises the browser at its next login link; it grants nothing.
            format!("{name}-known={}; Path=/{ENTER}; {rest}", browser.key),
        ];
        Some((browser, cookies))
    }

    /// Returns whether a request for a login link comes from the browser of this session.
    fn is_remembered(&self, browser: &Browser, headers: &HeaderMap) -> bool {
        let name = format!("{}-known", self.cookie);
        !browser.key.is_empty() && cookies(headers, &name).contains(&browser.key.as_str())
    }

    /// Returns whether a request for a login link comes from a browser that is signed in.
    pub(crate) fn remembers(&self, headers: &HeaderMap) -> bool {
        self.lock().0.browsers.iter().any(|browser| self.is_remembered(browser, headers))
    }

    /// Returns the session of a request, which must have both its path prefix and its cookie.
    pub(crate) fn find(&self, headers: &HeaderMap) -> Option<Browser> {
        let path_key = hash(session_path::key(headers)?);
        // Another server on this host can add a cookie of the same name.
        let keys: Vec<String> = cookies(headers, &self.cookie).into_iter().map(hash).collect();
        let (mut inner, now) = self.lock();
        let found = inner.browsers.iter_mut().find(|browser| keys.contains(&browser.key))?;
        if hash(&found.path_key) != path_key {
            return None;
        }
        if now.saturating_sub(found.seen) >= SEEN_MILLIS {
            found.seen = now;
        }
        Some(found.clone())
    }

    /// Returns whether a session is still valid with the cookie that it was found by.
    pub(crate) fn is_valid(&self, session: &Browser) -> bool {
        self.lock().0.browsers.iter().any(|browser| browser.key == session.key)
    }

    /// Lists the sessions, the latest first. `phone_port` is that of the listener for phones.
    pub(crate) fn list(&self, phone_port: Option<u16>) -> BrowserList {
        let (inner, now) = self.lock();
        let shown = |browser: &Browser| BrowserView {
            id: browser.id.clone(),
            person: browser.person.clone(),
            device: browser.device.clone(),
            since: time::text(browser.since),
            last_seen_at: time::text(browser.seen),
            url: browser.host.as_deref().zip(phone_port).map(|(host, port)| base_url(host, port)),
        };
        let active = inner.browsers.iter().rev().filter(|browser| browser.is_active(now));
        BrowserList { browsers: active.map(shown).collect() }
    }

    /// Records that a session created an invite. Returns whether the session is still valid.
    pub(crate) fn add_invite(&self, session: &Browser, invite: &str) -> bool {
        let (mut inner, now) = self.lock();
        if let Some(known) = inner.browsers.iter_mut().find(|known| known.id == session.id) {
            known.invites.push(invite.to_owned());
            return known.is_active(now);
        }
        let invites = vec![invite.to_owned()];
        inner.browsers.push(Browser { key: String::new(), invites, ..session.clone() });
        false
    }

    /// Revokes a session with its phones and login links, and returns the revoked sessions' ids.
    pub(crate) fn revoke(&self, id: &str) -> Vec<String> {
        self.lock().0.revoke(id)
    }

    /// Returns the invites of revoked sessions that may still be open.
    pub(crate) fn revoked_invites(&self) -> Vec<String> {
        let (inner, _now) = self.lock();
        let revoked = inner.browsers.iter().filter(|browser| browser.key.is_empty());
        revoked.flat_map(|browser| browser.invites.clone()).collect()
    }

    /// Forgets an invite that is closed.
    pub(crate) fn forget_invite(&self, invite: &str) {
        self.lock().0.browsers.iter_mut().for_each(|it| it.invites.retain(|id| id != invite));
    }

    /// Writes the sessions to disk.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub(crate) async fn save(&self) -> Result<(), ApiError> {
        let _one_at_a_time = self.saving.lock().await;
        let browsers = self.lock().0.browsers.clone();
        let file = self.file.clone();
        let write = move || file.save(&browsers);
        let saved = self.jobs.blocking("save browsers", write).await;
        saved.map_err(std::io::Error::other).flatten().map_err(|error| {
            ApiError::internal(format!("cannot save {FILE}: {}", nexus_rt::error_chain(&error)))
        })
    }
}

/// Returns the values of all cookies with a name.
fn cookies<'a>(headers: &'a HeaderMap, name: &str) -> Vec<&'a str> {
    let lines = headers.get_all(COOKIE).iter().filter_map(|value| value.to_str().ok());
    let pairs = lines.flat_map(|text| text.split(';')).filter_map(|it| it.split_once('='));
    pairs.filter(|(given, _)| given.trim() == name).map(|(_, value)| value.trim()).collect()
}

fn new_key<const BYTES: usize>() -> String {
    HEXLOWER.encode(&nexus_rt::unique_bytes::<BYTES>())
}

fn hash(secret: &str) -> String {
    HEXLOWER.encode(&Sha256::digest(secret))
}

/// Summarizes a `User-Agent` header as a browser and a system.
fn device(agent: &str) -> String {
    let first = |known: &[(&str, &'static str)]| {
        known.iter().find(|(mark, _)| agent.contains(mark)).map(|(_, name)| *name)
    };
    // The order matters: each browser also names those that it imitates.
    let browser = first(&[
        ("Firefox/", "Firefox"),
        ("Edg", "Edge"),
        ("OPR/", "Opera"),
        ("Chrome/", "Chrome"),
        ("Safari/", "Safari"),
    ]);
    let system = first(&[
        ("Android", "Android"),
        ("iPhone", "iPhone"),
        ("iPad", "iPad"),
        ("Windows", "Windows"),
        ("Mac OS", "macOS"),
        ("Linux", "Linux"),
    ]);
    match (browser, system) {
        (Some(browser), Some(system)) => format!("{browser} on {system}"),
        (Some(one), None) | (None, Some(one)) => one.to_owned(),
        (None, None) => "a browser".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use axum::http::HeaderValue;

    use super::*;

    fn browsers(data: &Path) -> SessionStore {
        SessionStore::open(data, "token", Arc::new(nexus_rt::SystemClock), Jobs::new())
    }

    /// Signs in with a new link, and returns the session and the headers of its requests.
    async fn sign_in(browsers: &SessionStore, created_by: Option<&str>) -> (Browser, HeaderMap) {
        let (key, _) = browsers.create_link("person:anna", None, created_by).unwrap();
        let (browser, [cookie, _]) =
            browsers.sign_in(&key, false, &HeaderMap::new()).await.unwrap();
        assert!(browsers.sign_in(&key, false, &HeaderMap::new()).await.is_none(), "it works once");
        let pair = cookie.split(';').next().unwrap();
        let cookies = format!("other=1; {}=planted; {pair}", browsers.cookie);
        let headers = HeaderMap::from_iter([
            (COOKIE, HeaderValue::from_str(&cookies).unwrap()),
            (session_path::HEADER, HeaderValue::from_str(&browser.path_key).unwrap()),
        ]);
        (browser, headers)
    }

    #[tokio::test]
    async fn a_session_survives_a_restart_until_it_expires() {
        let data = tempfile::tempdir().unwrap();
        let (browser, headers) = sign_in(&browsers(data.path()), None).await;
        let saved = std::fs::read_to_string(data.path().join(FILE)).unwrap();
        let secret = headers[COOKIE].to_str().unwrap().rsplit('=').next().unwrap();
        assert!(!saved.contains(secret), "{saved}");
        let later = browsers(data.path());
        assert_eq!(later.find(&headers).unwrap().person, "person:anna");
        later.lock().0.browsers[0].since -= SESSION_MILLIS;
        assert!(later.find(&headers).is_none() && !later.is_valid(&browser));
    }

    #[tokio::test]
    async fn revoking_is_transitive() {
        let data = tempfile::tempdir().unwrap();
        let browsers = browsers(data.path());
        let (first, _) = sign_in(&browsers, None).await;
        let (second, _) = sign_in(&browsers, Some(&first.id)).await;
        let (third, _) = sign_in(&browsers, Some(&second.id)).await;
        let (other, _) = sign_in(&browsers, None).await;
        let (link, _) =
            browsers.create_link("person:anna", Some("10.0.0.1"), Some(&third.id)).unwrap();
        assert!(browsers.add_invite(&third, "a") && browsers.add_invite(&other, "b"));
        assert_eq!(browsers.revoke(&first.id).len(), 3);
        assert!(!browsers.is_valid(&third) && browsers.is_valid(&other));
        assert!(browsers.sign_in(&link, true, &HeaderMap::new()).await.is_none());
        assert!(browsers.create_link("person:anna", Some("10.0.0.1"), Some(&first.id)).is_none());
        assert!(!browsers.add_invite(&first, "c"));
        assert_eq!(browsers.revoked_invites(), ["a", "c"]);
    }

    #[tokio::test]
    async fn host_of_a_phone_is_kept_until_it_is_revoked() {
        let data = tempfile::tempdir().unwrap();
        let first = browsers(data.path());
        let (key, _) = first.create_link("person:anna", Some("desk.example"), None).unwrap();
        assert_eq!(first.phone_hosts(), ["desk.example"]);
        let (phone, _) = first.sign_in(&key, true, &HeaderMap::new()).await.unwrap();
        let later = browsers(data.path());
        assert_eq!(later.phone_hosts(), ["desk.example"]);
        let url = later.list(Some(5690)).browsers.remove(0).url;
        assert_eq!(url.as_deref(), Some("https://desk.example:5690"));
        later.revoke(&phone.id);
        assert!(later.phone_hosts().is_empty());
    }

    #[tokio::test]
    async fn phone_on_a_vpn_stays_marked_after_a_restart() {
        let data = tempfile::tempdir().unwrap();
        let first = browsers(data.path());
        sign_in(&first, None).await;
        for host in ["100.64.0.1", "192.168.1.5"] {
            let (key, _) = first.create_link("person:anna", Some(host), None).unwrap();
            first.mark_own_address("100.64.0.1");
            first.sign_in(&key, true, &HeaderMap::new()).await.unwrap();
        }
        let routes = browsers(data.path()).phone_routes();
        assert_eq!(Vec::from_iter(routes.iter().map(|route| route.was_own)), [true, false]);
    }

    #[tokio::test]
    async fn links_and_sessions_are_bounded() {
        let data = tempfile::tempdir().unwrap();
        let browsers = browsers(data.path());
        let (first, _) = browsers.create_link("person:a", None, None).unwrap();
        for _ in 0..LINKS_MAX {
            browsers.create_link("person:b", None, None).unwrap();
        }
        assert!(browsers.sign_in(&first, false, &HeaderMap::new()).await.is_none());
        let (oldest, _) = sign_in(&browsers, None).await;
        for _ in 0..BROWSERS_MAX {
            sign_in(&browsers, None).await;
        }
        assert!(!browsers.is_valid(&oldest));
        assert_eq!(browsers.list(None).browsers.len(), BROWSERS_MAX);
    }

    #[test]
    fn user_agent_is_summarized() {
        for (agent, named) in [
            (
                "Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0",
                "Firefox on Linux",
            ),
            (
                "Mozilla/5.0 (iPhone; CPU iPhone OS 18_0 like Mac OS X) Version/18.0 Safari/604.1",
                "Safari on iPhone",
            ),
            ("Mozilla/5.0 (Windows NT 10.0) Chrome/140.0 Safari/537.36 Edg/140", "Edge on Windows"),
            ("curl/8.0", "a browser"),
        ] {
            assert_eq!(device(agent), named);
        }
    }
}
