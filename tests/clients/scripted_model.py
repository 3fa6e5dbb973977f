#!/usr/bin/env python3
"""A model that follows a script, so that real MCP clients can be tested without one.

The coding agents run as they are; only the model behind them is this program, on loopback. What
it "says" comes from a file with a JSON list of steps, one for each request that offers tools:

  {"tool": "mcp__n2n-nexus__peers", "input": {}}                      calls a tool (Claude Code)
  {"tool": "peers", "namespace": "mcp__n2n_nexus", "input": {}}       calls a tool (Codex)
  {"tool": "exec", "code": "text(1)"}                                 runs JavaScript (Codex)
  {"calls": [{"tool": ..}, ..]}                                       calls several tools at once
  {"text": "done"}                                                    says something; the turn ends
  {"error": 400}                                                      refuses, with this HTTP status

Any step may also have
  "text": "WORDS"          beside tool calls: said before them, in place of the usual remark
  "ending": {..}           fields of the structured result, which is otherwise derived from the text
  "prose": true            say the text as it is: with no structured result, and no added outcome
  "message": "WORDS"       the message of an error
  "type": "NAME"           the type of an error, such as usage_limit_reached
  "usage": [IN, OUT]       the tokens that the answer reports, instead of one each
  "finish": "length"       the finish reason of a chat completion
  "expect": "REGEX"        the newest tool result must match, or the step is not taken and the
                           script is over: the model says so, and the log has "mismatch"
  "wait_file": "PATH"      answer only once this file exists, at most "wait_seconds" (120): so a
                           test can kill a node between two steps
  "seconds": 5             think for that long before the answer
  "touch": "PATH"          make this file when the step is reached: so a test knows how far it is
  "take": {"FIELD": "REGEX"}  put what matches in the newest result into that field of the input
  "quote": {"FIELD": "REGEX"}  the same for the group of the last match in the whole conversation;
                           digits without a leading zero become a number
  "after": "REGEX"         take the step only if what came since the model last spoke matches; till
                           then the model says "waiting", and its turn ends: so a test proves what
                           woke it. After an error it goes on to refuse instead
  "until": "REGEX"         take the step again and again, until the newest tool result matches

Like real models, it remarks on every tool call. It refuses the schemas that providers refuse. For
Codex's default model, it makes its calls through the JavaScript tool.

For several conversations, the file has an object of such lists. A request takes its step from the
list whose key comes first in the conversation.

Served: POST /v1/messages (whole and streamed), POST /v1/messages/count_tokens, POST /v1/responses,
POST /v2/chat/completions (whole and streamed; below another path, so that each is tested alone) and
Google's POST /v1beta/models/MODEL:generateContent, :streamGenerateContent and :countTokens. A side
request, such as one for a title or a summary, takes no step. Each request is one line of --log:
{"at", "path", "key", "step", "answer", "result", "mismatch"?, "tools", "namespaced_tools",
"instructions", "input", "bytes", "tools_hash"},
where "result" is the newest tool result as the client passed it on.

  scripted_model.py --steps STEPS.json [--log LOG.jsonl] [--port 0] [--seconds 3600]

prints `listening on http://127.0.0.1:PORT`, and `mismatch: ..` when the script is over before its
end; serves until it is ended or its seconds are over.
"""

import argparse
import hashlib
import itertools
import json
import os
import re
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from model_schemas import ENDING_TOOL, ending_of, ending_schema, example_of, schema_error, tools_of

WAIT_SECONDS = 120
# Qwen Code offers only this tool when it wants JSON.
SCHEMA_TOOL = "respond_in_schema"
# The result of the tool with which Claude Code takes a structured result.
ENDING_RESULT = "Structured output provided successfully"
REMARK = "Let me take the next step."


def text_of(content):
    """Flattens what clients put into a content field: a string, or blocks with text in them."""
    if isinstance(content, str):
        return content
    if isinstance(content, list):
        return "\n".join(text_of(block) for block in content)
    if isinstance(content, dict):
        for key in ("text", "content", "output"):
            if key in content:
                return text_of(content[key])
    return json.dumps(content, ensure_ascii=False)


def newest_result(request):
    """The newest tool result in a request of any API, as text; None before the first."""
    newest = None
    for message in request.get("messages") or []:
        content = message.get("content")
        if message.get("role") == "tool":
            newest = text_of(content)
        for block in content if isinstance(content, list) else []:
            if block.get("type") == "tool_result" and ENDING_RESULT not in text_of(block):
                newest = text_of(block.get("content"))
    items = request.get("input")
    for item in items if isinstance(items, list) else []:
        if item.get("type") in ("function_call_output", "custom_tool_call_output"):
            newest = text_of(item.get("output"))
    return newest


