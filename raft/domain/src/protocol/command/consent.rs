//! Commands about a machine's consent to code that other machines chose.

use alloc::string::String;

use minicbor::{Decode, Encode};
use nexus_ids::{CommitId, NodeId, RepoId, TaskId};

/// The subject of a consent.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub enum Subject {
    /// Running a task's agent, check or merge.
    #[n(0)]
    Task(#[n(0)] TaskId),
    /// Pushing an approved task to origin.
    #[n(1)]
    Push(#[n(0)] TaskId),
    /// A change of a repository's shared settings.
    #[n(2)]
    Settings(#[n(0)] RepoId),
    /// New commits on a target branch; `None` for the repository's own.
    #[n(3)]
    Head(#[n(0)] RepoId, #[n(1)] Option<String>),
}

/// A person's answer to a request for consent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum Answer {
    /// Consents to this revision of the subject.
    #[n(0)]
    Once,
    /// Consents, and trusts the people behind the request's sources from now on.
    #[n(1)]
    Always,
    /// Declines this revision.
    #[n(2)]
    Decline,
}

/// Commands about consent. A node proposes them for its own machine. The number 2 is retired.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum ConsentCommand {
    /// Trusts a machine until it is denied or removed.
    #[n(0)]
    Trust {
        /// The machine. If absent, all permanent machines, including future ones.
        #[n(0)]
        machine: Option<NodeId>,
        /// The person's name, for the audit log.
        #[n(1)]
        by: String,
    },
    /// Answers a request, for all machines of this one's owner.
    #[n(1)]
    Answer {
        /// The request's subject.
        #[n(0)]
        subject: Subject,
        /// The revision that the person saw. Any but the current one is refused.
        #[n(1)]
        revision: u64,
        /// The answer.
        #[n(2)]
        answer: Answer,
        /// The person's name, for the audit log.
        #[n(3)]
        by: String,
    },
    /// Asks this machine's owner to consent to a head.
    #[n(3)]
    AskHead {
        /// The repository's id.
        #[n(0)]
        repo: RepoId,
        /// The target branch; absent for the repository's own.
        #[n(1)]
        branch: Option<String>,
        /// The current head.
        #[n(2)]
        commit: CommitId,
        /// The lines that show the change.
        #[n(3)]
        text: String,
    },
    /// Accepts a head that needs no person's consent.
    #[n(4)]
    AcceptHead {
        /// The repository's id.
        #[n(0)]
        repo: RepoId,
        /// The target branch; absent for the repository's own.
        #[n(1)]
        branch: Option<String>,
        /// The current head.
        #[n(2)]
        commit: CommitId,
    },
    /// Trusts the present and future machines of a person, until one of them is denied.
    #[n(5)]
    TrustPerson {
        /// The id of the trusted person.
        #[n(0)]
        person: String,
        /// The trusting person's name, for the audit log.
        #[n(1)]
        by: String,
    },
}

impl ConsentCommand {
    /// Returns the command's name for logs, without its contents.
    pub(super) fn kind(&self) -> &'static str {
        match self {
            Self::Trust { .. } => "consent_trust",
            Self::Answer { .. } => "consent_answer",
            Self::TrustPerson { .. } => "consent_trust_person",
            Self::AskHead { .. } => "consent_ask_head",
            Self::AcceptHead { .. } => "consent_accept_head",
        }
    }
}
