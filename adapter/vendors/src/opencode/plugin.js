// The part of the nexus plugin that runs in OpenCode's server. OpenCode 2 calls `setup`, and
// OpenCode 1 calls `server`. Both add the MCP server, so that the settings need no entry.
//
// `nexus install` overwrites this file.

import { Conversation, NOTICE, settings } from "../plugin/conversation.js";

/**
 * The parts of OpenCode's plugin APIs that are used here.
 * @typedef {{type: string, command?: string[], url?: string, codemode?: boolean}} Server
 * @typedef {{list(): [string, Server][], set(name: string, server: Server): void}} Servers
 * @typedef {object} Sessions
 * @property {(name: "prompt", on: (event: {sessionID: string}) => Promise<void>) => unknown} hook
 * @property {(input: object) => Promise<{parentID?: string, location: {directory: string}}>} get
 * @property {(input: object) => Promise<unknown>} synthetic
 * @typedef {{session: Sessions, mcp: {transform(edit: (all: Servers) => void): unknown}}} Context
 *
 * @typedef {object} SessionsV1
 * @property {(input: object) => Promise<{data?: {parentID?: string}}>} get
 * @property {(input: object) => Promise<unknown>} promptAsync
 * @typedef {{sessionID: string}} CallV1
 * @typedef {{id: string, type: string, text?: string, synthetic?: boolean}} PartV1
 * @typedef {{message: {agent: string, model: object}, parts: PartV1[]}} PromptV1
 * @typedef {{output?: string, content?: object[]}} ResultV1
 */

/** The server's name, which OpenCode puts before the names of the tools. */
const NAME = "n2n-nexus";

/**
 * Returns the server of nexus with its name: the user's own entry, or else the installed one.
 * @param {[string, Server][]} configured
 * @returns {[string, Server]}
 */
function nexusServer(configured) {
  const own = configured.find(
    ([, { command, url }]) =>
      /(^|[/ ])nexus(-client)? mcp( |$)/.test(command?.join(" ") ?? "") ||
      /:5688\/mcp\b/.test(url ?? ""),
  );
  const { command, args, env } = settings.mcpServers[NAME];
  const installed = { type: "local", command: [command, ...args], environment: env };
  return own ?? [NAME, installed];
}

/**
 * Adds the MCP server, and introduces each session at its first prompt. `tui.js` does the rest.
 * @param {Context} context
 */
async function setup({ mcp, session }) {
  await mcp.transform((servers) => {
    const [name, entry] = nexusServer(servers.list());
    // Code mode would hide the tools that notices name.
    servers.set(name, { ...entry, codemode: entry.codemode ?? false });
  });
  const introduced = new Set();
  /** @param {string} sessionID */
  const introduce = async (sessionID) => {
    if (introduced.has(sessionID)) return;
    introduced.add(sessionID);
    const { parentID, location } = await session.get({ sessionID });
    if (parentID) return;
    const text = await new Conversation(sessionID, location.directory).start("startup");
    if (text) await session.synthetic({ sessionID, text, resume: false });
  };
  // A failure must not block the prompt.
  await session.hook("prompt", ({ sessionID }) => introduce(sessionID).catch(() => {}));
}

/**
 * Returns the hooks that report the turns of OpenCode 1, whose server runs inside the terminal.
 * @param {SessionsV1} sessions
 * @param {string} folder
 */
function turnHooks(sessions, folder) {
  /** @type {Map<string, Conversation>} */
  const conversations = new Map();
  /**
   * The agent and model of each session's last prompt. A wake-up must not leave plan mode.
   * @type {Map<string, object>}
   */
  const choices = new Map();

  /** @param {string} id */
  const open = async (id) => {
    if ((await sessions.get({ path: { id } })).data?.parentID) return undefined;

    // The user has left the other sessions. The new one takes the address of a single one.
    const [left, ...more] = conversations.values();
    const cause = left && !left.isWorking && more.length === 0 ? "clear" : undefined;
    for (const [other, conversation] of conversations) {
      if (conversation.isWorking) continue;
      conversations.delete(other);
      choices.delete(other);
      conversation.end(cause);
    }
    const conversation = new Conversation(id, folder, (text) => {
      const body = { ...choices.get(id), parts: [{ type: "text", text }] };
      return sessions.promptAsync({ path: { id }, body, throwOnError: true });
    });
    conversations.set(id, conversation);
    return conversation.start(cause ?? "startup");
  };

  return {
    /** @type {(call: CallV1, prompt: PromptV1) => Promise<void>} */
    "chat.message": async ({ sessionID }, { message: { agent, model }, parts }) => {
      const introduction = conversations.has(sessionID) ? undefined : await open(sessionID);
      const [conversation, last] = [conversations.get(sessionID), parts.at(-1)];
      if (!conversation || !last) return;
      choices.set(sessionID, { agent, model });
      const notice = await conversation.beginTurn(!last.text?.startsWith(NOTICE));
      const text = [introduction, notice].filter(Boolean).join("\n");
      if (text) parts.push({ ...last, id: `${last.id}n`, type: "text", text, synthetic: true });
    },
    /** @type {(call: CallV1) => Promise<void>} */
    "tool.execute.before": async ({ sessionID }) => {
      // This report tells the node whose call follows.
      await conversations.get(sessionID)?.beforeTool();
    },
    /** @type {(call: CallV1, result?: ResultV1) => Promise<void>} */
    "tool.execute.after": async ({ sessionID }, result) => {
      const text = result && (await conversations.get(sessionID)?.afterTool());
      if (!result || !text) return;
      if (result.content) result.content.push({ type: "text", text });
      else result.output = `${result.output ?? ""}\n\n${text}`;
    },
    /** @type {(input: {event: {type: string, properties: CallV1}}) => Promise<void>} */
    event: async ({ event: { type, properties } }) => {
      if (type !== "session.idle" && type !== "session.error") return;
      const conversation = conversations.get(properties.sessionID);
      if (conversation?.isWorking) await conversation.endTurn(type === "session.error");
    },
  };
}

/** @param {{client: {session: SessionsV1}, directory: string}} context */
async function server({ client, directory }) {
  // `opencode run`, `acp` and `serve` have no terminal, and no worker.
  const isInTerminal = process.argv.some((word) => word.endsWith("/worker.js"));
  return {
    ...(isInTerminal ? turnHooks(client.session, directory) : {}),
    /** @param {{mcp?: Record<string, Server>}} config */
    config: async (config) => {
      const [name, entry] = nexusServer(Object.entries(config.mcp ?? {}));
      config.mcp = { ...config.mcp, [name]: entry };
    },
  };
}

export default { id: "nexus", setup, server };
