//! The `remind` tool: setting, cancelling and listing reminders.

use nexus_contract::reminders::{RemindInput, RemindOutput, Reminder};
use nexus_domain::command::ReminderCommand;
use nexus_domain::{Command, Fault, Read, Reply, reminders};
use nexus_node_core::caller::participant;
use nexus_node_core::{Call, Context, ToolResult};
use nexus_node_format::time;

use crate::deadlines::parse_at;

/// `remind`.
pub(crate) async fn remind(context: &Context, call: &Call<'_>, input: RemindInput) -> ToolResult {
    let caller = &call.require_caller()?.id;
    let RemindInput { at, text, to, cancel } = input;
    let command = match at.zip(text) {
        Some((at, text)) => {
            Some(ReminderCommand::Set { to, text, at: parse_at(context, call, &at)? })
        }
        None => cancel.map(ReminderCommand::Cancel),
    };
    context
        .write_and_read(call, command.map(Command::Reminder), |view, reply| {
            let reminders = list(view, Some(caller))?;
            let Reply::Numbered { id } = reply else {
                let message = format!("Pending reminders: {}.", reminders.len());
                return Ok(Ok(RemindOutput { message, reminders }));
            };
            let message = match reminders.iter().find(|reminder| reminder.id == *id) {
                Some(Reminder { at, to, .. }) => {
                    format!("Reminder {id} goes to {} at {at}.", to.name)
                }
                None if cancel.is_some() => format!("Reminder {id} is cancelled."),
                None => format!("Reminder {id} was due, and has been sent."),
            };
            Ok(Ok(RemindOutput { message, reminders }))
        })
        .await
}

/// Returns the reminders that were set by or for `of`, or if it is `None`, by or for this
/// machine's owner and their agents.
///
/// # Errors
/// If the local state cannot be read.
pub fn list(state: &dyn Read, of: Option<&String>) -> Result<Vec<Reminder>, Fault> {
    let mut own = Vec::new();
    for row in reminders::list(state)? {
        let is_own = match of {
            Some(id) => row.by == *id || row.to == *id,
            None => row.is_own(state)?,
        };
        if is_own {
            let to = participant(state, &row.to)?;
            own.push(Reminder { id: row.id, at: time::text(row.at), to, text: row.show(state)? });
        }
    }
    Ok(own)
}
