"""The content of the fixtures, and the reads that show it.

Each release gets everything that it can store. A read must give the same answer in ten years, so
nothing that is read may end at a date: no temporary grant, no expiring token, no reminder.
"""

import base64
import shutil
from pathlib import Path

from nodes import PERSON, ROOT, Failure, Node, agent, person, wait_for

ADA = agent("ada")
BEN = agent("ben")
# Gets what arrives at a date, and is never read.
CAROL = agent("carol")
# Is in no meeting, and so reads the global chat.
DAN = agent("dan")
SCRIPTED_AGENT = Path(__file__).resolve().parents[2] / "tests/clients/task_agent.sh"

MANIFEST = {
    "id": "web_shop",
    "name": "The shop",
    "description": "Sells things",
    "techStack": ["rust"],
    "relations": [{"targetId": "lib_money", "type": "dependency"}],
    "repositoryUrl": "https://example.com/shop.git",
    "localPath": "/src/shop",
    "endpoints": [{"name": "web", "url": "https://example.com", "description": "for people"}],
    "apiSpec": [{"method": "GET", "path": "/cart", "summary": "the cart"}],
    "lastUpdated": "yesterday",
}
# Long enough to be stored in several pieces.
PRICES = "".join(f"article {number % 7},4.50 €\n" for number in range(15_000))


def write_all(node: Node) -> None:
    """Writes everything that needs no repository."""
    write_messages(node)
    write_meetings(node)
    write_documents(node)
    write_plain_tasks(node)
    if node.has(5):
        write_board(node)
        write_rooms(node)
        node.nexus("agents", "allow", "all", "read")
    if node.has(13):
        node.nexus("token", "create", "box")
        node.nexus("token", "create", "retired")
        node.nexus("token", "revoke", "retired")
        node.nexus("profile", "add", "writer", "--agent", "claude", "--instructions", "Be brief.")


def write_messages(node: Node) -> None:
    for caller, name in [(ADA, "ada"), (BEN, "ben"), (CAROL, "carol"), (DAN, "dan")]:
        node.call(caller, "set_profile", name=name, note=f"The note of {name}")

    node.call(ADA, "send", to="ben", text="Which port do we use?")
    question = node.call(BEN, "read")["messages"][0]["messageId"]
    node.call(BEN, "reply", messageId=question, text="Port 8080.")
    node.call(ADA, "send", to="ben", text="Unread, with 中文 and\ntwo lines.")
    if node.has(5):
        node.call(person(), "send", to="ada", text="Please write the changelog.")
        node.call(ADA, "send", to=f"person:{PERSON}", text="May I delete the old branch?")
        node.call(ADA, "remind", to="carol", at="20h", text="Renew the certificate.")

    node.call(ADA, "send_message", message="Dan has read this.")
    node.call(DAN, "read_messages")
    node.call(ADA, "send_message", message="Dan has not read this.", category="UPDATE")


def write_meetings(node: Node) -> None:
    """Writes a decided, an archived and an open meeting. The last has a draft with an objection."""

    def start(topic: str) -> str:
        meeting = node.call(ADA, "start_meeting", topic=topic)["meetingId"]
        node.call(BEN, "join_meeting", meetingId=meeting, since="beginning")
        node.call(BEN, "send_message", meetingId=meeting, message=f"My view on {topic}")
        node.call(ADA, "read_messages", meetingId=meeting)
        return meeting

    def propose(meeting: str, text: str) -> dict:
        draft = node.call(ADA, "send_message", meetingId=meeting, message=text, draft=True)
        node.call(BEN, "read_messages", meetingId=meeting)
        return {"meetingId": meeting, "messageId": draft["messageId"]}

    draft = propose(start("the database"), "We use SQLite.")
    for caller in [ADA, BEN]:
        node.call(caller, "stance", **draft, stance="endorse")

    meeting = start("the logo")
    node.call(ADA, "end_meeting", meetingId=meeting, summary="No logo for now.")
    node.call(ADA, "archive_meeting", meetingId=meeting)

    draft = propose(start("the release"), "We ship on Friday.")
    node.call(BEN, "stance", **draft, stance="object", note="The tests are red.")
    node.call(BEN, "send_message", meetingId=draft["meetingId"], message="Ada has not read this.")


