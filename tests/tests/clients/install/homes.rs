//! Sample home folders, with client settings from before `nexus install`.

/// A home before nexus comes.
pub(super) struct Home {
    /// A description of the sample.
    pub(super) name: &'static str,
    /// Its files: the path, and what is in it.
    pub(super) files: &'static [(&'static str, &'static str)],
    /// Its links, and where they lead.
    pub(super) links: &'static [(&'static str, &'static str)],
    /// Set if the files have a byte order mark and CRLF line endings.
    pub(super) is_from_windows: bool,
    /// Environment variables, with paths relative to the home.
    pub(super) environment: &'static [(&'static str, &'static str)],
    /// Arguments of `nexus install` and `nexus uninstall`; `~` is the home.
    pub(super) arguments: &'static [&'static str],
}

const PLAIN: Home = Home {
    name: "",
    files: &[],
    links: &[],
    is_from_windows: false,
    environment: &[],
    arguments: &[],
};

/// The samples.
pub(super) const HOMES: [Home; 10] = [
    Home {
        name: "codex with comments, profiles and other servers",
        files: &[(".codex/config.toml", CODEX), (".codex/AGENTS.md", "Be brief.\n")],
        ..PLAIN
    },
    Home {
        name: "files that were written on windows",
        files: &[
            (".codex/config.toml", CODEX),
            (".codex/hooks.json", FOUR_SPACES),
            (".claude/settings.json", FOUR_SPACES),
            (".cursor/mcp.json", CURSOR),
        ],
        is_from_windows: true,
        ..PLAIN
    },
    Home {
        name: "inline tables, odd indentation, no line break at the end",
        files: &[(".codex/config.toml", INLINE), (".cursor/mcp.json", ONE_LINE)],
        ..PLAIN
    },
    Home {
        name: "n2n-nexus, as it was installed for all clients",
        files: &[
            (".codex/config.toml", OLD_CODEX),
            (".codex/hooks.json", OLD_HOOKS),
            (".claude/settings.json", OLD_HOOKS),
            (".claude.json", OLD_STATE),
            (".cursor/mcp.json", OLD_CURSOR),
        ],
        ..PLAIN
    },
    Home {
        name: "hooks of others, with tabs and with four spaces",
        files: &[(".codex/hooks.json", TABS), (".claude/settings.json", FOUR_SPACES)],
        ..PLAIN
    },
    Home {
        name: "cursor with comments and commas at the end",
        files: &[(".cursor/mcp.json", CURSOR)],
        ..PLAIN
    },
    Home {
        name: "empty files",
        files: &[
            (".codex/config.toml", ""),
            (".codex/hooks.json", ""),
            (".claude/settings.json", ""),
            (".cursor/mcp.json", ""),
        ],
        ..PLAIN
    },
    Home {
        name: "links to a repository of settings",
        files: &[
            ("dotfiles/codex.toml", CODEX),
            ("dotfiles/hooks.json", TABS),
            ("dotfiles/claude/settings.json", OLD_HOOKS),
            ("dotfiles/cursor/mcp.json", CURSOR),
            (".codex/history.jsonl", ""),
        ],
        links: &[
            (".codex/config.toml", "../dotfiles/codex.toml"),
            (".codex/hooks.json", "../dotfiles/hooks.json"),
            (".claude", "dotfiles/claude"),
            (".cursor", "dotfiles/cursor"),
        ],
        ..PLAIN
    },
    Home {
        name: "claude code with settings, skills and servers of its own",
        files: &[
            (".claude/settings.json", FOUR_SPACES),
            (".claude/CLAUDE.md", "# How I work\n\nTests first.\n"),
            (".claude/skills/review/SKILL.md", "---\nname: review\ndescription: x\n---\n"),
            (".claude/agents/tester.md", "---\nname: tester\n---\n"),
            (".claude.json", STATE),
        ],
        ..PLAIN
    },
    Home {
        name: "several folders of claude code, and codex elsewhere",
        files: &[
            ("office/claude/settings.json", OLD_HOOKS),
            ("office/claude/.claude.json", OLD_STATE),
            ("own/claude/settings.json", TABS),
            ("own/codex/config.toml", CODEX),
            (".claude/settings.json", OLD_HOOKS),
        ],
        environment: &[("CLAUDE_CONFIG_DIR", "own/claude"), ("CODEX_HOME", "own/codex")],
        arguments: &["--claude-dir", "~/office/claude", "--claude-dir", "~/own/claude"],
        ..PLAIN
    },
];

