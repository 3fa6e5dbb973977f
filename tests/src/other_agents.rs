//! The real Gemini CLI, OpenCode, Copilot CLI, Qwen Code and pi, with the scripted model of
//! [`crate::scripted`] behind them.

use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};

use crate::command;
use crate::scripted::{KEY, SEARCH_PATH, write};

/// The name of the scripted model, and of its provider.
const MODEL: &str = "scripted";

/// One of the agents.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OtherAgent {
    /// Gemini CLI.
    Gemini,
    /// OpenCode 2.
    OpenCode,
    /// Copilot CLI.
    Copilot,
    /// Qwen Code.
    Qwen,
    /// pi.
    Pi,
}

impl OtherAgent {
    /// All five.
    pub const ALL: [Self; 5] = [Self::Gemini, Self::OpenCode, Self::Copilot, Self::Qwen, Self::Pi];

    /// Returns the agent's id in nexus, which is also the name of its binary.
    pub fn id(self) -> &'static str {
        match self {
            Self::Gemini => "gemini",
            Self::OpenCode => "opencode",
            Self::Copilot => "copilot",
            Self::Qwen => "qwen",
            Self::Pi => "pi",
        }
    }

    /// Returns a script step that calls a tool of the MCP server `n2n-nexus`.
    pub fn tool(self, name: &str, arguments: Value) -> Value {
        let prefix = match self {
            Self::Gemini => "mcp_n2n-nexus_",
            Self::OpenCode => "n2n-nexus_",
            Self::Copilot => "n2n-nexus-",
            Self::Qwen => "mcp__n2n-nexus__",
            Self::Pi => "mcp__n2n_nexus__",
        };
        let mut step = json!({"tool": format!("{prefix}{name}")});
        step["input"] = arguments;
        step
    }

    /// Returns a script step that runs a shell command.
    pub fn shell(self, command: &str) -> Value {
        let tool = match self {
            Self::Gemini | Self::Qwen => "run_shell_command",
            Self::OpenCode => "shell",
            Self::Copilot | Self::Pi => "bash",
        };
        json!({"tool": tool, "input": {"command": command, "description": "Run"}})
    }
}

/// The installed agents.
#[derive(Debug, Clone)]
pub struct OtherAgents {
    binaries: PathBuf,
    node: PathBuf,
}

impl OtherAgents {
    /// Finds the agents in `NEXUS_TEST_AGENTS` and Node.js in `NEXUS_TEST_SDKS`, or where `ops/test
    /// --clients` installs them.
    ///
    /// # Errors
    /// If something is missing, with the command that installs it.
    pub fn find() -> Result<Self, String> {
        let found = Self {
            binaries: command::installed("NEXUS_TEST_AGENTS", "agents")?.join("node_modules/.bin"),
            node: command::installed("NEXUS_TEST_SDKS", "sdks")?.join("node_modules/node/bin"),
        };
        let binaries = OtherAgent::ALL.map(|agent| found.binary(agent));
        match binaries.into_iter().chain([found.node.join("node")]).find(|file| !file.is_file()) {
            Some(file) => {
                Err(format!("{} is missing; `ops/test --install` installs it", file.display()))
            }
            None => Ok(found),
        }
    }

    /// Returns an agent's binary.
    pub fn binary(&self, agent: OtherAgent) -> PathBuf {
        self.binaries.join(agent.id())
    }

