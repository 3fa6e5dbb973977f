//! The kinds of callers, which the prefix of an id tells apart. No other code reads that prefix.
//!
//! Ids are stored and sent as plain text. Any text decodes, so that no old id is refused.

/// The prefix of a person's id.
pub const PERSON: &str = "person:";
/// The prefix of the id under which a profile speaks.
pub const PROFILE: &str = "profile:";
/// The prefix of the id of an agent on the 0xAgent bus.
pub const BUS: &str = "bus:";

/// The id of the cluster itself: it signs its messages in meetings and its changes of tasks. Nobody
/// else can have this id or name.
pub const CLUSTER: &str = "n2n-nexus";

/// The kind of a caller, with the rest of its id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CallerKind<'a> {
    /// A person, by name.
    Person(&'a str),
    /// A profile, by name.
    Profile(&'a str),
    /// An agent on the bus, by its escaped name.
    Bus(&'a str),
    /// A session of a coding agent.
    Agent {
        /// The agent, such as `codex`.
        program: &'a str,
        /// The session's id, with the suffix of an agent token if it has one.
        session: &'a str,
    },
    /// An id without a prefix: a client without sessions, or nexus itself. Names have none either.
    Instance,
}

/// A text that is the id of a caller.
pub trait CallerId {
    /// Decodes the id.
    fn caller_kind(&self) -> CallerKind<'_>;
}

impl CallerId for str {
    fn caller_kind(&self) -> CallerKind<'_> {
        match self.split_once(':') {
            Some(("person", name)) => CallerKind::Person(name),
            Some(("profile", name)) => CallerKind::Profile(name),
            Some(("bus", name)) => CallerKind::Bus(name),
            Some((program, session)) => CallerKind::Agent { program, session },
            None => CallerKind::Instance,
        }
    }
}

impl<'a> CallerKind<'a> {
    /// Returns the name of a person.
    #[must_use]
    pub fn person(self) -> Option<&'a str> {
        if let Self::Person(name) = self { Some(name) } else { None }
    }

    /// Returns the name of a profile.
    #[must_use]
    pub fn profile(self) -> Option<&'a str> {
        if let Self::Profile(name) = self { Some(name) } else { None }
    }

    /// Returns the escaped name of an agent on the bus.
    #[must_use]
    pub fn bus(self) -> Option<&'a str> {
        if let Self::Bus(name) = self { Some(name) } else { None }
    }

    /// Returns the program and the rest of a conversation's id, such as `person` and `anna`.
    #[must_use]
    pub fn conversation(self) -> Option<(&'a str, &'a str)> {
        match self {
            Self::Person(name) => Some(("person", name)),
            Self::Profile(name) => Some(("profile", name)),
            Self::Bus(name) => Some(("bus", name)),
            Self::Agent { program, session } => Some((program, session)),
            Self::Instance => None,
        }
    }

    /// Returns the program of a conversation.
    #[must_use]
    pub fn program(self) -> Option<&'a str> {
        self.conversation().map(|(program, _)| program)
    }

    /// Returns whether the caller is a person.
    #[must_use]
    pub fn is_person(self) -> bool {
        self.person().is_some()
    }

    /// Returns whether the caller is a profile.
    #[must_use]
    pub fn is_profile(self) -> bool {
        self.profile().is_some()
    }

    /// Returns whether the caller is on the bus.
    #[must_use]
    pub fn is_bus(self) -> bool {
        self.bus().is_some()
    }

    /// Returns whether the text is the id of a conversation, and so neither an instance nor a name.
    #[must_use]
    pub fn is_conversation(self) -> bool {
        self != Self::Instance
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_text_decodes_by_its_first_colon() {
        let parts = ["", ":", "person", "profile", "bus", "codex", "Person", "ü", PERSON, BUS];
        let pairs = parts.into_iter().flat_map(|one| parts.map(|other| [one, other].concat()));
        for id in pairs.flat_map(|pair| parts.map(|last| [pair.as_str(), last].concat())) {
            let kind = id.caller_kind();
            assert_eq!(kind.conversation(), id.split_once(':'), "{id}");
            assert_eq!(kind.person(), id.strip_prefix(PERSON), "{id}");
            assert_eq!(kind.profile(), id.strip_prefix(PROFILE), "{id}");
            assert_eq!(kind.bus(), id.strip_prefix(BUS), "{id}");
        }
    }
}