def newest_words(request):
    """What came since the model last spoke, in a request of any API, as text."""
    said = [item for item in request.get("input") or [] if text_of(item) != REMARK]
    items = request.get("messages") or said
    newest = itertools.takewhile(
        lambda item: not isinstance(item, dict) or item.get("role") != "assistant", reversed(items)
    )
    return json.dumps(list(newest), ensure_ascii=False)


def from_google(request):
    """A request of Google's API in the layout of chat completions, which the script reads."""
    messages = []
    for content in request.get("contents") or []:
        role = "assistant" if content.get("role") == "model" else "user"
        for part in content.get("parts") or []:
            if "functionResponse" in part:
                messages.append({"role": "tool", "content": part["functionResponse"]["response"]})
            else:
                messages.append({"role": role, "content": text_of(part)})
    groups = request.get("tools") or []
    config = request.get("generationConfig") or {}
    return {
        "messages": messages,
        "tools": [tool for group in groups for tool in group.get("functionDeclarations") or []],
        "system": text_of((request.get("systemInstruction") or {}).get("parts") or ""),
        "schema": config.get("responseJsonSchema") or config.get("responseSchema"),
    }


def in_javascript(call: dict) -> dict:
    """Returns a call as Codex's default model makes it."""
    if "code" in call or call.get("namespace") == "collaboration":
        return call
    name = "__".join(filter(None, [call.get("namespace"), call["tool"]]))
    return {"tool": "exec", "code": f"text(await tools.{name}({json.dumps(call['input'])}))"}


def as_spoken(request: dict, step: dict) -> dict:
    """Returns a step with a remark before its calls, or with the ending that is asked for."""
    if "error" in step or side_answer(request) is not None:
        return step
    calls = [{"input": {}, **call} for call in calls_of(step)]
    if calls:
        if not request.get("tools"):
            calls = list(map(in_javascript, calls))
        return {"text": REMARK, **step, "calls": calls}
    if step.get("prose"):
        return step
    text, schema = step.get("text", ""), ending_schema(request)
    if schema is None:
        conversation = json.dumps(request.get("messages") or request.get("input"))
        is_due = "Outcome: done" in conversation and "Outcome:" not in text
        return {**step, "text": f"{text}\nOutcome: done"} if is_due else step
    ending = {**ending_of(schema["properties"], text), **step.get("ending", {})}
    if "input" in request:
        return {**step, "text": json.dumps(ending)}
    return {**step, "text": REMARK, "calls": [{"tool": ENDING_TOOL, "input": ending}]}


def side_answer(request):
    """The step for a request that is no part of a turn; None for the others."""
    if request.get("schema"):
        return {"text": json.dumps(example_of(request["schema"]))}
    tools = [it.get("function", it) for it in tools_of(request)]
    if [it.get("name") for it in tools] == [SCHEMA_TOOL]:
        return {"tool": SCHEMA_TOOL, "input": example_of(tools[0]["parameters"])}
    return None if tools else {"text": "ok"}


