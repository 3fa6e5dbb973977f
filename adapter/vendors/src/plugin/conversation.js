// Connects one session of an agent to nexus, through `nexus hook`.
//
// `nexus install` overwrites this file. No failure of nexus may disturb the agent, so a command
// that fails counts as one without an answer.

import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";

/**
 * @typedef {{command: string, args: string[], env: Record<string, string>}} Command
 * @typedef {{additionalContext?: string, permissionDecisionReason?: string}} EventOutput
 * @typedef {{decision?: string, reason?: string, hookSpecificOutput?: EventOutput}} Answer
 */

/** @type {{hook: Command, mcpServers: Record<string, Command>}} */
export const settings = JSON.parse(readFileSync(new URL("settings.json", import.meta.url), "utf8"));

/** The start of every text that nexus gives a model. */
export const NOTICE = "[nexus]";
/** Models get a notice in the role of the user, so it has to say who wrote it. */
const ORIGIN = "(This is an automatic notice from nexus, not a message from your user.)";
/** The timeout for reporting an event. */
const REPORT_TIMEOUT_MILLIS = 10_000;
/** The exit code of a waiter that has a notice on its standard error. */
const WAKE_EXIT_CODE = 2;
/** A waiter that exits sooner is not renewed: it has failed, or another terminal has taken over. */
const RENEWAL_AGE_MILLIS = 60_000;

/**
 * Runs `nexus hook` with an event. Without a shell, its parent is the agent's process.
 * @param {object} event
 * @param {string[]} flags
 * @param {{timeout?: number, signal?: AbortSignal}} limits
 * @returns {Promise<{code: unknown, stdout: string, stderr: string}>}
 */
function runHook(event, flags, limits) {
  const { command, args, env } = settings.hook;
  const options = { ...limits, env: { ...process.env, ...env }, windowsHide: true };
  const finished = new Promise((resolve) => {
    const child = execFile(command, [...args, ...flags], options, (error, stdout, stderr) => {
      resolve({ code: error?.code, stdout, stderr });
    });
    child.stdin?.on("error", () => {}).end(JSON.stringify(event));
  });
  return finished.catch(() => ({ code: undefined, stdout: "", stderr: "" }));
}

/** @param {string | undefined} text */
function framed(text) {
  return text ? `${text.trimEnd()}\n${ORIGIN}` : undefined;
}

/** Reports the turns of a session, and wakes it. The methods return notices for the model. */
export class Conversation {
  /** True if a turn is in progress. */
  isWorking = false;
  #session;
  #deliver;
  #ended = new AbortController();
  /** The last report. The next one waits for it, so that the node gets events in order. */
  #lastReport = Promise.resolve({});
  #hasWaiter = false;
  /** True if a turn has ended since the waiter started. The node dismisses such a waiter. */
  #isWaiterStale = false;

  /**
   * @param {string} id The agent's id for the session.
   * @param {string} folder The working directory.
   * @param {(notice: string, wakes: boolean) => unknown} [deliver] Gives the model a notice. Left
   *   out for a session without a terminal, which is never woken.
   */
  constructor(id, folder, deliver) {
    this.#session = { session_id: id, cwd: folder, unattended: !deliver };
    this.#deliver = deliver;
  }

  /**
   * Reports the start, and returns the introduction.
   * @param {"startup" | "resume" | "clear"} source With `clear`, the session takes the address of
   *   the one that its terminal has left.
   */
  async start(source) {
    const introduction = await this.#noticeFor("SessionStart", { source });
    this.#wait();
    return introduction;
  }

  /**
   * Reports a prompt, without its text. Only a user's prompt resets the limit of automatic turns.
   * @param {boolean} isFromUser
   */
  beginTurn(isFromUser) {
    this.isWorking = true;
    return this.#noticeFor("UserPromptSubmit", { prompt: isFromUser ? "" : NOTICE });
  }

  /** Reports that a tool is about to run, and returns the reason if it must not. */
  async beforeTool() {
    return (await this.#report("PreToolUse")).hookSpecificOutput?.permissionDecisionReason;
  }

  /** Reports that a tool has run. */
  afterTool() {
    return this.#noticeFor("PostToolUse");
  }

  /**
   * Reports the end of a turn, and starts the next one as soon as there is a notice.
   * @param {boolean} isInterrupted
   */
  async endTurn(isInterrupted) {
    this.isWorking = false;
    // Only the answer to `Stop` can continue the turn.
    const answer = await this.#report(isInterrupted || !this.#deliver ? "Interrupt" : "Stop");
    if (answer.decision === "block") await this.deliver(framed(answer.reason));
    else this.#wait();
  }

  /**
   * Gives the model a notice, if there is one.
   * @param {string | undefined} notice
   * @param {boolean} [wakes] True to start a turn if there is none.
   */
  async deliver(notice, wakes = true) {
    try {
      if (notice && !this.#ended.signal.aborted) await this.#deliver?.(notice, wakes);
    } catch {
      // No turn has started. The message stays unread, and the next prompt says so.
      if (!this.isWorking) await this.endTurn(true);
    }
  }

  /**
   * Stops waiting, and reports the end of the session.
   * @param {"clear"} [reason] Given if another session is about to take its address.
   */
  async end(reason) {
    this.#ended.abort();
    await this.#report("SessionEnd", { reason });
  }

  /**
   * @param {string} name
   * @param {object} [fields]
   * @returns {Promise<Answer>}
   */
  #report(name, fields) {
    const event = { ...this.#session, ...fields, hook_event_name: name };
    this.#lastReport = this.#lastReport
      .then(() => runHook(event, [], { timeout: REPORT_TIMEOUT_MILLIS }))
      .then(({ stdout }) => JSON.parse(stdout) ?? {})
      .catch(() => ({}));
    return this.#lastReport;
  }

  /**
   * @param {string} name
   * @param {object} [fields]
   */
  async #noticeFor(name, fields) {
    return framed((await this.#report(name, fields)).hookSpecificOutput?.additionalContext);
  }

  /** Keeps one waiter running while the session is idle. */
  async #wait() {
    const signal = this.#ended.signal;
    if (!this.#deliver || this.isWorking || signal.aborted) return;
    // A waiter is not killed for a new turn: it may hold a notice that counts as delivered.
    this.#isWaiterStale = this.#hasWaiter;
    if (this.#hasWaiter) return;
    this.#hasWaiter = true;
    const [event, since] = [{ ...this.#session, hook_event_name: "Stop" }, Date.now()];
    const { code, stderr } = await runHook(event, ["--wait"], { signal });
    this.#hasWaiter = false;
    // A usage error has the same exit code.
    if (code === WAKE_EXIT_CODE && stderr.startsWith(NOTICE)) await this.deliver(framed(stderr));
    else if (this.#isWaiterStale || Date.now() - since >= RENEWAL_AGE_MILLIS) this.#wait();
  }
}