const CODEX: &str = r#"# Codex, on the desk and on the laptop
model = "gpt-5.3-codex"            # the default
model_reasoning_effort = "high"
approval_policy = "on-request"
notify = ["notify-send", "Codex"]

# One for work on the train.
[profiles.train]
model = "gpt-5-mini"
model_reasoning_effort = "low"

[mcp_servers.github]
command = "npx"
args = [
  "-y", # without a question
  "@modelcontextprotocol/server-github",
]

  [mcp_servers.github.env]
  GITHUB_TOKEN = 'not a real one'

[projects."/home/me/src/shop"]
trust_level = "trusted"

# [mcp_servers.browser]
# command = "npx"
"#;

const INLINE: &str = r#"tui = { theme = "dark", notifications = ["agent-turn-complete"] }
	history.persistence = "none"

[mcp_servers]
      db = { command = "db-mcp", args = ["--read-only"], env = { URL = "postgres://x" } }
   docs.url = "https://docs.example/mcp"
[features]
hooks=true"#;

const ONE_LINE: &str =
    r#"{"mcpServers":{"db":{"command":"db-mcp","args":["--read-only"]}},"version":1}"#;

const FOUR_SPACES: &str = r#"{
    "model": "opus",
    "permissions": {
        "allow": ["Bash(cargo test:*)", "WebFetch(domain:docs.rs)"]
    },
    "hooks": {
        "PreToolUse": [
            {
                "matcher": "Bash",
                "hooks": [{"type": "command", "command": "~/bin/guard"}]
            }
        ],
        "Stop": [
            {"hooks": [{"type": "command", "command": "notify-send done", "timeout": 5}]}
        ]
    },
    "statusLine": {"type": "command", "command": "~/bin/status"}
}
"#;

const TABS: &str = "{\n\t\"hooks\": {\n\t\t\"Stop\": [\n\t\t\t{\n\t\t\t\t\"hooks\": [\n\t\t\t\t\t\
                    {\"type\": \"command\", \"command\": \"beep\"}\n\t\t\t\t]\n\t\t\t}\n\t\t]\n\t}\
                    \n}\n";

const CURSOR: &str = r#"// Servers for all projects.
{
  "mcpServers": {
    /* Asks before it writes. */
    "db": { "command": "db-mcp", "args": ["--careful"] },
    // "old": { "url": "http://old.example" },
    "web": {
      "url": "http://web.example/mcp",
      "headers": { "Authorization": "Bearer ${env:WEB}" },
    },
  },
}
"#;

const OLD_CODEX: &str = r#"model = "gpt-5"

[mcp_servers.n2n-nexus]
command = "/usr/local/bin/node"
args = ["/usr/local/lib/node_modules/n2n-nexus/build/index.js", "mcp"]
startup_timeout_sec = 20

[mcp_servers.n2n-nexus.env]
NEXUS_ENDPOINT = "http://desk:5688"

[mcp_servers.db]
command = "db-mcp"
"#;

const OLD_HOOKS: &str = r#"{
  "hooks": {
    "UserPromptSubmit": [
      {"hooks": [{"type": "command", "command": "n2n-nexus hook claude", "timeout": 5}]}
    ],
    "Stop": [
      {
        "hooks": [
          {"type": "command", "command": "beep"},
          {"type": "command", "command": "n2n-nexus hook claude"}
        ]
      },
      {"hooks": [{"type": "command", "command": "n2n-nexus hook claude --wait"}]}
    ]
  }
}
"#;

const OLD_STATE: &str = r#"{
  "numStartups": 214,
  "mcpServers": {
    "n2n-nexus": {"type": "stdio", "command": "n2n-nexus", "args": ["mcp"], "env": {}}
  },
  "projects": {
    "/home/me/src/shop": {"hasTrustDialogAccepted": true, "lastCost": 0.25}
  }
}"#;

const OLD_CURSOR: &str = r#"{
  "mcpServers": {
    "n2n-nexus": {
      "command": "n2n-nexus",
      "args": ["mcp"]
    }
  }
}
"#;

const STATE: &str = r#"{
  "numStartups": 3,
  "mcpServers": {
    "db": {"type": "stdio", "command": "db-mcp", "args": [], "env": {}}
  }
}"#;
