// Sends forms without leaving the page.
/* global session */
import { announce } from "./connection.js";
import { all, closest, live, randomId, required, strings } from "./dom.js";
import { markRefused } from "./drafts.js";
import { forgetImages, imagesOf, uploadImages } from "./images.js";
import { morphChildren } from "./morph.js";
import { clearNotice, say, showNotice } from "./notices.js";
import { scrollToStart, show } from "./page.js";
import { localiseTimes } from "./times.js";

/** The largest request that a browser finishes after its page was left. */
const KEEPALIVE_LENGTH_MAX = 60_000;

/**
 * The texts of each message box at the moments when Enter was pressed while the box was being sent, oldest first.
 * @type {WeakMap<HTMLFormElement, string[]>}
 */
const waitingTexts = new WeakMap();

/**
 * Returns what was typed after a text was sent.
 * @param {string} typed
 * @param {string} sent
 * @returns {string}
 */
function typedAfter(typed, sent) {
  return typed.startsWith(sent) ? typed.slice(sent.length) : typed;
}

/**
 * Returns the page that an address leads to, regardless of its filters.
 * @param {string} address
 * @returns {string}
 */
function place(address) {
  const url = new URL(session.plain(address), location.href);
  return `${url.pathname} ${url.searchParams.has("edit")} ${url.searchParams.get("view")}`;
}

/**
 * Adds the request id and the person to the fields of a form. If the response gets lost, the same fields get the same
 * request id, and have one effect.
 * @param {HTMLFormElement} form
 * @param {URLSearchParams} fields
 */
function identify(form, fields) {
  const sent = JSON.parse(form.dataset.localSent ?? "{}");
  const id = sent.fields === fields.toString() ? sent.id : `page-${randomId()}`;
  form.dataset.localSent = JSON.stringify({ fields: fields.toString(), id });
  fields.set("request", id);
  fields.set("as", live.dataset.person ?? "");
}

/**
 * Empties a form that has succeeded, apart from text that was typed while it was being sent.
 * @param {HTMLFormElement} form
 * @param {URLSearchParams} sent
 */
function reset(form, sent) {
  const fields = /** @type {HTMLInputElement[]} */ (all("textarea, input:not([type])", form));
  const later = fields.filter((it) => it.name && it.value !== sent.get(it.name)).map((it) => ({ it, text: it.value }));
  delete form.dataset.localSent;
  delete form.dataset.kept;
  form.reset();
  for (const { it, text } of later) it.value = typedAfter(text, sent.get(it.name) ?? "");
  form.closest("details.menu")?.removeAttribute("open");
}

/**
 * Marks and focuses the field that a response's error is about, until the person changes it.
 * @param {HTMLFormElement} form
 * @param {Document} page
 */
function markInvalid(form, page) {
  for (const old of all("[aria-invalid]", form)) old.removeAttribute("aria-invalid");
  const field = form.elements.namedItem(all("[data-invalid-field]", page)[0]?.dataset.invalidField ?? "");
  if (!(field instanceof HTMLElement) || field.matches("[type=hidden]")) return;
  field.setAttribute("aria-invalid", "true");
  field.addEventListener("input", () => field.removeAttribute("aria-invalid"), { once: true });
  field.closest("details")?.setAttribute("open", "");
  field.focus({ preventScroll: true });
  // The notice covers the top or the bottom of the screen.
  field.scrollIntoView({ block: "center" });
}

/**
 * Shows the conflicts that a response reports for an editor, and leaves its fields alone.
 * @param {HTMLFormElement} form
 * @param {Document} page
 * @returns {boolean} whether the response is such a report, so that nothing was saved
 */
function showConflicts(form, page) {
  const shown = form.querySelector("[data-conflicts]");
  const next = page.querySelector("form[data-kept] [data-conflicts]");
  if (!shown || !next) return false;
  form.dataset.kept = "";
  localiseTimes(next);
  morphChildren(shown, next);
  return true;
}

/**
 * Asks whether the restored draft of an editor conflicts with what others have saved.
 * @param {HTMLFormElement} form
 */
async function checkDraft(form) {
  const body = new URLSearchParams([...new FormData(form)].map(([name, value]) => [name, String(value)]));
  body.set("check", "yes");
  const response = await fetch(session.url(form.getAttribute("action") ?? location.href), { method: "POST", body });
  showConflicts(form, new DOMParser().parseFromString(await response.text(), "text/html"));
}

/**
 * @param {HTMLFormElement} form
 * @param {HTMLElement | null} button
 * @param {Record<string, string>} replaced The fields to send with another value than they have now.
 */
