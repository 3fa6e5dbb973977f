//! Passes an agent's login and gateway to a container, without the refresh token.
//!
//! A subscription's refresh token works once. A container that used it would log the user out on
//! the host. So the host's own agent renews the login, and the container's login file is a link to
//! a read-only copy, which the agent reads again when its token is refused. Nothing is copied back.

use std::ffi::OsString;
use std::fs;
use std::io::{self, BufRead as _, BufReader, ErrorKind, Write as _};
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Mutex;

use nexus_contract::agents::AgentKind;
use nexus_rt::{lock, secrets, write_atomic};
use nexus_vendors::login::{KEY_FILE, LIVE_FOLDER, Login, Provider, REFRESH_ID, read_json};
use nexus_vendors::{Homes, VendorRef};
use reqwest::Url;
use serde_json::Value;

use super::{Rules, Variables};
use crate::runs::environment;

/// The remaining lifetime at which a token is renewed. The agents do that only below 300 seconds.
const REFRESH_MARGIN_SECONDS: u64 = 295;
/// The shortest time between two renewals for one container.
const REFRESH_INTERVAL_SECONDS: u64 = 30;
/// The interval for running the user's command that prints an API key.
const KEY_INTERVAL_SECONDS: u64 = 60;
/// The arguments of `timeout` for both commands.
const TIMEOUT: [&str; 3] = ["-k", "5", "60"];

/// Serializes renewals, because two at once would use the same refresh token.
static REFRESHING: Mutex<()> = Mutex::new(());

/// The agent's binary on the host, and its environment.
pub(crate) type HostAgent = (PathBuf, Vec<(OsString, OsString)>);

/// The credentials and settings that the owner's rules give to one agent's container.
pub(crate) struct PassedLogin {
    vendor: VendorRef,
    user_home: PathBuf,
    /// The host's login file, if it is passed.
    source: Option<PathBuf>,
    provider: Provider,
    /// The owner's further files, relative to the home.
    files: Vec<PathBuf>,
    pub(crate) variables: Variables,
    /// The times of the last renewal and of the last key command, in seconds since 1970.
    refreshed_at: u64,
    key_read_at: u64,
}

impl PassedLogin {
    /// Reads the host's settings. It runs no command.
    pub(crate) fn find(homes: &Homes, agent: AgentKind, rules: &Rules) -> Self {
        let vendor = homes.vendor(agent);
        let home = homes.of(agent);
        let name = vendor.login_files().first();
        let own = name.map(|name| Path::new(vendor.info().home).join(name));
        // `containerFiles` can name the login too.
        let (named, files): (Vec<PathBuf>, Vec<PathBuf>) =
            rules.files.iter().cloned().partition(|file| Some(file) == own.as_ref());
        let mut source = named.first().map(|file| homes.user.join(file));
        let mut provider = Provider::default();
        let mut all = Vec::new();
        if rules.logins.contains(&agent) {
            source = name.map(|name| home.join(name));
            provider = vendor.login().map(|login| login.provider(home)).unwrap_or_default();
            let defined = provider.variables.iter().map(|(name, it)| (name.into(), it.into()));
            all = environment::of_login(homes, agent, secrets::environment().chain(defined));
            all.extend(secrets::named(&provider.needed));
        }
        all.extend(secrets::named(&rules.variables));
        all.iter().for_each(|(name, value)| secrets::protect_variable(name, value));
        let user_home = homes.user.clone();
        let variables = Variables::from_iter(all);
        let refreshed_at = 0;
        let key_read_at = 0;
        Self { vendor, user_home, source, provider, files, variables, refreshed_at, key_read_at }
    }

    /// Returns the host's current login, without its refresh token.
    fn host_login(&self) -> Option<Value> {
        let mut login = self.vendor.login()?.for_model(read_json(self.source.as_ref()?)?)?;
        clear_refresh_tokens(&mut login);
        protect_tokens(&login);
        Some(login)
    }

    /// Returns the name and the value of the variable with an API key.
    fn key(&self) -> Option<(&String, &String)> {
        let names = self.vendor.login()?.key_variables().iter();
        names.filter_map(|name| self.variables.0.get_key_value(*name)).find(|it| !it.1.is_empty())
    }

