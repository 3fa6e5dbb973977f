//! The kinds of writes that are counted, and their clients.

use std::fmt;

use anyhow::{Context as _, ensure};
use nexus_ops::harness::client::{Client, next_value};
use serde::Serialize;
use serde_json::{Value, json};

use crate::cluster::{Cluster, Node};

/// The session that receives all direct messages.
const READER: &str = "reader";
/// The name of that session, if it is a colleague's.
const READER_NAME: &str = "reviewer";

/// A kind of write. Each has a request id, and a text of the usual size.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Kind {
    /// A post in the global chat, as in the comparison with etcd
    Chat,
    /// A direct message from an agent to another
    Direct,
    /// A direct message to a colleague's agent, by its name
    Colleague,
    /// A post in a meeting that all clients have joined
    Meeting,
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Chat => "chat",
            Self::Direct => "direct",
            Self::Colleague => "colleague",
            Self::Meeting => "meeting",
        })
    }
}

/// A client of the leader that makes one kind of write.
#[derive(Debug)]
pub(super) struct Writer {
    client: Client,
    kind: Kind,
    session: String,
    meeting: Value,
}

impl Writer {
    /// Connects the clients, and creates the recipient or the meeting that they need.
    pub(super) async fn connect(
        cluster: &Cluster,
        kind: Kind,
        clients: u16,
    ) -> anyhow::Result<Vec<Self>> {
        let leader = cluster.nodes.first().context("the cluster has no node")?;
        let second = cluster.nodes.get(1).context("the cluster has no second node")?;
        let connect = async |node: &Node| {
            anyhow::Ok(Client::connect(&node.address, &node.token).await?.with_request_ids(true))
        };

        let mut reader = connect(if kind == Kind::Colleague { second } else { leader }).await?;
        let mut meeting = Value::Null;
        match kind {
            Kind::Chat => {}
            Kind::Direct => drop(reader.call_as(READER, "peers", &json!({})).await?),
            Kind::Colleague => {
                reader.call_as(READER, "set_profile", &json!({"name": READER_NAME})).await?;
            }
            Kind::Meeting => {
                let topic = json!({"topic": "Counts"});
                let started = reader.call_as(READER, "start_meeting", &topic).await?;
                meeting = started.get("meetingId").context("the meeting has no id")?.clone();
            }
        }

        let mut writers = Vec::new();
        for number in 0..clients {
            let mut client = connect(leader).await?;
            let session = format!("writer-{number}");
            if kind == Kind::Meeting {
                client.call_as(&session, "join_meeting", &json!({"meetingId": meeting})).await?;
            }
            writers.push(Self { client, kind, session, meeting: meeting.clone() });
        }
        Ok(writers)
    }

    /// Makes several writes, each after the answer to the last.
    pub(super) async fn write(&mut self, count: u32) -> anyhow::Result<()> {
        for _ in 0..count {
            let text = next_value();
            match self.kind {
                Kind::Chat => self.client.write(text).await?,
                Kind::Direct | Kind::Colleague => {
                    let is_by_id = self.kind == Kind::Direct;
                    let to = if is_by_id { format!("codex:{READER}") } else { READER_NAME.into() };
                    let message = json!({"to": to, "text": text, "expectsReply": false});
                    self.send("send", message).await?;
                }
                Kind::Meeting => {
                    let post = json!({"meetingId": self.meeting, "message": text});
                    self.send("send_message", post).await?;
                }
            }
        }
        Ok(())
    }

    async fn send(&mut self, tool: &str, args: Value) -> anyhow::Result<()> {
        let result = self.client.call_as(&self.session, tool, &args).await?;
        let is_queued = result.get("state") == Some(&json!("queued-local"));
        let is_written = result.get("messageId").is_some() && !is_queued;
        ensure!(is_written, "{tool} has written nothing: {result}");
        Ok(())
    }
}
