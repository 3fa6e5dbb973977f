//! Finds a clone's forge and login, and keeps the connection until a call fails.
//!
//! The clone's git settings `nexus.forge` and `nexus.forgeUrl` override what origin's URL says.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use nexus_agents::endpoints::outbound_client;
use nexus_agents::repos::OwnerClone;
use nexus_domain::RepoId;
use nexus_git::Git;
use nexus_node_core::Context;
use nexus_rt::{lock, secrets};
use reqwest::Method;
use tokio::runtime::Handle;
use tokio::time::Instant;

use super::address::Address;
use super::api::{Api, encoded, text};
use super::gitea::Gitea;
use super::github::GitHub;
use super::gitlab::GitLab;
use super::transport::{Http, Program, Transport, run};
use super::{Forge, ForgeError, ForgeResult};
use crate::error::RepoError;
use crate::replicas::Replicas;

/// The timeout for a credential helper, which may wait for a locked keychain.
const CREDENTIAL_TIMEOUT: Duration = Duration::from_secs(30);
/// The time for which `nexus repo add` waits for the forge.
const LOGIN_CHECK_TIMEOUT: Duration = Duration::from_secs(15);

/// The settings of a clone that select its forge. They may contain a password.
#[derive(PartialEq, Eq)]
struct Settings {
    origin: Option<String>,
    kind: Option<String>,
    url: Option<String>,
}

impl std::fmt::Debug for Settings {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.debug_struct("Settings").finish_non_exhaustive()
    }
}

impl Settings {
    fn read(clone: &Path) -> ForgeResult<Self> {
        let git = Git::unconfined(clone);
        Ok(Self {
            origin: git.line(&["remote", "get-url", "origin"])?,
            kind: git.line(&["config", "--get", "nexus.forge"])?,
            url: git.line(&["config", "--get", "nexus.forgeUrl"])?,
        })
    }

    fn url(&self) -> &str {
        self.url.as_deref().or(self.origin.as_deref()).unwrap_or_default()
    }
}

/// A repository on a forge that has accepted the login.
#[derive(Debug)]
pub(crate) struct Connection {
    pub(crate) forge: Box<dyn Forge>,
    /// The address of the repository's page.
    pub(crate) page: String,
    settings: Settings,
}

/// This machine's connections to the forges of its repositories.
#[derive(Debug)]
pub(crate) struct Forges {
    context: Context,
    replicas: Arc<Replicas>,
    links: Mutex<BTreeMap<RepoId, Link>>,
}

/// The state of one repository's connection.
#[derive(Clone, Debug, Default)]
struct Link {
    connection: Option<Arc<Connection>>,
    /// The end of the last rate limit.
    paused_until: Option<Instant>,
    requests: Arc<AtomicU32>,
}

impl Forges {
    pub(crate) fn new(context: &Context, replicas: &Arc<Replicas>) -> Self {
        Self { context: context.clone(), replicas: Arc::clone(replicas), links: Mutex::default() }
    }

    /// Runs blocking calls of a repository's forge. During a rate limit it sends nothing.
    pub(crate) async fn call<T: Send + 'static>(
        &self,
        repo: &RepoId,
        work: impl FnOnce(&Connection) -> ForgeResult<T> + Send + 'static,
    ) -> ForgeResult<T> {
        let Link { connection, paused_until, requests } = self.link(repo);
        if let Some(left) = paused_until.and_then(|it| it.checked_duration_since(Instant::now())) {
            return Err(ForgeError::RateLimited(left));
        }
        let clone = self.replicas.owner_clone(repo).await;
        let clone = clone.map_err(|error| ForgeError::Unavailable(error.to_string()))?;
        let connector = Connector::new(&self.context, clone, requests);
        let result = in_thread(&self.context, move || {
            let connection = connector.connect(connection)?;
            work(&connection).map(|value| (connection, value))
        })
        .await;
        let mut links = lock(&self.links);
        let link = links.entry(repo.clone()).or_default();
        match &result {
            Ok((connection, _)) => link.connection = Some(Arc::clone(connection)),
            Err(ForgeError::RateLimited(left)) => link.paused_until = Some(Instant::now() + *left),
            Err(ForgeError::Unavailable(_)) => {}
            // The next call reads the token again.
            Err(_) => link.connection = None,
        }
        result.map(|(_, value)| value)
    }

    /// Makes the next call read the token again.
    pub(crate) fn disconnect(&self, repo: &RepoId) {
        lock(&self.links).entry(repo.clone()).or_default().connection = None;
    }

    /// Returns the number of requests for a repository since the last call of this function.
    pub(crate) fn take_request_count(&self, repo: &RepoId) -> u32 {
        self.link(repo).requests.swap(0, Ordering::Relaxed)
    }

    fn link(&self, repo: &RepoId) -> Link {
        lock(&self.links).entry(repo.clone()).or_default().clone()
    }
}

