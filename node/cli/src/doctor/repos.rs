//! Checks the cluster's repositories, and this machine's clones of them.

use nexus_adapter::LocalNode;
use nexus_adapter::doctor::{Finding, Severity};
use nexus_contract::repos::{PATH_REPOS, RepoList, RepoView};

pub(super) async fn check(node: &LocalNode) -> Vec<Finding> {
    // Other checks report a node that is unreachable or too old to have repositories.
    let list = node.get::<RepoList>(PATH_REPOS).await.unwrap_or_default();
    list.repositories.into_iter().flat_map(findings).collect()
}

fn findings(RepoView { name, machines, problems, .. }: RepoView) -> Vec<Finding> {
    let own = machines.iter().find(|machine| machine.is_local);
    if let Some(own) = own.filter(|_| problems.is_empty()) {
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