class Script:
    """The steps, and how far they are taken."""

    def __init__(self, steps, log_path):
        self.steps = steps
        self.log_path = log_path
        self.taken = 0
        self.failed = None
        self.lock = threading.Lock()

    def answer(self, path, request):
        """The step that answers this request; waits if the step says so."""
        result = newest_result(request)
        number, step, mismatch = self._next(request, result)
        if mismatch is None and "wait_file" in step:
            self._touch(step)
            mismatch = self._wait(number, step)
        time.sleep(step.get("seconds", 0))
        if mismatch is not None:
            step = {"text": mismatch}
        self._write(path, request, number, step, result, mismatch)
        # Whoever sees the file finds the step in the log.
        self._touch(step)
        return step

    @staticmethod
    def _touch(step):
        if "touch" in step:
            with open(step["touch"], "a", encoding="utf-8"):
                pass

    def _next(self, request, result):
        with self.lock:
            aside = side_answer(request)
            if aside is not None:
                return None, aside, None
            if self.failed is not None:
                return None, {}, self.failed
            if self.taken >= len(self.steps):
                return None, {"text": "the script is over"}, None
            until = self.steps[self.taken].get("until")
            if until is not None and re.search(until, result or "") is not None:
                self.taken += 1
            number = self.taken
            step = self.steps[number]
            if "after" in step and re.search(step["after"], newest_words(request)) is None:
                before = self.steps[number - 1] if number else {}
                if "error" in before:
                    return None, {"error": before["error"]}, None
                return None, {"text": "waiting"}, None
            self.taken += 0 if "until" in step else 1
            wanted = step.get("expect")
            if wanted is not None and re.search(wanted, result or "", re.DOTALL) is None:
                self.failed = "step %d: %r is not in the result %r" % (number, wanted, result)
                return number, {}, self.failed
            for field, pattern in step.get("take", {}).items():
                found = re.search(pattern, result or "")
                value = found.group(0) if found else None
                step = dict(step, input=dict(step.get("input", {}), **{field: value}))
            for field, pattern in step.get("quote", {}).items():
                told = json.dumps(request.get("messages") or request.get("input"))
                value = ["", *re.findall(pattern, told)][-1]
                value = int(value) if re.fullmatch("[1-9][0-9]*", value) else value
                step = dict(step, input=dict(step.get("input", {}), **{field: value}))
            return number, step, None

    def _wait(self, number, step):
        end = time.monotonic() + step.get("wait_seconds", WAIT_SECONDS)
        while not os.path.exists(step["wait_file"]):
            if time.monotonic() > end:
                with self.lock:
                    self.failed = "step %d: %s did not appear" % (number, step["wait_file"])
                return self.failed
            time.sleep(0.05)
        return None

    def _write(self, path, request, number, step, result, mismatch):
        if mismatch is not None:
            print("mismatch: %s" % mismatch, flush=True)
        if not self.log_path:
            return
        line = {
            "at": time.time(),
            "path": path,
            "key": request.get("key"),
            "step": number,
            "answer": step,
            "result": result,
            "tools": [it.get("function", it).get("name") for it in tools_of(request)],
            "tools_hash": hashlib.sha256(json.dumps(tools_of(request)).encode()).hexdigest(),
            "bytes": len(json.dumps(request, ensure_ascii=False, separators=(",", ":")).encode()),
            "namespaced_tools": [
                it.get("name")
                for group in tools_of(request)
                for it in group.get("tools") or []
            ],
            "instructions": request.get("system") or request.get("instructions"),
            "input": request.get("messages") or request.get("input"),
        }
        if mismatch is not None:
            line["mismatch"] = mismatch
        with self.lock, open(self.log_path, "a", encoding="utf-8") as log:
            log.write(json.dumps(line, ensure_ascii=False) + "\n")


class Conversations:
    """One script for each conversation."""

    def __init__(self, lists, log_path):
        self.scripts = {key: Script(steps, log_path) for key, steps in lists.items()}
        self.unknown = Script([], log_path)

    def answer(self, path, request):
        """The step that answers this request."""
        text = json.dumps(request.get("messages") or request.get("input"))
        key = min((key for key in self.scripts if key in text), key=text.find, default=None)
        return self.scripts.get(key, self.unknown).answer(path, request)


class Ids:
    """Ids that no two answers of this process share, nor two processes."""

    counter = itertools.count()

    @classmethod
    def make(cls, kind):
        return "%s_%x%x%x" % (kind, int(time.time() * 1000), os.getpid(), next(cls.counter))


def calls_of(step):
    """The tools that a step calls."""
    return step.get("calls") or ([step] if "tool" in step else [])


def anthropic_message(request, step):
    """A whole message of the Messages API."""
    calls = calls_of(step)
    blocks = [
        {
            "type": "tool_use",
            "id": Ids.make("toolu"),
            "name": call["tool"],
            "input": call.get("input", {}),
        }
        for call in calls
    ]
    if "text" in step:
        blocks.insert(0, {"type": "text", "text": step["text"]})
    tokens_in, tokens_out = step.get("usage", (1, 1))
    return {
        "id": Ids.make("msg"),
        "type": "message",
        "role": "assistant",
        "model": request.get("model", "scripted"),
        "content": blocks,
        "stop_reason": "tool_use" if calls else "end_turn",
        "stop_sequence": None,
        "usage": {"input_tokens": tokens_in, "output_tokens": tokens_out},
    }


def anthropic_events(message):
    """The same message as the events of a stream."""
    end = {"stop_reason": message["stop_reason"], "stop_sequence": None}
    begin = dict(message, content=[], stop_reason=None)
    yield {"type": "message_start", "message": begin}
    for index, block in enumerate(message["content"]):
        if block["type"] == "tool_use":
            empty = dict(block, input={})
            delta = {"type": "input_json_delta", "partial_json": json.dumps(block["input"])}
        else:
            empty = {"type": "text", "text": ""}
            delta = {"type": "text_delta", "text": block["text"]}
        yield {"type": "content_block_start", "index": index, "content_block": empty}
        yield {"type": "content_block_delta", "index": index, "delta": delta}
        yield {"type": "content_block_stop", "index": index}
    yield {"type": "message_delta", "delta": end, "usage": message["usage"]}
    yield {"type": "message_stop"}


