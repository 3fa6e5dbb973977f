//! The client checks of `nexus doctor`: whether an agent is connected, and whether its MCP server
//! starts in the environment that the agent gives it.

use std::fs::File;
use std::io::Write as _;
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use nexus_rt::{Clock as _, SystemClock};
use nexus_vendors::VendorRef;
use nexus_vendors::hooks::{ENV_PROBE, HookProbe};
use nexus_vendors::install::{self, Problem, ProblemKind, Setup};
use serde_json::json;

/// Timeout for an agent's hooks and for the MCP server's first answer, about that of real clients.
const ANSWER_TIMEOUT_MILLIS: u64 = 10_000;
/// Interval for checking the server.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The severity of a finding.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Severity {
    /// No problem.
    Good,
    /// The setup works, but could be improved.
    Warning,
    /// The setup does not work.
    Bad,
}

/// The result of a check.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    /// The severity.
    pub severity: Severity,
    /// The description.
    pub text: String,
    /// The command or action that fixes the problem.
    pub fix: Option<String>,
    /// The kind of problem, if the agent's installer has found it.
    pub kind: Option<ProblemKind>,
}

impl Finding {
    /// Returns a finding without a problem.
    pub fn good(text: impl Into<String>) -> Self {
        Self { severity: Severity::Good, text: text.into(), fix: None, kind: None }
    }

    /// Returns a warning.
    pub fn warning(text: impl Into<String>, fix: impl Into<String>) -> Self {
        Self { severity: Severity::Warning, text: text.into(), fix: Some(fix.into()), kind: None }
    }

    /// Returns a failure.
    pub fn bad(text: impl Into<String>, fix: impl Into<String>) -> Self {
        Self { severity: Severity::Bad, text: text.into(), fix: Some(fix.into()), kind: None }
    }
}

impl From<Problem> for Finding {
    fn from(problem: Problem) -> Self {
        Self { kind: Some(problem.kind), ..Self::bad(problem.text, problem.fix) }
    }
}

/// Checks the agent whose configuration is in `folder`. The caller reports what `nexus install`
/// would fix.
pub fn client(client: VendorRef, folder: &Path, setup: &Setup) -> Vec<Finding> {
    let title = client.name();
    let plan = match install::install(client, folder, setup) {
        Ok(plan) => plan,
        Err(error) => {
            let text = format!("{title}: {}", nexus_rt::error_chain(&error));
            let fix = format!("fix that error, then run `nexus install {}`", client.id());
            return vec![Finding::bad(text, fix)];
        }
    };
    let mut found = Vec::new();
    let problems = client.installer().diagnose(folder, &setup.home);
    if plan.steps.is_empty() {
        found.push(Finding::good(format!("{title} is connected to nexus in {}", folder.display())));
        found.push(server(title, setup));
        if problems.iter().all(|problem| problem.kind != ProblemKind::UntrustedHooks) {
            found.extend(hooks(client, folder, setup));
        }
    }
    found.extend(problems.into_iter().map(Finding::from));
    found
}

/// Has the agent run its hooks, which a setting from any source may turn off. An agent that is
/// missing, or too old for that, gives no finding.
fn hooks(client: VendorRef, folder: &Path, setup: &Setup) -> Option<Finding> {
    let HookProbe { arguments, input, read, fix } =
        nexus_vendors::hooks_of(client.kind())?.probe()?;
    let scratch = tempfile::tempdir().ok()?;
    let marker = scratch.path().join("fired");
    let mut agent = Command::new(client.id());
    agent.args(arguments).current_dir(&scratch).env(ENV_PROBE, &marker);
    if folder != client.default_home(&setup.home) {
        agent.env(client.info().home_variable?, folder);
    }
    let output = scratch.path().join("output");
    agent.stdin(Stdio::piped()).stdout(File::create(&output).ok()?).stderr(Stdio::null());
    let mut agent = agent.spawn().ok()?;
    // An agent may exit at the end of its input, before it has answered.
    let mut pipe = agent.stdin.take();
    if input.is_empty() {
        drop(pipe.take());
    }
    pipe.as_mut().and_then(|pipe| pipe.write_all(input.as_bytes()).ok());
    let answer = || std::fs::read_to_string(&output).ok()?.lines().find_map(read);
    let ended = wait(&mut agent, || {
        if pipe.is_some() && answer().is_some() {
            drop(pipe.take());
        }
    });
    let has_ended = answer().is_some() || (input.is_empty() && ended.is_ok_and(|it| it.success()));
    let title = client.name();
    if marker.exists() || answer() == Some(true) {
        return Some(Finding::good(format!("{title} runs the hooks of nexus")));
    }
    let text = format!("{title} does not run the hooks of nexus, so messages cannot reach it");
    has_ended.then(|| Finding::bad(text, fix))
}

