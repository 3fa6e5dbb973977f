//! `nexus access list`: lists all that each other machine may do here.

use nexus_contract::colleagues::{MachinePermissions, PATH_PERMISSIONS, PermissionList};
use nexus_contract::rights::Grant;
use nexus_node_format::approval::one_line;

use super::permissions::describe_end;
use crate::out::Out;
use crate::{Exit, Failure, LocalArgs};

pub(crate) async fn show(local: &LocalArgs, out: &mut Out) -> Result<Exit, Failure> {
    let list = local.node()?.get(PATH_PERMISSIONS).await;
    let list: PermissionList = list?;
    if out.is_json() {
        out.value(&list);
        return Ok(Exit::Done);
    }
    if list.machines.is_empty() {
        out.line("The cluster has no other machine.");
    }
    for machine in &list.machines {
        let owner = machine.owner.as_ref().map(|owner| format!("{owner} on ")).unwrap_or_default();
        out.line(&format!("{owner}{}:", machine.machine));
        lines(machine).iter().for_each(|line| out.line(&format!("  {line}")));
        if !list.unbound.is_empty() {
            out.line("  can also use the grants to any machine, below");
        }
    }
    let is_shared = list.trusts_all || !list.unbound.is_empty();
    if is_shared {
        out.line("Any machine:");
        list.unbound.iter().for_each(|grant| out.line(&format!("  {}", describe(grant))));
    }
    if list.trusts_all {
        out.line("  needs no consent, unless it is temporary or denied");
    }
    if list.machines.iter().any(MachinePermissions::has_any) {
        out.hint("to withdraw all that a machine may do, run `nexus access deny MACHINE`");
    }
    if is_shared {
        out.hint("for any machine, run `nexus access deny all` or `nexus access deny person:NAME`");
    }
    Ok(Exit::Done)
}

fn lines(machine: &MachinePermissions) -> Vec<String> {
    let mut lines: Vec<String> = machine.grants.iter().map(describe).collect();
    if machine.is_trusted {
        lines.push("runs tasks as you, changes settings and pushes, without asking".to_owned());
    }
    lines.extend(machine.tasks.iter().map(|task| format!("has your consent for task {task}")));
    lines.extend(machine.meetings.iter().map(|it| {
        one_line(&format!("gets answers from {} in the meeting {}", it.agent, it.topic))
    }));
    if machine.is_denied {
        lines.push("is denied: its tasks need your consent".to_owned());
    }
    if lines.is_empty() {
        lines.push("has no permission or consent of its own".to_owned());
    }
    lines
}

fn describe(grant: &Grant) -> String {
    format!("granted to {}: {}{}", grant.who, grant.describe(), describe_end(grant))
}