    fn login_file(&self) -> Option<Value> {
        self.host_login().or_else(|| self.vendor.login()?.file_for_key(self.key()?.1))
    }

    fn base_url(&self) -> Option<Url> {
        let variable = self.variables.0.get(self.vendor.login()?.url_variable());
        self.provider.base_url.as_ref().or(variable)?.parse().ok()
    }

    /// Fills a container's initial home, and returns the files to delete afterwards.
    pub(crate) fn install(&self, home: &Path) -> io::Result<Vec<PathBuf>> {
        let own = Path::new(self.vendor.info().home);
        let mut written = self.files.clone();
        fs::create_dir_all(home.join(own))?;
        if let Some((name, text)) = &self.provider.settings {
            fs::write(home.join(own).join(name), text)?;
            written.push(own.join(name));
        }
        for name in &self.files {
            let source = self.user_home.join(name);
            let target = home.join(name);
            fs::create_dir_all(target.parent().unwrap_or(home))?;
            if let Err(error) = copy_file(&source, &target)
                && error.kind() != ErrorKind::NotFound
            {
                return Err(io::Error::other(format!("cannot pass {}: {error}", source.display())));
            }
        }
        let has_login = self.source.is_some() || self.login_file().is_some();
        if has_login && let Some(name) = self.vendor.login_files().first() {
            let link = own.join(name);
            std::os::unix::fs::symlink(Path::new(LIVE_FOLDER).join(name), home.join(&link))?;
            written.push(link);
        }
        Ok(written)
    }

    /// Renews the credentials if that is due, and copies them into a container's run folder. `now`
    /// is in seconds since 1970. The agent itself reports a login that stays expired.
    pub(crate) fn update(
        &mut self,
        run_folder: &Path,
        host: Option<&HostAgent>,
        now: u64,
    ) -> io::Result<()> {
        let Some((login, name)) = self.vendor.login().zip(self.vendor.login_files().first()) else {
            return Ok(());
        };
        let folder = run_folder.join(Path::new(LIVE_FOLDER).file_name().unwrap_or_default());
        if !folder.exists() {
            fs::create_dir(&folder)?;
        }
        let may_refresh = now.abs_diff(self.refreshed_at) >= REFRESH_INTERVAL_SECONDS;
        if let Some(host) = host
            && may_refresh
            && self.expires_soon(now)
        {
            let _refreshing = lock(&REFRESHING);
            self.refreshed_at = now;
            if self.expires_soon(now) {
                refresh(login, host, &self.user_home)?;
            }
        }
        let copy = folder.join(name);
        let current = self.login_file();
        if let Some(current) = current.filter(|it| read_json(&copy).as_ref() != Some(it)) {
            write_atomic(&copy, current.to_string().as_bytes(), 0o600)?;
        }
        if let Some(line) = &self.provider.key_command
            && now.abs_diff(self.key_read_at) >= KEY_INTERVAL_SECONDS
        {
            self.key_read_at = now;
            let mut command = Command::new("timeout");
            command.args(TIMEOUT).args(["sh", "-c"]).arg(line).current_dir(&self.user_home);
            let output = command.envs(&self.provider.variables).stdin(Stdio::null()).output()?;
            if output.status.success() {
                secrets::protect(&String::from_utf8_lossy(&output.stdout));
                write_atomic(&folder.join(KEY_FILE), &output.stdout, 0o600)?;
            }
        }
        Ok(())
    }

    fn expires_at(&self) -> Option<u64> {
        self.vendor.login()?.expires_at(&self.host_login()?)
    }

    fn expires_soon(&self, now: u64) -> bool {
        self.expires_at().is_some_and(|at| at.saturating_sub(now) < REFRESH_MARGIN_SECONDS)
    }

    /// Names the credentials, without their values.
    fn credentials(&self) -> Vec<String> {
        let kind = if self.expires_at().is_some() { "subscription login" } else { "login" };
        let file = if self.host_login().is_some() { self.source.as_ref() } else { None };
        let mut all = Vec::from_iter(file.map(|file| format!("the {kind} in {}", file.display())));
        all.extend(self.key().map(|(name, _)| name.clone()));
        let needed = self.provider.needed.iter();
        all.extend(needed.filter(|name| self.variables.0.contains_key(*name)).cloned());
        if self.provider.key_command.is_some() {
            all.push("the key from its helper command".to_owned());
        }
        all
    }
}

