"""Runs the nodes of an earlier release, in surroundings that reveal nothing of this machine."""

import http.client
import json
import os
import shutil
import signal
import socket
import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

# The stored data contains paths below this folder.
ROOT = Path("/tmp/nexus-fixture")
# Today's nodes dial the stored addresses. No test listens on this network, or on this port.
NETWORK = "127.93.0"
CLUSTER_PORT = 15689
HTTP_PORT = 15688
NAMES = ["desk", "lap", "mini"]
PERSON = "anna"
# Allows for an unoptimised binary on a busy machine.
TIMEOUT_SECONDS = 120


class Failure(Exception):
    """A failed command, request or check."""


def wait_for(what: str, is_done: Callable[[], Any]) -> Any:
    """Polls until `is_done` returns a true value, and returns it. Failures are retried."""
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while True:
        reason = ""
        try:
            if value := is_done():
                return value
        except Failure as failure:
            reason = f": {failure}"
        if time.monotonic() > deadline:
            raise Failure(f"timed out waiting for {what}{reason}")
        time.sleep(0.1)


def hide_machine(binary: Path) -> None:
    """Sets up new namespaces: a neutral host name and machine id, loopback, and an empty ROOT."""
    socket.sethostname("fixture")
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)

    with binary.open("rb") as source:
        subprocess.run(["mount", "--mkdir", "-t", "tmpfs", "none", ROOT], check=True)
        with (ROOT / "nexus").open("wb") as copy:
            shutil.copyfileobj(source, copy)
    (ROOT / "nexus").chmod(0o755)

    machine_id = ROOT / "machine-id"
    machine_id.write_text("f" * 32 + "\n")
    for path in ["/etc/machine-id", "/var/lib/dbus/machine-id"]:
        if os.path.exists(path):
            subprocess.run(["mount", "--bind", machine_id, path], check=True)


def agent(name: str) -> dict:
    """Returns the fields of a tool call that make it one of a Codex session."""
    return {"caller": {"client": "codex", "sessionId": name}}


def person(name: str = PERSON) -> dict:
    """Returns the fields of a tool call that make it one of a person."""
    return {"conversation": f"person:{name}"}


class Node:
    """A node, and the home of its owner."""

    def __init__(self, name: str, version: tuple[int, ...]):
        self.name = name
        self.version = version
        self.home = ROOT / "homes" / name
        self.data = ROOT / "data" / name
        self.host = f"{NETWORK}.{NAMES.index(name) + 1}"
        self.process: subprocess.Popen | None = None
        self.environment = {
            "HOME": str(self.home),
            "USER": PERSON,
            "LOGNAME": PERSON,
            "TZ": "UTC",
            "PATH": f"{self.home}/bin:/usr/bin:/bin",
            "NEXUS_ROOT": str(self.data),
            "NEXUS_AGENTS_HOME": str(self.home),
            "NEXUS_DESKTOP": "off",
            "GIT_CONFIG_NOSYSTEM": "1",
            "DBUS_SYSTEM_BUS_ADDRESS": f"unix:path={self.home}/bus",
        }
        (self.home / "bin").mkdir(parents=True, exist_ok=True)
        self.data.mkdir(parents=True, exist_ok=True)

    def has(self, minor: int) -> bool:
        """Returns whether the release is at least 0.MINOR."""
        return self.version >= (0, minor)

    def start(self, *arguments: str) -> None:
        """Starts the node, and waits until it serves."""
        settings = self.data / "settings.json"
        if not settings.exists():
            # With this timing, a node can be suspended for a moment without an election.
            values = {"timing": "relaxed", "rateLimit": 0, "hostId": f"host-{self.name}"}
            settings.write_text(json.dumps(values))

        command = [ROOT / "nexus", "up", "--name", self.name, "--no-mdns", *arguments]
        command += ["--cluster", f"{self.host}:{CLUSTER_PORT}"]
        command += ["--http", f"{self.host}:{HTTP_PORT}"]
        with (ROOT / f"{self.name}.log").open("ab") as log:
            self.process = subprocess.Popen(
                command,
                env=self.environment,
                cwd=self.home,
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=log,
            )
        if not any(line.startswith(b"nexus ready ") for line in self.process.stdout):
            raise Failure(f"{self.name} did not start")

    def join(self, inviter: "Node", role: str) -> None:
        """Starts the node with an invite for `role`, which is --voter or --learner."""
        # The first invite packs the binary, which may take longer than the command waits.
        invite = json.loads(wait_for("an invite", lambda: inviter.nexus("invite", role, "--json")))
        self.start("--join", invite["code"], "--seed", f"{inviter.host}:{CLUSTER_PORT}")

    def send_signal(self, number: signal.Signals) -> None:
        """Sends a signal, and waits until the node has ended or is suspended, if it should."""
        self.process.send_signal(number)
        if number == signal.SIGSTOP:
            os.waitid(os.P_PID, self.process.pid, os.WSTOPPED)
        elif number != signal.SIGCONT:
            self.process.wait(TIMEOUT_SECONDS)

    def run(self, *command: str | Path) -> str:
        """Runs a command of the owner that must succeed, and returns its output."""
        result = subprocess.run(
            command,
            env=self.environment,
            cwd=self.home,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=TIMEOUT_SECONDS,
            check=False,
        )
        if result.returncode != 0:
            raise Failure(f"{command} on {self.name}: {result.stdout}{result.stderr}")
        return result.stdout

    def nexus(self, *arguments: str | Path) -> str:
        """Runs a nexus command that must succeed, and returns its output."""
        return self.run(ROOT / "nexus", *arguments)

    def request(self, path: str, body: dict | None = None) -> Any:
        """Sends a GET, or a POST with a body, that must succeed. Returns its JSON or text."""
        token = (self.data / "token").read_text().strip()
        headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
        connection = http.client.HTTPConnection(self.host, HTTP_PORT, timeout=TIMEOUT_SECONDS)
        try:
            connection.request("POST" if body else "GET", path, body and json.dumps(body), headers)
            response = connection.getresponse()
            text = response.read().decode()
        except OSError as error:
            raise Failure(f"{path} on {self.name}: {error}") from error
        finally:
            connection.close()

        if response.status != 200:
            raise Failure(f"{path} {body} on {self.name}: {text}")
        return json.loads(text) if "json" in response.getheader("Content-Type", "") else text

    def call(self, caller: dict, tool: str, **arguments: Any) -> dict:
        """Calls a tool that must succeed, and returns its result."""
        body = {**caller, "tool": tool, "args": arguments}
        return self.request("/api/tools/call", body)["result"]

    def status(self) -> dict:
        """Returns the cluster's status."""
        return self.request("/api/cluster")
