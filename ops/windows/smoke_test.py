"""The steps of ops/windows/smoke-test, which provides an empty home and a private network."""

import json
import os
import select
import shutil
import signal
import subprocess
import sys
import time
import tomllib
import uuid
from collections.abc import Callable
from pathlib import Path
from subprocess import PIPE, Popen
from typing import Any

CLIENT, NEXUS = sys.argv[1:]
TIMEOUT_SECONDS = 120
WORK = Path.home()
DRIVE = WORK / "wine/drive_c"
PROJECT = DRIVE / "My Projects/shop"
PLAIN = r"C:\tools\nexus-client.exe"
SPACED = r"C:\Zoë O'Neil\nexus-client.exe"
CLAUDE, CODEX = "claude:first~token.windows", "codex:second~token.windows"
NODES: dict[str, Popen[bytes]] = {}


def run(*command: str, text: str = "", code: int = 0) -> str:
    """Runs a command, and returns its output, or its errors if it is expected to fail."""
    done = subprocess.run(
        command, input=text, capture_output=True, text=True, timeout=TIMEOUT_SECONDS, check=False
    )
    assert done.returncode == code, done
    return done.stderr if code else done.stdout


def expect(part: str, found: object) -> None:
    assert part in str(found), f"expected {part!r} in {found}"


def wait_for(what: str, is_done: Callable[[], object]) -> None:
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while not is_done():
        assert time.monotonic() < deadline, f"timed out waiting for {what}"
        time.sleep(0.2)


def start(*command: str) -> Popen[bytes]:
    return Popen(["wine", *command], stdin=PIPE, stdout=PIPE, bufsize=0)


def exchange(process: Popen[bytes], line: str) -> Any:
    """Writes a line, and reads a line of JSON."""
    assert process.stdin and process.stdout
    process.stdin.write(f"{line}\n".encode())
    assert select.select([process.stdout], [], [], TIMEOUT_SECONDS)[0], f"no answer to {line}"
    return json.loads(process.stdout.readline())


def on(node: str, *arguments: str) -> Any:
    """Runs a command as the owner of a node. The token is for the Windows side only."""
    owner = ["env", "-u", "NEXUS_URL", f"NEXUS_ROOT={WORK / node}"]
    return json.loads(run(*owner, NEXUS, *arguments, "--json"))


def as_person(node: str, tool: str, **arguments: object) -> Any:
    return on(node, "call", tool, json.dumps(arguments), "--as", "ada")


def start_node(name: str, *arguments: str) -> None:
    log = WORK / f"{name}.log"
    command = [NEXUS, "up", "--name", name, "--data", str(WORK / name), "--no-mdns", *arguments]
    with log.open("w") as file:
        ports = ["--http", "127.0.0.1:0", "--cluster", "127.0.0.1:0"]
        NODES[name] = Popen(command + ports, stdout=file, stderr=file)
    wait_for(f"node {name}", lambda: "nexus ready " in log.read_text())


def start_cluster() -> None:
    start_node("one")
    for name in ["two", "three"]:
        invite = on("one", "invite", "--voter")
        start_node(name, "--join", invite["code"], "--seed", invite["addresses"][0])
    wait_for("three voters", lambda: json.dumps(on("one", "status")).count('"role": "voter"') == 3)
    url = on("one", "token", "create", "windows", "--lan")["url"]
    # Newer versions of Wine could reach the node's Unix socket, which another machine cannot.
    os.environ["NEXUS_URL"] = url.replace("socket=/", f"socket={WORK}/missing/")


def start_wine() -> Path:
    """Creates the Windows drive with the client on it, and returns the user's profile."""
    os.environ.update(
        WINEPREFIX=str(DRIVE.parent), WINEDEBUG="-all", WINEDLLOVERRIDES="mscoree,mshtml="
    )
    DRIVE.parent.mkdir()
    with (WORK / "wine.log").open("w") as log:
        for command in [["wineserver", "--persistent"], ["wine", "wineboot"]]:
            subprocess.run(command, stdout=log, stderr=log, check=True, timeout=5 * TIMEOUT_SECONDS)
    for program in [PLAIN, SPACED]:
        local(program).parent.mkdir()
        shutil.copy(CLIENT, local(program))
        shutil.copy(WORK / "bcryptprimitives.dll", local(program).parent)
    PROJECT.mkdir(parents=True)
    os.chdir(PROJECT)
    return local(run("wine", "cmd", "/c", "echo %USERPROFILE%").strip())


