//! `nexus agents add` and `remove`: manage this machine's added models and agents.

use std::fs::File;
use std::io::{self, Read};
use std::path::PathBuf;

use nexus_agents::endpoints::{CONTEXT_TOKENS_MIN, PROBE_TIMEOUT};
use nexus_contract::endpoints::{Api, EndpointRequest, EndpointView, Key, PATH_ENDPOINTS};

use crate::out::Out;
use crate::{Exit, Failure, LocalArgs, percent_encoded};

/// The maximum number of bytes to read for an API key, more than the node accepts.
const KEY_BYTES_MAX: u64 = 10_000;

/// Arguments of `nexus agents add`. None is the key itself: other users can read arguments.
#[derive(Debug, clap::Args)]
#[command(override_usage = "nexus agents add [OPTIONS] <NAME> --url <URL> --model <MODEL>
       nexus agents add [OPTIONS] <NAME> --acp <COMMAND>")]
pub(super) struct AddArgs {
    /// A name for the agent; replaces an added one with the same name
    name: String,
    /// The command of an agent that speaks the Agent Client Protocol, in quotes; no shell runs it
    #[arg(long, value_name = "COMMAND")]
    #[arg(conflicts_with_all = ["url", "model", "key", "api", "context", "idle_timeout"])]
    acp: Option<String>,
    /// Pass this variable of the node, such as an API key, to the ACP agent (repeatable)
    #[arg(long, value_name = "NAME", conflicts_with = "url")]
    pass_env: Vec<String>,
    /// Base URL of the API, such as `http://localhost:11434/v1`
    #[arg(long, required_unless_present = "acp")]
    url: Option<String>,
    /// The model's name in the API
    #[arg(long, required_unless_present = "acp")]
    model: Option<String>,
    /// Read the API key from this file, and store it
    #[arg(long, value_name = "FILE", group = "key")]
    key_file: Option<PathBuf>,
    /// Read the API key from standard input, and store it
    #[arg(long, group = "key")]
    key_stdin: bool,
    /// Read the API key from this environment variable, and store it
    #[arg(long, value_name = "NAME", group = "key")]
    key_env: Option<String>,
    /// The API to use: chat or responses [default: the first that works]
    #[arg(long, value_parser = api)]
    api: Option<Api>,
    /// The model's context window; a session is compacted before it exceeds this
    #[arg(long, value_name = "TOKENS", value_parser = number)]
    context: Option<u32>,
    /// Time out after this many seconds without output. The total limit is six times this value
    /// [default: 300]
    #[arg(long, value_name = "SECONDS", value_parser = number)]
    idle_timeout: Option<u32>,
    #[command(flatten)]
    local: LocalArgs,
}

/// Arguments of `nexus agents remove`.
#[derive(Debug, clap::Args)]
pub(super) struct RemoveArgs {
    /// The name of the added model or agent
    #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
    name: String,
    #[command(flatten)]
    local: LocalArgs,
}

pub(super) async fn add(args: AddArgs, out: &mut Out) -> Result<Exit, Failure> {
    if let Some(command) = &args.acp {
        return super::acp::add((args.name, command, args.pass_env), &args.local, out).await;
    }
    let unread = |error| Failure::Usage(format!("cannot read the API key: {error}"));
    let request = EndpointRequest {
        key: key(&args).transpose().map_err(unread)?.map(|key| Key(key.trim().to_owned())),
        name: args.name,
        url: args.url.unwrap_or_default(),
        model: args.model.unwrap_or_default(),
        api: args.api,
        context_tokens: args.context,
        patience_seconds: args.idle_timeout,
    };
    // The node may try both APIs.
    let node = args.local.node()?.with_timeout(PROBE_TIMEOUT * 3);
    let added: EndpointView = node.post(PATH_ENDPOINTS, &request).await?;
    if let Some(tokens) = args.context.filter(|tokens| *tokens < CONTEXT_TOKENS_MIN) {
        out.warning(&format!(
            "a context of {tokens} tokens is too small for most runs: Codex's instructions and \
             tools alone take about 11,000. Start the server with at least {CONTEXT_TOKENS_MIN}, \
             and add the model again"
        ));
    }
    if out.is_json() {
        out.value(&added);
    } else {
        out.line(&format!("Added {}: {added}", added.name));
        out.hint(&format!("nexus runs start {} \"run the tests\"", added.name));
    }
    Ok(Exit::Done)
}

pub(super) async fn remove(args: RemoveArgs, out: &mut Out) -> Result<Exit, Failure> {
    let path = format!("{PATH_ENDPOINTS}/{}", percent_encoded(&args.name));
    Ok(super::show_done(&args.local.node()?.delete(&path).await?, out))
}

/// Reads the API key. Errors omit the source's name, in case the key itself was given there.
fn key(args: &AddArgs) -> Option<io::Result<String>> {
    let read = |from: &mut dyn Read| io::read_to_string(from.take(KEY_BYTES_MAX));
    match (&args.key_file, &args.key_env) {
        (Some(file), _) => Some(File::open(file).and_then(|mut file| read(&mut file))),
        (None, Some(name)) => {
            let value = std::env::var_os(name).and_then(|value| value.into_string().ok());
            Some(value.ok_or_else(|| io::Error::other("the environment variable is not set")))
        }
        (None, None) => args.key_stdin.then(|| read(&mut io::stdin())),
    }
}

fn api(word: &str) -> Result<Api, &'static str> {
    serde_json::from_value(word.into()).map_err(|_words| "use chat or responses")
}

fn number(text: &str) -> Result<u32, &'static str> {
    text.parse().map_err(|_words| "use a whole number")
}
