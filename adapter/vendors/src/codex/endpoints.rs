//! How Codex is given another model, for one start: none of its settings is changed.

use std::ffi::OsString;

use serde_json::json;

use crate::endpoints::Endpoint;
use crate::endpoints::relay::ENV_TOKEN;

/// What stands before the name of an endpoint in that of its provider, which a session notes.
pub(crate) const PREFIX: &str = "nexus-agent-";
/// How often a request is made again after trouble that may pass: in some six seconds.
const RETRIES: u32 = 5;

/// Returns the arguments that have it ask the relay on a port.
pub(crate) fn arguments(endpoint: &Endpoint, port: u16) -> Vec<OsString> {
    let id = format!("{PREFIX}{}", endpoint.view.name);
    // The relay gives up first, since it knows why.
    let idle = (endpoint.answer_limit() * 2).as_millis();
    let mut settings = vec![
        format!("model={}", json!(endpoint.view.model)),
        format!("model_provider='{id}'"),
        format!(
            "model_providers.{id}={{name='{id}',base_url='http://127.0.0.1:{port}',\
             wire_api='responses',env_key='{ENV_TOKEN}',stream_max_retries={RETRIES},\
             stream_idle_timeout_ms={idle}}}"
        ),
        // Only its maker's servers have that tool.
        "web_search='disabled'".to_owned(),
    ];
    settings.extend(endpoint.context_tokens.map(|tokens| format!("model_context_window={tokens}")));
    settings.into_iter().flat_map(|setting| ["-c".into(), setting.into()]).collect()
}
