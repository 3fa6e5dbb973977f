"""Suspends a Debian guest in mid-task, and checks that the other machine continues.

The guest, "laptop", has real systemd, logind and NetworkManager. Before each suspend, it is the
only voter and runs a task with uncommitted work. The other machine is "desk".
"""

import argparse
import os
import shutil
import sys
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from machines import (
    DESK_ADDRESS,
    Failure,
    Guest,
    Shell,
    create_desk,
    create_network,
    has_network,
    wait_for,
)

HERE = Path(__file__).resolve().parent
PRE_DOWN_SCRIPT = "/usr/lib/NetworkManager/dispatcher.d/pre-down.d/50-nexus"
DATA = ".local/share/n2n-nexus"
# The limit for the time between the return of the network and that of the node.
RETURN_SECONDS_MAX = 5
# The times from a wake to the link's return, used in turn. A link that returned at once could
# answer before NetworkManager has finished disconnecting it, and start the measurement too early.
LINK_DELAYS_SECONDS = (3, 20, 8)
# The laptop sleeps at least this long, so that its node detects the sleep from its clocks.
SLEEP_SECONDS = 15
# The timeout for the desk's first write after a suspend.
WRITE_TIMEOUT_SECONDS = 20


@dataclass
class Cluster:
    """The two machines, and the steps of the test."""

    desk: Shell
    guest: Guest

    def install(self, package: Path, has_pre_down: bool) -> None:
        """Installs the package and the scripted agent."""
        root = self.guest.root
        wait_for("the guest's network", has_network)
        wait_for("the guest to boot", lambda: root.run("test ! -e /run/nologin && echo ready"))
        root.upload(package, "/tmp/nexus.deb")
        root.run("dpkg --install /tmp/nexus.deb")
        root.run(f"test -x {PRE_DOWN_SCRIPT}" if has_pre_down else f"rm -f {PRE_DOWN_SCRIPT}")
        # The scripted agent takes its machine's name from the home, and has its files next to it.
        root.run("install -d -o alice /home/agent && usermod -m -d /home/laptop alice")
        for shell in (self.desk, self.guest.user):
            shell.upload(HERE / "../../tests/clients/task_agent.sh", "bin/claude")
            shell.upload(HERE / "task.sh", "../agent/scripts/Work")
            shell.run(
                "mkdir ../agent/signals ../agent/turns && git config --global user.name Alice"
                " && git config --global user.email alice@example.com"
            )

    def join(self) -> None:
        """Forms the cluster, installs the laptop's service, and shares a repository."""
        desk, laptop = self.desk, self.guest.user
        # With a portable desk, the vote returns to the laptop after each wake.
        desk.run(f"mkdir -p -m 700 {DATA} && cat >{DATA}/settings.json", b'{"portable": true}')
        desk.run(f"nexus up --detach --name desk --cluster {DESK_ADDRESS}:5689")
        desk.run("git init -b main shop && git -C shop commit --allow-empty -m Start")
        desk.nexus("repo add shop --agent claude --sandbox=false")
        code = desk.nexus("invite --mine")["code"]
        # The profile adds ~/bin to the PATH, which the service inherits.
        seed = f"--seed {DESK_ADDRESS}:5689"
        laptop.run(f". ./.profile && nexus up --detach --join {code} --mine {seed}")
        laptop.run(". ./.profile && nexus setup --yes --service --no-open")
        laptop.run("grep -q 'user@.*nexus.*service' /proc/$(pidof -s nexus)/cgroup")
        laptop.run("nexus repo clone shop")
        laptop.run(
            ". ./.profile && nexus repo add shop --agent claude --sandbox=false --max-agents 1"
        )

    def members(self) -> dict[str, dict[str, Any]]:
        """Returns the machines by name, as the desk sees them."""
        return {member["name"]: member for member in self.desk.nexus("status")["members"]}

    def voters(self) -> list[str]:
        """Returns the names of the voters."""
        return [name for name, member in self.members().items() if member["role"] == "voter"]

    def read(self, branch: str, file: str) -> str:
        """Returns a file of a branch in the desk's copy, or "" if the file is missing."""
        self.desk.run(f"git -C shop fetch nexus {branch}")
        return self.desk.run(f"git -C shop show FETCH_HEAD:{file} || true")

    def wait_for_stage(self, task: str, stage: str) -> None:
        """Waits until the desk shows the task in this stage."""
        wait_for(
            f"stage {stage} of task {task}",
            lambda: self.desk.nexus(f"task show {task}")["task"]["stage"] == stage,
        )

    def start_task(self) -> str:
        """Starts a task on the laptop while it is the only voter, and returns the task's id."""
        wait_for("the laptop to be the only voter", lambda: self.voters() == ["laptop"])
        self.desk.nexus("repo add shop --max-agents 0")
        task = self.desk.nexus("task add Work --criterion works --project shop")["task_id"]
        wait_for("the first checkpoint", lambda: self.read(f"task/{task}", f"early-{task}.txt"))
        self.desk.nexus("repo add shop --max-agents 1")
        return task

    def suspend(self, task: str) -> None:
        """Has the agent write one more file, and suspends the laptop."""
        if self.voters() != ["laptop"]:
            raise Failure("the laptop lost the vote before the suspend")
        # The delay lets ssh return before the network goes down.
        self.guest.root.run(
            f"cd /home/agent/signals && echo >closing-{task}"
            f" && until [ -e written-{task} ]; do sleep 0.1; done"
            " && { (sleep 1; systemctl suspend) </dev/null >/dev/console 2>&1 & }"
        )
        wait_for("the guest to suspend", self.guest.is_suspended)

    def finish_on_desk(self, task: str) -> None:
        """Checks that the desk can write, and merges the task with all of the laptop's work."""
        wait_for(
            "the desk to get the vote",
            lambda: self.desk.nexus("task add 'Written on the desk'"),
            WRITE_TIMEOUT_SECONDS,
        )
        state = self.members()["laptop"]["state"]
        self.wait_for_stage(task, "review")
        self.desk.nexus(f"task approve {task}")
        self.wait_for_stage(task, "done")
        for file, author in [("early", "laptop"), ("late", "laptop"), ("final", "desk")]:
            if self.read("main", f"{file}-{task}.txt") != author:
                raise Failure(f"the merge lacks the {author}'s file {file}-{task}.txt")
        if state != "asleep":
            raise Failure(f'the sleep was not announced: the laptop was shown as "{state}"')

    def is_laptop_back(self) -> bool:
        """Returns whether the laptop is online, and has caught up with the desk."""
        laptop = self.members()["laptop"]
        return laptop["state"] == "up" and (laptop["lag"] == 0 or laptop["role"] == "voter")

    def wake(self, link_delay: int) -> float:
        """Wakes the laptop. Returns the seconds from its network's return to its node's."""
        time.sleep(SLEEP_SECONDS)
        wait_for("the desk to notice the sleep", lambda: self.members()["laptop"]["state"] != "up")
        self.guest.control("set_link", name="card", up=False)
        self.guest.control("system_wakeup")
        time.sleep(link_delay)
        self.guest.control("set_link", name="card", up=True)
        wait_for("the guest's network", has_network, interval=0.02)
        start = time.monotonic()
        wait_for("the laptop's node", self.is_laptop_back, interval=0.1)
        return time.monotonic() - start

    def run_round(self, number: int) -> bool:
        """Suspends and wakes the laptop once, prints the result, and returns whether it passed."""
        problems = []
        task = self.start_task()
        self.suspend(task)
        try:
            self.finish_on_desk(task)
        except Failure as failure:
            problems.append(str(failure))
        seconds = self.wake(LINK_DELAYS_SECONDS[(number - 1) % len(LINK_DELAYS_SECONDS)])
        if seconds > RETURN_SECONDS_MAX:
            problems.append(f"the node took more than {RETURN_SECONDS_MAX} s to return")
        result = "FAILED" if problems else "vote and task handed over"
        print(f"Suspend {number}: {result}; node back {seconds:.1f} s after its network")
        for problem in problems:
            print(f"  {problem}")
        self.guest.user.nexus("task add 'Written on the laptop'")
        if self.desk.nexus(f"task show {task}")["task"]["stage"] != "done":
            self.desk.nexus(f"task cancel {task}")
        return not problems

    def save_logs(self, work: Path) -> None:
        """Saves the guest's journal and both nodes' logs, as far as they can be reached."""
        for file, shell, command in [
            ("desk.log", self.desk, f"cat {DATA}.log"),
            ("journal.log", self.guest.root, "journalctl --boot --output short-precise"),
        ]:
            try:
                if shell is self.desk or has_network():
                    (work / file).write_text(shell.run(command))
            except Failure as failure:
                print(f"Cannot save {file}: {failure}")


