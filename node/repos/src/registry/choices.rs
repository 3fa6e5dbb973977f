//! Merges a request to add a repository with the current settings: what is left out stays.

use std::time::Duration;

use nexus_agents::repos::ProjectFile;
use nexus_contract::agents::AgentKind;
use nexus_contract::repos::{self as contract, AddRequest, FileKey};
use nexus_contract::{ApiError, Hint, Reason};
use nexus_domain::command::repos::{Approver, LandMode, RepoSettings};
use nexus_domain::tasks::Offer;

use crate::environments::IdleAgent;

/// Checks that this machine can start an agent, with or without full access, and returns the other
/// agents that it can start.
type UsableCheck<'a> = dyn Fn(&str, bool) -> Result<Vec<String>, ApiError> + Sync + 'a;

/// The agents that this machine runs for a repository. The default is none.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Agents {
    pub(super) agent: String,
    pub(super) others: Vec<String>,
    pub(super) count_max: u32,
    pub(super) skips_approvals: bool,
    /// The choices to keep, if there are no agents.
    pub(super) idle: Option<IdleAgent>,
}

/// Chooses the agents. A holder without an offer has chosen to run none.
pub(super) fn agents(
    request: &AddRequest,
    offer: Option<&Offer>,
    is_holder: bool,
    check: &UsableCheck<'_>,
) -> Result<Agents, ApiError> {
    let wants_agents = !is_holder || request.agent.is_some() || request.full == Some(true);
    let current_max = offer.map_or(u32::from(wants_agents), |offer| offer.max_agents);
    let count_max = request.max_agents.unwrap_or(current_max);
    if count_max == 0 {
        return Ok(Agents::default());
    }
    let skips_approvals = request.full.unwrap_or(offer.is_some_and(|offer| offer.skips_approvals));
    let checked = |agent: &str| {
        let others = check(agent, skips_approvals)?;
        let agent = agent.to_owned();
        Ok::<_, ApiError>(Agents { agent, others, count_max, skips_approvals, idle: None })
    };
    if let Some(agent) = request.agent.as_ref().or(offer.map(|offer| &offer.agent)) {
        return checked(agent);
    }
    let mut kinds = std::iter::once(nexus_vendors::default_agent()).chain(AgentKind::ALL);
    kinds.find_map(|kind| checked(kind.id()).ok()).ok_or_else(|| {
        let text = "this machine has no coding agent that can run tasks";
        let fix = "install one, name one with --agent, or only keep a copy with --max-agents 0";
        ApiError::because(Reason::NotInstalled, text).with_hint(Hint::text(fix))
    })
}

/// Fills in the choices that `--max-agents 0` has kept, for a request that starts agents again.
pub(super) fn resumed(
    mut request: AddRequest,
    idle: Option<&IdleAgent>,
    has_container: bool,
) -> AddRequest {
    let starts = request.agent.is_some() || request.full == Some(true);
    if let Some(idle) = idle
        && request.max_agents.map_or(starts, |count| count > 0)
    {
        request.agent.get_or_insert_with(|| idle.agent.clone());
        request.full.get_or_insert(idle.full && (has_container || !idle.in_container));
    }
    request
}

/// Returns the choices to keep for a machine that starts no agents after this request.
pub(super) fn kept(
    request: &AddRequest,
    offer: Option<&Offer>,
    before: Option<IdleAgent>,
    [had_container, has_container]: [bool; 2],
) -> Option<IdleAgent> {
    let of_offer = offer.map(|offer| IdleAgent {
        agent: offer.agent.clone(),
        full: offer.skips_approvals,
        in_container: had_container,
    });
    let mut idle = of_offer.or(before)?;
    if let Some(agent) = &request.agent {
        idle.agent.clone_from(agent);
    }
    if let Some(full) = request.full {
        idle.full = full;
        idle.in_container = has_container;
    }
    Some(idle)
}