/// Has the host's agent renew its login. The caller is never cancelled, because ending the agent
/// before it has saved the new token would lose the login.
fn refresh(login: &dyn Login, (program, environment): &HostAgent, home: &Path) -> io::Result<()> {
    let (arguments, input) = login.refresh();
    let mut command = Command::new("timeout");
    command.args(TIMEOUT).arg(program).args(arguments).current_dir("/");
    command.env_clear().envs(environment.iter().cloned()).env("HOME", home);
    for name in login.key_variables() {
        command.env_remove(name);
    }
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
    let mut child = command.spawn()?;
    if let Some((to, from)) = child.stdin.as_mut().zip(child.stdout.as_mut()) {
        // The agent may have exited.
        to.write_all(input.as_bytes()).ok();
        for line in BufReader::new(from).lines().map_while(Result::ok) {
            let line: Value = serde_json::from_str(&line).unwrap_or_default();
            if line.get("id").and_then(Value::as_u64) == Some(REFRESH_ID) {
                break;
            }
        }
    }
    child.wait().map(drop)
}

/// Copies one of the owner's files. The login of any agent loses its refresh token.
fn copy_file(source: &Path, target: &Path) -> io::Result<()> {
    let mut names = nexus_vendors::all().flat_map(|vendor| vendor.login_files());
    if !names.any(|name| source.ends_with(name)) {
        return fs::copy(source, target).map(drop);
    }
    let mut login = read_json(source).ok_or(ErrorKind::NotFound)?;
    clear_refresh_tokens(&mut login);
    protect_tokens(&login);
    fs::write(target, login.to_string())
}

/// Has the access tokens and API keys of a login redacted.
fn protect_tokens(login: &Value) {
    for (key, value) in login.as_object().into_iter().flatten() {
        let is_secret =
            ["token", "key", "access"].iter().any(|it| key.to_lowercase().ends_with(it));
        if is_secret && let Some(secret) = value.as_str() {
            secrets::protect(secret);
        }
        protect_tokens(value);
    }
}

fn clear_refresh_tokens(login: &mut Value) {
    for (key, value) in login.as_object_mut().into_iter().flatten() {
        if ["refresh_token", "refreshToken"].contains(&key.as_str()) {
            // Codex requires the field.
            *value = Value::from("");
        }
        clear_refresh_tokens(value);
    }
}

/// Checks that a container can reach the provider of an agent's login.
///
/// # Errors
/// If the base URL is on the host's loopback address, and containers have their own.
pub fn check_login(homes: &Homes, agent: AgentKind, rules: &Rules) -> Result<(), String> {
    let Some(url) = PassedLogin::find(homes, agent, rules).base_url() else { return Ok(()) };
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
    let is_local = host == "localhost" || host.parse::<IpAddr>().is_ok_and(|it| it.is_loopback());
    // The options of a network can forward ports.
    let may_reach = rules.network.as_deref().is_some_and(|it| it == "host" || it.contains(':'));
    if !is_local || may_reach {
        return Ok(());
    }
    Err(format!(
        "the base URL of {agent} is on the host's loopback address {host}, which the container \
         cannot reach: set containerNetwork to \"host\" in settings.json"
    ))
}

