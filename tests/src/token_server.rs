//! An `OAuth` server on loopback that rotates refresh tokens: `tests/clients/token_server.py`.

use std::path::PathBuf;
use std::process::Command;

use tempfile::TempDir;

use crate::command::{self, Running};
use crate::process::TIMEOUT;
use crate::wait;

/// The server, with one subscription for Claude Code and one for Codex.
#[derive(Debug)]
pub struct TokenServer {
    /// The base URL.
    pub url: String,
    program: Running,
    folder: TempDir,
}

impl TokenServer {
    /// Starts the server.
    ///
    /// # Panics
    /// When it does not start.
    pub async fn start() -> Self {
        let folder = tempfile::tempdir().expect("a folder can be made");
        let mut command = Command::new("python3");
        command.arg(command::clients().join("token_server.py")).arg(folder.path());
        let program = Running::start(command);
        let url = wait::until("the token server", TIMEOUT, async || {
            let said = program.stdout();
            let url = said.lines().find_map(|line| line.strip_prefix("listening on "));
            url.map(str::to_owned).ok_or_else(|| program.stderr())
        })
        .await;
        Self { url, program, folder }
    }

    /// Returns the variables that send all of an agent's HTTPS requests to this server.
    pub fn variables(&self) -> Vec<(String, String)> {
        let certificate = self.folder.path().join("certificate.pem");
        let all = [
            ("HTTPS_PROXY", self.url.clone()),
            ("https_proxy", self.url.clone()),
            ("NO_PROXY", "127.0.0.1,localhost".to_owned()),
            ("NODE_EXTRA_CA_CERTS", certificate.display().to_string()),
            ("CODEX_REFRESH_TOKEN_URL_OVERRIDE", format!("{}/token", self.url)),
        ];
        all.map(|(name, value)| (name.to_owned(), value)).into()
    }

    /// Returns the file with an agent's first login, whose access token has expired.
    pub fn first_login(&self, agent: &str) -> PathBuf {
        self.folder.path().join(format!("{agent}.json"))
    }

    /// Returns an agent's only valid refresh token; `None` before the first renewal.
    ///
    /// # Panics
    /// If a refresh token was used twice.
    pub fn valid_token(&self, agent: &str) -> Option<String> {
        let said = self.program.stdout();
        assert!(!said.contains("reused"), "{said}");
        let mut issued = said.lines().filter_map(|line| line.strip_prefix("issued "));
        issued.rfind(|token| token.contains(agent)).map(str::to_owned)
    }
}
