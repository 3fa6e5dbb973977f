//! A raw client of MCP over Streamable HTTP.

use serde_json::{Value, json};

use super::Endpoint;

/// The two generations of the protocol.
pub const PROTOCOLS: [&str; 2] = ["2025-11-25", "2026-07-28"];

/// A client of one node; it keeps nothing but a request id.
#[derive(Debug)]
pub struct Client<'a> {
    /// The node to call.
    pub node: &'a Endpoint,
    /// The protocol version.
    pub wire: &'a str,
    /// The query of the URL, with its question mark.
    pub query: &'a str,
}

impl<'a> Client<'a> {
    /// Creates a client without a name.
    pub fn new(node: &'a Endpoint, wire: &'a str) -> Self {
        Self { node, wire, query: "" }
    }

    /// Creates a client that its user has named `roamer`.
    pub fn named(node: &'a Endpoint, wire: &'a str) -> Self {
        Self { node, wire, query: "?instance=roamer" }
    }

    /// Returns whether the client speaks the protocol without a handshake.
    pub fn is_stateless(&self) -> bool {
        self.wire == "2026-07-28"
    }

    /// Builds a request with any body.
    pub fn post(&self, body: impl Into<reqwest::Body>) -> reqwest::RequestBuilder {
        let http = self.node.http();
        http.client()
            .post(format!("{}/mcp{}", http.url(), self.query))
            .bearer_auth(http.token())
            .header("content-type", "application/json")
            .header("accept", "application/json, text/event-stream")
            .header("mcp-protocol-version", self.wire)
            .body(body)
    }

    /// Builds a JSON-RPC request.
    pub fn request(&self, method: &str, mut params: Value) -> reqwest::RequestBuilder {
        if self.is_stateless() {
            let meta = json!({
                "io.modelcontextprotocol/protocolVersion": self.wire,
                "io.modelcontextprotocol/clientInfo": {"name": "raw", "version": "1"},
                "io.modelcontextprotocol/clientCapabilities": {},
            });
            let given = params["_meta"].as_object().cloned().unwrap_or_default();
            params["_meta"] = meta;
            params["_meta"].as_object_mut().unwrap().extend(given);
        }
        let name = params["name"].as_str().or(params["uri"].as_str()).unwrap_or_default();
        let name = name.to_owned();
        let body = json!({"jsonrpc": "2.0", "id": 7, "method": method, "params": params});
        let request = self.post(body.to_string());
        if self.is_stateless() {
            let request = request.header("mcp-method", method);
            return if name.is_empty() { request } else { request.header("mcp-name", name) };
        }
        request
    }

    /// Sends a request, and returns the whole response.
    pub async fn ask(&self, method: &str, params: Value) -> Value {
        let answer = read(self.request(method, params)).await.1;
        assert_eq!(answer["id"], 7, "{answer}");
        answer
    }

    /// Calls a tool, and returns its result.
    pub async fn call(&self, tool: &str, arguments: Value, meta: Value) -> Value {
        let params = json!({"name": tool, "arguments": arguments, "_meta": meta});
        let answer = self.ask("tools/call", params).await;
        assert!(answer["error"].is_null(), "{answer}");
        answer["result"].clone()
    }

    /// Posts a message, and returns its id in the chat.
    pub async fn say(&self, message: &str, meta: Value) -> u64 {
        let result = self.call("send_message", json!({"message": message}), meta).await;
        let id = result["structuredContent"]["messageId"].as_u64();
        id.unwrap_or_else(|| panic!("{result}"))
    }
}

/// Sends a request, and returns the status and the JSON body.
pub async fn read(request: reqwest::RequestBuilder) -> (u16, Value) {
    let response = request.send().await.unwrap();
    let status = response.status().as_u16();
    let body = response.text().await.unwrap();
    if body.is_empty() {
        return (status, Value::Null);
    }
    (status, serde_json::from_str(&body).unwrap_or_else(|error| panic!("{error}: {body}")))
}

/// Returns the text of a tool's result.
pub fn result_text(result: &Value) -> &str {
    result["content"][0]["text"].as_str().unwrap_or_else(|| panic!("{result}"))
}
