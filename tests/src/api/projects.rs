//! Calls for tests of projects and their files.

use nexus_contract::testing;
use reqwest::header::HeaderMap;
use reqwest::{Method, RequestBuilder};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use super::Endpoint;
use crate::call::{CallError, Caller};
use crate::process::TIMEOUT;

/// Returns an instance for this node. A caller belongs to one node at a time, so each has its own.
fn worker(node: &Endpoint) -> Caller {
    Caller::Instance(format!("worker-{}", node.name()))
}

/// Makes a call that must succeed, as the node's own instance.
pub async fn call(node: &Endpoint, tool: &str, args: Value) -> Value {
    super::call(node, &worker(node), tool, args).await
}

/// Makes a call that must be refused, and returns the error's code and message.
pub async fn refused(node: &Endpoint, tool: &str, args: Value) -> (String, String) {
    super::refused(node, &worker(node), tool, args).await
}

/// Returns a manifest with every field.
pub fn manifest(id: &str) -> Value {
    let mut manifest = testing::manifest();
    manifest["id"] = id.into();
    manifest
}

/// Makes a project with notes.
pub async fn create_project(node: &Endpoint, manifest: &Value) -> Value {
    let args = json!({"manifest": manifest, "internalDocs": "# Notes"});
    call(node, "sync_project_assets", args).await
}

/// Creates a project with these relations, given as target and type.
pub async fn relate(node: &Endpoint, id: &str, relations: &[(&str, &str)]) {
    let mut manifest = manifest(id);
    let relation = |(to, kind): &(&str, &str)| json!({"targetId": to, "type": kind});
    manifest["relations"] = relations.iter().map(relation).collect();
    manifest.as_object_mut().unwrap().remove("apiDependencies");
    create_project(node, &manifest).await;
}

/// Returns a project.
pub async fn get(node: &Endpoint, id: &str) -> Value {
    call(node, "get_project", json!({"projectId": id})).await
}

/// Returns pseudo-random bytes, which are not valid UTF-8.
pub fn bytes(length: usize, seed: u64) -> Vec<u8> {
    let mut state = seed * 2 + 1;
    let mut bytes = Vec::with_capacity(length + 8);
    while bytes.len() < length {
        // Xorshift: the same bytes in every run.
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        bytes.extend_from_slice(&state.to_le_bytes());
    }
    bytes.truncate(length);
    bytes
}

/// Builds a request for an asset. `project` and `name` go into the path unescaped.
pub fn request(node: &Endpoint, method: Method, project: &str, name: &str) -> RequestBuilder {
    let url = format!("{}/api/projects/{project}/assets/{name}", node.http().url());
    node.http().client().request(method, url).bearer_auth(node.http().token()).timeout(TIMEOUT)
}

/// Sends a file as the node's own instance, under a request id if one is given.
///
/// # Errors
/// If the upload is refused, or its answer is lost.
pub async fn put(
    node: &Endpoint,
    (project, name): (&str, &str),
    file: Vec<u8>,
    request_id: Option<&str>,
) -> Result<Value, CallError> {
    let mut query = vec![("instanceId", format!("worker-{}", node.name()))];
    query.extend(request_id.map(|id| ("requestId", id.to_owned())));
    let query: Vec<String> = query.iter().map(|(name, value)| format!("{name}={value}")).collect();
    let name = format!("{name}?{}", query.join("&"));
    let request = request(node, Method::PUT, project, &name).header("content-type", "image/png");
    node.http().send(request.body(file)).await
}

/// Fetches a file: its headers and its bytes.
pub async fn fetch(node: &Endpoint, project: &str, name: &str) -> (HeaderMap, Vec<u8>) {
    let response = request(node, Method::GET, project, name).send().await.unwrap();
    assert_eq!(response.status(), 200, "{project} {name} on {}", node.name());
    (response.headers().clone(), response.bytes().await.unwrap().to_vec())
}

/// Returns the hash of a file in hexadecimal.
pub fn sha256(file: &[u8]) -> String {
    data_encoding::HEXLOWER.encode(&Sha256::digest(file))
}
