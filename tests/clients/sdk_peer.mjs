// The official TypeScript SDK as a peer: asks `pybot`, prints the answer, and takes part in a meeting.
//
// usage: node sdk_peer.mjs TARGET    (TARGET: {"url", "token"} or {"command", "args", "env"})

import assert from "node:assert";
import process from "node:process";

import { Client, StreamableHTTPClientTransport } from "@modelcontextprotocol/client";
import { StdioClientTransport } from "@modelcontextprotocol/client/stdio";

const target = JSON.parse(process.argv[2]);
const headers = { authorization: `Bearer ${target.token}` };
const transport = target.url
  ? new StreamableHTTPClientTransport(new URL(target.url), { requestInit: { headers } })
  : new StdioClientTransport(target);
const client = new Client({ name: "typescript", version: "1" });
await client.connect(transport);

async function call(name, input) {
  const result = await client.callTool({ name, arguments: input });
  assert(!result.isError, JSON.stringify(result));
  return result.structuredContent;
}

const sent = await call("send", { to: "pybot", text: "Which fee?" });
assert.match(sent.note, /call read with waitSeconds 45/);
while (true) {
  const { messages, turns = [] } = await call("read", { waitSeconds: 45 });
  for (const { text, again } of messages) if (!again) console.log(text);
  for (const { meetingId, step, draftId } of turns) {
    if (step === "stance") await call("stance", { meetingId, messageId: draftId, stance: "endorse" });
    else await call("send_message", { meetingId, message: "Use REST.", draft: step === "draft" });
  }
}