    /// Points the agent in `home` at the scripted model, without telemetry or updates, and keeps
    /// its other settings. Returns its environment, with `HOME` and a `PATH` that has all five.
    ///
    /// # Panics
    /// When the home cannot be written.
    pub fn configure(
        &self,
        agent: OtherAgent,
        home: &Path,
        model_url: &str,
    ) -> Vec<(String, String)> {
        let chat_url = format!("{model_url}/v2");
        for (file, settings) in settings(agent, &chat_url) {
            merge_into(&home.join(file), &settings);
        }
        let own: &[(&str, &str)] = match agent {
            OtherAgent::Gemini => &[
                ("GEMINI_API_KEY", KEY),
                ("GOOGLE_GEMINI_BASE_URL", model_url),
                ("GEMINI_CLI_TRUST_WORKSPACE", "true"),
            ],
            OtherAgent::OpenCode => {
                &[("OPENCODE_DISABLE_AUTOUPDATE", "1"), ("OPENCODE_DISABLE_MODELS_FETCH", "1")]
            }
            OtherAgent::Copilot => &[
                ("COPILOT_OFFLINE", "true"),
                ("COPILOT_PROVIDER_BASE_URL", chat_url.as_str()),
                ("COPILOT_MODEL", MODEL),
                ("COPILOT_AUTO_UPDATE", "false"),
            ],
            OtherAgent::Qwen => &[
                ("OPENAI_BASE_URL", chat_url.as_str()),
                ("OPENAI_API_KEY", KEY),
                ("OPENAI_MODEL", MODEL),
            ],
            OtherAgent::Pi => &[("PI_OFFLINE", "1"), ("PI_TELEMETRY", "0")],
        };
        let path = format!("{}:{}:{SEARCH_PATH}", self.binaries.display(), self.node.display());
        let mut variables =
            vec![("HOME".to_owned(), home.display().to_string()), ("PATH".to_owned(), path)];
        variables.extend(own.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())));
        variables
    }

    /// Configures an agent, and returns its command without arguments, in `home/project`.
    ///
    /// # Panics
    /// When the home cannot be written.
    pub fn command(&self, agent: OtherAgent, home: &Path, model_url: &str) -> Command {
        let mut command = Command::new(self.binary(agent));
        command.env_clear().envs(self.configure(agent, home, model_url));
        command.current_dir(home.join("project"));
        command
    }
}

/// Returns an agent's settings, each with its file in the home.
fn settings(agent: OtherAgent, chat_url: &str) -> Vec<(&'static str, Value)> {
    match agent {
        OtherAgent::Gemini => {
            let settings = json!({
                "security": {"auth": {"selectedType": "gemini-api-key"}},
                "general": {"enableAutoUpdate": false, "enableAutoUpdateNotification": false},
                "privacy": {"usageStatisticsEnabled": false},
                "telemetry": {"enabled": false},
                "tools": {"useRipgrep": false},
            });
            vec![(".gemini/settings.json", settings)]
        }
        OtherAgent::OpenCode => {
            let provider = json!({
                "npm": "@ai-sdk/openai-compatible",
                "options": {"baseURL": chat_url, "apiKey": KEY},
                "models": {MODEL: {"name": MODEL}},
            });
            let settings = json!({
                "model": format!("{MODEL}/{MODEL}"),
                "autoupdate": false,
                "share": "disabled",
                "enabled_providers": [MODEL],
                "provider": {MODEL: provider},
            });
            vec![(".config/opencode/opencode.json", settings)]
        }
        OtherAgent::Copilot => Vec::new(),
        OtherAgent::Qwen => {
            let settings = json!({
                "security": {"auth": {"selectedType": "openai"}},
                "general": {"enableAutoUpdate": false},
                "privacy": {"usageStatisticsEnabled": false},
                "telemetry": {"enabled": false},
                // These features send requests with tools, which would take steps of the script.
                "memory": {
                    "enableManagedAutoMemory": false,
                    "enableManagedAutoDream": false,
                    "enableAutoSkill": false,
                },
                "ui": {"enableFollowupSuggestions": false},
            });
            vec![(".qwen/settings.json", settings)]
        }
        OtherAgent::Pi => {
            let provider = json!({
                "baseUrl": chat_url,
                "api": "openai-completions",
                "apiKey": KEY,
                "models": [{"id": MODEL}],
            });
            let defaults = json!({"defaultProvider": MODEL, "defaultModel": MODEL});
            vec![
                (".pi/agent/models.json", json!({"providers": {MODEL: provider}})),
                (".pi/agent/settings.json", defaults),
            ]
        }
    }
}

/// Adds settings to a JSON file, and keeps what the agent and `nexus install` have written there.
fn merge_into(file: &Path, settings: &Value) {
    let text = std::fs::read_to_string(file).unwrap_or_else(|_| "{}".to_owned());
    let mut all: Value = serde_json::from_str(&text).expect("the settings are JSON");
    merge(&mut all, settings);
    write(file, &all.to_string());
}

fn merge(target: &mut Value, added: &Value) {
    let Some(fields) = added.as_object() else { return target.clone_from(added) };
    for (key, value) in fields {
        merge(&mut target[key], value);
    }
}
