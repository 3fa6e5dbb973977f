//! Checks for missing logins, and for logins and agents that work only in the terminal.

use nexus_adapter::LocalNode;
use nexus_adapter::doctor::Finding;
use nexus_adapter::environment::variable;
use nexus_contract::agents::AgentKind;
use nexus_contract::coding::{LoginReport, PATH_LOGINS};
use nexus_vendors::VendorRef;

/// Checks one agent, or all of them.
pub(super) async fn check(node: &LocalNode, only: Option<AgentKind>) -> Vec<Finding> {
    // An older node has no such route.
    let report = node.get::<LoginReport>(PATH_LOGINS).await.unwrap_or_default();
    let path = std::env::var_os("PATH").unwrap_or_default();
    let is_in_path = |name: &str| std::env::split_paths(&path).any(|it| it.join(name).is_file());
    nexus_vendors::all()
        .filter(|vendor| only.is_none_or(|agent| agent == vendor.kind()))
        .filter_map(|vendor| {
            only_in_shell(vendor, &report, is_in_path)
                .or_else(|| finding(vendor, &report, |name| variable(name).is_some()))
        })
        .collect()
}

fn only_in_shell(
    vendor: VendorRef,
    report: &LoginReport,
    shell_has: impl Fn(&str) -> bool,
) -> Option<Finding> {
    let binary = vendor.info().binary;
    let is_missed = vendor.login().is_some() && report.not_found.iter().any(|id| id == vendor.id());
    (is_missed && shell_has(binary)).then(|| {
        Finding::warning(
            format!("this shell has `{binary}`, but the node does not find it, and cannot run it"),
            "run `nexus down`, and then `nexus up --detach` or `nexus service install` in this \
             shell",
        )
    })
}

fn finding(
    vendor: VendorRef,
    report: &LoginReport,
    shell_has: impl Fn(&str) -> bool,
) -> Option<Finding> {
    let login = vendor.login()?;
    if !report.missing.iter().any(|id| id == vendor.id()) {
        return None;
    }
    let agent = vendor.name();
    let keys = login.key_variables();
    if let Some(key) = keys.iter().copied().find(|key| shell_has(key)) {
        return Some(Finding::warning(
            format!("this shell has {key}, but the node does not: runs of {agent} cannot use it"),
            format!("nexus secret set {key}"),
        ));
    }
    let key = keys.last()?;
    if report.is_keychain_readable.is_none() {
        return Some(Finding::warning(
            format!("the node finds no login for {agent}, which its runs and tasks need"),
            format!("start `{}` and log in, or run `nexus secret set {key}`", vendor.info().binary),
        ));
    }
    if report.is_keychain_readable == Some(true) {
        return None;
    }
    Some(Finding::warning(
        format!(
            "the node cannot read the keychain, and finds no other login for {agent}. macOS locks \
             the keychain for programs that start over SSH or at boot"
        ),
        format!(
            "run `nexus secret set {key}`. Or log in at the Mac's screen, and run `nexus down` and \
             `nexus service install`"
        ),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn agent_that_only_the_shell_finds_is_a_warning() {
        let claude = nexus_vendors::of(AgentKind::Claude).unwrap();
        let report = LoginReport { not_found: vec!["claude".into()], ..LoginReport::default() };
        assert!(only_in_shell(claude, &report, |name| name == "claude").is_some());
        assert!(only_in_shell(claude, &report, |_| false).is_none());
        assert!(only_in_shell(claude, &LoginReport::default(), |_| true).is_none());
    }

    #[test]
    fn missing_login_warns_unless_a_readable_keychain_may_have_it() {
        let claude = nexus_vendors::of(AgentKind::Claude).unwrap();
        let fix = |missing: &str, is_keychain_readable: Option<bool>, in_shell: &str| {
            let report = LoginReport {
                missing: vec![missing.to_owned()],
                not_found: Vec::new(),
                is_keychain_readable,
            };
            finding(claude, &report, |name| name == in_shell).and_then(|found| found.fix)
        };
        let key = "ANTHROPIC_API_KEY";
        assert_eq!(fix("claude", None, key).unwrap(), "nexus secret set ANTHROPIC_API_KEY");
        assert!(fix("claude", Some(false), "").unwrap().contains("CLAUDE_CODE_OAUTH_TOKEN"));
        assert_eq!(fix("claude", Some(true), ""), None);
        assert!(fix("claude", None, "").unwrap().starts_with("start `claude` and log in"));
        assert_eq!(fix("codex", Some(false), key), None);
    }
}
