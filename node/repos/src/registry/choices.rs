//! Merges a request to add a repository with the current settings: what is left out stays.

use nexus_agents::repos::ProjectFile;
use nexus_contract::agents::AgentKind;
use nexus_contract::repos::{self as contract, AddRequest, FileKey};
use nexus_contract::{ApiError, Hint, Reason};
use nexus_domain::command::repos::{Approver, FileValues, LandMode, RepoSettings};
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

/// Returns the new shared settings, or `None` if the request changes none. `file` has the current
/// values of the project file.
pub(super) fn settings(
    request: &AddRequest,
    approvers: Option<Vec<Approver>>,
    current: &RepoSettings,
    file: FileValues,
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
    let mut settings = RepoSettings {
        replaced: current.replaced,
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
    note_replaced(&mut settings, request, file);
    (settings != *current).then_some(settings)
}

/// Records the values of the project file that the request's settings replace.
fn note_replaced(settings: &mut RepoSettings, request: &AddRequest, file: FileValues) {
    let pick =
        |is_set: bool, is_given: bool, old: Option<u64>, now: Option<u64>| match (is_set, is_given)
        {
            (false, _) => None,
            (true, true) => now,
            (true, false) => old,
        };
    let old = settings.replaced;
    let has_command = request.setup.is_some() || request.check.is_some();
    settings.replaced = FileValues {
        setup: pick(settings.setup.is_some(), request.setup.is_some(), old.setup, file.setup),
        check: pick(settings.check.is_some(), request.check.is_some(), old.check, file.check),
        check_timeout: pick(
            settings.check_timeout_seconds.is_some(),
            request.check_timeout_seconds.is_some(),
            old.check_timeout,
            file.check_timeout,
        ),
        caches: pick(settings.caches.is_some(), request.caches.is_some(), old.caches, file.caches),
        serial_checks: pick(
            settings.has_serial_checks.is_some(),
            request.serial_checks.is_some(),
            old.serial_checks,
            file.serial_checks,
        ),
        is_invalid: if has_command { file.is_invalid } else { old.is_invalid },
    };
}

/// Returns the new setting of a command. The project file's name unsets it, so the file applies.
fn command(given: Option<&str>, current: Option<&str>) -> Option<String> {
    given.or(current).filter(|command| *command != ProjectFile::NAME).map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(request: &AddRequest, current: &RepoSettings) -> Option<RepoSettings> {
        super::settings(request, None, current, FileValues::default())
    }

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
        assert_eq!(settings(&AddRequest::default(), &current), None);
        let request = AddRequest { check: Some(String::new()), ..AddRequest::default() };
        let changed = settings(&request, &current);
        assert_eq!(changed, Some(RepoSettings { check: Some(String::new()), ..current }));
    }

    #[test]
    fn name_of_the_project_file_unsets_a_command() {
        let unset = RepoSettings { setup: Some("make".into()), ..RepoSettings::default() };
        let current = RepoSettings { check: Some("true".into()), ..unset.clone() };
        let request = AddRequest { check: Some(ProjectFile::NAME.into()), ..AddRequest::default() };
        assert_eq!(settings(&request, &unset), None);
        assert_eq!(settings(&request, &current), Some(unset));
    }

    #[test]
    fn repeated_setting_replaces_the_value_that_the_file_has_now() {
        let file =
            |check| FileValues { setup: Some(7), check: Some(check), ..FileValues::default() };
        let request = AddRequest { check: Some("true".into()), ..AddRequest::default() };
        let first = super::settings(&request, None, &RepoSettings::default(), file(1)).unwrap();
        assert_eq!(first.replaced, FileValues { check: Some(1), ..FileValues::default() });
        assert_eq!(super::settings(&request, None, &first, file(1)), None);
        assert_eq!(super::settings(&AddRequest::default(), None, &first, file(2)), None);
        let again = super::settings(&request, None, &first, file(2)).unwrap();
        assert_eq!(again.replaced.check, Some(2));

        let unset = AddRequest { unset: Some(vec![FileKey::Check]), ..AddRequest::default() };
        assert_eq!(super::settings(&unset, None, &again, file(2)), Some(RepoSettings::default()));
    }
}