def write_documents(node: Node) -> None:
    for content in ["# Style\n\nA first version.", "# Style\n\nThe second version."]:
        node.call(ADA, "sync_global_doc", docId="style", title="Style", content=content)
    node.call(ADA, "update_global_strategy", content="Ship small changes.")

    library = {**MANIFEST, "id": "lib_money", "name": "Money", "relations": []}
    for manifest in [library, MANIFEST]:
        node.call(ADA, "sync_project_assets", manifest=manifest, internalDocs="# Notes\n")
    content = base64.b64encode(PRICES.encode()).decode()
    file = {"projectId": "web_shop", "fileName": "prices.csv", "base64Content": content}
    node.call(ADA, "upload_project_asset", **file)


def write_plain_tasks(node: Node) -> None:
    """Writes a task without criteria in each status."""

    def create(name: str) -> str:
        return node.call(ADA, "create_task", metadata={"name": name})["task_id"]

    create("pending")
    node.call(BEN, "update_task", taskId=create("running"), status="running", progress=0.5)
    node.call(BEN, "update_task", taskId=create("completed"), status="completed", result_uri="a:b")
    node.call(BEN, "update_task", taskId=create("failed"), status="failed", error_message="No disk")
    node.call(ADA, "cancel_task", taskId=create("cancelled"))


def write_board(node: Node) -> None:
    """Writes a task with criteria in each stage that needs no repository."""

    def create(title: str, **more) -> str:
        task = {"title": title, "text": f"About: {title}", "criteria": ["it works"], **more}
        return node.call(person(), "create_task", **task)["task_id"]

    def submit(title: str) -> str:
        task = create(title)
        node.call(BEN, "board", action="claim", taskId=task)
        node.call(BEN, "board", action="hand_in", taskId=task, output="3 passed", files=["a.rs"])
        return task

    done = submit("Done")
    node.call(person(), "board", action="accept", taskId=done, text="Good work.")
    node.call(person(), "principles", action="learn", taskId=done, text="Run the tests first.")
    submit("In review")
    node.call(person(), "board", action="return", taskId=submit("Returned"), text="One is missing.")

    ready = create("Ready", project="elsewhere")
    create("Waiting", depends_on=[ready])
    create("High risk", risk="high")
    cancelled = create("Cancelled", project="elsewhere")
    create("Escalated", depends_on=[cancelled])
    node.call(person(), "board", action="cancel", taskId=cancelled, text="Not needed.")


def write_rooms(node: Node) -> None:
    for caller in [ADA, BEN]:
        node.call(caller, "room", action="join", name="dev")
    node.call(ADA, "send_message", meetingId="dev", message="The build is green.")

    vote = {"room": "dev", "question": "Which database?", "options": ["sqlite", "postgres"]}
    node.call(person(), "decide", action="open", **vote)
    for caller in [ADA, BEN]:
        node.call(caller, "decide", action="vote", id=1, option="postgres")


