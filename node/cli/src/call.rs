//! `nexus call`: calls any tool of the catalogue from a shell.

mod tools;

use std::io::Read as _;

use nexus_adapter::{ClientError, LocalNode};
use nexus_contract::CatchingUp;
use nexus_contract::browsers::PERSON;
use nexus_contract::http::{ToolAnswer, ToolCall};
use nexus_contract::{ApiError, catalog, json};
use nexus_node_config::value;
use nexus_node_format::health::stale_cause;
use nexus_node_format::time::stale_notice;
use nexus_rt::boxed;
use serde_json::{Map, Value};

use crate::out::Out;
use crate::{Exit, Failure, LocalArgs};

/// The number of random bytes in a request id.
const REQUEST_ID_BYTES: usize = 10;

const AFTER_HELP: &str = "\
The caller is cli-USER, unless you pass --as or --instance.

Each call that changes something gets a request id. If the outcome is unknown,
the error shows that id. Repeat the call with --request-id ID, and it takes
effect only once.

Examples:
  nexus call
  nexus call send_message --help
  nexus call send_message '{\"message\":\"tests are green\",\"category\":\"UPDATE\"}'
  nexus call read_messages '{\"latest\":true,\"count\":5}'
  nexus call list_events
  jq -n '{message: \"from a script\"}' | nexus call send_message -";

/// Arguments of `nexus call`.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP, disable_help_flag = true)]
pub struct CallArgs {
    /// The tool to call [default: list all tools]
    pub tool: Option<String>,
    /// The tool's arguments, as a JSON object; `-` reads them from standard input
    #[arg(default_value = "{}")]
    args: String,
    /// Call under this id; `send` or `read` makes it a peer [default: cli-USER]
    #[arg(long, value_name = "ID", value_parser = value::instance_id)]
    instance: Option<String>,
    /// Act as this person, who can also join meetings, endorse drafts and get messages
    #[arg(long = "as", value_name = "NAME", value_parser = value::person)]
    #[arg(conflicts_with = "instance")]
    person: Option<String>,
    /// Make the call safe to repeat: calls with the same id take effect once [default: random]
    #[arg(long, value_name = "ID", value_parser = value::request_id)]
    request_id: Option<String>,
    #[command(flatten)]
    local: LocalArgs,
    /// Print the whole response as JSON, including errors
    #[arg(long)]
    pub json: bool,
    /// Print help, or the arguments of the given tool
    #[arg(long, short)]
    pub help: bool,
}

/// Calls the tool.
///
/// # Errors
/// If the node is unreachable or refuses the request.
#[boxed]
pub async fn run(args: CallArgs, out: &mut Out) -> Result<Exit, Failure> {
    let Some(tool) = args.tool else {
        tools::list(out);
        return Ok(Exit::Done);
    };
    if args.help {
        tools::describe(&tool, out)?;
        return Ok(Exit::Done);
    }
    let arguments = parse(&args.args)?;
    let call = ToolCall {
        tool,
        args: arguments,
        conversation: args.person.map(|name| format!("{PERSON}{name}")),
        instance_id: Some(args.instance.unwrap_or_else(own_instance)),
        instance_given: true,
        request_id: args.request_id,
        cwd: current_folder(),
        ..ToolCall::default()
    };
    let result = send(&args.local.node()?, call).await?;
    if out.is_json() {
        out.value(&ToolAnswer::new(result));
    } else {
        out.value(&result);
        show_marks(&result, out);
    }
    Ok(Exit::Done)
}

/// Sends a call. A write gets a request id, which the error names if the outcome is unknown.
///
/// If the caller has reached the daily limit of request ids (decision 107), the call was certainly
/// refused. A call with a generated id is then sent again without one.
pub(super) async fn send(
    node: &LocalNode,
    mut call: ToolCall,
) -> Result<Map<String, Value>, ApiError> {
    let changes = catalog::find(&call.tool).is_some_and(|spec| !spec.hints.read_only);
    let is_generated = call.request_id.is_none() && changes;
    if is_generated {
        let bytes: [u8; REQUEST_ID_BYTES] = nexus_rt::unique_bytes();
        call.request_id = Some(format!("call-{}", data_encoding::HEXLOWER.encode(&bytes)));
    }
    let mut answer = node.call(&call).await;
    if is_generated && answer.as_ref().is_err_and(ClientError::is_out_of_request_ids) {
        call.request_id = None;
        answer = node.call(&call).await;
    }
    answer.map_err(|error| error.into_api_error(call.request_id.as_deref()))
}

/// Returns the instance that the command line acts as.
fn own_instance() -> String {
    format!("cli-{}", nexus_node_config::os_user())
}

/// Prints warnings for the staleness marks of a result.
pub(crate) fn show_marks(result: &Map<String, Value>, out: &mut Out) {
    let is = |key: &str, value: bool| result.get(key).and_then(Value::as_bool) == Some(value);
    if is("stale", true) {
        let stale_notice = stale_notice(result.get("asOf").and_then(Value::as_str));
        out.warning(&format!("{}: {stale_notice}", stale_cause(CatchingUp::of(result))));
    }
    if is("missingYourWrite", true) {
        out.warning("this result does not include one of your recent changes yet");
    }
    if is("appliedHere", false) {
        out.warning("the change was made, but this machine is behind and will show it later");
    }
}