async function send(form, button, replaced) {
  const body = new URLSearchParams([...new FormData(form, button)].map(([name, value]) => [name, String(value)]));
  for (const [name, value] of Object.entries(replaced)) body.set(name, value);
  const to = button?.getAttribute("formaction") ?? form.getAttribute("action") ?? location.href;
  // A live update may remove the form from its dialog before the response arrives.
  const dialog = /** @type {HTMLElement | null} */ (form.closest(":popover-open"));
  const images = imagesOf(form);
  if (images.length > 0) {
    const lines = await uploadImages(images);
    if (lines === null) return;
    body.set("attachments", lines);
  }
  identify(form, body);
  const keepalive = body.toString().length < KEEPALIVE_LENGTH_MAX;
  const response = await fetch(session.url(to), { method: "POST", body, keepalive });
  const page = new DOMParser().parseFromString(await response.text(), "text/html");
  const next = page.getElementById("live");
  const [toast] = all("#notice .toast", page);
  clearNotice();
  markInvalid(form, page);
  if (response.ok && showConflicts(form, page)) return;
  if (response.ok && next) {
    reset(form, body);
    form.dispatchEvent(new Event("form:sent"));
    forgetImages(images);
    if (dialog?.matches(":popover-open")) dialog.hidePopover();
    const hasMoved = place(response.url) !== place(location.href);
    const url = session.plain(response.url);
    if (hasMoved) history.pushState(null, "", url);
    // The response lacks the filters of this page, which the stream has.
    if (hasMoved || !response.redirected || url === session.plain(location.href).split("#")[0]) {
      show(next, next.dataset.version ?? "");
    }
    // The stream may have sent a newer page than this response has, and does not send it twice.
    announce();
    if (hasMoved || form.matches(".composer:not(.task-composer)")) scrollToStart();
    if (hasMoved) required("main").focus({ preventScroll: true });
  } else {
    if (response.status < 500) delete form.dataset.localSent;
    if (response.status === 409) markRefused(form);
    if (!toast) say(page.querySelector("#main .error")?.textContent ?? strings.failed);
  }
  if (!toast) return;
  localiseTimes(toast);
  showNotice(toast);
}

/**
 * Sends a form, and then each message that was entered in its box meanwhile. After a failure, those stay in the box.
 * @param {HTMLFormElement} form
 * @param {HTMLElement | null} button
 * @param {HTMLTextAreaElement | null} box
 */
async function sendAll(form, button, box) {
  if (!box) return send(form, button, {});
  /** @type {string | undefined} */
  let text = box.value;
  let sentCount = 0;
  const onSent = () => (sentCount += 1);
  form.addEventListener("form:sent", onSent);
  waitingTexts.set(form, []);
  try {
    while (text !== undefined) {
      /** @type {string} */
      const sent = text;
      const countBefore = sentCount;
      // An update may have replaced the button.
      const current = button && !form.contains(button) ? form.querySelector("button.primary") : button;
      await send(form, /** @type {HTMLElement | null} */ (current), { [box.name]: sent });
      if (sentCount === countBefore || !form.isConnected) return;
      const rest = (waitingTexts.get(form) ?? []).map((typed) => typedAfter(typed, sent)).filter((it) => it.trim());
      text = rest.shift();
      waitingTexts.set(form, rest);
    }
  } finally {
    form.removeEventListener("form:sent", onSent);
    waitingTexts.delete(form);
  }
}

/** Takes over all forms that post. */
export function startForms() {
  document.addEventListener("submit", async (event) => {
    const { target: form, submitter } = event;
    if (!(form instanceof HTMLFormElement) || event.defaultPrevented) return;
    event.preventDefault();
    if (form.getAttribute("method") !== "post") {
      const fields = [...new FormData(form, submitter)].map(([name, value]) => [name, String(value)]);
      const query = new URLSearchParams(fields.filter(([, value]) => value));
      const path = session.plain(form.getAttribute("action") ?? location.href).split(/[?#]/)[0];
      return location.assign(session.url(`${path}?${query}`));
    }
    const question = submitter?.dataset.confirm ?? all(":checked[data-confirm]", form)[0]?.dataset.confirm;
    const box = /** @type {HTMLTextAreaElement | null} */ (form.querySelector("textarea[data-enter-sends]"));
    if (box) waitingTexts.get(form)?.push(box.value);
    if ("localSending" in form.dataset || (question && !confirm(question))) return;
    form.dataset.localSending = "";
    try {
      await sendAll(form, submitter, box);
    } catch {
      say(strings.unanswered).classList.add("unanswered");
    } finally {
      delete form.dataset.localSending;
    }
  });
  document.addEventListener("draft:restored", (event) => {
    const form = closest(event, "form:has([data-conflicts])");
    // If the check fails, saving still finds the conflict.
    if (form instanceof HTMLFormElement) checkDraft(form).catch(() => {});
  });
  // A form that led to another page has added an entry to the history. A change of the fragment has too.
  const withoutFragment = () => location.href.split("#")[0];
  let shown = withoutFragment();
  document.addEventListener("page:updated", () => (shown = withoutFragment()));
  addEventListener("popstate", () => withoutFragment() !== shown && location.replace(session.url(location.href)));
}