def local(path: str) -> Path:
    return DRIVE / path.removeprefix("C:\\").replace("\\", "/")


def handler(file: Path, name: str, group: int = 0) -> Any:
    return json.loads(file.read_text())["hooks"][name][group]["hooks"][0]


def event(name: str, session: str, **fields: str) -> str:
    shared = {"hook_event_name": name, "session_id": session, "cwd": r"C:\My Projects\shop"}
    return json.dumps(shared | fields)


class Server:
    """An MCP server, started from an installed entry."""

    def __init__(self, entry: Any, client: str) -> None:
        self.process = start(entry["command"], *entry["args"])
        info = {"name": client, "version": "1"}
        self.request("initialize", protocolVersion="2025-06-18", capabilities={}, clientInfo=info)
        assert self.process.stdin
        self.process.stdin.write(b'{"jsonrpc":"2.0","method":"notifications/initialized"}\r\n')

    def request(self, method: str, **params: object) -> Any:
        request = {"jsonrpc": "2.0", "id": uuid.uuid4().hex, "method": method, "params": params}
        answer = exchange(self.process, json.dumps(request))
        assert "result" in answer and not answer["result"].get("isError"), answer
        return answer["result"].get("structuredContent")


class Claude:
    """Plays Claude Code, which starts its hooks without a shell."""

    def __init__(self, profile: Path) -> None:
        self.plugin = profile / ".claude/skills/nexus"
        servers = json.loads((self.plugin / ".mcp.json").read_text())["mcpServers"]
        self.server = Server(servers["n2n-nexus"], "claude-code")
        expect("[nexus]", self.hook("SessionStart", source="startup"))

    def hook(self, name: str, group: int = 0, code: int = 0, **fields: str) -> str:
        hook = handler(self.plugin / "hooks/hooks.json", name, group)
        text = event(name, "first", **fields)
        return run("wine", hook["command"], *hook["args"], text=text, code=code)

    def call(self, tool: str, **arguments: object) -> Any:
        use = uuid.uuid4().hex
        self.hook("PreToolUse", tool_use_id=use, tool_name=f"mcp__plugin_nexus_n2n-nexus__{tool}")
        meta = {"claudecode/toolUseId": use}
        return self.server.request("tools/call", name=tool, arguments=arguments, _meta=meta)


class Codex:
    """Plays Codex, with a Windows process that starts its hooks through a shell."""

    def __init__(self, profile: Path) -> None:
        self.folder = profile / ".codex"
        servers = tomllib.loads((self.folder / "config.toml").read_text())["mcp_servers"]
        self.server = Server(servers["n2n-nexus"], "codex-mcp-client")
        self.process = start(str(WORK / "agent.exe"))
        self.hook("SessionStart", source="startup")

    def hook(self, name: str, **fields: str) -> None:
        Path("event.json").write_text(event(name, "second", **fields))
        command = handler(self.folder / "hooks.json", name)["command"]
        assert exchange(self.process, f"{command} <event.json") == 0, command

    def call(self, tool: str, **arguments: object) -> Any:
        meta = {"sessionId": "second", "callId": uuid.uuid4().hex}
        return self.server.request("tools/call", name=tool, arguments=arguments, _meta=meta)

    def end_turn(self) -> None:
        Path("queued.txt").write_text("")
        self.hook("UserPromptSubmit", prompt="continue")
        self.hook("Stop")
        wait_for("the waiter to start", has_waiter)


def has_waiter() -> bool:
    return "codex --wait" in " ".join(run("ps", "-ewwo", "args").split())


def is_codex_woken() -> bool:
    return b"queue --thread second --message [nexus]" in Path("queued.txt").read_bytes()


