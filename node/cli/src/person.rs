//! The `--as` option, and tool calls on behalf of a person.

use std::time::Duration;

use nexus_adapter::client::needs_own_node;
use nexus_adapter::environment::has_agent_token;
use nexus_contract::browsers::PERSON;
use nexus_contract::http::{PrintedReadings, Reading, ToolCall};
use nexus_contract::meetings::{Invite, StartMeeting};
use nexus_contract::outbox::QUEUED_FIELD;
use nexus_contract::{ApiError, Tool, placeholders};
use nexus_node_config::{owner, value};
use serde_json::{Map, Value};

use crate::out::Out;
use crate::{Exit, Failure, LocalArgs, call};

/// The agent that commands act as with an agent token. The node adds the token's name.
const TOKEN_CALLER: &str = "cli:shell";
/// The number of times that a call waits for the node's rate limit.
const RATE_LIMIT_RETRIES: u32 = 30;

/// The `--as` option, which names the acting person.
#[derive(Debug, Clone, Default, clap::Args)]
pub struct PersonArgs {
    /// Act as this person [default: the owner of this machine]
    #[arg(long = "as", value_name = "NAME", value_parser = value::person)]
    name: Option<String>,
    /// True if a change to a task may wait in the outbox.
    #[arg(skip)]
    pub(crate) may_queue: bool,
}

impl PersonArgs {
    /// Returns the person's name.
    pub fn name(&self, local: &LocalArgs) -> String {
        self.name.clone().unwrap_or_else(|| match local.folder() {
            Ok(folder) => owner::person(folder.path()),
            Err(_) => owner::login_name(),
        })
    }

    /// Returns the person's id in the cluster.
    pub fn id(&self, local: &LocalArgs) -> String {
        format!("{PERSON}{}", self.name(local))
    }

    /// Returns the caller of tools: this person, or with an agent token an agent of its own.
    fn caller(&self, local: &LocalArgs) -> Result<String, Failure> {
        match (has_agent_token(), &self.name) {
            (false, _) => Ok(self.id(local)),
            (true, None) => Ok(TOKEN_CALLER.to_owned()),
            (true, Some(_)) => Err(needs_own_node("act as a person").into()),
        }
    }

    /// Calls a tool as this person. Waits for the rate limit, since a command may make many calls.
    pub(super) async fn call<T: Tool>(
        &self,
        local: &LocalArgs,
        input: &T::Input,
    ) -> Result<(T::Output, Map<String, Value>), Failure> {
        self.send::<T>(local, input, false).await
    }

    /// Like [`Self::call`], but the node does not count the result as read. A command that prints
    /// it calls [`CallerArgs::note_printed`] afterwards.
    pub(super) async fn peek<T: Tool>(
        &self,
        local: &LocalArgs,
        input: &T::Input,
    ) -> Result<(T::Output, Map<String, Value>), Failure> {
        self.send::<T>(local, input, true).await
    }

    async fn send<T: Tool>(
        &self,
        local: &LocalArgs,
        input: &T::Input,
        untracked: bool,
    ) -> Result<(T::Output, Map<String, Value>), Failure> {
        let unreadable =
            |error| anyhow::Error::new(error).context("cannot read the node's response");
        let call = ToolCall {
            tool: T::NAME.to_owned(),
            args: serde_json::to_value(input).map_err(unreadable)?,
            conversation: Some(self.caller(local)?),
            // An installed agent that is invited works in this folder.
            cwd: [StartMeeting::NAME, Invite::NAME]
                .contains(&T::NAME)
                .then(call::current_folder)
                .flatten(),
            queue: self.may_queue,
            untracked,
            ..ToolCall::default()
        };
        placeholders::refuse::<T>(&call.args)?;
        let node = local.node()?;
        let result = send_within_rate_limit(|| call::send(&node, call.clone())).await?;
        if result.contains_key(QUEUED_FIELD) {
            return Err(Failure::Queued(result));
        }
        let output = serde_json::from_value(Value::Object(result.clone())).map_err(unreadable)?;
        Ok((output, result))
    }
}

/// Sends a request, and repeats it while the node's rate limit refuses it.
async fn send_within_rate_limit<T, F: Future<Output = Result<T, ApiError>>>(
    send: impl Fn() -> F,
) -> Result<T, ApiError> {
    let mut retries = 0..RATE_LIMIT_RETRIES;
    loop {
        let seconds = match Box::pin(send()).await {
            Err(error) if error.is_rate_limit() && retries.next().is_some() => {
                error.retry_after.unwrap_or(1)
            }
            result => return result,
        };
        tokio::time::sleep(Duration::from_secs(seconds)).await;
    }
}

/// Prints a tool's answer: as JSON, or with `show`.
pub(crate) fn print_answer<T>(
    (output, result): (T, Map<String, Value>),
    out: &mut Out,
    show: impl FnOnce(T, &mut Out),
) {
    if out.is_json() {
        out.value(&result);
    } else {
        show(output, out);
        call::show_marks(&result, out);
    }
}

/// The acting person, node and output format, for commands with subcommands. The options may come
/// before or after the subcommand.
#[derive(Debug, clap::Args)]
#[command(mut_args = make_global)]
pub struct CallerArgs {
    /// The acting person.
    #[command(flatten)]
    pub person: PersonArgs,
    /// The node to call.
    #[command(flatten)]
    pub local: LocalArgs,
    /// Print the result as JSON
    #[arg(long)]
    pub json: bool,
}

fn make_global(arg: clap::Arg) -> clap::Arg {
    let is_shared = matches!(arg.get_long(), Some("as" | "data" | "endpoint" | "json"));
    arg.global(is_shared)
}

impl CallerArgs {
    /// Returns the id of the acting person.
    pub(crate) fn by(&self) -> String {
        self.person.id(&self.local)
    }

    /// Calls a tool, and prints its answer: as JSON, or with `show`.
    pub(super) async fn call<T: Tool>(
        &self,
        input: &T::Input,
        out: &mut Out,
        show: impl FnOnce(T::Output, &mut Out),
    ) -> Result<Exit, Failure> {
        print_answer(self.person.call::<T>(&self.local, input).await?, out, show);
        Ok(Exit::Done)
    }

    /// Like [`Self::call`], for a tool that reads. `reading` names the revision in its answer,
    /// which counts as read once it is printed.
    pub(super) async fn read<T: Tool>(
        &self,
        input: &T::Input,
        out: &mut Out,
        reading: impl FnOnce(&T::Output) -> Option<Reading>,
        show: impl FnOnce(T::Output, &mut Out),
    ) -> Result<Exit, Failure> {
        let printed = {
            let answer = self.person.peek::<T>(&self.local, input).await?;
            let printed = Vec::from_iter(reading(&answer.0));
            print_answer(answer, out, show);
            printed
        };
        self.note_printed(printed, out).await;
        Ok(Exit::Done)
    }

    /// Has the node count revisions as read, unless standard output has failed. Later approvals and
    /// edits then apply to them.
    pub(super) async fn note_printed(&self, printed: Vec<Reading>, out: &mut Out) {
        if printed.is_empty() || out.has_lost_data() {
            return;
        }
        if Box::pin(self.report(printed)).await.is_err() {
            out.warning(
                "cannot record that you have read this: run the command again before you approve \
                 or edit it",
            );
        }
    }

    async fn report(&self, readings: Vec<Reading>) -> Result<(), Failure> {
        let printed = PrintedReadings { reader: self.person.caller(&self.local)?, readings };
        let node = self.local.node()?;
        send_within_rate_limit(|| node.report_printed(&printed)).await?;
        Ok(())
    }
}
