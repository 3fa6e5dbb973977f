//! Points Codex at another model for one run, with command-line overrides.

use std::ffi::OsString;

use serde_json::json;

use crate::driver::{Endpoints, ModelRelay};

/// Prefix of the provider id. A session records the id, and so remembers its endpoint.
pub(super) const PROVIDER_PREFIX: &str = "nexus-agent-";
/// Retries after a transient error; together they take about six seconds.
const RETRIES: u32 = 5;

pub(super) struct CodexEndpoints;

impl Endpoints for CodexEndpoints {
    fn arguments(&self, relay: &ModelRelay<'_>) -> Vec<OsString> {
        let ModelRelay { name, model, port, token_variable, .. } = relay;
        let id = format!("{PROVIDER_PREFIX}{name}");
        // The relay must time out first, because it can report the cause.
        let idle = (relay.answer_timeout * 2).as_millis();
        let mut settings = vec![
            format!("model={}", json!(model)),
            format!("model_provider='{id}'"),
            format!(
                "model_providers.{id}={{name='{id}',base_url='http://127.0.0.1:{port}',\
                 wire_api='responses',env_key='{token_variable}',stream_max_retries={RETRIES},\
                 stream_idle_timeout_ms={idle}}}"
            ),
            // Only OpenAI's servers have this tool.
            "web_search='disabled'".to_owned(),
        ];
        let window = relay.context_tokens.map(|tokens| format!("model_context_window={tokens}"));
        settings.extend(window);
        settings.into_iter().flat_map(|setting| ["-c".into(), setting.into()]).collect()
    }
}