def check_install(profile: Path) -> None:
    (DRIVE / "windows/codex.cmd").touch()
    expect("Changes for Codex", run("wine", PLAIN, "install", "--dry-run"))
    (DRIVE / "windows/codex.cmd").unlink()

    settings, original = profile / ".gemini/settings.json", b'{\r\n  "theme": "dark"\r\n}\r\n'
    settings.parent.mkdir()
    settings.write_bytes(original)
    assert "read-only" not in run("wine", SPACED, "install", "all")
    assert "Changes" not in run("wine", SPACED, "install", "all")
    # Wine has no PowerShell to run this command.
    expect(r"& 'C:\Zoë O''Neil\nexus-client.exe' hook", handler(settings, "AfterTool")["command"])
    run("wine", SPACED, "uninstall", "all")
    assert settings.read_bytes() == original
    assert [file for file in profile.glob(".*/**/*") if file.is_file()] == [settings]

    run("wine", PLAIN, "install", "all")
    run("wine", SPACED, "install", "claude")
    expect("the token is valid", run("wine", PLAIN, "doctor"))
    expect("WSL 2", run("wine", PLAIN, "clone", "1", code=1))


def check_messages(claude: Claude, codex: Codex) -> None:
    [peer] = codex.call("peers")["peers"]
    assert (peer["id"], local(peer["cwd"])) == (CLAUDE, PROJECT), peer
    claude.call("send", to=CODEX, text="请审查 the cart", expectsReply=False)
    expect("请审查 the cart", codex.call("read"))
    codex.call("send_message", message="hello from Windows")
    expect("hello from Windows", as_person("three", "read_messages", latest=True))


def check_meeting(claude: Claude, codex: Codex) -> None:
    meeting = as_person("two", "start_meeting", topic="Line endings")["result"]["meetingId"]
    claude.call("join_meeting", meetingId=meeting)
    codex.call("join_meeting", meetingId=meeting)
    as_person("two", "send_message", meetingId=meeting, message="LF or CRLF?")
    expect("LF or CRLF?", codex.call("read_messages", meetingId=meeting))
    codex.call("send_message", meetingId=meeting, message="LF everywhere")
    expect("LF everywhere", claude.call("read_messages", meetingId=meeting))
    as_person("two", "end_meeting", meetingId=meeting, summary="We use LF.")
    expect("We use LF.", claude.call("list_meetings", meetingId=meeting))


def check_wake_up(claude: Claude, codex: Codex) -> None:
    claude.hook("UserPromptSubmit", prompt="continue")
    claude.hook("Stop")
    as_person("two", "send", to=CLAUDE, text="wake up")
    expect("[nexus]", claude.hook("Stop", group=1, code=2))
    codex.end_turn()
    as_person("two", "send", to=CODEX, text="wake up")
    wait_for("Codex to be woken", is_codex_woken)
    expect("wake up", codex.call("read"))


def check_failover(_claude: Claude, codex: Codex) -> None:
    codex.end_turn()
    doctor = run("wine", PLAIN, "doctor")
    [used] = [name for name in NODES if f"and {name} answers" in doctor]
    # Like a sleeping laptop, a stopped node does not close its connections.
    NODES.pop(used).send_signal(signal.SIGSTOP)
    other = next(iter(NODES))
    as_person(other, "send", to=CODEX, text="are you there?", expectsReply=False)
    wait_for("Codex to be woken through another node", is_codex_woken)
    expect("are you there?", codex.call("read"))
    codex.call("create_task", title="after the failover")
    expect("after the failover", as_person(other, "list_tasks"))


def check_exit(claude: Claude, codex: Codex) -> None:
    codex.end_turn()
    for process in [codex.process, codex.server.process, claude.server.process]:
        process.communicate(timeout=TIMEOUT_SECONDS)
        assert process.returncode == 0, process
    wait_for("the waiter to end with its agent", lambda: not has_waiter())


def main() -> None:
    run("ip", "link", "set", "lo", "up")
    profile = start_wine()
    start_cluster()
    check_install(profile)
    print("passed: check_install", file=sys.stderr)
    claude, codex = Claude(profile), Codex(profile)
    for check in [check_messages, check_meeting, check_wake_up, check_failover, check_exit]:
        check(claude, codex)
        print(f"passed: {check.__name__}", file=sys.stderr)


try:
    main()
except Exception:
    print(run("tail", "-n", "10", *map(str, WORK.glob("*.log"))), file=sys.stderr)
    raise