/// Checks that a clone can open pull requests, and returns a warning if not. With `is_required`, a
/// missing login is an error instead.
pub(crate) async fn check_login(
    context: &Context,
    clone: &OwnerClone,
    is_required: bool,
) -> Result<Option<String>, RepoError> {
    let connector = Connector::new(context, clone.clone(), Arc::default());
    let connect = in_thread(context, move || connector.connect(None));
    let why = match tokio::time::timeout(LOGIN_CHECK_TIMEOUT, connect).await {
        Ok(Ok(_)) => return Ok(None),
        Ok(Err(ForgeError::Login(why))) if is_required => {
            return Err(RepoError::Invalid(format!("cannot use --land pr, because {why}")));
        }
        Ok(Err(error)) => error.to_string(),
        Err(_elapsed) => "origin's forge did not answer in time".to_owned(),
    };
    Ok(Some(format!("this machine cannot open pull requests yet: {why}")))
}

async fn in_thread<T: Send + 'static>(
    context: &Context,
    work: impl FnOnce() -> ForgeResult<T> + Send + 'static,
) -> ForgeResult<T> {
    let result = context.jobs.blocking("forge", work).await;
    result.map_err(|error| ForgeError::Unavailable(error.to_string()))?
}

/// The inputs of a connection, which move to a blocking thread.
struct Connector {
    context: Context,
    runtime: Handle,
    clone: OwnerClone,
    requests: Arc<AtomicU32>,
}

impl Connector {
    fn new(context: &Context, clone: OwnerClone, requests: Arc<AtomicU32>) -> Self {
        Self { context: context.clone(), runtime: Handle::current(), clone, requests }
    }

    /// Connects, or returns the known connection if the clone's settings are still the same.
    fn connect(&self, known: Option<Arc<Connection>>) -> ForgeResult<Arc<Connection>> {
        let settings = Settings::read(self.clone.root())?;
        if let Some(known) = known.filter(|known| known.settings == settings) {
            return Ok(known);
        }
        let address = Address::parse(settings.url(), ssh_host).ok_or_else(|| {
            ForgeError::Unknown(
                "origin's URL names no repository on a forge: run `git config nexus.forgeUrl \
                 https://HOST/OWNER/NAME` in the clone"
                    .to_owned(),
            )
        })?;
        let forge = self.forge(&settings, &address)?;
        Ok(Arc::new(Connection { page: forge.check_access()?, forge, settings }))
    }

    fn forge(&self, settings: &Settings, address: &Address) -> ForgeResult<Box<dyn Forge>> {
        let api = |transport: Box<dyn Transport>| Api {
            transport,
            host: address.authority(),
            clock: Arc::clone(&self.context.clock),
            stop: self.context.jobs.token(),
            requests: Arc::clone(&self.requests),
        };
        let kind = match &settings.kind {
            Some(kind) => kind.to_ascii_lowercase(),
            None => self.detect(address)?.to_owned(),
        };
        match kind.as_str() {
            "github" => {
                let host = address.host.clone();
                let api = api(Box::new(Program { name: "gh", host_variable: "GH_HOST", host }));
                Ok(Box::new(GitHub { api, path: format!("repos/{}", address.path) }))
            }
            "gitlab" => {
                let (host_variable, host) = ("GITLAB_HOST", address.authority());
                let api = api(Box::new(Program { name: "glab", host_variable, host }));
                Ok(Box::new(GitLab { api, path: format!("projects/{}", encoded(&address.path)) }))
            }
            "gitea" | "forgejo" => {
                let api = api(Box::new(self.http(address, self.login(settings, address)?)?));
                let path = format!("repos/{}", address.gitea_api().1);
                Ok(Box::new(Gitea(GitHub { api, path })))
            }
            _ => Err(ForgeError::Unknown(format!(
                "invalid git setting nexus.forge {kind:?}: use github, gitlab, gitea or forgejo"
            ))),
        }
    }

