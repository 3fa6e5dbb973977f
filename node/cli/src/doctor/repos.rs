//! Checks the cluster's repositories, and this machine's clones of them.

use nexus_adapter::LocalNode;
use nexus_adapter::doctor::{Finding, Severity};
use nexus_contract::repos::{PATH_REPOS, RepoList, RepoView};

pub(super) async fn check(node: &LocalNode) -> Vec<Finding> {
    // Other checks report a node that is unreachable or too old to have repositories.
    let list = node.get::<RepoList>(PATH_REPOS).await.unwrap_or_default();
    let mut warnings: Vec<_> = list.repositories.iter().flat_map(warnings).collect();
    // The node has tried the sandbox only if it has a repository.
    if list.repositories.iter().all(|repository| repository.environment.is_none())
        && nexus_rt::platform::HAS_NATIVE_CONTAINERS
    {
        let probed = nexus_agents::sandbox::probe();
        warnings
            .extend(probed.err().map(|why| format!("tasks would have no sandbox, because {why}")));
    }
    let warning = |text| Finding { severity: Severity::Warning, text, fix: None, kind: None };
    list.repositories
        .into_iter()
        .flat_map(findings)
        .chain(warnings.into_iter().map(warning))
        .collect()
}

fn warnings(RepoView { name, environment, .. }: &RepoView) -> impl Iterator<Item = String> {
    let texts = environment.iter().flat_map(|environment| &environment.warnings);
    texts.map(move |text| format!("repository {name}: {text}"))
}

fn findings(RepoView { name, machines, problems, .. }: RepoView) -> Vec<Finding> {
    let own = machines.iter().find(|machine| machine.is_local);
    if let Some(own) = own
        && problems.is_empty()
    {
        return vec![Finding::good(format!("repository {name} is in {}", own.folder))];
    }
    let severity = if own.is_some() { Severity::Bad } else { Severity::Warning };
    let findings = problems.into_iter().map(|problem| Finding {
        severity,
        text: format!("repository {name}: {}", problem.text),
        fix: problem.fix,
        kind: None,
    });
    findings.collect()
}
