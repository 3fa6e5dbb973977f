import { Client, StreamableHTTPClientTransport } from "@modelcontextprotocol/client";

type Message = { messageId: string; text: string; isQuestion?: boolean };
type Turn = { meetingId: string; step: string; draftId?: number };
type News = { messages?: Message[]; turns?: Turn[] };

const url = new URL("/mcp?instance=tsbot", process.env.NEXUS_ENDPOINT);
const headers = { authorization: `Bearer ${process.env.NEXUS_TOKEN}` };
const client = new Client({ name: "tsbot", version: "1" });
await client.connect(new StreamableHTTPClientTransport(url, { requestInit: { headers } }));

async function call(name: string, input: Record<string, unknown>): Promise<News> {
  try {
    const result = await client.callTool({ name, arguments: input });
    if (!result.isError) return result.structuredContent as News;
    console.error(name, "failed:", result.content);
  } catch (error) {
    console.error("the node does not answer:", error);
  }
  await new Promise((resolve) => setTimeout(resolve, 1000));
  return {};
}

let confirm = "none";
while (true) {
  const { messages = [], turns = [] } = await call("read", { waitSeconds: 45, confirm });
  for (const { messageId, isQuestion } of messages) {
    confirm = messageId;
    if (isQuestion) await call("reply", { messageId, text: "It is 200." });
  }
  for (const { meetingId, step, draftId } of turns) {
    if (step === "stance") await call("stance", { meetingId, messageId: draftId, stance: "endorse" });
    else await call("send_message", { meetingId, message: "Use REST.", draft: step === "draft" });
  }
}