def parse_arguments() -> argparse.Namespace:
    """Reads the command line."""
    parser = argparse.ArgumentParser(prog="ops/suspend/run", description=__doc__)
    parser.add_argument("package", type=Path, help="the .deb file from ops/package")
    parser.add_argument("--count", type=int, default=10, help="suspend this often [default: 10]")
    parser.add_argument(
        "--no-pre-down", action="store_true", help="remove the pre-down script, for comparison"
    )
    parser.add_argument("--keep", action="store_true", help="keep the logs of a run that passes")
    parser.add_argument("--image", type=Path, help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    if arguments.image is None or os.getppid() != 1:
        parser.error("the test needs its own namespaces: start it with ops/suspend/run")
    if not arguments.package.is_file():
        parser.error(f"no package at {arguments.package}: build one with ops/package")
    if arguments.count < 1:
        parser.error(f"invalid count {arguments.count}: use 1 or more")
    return arguments


def main() -> int:
    """Runs the test, and returns the exit code."""
    arguments = parse_arguments()
    work = Path(tempfile.mkdtemp(prefix="nexus-suspend-"))
    print(f"Booting the guest and installing the package. Logs go to {work}.")
    create_network()
    cluster = Cluster(create_desk(work, arguments.package), Guest(arguments.image, work))
    passed = 0
    try:
        cluster.install(arguments.package, not arguments.no_pre_down)
        print("Joining the cluster and installing the service.")
        cluster.join()
        for number in range(1, arguments.count + 1):
            passed += cluster.run_round(number)
    except Failure as failure:
        print(f"FAILED: {failure}")
    finally:
        cluster.save_logs(work)
    print(f"{passed} of {arguments.count} suspends passed.")
    if passed == arguments.count and not arguments.keep:
        cluster.desk.run("nexus down")
        shutil.rmtree(work)
    else:
        print(f"The logs are in {work}.")
    return int(passed != arguments.count)


if __name__ == "__main__":
    sys.exit(main())
