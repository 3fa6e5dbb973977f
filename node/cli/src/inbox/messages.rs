//! Fetches and prints a person's unread messages. They count as read only once they are printed.

use nexus_adapter::environment::has_agent_token;
use nexus_contract::limits::MAIL_MAX;
use nexus_contract::mail::{CONFIRM_NOTHING, DirectMessage, Read, ReadInput, ReadOutput};
use nexus_node_format::names::{MESSAGE_ID_PREFIX, shown_name};
use nexus_node_format::time::local_text;
use serde_json::{Map, Value};

use crate::Failure;
use crate::out::Out;
use crate::person::CallerArgs;

/// The ids that confirm the messages of a read.
#[derive(Debug)]
pub(super) struct Unconfirmed(Vec<String>);

/// Returns the unread messages, also as JSON with the read's marks.
pub(super) async fn fetch(
    caller: &CallerArgs,
) -> Result<(ReadOutput, Map<String, Value>, Unconfirmed), Failure> {
    // The node treats the holder of a token as an agent, which confirms by its own rule.
    let confirm = (!has_agent_token()).then(|| CONFIRM_NOTHING.to_owned());
    let input = ReadInput { count: MAIL_MAX, confirm, ..ReadInput::default() };
    let (mut read, result) = caller.person.call::<Read>(&caller.local, &input).await?;

    // Without a majority, the log's messages stay unread, and another run shows the same ones.
    let is_stale = result.get("stale").is_some_and(|stale| stale == true);
    if is_stale {
        read.remaining = 0;
    }

    let mut ids = Vec::new();
    if input.confirm.is_some() {
        let newest_first = || read.messages.iter().rev().map(|it| it.message_id.clone());
        ids.extend(newest_first().find(|id| !id.starts_with(MESSAGE_ID_PREFIX)));
        ids.extend(newest_first().find(|id| id.starts_with(MESSAGE_ID_PREFIX) && !is_stale));
    }
    Ok((read, result, Unconfirmed(ids)))
}

impl Unconfirmed {
    /// Marks the messages as read, except open questions, unless standard output has failed.
    pub(super) async fn confirm(self, caller: &CallerArgs, out: &mut Out) {
        if out.has_lost_data() {
            return;
        }
        for id in self.0 {
            let input = ReadInput { count: 1, confirm: Some(id), ..ReadInput::default() };
            if caller.person.call::<Read>(&caller.local, &input).await.is_err() {
                out.warning(
                    "cannot mark these messages as read: `nexus inbox` may show them again",
                );
                return;
            }
        }
    }
}

pub(super) fn show(message: &DirectMessage, out: &mut Out) {
    let from = shown_name(&message.from.id, &message.from.name);
    let wants = if message.is_question { ", expects a reply" } else { "" };
    let at = local_text(&message.created_at);
    out.line(&format!("{from}, {at} ({}{wants})", message.message_id));
    message.text.lines().for_each(|line| out.line(&format!("  {line}")));
}