/// Tells the owner which login and gateway an agent's containers get, and what is missing.
pub fn describe_login(homes: &Homes, agent: AgentKind, rules: &Rules) -> Vec<String> {
    let passed = PassedLogin::find(homes, agent, rules);
    let id = agent.id();
    let found = passed.credentials().join(" and ");
    let mut notes = Vec::new();
    let key = passed.vendor.login().and_then(|login| login.key_variables().last());
    if !found.is_empty() {
        notes.push(format!("{agent} in containers gets {found}, which every task can use"));
    } else if let Some(key) = key
        && rules.logins.contains(&agent)
    {
        let command = passed.vendor.info().login_command;
        notes.push(format!(
            "found no login of {agent} to pass: run `{command}`, or `nexus secret set {key}`"
        ));
    } else if !rules.logins.contains(&agent) && (key.is_some() || rules.variables.is_empty()) {
        notes.push(format!(
            "containers on this machine get no login for {agent}: add --pass-login {id} or \
             --pass-env NAME. Every task can then read what you pass"
        ));
    }
    let on_host = PassedLogin::find(homes, agent, &Rules { logins: vec![agent], ..rules.clone() });
    if let Some(gateway) = on_host.base_url().as_ref().and_then(Url::host_str) {
        notes.push(match passed.base_url() {
            Some(_) => format!("{agent} in containers uses the gateway {gateway}"),
            None => format!("to use the gateway {gateway} in containers, add --pass-login {id}"),
        });
    }
    notes.extend(unset_variables(&passed.provider.needed));
    notes
}

/// Returns a warning for each of these variables that the node cannot pass.
pub fn unset_variables(names: &[String]) -> Vec<String> {
    let unset = names.iter().filter(|name| secrets::variable(name).is_none());
    unset.map(|it| format!("the node has no {it} to pass: run `nexus secret set {it}`")).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const LOGIN: &str = ".claude/.credentials.json";

    fn write(home: &Path, name: &str, value: &Value) {
        fs::create_dir_all(home.join(name).parent().unwrap()).unwrap();
        fs::write(home.join(name), format!("\u{feff}{value}\r\n")).unwrap();
    }

    #[test]
    fn running_container_gets_each_access_token_and_no_refresh_token() {
        let host = tempfile::tempdir().unwrap();
        let run = tempfile::tempdir().unwrap();
        let host = host.path();
        let run = run.path();
        write(host, ".codex/auth.json", &json!({"tokens": {"refresh_token": "r"}}));
        let files = vec![LOGIN.into(), ".codex/auth.json".into()];
        let rules = Rules { files, ..Rules::default() };
        let mut passed = PassedLogin::find(&Homes::for_user(host), AgentKind::Claude, &rules);
        assert_eq!(passed.install(run).unwrap().len(), 2);
        assert!(fs::read_link(run.join(LOGIN)).unwrap().starts_with(LIVE_FOLDER));
        let other = read_json(&run.join(".codex/auth.json")).unwrap();
        assert_eq!(other["tokens"]["refresh_token"], "");
        for token in ["first", "second"] {
            let login = |refresh: &str| json!({"accessToken": token, "refreshToken": refresh});
            write(host, LOGIN, &json!({"claudeAiOauth": login("r"), "mcpOAuth": {}}));
            passed.update(run, None, 1_000).unwrap();
            let copy = read_json(&run.join("login/.credentials.json")).unwrap();
            assert_eq!(copy, json!({"claudeAiOauth": login("")}));
        }
    }

    #[test]
    fn gateway_and_key_helper_are_passed_and_loopback_is_explained() {
        let host = tempfile::tempdir().unwrap();
        let run = tempfile::tempdir().unwrap();
        let homes = Homes::for_user(host.path());
        let agent = AgentKind::Claude;
        let env = json!({"ANTHROPIC_BASE_URL": "http://[::1]:9", "OTHER_TOKEN": "x"});
        let settings = json!({"env": env, "apiKeyHelper": "printf key"});
        write(host.path(), ".claude/settings.json", &settings);
        let mut rules = Rules::default();
        assert!(describe_login(&homes, agent, &rules).concat().contains("to use the gateway"));
        rules.logins.push(agent);
        assert!(check_login(&homes, agent, &rules).unwrap_err().contains("containerNetwork"));
        rules.network = Some("host".into());
        check_login(&homes, agent, &rules).unwrap();
        let mut passed = PassedLogin::find(&homes, agent, &rules);
        assert_eq!(passed.variables.0["ANTHROPIC_BASE_URL"], "http://[::1]:9");
        assert!(!passed.variables.0.contains_key("OTHER_TOKEN"));
        if cfg!(target_os = "linux") {
            passed.update(run.path(), None, 1_000).unwrap();
            assert_eq!(fs::read_to_string(run.path().join("login/api-key")).unwrap(), "key");
        }
    }
}
