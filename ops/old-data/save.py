#!/usr/bin/env python3
"""Saves data of a release as test fixtures. ops/docs/dev/old-data.md describes them.

It needs Linux with user namespaces, ip and git.
"""

import argparse
import gzip
import io
import json
import os
import shutil
import subprocess
import sys
import tarfile
import time
from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path
from signal import SIGCONT, SIGKILL, SIGSTOP, SIGTERM

sys.dont_write_bytecode = True

import content
from content import ADA, BEN, DAN
from nodes import NAMES, ROOT, Failure, Node, hide_machine, person, wait_for

FIXTURES = Path(__file__).resolve().parents[2] / "tests/fixtures"
DATA = ROOT / "data"
# The copy of the data that goes into the archive, while the original is started again and read.
SAVED = ROOT / "saved"
# The time for which a node runs alone while the tails are made; well below an election timeout.
STEP_SECONDS = 0.7
# A write may need several messages between the leader and the follower.
TURNS_MAX = 3
UNSHARE = ["unshare", "--map-root-user", "--net", "--uts", "--mount", "--pid", "--mount-proc"]


def keep_data() -> None:
    """Copies the data folders of the stopped nodes, without RocksDB's text logs and sockets."""
    skipped = shutil.ignore_patterns("LOG", "LOG.old.*", "sockets")
    shutil.copytree(DATA, SAVED, symlinks=True, ignore=skipped)


def clear(*folders: Path) -> None:
    for folder in folders:
        shutil.rmtree(folder, ignore_errors=True)


def write_archive(path: Path, expected: dict) -> None:
    """Packs the kept data, and what the release says about it."""

    def without_owner(member: tarfile.TarInfo) -> tarfile.TarInfo:
        member.uid = member.gid = 0
        member.uname = member.gname = ""
        return member

    (SAVED / "expected.json").write_text(json.dumps(expected, indent=1, ensure_ascii=False))
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w", format=tarfile.GNU_FORMAT) as archive:
        for entry in sorted(SAVED.iterdir()):
            archive.add(entry, entry.name, filter=without_owner)
    path.write_bytes(gzip.compress(packed.getvalue(), mtime=0))
    print(f"Saved {path}: {path.stat().st_size // 1024} KiB")
    clear(SAVED, DATA)


def wait_until_writable(node: Node) -> None:
    wait_for(f"a majority for {node.name}", lambda: node.request("/ready"))


def found(version: tuple[int, ...]) -> Node:
    """Starts a cluster, and waits for the release's rules, which a new cluster reaches in steps."""
    desk = Node("desk", version)
    desk.start()
    wait_until_writable(desk)

    def is_idle() -> bool:
        before = desk.status()["applied"]
        time.sleep(3)
        return desk.status()["applied"] == before

    wait_for("the release's state version", is_idle)
    return desk


def save_single_and_backup(version: tuple[int, ...], folder: Path) -> None:
    desk = found(version)
    content.write_all(desk)
    if desk.has(5):
        content.write_repository(desk)
        desk.nexus("backup", ROOT / "backup.tar")
    desk.send_signal(SIGTERM)
    keep_data()

    desk.start()
    wait_until_writable(desk)
    reads = content.read_all(desk)
    desk.send_signal(SIGKILL)
    write_archive(folder / "single.tar.gz", {"reads": reads})
    clear(ROOT / "homes")
    if not desk.has(5):
        return

    desk = Node("desk", version)
    desk.nexus("restore", ROOT / "backup.tar", "--name", "desk")
    desk.start()
    wait_until_writable(desk)
    reads = content.read_all(desk)
    desk.send_signal(SIGKILL)
    SAVED.mkdir()
    shutil.move(ROOT / "backup.tar", SAVED)
    write_archive(folder / "backup.tar.gz", {"reads": reads})


def write_tail(leader: Node, follower: Node) -> list[str]:
    """Gets writes acknowledged that the follower has stored, and kills both before it applies them.

    The nodes run in turns, so the follower never hears that the last writes are committed. Returns
    the texts of the acknowledged writes.
    """
    writes = {
        "tail-chat": (DAN, "send_message", {"message": "tail-chat"}),
        "tail-message": (BEN, "send", {"to": "ada", "text": "tail-message"}),
        "tail-task": (ADA, "create_task", {"metadata": {"name": "tail-task"}}),
        "tail-doc": (BEN, "sync_global_doc", {"docId": "t", "title": "tail-doc", "content": "x"}),
    }
    with ThreadPoolExecutor(len(writes) + 1) as pool:
        follower.send_signal(SIGSTOP)
        calls = {
            text: pool.submit(leader.call, caller, tool, **arguments)
            for text, (caller, tool, arguments) in writes.items()
        }
        time.sleep(STEP_SECONDS)

        for _ in range(TURNS_MAX):
            leader.send_signal(SIGSTOP)
            follower.send_signal(SIGCONT)
            time.sleep(STEP_SECONDS)
            follower.send_signal(SIGSTOP)
            leader.send_signal(SIGCONT)
            if not wait(calls.values(), STEP_SECONDS).not_done:
                break

        # Only the leader stores this write, so a new leader may keep or drop it.
        unconfirmed = {"docId": "unconfirmed", "title": "Unconfirmed", "content": "x"}
        pool.submit(leader.call, ADA, "sync_global_doc", **unconfirmed)
        time.sleep(STEP_SECONDS)

        leader.send_signal(SIGKILL)
        follower.send_signal(SIGKILL)

    for text, call in calls.items():
        if call.exception() or call.result().get("state") == "queued-local":
            raise Failure(f"{text} was not acknowledged in time: run this again")
    return list(writes)


