// The nexus extension for pi: reports the turns of each session, and shows notices to the model.
//
// `nexus install` overwrites this file.

import { Conversation } from "../plugin/conversation.js";

/**
 * The parts of pi's extension API that are used here.
 * @typedef {{cwd: string, hasUI: boolean, sessionManager: {getSessionId(): string}}} Context
 * @typedef {{customType: string, content: string, display: boolean}} Message
 * @typedef {object} Events
 * @property {{reason: string}} session_start
 * @property {{messageType?: string}} before_agent_start
 * @property {object} tool_call
 * @property {{parentToolCallId?: string}} tool_result
 * @property {{aborted?: boolean}} agent_settled
 * @property {{reason: string}} session_shutdown
 * @typedef {<Name extends keyof Events>(
 *   name: Name, handler: (event: Events[Name], context: Context) => unknown) => void} Subscribe
 * @typedef {{on: Subscribe, sendMessage(message: Message, options: object): void}} Pi
 */

/** The reasons with which pi leaves one session for another. */
const SWITCH_REASONS = ["new", "resume", "fork"];

/**
 * @param {string} content
 * @param {boolean} display
 * @returns {Message}
 */
function message(content, display) {
  return { customType: "nexus", content, display };
}

/** @param {Pi} pi */
export default function nexus(pi) {
  /** @type {Conversation | undefined} */
  let conversation;
  /**
   * Held until the first turn, so that an unused session stays empty.
   * @type {string | undefined}
   */
  let introduction;
  /** @param {string} notice */
  const deliver = (notice) => {
    pi.sendMessage(message(notice, true), { deliverAs: "steer", triggerTurn: true });
  };

  pi.on("session_start", async ({ reason }, { cwd, hasUI, sessionManager }) => {
    const id = sessionManager.getSessionId();
    conversation = new Conversation(id, cwd, hasUI ? deliver : undefined);
    const source = reason === "startup" ? "startup" : "resume";
    introduction = await conversation.start(SWITCH_REASONS.includes(reason) ? "clear" : source);
  });

  pi.on("before_agent_start", async ({ messageType }) => {
    const notice = await conversation?.beginTurn(messageType !== "custom");
    const text = [introduction, notice].filter(Boolean).join("\n");
    introduction = undefined;
    return text ? { message: message(text, notice !== undefined) } : undefined;
  });

  pi.on("tool_call", async () => {
    const reason = await conversation?.beforeTool();
    return reason ? { block: true, reason, terminate: true } : undefined;
  });

  pi.on("tool_result", async ({ parentToolCallId }) => {
    // A script can call many tools. Its own result follows.
    const notice = parentToolCallId ? undefined : await conversation?.afterTool();
    if (notice) deliver(notice);
  });

  pi.on("agent_settled", ({ aborted }) => conversation?.endTurn(aborted === true));
  pi.on("session_shutdown", ({ reason }) =>
    conversation?.end(SWITCH_REASONS.includes(reason) ? "clear" : undefined),
  );
}
