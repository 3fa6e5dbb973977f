// The part of the nexus plugin that runs in a terminal of OpenCode 2.
//
// Sessions live in a background service, which outlasts the terminals. Turns are reported and
// sessions woken from here, so that a session reacts to messages only while a terminal has it open.
// `nexus install` overwrites this file.

import { Conversation } from "../plugin/conversation.js";

/**
 * The parts of OpenCode's plugin API that are used here.
 * @typedef {{type: string, data?: {sessionID?: string, item?: {type: string}}}} Event
 * @typedef {object} Sessions
 * @property {(id: string) => {location: {directory: string}} | undefined} get
 * @property {(id: string) => string} root
 * @property {(id: string) => string} status
 * @typedef {object} Context
 * @property {{session: {synthetic(input: object): Promise<unknown>}}} client
 * @property {{session: Sessions, listen(on: (event: {details: Event}) => void): () => void}} data
 * @property {{router: {current(): {sessionID?: string}}, tabs: {list(): {sessionID: string}[]}}} ui
 */

/** The interval between checks for opened and closed sessions, for which there is no event. */
const SYNC_INTERVAL_MILLIS = 1_000;
/** The events that end a turn. */
const TURN_ENDS = ["succeeded", "interrupted", "failed"].map((end) => `session.execution.${end}`);

/**
 * The notice that came with the prompt of each running turn. It is held until a tool has run or the
 * turn has ended, because OpenCode resumes an interrupted turn that has pending input.
 * @type {WeakMap<Conversation, Promise<string | undefined>>}
 */
const heldNotices = new WeakMap();

/**
 * @param {Conversation} conversation
 * @param {boolean} wakes
 */
async function releaseNotice(conversation, wakes) {
  const held = heldNotices.get(conversation);
  heldNotices.delete(conversation);
  await conversation.deliver(await held, wakes);
}

/**
 * Reports an event of a session.
 * @param {Conversation} conversation
 * @param {Event} event
 */
async function report(conversation, { type, data }) {
  const isPrompt = type === "session.inbox.enqueued" && data?.item?.type === "user";
  if (isPrompt && conversation.isWorking) {
    await conversation.deliver(await conversation.beginTurn(true));
  } else if (isPrompt || (type === "session.execution.started" && !conversation.isWorking)) {
    heldNotices.set(conversation, conversation.beginTurn(isPrompt));
  } else if (type === "session.tool.success" || type === "session.tool.failed") {
    releaseNotice(conversation, true);
    await conversation.deliver(await conversation.afterTool());
  } else if (TURN_ENDS.includes(type)) {
    const isInterrupted = type !== "session.execution.succeeded";
    releaseNotice(conversation, !isInterrupted);
    await conversation.endTurn(isInterrupted);
  }
}

/** @param {Context} context */
function setup({ client, data, ui }) {
  /**
   * The session on the screen, and those that this terminal has shown and still has a tab for.
   * @type {Map<string, Conversation>}
   */
  const conversations = new Map();
  let hasClosedSession = false;

  /** @param {string} sessionID */
  const open = (sessionID) => {
    const folder = data.session.get(sessionID)?.location.directory;
    if (folder === undefined) return;
    const conversation = new Conversation(sessionID, folder, (text, resume) =>
      client.session.synthetic({ sessionID, text, resume, description: text.split("\n")[0] }),
    );
    // A session in another tab is an agent of its own, and keeps its address.
    const isSuccessor = hasClosedSession && conversations.size === 0;
    conversations.set(sessionID, conversation);
    // The introduction comes from `plugin.js`, which can put it before the prompt.
    conversation.start(isSuccessor ? "clear" : "resume");
    const isRunning = data.session.status(sessionID) === "running";
    if (isRunning) report(conversation, { type: "session.execution.started" });
  };

  const sync = () => {
    const shown = ui.router.current().sessionID;
    const current = shown && data.session.root(shown);
    for (const [id, conversation] of conversations) {
      if (id === current || ui.tabs.list().some((tab) => tab.sessionID === id)) continue;
      conversations.delete(id);
      conversation.end();
      hasClosedSession = true;
    }
    if (current && !conversations.has(current)) open(current);
  };

  const timer = setInterval(sync, SYNC_INTERVAL_MILLIS);
  const unsubscribe = data.listen(({ details }) => {
    const id = details.data?.sessionID;
    if (id === undefined) return;
    if (!conversations.has(id)) sync();
    const conversation = conversations.get(id);
    if (conversation) report(conversation, details);
  });
  return async () => {
    clearInterval(timer);
    unsubscribe();
    await Promise.all([...conversations.values()].map((conversation) => conversation.end()));
  };
}

export default { id: "nexus", setup };
