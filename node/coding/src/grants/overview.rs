//! Lists this machine's grants and consents by the machine that has them.

use nexus_contract::colleagues::{AllowedMeeting, MachinePermissions, PermissionList};
use nexus_contract::rights::Grant;
use nexus_contract::{ApiError, CallerId as _};
use nexus_domain::{Fault, NodeId, Read, cluster, consent, meetings, people};
use nexus_node_core::errors;

use super::Grants;
use crate::access::meeting_answers::Invited;

impl Grants {
    /// Returns all that each other machine may do here.
    ///
    /// # Errors
    /// If the local state cannot be read.
    pub fn by_machine(&self) -> Result<PermissionList, ApiError> {
        let grants = self.list()?.grants;
        let invited = self.control.meeting_answers.allowed();
        let cluster = &self.context.cluster;
        let list = cluster.read_local(|view| collect(view, cluster.node(), grants, &invited));
        list.map_err(errors::read_failed)
    }
}

fn collect(
    state: &dyn Read,
    own: NodeId,
    mut unbound: Vec<Grant>,
    invited: &[Invited],
) -> Result<PermissionList, Fault> {
    let standing = consent::standing(state, own)?;
    let tasks = consent::given_for_tasks(state, own)?;
    let mut machines = Vec::new();
    for member in cluster::members(state)?.into_iter().filter(|member| member.id != own) {
        let is_trusted = standing.trusted.contains(&member.id);
        let is_denied = standing.denied.contains(&member.id);
        let mut meetings = Vec::new();
        for it in invited.iter().filter(|it| it.node == member.id && !is_denied) {
            let Some(meeting) = meetings::meeting(state, &it.meeting)? else { continue };
            let agent = people::name_of(state, &it.member)?;
            meetings.push(AllowedMeeting { id: meeting.id, topic: meeting.topic, agent });
        }
        let consented = tasks.iter().filter(|(_, source)| *source == member.id && !is_trusted);
        machines.push(MachinePermissions {
            owner: member.owner.and_then(|id| Some(id.caller_kind().person()?.to_owned())),
            grants: unbound.extract_if(.., |grant| is_bound_to(grant, &member.name)).collect(),
            machine: member.name,
            is_trusted,
            is_denied,
            tasks: consented.map(|(task, _)| task.to_string()).collect(),
            meetings,
        });
    }
    machines.sort_by(|one, other| (&one.owner, &one.machine).cmp(&(&other.owner, &other.machine)));
    Ok(PermissionList { machines, unbound, trusts_all: standing.trusts_all })
}

fn is_bound_to(grant: &Grant, machine: &str) -> bool {
    let who = grant.who.to_lowercase();
    let machine = machine.to_lowercase();
    who == machine
        || (who.caller_kind().is_person()
            && !grant.any_machine
            && who.ends_with(&format!("@{machine}")))
}
