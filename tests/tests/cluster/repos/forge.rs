//! Gitea and the local GitHub behind one interface, for the runs that use both.

use nexus_tests::gitea::{ADMIN, Project};
use nexus_tests::github::GitHub;
use nexus_tests::process::text;
use serde_json::{Value, json};

pub(super) enum Forge<'a> {
    Gitea(Project<'a>),
    GitHub(GitHub),
}

impl Forge<'_> {
    pub(super) async fn try_call(&self, request: &str, body: Value) -> Result<Value, String> {
        match self {
            Self::Gitea(project) => project.try_call(ADMIN, request, body).await,
            Self::GitHub(server) => server.try_call(ADMIN, request, body).await,
        }
    }

    pub(super) async fn get(&self, path: &str) -> Value {
        self.try_call(&format!("GET {path}"), Value::Null).await.unwrap()
    }

    pub(super) async fn comment_on_line(&self, pull: u64, file: &str, comment: &str) {
        match self {
            Self::Gitea(project) => project.review(ADMIN, pull, "COMMENT", file, comment).await,
            Self::GitHub(server) => drop(server.review(ADMIN, pull, file, comment).await),
        }
    }

    pub(super) async fn fail_ci(&self, pull: u64) {
        let commit = text(&self.get(&format!("pulls/{pull}")).await["head"]["sha"]);
        self.run_ci(&commit, "failure").await;
    }

    /// Reports a run of CI, with the result `success` or `failure`.
    pub(super) async fn run_ci(&self, commit: &str, result: &str) {
        match self {
            Self::Gitea(project) => project.set_status(commit, result, "2 tests ran").await,
            Self::GitHub(server) => {
                let job = json!({"sha": commit, "name": "test", "conclusion": result, "log": "no"});
                server.control(json!({"job": job})).await;
            }
        }
    }

    /// Returns the pull requests in a state: `open` or `all`.
    pub(super) async fn pulls(&self, state: &str) -> Vec<Value> {
        if let Self::Gitea(project) = self {
            return project.pulls(state).await;
        }
        let list = self.get(&format!("pulls?state={state}&direction=asc&per_page=100")).await;
        list.as_array().unwrap().clone()
    }

    /// Sets a pull request's state to `open` or `closed`, and returns whether the forge allows it.
    pub(super) async fn try_set_state(&self, pull: u64, state: &str) -> bool {
        self.try_call(&format!("PATCH pulls/{pull}"), json!({"state": state})).await.is_ok()
    }

    pub(super) async fn try_merge(&self, pull: u64) -> bool {
        match self {
            Self::Gitea(project) => project.try_merge(pull, "squash").await.is_ok(),
            Self::GitHub(_) => {
                self.try_call(&format!("PUT pulls/{pull}/merge"), json!({})).await.is_ok()
            }
        }
    }

    /// Returns the texts of the comments on lines, and of those on the whole pull request.
    pub(super) async fn comments(&self, pull: u64) -> [Vec<String>; 2] {
        let bodies = |list: Value| {
            Vec::from_iter(list.as_array().unwrap().iter().map(|it| text(&it["body"])))
        };
        let mut on_lines = Vec::new();
        if let Self::GitHub(_) = self {
            on_lines = bodies(self.get(&format!("pulls/{pull}/comments")).await);
        } else {
            for review in self.get(&format!("pulls/{pull}/reviews")).await.as_array().unwrap() {
                on_lines.extend(bodies(
                    self.get(&format!("pulls/{pull}/reviews/{}/comments", review["id"])).await,
                ));
            }
        }
        [on_lines, bodies(self.get(&format!("issues/{pull}/comments")).await)]
    }
}
