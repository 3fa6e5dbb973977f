//! A real Gitea on loopback, as the origin of a [`Team`].
//!
//! [`ADMIN`] owns the repositories, and plays the colleague. The machines log in as [`WORKER`], who
//! has write access. [`READER`] can only comment. A page of a list has only five items.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};

use crate::command::{self, Running};
use crate::process::{TIMEOUT, text};
use crate::repos::{Machine, PROJECT, Team, write_file};
use crate::{skip, wait};

/// The owner of the repositories.
pub const ADMIN: &str = "carla";
/// The user of the machines.
pub const WORKER: &str = "anna";
/// A user without write access.
pub const READER: &str = "eve";
const PASSWORD: &str = "only-for-tests";
/// The id of the user `nobody`. Gitea refuses to run as root.
const NOBODY: u32 = 65_534;
/// The pause before a request is repeated.
const RETRY_DELAY: Duration = Duration::from_millis(200);

const SETTINGS: &str = "\
[server]
HTTP_ADDR = 127.0.0.1
HTTP_PORT = {port}
ROOT_URL = http://127.0.0.1:{port}/
DISABLE_SSH = true
OFFLINE_MODE = true
[database]
DB_TYPE = sqlite3
SQLITE_JOURNAL_MODE = WAL
SQLITE_TIMEOUT = 20000
[security]
INSTALL_LOCK = true
[api]
MAX_RESPONSE_ITEMS = 5
[indexer]
ISSUE_INDEXER_TYPE = db
[actions]
ENABLED = true
[log]
LEVEL = Warn
[cron.update_checker]
ENABLED = false
";

/// Returns a program that `ops/forges.sh` has installed, or else skips the test.
pub(crate) fn installed(program: &str) -> Option<PathBuf> {
    let folder = command::installed("NEXUS_TEST_FORGES", "forges").ok();
    let path = folder.map(|folder| folder.join("bin").join(program)).filter(|path| path.exists());
    if path.is_none() {
        skip("pull requests", format!("{program} is missing: ops/test installs it"));
    }
    path
}

/// A running Gitea. It stops when it is dropped.
#[derive(Debug)]
pub struct Gitea {
    /// The base URL.
    pub url: String,
    client: reqwest::Client,
    server: Running,
    _folder: tempfile::TempDir,
}

impl Gitea {
    /// Starts a Gitea with the three users; `None` if the test is skipped.
    pub async fn start() -> Option<Self> {
        // `nobody` can reach neither the scratch folder nor the binary in root's home.
        let binary = installed("gitea")?;
        let folder = tempfile::tempdir_in("/tmp").unwrap();
        let home = folder.path();
        let own = folder.path().join("gitea");
        if std::fs::hard_link(&binary, &own).is_err() {
            std::fs::copy(&binary, &own).unwrap();
        }
        // Gitea's hooks read the port from the settings, so it cannot be 0.
        let reserved = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let port = reserved.local_addr().unwrap().port().to_string();
        write_file(&home.join("app.ini"), &SETTINGS.replace("{port}", &port));
        if rustix::process::geteuid().is_root() {
            for path in [home.to_owned(), home.join("app.ini")] {
                std::os::unix::fs::chown(path, Some(NOBODY), Some(NOBODY)).unwrap();
            }
        }
        drop(command::run(gitea(home, "migrate")).await.success());
        for user in [ADMIN, WORKER, READER] {
            let create = format!(
                "admin user create --username {user} --password {PASSWORD} --email \
                 {user}@example.com --must-change-password=false"
            );
            drop(command::run(gitea(home, &create)).await.success());
        }
        drop(reserved);
        let server = Running::start(gitea(home, "web"));
        let url = format!("http://127.0.0.1:{port}");
        let client = nexus_rt::http::plain_client().timeout(TIMEOUT).build().unwrap();
        let gitea = Self { url, client, server, _folder: folder };
        wait::until("Gitea's start", TIMEOUT, async || {
            let version = gitea.try_call(ADMIN, "GET version", &Value::Null).await;
            version.map_err(|error| format!("{error}\n{}", gitea.server.stdout()))
        })
        .await;
        Some(gitea)
    }

