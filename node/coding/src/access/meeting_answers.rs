//! People's answers to "Let critic answer in the meeting Cache?". An answer covers one invitation,
//! and lasts while its meeting is active, also through a restart.

use std::path::Path;

use nexus_domain::{NodeId, meetings};
use nexus_raft::Cluster;
use serde::{Deserialize, Serialize};

use crate::persisted::Persisted;

/// The invitation of one of this machine's agents by another machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Invited {
    pub(crate) meeting: String,
    pub(crate) member: String,
    /// The message that announced the invitation.
    pub(crate) message: u64,
    /// The inviter's machine.
    pub(crate) node: NodeId,
    /// The profile's folder, as the person saw it.
    pub(crate) folder: Option<String>,
}

/// The stored answers; true is a yes.
#[derive(Debug)]
pub(crate) struct MeetingAnswers {
    cluster: Cluster,
    answers: Persisted<Vec<(Invited, bool)>>,
}

impl MeetingAnswers {
    pub(crate) fn open(cluster: &Cluster, data: &Path) -> Self {
        let answers = Persisted::open(data.join("coding/meeting-answers.json"));
        Self { cluster: cluster.clone(), answers }
    }

    /// Returns whether a person has allowed an invitation; `None` if nobody has answered.
    pub(crate) fn get(&self, invited: &Invited) -> Option<bool> {
        self.answers.read().iter().find(|(known, _)| known == invited).map(|(_, is_yes)| *is_yes)
    }

    /// Stores an answer, and drops those that it replaces or whose meeting has ended.
    pub(crate) fn record(&self, invited: Invited, is_yes: bool) {
        let is_replaced =
            |it: &Invited| it.meeting == invited.meeting && it.member == invited.member;
        self.answers.update(|all| {
            all.retain(|(known, _)| !is_replaced(known) && self.is_active(known));
            all.push((invited.clone(), is_yes));
        });
    }

    /// Returns the allowed invitations of active meetings.
    pub(crate) fn allowed(&self) -> Vec<Invited> {
        let all = self.answers.read().clone().into_iter();
        all.filter(|(known, is_yes)| *is_yes && self.is_active(known)).map(|it| it.0).collect()
    }

    /// Forgets the answers about a machine.
    pub(crate) fn withdraw(&self, node: NodeId) {
        if self.answers.read().iter().any(|(known, _)| known.node == node) {
            self.answers.update(|all| all.retain(|(known, _)| known.node != node));
        }
    }

    fn is_active(&self, invited: &Invited) -> bool {
        let meeting = self.cluster.read_local(|view| meetings::meeting(view, &invited.meeting));
        meeting.is_ok_and(|it| it.is_some_and(|meeting| meeting.ended_at.is_none()))
    }
}