/// Starts the MCP server with a minimal environment, as a client does, and initialises it.
fn server(title: &str, setup: &Setup) -> Finding {
    let program = setup.program.display();
    match first_answer(setup) {
        Ok(answer) if answer.contains("serverInfo") => {
            Finding::good(format!("the MCP server for {title} works"))
        }
        Ok(answer) => Finding::bad(
            format!(
                "the MCP server for {title} ({program} mcp) gave an unexpected answer: {answer}"
            ),
            "nexus install",
        ),
        Err(error) => Finding::bad(
            format!("the MCP server for {title} ({program} mcp) does not answer: {error}"),
            "nexus install",
        ),
    }
}

fn first_answer(setup: &Setup) -> std::io::Result<String> {
    let info = json!({"name": "nexus doctor", "version": env!("CARGO_PKG_VERSION")});
    let params = json!({"protocolVersion": "2025-06-18", "capabilities": {}, "clientInfo": info});
    let hello = json!({"jsonrpc": "2.0", "id": 1, "method": "initialize", "params": params});
    let mut server = Command::new(&setup.program)
        .arg("mcp")
        .env_clear()
        .env("HOME", &setup.home)
        .env("PATH", "/usr/local/bin:/usr/bin:/bin")
        .envs(&setup.environment)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()?;
    // The server answers, and exits at the end of its input.
    if let Some(mut input) = server.stdin.take() {
        writeln!(input, "{hello}")?;
    }
    wait(&mut server, || {})?;
    let output = server.wait_with_output()?;
    Ok(String::from_utf8_lossy(&output.stdout).chars().take(500).collect())
}

/// Waits for a program, and kills it at the timeout.
fn wait(child: &mut Child, mut meanwhile: impl FnMut()) -> std::io::Result<ExitStatus> {
    let since = SystemClock.boot_millis();
    loop {
        if let Some(status) = child.try_wait()? {
            return Ok(status);
        }
        if SystemClock.boot_millis().saturating_sub(since) > ANSWER_TIMEOUT_MILLIS {
            child.kill()?;
            child.wait()?;
            return Err(std::io::ErrorKind::TimedOut.into());
        }
        meanwhile();
        pause();
    }
}

#[expect(clippy::disallowed_methods, reason = "nothing else runs in this program meanwhile")]
fn pause() {
    std::thread::sleep(POLL_INTERVAL);
}

#[cfg(test)]
mod tests {
    use nexus_contract::agents::AgentKind;

    use super::*;

    #[test]
    fn installed_clients_are_checked() {
        let vendor = |agent| nexus_vendors::of(agent).unwrap();
        let claude = vendor(AgentKind::Claude);
        let codex = vendor(AgentKind::Codex);
        let home = tempfile::tempdir().unwrap();
        let setup = Setup {
            home: home.path().into(),
            program: "/nowhere/nexus".into(),
            environment: std::collections::BTreeMap::default(),
            tools: None,
            uses_agent_token: false,
        };
        let folder = home.path().join(".claude");
        assert!(client(claude, &folder, &setup).is_empty(), "there is nothing to try");
        for step in &install::install(claude, &folder, &setup).unwrap().steps {
            step.apply().unwrap();
        }
        let desktop = home.path().join(".config/Claude/claude_desktop_config.json");
        std::fs::create_dir_all(desktop.parent().unwrap()).unwrap();
        std::fs::write(&desktop, r#"{"mcpServers": {"n2n-nexus": {}}}"#).unwrap();
        let found = client(claude, &folder, &setup);
        let grades: Vec<Severity> = found.iter().map(|finding| finding.severity).collect();
        assert_eq!(grades, [Severity::Good, Severity::Bad, Severity::Bad], "{found:?}");
        assert!(found[1].text.contains("does not answer"), "{found:?}");

        let folder = home.path().join(".codex");
        for step in &install::install(codex, &folder, &setup).unwrap().steps {
            step.apply().unwrap();
        }
        let found = client(codex, &folder, &setup);
        let untrusted = found.iter().find(|it| it.kind == Some(ProblemKind::UntrustedHooks));
        assert!(untrusted.is_some_and(|finding| finding.text.contains("trusted")), "{found:?}");
    }
}
