//! A user's home folder with a fake agent: a script that imitates the output and the session files
//! of Claude Code.

use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use crate::command;
use crate::process::Setup;

/// The id of the session that [`Home::write_session`] writes.
pub const SESSION: &str = "5f0c1d2e-0000-4000-8000-0000000000a1";

/// Streams its first word at once, and then acts on the prompt. `wait` blocks until the file `go`
/// exists; `clock` streams the time until then; `tools` uses two tools; `ask` requests an approval;
/// a task is recorded in `done.txt`, uses 100 tokens, and blocks. The turn is appended to the
/// session file, as Claude Code does.
const FAKE_CLAUDE: &str = r#"#!/bin/sh
home=$(dirname "$0")/..
if [ "$1" = --version ]; then echo "2.1.0 (Claude Code)"; exit; fi
echo "$*" >> "$home/arguments"
trap 'echo > "$home/ended"; exit 143' TERM
exec 2> /dev/null
session=6a1b0000-0000-4000-8000-0000000000b2
while [ $# -gt 0 ]; do
  if [ "$1" = --resume ]; then session=$2; fi
  shift
done
read -r told
case "$told" in *'"subtype":"initialize"'*)
  echo '{"type":"control_response","response":{"subtype":"success","request_id":"policy"}}'
  read -r told
esac
case "$told" in *'"subtype":"get_settings"'*)
  echo '{"type":"control_response","response":{"subtype":"success","request_id":"settings"}}'
  read -r told
esac
told=${told#*'"content":"'}
told=${told%%'","role"'*}
same="\"session_id\":\"$session\""
delta='"type":"content_block_delta","index":0,"delta":{"type":"text_delta","text":"Look"}'
echo "{\"type\":\"system\",\"subtype\":\"init\",$same,\"model\":\"m\"}"
echo "{\"type\":\"stream_event\",\"event\":{$delta},\"parent_tool_use_id\":null,$same}"
name=$(pwd -P | tr -c 'A-Za-z0-9\n' -)
file="$home/.claude/projects/$name/$session.jsonl"
mkdir -p "${file%/*}"
case "$told" in
  wait*) while [ ! -e "$home/bin/go" ]; do sleep 0.05; done ;;
  Task*)
    echo "${told%%:*}" >> done.txt
    if [ -e "$home/limit" ]; then
      info="\"status\":\"rejected\",\"resetsAt\":$(($(date +%s) + $(cat "$home/limit")))"
      rm "$home/limit"
      echo "{\"type\":\"rate_limit_event\",\"rate_limit_info\":{$info}}"
      echo '{"type":"assistant","error":"rate_limit"}'
      echo '{"type":"result","subtype":"success","is_error":true,"result":"Limit reached"}'
      exit 1
    fi
    told=worked
    cost="\"id\":\"first_$$\",\"content\":[],\"usage\":{\"input_tokens\":60,\"output_tokens\":40}"
    at="\"timestamp\":\"$(date -u +%FT%T.%3NZ)\",\"sessionId\":\"$session\",\"cwd\":\"$PWD\""
    echo "{\"type\":\"assistant\",\"message\":{$cost},$at}" >> "$file"
    while [ ! -e "$home/bin/go" ] && [ -d "$home" ]; do sleep 0.05; done
    ;;
  clock*)
    while [ ! -e "$home/bin/go" ]; do
      now=$(echo "$delta" | sed "s/Look/ @$(date +%s%3N)/")
      echo "{\"type\":\"stream_event\",\"event\":{$now},$same}"
      sleep 0.03
    done
    ;;
  tools*)
    use='"message":{"content":[{"type":"tool_use","name":"Read"}]}'
    for _ in 1 2; do echo "{\"type\":\"assistant\",$use,$same}"; done
    ;;
  ask*)
    request='"subtype":"can_use_tool","tool_name":"Bash","input":{"command":"make"}'
    echo "{\"type\":\"control_request\",\"request_id\":\"r\",\"request\":{$request}}"
    read -r answer
    case "$answer" in *'"behavior":"allow"'*) told="$told, allowed" ;; esac
    ;;
