//! Finds a clone's forge and login, and keeps the connection until a call fails.
//!
//! The clone's git settings `nexus.forge` and `nexus.forgeUrl` override what origin's URL says.

use std::collections::BTreeMap;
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
use super::rest::Rest;
use super::transport::{Http, Program, Transport, run};
use super::{Forge, ForgeError, ForgeResult, REQUESTS_PER_POLL, Repository};
use crate::replicas::Replicas;

/// The timeout for a credential helper, which may wait for a locked keychain.
const CREDENTIAL_TIMEOUT: Duration = Duration::from_secs(30);
/// The arguments that name the version of GitHub's REST API.
const GITHUB_VERSION: [&str; 2] = ["--header", "X-GitHub-Api-Version: 2022-11-28"];

/// The settings of a clone that select its forge. They may contain a password.
#[derive(PartialEq, Eq)]
struct Settings {
    origin: Option<String>,
    kind: Option<String>,
    url: Option<String>,
    /// The URL of the owner's fork.
    fork: Option<String>,
}

impl std::fmt::Debug for Settings {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.debug_struct("Settings").finish_non_exhaustive()
    }
}

impl Settings {
    fn read(clone: &OwnerClone) -> ForgeResult<Self> {
        let git = Git::unconfined(clone.root());
        Ok(Self {
            origin: clone.url_of(&clone.origin_name()?)?,
            fork: clone.fork_name()?.map(|name| clone.url_of(&name)).transpose()?.flatten(),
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
    pub(crate) repository: Repository,
    /// The owner's fork, which has the branches of pull requests.
    pub(crate) fork: Option<Repository>,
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

    /// Returns the pause that makes up for a repository's requests since the last call of this
    /// function, given the usual interval between polls.
    pub(crate) fn take_pause(&self, repo: &RepoId, interval: Duration) -> Duration {
        let Link { connection, requests, .. } = self.link(repo);
        let allowed = connection.map_or(REQUESTS_PER_POLL, |it| it.forge.requests_per_poll());
        interval * requests.swap(0, Ordering::Relaxed) / allowed
    }

    fn link(&self, repo: &RepoId) -> Link {
        lock(&self.links).entry(repo.clone()).or_default().clone()
    }
}

pub(super) async fn in_thread<T: Send + 'static>(
    context: &Context,
    work: impl FnOnce() -> ForgeResult<T> + Send + 'static,
) -> ForgeResult<T> {
    let result = context.jobs.blocking("forge", work).await;
    result.map_err(|error| ForgeError::Unavailable(error.to_string()))?
}

/// The inputs of a connection, which move to a blocking thread.
pub(super) struct Connector {
    context: Context,
    runtime: Handle,
    pub(super) clone: OwnerClone,
    requests: Arc<AtomicU32>,
}

impl Connector {
    pub(super) fn new(context: &Context, clone: OwnerClone, requests: Arc<AtomicU32>) -> Self {
        Self { context: context.clone(), runtime: Handle::current(), clone, requests }
    }

    /// Connects, or returns the known connection if the clone's settings are still the same.
    pub(super) fn connect(&self, known: Option<Arc<Connection>>) -> ForgeResult<Arc<Connection>> {
        let settings = Settings::read(&self.clone)?;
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
        let mut forge = self.forge(&settings, &address)?;
        let repository = forge.repository()?;
        forge.adopt(&repository);
        let fork = settings.fork.as_deref().map(|url| self.describe(&settings, url)).transpose()?;
        Ok(Arc::new(Connection { forge, repository, fork, settings }))
    }

    /// Describes the repository of another remote, which must be on a connection's forge.
    pub(super) fn describe_remote(&self, of: &Connection, name: &str) -> ForgeResult<Repository> {
        self.describe(&of.settings, &self.clone.url_of(name)?.unwrap_or_default())
    }

    fn describe(&self, settings: &Settings, url: &str) -> ForgeResult<Repository> {
        let parse = |url: &str| Address::parse(url, ssh_host);
        let origin = settings.origin.as_deref().and_then(parse);
        let addresses = parse(settings.url()).zip(parse(url)).filter(|(own, other)| {
            other.host == own.host || origin.is_some_and(|origin| origin.host == other.host)
        });
        let (own, other) = addresses.ok_or_else(|| {
            let why = "the fork is not on origin's forge: run `git config --unset nexus.fork`";
            ForgeError::Unknown(why.to_owned())
        })?;
        self.forge(settings, &Address { path: other.path, ..own })?.repository()
    }

    fn forge(&self, settings: &Settings, address: &Address) -> ForgeResult<Box<dyn Forge>> {
        let api = |transport: Box<dyn Transport>| Api {
            transport,
            host: address.authority(),
            page_size: "per_page",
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
                let api = api(Box::new(Program {
                    name: "gh",
                    host_variable: "GH_HOST",
                    host,
                    arguments: &GITHUB_VERSION,
                }));
                Ok(Box::new(GitHub(Rest { api, path: format!("repos/{}", address.path) })))
            }
            "gitlab" => {
                let host_variable = "GITLAB_HOST";
                let host = address.authority();
                let api =
                    api(Box::new(Program { name: "glab", host_variable, host, arguments: &[] }));
                Ok(Box::new(GitLab { api, path: format!("projects/{}", encoded(&address.path)) }))
            }
            "gitea" | "forgejo" => {
                let api = api(Box::new(self.http(address, self.login(settings, address)?)?));
                let api = Api { page_size: "limit", ..api };
                let path = format!("repos/{}", address.gitea_api().1);
                Ok(Box::new(Gitea(Rest { api, path })))
            }
            _ => Err(ForgeError::Unknown(format!(
                "invalid git setting nexus.forge {kind:?}: use github, gitlab, gitea or forgejo"
            ))),
        }
    }

    /// Returns the kind of forge on a host. It sends no token to a host that has no login.
    fn detect(&self, address: &Address) -> ForgeResult<&'static str> {
        let authority = address.authority();
        let host = address.host.as_str();
        let authority = authority.as_str();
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
        let runtime = self.runtime.clone();
        let host = address.authority();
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
            if !is_its_host {
                return None;
            }
            let token = secrets::variable("GITEA_TOKEN")?;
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