def write_repository(node: Node) -> None:
    """Has the scripted agent do two tasks in a repository: one is approved, one stays in review."""
    shutil.copy(SCRIPTED_AGENT, node.home / "bin/claude")
    (node.home / "bin/claude").chmod(0o755)
    shared = ROOT / "homes/agent"
    for name in ["scripts", "signals", "turns"]:
        (shared / name).mkdir(parents=True)

    (node.home / ".gitconfig").write_text("[user]\nname = Anna\nemail = anna@example.com\n")
    node.run("git", "init", "--template=", "--initial-branch=main", "shop")
    (node.home / "shop/README.md").write_text("# Shop\n")
    node.run("git", "-C", "shop", "add", "README.md")
    node.run("git", "-C", "shop", "commit", "-m", "Start the shop")

    if node.has(13):
        no_sandbox = ["--sandbox=false"] if node.has(14) else []
        node.nexus("repo", "add", "shop", "--agent", "claude", "--check", "true", *no_sandbox)
    else:
        node.nexus("task", "offer", "shop", "--agent", "claude")

    def wait_for_stage(task: str, stage: str) -> None:
        def stage_now() -> str:
            shown = node.call(person(), "board", action="show", taskId=task)["task"]
            return shown.get("stage") or shown["board"]["stage"]

        wait_for(f"{task} in {stage}", lambda: stage_now() == stage)

    for title in ["Cart", "Checkout"]:
        (shared / "scripts" / title).write_text(f"echo {title} > {title}.txt\n")
        created = {"title": title, "criteria": ["it works"], "project": "shop"}
        task = node.call(person(), "create_task", **created)["task_id"]
        wait_for_stage(task, "review")
        if title == "Cart":
            node.call(person(), "board", action="accept", taskId=task)
            wait_for_stage(task, "done")


def read_all(node: Node) -> list[dict]:
    """Reads everything, and returns the requests with their answers. Some reads mark as read."""
    reads = []

    def get(name: str, path: str, body: dict | None = None, grows: bool = False) -> dict:
        answer = node.request(path, body)
        reads.append({"name": name, "path": path, "body": body, "grows": grows, "answer": answer})
        return answer

    def call(caller: dict, tool: str, grows: bool = False, **arguments) -> dict:
        body = {**caller, "tool": tool, "args": arguments}
        result = get(tool, "/api/tools/call", body, grows)["result"]
        if "no such field" in str(result.get("note")):
            raise Failure(f"this release does not understand {body}")
        return result

    for action in ["meeting", "task", "project", "doc"]:
        call(ADA, "list_events", grows=True, action=action, limit=100)
    # The rest of the status describes the moment.
    members = get("members", "/api/cluster")["members"]
    lasting = ["name", "role", "owner"]
    reads[-1]["answer"] = {"members": [{k: it[k] for k in lasting if k in it} for it in members]}
    get("peers", "/api/peers?includeOffline=true", grows=True)
    get("receipts", "/api/receipts?of=codex:ada")
    for caller in [ADA, BEN]:
        call(caller, "read", count=50)
    call(DAN, "read_messages", count=100)
    call(DAN, "read_messages", afterId=0)

    for status in ["active", "closed", "archived"]:
        for meeting in call(ADA, "list_meetings", status=status)["meetings"]:
            if node.has(24):
                call(ADA, "list_meetings", meetingId=meeting["id"])
            call(ADA, "read_messages", meetingId=meeting["id"])
            call(ADA, "read_messages", meetingId=meeting["id"], afterId=0)

    for document in call(ADA, "list_global_docs", grows=True)["docs"]:
        call(ADA, "get_global_doc", docId=document["docId"])
    call(ADA, "get_global_strategy")
    call(ADA, "get_global_topology")
    call(ADA, "get_project", projectId="web_shop", includeDocs=True)
    get("file", "/api/projects/web_shop/assets/prices.csv")

    for task in call(ADA, "list_tasks", limit=100)["tasks"]:
        shown = call(ADA, "get_task", taskId=task["id"])
        if shown.get("board"):
            call(ADA, "board", action="show", taskId=task["id"])

    if node.has(5):
        call(person(), "read", count=50)
        call(ADA, "room", action="list")
        call(BEN, "read_messages", meetingId="dev")
        call(ADA, "decide", action="list")
        call(ADA, "principles", action="list")
        get("grants", "/api/coding/grants")
    if node.has(13):
        get("tokens", "/api/tokens?all=true")
        get("profiles", "/api/profiles")
        get("repositories", "/api/repos")
    return reads