    /// Moves a team's project to Gitea, after [`Team::create_project`], and logs its machines in.
    pub async fn host(&self, team: &Team) -> Project<'_> {
        self.log_in(team).await;
        self.host_clones(&team.machines, PROJECT).await
    }

    /// Creates a repository as the origin of the clones with this name in the machines' homes.
    pub async fn host_clones(&self, machines: &[Machine], name: &str) -> Project<'_> {
        self.call(ADMIN, "POST user/repos", json!({"name": name, "default_branch": "main"})).await;
        let url = format!("{}/{ADMIN}/{name}", self.url);
        let project = Project { url, gitea: self, path: format!("repos/{ADMIN}/{name}") };
        for (user, permission) in [(WORKER, "write"), (READER, "read")] {
            let request = format!("PUT collaborators/{user}");
            project.call(ADMIN, &request, json!({"permission": permission})).await;
        }
        let remote = format!("{}.git", project.url);
        for machine in machines {
            let clone = machine.home().join(name);
            machine.git_in(&clone, &["config", "remote.origin.url", &remote]).await;
        }
        machines[0].git_in(&machines[0].home().join(name), &["push", "origin", "main"]).await;

        // Until Gitea has processed the push, it has no branch, and a transfer breaks it.
        wait::until("Gitea to process the first push", TIMEOUT, async || {
            tokio::time::sleep(RETRY_DELAY).await;
            project.try_call(ADMIN, "GET pulls", Value::Null).await
        })
        .await;
        project
    }

    /// Creates a token, and stores it in the credential helper of each machine.
    pub async fn log_in(&self, team: &Team) {
        let token = json!({"name": "nexus", "scopes": ["write:repository", "write:issue"]});
        let token = self.call(WORKER, &format!("POST users/{WORKER}/tokens"), token).await;
        let login = self.url.replace("//", &format!("//{WORKER}:{}@", text(&token["sha1"])));
        for machine in &team.machines {
            write_file(&machine.home().join(".git-credentials"), &format!("{login}\n"));
            machine.git(&["config", "--global", "credential.helper", "store"]).await;
            machine.git(&["config", "--global", "http.proxy", ""]).await;
        }
    }

    /// Revokes the token of the machines.
    pub async fn expire_login(&self) {
        self.call(WORKER, &format!("DELETE users/{WORKER}/tokens/nexus"), Value::Null).await;
    }

    async fn call(&self, user: &str, request: &str, body: Value) -> Value {
        self.try_call(user, request, &body).await.unwrap()
    }

    async fn try_call(&self, user: &str, request: &str, body: &Value) -> Result<Value, String> {
        let (method, path) = request.split_once(' ').unwrap();
        let url = format!("{}/api/v1/{path}", self.url);
        let mut call = self.client.request(method.parse().unwrap(), url);
        if !body.is_null() {
            call = call.json(body);
        }
        let response = call.basic_auth(user, Some(PASSWORD)).send().await;
        let response = response.map_err(|error| error.to_string())?;
        let status = response.status();
        let body = response.text().await.unwrap_or_default();
        if !status.is_success() {
            return Err(format!("{request}: {status} {body}"));
        }
        Ok(serde_json::from_str(&body).unwrap_or_default())
    }
}

/// Returns a command of the Gitea in a folder.
fn gitea(home: &Path, arguments: &str) -> Command {
    let mut command = Command::new(home.join("gitea"));
    command.arg("-w").arg(home).arg("-c").arg(home.join("app.ini")).args(arguments.split(' '));
    command.current_dir(home).env_clear().env("HOME", home);
    command.env("PATH", "/usr/local/bin:/usr/bin:/bin");
    if rustix::process::geteuid().is_root() {
        command.uid(NOBODY).gid(NOBODY);
    }
    command
}

/// A repository on Gitea.
#[derive(Debug)]
pub struct Project<'a> {
    /// The address of its page, which git can clone too.
    pub url: String,
    gitea: &'a Gitea,
    path: String,
}