    /// Returns the kind of forge on a host. It sends no token to a host that has no login.
    fn detect(&self, address: &Address) -> ForgeResult<&'static str> {
        let authority = address.authority();
        let (host, authority) = (address.host.as_str(), authority.as_str());
        let is_in = |variable: &str| secrets::variable(variable).is_some_and(|value| value == host);
        if host == "gitlab.com" || is_in("GITLAB_HOST") {
            return Ok("gitlab");
        }
        if host == "github.com"
            || is_in("GH_HOST")
            || output_of("gh", &["config", "get", "user", "--host", host])
                .is_some_and(|user| !user.trim().is_empty())
        {
            return Ok("github");
        }
        // It fails for an expired login too, but then prints the host as a heading.
        let status =
            run(Command::new("glab").args(["auth", "status", "--hostname", authority]), "");
        if status.is_ok_and(|it| it.code == Some(0) || it.errors.lines().any(|it| it == authority))
        {
            return Ok("gitlab");
        }
        let response = self.http(address, None)?.send(Method::GET, "version", None)?;
        let body = response.body.unwrap_or_default();
        // A private Gitea refuses anonymous calls in these words.
        if body.get("version").is_some() || text(&body, "/message").contains("Only signed in") {
            return Ok("gitea");
        }
        Err(ForgeError::Unknown(format!(
            "cannot tell which forge hosts {address}: log in to that host with `gh auth login` or \
             `glab auth login`, or run `git config nexus.forge KIND` in the clone, with github, \
             gitlab, gitea or forgejo"
        )))
    }

    fn http(&self, address: &Address, login: Option<(String, String)>) -> ForgeResult<Http> {
        let base_url = address.gitea_api().0;
        let client = outbound_client(&base_url).map_err(ForgeError::Unavailable)?;
        let (runtime, host) = (self.runtime.clone(), address.authority());
        Ok(Http { client, runtime, base_url, host, login })
    }

    /// Returns git's login for an address, or else `GITEA_TOKEN` if `GITEA_HOST` names the host.
    fn login(
        &self,
        settings: &Settings,
        address: &Address,
    ) -> ForgeResult<Option<(String, String)>> {
        let given = settings.url();
        // An HTTP URL may name the user, or contain the whole login.
        let is_http = given.starts_with(&format!("{}://", address.scheme));
        let url = if is_http { given.to_owned() } else { address.to_string() };
        let git = Git::unconfined(self.clone.root()).inherit(&["credential.helper"]);
        let git = git.without_prompts().timeout(CREDENTIAL_TIMEOUT);
        let query = format!("url={}\n\n", url.replace(char::is_control, ""));
        let answer = git.try_run(&["credential", "fill"], query.as_bytes(), u64::MAX)?.output;
        let answer = String::from_utf8_lossy(&answer);
        let field =
            |name: &str| answer.lines().find_map(|line| line.strip_prefix(name)).map(str::to_owned);
        Ok(field("username=").zip(field("password=")).or_else(|| {
            let host = secrets::variable("GITEA_HOST")?;
            let is_its_host = host.eq_ignore_ascii_case(address.authority());
            let token = secrets::variable("GITEA_TOKEN").filter(|_| is_its_host)?;
            Some(("nexus".to_owned(), token.into_string().ok()?))
        }))
    }
}

/// Returns the host for which a name stands in ssh's configuration. This makes no connection.
pub(crate) fn ssh_host(alias: &str) -> Option<String> {
    let settings = output_of("ssh", &["-G", alias])?;
    settings.lines().find_map(|line| line.strip_prefix("hostname ")).map(str::to_owned)
}

/// Returns the output of a program, if it is installed and succeeds.
fn output_of(program: &str, arguments: &[&str]) -> Option<String> {
    let result = run(Command::new(program).args(arguments), "").ok()?;
    (result.code == Some(0)).then(|| String::from_utf8_lossy(&result.output).into_owned())
}
