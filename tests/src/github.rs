//! A local GitHub for the real `gh`, behind which is a [`Team`]'s bare origin.
//!
//! The server is `tests/clients/github`. It validates each request and response against GitHub's
//! published schemas. The users are those of [`crate::gitea`].
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::io::{BufRead as _, BufReader};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use serde_json::{Value, json};

use crate::gitea::{ADMIN, WORKER, installed};
use crate::process::TIMEOUT;
use crate::repos::{Machine, Team, write_file, write_script};
use crate::{command, skip};

/// The address of the repository's page, whose host has no address.
pub const PAGE: &str = "https://forge.invalid/acme/shop";

/// A running server. It stops when it is dropped.
#[derive(Debug)]
pub struct GitHub {
    binary: PathBuf,
    url: String,
    client: reqwest::Client,
    server: Child,
    folder: tempfile::TempDir,
}

impl Drop for GitHub {
    fn drop(&mut self) {
        self.server.kill().and_then(|()| self.server.wait()).ok();
    }
}

impl GitHub {
    /// Starts a server after [`Team::create_project`]; `None` if the test is skipped.
    pub fn start(team: &Team) -> Option<Self> {
        // A socket's path has to be short.
        let binary = installed("gh")?;
        let folder = tempfile::tempdir_in("/tmp").unwrap();
        let schemas = command::installed("NEXUS_TEST_FORGES", "forges").ok()?.join("schemas");
        if !schemas.exists() {
            skip(
                "pull requests",
                "GitHub's schemas are missing: ops/test installs them".to_owned(),
            );
            return None;
        }
        let mut node = Command::new("node");
        let tests = PathBuf::from(std::env::var_os("CARGO_MANIFEST_DIR").unwrap());
        node.arg(tests.join("clients/github/server.mjs"));
        node.arg("--schemas").arg(schemas).arg("--socket").arg(folder.path().join("socket"));
        node.arg("--origin").arg(team.origin()).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut server = node.spawn().unwrap();
        let mut port = String::new();
        BufReader::new(server.stdout.as_mut().unwrap()).read_line(&mut port).unwrap();
        let url = format!("http://127.0.0.1:{}", port.trim().parse::<u16>().unwrap());
        let client = nexus_rt::http::plain_client().timeout(TIMEOUT).build().unwrap();
        Some(Self { binary, url, client, server, folder })
    }

    /// Installs `gh` on a machine, logs it in, and names the forge in the machine's clone. The
    /// shell command `after` runs after each call of `gh`.
    pub async fn install(&self, machine: &Machine, after: &str) {
        let config = machine.home().join(".config/gh");
        let socket = self.folder.path().join("socket");
        let settings = format!("version: \"1\"\nhttp_unix_socket: {}\n", socket.display());
        write_file(&config.join("config.yml"), &settings);
        let hosts = format!("forge.invalid:\n  user: {WORKER}\n  oauth_token: token-{WORKER}\n");
        write_file(&config.join("hosts.yml"), &hosts);
        // The developer's tokens and proxies stay out.
        let script = format!(
            "#!/bin/sh\nenv -i HOME=\"$HOME\" PATH=\"$PATH\" GH_HOST=\"$GH_HOST\" \
             GH_NO_UPDATE_NOTIFIER=1 GH_TELEMETRY=0 DO_NOT_TRACK=1 '{}' \"$@\"\nstatus=$?\n\
             {after}\nexit $status\n",
            self.binary.display()
        );
        write_script(&machine.home().join("bin/gh"), &script);
        machine.git(&["config", "nexus.forgeUrl", PAGE]).await;
    }

    /// Changes the server, and returns its counts of `gh`'s requests. Panics if any request or
    /// response has violated a schema. `tests/clients/github/control.mjs` lists the changes.
    pub async fn control(&self, changes: Value) -> Value {
        let response = self.client.post(format!("{}/control", self.url)).json(&changes).send();
        let counts: Value = response.await.unwrap().json().await.unwrap();
        assert_eq!(counts["violations"], json!([]));
        counts
    }

    /// Returns the number of `gh`'s requests for a route such as `POST /pulls`.
    pub async fn count(&self, route: &str) -> u64 {
        self.control(json!({})).await["requests"][route].as_u64().unwrap_or_default()
    }

    /// Sends a request such as `GET pulls/1`, whose path is relative to the repository.
    ///
    /// # Errors
    /// If the server refuses it.
    pub async fn try_call(&self, user: &str, request: &str, body: Value) -> Result<Value, String> {
        let (method, path) = request.split_once(' ').unwrap();
        let url = format!("{}/api/v3/repos/acme/shop/{path}", self.url);
        let mut call = self.client.request(method.parse().unwrap(), url);
        if !body.is_null() {
            call = call.json(&body);
        }
        let response = call.bearer_auth(format!("token-{user}")).send().await.unwrap();
        let status = response.status();
        let body = response.text().await.unwrap_or_default();
        if !status.is_success() {
            return Err(format!("{request}: {status} {body}"));
        }
        Ok(serde_json::from_str(&body).unwrap_or_default())
    }

    /// As [`Self::try_call`], for a request that must succeed.
    pub async fn call(&self, user: &str, request: &str, body: Value) -> Value {
        self.try_call(user, request, body).await.unwrap()
    }

    /// Reads an object, such as `pulls/1`.
    pub async fn get(&self, path: &str) -> Value {
        self.call(ADMIN, &format!("GET {path}"), Value::Null).await
    }

    /// Comments on the first line of a file, and returns the comment's id.
    pub async fn review(&self, user: &str, number: u64, file: &str, comment: &str) -> u64 {
        let comments = [json!({"path": file, "line": 1, "body": comment})];
        let review = json!({"event": "COMMENT", "comments": comments});
        self.call(user, &format!("POST pulls/{number}/reviews"), review).await;
        let all = self.get(&format!("pulls/{number}/comments?per_page=100")).await;
        all.as_array().unwrap().last().unwrap()["id"].as_u64().unwrap()
    }

    /// Adds a job of GitHub Actions to the latest commit of a pull request.
    pub async fn run_job(&self, number: u64, mut job: Value) {
        job["sha"] = self.get(&format!("pulls/{number}")).await["head"]["sha"].take();
        self.control(json!({"job": job})).await;
    }

    /// Squashes a pull request, and returns the new commit.
    pub async fn squash(&self, number: u64) -> String {
        let request = format!("PUT pulls/{number}/merge");
        crate::process::text(
            &self.call(ADMIN, &request, json!({"merge_method": "squash"})).await["sha"],
        )
    }
}