def save_cluster(version: tuple[int, ...], folder: Path) -> None:
    desk = found(version)
    lap = Node("lap", version)
    mini = Node("mini", version)
    for node in [lap, mini]:
        node.join(desk, "--voter")

    def has_three_voters() -> bool:
        status = mini.status()
        roles = [member["role"] for member in status["members"]]
        return roles == ["voter"] * len(NAMES) and status["leader"] == "desk"

    wait_for("three voters, led by desk", has_three_voters)
    content.write_all(desk)

    # The shortest log ends here.
    mini.send_signal(SIGKILL)
    desk.call(ADA, "sync_global_doc", docId="late", title="Late", content="Mini lacks this.")
    applied = lap.request(f"/api/digest?wait={desk.status()['applied']}")["now"]["index"]
    acknowledged = write_tail(desk, lap)
    keep_data()

    # Alone, a node shows what it had applied.
    positions = {}
    for node in [desk, mini, lap]:
        node.start()
        positions[node.name] = node.request("/api/digest")["now"]["index"]
        node.send_signal(SIGKILL)
    if not positions["mini"] < applied <= positions["lap"] < positions["desk"]:
        raise Failure(f"the tails are not unequal: {positions}")

    # Without the old leader, the acknowledged writes can only come from the follower's tail.
    for node in [lap, mini]:
        node.start()
    wait_until_writable(lap)
    desk.start()
    wait_until_writable(desk)
    reads = content.read_all(desk)
    for node in [desk, lap, mini]:
        node.send_signal(SIGKILL)
    if missing := [text for text in acknowledged if text not in json.dumps(reads)]:
        raise Failure(f"the release has lost acknowledged writes: {missing}")

    expected = {"applied": positions, "acknowledged": acknowledged, "reads": reads}
    write_archive(folder / "cluster.tar.gz", expected)


def save_outbox(version: tuple[int, ...], folder: Path) -> None:
    desk = found(version)
    lap = Node("lap", version)
    lap.join(desk, "--learner")
    wait_until_writable(lap)
    lap.call(ADA, "set_profile", name="ada")
    desk.call(BEN, "set_profile", name="ben")
    task = lap.call(person(), "create_task", title="Cart", criteria=["it works"], risk="high")
    # A read makes the learner catch up.
    lap.call(ADA, "peers")
    desk.send_signal(SIGKILL)

    # The node gives up on the leader first, so that no message has an unknown outcome.
    wait_for("the outage", lambda: lap.status()["stale"])
    expected = {"messages": ["first", "second"], "chat": ["to all"], "tasks": [], "comments": []}
    answers = [lap.call(ADA, "send", to="ben", text=text) for text in expected["messages"]]
    answers += [lap.call(ADA, "send_message", message=text) for text in expected["chat"]]
    if any(answer["state"] != "queued-local" for answer in answers):
        raise Failure(f"not all messages were queued: {answers}")

    if lap.has(24):
        expected.update(tasks=["Queued task"], comments=["Queued comment"])
        lap.nexus("task", "add", "Queued task", "--queue")
        lap.nexus("task", "comment", task["task_id"], "Queued comment", "--queue")
    expected.update(task=task["task_id"], queued=lap.status()["queued"])
    lap.send_signal(SIGKILL)
    keep_data()
    write_archive(folder / "outbox.tar.gz", expected)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path, help="the nexus binary of the release")
    binary = parser.parse_args().binary
    # In a PID namespace, no node outlives this script.
    if os.getpid() != 1:
        os.execvp("unshare", [*UNSHARE, "--kill-child", sys.executable, *sys.argv])

    name = json.loads(subprocess.check_output([binary, "version", "--json"]))["version"]
    version = tuple(int(part) for part in name.split("."))
    folder = FIXTURES / name
    folder.mkdir(parents=True, exist_ok=True)
    hide_machine(binary)

    # A fixture is never replaced by accident.
    savers = {"single": save_single_and_backup, "cluster": save_cluster}
    if version >= (0, 5):
        savers["outbox"] = save_outbox
    try:
        for kind, save in savers.items():
            if not (folder / f"{kind}.tar.gz").exists():
                save(version, folder)
    except Failure as failure:
        for log in ROOT.glob("*.log"):
            print(f"--- {log.name}", *log.read_text().splitlines()[-10:], sep="\n", file=sys.stderr)
        sys.exit(f"error: {failure}")


if __name__ == "__main__":
    main()
