//! The names under which people and models see senders.

use nexus_contract::CallerId as _;

pub use nexus_domain::chat::CLUSTER;
pub use nexus_domain::tokens::token_of;

/// The name of the cluster as a sender.
const PRODUCT: &str = "nexus";
/// The label of a client that has chosen the cluster's name as its id.
const LOOKALIKE: &str = "nexus (unverified)";

/// Returns the name to show for an agent or a person. `name` is empty if it is not known.
///
/// Only the cluster itself is shown as "nexus". Another sender with that name is shown by its id.
pub fn shown_name<'a>(id: &'a str, name: &'a str) -> &'a str {
    if id == CLUSTER {
        return PRODUCT;
    }
    let name = if name.is_empty() { id.caller_kind().person().unwrap_or(id) } else { name };
    [name, id].into_iter().find(|it| !it.eq_ignore_ascii_case(PRODUCT)).unwrap_or(LOOKALIKE)
}

/// The prefix of the ids of direct messages, which distinguishes them from the numbers of posts.
pub const MESSAGE_ID_PREFIX: &str = "dm-";

/// Formats the id of a direct message. It has at least 12 digits, so that ids sort as strings.
pub fn message_id(number: u64) -> String {
    format!("{MESSAGE_ID_PREFIX}{number:012}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_cluster_is_shown_as_nexus() {
        assert_eq!(shown_name(CLUSTER, CLUSTER), "nexus");
        assert_eq!(shown_name(CLUSTER, ""), "nexus");
        assert_eq!(shown_name("codex:1", "Nexus"), "codex:1");
        assert_eq!(shown_name("person:nexus", ""), "person:nexus");
        assert_eq!(shown_name("nexus", ""), LOOKALIKE);
    }

    #[test]
    fn sender_without_a_name_is_shown_by_its_id() {
        assert_eq!(shown_name("codex:1", "codex@shop"), "codex@shop");
        assert_eq!(shown_name("codex:1", ""), "codex:1");
        assert_eq!(shown_name("person:anna", ""), "anna");
    }
}
