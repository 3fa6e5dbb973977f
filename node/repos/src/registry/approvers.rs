//! The people who may approve a repository's tasks, written as `NAME` or `NAME@MACHINE`.

use nexus_contract::ApiError;
use nexus_contract::CallerId as _;
use nexus_contract::browsers::PERSON;
use nexus_contract::repos::AddRequest;
use nexus_domain::command::repos::Approver;
use nexus_domain::conversations;
use nexus_domain::ownership::owner_of_caller;
use nexus_node_config::value;
use nexus_node_core::machines::Machines;

use super::Registry;

impl Registry {
    /// Returns the approvers that a request names, or `None` if it keeps the current ones.
    pub(super) async fn choose_approvers(
        &self,
        request: &AddRequest,
    ) -> Result<Option<Vec<Approver>>, ApiError> {
        let Some(given) = &request.approvers else { return Ok(None) };
        let machines = self.context.read(|view| Machines::load(view)).await?.value;
        let is_known = |id: &str| {
            let row = self.context.cluster.read_local(|view| conversations::caller_row(view, id));
            // A machine's owner has no row before their first command.
            let owner = self.context.cluster.read_local(|view| owner_of_caller(view, id));
            id == request.by
                || row.is_ok_and(|row| row.is_some())
                || owner.is_ok_and(|owner| owner.is_some())
        };
        let mut approvers = Vec::new();
        for text in given.iter().map(|text| text.trim()).filter(|text| !text.is_empty()) {
            approvers.push(parse(text, &machines, &is_known)?);
        }
        approvers.sort_by(|one, other| (&one.person, one.node).cmp(&(&other.person, other.node)));
        approvers.dedup();
        Ok(Some(approvers))
    }
}

/// Returns approvers as `NAME`, or as `NAME@MACHINE` if they are bound to a machine.
pub(super) fn names(approvers: &[Approver], machines: &Machines) -> Vec<String> {
    let name = |Approver { person, node }: &Approver| {
        let machine = node.map(|node| format!("@{}", machines.name(node))).unwrap_or_default();
        format!("{}{machine}", person.caller_kind().person().unwrap_or(person))
    };
    approvers.iter().map(name).collect()
}

fn parse(
    text: &str,
    machines: &Machines,
    is_known: &dyn Fn(&str) -> bool,
) -> Result<Approver, ApiError> {
    let invalid = |fix: &str| ApiError::invalid(format!("invalid approver \"{text:.80}\": {fix}"));
    let id = |name: &str| match value::person(name) {
        Ok(name) => Ok(format!("{PERSON}{name}")),
        Err(fix) => Err(invalid(&fix)),
    };
    let Some((name, machine)) = text.rsplit_once('@') else {
        return Ok(Approver { person: id(text)?, node: None });
    };

    let short = id(name)?;
    // The person of a common account is called root@desk, which need not be given twice.
    let long = format!("{short}@{}", machine.to_lowercase());
    // The host in such a name need not be the name of a machine.
    if is_known(&long) && machines.find(machine).is_err() {
        return Ok(Approver { person: long, node: None });
    }

    let person = if is_known(&long) && !is_known(&short) { long } else { short };
    Ok(Approver { person, node: Some(machines.find(machine)?) })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use nexus_domain::NodeId;

    use super::*;

    #[test]
    fn approver_is_a_person_alone_or_on_a_known_machine() {
        let machines = Machines::new([(NodeId(2), "desk".to_owned())].into(), BTreeMap::new());
        let is_known = |id: &str| ["person:root@desk", "person:root@vm"].contains(&id);
        let parsed = |text: &str| parse(text, &machines, &is_known);
        for (text, person) in [
            ("Anna@DESK", "person:anna"),
            ("person:anna@desk", "person:anna"),
            ("root@desk", "person:root@desk"),
            ("root@box@desk", "person:root@box"),
        ] {
            assert_eq!(
                parsed(text).unwrap(),
                Approver { person: person.into(), node: Some(NodeId(2)) }
            );
        }
        assert_eq!(parsed("Anna").unwrap(), Approver { person: "person:anna".into(), node: None });
        let with_host = Approver { person: "person:root@vm".into(), node: None };
        assert_eq!(parsed("root@vm").unwrap(), with_host);
        for text in ["an na", "@desk", "anna@", "anna@sofa", "an na@desk"] {
            parsed(text).unwrap_err();
        }
    }
}