/// Returns the new shared settings, or `None` if the request changes none.
pub(super) fn settings(
    request: &AddRequest,
    approvers: Option<Vec<Approver>>,
    current: &RepoSettings,
) -> Option<RepoSettings> {
    let mut kept = current.clone();
    for key in request.unset.iter().flatten() {
        match key {
            FileKey::Setup => kept.setup = None,
            FileKey::Check => kept.check = None,
            FileKey::CheckTimeout => kept.check_timeout_seconds = None,
            FileKey::Caches => kept.caches = None,
            FileKey::SerialChecks => kept.has_serial_checks = None,
        }
    }
    let mut caches = request.caches.clone().or(kept.caches);
    if let Some(patterns) = &mut caches {
        patterns.retain(|pattern| !pattern.trim().is_empty());
    }
    let settings = RepoSettings {
        approvers: approvers.or_else(|| current.approvers.clone()).filter(|it| !it.is_empty()),
        caches,
        has_serial_checks: request.serial_checks.or(kept.has_serial_checks),
        setup: command(request.setup.as_deref(), kept.setup.as_deref()),
        check: command(request.check.as_deref(), kept.check.as_deref()),
        check_timeout_seconds: request.check_timeout_seconds.or(kept.check_timeout_seconds),
        land: match request.land {
            None => current.land,
            Some(contract::LandMode::Merge) => LandMode::Merge,
            Some(contract::LandMode::Push) => LandMode::Push,
            Some(contract::LandMode::Pr) => LandMode::PullRequest,
            Some(contract::LandMode::Branch) => LandMode::Branch,
        },
    };
    (settings != *current).then_some(settings)
}

/// Returns the new setting of a command. The project file's name unsets it, so the file applies.
fn command(given: Option<&str>, current: Option<&str>) -> Option<String> {
    given.or(current).filter(|command| *command != ProjectFile::NAME).map(str::to_owned)
}

