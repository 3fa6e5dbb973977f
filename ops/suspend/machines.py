"""The two machines of the suspend test: a Debian guest in qemu, and a node outside of it."""

import json
import socket
import subprocess
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

# build-image gives the guest the same addresses.
DESK_ADDRESS = "10.45.0.1"
LAPTOP_ADDRESS = "10.45.0.2"
LAPTOP_MAC = "52:54:00:45:00:02"
# With fixed addresses (norandmaps), qemu translates a program once instead of at each start.
KERNEL_OPTIONS = "root=/dev/vda rw console=ttyS0 panic=-1 mitigations=off no_timer_check norandmaps"
# Allows for emulation on a busy machine.
TIMEOUT_SECONDS = 600


class Failure(Exception):
    """A failed command or check."""


def wait_for(
    what: str,
    is_done: Callable[[], object],
    seconds: float = TIMEOUT_SECONDS,
    interval: float = 0.5,
) -> None:
    """Polls until `is_done` returns a true value. Failed commands are retried."""
    deadline = time.monotonic() + seconds
    while True:
        reason = ""
        try:
            if is_done():
                return
        except Failure as failure:
            reason = f": {failure}"
        if time.monotonic() > deadline:
            raise Failure(f"timed out waiting for {what}{reason}")
        time.sleep(interval)


@dataclass
class Shell:
    """An account on one of the machines. `prefix` runs the shell command that follows it."""

    prefix: list[str]

    def run(self, command: str, stdin: bytes = b"") -> str:
        """Runs a command that must succeed, and returns its output."""
        try:
            result = subprocess.run(
                [*self.prefix, command],
                input=stdin,
                capture_output=True,
                timeout=TIMEOUT_SECONDS,
                check=False,
            )
        except subprocess.TimeoutExpired as error:
            raise Failure(f"`{command}` timed out") from error
        if result.returncode != 0:
            output = (result.stdout + result.stderr).decode(errors="replace").strip()
            raise Failure(f"`{command}` failed: {output}")
        return result.stdout.decode(errors="replace").strip()

    def nexus(self, arguments: str) -> dict[str, Any]:
        """Runs a nexus command, and returns its JSON output."""
        return json.loads(self.run(f"nexus {arguments} --json"))

    def upload(self, source: Path, target: str) -> None:
        """Copies a file to the machine, as an executable."""
        self.run(f"install -D /dev/stdin {target}", source.read_bytes())


def create_desk(work: Path, package: Path) -> Shell:
    """Unpacks the package, and returns an account without the user's data, agents and D-Bus."""
    home = work / "desk"
    home.mkdir()
    subprocess.run(["dpkg-deb", "--extract", package, work / "package"], check=True)
    variables = [
        f"HOME={home}",
        "USER=alice",
        f"PATH={home}/bin:{work}/package/usr/bin:/usr/bin:/bin",
        f"DBUS_SYSTEM_BUS_ADDRESS=unix:path={work}/no-bus",
    ]
    return Shell(["env", "-i", f"--chdir={home}", *variables, "sh", "-c"])


def create_network() -> None:
    """Creates the tap device in this process's network namespace."""
    # The permanent ARP entry lets `has_network` see the network's return without ARP's delay.
    commands = f"""link set lo up
        tuntap add lan mode tap
        address add {DESK_ADDRESS}/24 dev lan
        link set lan up
        neighbour add {LAPTOP_ADDRESS} lladdr {LAPTOP_MAC} dev lan nud permanent
    """
    subprocess.run(["ip", "-batch", "-"], input=commands.strip(), text=True, check=True)


def has_network() -> bool:
    """Returns whether the guest's kernel answers, by refusing a connection to a closed port."""
    try:
        socket.create_connection((LAPTOP_ADDRESS, 9), timeout=0.2).close()
    except OSError as error:
        return isinstance(error, ConnectionRefusedError)
    return True


class Guest:
    """The running guest. Changes to its disk are discarded."""

    def __init__(self, image: Path, work: Path) -> None:
        ours, theirs = socket.socketpair()
        qemu = image / "qemu"
        libraries = qemu / "usr/lib/x86_64-linux-gnu"
        options = [
            ("-L", f"{qemu}/usr/share/qemu"),
            ("-L", f"{qemu}/usr/share/seabios"),
            ("-accel", "tcg"),
            ("-cpu", "Westmere"),
            ("-m", "2G"),
            ("-display", "none"),
            ("-kernel", f"{image}/kernel"),
            ("-initrd", f"{image}/initrd"),
            ("-append", KERNEL_OPTIONS),
            ("-drive", f"file={image}/disk,format=raw,if=virtio,snapshot=on"),
            ("-netdev", "tap,id=lan,ifname=lan,script=no,downscript=no"),
            ("-device", f"virtio-net-pci,id=card,netdev=lan,mac={LAPTOP_MAC},romfile="),
            ("-serial", f"file:{work}/console.log"),
            ("-chardev", f"socket,id=monitor,fd={theirs.fileno()}"),
            ("-mon", "monitor,mode=control"),
            ("-nodefaults", "-no-reboot"),
        ]
        self.process = subprocess.Popen(
            [qemu / "usr/bin/qemu-system-x86_64", *(word for pair in options for word in pair)],
            env={
                "LD_LIBRARY_PATH": f"{libraries}:{qemu}/lib/x86_64-linux-gnu",
                "QEMU_MODULE_DIR": f"{libraries}/qemu",
            },
            pass_fds=[theirs.fileno()],
        )
        theirs.close()
        ours.settimeout(TIMEOUT_SECONDS)
        self.monitor = ours.makefile("rw")
        self.control("qmp_capabilities")

        # The shared connection is the user's login session, and outlasts each suspend.
        ssh = ["ssh", "-F", "none", "-i", f"{image}/key"] + [
            f"-o{option}"
            for option in [
                "BatchMode=yes",
                "IdentityAgent=none",
                "ConnectTimeout=60",
                "StrictHostKeyChecking=accept-new",
                f"UserKnownHostsFile={work}/known_hosts",
                "ControlMaster=auto",
                "ControlPersist=yes",
                f"ControlPath={work}/ssh-%r",
            ]
        ]
        self.root = Shell([*ssh, f"root@{LAPTOP_ADDRESS}"])
        self.user = Shell([*ssh, f"alice@{LAPTOP_ADDRESS}"])

    def control(self, command: str, **arguments: object) -> dict[str, Any]:
        """Sends a command to qemu's monitor (QMP), and returns the result."""
        request = json.dumps({"execute": command, "arguments": arguments})
        print(request, file=self.monitor, flush=True)
        for reply in map(json.loads, self.monitor):
            if "error" in reply:
                raise Failure(f"qemu refused {command}: {reply['error']}")
            if "return" in reply:
                return reply["return"]
        raise ConnectionError("qemu has exited: see console.log")

    def is_suspended(self) -> bool:
        """Returns whether the guest is in ACPI state S3 (suspend to RAM)."""
        return self.control("query-status")["status"] == "suspended"