def openai_items(step):
    """What the Responses API puts out for a step."""
    items = []
    for call in calls_of(step):
        item = {
            "type": "function_call",
            "id": Ids.make("fc"),
            "call_id": Ids.make("call"),
            "name": call["tool"],
            "arguments": json.dumps(call.get("input", {})),
            "status": "completed",
        }
        if "namespace" in call:
            item["namespace"] = call["namespace"]
        if "code" in call:
            del item["arguments"]
            item.update(type="custom_tool_call", namespace="functions", input=call["code"])
        items.append(item)
    if "text" in step:
        part = {"type": "output_text", "text": step["text"], "annotations": []}
        item = {
            "type": "message",
            "id": Ids.make("msg"),
            "role": "assistant",
            "phase": "commentary" if items else "final_answer",
            "content": [part],
            "status": "completed",
        }
        items.insert(0, item)
    return items


def openai_events(request, step):
    """The events of a stream of the Responses API."""
    items = openai_items(step)
    response = {
        "id": Ids.make("resp"),
        "object": "response",
        "created_at": int(time.time()),
        "model": request.get("model", "scripted"),
        "status": "in_progress",
        "output": [],
    }
    tokens_in, tokens_out = step.get("usage", (1, 1))
    usage = {
        "input_tokens": tokens_in,
        "input_tokens_details": {"cached_tokens": 0},
        "output_tokens": tokens_out,
        "output_tokens_details": {"reasoning_tokens": 0},
        "total_tokens": tokens_in + tokens_out,
    }
    done = dict(response, status="completed", output=items, usage=usage)
    yield {"type": "response.created", "response": response}
    for index, item in enumerate(items):
        begun = dict(item, status="in_progress")
        yield {"type": "response.output_item.added", "output_index": index, "item": begun}
        yield {"type": "response.output_item.done", "output_index": index, "item": item}
    yield {"type": "response.completed", "response": done}


def chat_completion(request, step):
    """A whole chat completion."""
    calls = [
        {
            "id": Ids.make("call"),
            "type": "function",
            "function": {
                "name": "__".join(filter(None, [call.get("namespace"), call["tool"]])),
                "arguments": json.dumps(call.get("input", {})),
            },
        }
        for call in calls_of(step)
    ]
    message = {"role": "assistant", "content": step.get("text")}
    if calls:
        message["tool_calls"] = calls
    finish = step.get("finish", "tool_calls" if calls else "stop")
    tokens_in, tokens_out = step.get("usage", (1, 1))
    return {
        "id": Ids.make("chatcmpl"),
        "object": "chat.completion",
        "created": int(time.time()),
        "model": request.get("model", "scripted"),
        "choices": [{"index": 0, "message": message, "finish_reason": finish}],
        "usage": {
            "prompt_tokens": tokens_in,
            "completion_tokens": tokens_out,
            "total_tokens": tokens_in + tokens_out,
        },
    }


def chat_chunks(completion):
    """The same completion as the chunks of a stream: texts and arguments come in two pieces."""
    choice = completion["choices"][0]
    text = choice["message"]["content"]
    deltas = [{"role": "assistant", "reasoning_content": "let me think"}]
    if text is not None:
        deltas += [{"content": text[:1]}, {"content": text[1:]}]
    for index, call in enumerate(choice["message"].get("tool_calls", [])):
        arguments = call["function"]["arguments"]
        first = dict(call, function=dict(call["function"], arguments=arguments[:1]))
        for part in (first, {"function": {"arguments": arguments[1:]}}):
            deltas.append({"tool_calls": [dict(part, index=index)]})
    chunk = dict(completion, object="chat.completion.chunk", usage=None)
    for delta in deltas:
        yield dict(chunk, choices=[{"index": 0, "delta": delta, "finish_reason": None}])
    yield dict(chunk, choices=[{"index": 0, "delta": {}, "finish_reason": choice["finish_reason"]}])
    yield dict(chunk, choices=[], usage=completion["usage"])