impl Project<'_> {
    /// Sends a request such as `GET pulls/1`, whose path is relative to the repository.
    ///
    /// # Errors
    /// If Gitea refuses it.
    pub async fn try_call(&self, user: &str, request: &str, body: Value) -> Result<Value, String> {
        let request = request.replacen(' ', &format!(" {}/", self.path), 1);
        self.gitea.try_call(user, &request, &body).await
    }

    /// As [`Self::try_call`], for a request that must succeed.
    pub async fn call(&self, user: &str, request: &str, body: Value) -> Value {
        self.try_call(user, request, body).await.unwrap()
    }

    /// Moves a team's project to a new organization of [`ADMIN`], in which [`WORKER`] is an
    /// ordinary member.
    pub async fn move_to_organization(&mut self, team: &Team) {
        self.gitea.call(ADMIN, "POST orgs", json!({"username": "acme"})).await;
        self.call(ADMIN, "POST transfer", json!({"new_owner": "acme"})).await;
        self.path = format!("repos/acme/{PROJECT}");
        self.url = format!("{}/acme/{PROJECT}", self.gitea.url);

        let developers = json!({
            "name": "Developers", "permission": "write", "includes_all_repositories": true,
            "units": ["repo.code", "repo.issues", "repo.pulls", "repo.actions"],
        });
        let id = self.gitea.call(ADMIN, "POST orgs/acme/teams", developers).await["id"].take();
        self.gitea.call(ADMIN, &format!("PUT teams/{id}/members/{WORKER}"), Value::Null).await;
        self.call(ADMIN, &format!("DELETE collaborators/{WORKER}"), Value::Null).await;
        for machine in &team.machines {
            machine.git(&["config", "remote.origin.url", &format!("{}.git", self.url)]).await;
        }
    }

    /// Changes settings of the repository, such as `allow_squash_merge`.
    pub async fn configure(&self, settings: Value) {
        self.gitea.call(ADMIN, &format!("PATCH {}", self.path), settings).await;
    }

    /// Plays a runner of Gitea Actions with the label `any`, which fails the next job.
    pub async fn fail_next_job(&self, log: &str) {
        let token = self.call(ADMIN, "POST actions/runners/registration-token", json!({})).await;
        let new = json!({"name": "runner", "token": token["token"], "labels": ["any"]});
        let runner = self.call_as_runner(&json!({}), "Register", new).await["runner"].take();
        let id = wait::until("a job of Gitea Actions", TIMEOUT, async || {
            tokio::time::sleep(RETRY_DELAY).await;
            let fetched = self.call_as_runner(&runner, "FetchTask", json!({})).await;
            fetched.pointer("/task/id").cloned().ok_or(fetched)
        })
        .await;

        let rows = [json!({"time": "2027-01-01T00:00:00Z", "content": log})];
        let lines = json!({"taskId": id, "index": 0, "rows": rows, "noMore": true});
        self.call_as_runner(&runner, "UpdateLog", lines).await;
        let state = json!({"state": {"id": id, "result": "RESULT_FAILURE"}});
        self.call_as_runner(&runner, "UpdateTask", state).await;
    }

    async fn call_as_runner(&self, runner: &Value, method: &str, body: Value) -> Value {
        let url = format!("{}/api/actions/runner.v1.RunnerService/{method}", self.gitea.url);
        let mut call = self.gitea.client.post(url).json(&body);
        for key in ["uuid", "token"] {
            let value = runner.get(key).and_then(Value::as_str).unwrap_or_default();
            call = call.header(format!("x-runner-{key}"), value);
        }
        call.send().await.unwrap().error_for_status().unwrap().json().await.unwrap()
    }

    /// Renames the repository. The clones keep the old address.
    pub async fn rename(&mut self, name: &str) {
        self.gitea.call(ADMIN, &format!("PATCH {}", self.path), json!({"name": name})).await;
        self.path = format!("repos/{ADMIN}/{name}");
    }

    /// Reads an object, such as `pulls/1`.
    pub async fn get(&self, path: &str) -> Value {
        self.call(ADMIN, &format!("GET {path}"), Value::Null).await
    }

    /// Returns the pull requests in a state: `open`, `closed` or `all`.
    pub async fn pulls(&self, state: &str) -> Vec<Value> {
        let mut all = Vec::new();
        let mut page = 1;
        while let Value::Array(items) =
            self.get(&format!("pulls?state={state}&sort=oldest&limit=5&page={page}")).await
            && !items.is_empty()
        {
            all.extend(items);
            page += 1;
        }
        all
    }

    /// Merges a pull request in a style such as `squash` or `rebase`, and returns the new commit.
    ///
    /// # Errors
    /// If it has a conflict, or Gitea is still looking for one.
    pub async fn try_merge(&self, number: u64, style: &str) -> Result<String, String> {
        self.try_call(ADMIN, &format!("POST pulls/{number}/merge"), json!({"Do": style})).await?;
        Ok(text(&self.get(&format!("pulls/{number}")).await["merge_commit_sha"]))
    }

    /// Squashes a pull request as soon as Gitea allows it, and returns the new commit.
    pub async fn squash(&self, number: u64) -> String {
        wait::until(&format!("the merge of pull request {number}"), TIMEOUT, async || {
            tokio::time::sleep(RETRY_DELAY).await;
            self.try_merge(number, "squash").await
        })
        .await
    }

    /// Sets a pull request's state to `open` or `closed`.
    pub async fn set_state(&self, number: u64, state: &str) {
        self.call(ADMIN, &format!("PATCH pulls/{number}"), json!({"state": state})).await;
    }

    /// Comments on the first line of a file, in a review such as `COMMENT` or `PENDING`.
    pub async fn review(&self, user: &str, number: u64, event: &str, file: &str, comment: &str) {
        let comments = [json!({"path": file, "new_position": 1, "body": comment})];
        let review = json!({"event": event, "body": "See my comment.", "comments": comments});
        self.call(user, &format!("POST pulls/{number}/reviews"), review).await;
    }

    /// Reports a CI job of a commit, in a state such as `success` or `failure`.
    pub async fn set_status(&self, commit: &str, state: &str, description: &str) {
        let status = json!({"context": "ci", "state": state, "description": description});
        self.call(ADMIN, &format!("POST statuses/{commit}"), status).await;
    }
}
