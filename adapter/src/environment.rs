//! Reads this process's environment. Only entry points call this; libraries take arguments.

use std::path::PathBuf;

use nexus_contract::client_url::{ClientUrl, ClientUrlError, ENV_URL};
use nexus_rt::platform::{self, HOME_VARIABLE};
use nexus_vendors::hooks::Environment;

use crate::endpoint::{self, EndpointSource};
use crate::remote::{Options, Remote, container_host};

/// A malformed `NEXUS_URL`.
#[derive(Debug, thiserror::Error)]
#[error("invalid {ENV_URL}: {0}; copy the whole URL from `nexus token create`")]
pub struct InvalidUrl(ClientUrlError);

/// Returns a variable, without the white space around it. A blank one is an unset one: shells and
/// service files cannot always leave a variable out.
#[expect(clippy::disallowed_methods, reason = "the configuration reads the environment")]
pub fn variable(key: &str) -> Option<String> {
    let value = std::env::var(key).ok()?;
    Some(value.trim().to_owned()).filter(|value| !value.is_empty())
}

/// Returns the token that the environment gives (`NEXUS_TOKEN`), if any.
pub fn token_given() -> Option<String> {
    variable("NEXUS_TOKEN")
}

/// Returns true for the address `discover`, with which n2n-nexus searched for its host.
pub fn is_discover(endpoint: &str) -> bool {
    endpoint.trim().eq_ignore_ascii_case("discover")
}

/// Returns the location of the local node: the arguments, or else `NEXUS_ROOT`, `NEXUS_ENDPOINT`
/// and `NEXUS_TOKEN`. `None` if they are unusable.
pub(crate) fn node(data: Option<PathBuf>, endpoint: Option<String>) -> Option<EndpointSource> {
    let data = match data.or_else(|| variable("NEXUS_ROOT").map(PathBuf::from)) {
        Some(given) => std::path::absolute(given).ok()?,
        None => endpoint::default_data()?,
    };
    let endpoint = endpoint.or_else(|| variable("NEXUS_ENDPOINT").filter(|it| !is_discover(it)));
    let token = token_given();
    let is_usable = token.as_deref().is_none_or(endpoint::is_token);
    is_usable.then_some(EndpointSource { data, endpoint, token, remote: None })
}

/// Returns whether `NEXUS_URL` is set. It takes precedence over every other way to find a node.
pub fn has_agent_token() -> bool {
    variable(ENV_URL).is_some()
}

/// Returns the cluster that `NEXUS_URL` names, if it is set. Every variable that this reads belongs
/// in [`nexus_vendors::install::TOKEN_CLIENT_VARIABLES`].
///
/// # Errors
/// Fails if the URL is malformed.
pub fn remote() -> Result<Option<Remote>, InvalidUrl> {
    let Some(text) = variable(ENV_URL) else { return Ok(None) };
    let url: ClientUrl = text.parse().map_err(InvalidUrl)?;
    let folder = |key: &str| variable(key).map(PathBuf::from).filter(|path| path.is_absolute());
    let cache = folder("XDG_CACHE_HOME").or_else(|| Some(folder(HOME_VARIABLE)?.join(".cache")));
    let options = Options {
        proxy: variable("https_proxy").or_else(|| variable("HTTPS_PROXY")),
        no_proxy: variable("no_proxy").or_else(|| variable("NO_PROXY")),
        cache_folder: cache.map(|cache| cache.join("n2n-nexus")),
        uses_mdns: variable("NEXUS_NO_MDNS").is_none_or(|value| value == "0"),
        container_hosts: container_host::find(),
    };
    Ok(Some(Remote::new(url, options)))
}

/// Returns this process's environment, for the hooks of a vendor.
pub fn current() -> Environment {
    Environment { variable, parent: platform::parent_process() }
}