/// Returns the keys of the project file that a different setting overrides.
pub(super) fn overridden_keys(settings: &RepoSettings, file: &ProjectFile) -> Vec<String> {
    fn differ<T: PartialEq>(set: Option<&T>, in_file: Option<&T>) -> bool {
        set.zip(in_file).is_some_and(|(set, in_file)| set != in_file)
    }
    let timeout = settings.check_timeout_seconds.map(|it| Duration::from_secs(it.into()));
    let is_serial = settings.has_serial_checks;
    [
        ("setup", differ(settings.setup.as_ref(), file.setup.as_ref())),
        ("check", differ(settings.check.as_ref(), file.check.as_ref())),
        ("check_timeout", differ(timeout.as_ref(), file.check_timeout.as_ref())),
        ("caches", differ(settings.caches.as_ref(), file.caches.as_ref())),
        ("serial_checks", differ(is_serial.as_ref(), file.has_serial_checks.as_ref())),
    ]
    .into_iter()
    .filter(|(_, is_overridden)| *is_overridden)
    .map(|(key, _)| key.to_owned())
    .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn only_codex(agent: &str, _full: bool) -> Result<Vec<String>, ApiError> {
        if agent == "codex" { Ok(Vec::new()) } else { Err(ApiError::invalid("not installed")) }
    }

    fn chosen(request: &AddRequest, offer: Option<&Offer>, is_holder: bool) -> (String, u32, bool) {
        let agents = agents(request, offer, is_holder, &only_codex).unwrap();
        (agents.agent, agents.count_max, agents.skips_approvals)
    }

    #[test]
    fn first_add_runs_one_installed_agent() {
        let request = AddRequest::default();
        assert_eq!(chosen(&request, None, false), ("codex".into(), 1, false));
        let error = agents(&request, None, false, &|_, full| only_codex("", full)).unwrap_err();
        assert!(error.to_string().contains("--max-agents 0"), "{error}");
        let claude = AddRequest { agent: Some("claude".into()), ..request };
        agents(&claude, None, false, &only_codex).unwrap_err();
    }

    #[test]
    fn repeated_add_keeps_the_agents() {
        let offer = Offer {
            project: "shop".into(),
            folder: "/shop".into(),
            agent: "codex".into(),
            max_agents: 3,
            skips_approvals: true,
            repo: nexus_domain::RepoId::default(),
            other_agents: Vec::new(),
        };
        let request = AddRequest::default();
        assert_eq!(chosen(&request, Some(&offer), true), ("codex".into(), 3, true));
        assert_eq!(chosen(&request, None, true).1, 0);
        let stopped = AddRequest { max_agents: Some(0), ..AddRequest::default() };
        let again = AddRequest { max_agents: Some(2), ..AddRequest::default() };
        let idle = kept(&stopped, Some(&offer), None, [false; 2]);
        let resume = |request: &AddRequest, idle: Option<&IdleAgent>| {
            chosen(&resumed(request.clone(), idle, false), None, true)
        };
        assert_eq!(resume(&request, idle.as_ref()).1, 0);
        assert_eq!(resume(&again, idle.as_ref()), ("codex".into(), 2, true));
        // --full in a container must not become access to the machine.
        let contained = kept(&stopped, Some(&offer), None, [true; 2]);
        assert_eq!(resume(&again, contained.as_ref()), ("codex".into(), 2, false));
        let careful = AddRequest { full: Some(false), ..AddRequest::default() };
        assert_eq!(chosen(&careful, Some(&offer), true), ("codex".into(), 3, false));
        let named = AddRequest { agent: Some("codex".into()), ..request };
        assert_eq!(chosen(&named, None, true).1, 1);
    }

    #[test]
    fn only_the_given_settings_change() {
        let current = RepoSettings {
            setup: Some("make deps".into()),
            land: LandMode::Push,
            ..RepoSettings::default()
        };
        assert_eq!(settings(&AddRequest::default(), None, &current), None);
        let request = AddRequest { check: Some(String::new()), ..AddRequest::default() };
        let changed = settings(&request, None, &current);
        assert_eq!(changed, Some(RepoSettings { check: Some(String::new()), ..current }));
    }

    #[test]
    fn name_of_the_project_file_unsets_a_command() {
        let unset = RepoSettings { setup: Some("make".into()), ..RepoSettings::default() };
        let current = RepoSettings { check: Some("true".into()), ..unset.clone() };
        let request = AddRequest { check: Some(ProjectFile::NAME.into()), ..AddRequest::default() };
        assert_eq!(settings(&request, None, &unset), None);
        assert_eq!(settings(&request, None, &current), Some(unset));
    }

    #[test]
    fn only_the_unset_keys_return_to_the_project_file() {
        let text = b"setup='a'\ncheck='a'\ncheck_timeout=9\ncaches=['a']\nserial_checks=true";
        let file = ProjectFile::parse(text).unwrap();
        let current = RepoSettings {
            setup: Some("b".into()),
            check: Some("b".into()),
            check_timeout_seconds: Some(5),
            caches: Some(Vec::new()),
            has_serial_checks: Some(false),
            ..RepoSettings::default()
        };
        let all = overridden_keys(&current, &file);
        assert_eq!(all, ["setup", "check", "check_timeout", "caches", "serial_checks"]);
        for name in &all {
            let key: FileKey = serde_json::from_value(name.as_str().into()).unwrap();
            let request = AddRequest { unset: Some(vec![key]), ..AddRequest::default() };
            let changed = settings(&request, None, &current).unwrap();
            let left = overridden_keys(&changed, &file);
            assert!(left.len() == 4 && !left.contains(name), "{name}: {left:?}");
            assert_eq!(settings(&request, None, &changed), None);
        }
    }

    #[test]
    fn only_a_different_setting_counts_as_an_override() {
        let file = ProjectFile { check: Some("make".into()), ..ProjectFile::default() };
        for (check, count) in [(None, 0), (Some("make"), 0), (Some("true"), 1), (Some(""), 1)] {
            let setup = Some("true".to_owned());
            let check = check.map(str::to_owned);
            let given = RepoSettings { setup, check, ..RepoSettings::default() };
            assert_eq!(overridden_keys(&given, &file), vec!["check"; count]);
        }
    }
}
