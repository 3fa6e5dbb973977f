//! The environment of a run: the node's own, without unrelated secrets.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};

use nexus_contract::agents::AgentKind;
use nexus_rt::secrets;
use nexus_vendors::Homes;
pub(crate) use nexus_vendors::hooks::ENV_RUN;

/// A name with one of these parts may hold a secret.
const SECRET_PARTS: [&str; 10] = [
    "KEY",
    "TOKEN",
    "SECRET",
    "PASSW",
    "PASSPHRASE",
    "CREDENTIAL",
    "_AUTH",
    "AUTH_",
    "COOKIE",
    "SESSION",
];
/// Prefixes of the variables of other services, and of nexus.
const FOREIGN: [&str; 7] = ["NEXUS_", "AWS_", "AZURE_", "GOOGLE_", "GH_", "GITHUB_", "NPM_"];
const FOREIGN_NAMES: [&str; 2] = ["SSH_AUTH_SOCK", "GPG_AGENT_INFO"];
/// Always passed on: the agent needs D-Bus for its keyring, and its `nexus` needs the data folder.
const NEEDED: [&str; 2] = ["DBUS_SESSION_BUS_ADDRESS", "NEXUS_ROOT"];

/// Returns the environment of an agent on the host. Of the stored secrets it gets its own, the
/// proxies, and those that its provider's settings name.
pub(crate) fn on_host(homes: &Homes, agent: AgentKind) -> Vec<(OsString, OsString)> {
    let mut own = own_prefixes(homes, agent, &Vec::from_iter(secrets::environment()));
    own.extend(secrets::PROXIES);
    let ours = BTreeMap::from_iter(std::env::vars_os().chain(secrets::with_prefixes(&own)));
    let mut all = of_agent(homes, agent, ours.into_iter());
    if let Some(login) = homes.vendor(agent).login() {
        all.extend(secrets::named(&login.provider(homes.of(agent)).needed));
    }
    all
}

/// Returns the environment of an agent, given ours.
fn of_agent(
    homes: &Homes,
    agent: AgentKind,
    ours: impl Iterator<Item = (OsString, OsString)>,
) -> Vec<(OsString, OsString)> {
    let mut kept: Vec<_> = ours.collect();
    let own = own_prefixes(homes, agent, &kept);
    // Any agent may have started the node.
    let nested: Vec<&str> =
        homes.vendors().flat_map(|vendor| vendor.info().environment.nested).copied().collect();
    kept.retain(|(name, _)| is_kept(name, &own, &nested));
    kept.extend([("NO_COLOR".into(), "1".into()), ("CI".into(), "1".into())]);
    kept
}

/// Returns the agent's own variables among ours, for a container. Paths would mean nothing there.
pub(crate) fn of_login(
    homes: &Homes,
    agent: AgentKind,
    ours: impl Iterator<Item = (OsString, OsString)>,
) -> Vec<(OsString, OsString)> {
    let mut kept = of_agent(homes, agent, ours);
    let own = own_prefixes(homes, agent, &kept);
    kept.retain(|(name, value)| {
        own.iter().any(|prefix| name.to_string_lossy().starts_with(prefix))
            // An AWS key can start with a slash.
            && (name == "AWS_SECRET_ACCESS_KEY" || !value.to_string_lossy().starts_with(['/', '~']))
    });
    kept
}

/// Returns the prefixes of the variables that belong to an agent.
fn own_prefixes(
    homes: &Homes,
    agent: AgentKind,
    ours: &[(OsString, OsString)],
) -> Vec<&'static str> {
    let is_set = |name: &str| {
        let value = ours.iter().find(|(own, _)| own == name).map(|(_, value)| value);
        value
            .and_then(|value| value.to_str())
            .is_some_and(|value| ["1", "true", "yes"].contains(&value.to_lowercase().as_str()))
    };
    let rules = &homes.vendor(agent).info().environment;
    let switched = rules.switches.iter().filter(|(switch, _)| is_set(switch));
    switched.flat_map(|(_, prefixes)| *prefixes).chain(rules.prefixes).copied().collect()
}

/// Returns the environment of a repository's setup or check, given ours.
pub(crate) fn of_command(
    ours: impl Iterator<Item = (OsString, OsString)>,
) -> Vec<(OsString, OsString)> {
    // git fails if it has this count without its `GIT_CONFIG_KEY_` variables.
    let mut kept: Vec<_> =
        ours.filter(|(name, _)| is_kept(name, &[], &["GIT_CONFIG_COUNT"])).collect();
    let added = [("CI", "1"), ("GIT_TERMINAL_PROMPT", "0")];
    kept.extend(added.map(|(name, value)| (name.into(), value.into())));
    kept
}

fn is_kept(name: &OsStr, own: &[&str], nested: &[&str]) -> bool {
    let name = name.to_string_lossy().to_uppercase();
    let begins = |with: &[&str]| with.iter().any(|begin| name.starts_with(begin));
    let matches = |pattern: &&str| match pattern.strip_suffix('*') {
        Some(prefix) => name.starts_with(prefix),
        None => name == *pattern,
    };
    if nested.iter().any(matches) {
        return false;
    }
    if NEEDED.contains(&name.as_str()) || name.starts_with("XDG_SESSION_") || begins(own) {
        return true;
    }
    !begins(&FOREIGN) && !FOREIGN_NAMES.contains(&name.as_str()) && !looks_secret(&name)
}

