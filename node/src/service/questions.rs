//! What members ask each other beside the log, and who answers.
//!
//! It comes over the connections that members have anyway, so a machine that is no member can
//! neither ask nor answer.

use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use nexus_domain::NodeId;
use nexus_raft::{Answers, Cluster};
use serde::{Deserialize, Serialize};

use super::agents::{Agents, Asked};
use super::upgrade::Programs;
use crate::VERSION;

/// What a member asks another one.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Question {
    /// Which program it runs.
    Program,
    /// A part of that one.
    Part {
        /// The program.
        hash: String,
        /// How many bytes of it are there already.
        from: usize,
    },
    /// Something about its coding agents.
    Agents(Asked),
    /// A part of a session that was packed there.
    Parcel {
        /// Which one.
        ticket: String,
        /// How many bytes of it are there already.
        from: u64,
    },
}

/// Answers the questions of other members.
#[derive(Debug)]
pub(crate) struct Questions {
    programs: Programs,
    /// They hold the cluster, which holds this: the databases would never be closed.
    agents: Weak<Agents>,
}

impl Questions {
    /// Creates it.
    pub(crate) fn new(programs: Programs, agents: &Arc<Agents>) -> Self {
        Self { programs, agents: Arc::downgrade(agents) }
    }
}

impl Answers for Questions {
    fn answer(&self, from: NodeId, question: Bytes) -> BoxFuture<'static, Result<Bytes, String>> {
        let (programs, agents) = (self.programs.clone(), self.agents.upgrade());
        Box::pin(async move {
            let question = serde_json::from_slice(&question)
                .map_err(|_newer| format!("it runs nexus {VERSION}, which cannot answer that"))?;
            let stopping = || "it is stopping".to_owned();
            match question {
                Question::Program => programs.describe().await,
                Question::Part { hash, from } => programs.part(&hash, from).await,
                Question::Agents(asked) => {
                    agents.ok_or_else(stopping)?.answer_member(from, asked).await
                }
                Question::Parcel { ticket, from } => {
                    agents.ok_or_else(stopping)?.archive_part(&ticket, from).await
                }
            }
        })
    }
}

/// Asks a member.
///
/// # Errors
/// Why there is no answer, in words.
pub(super) async fn put(
    cluster: &Cluster,
    node: NodeId,
    question: &Question,
    limit: Duration,
) -> Result<Bytes, String> {
    let question = serde_json::to_vec(question).map_err(|error| error.to_string())?;
    cluster.ask(node, question, limit).await
}
