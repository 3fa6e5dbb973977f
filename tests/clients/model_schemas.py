"""The schemas in a request to the scripted model: their validity, and results that fit them."""

import re

# The tool with which Claude Code takes a structured result.
ENDING_TOOL = "StructuredOutput"


def lacks_items(schema: object) -> bool:
    """Returns True if a schema has an array without `items`, which Gemini's API refuses."""
    if isinstance(schema, list):
        return any(lacks_items(part) for part in schema)
    if not isinstance(schema, dict):
        return False
    is_bare = schema.get("type") in ("array", "ARRAY") and "items" not in schema
    return is_bare or lacks_items(list(schema.values()))


def is_strict(schema: dict) -> bool:
    """Returns True if a schema is valid in the strict mode of OpenAI's API."""
    if schema.get("type") == "array":
        return "items" in schema and is_strict(schema["items"])
    if schema.get("type") != "object":
        return "type" in schema
    fields = schema.get("properties", {})
    is_closed = schema.get("additionalProperties") is False
    has_all = set(schema.get("required", [])) == set(fields)
    return is_closed and has_all and all(map(is_strict, fields.values()))


def tools_of(request: dict) -> list[dict]:
    """Returns a request's tools. Codex's default model gets them as an input item."""
    items = [item for item in request.get("input") or [] if isinstance(item, dict)]
    given = [item for item in items if item.get("type") == "additional_tools"]
    return request.get("tools") or [tool for item in given for tool in item["tools"]]


def ending_schema(request: dict) -> dict | None:
    """Returns the schema of the turn's structured result, if it has one."""
    for tool in tools_of(request):
        if tool.get("name") == ENDING_TOOL:
            return tool["input_schema"]
    return (request.get("text") or {}).get("format", {}).get("schema")


def schema_error(request: dict) -> str | None:
    """Returns the reason why a provider would refuse a request's schemas."""
    tools = [it.get("function", it) for it in tools_of(request)]
    own = [it for it in tools if "nexus" in it.get("name", "")]
    if lacks_items(own):
        return "an array lacks items"
    schema = ending_schema(request)
    if schema is not None and not (schema.get("type") == "object" and is_strict(schema)):
        return "the schema of the result is not strict"
    return None


def ending_of(fields: dict, text: str) -> dict:
    """Returns the structured result with which a model would say what a text says."""
    if "action" in fields:
        found = re.search(r"(?im)^\W*(draft|endorse|object)\b[:.*]*\s*", text)
        if found is None:
            return {"action": "say", "text": text}
        rest = text[: found.start()] + text[found.end() :]
        return {"action": found[1].lower(), "text": rest.strip()}
    if "verdict" in fields:
        pattern = r"(?m)^Comment: (\S+):(\d+): (.*)$"
        comments = [
            {"file": file, "line": int(line), "text": words}
            for file, line, words in re.findall(pattern, text)
        ]
        verdict = "pass" if "Verdict: pass" in text else "request_changes"
        summary = re.sub(r"(?m)^Verdict: .*$", "", re.sub(pattern, "", text)).strip()
        return {"verdict": verdict, "summary": summary, "comments": comments}
    stated = re.search(r"Outcome: (partial|question|waiting|gave up)", text)
    outcome = "question" if text.endswith("?") else "done"
    ending = {"outcome": stated[1].replace(" ", "_") if stated else outcome, "summary": text}
    return {**ending, "subtasks": []} if "subtasks" in fields else {**ending, "commit_message": ""}


def example_of(schema: dict) -> object:
    """A value that fits a JSON schema. Where there is a choice, it lets the user speak next."""
    kind = str(schema.get("type")).lower()
    if "enum" in schema:
        return "user" if "user" in schema["enum"] else schema["enum"][0]
    if kind == "object":
        return {name: example_of(it) for name, it in schema.get("properties", {}).items()}
    return {"array": [], "boolean": False, "integer": 1, "number": 0}.get(kind, "ok")