fn parse(text: &str) -> Result<Value, Failure> {
    let text = if text == "-" {
        let mut input = Vec::new();
        std::io::stdin()
            .read_to_end(&mut input)
            .map_err(|error| Failure::Usage(format!("cannot read standard input: {error}")))?;
        input
    } else {
        text.as_bytes().to_owned()
    };
    let example = "give an object, such as '{\"message\":\"hello\"}'";
    match json::parse(&text) {
        Ok(arguments @ Value::Object(_)) => Ok(arguments),
        Ok(_) => Err(Failure::Usage(format!("the argument is not a JSON object; {example}"))),
        Err(error) => Err(Failure::Usage(format!("the argument {error}; {example}"))),
    }
}

/// Returns the working directory, as a call names it.
pub(crate) fn current_folder() -> Option<String> {
    std::env::current_dir().ok().map(|cwd| cwd.display().to_string())
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex};
    use std::time::Duration;

    use axum::Json;
    use axum::http::StatusCode;
    use axum::routing::post;
    use nexus_adapter::EndpointSource;
    use nexus_contract::ErrorCode;
    use nexus_contract::http::PATH_CALL;
    use serde_json::json;

    use super::*;

    /// Sends a call to a stub server. Returns the request ids that the server saw, and the result.
    async fn sent(
        tool: &str,
        given: Option<&str>,
        answer: impl Fn(usize) -> Result<Value, ApiError> + Clone + Send + Sync + 'static,
    ) -> (Vec<Option<String>>, Result<Map<String, Value>, ApiError>) {
        let ids: Arc<Mutex<Vec<Option<String>>>> = Arc::default();
        let seen = Arc::clone(&ids);
        let serve = async move |Json(call): Json<ToolCall>| {
            let number = {
                let mut seen = seen.lock().unwrap();
                seen.push(call.request_id);
                seen.len()
            };
            match answer(number) {
                Ok(result) => (StatusCode::OK, Json(json!({"ok": true, "result": result}))),
                Err(error) => {
                    let status = StatusCode::from_u16(error.status()).unwrap();
                    (status, Json(error.to_json()))
                }
            }
        };
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let jobs = nexus_rt::Jobs::new();
        let token = jobs.token();
        jobs.spawn("a node", async move {
            let router = axum::Router::new().route(PATH_CALL, post(serve));
            let stop = async move { token.cancelled().await };
            axum::serve(listener, router).with_graceful_shutdown(stop).await.unwrap();
        });
        let data = tempfile::tempdir().unwrap();
        let endpoint = Some(format!("http://{address}"));
        let source = EndpointSource { endpoint, ..EndpointSource::folder(data.path()) };
        let node = LocalNode::new(source);
        let request_id = given.map(str::to_owned);
        let call = ToolCall { tool: tool.to_owned(), request_id, ..ToolCall::default() };
        let result = send(&node, call).await;
        drop(node);
        jobs.shutdown(Duration::from_secs(5)).await;
        (ids.lock().unwrap().clone(), result)
    }

    #[tokio::test]
    async fn write_gets_a_request_id() {
        let good = |_number| Ok(json!({"done": true}));
        let (ids, result) = sent("send_message", None, good).await;
        assert!(result.is_ok(), "{result:?}");
        let [Some(id)] = ids.as_slice() else { panic!("{ids:?}") };
        assert!(
            id.starts_with("call-") && nexus_contract::ids::check_request("", id).is_ok(),
            "{id}"
        );
        let (other, _) = sent("send_message", None, good).await;
        assert_ne!(other, ids);
        assert_eq!(sent("send_message", Some("mine"), good).await.0, [Some("mine".to_owned())]);
        assert_eq!(sent("list_events", None, good).await.0, [None]);
        assert_eq!(sent("send_mesage", None, good).await.0, [None]);
    }

    #[tokio::test]
    async fn write_is_retried_without_an_id_at_the_id_limit() {
        let used_up = || ApiError::new(ErrorCode::RateLimited, "requestId: 1000 are kept");
        let answer = move |number| if number == 1 { Err(used_up()) } else { Ok(json!({})) };
        let (ids, result) = sent("send_message", None, answer).await;
        assert!(result.is_ok(), "{result:?}");
        assert!(matches!(ids.as_slice(), [Some(_), None]), "{ids:?}");
        // An id that the user gave is kept; and a caller that is too fast is told so.
        let (ids, result) = sent("send_message", Some("mine"), move |_| Err(used_up())).await;
        assert_eq!((ids.len(), result.unwrap_err().code), (1, ErrorCode::RateLimited));
        let too_fast = |_number| Err(ApiError::rate_limit(1));
        let (ids, result) = sent("send_message", None, too_fast).await;
        assert_eq!((ids.len(), result.unwrap_err().code), (1, ErrorCode::RateLimited));
    }
}
