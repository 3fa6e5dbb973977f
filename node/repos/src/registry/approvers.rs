//! The people who may approve a repository's tasks, written as `NAME@MACHINE`.

use nexus_contract::ApiError;
use nexus_contract::CallerId as _;
use nexus_contract::browsers::PERSON;
use nexus_contract::repos::AddRequest;
use nexus_domain::command::repos::Approver;
use nexus_domain::conversations;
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
            id == request.by || row.is_ok_and(|row| row.is_some())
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

/// Returns approvers as `NAME@MACHINE`.
pub(super) fn names(approvers: &[Approver], machines: &Machines) -> Vec<String> {
    let name = |Approver { person, node }: &Approver| {
        format!("{}@{}", person.caller_kind().person().unwrap_or(person), machines.name(*node))
    };
    approvers.iter().map(name).collect()
}

fn parse(
    text: &str,
    machines: &Machines,
    is_known: &dyn Fn(&str) -> bool,
) -> Result<Approver, ApiError> {
    let invalid = |fix: &str| ApiError::invalid(format!("invalid approver \"{text:.80}\": {fix}"));
    let (name, machine) =
        text.rsplit_once('@').ok_or_else(|| invalid("use NAME@MACHINE, such as anna@desk"))?;
    let short = format!("{PERSON}{}", value::person(name).map_err(|fix| invalid(&fix))?);
    // The person of a common account is called root@desk, which need not be given twice.
    let long = format!("{short}@{}", machine.to_lowercase());
    let person = if is_known(&long) && !is_known(&short) { long } else { short };
    Ok(Approver { person, node: machines.find(machine)? })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use nexus_domain::NodeId;

    use super::*;

    #[test]
    fn approver_is_a_person_on_a_known_machine() {
        let machines = Machines::new([(NodeId(2), "desk".to_owned())].into(), BTreeMap::new());
        let parsed = |text: &str| parse(text, &machines, &|id| id == "person:root@desk");
        for (text, person) in [
            ("Anna@DESK", "person:anna"),
            ("person:anna@desk", "person:anna"),
            ("root@desk", "person:root@desk"),
            ("root@box@desk", "person:root@box"),
        ] {
            assert_eq!(parsed(text).unwrap(), Approver { person: person.into(), node: NodeId(2) });
        }
        for text in ["anna", "@desk", "anna@", "anna@sofa", "an na@desk"] {
            parsed(text).unwrap_err();
        }
    }
}