/// Returns whether the name of a variable or a setting suggests a secret.
pub(crate) fn looks_secret(name: &str) -> bool {
    let name = name.to_uppercase();
    SECRET_PARTS.iter().any(|part| name.contains(part))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kept(agent: AgentKind, names: &str) -> String {
        let ours = names.split(' ').map(|name| name.split_once('=').unwrap_or((name, "x")));
        let ours = ours.map(|(name, value)| (name.into(), value.into()));
        let homes = Homes::find(std::path::Path::new("/h"), |_| None);
        let names =
            of_agent(&homes, agent, ours).into_iter().map(|(name, _)| name.into_string().unwrap());
        names
            .filter(|name| !["NO_COLOR", "CI"].contains(&name.as_str()))
            .collect::<Vec<_>>()
            .join(" ")
    }

    #[test]
    fn unrelated_secrets_are_removed() {
        let secrets = "MY_KEY db_password A_TOKEN X_AUTH AUTH_Y COOKIES SESSION_ID AWS_REGION \
                       GITHUB_REF NPM_X NEXUS_TOKEN NEXUS_INSTANCE_ID SSH_AUTH_SOCK GPG_AGENT_INFO \
                       A_SECRET A_PASSPHRASE CREDENTIALS AZURE_X GOOGLE_X GH_HOST";
        for agent in AgentKind::ALL {
            let own = if agent == AgentKind::Gemini { "GOOGLE_X" } else { "" };
            assert_eq!(kept(agent, secrets), own);
            let plain = "HOME PATH LANG DBUS_SESSION_BUS_ADDRESS XDG_SESSION_ID NEXUS_ROOT";
            assert_eq!(kept(agent, plain), plain);
        }
    }

    #[test]
    fn a_command_gets_no_secrets() {
        let ours = ["PATH", "ANTHROPIC_API_KEY", "NEXUS_TOKEN", "GIT_CONFIG_COUNT"];
        let kept = of_command(ours.into_iter().map(|name| (name.into(), "x".into())));
        let names: Vec<_> = kept.iter().map(|(name, _)| name.to_str().unwrap()).collect();
        assert_eq!(names, ["PATH", "CI", "GIT_TERMINAL_PROMPT"]);
    }

    #[test]
    fn an_agent_gets_its_own_keys() {
        let keys = "ANTHROPIC_API_KEY OPENAI_API_KEY CODEX_TOKEN CURSOR_API_KEY";
        assert_eq!(kept(AgentKind::Claude, keys), "ANTHROPIC_API_KEY");
        assert_eq!(kept(AgentKind::Codex, keys), "OPENAI_API_KEY CODEX_TOKEN");
        assert_eq!(kept(AgentKind::Cursor, keys), "CURSOR_API_KEY");
        let clouds = "AWS_PROFILE GCLOUD_TOKEN CLOUD_ML_REGION GOOGLE_KEY";
        let with = |set: &str| kept(AgentKind::Claude, &format!("{set} {clouds}"));
        assert_eq!(with("X"), "X CLOUD_ML_REGION");
        let bedrock = with("CLAUDE_CODE_USE_BEDROCK=yes");
        assert_eq!(bedrock, "CLAUDE_CODE_USE_BEDROCK AWS_PROFILE CLOUD_ML_REGION");
        assert!(!with("CLAUDE_CODE_USE_BEDROCK=0").contains("AWS_"));
        assert!(!kept(AgentKind::Codex, "CLAUDE_CODE_USE_BEDROCK=1 AWS_PROFILE").contains("AWS_"));
        let vertex = with("CLAUDE_CODE_USE_VERTEX=True");
        assert_eq!(vertex, "CLAUDE_CODE_USE_VERTEX GCLOUD_TOKEN CLOUD_ML_REGION GOOGLE_KEY");
    }

    #[test]
    fn nested_session_variables_are_removed() {
        let nested = "CLAUDECODE CLAUDE_CODE_ENTRYPOINT CLAUDE_CODE_SESSION_ACCESS_TOKEN \
                      CLAUDE_CODE_SESSION_ID CLAUDE_PROJECT_DIR CLAUDE_PID CLAUDE_CONFIG_DIR";
        assert_eq!(kept(AgentKind::Claude, nested), "CLAUDE_CONFIG_DIR");
    }

    #[test]
    fn cloud_switches_pass_credentials_only_to_claude_code() {
        for (switch, name) in [("BEDROCK", "AWS_SECRET_ACCESS_KEY"), ("VERTEX", "GOOGLE_TOKEN")] {
            for value in ["1", "true", "yes", "0", "no", ""] {
                // `GOOGLE_` is also the prefix of Gemini CLI's own variables.
                let is_own = |agent| agent == AgentKind::Gemini && switch == "VERTEX";
                for agent in AgentKind::ALL.into_iter().filter(|agent| !is_own(*agent)) {
                    let kept = kept(agent, &format!("CLAUDE_CODE_USE_{switch}={value} {name}"));
                    let is_yes = ["1", "true", "yes"].contains(&value);
                    assert_eq!(kept.contains(name), is_yes && agent == AgentKind::Claude, "{kept}");
                }
            }
        }
    }

    #[test]
    fn oauth_token_reaches_only_claude_code_and_nested_markers_no_agent() {
        let names = "CLAUDE_CODE_OAUTH_TOKEN CLAUDECODE CLAUDE_CODE_ENTRYPOINT gh_host My_Cookie";
        for agent in AgentKind::ALL.into_iter().chain([AgentKind::Acp]) {
            let own = if agent == AgentKind::Claude { "CLAUDE_CODE_OAUTH_TOKEN" } else { "" };
            assert_eq!(kept(agent, names), own);
        }
    }
}
