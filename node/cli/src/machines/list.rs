//! `nexus machine list`: the machines with their owners and their work.

use nexus_contract::http::{ClusterView, MemberView, PATH_CLUSTER};
use nexus_node_format::time::stale_notice;
use serde_json::json;

use crate::out::Out;
use crate::status::report::{role_cell, state_cell};
use crate::{Failure, LocalArgs};

pub(super) async fn run(local: &LocalArgs, out: &mut Out) -> Result<(), Failure> {
    let cluster: ClusterView = local.node()?.get(PATH_CLUSTER).await?;
    if out.is_json() {
        let ClusterView { members, leader, stale, .. } = cluster;
        out.value(&json!({"machines": members, "leader": leader, "stale": stale == Some(true)}));
        return Ok(());
    }

    let rows = cluster.members.iter().map(|member| row(member, &cluster));
    out.table(&["NAME", "OWNER", "STATE", "ROLE", "TASKS", "AGENTS"], rows.collect());
    if cluster.stale == Some(true) {
        let notice = stale_notice(cluster.as_of.as_deref());
        out.warning(&format!("the cluster does not answer: {notice}"));
    }
    Ok(())
}

fn row(member: &MemberView, cluster: &ClusterView) -> Vec<String> {
    let mark = if member.name == cluster.node { " (this machine)" } else { "" };
    let work = member.work.clone().unwrap_or_default();
    let is_leader = cluster.stale != Some(true) && cluster.leader.as_ref() == Some(&member.name);
    let role = if is_leader { "leader" } else { role_cell(member) };
    let worker = if work.is_worker { ", worker" } else { "" };
    let listed = |items: &[String]| if items.is_empty() { "-".into() } else { items.join(", ") };
    vec![
        format!("{}{mark}", member.name),
        member.owner.clone().unwrap_or_else(|| "-".to_owned()),
        state_cell(member).to_owned(),
        format!("{role}{worker}"),
        listed(&work.tasks),
        listed(&work.agents),
    ]
}