def google_response(step):
    """A response of Google's API, which is also the only event of its stream."""
    parts = [{"text": step["text"]}] if "text" in step else []
    for call in calls_of(step):
        parts.append({"functionCall": {"name": call["tool"], "args": call.get("input", {})}})
    tokens_in, tokens_out = step.get("usage", (1, 1))
    content = {"role": "model", "parts": parts}
    return {
        "candidates": [{"index": 0, "content": content, "finishReason": "STOP"}],
        "usageMetadata": {
            "promptTokenCount": tokens_in,
            "candidatesTokenCount": tokens_out,
            "totalTokenCount": tokens_in + tokens_out,
        },
    }


class Handler(BaseHTTPRequestHandler):
    """All four APIs."""

    protocol_version = "HTTP/1.1"
    script = None

    def log_message(self, *_):
        """Standard error stays free: what was asked is in the log."""

    def reply(self, status, value):
        body = json.dumps(value).encode()
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)

    def stream(self, events):
        self.send_response(200)
        self.send_header("Content-Type", "text/event-stream")
        self.send_header("Connection", "close")
        self.end_headers()
        for event in events:
            kind = "event: %s\n" % event["type"] if "type" in event else ""
            frame = "%sdata: %s\n\n" % (kind, json.dumps(event))
            self.wfile.write(frame.encode())
        self.close_connection = True

    def do_GET(self):
        """Clients look for models or for signs of life; nothing they need is there."""
        self.reply(200, {"object": "list", "data": []})

    do_HEAD = do_GET

    def body(self):
        if "chunked" not in self.headers.get("Transfer-Encoding", ""):
            return self.rfile.read(int(self.headers.get("Content-Length") or 0))
        chunks = []
        while not chunks or chunks[-1]:
            chunks.append(self.rfile.read(int(self.rfile.readline(), 16)))
            self.rfile.readline()
        return b"".join(chunks)

    def do_POST(self):
        body = self.body()
        path = self.path.split("?")[0]
        try:
            request = json.loads(body or b"{}")
        except ValueError:
            self.reply(400, {"error": {"type": "invalid_request_error", "message": "not JSON"}})
            return
        if path.endswith("/messages/count_tokens"):
            self.reply(200, {"input_tokens": 1})
            return
        if path.endswith(":countTokens"):
            self.reply(200, {"totalTokens": 1})
            return
        if path.endswith((":generateContent", ":streamGenerateContent")):
            request = from_google(request)
        elif not path.endswith(("/messages", "/responses", "/v2/chat/completions")):
            self.reply(200, {})
            return
        refusal = schema_error(request)
        if refusal is not None:
            print("mismatch: %s" % refusal, flush=True)
            error = {"type": "invalid_request_error", "message": refusal}
            self.reply(400, {"type": "error", "error": error})
            return
        step = self.script.answer(path, dict(request, key=self.headers.get("Authorization")))
        step = as_spoken(request, step)
        if "error" in step:
            message = step.get("message", "the script refuses this")
            error = {"type": step.get("type", "invalid_request_error"), "message": message}
            self.reply(step["error"], {"type": "error", "error": error})
        elif path.endswith("/responses"):
            self.stream(openai_events(request, step))
        elif path.endswith(":generateContent"):
            self.reply(200, google_response(step))
        elif path.endswith(":streamGenerateContent"):
            self.stream([google_response(step)])
        elif path.endswith("/completions") and request.get("stream"):
            self.stream(chat_chunks(chat_completion(request, step)))
            self.wfile.write(b"data: [DONE]\n\n")
        elif path.endswith("/completions"):
            self.reply(200, chat_completion(request, step))
        elif request.get("stream"):
            self.stream(anthropic_events(anthropic_message(request, step)))
        else:
            self.reply(200, anthropic_message(request, step))


def main():
    parser = argparse.ArgumentParser(description="A model that follows a script.")
    parser.add_argument("--steps", required=True, help="file with the list of steps")
    parser.add_argument("--log", help="file to append one line a request to")
    parser.add_argument("--port", type=int, default=0, help="0 takes a free one")
    parser.add_argument("--seconds", type=float, default=3600, help="how long to serve")
    options = parser.parse_args()
    with open(options.steps, encoding="utf-8") as source:
        steps = json.load(source)
    Handler.script = Conversations(steps if isinstance(steps, dict) else {"": steps}, options.log)
    server = ThreadingHTTPServer(("127.0.0.1", options.port), Handler)
    server.daemon_threads = True
    end = threading.Timer(options.seconds, server.shutdown)
    end.daemon = True
    end.start()
    print("listening on http://127.0.0.1:%d" % server.server_address[1], flush=True)
    server.serve_forever()
    return 0


if __name__ == "__main__":
    sys.exit(main())