esac
words="[{\"type\":\"text\",\"text\":\"Looking at: $told\"}]"
said="\"message\":{\"id\":\"msg_$$\",\"role\":\"assistant\",\"content\":$words}"
asked="\"message\":{\"role\":\"user\",\"content\":\"$told\"}"
for line in "\"type\":\"user\",$asked" "\"type\":\"assistant\",$said"; do
  echo "{$line,\"sessionId\":\"$session\",\"cwd\":\"$PWD\"}" >> "$file"
done
echo "{\"type\":\"assistant\",$said,\"parent_tool_use_id\":null,$same}"
result="\"subtype\":\"success\",\"is_error\":false,\"result\":\"Looking at: $told\""
echo "{\"type\":\"result\",$result,$same}"
"#;

/// Makes a git repository with one commit.
///
/// # Panics
/// When git fails.
pub async fn repository(folder: &Path) {
    std::fs::create_dir_all(folder).expect("a home can be written");
    git(folder, &["init", "--quiet"]).await;
    git(folder, &["commit", "--allow-empty", "-m", "first"]).await;
}

/// Runs git in a folder, and returns what it prints.
///
/// # Panics
/// When it fails.
pub async fn git(folder: &Path, arguments: &[&str]) -> String {
    let mut git = std::process::Command::new("git");
    git.current_dir(folder)
        .args(["-c", "user.name=test", "-c", "user.email=test@localhost"])
        .args(arguments);
    command::run(git).await.success().stdout
}

/// A temporary home folder, deleted on drop.
#[derive(Debug)]
pub struct Home(tempfile::TempDir);

impl Home {
    /// Creates the home, with the fake agent in its `bin` folder.
    ///
    /// # Panics
    /// When it cannot be written.
    #[must_use]
    #[expect(clippy::new_without_default, reason = "it writes files")]
    pub fn new() -> Self {
        let home = tempfile::tempdir_in(command::scratch()).expect("a home can be written");
        let program = home.path().join("bin/claude");
        std::fs::create_dir_all(home.path().join("bin")).expect("a home can be written");
        std::fs::write(&program, FAKE_CLAUDE).expect("a home can be written");
        std::fs::set_permissions(program, std::fs::Permissions::from_mode(0o755))
            .expect("a home can be written");
        Self(home)
    }

    /// Returns its path.
    #[must_use]
    pub fn path(&self) -> &Path {
        self.0.path()
    }

    /// Returns the file whose creation unblocks a waiting agent. A sandbox shows its folder.
    #[must_use]
    pub fn resume_file(&self) -> PathBuf {
        self.path().join("bin/go")
    }

    /// Makes the next task fail at a usage limit that resets after this many seconds.
    ///
    /// # Panics
    /// When it cannot be written.
    pub fn reach_limit(&self, seconds: u32) {
        std::fs::write(self.path().join("limit"), seconds.to_string())
            .expect("a home can be written");
    }

    /// Writes a session with one question and one answer, whose working directory is `folder`.
    ///
    /// # Panics
    /// When it cannot be written.
    pub fn write_session(&self, folder: &Path, question: &str, answer: &str) {
        let line = |kind: &str, content: Value| {
            let message = json!({"role": kind, "content": content});
            let line = json!({
                "type": kind, "message": message, "sessionId": SESSION, "cwd": folder,
                "timestamp": "2026-03-02T09:00:01.000Z",
            });
            format!("{line}\n")
        };
        let answer = json!([{"type": "text", "text": answer}]);
        let lines = [line("user", json!(question)), line("assistant", answer)];
        let dashes = |letter: char| if letter.is_ascii_alphanumeric() { letter } else { '-' };
        let name: String = folder.display().to_string().chars().map(dashes).collect();
        let sessions = self.path().join(".claude/projects").join(name);
        std::fs::create_dir_all(&sessions).expect("a home can be written");
        std::fs::write(sessions.join(format!("{SESSION}.jsonl")), lines.concat())
            .expect("a home can be written");
    }

    /// Returns the setup of a node that uses this home.
    #[must_use]
    pub fn setup(&self) -> Setup {
        let path = format!("{}:/usr/local/bin:/usr/bin:/bin", self.path().join("bin").display());
        let variables = vec![
            ("NEXUS_AGENTS_HOME".to_owned(), self.path().display().to_string()),
            ("PATH".to_owned(), path),
        ];
        Setup { variables, ..Setup::default() }
    }
}
