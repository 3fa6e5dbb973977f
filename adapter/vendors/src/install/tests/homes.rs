//! Sample home folders: ten used ones and an empty one.

/// The files of a home folder, as path and content.
pub(super) type Files = &'static [(&'static str, &'static str)];

/// The samples, each with a description.
pub(super) const HOMES: [(&str, Files); 11] = [
    ("nothing was ever set", &[]),
    (
        "empty files",
        &[
            (".claude/settings.json", ""),
            (".claude.json", "{}"),
            (".codex/config.toml", ""),
            (".codex/hooks.json", "\n"),
            (".cursor/mcp.json", "{\n}\n"),
        ],
    ),
    (
        "comments, and servers of others",
        &[(".codex/config.toml", COMMENTED_TOML), (".cursor/mcp.json", COMMENTED_JSON)],
    ),
    (
        "a byte order mark, and lines as Windows ends them",
        &[
            (
                ".codex/config.toml",
                "\u{feff}model = \"gpt-5\"\r\n\r\n[tui]\r\ntheme = \"dark\"\r\n",
            ),
            (
                ".codex/hooks.json",
                "\u{feff}{\r\n  \"hooks\": {\r\n    \"Stop\": []\r\n  }\r\n}\r\n",
            ),
            (".cursor/mcp.json", "\u{feff}{\r\n  \"mcpServers\": {}\r\n}\r\n"),
        ],
    ),
    (
        "tabs, and no line break at the end",
        &[
            (".codex/config.toml", "[features]\n\thooks = true"),
            (".cursor/mcp.json", "{\n\t\"mcpServers\": {\n\t\t\"db\": {\"url\": \"x\"}\n\t}\n}"),
            (".claude/settings.json", "{\n\t\"model\": \"opus\",\n\t\"hooks\": {}\n}"),
        ],
    ),
    (
        "all in one line",
        &[
            (".codex/config.toml", "tui = { theme = \"dark\" }"),
            (".codex/hooks.json", r#"{"hooks":{"Stop":[{"hooks":[]}]},"x":1}"#),
            (".cursor/mcp.json", r#"{"mcpServers":{"db":{"command":"db"}},"a":[1,2]}"#),
        ],
    ),
    (
        "hooks of others",
        &[(".claude/settings.json", FOREIGN_HOOKS), (".codex/hooks.json", FOREIGN_HOOKS)],
    ),
    (
        "n2n-nexus as it installed itself",
        &[
            (".claude/settings.json", OLD_HOOKS),
            (".claude.json", OLD_STATE),
            (".codex/hooks.json", OLD_HOOKS),
            (".codex/config.toml", OLD_TOML),
        ],
    ),
    (
        "nexus as one adds it by hand",
        &[
            (".claude.json", STATE_BY_HAND),
            (".codex/config.toml", TOML_BY_HAND),
            (
                ".cursor/mcp.json",
                r#"{"mcpServers": {"n2n-nexus": {"command": "nexus", "args": ["mcp"]}}}"#,
            ),
        ],
    ),
    (
        "other skills",
        &[
            (".claude/skills/review/SKILL.md", "---\nname: review\n---\n"),
            (".codex/skills/review/SKILL.md", "---\nname: review\n---\n"),
        ],
    ),
    ("words to the model", &[(".codex/AGENTS.md", "Be brief.\n"), (".claude/CLAUDE.md", "")]),
];

const COMMENTED_TOML: &str = r#"# My settings. Do not touch!
model = "gpt-5"   # the good one

[mcp_servers.github] # work
command = "npx"
args = [
  "-y", # yes
  "@modelcontextprotocol/server-github",
]

[mcp_servers.github.env]
TOKEN = 'x'

# Projects I trust
[projects."/src/shop"]
trust_level = "trusted"
# approval_policy = "never"
"#;

const COMMENTED_JSON: &str = r#"{
  // tools for the shop
  "mcpServers": {
    "db": { "command": "db", "args": [] }, // old
    /* new */ "web": {"url": "http://web"},
  },
}
"#;

const FOREIGN_HOOKS: &str = r#"{
    "hooks": {
        "PreToolUse": [
            {"matcher": "Bash", "hooks": [{"type": "command", "command": "guard"}]}
        ],
        "Stop": [
            { "hooks": [ { "type": "command", "command": "notify-send done" } ] }
        ]
    },
    "model": "opus"
}
"#;

const OLD_HOOKS: &str = r#"{
  "hooks": {
    "Stop": [
      {
        "hooks": [
          {"type": "command", "command": "beep"},
          {"type": "command", "command": "'/opt/my node/n2n-nexus' hook claude"}
        ]
      },
      {"hooks": [{"type": "command", "command": "n2n-nexus hook claude --wait"}]}
    ]
  }
}
"#;

const OLD_STATE: &str = r#"{
  "numStartups": 7,
  "mcpServers": {
    "n2n-nexus": {"command": "n2n-nexus", "args": ["mcp"]}
  }
}"#;

const OLD_TOML: &str = r#"[mcp_servers.n2n-nexus]
command = "/usr/bin/node"
args = ["/opt/n2n-nexus", "mcp"]

[mcp_servers.n2n-nexus.env]
NEXUS_ENDPOINT = "http://desk:5688"

[tui]
theme = "dark"
"#;

const STATE_BY_HAND: &str = r#"{
  "projects": {
    "/src/shop": {
      "mcpServers": {
        "n2n-nexus": {"type": "stdio", "command": "nexus", "args": ["mcp"], "env": {}}
      }
    },
    "/src/web": {
      "mcpServers": {
        "n2n-nexus": {"type": "http", "url": "http://127.0.0.1:5688/mcp"},
        "db": {"command": "db"}
      }
    }
  }
}
"#;

const TOML_BY_HAND: &str = r#"[mcp_servers.n2n-nexus]
command = "nexus"
args = ["mcp"]
default_tools_approval_mode = "approve"
"#;
