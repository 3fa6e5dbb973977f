//! The hooks. The agent names its session in each MCP call, and a hook's exit code wakes it.

use std::path::Path;

use nexus_contract::agents::AgentKind;
use nexus_contract::hook::Process;

use crate::hooks::{
    CallIdentity, CallOrigin, Details, Environment, HookInfo, Hooks, IdentitySource, Wake,
};

static HOOK_INFO: HookInfo = HookInfo {
    agent: AgentKind::Example,
    mcp_client: "example-cli",
    identity: IdentitySource::Call,
    can_be_woken: false,
    needs_waiter: false,
    delays_dialog: false,
    can_end_turn_after_tool: false,
    tracks_processes: false,
    wake_fix: "type something there",
};

#[derive(Debug)]
pub(super) struct ExampleHooks;

impl Hooks for ExampleHooks {
    fn info(&self) -> &'static HookInfo {
        &HOOK_INFO
    }

    fn details(&self, environment: &Environment, _transcript: Option<&Path>) -> Details {
        Details { process: environment.parent, ..Details::default() }
    }

    fn wake(&self, _: &Environment, _: Option<&Process>, _session: &str, _text: &str) -> Wake {
        Wake::ByExitCode
    }

    fn identify_call(&self, meta: &dyn Fn(&str) -> Option<String>) -> Option<CallIdentity> {
        Some(CallIdentity {
            origin: CallOrigin::Session(meta("example/chat")?),
            call_id: None,
            subagent: None,
        })
    }
}
