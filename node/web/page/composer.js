// Writing and reading in a chat: Enter sends, @ completes names, and seen messages are marked read.
/* global session */
import { all, closest } from "./dom.js";

const LIST_ID = "mention-list";
const SUGGESTIONS_MAX = 6;
const MARK_READ_DELAY_MS = 500;
// The characters of a name are those of `is_allowed` in raft/domain/src/kernel/names.rs.
const MENTION_BEFORE_CARET = /(?:^|[^\w.@#-])@([\w.@#-]*)$/;
const MENTION_CHARS_MAX = 100;

/**
 * The open list of names: its field, the position after the @, and the selected index.
 * @type {{field: HTMLTextAreaElement, list: HTMLElement, start: number, selected: number} | null}
 */
let completion = null;
/** The last request that marked messages as read. */
let marked = "";
let markTimer = 0;

function closeList() {
  completion?.list.remove();
  completion?.field.removeAttribute("aria-controls");
  completion?.field.removeAttribute("aria-activedescendant");
  completion = null;
}

/**
 * Selects a name. The index wraps around.
 * @param {number} index
 */
function select(index) {
  if (!completion) return;
  const options = [...completion.list.children];
  const selected = (index + options.length) % options.length;
  options.forEach((option, at) => option.setAttribute("aria-selected", String(at === selected)));
  completion.selected = selected;
  completion.field.setAttribute("aria-controls", LIST_ID);
  completion.field.setAttribute("aria-activedescendant", `${LIST_ID}-${selected}`);
}

/**
 * Lists the names that match the mention before the caret, those that begin with it first.
 * @param {HTMLTextAreaElement} field
 */
function suggest(field) {
  closeList();
  const caret = field.selectionStart;
  const before = field.value.slice(Math.max(0, caret - MENTION_CHARS_MAX), caret);
  const typed = MENTION_BEFORE_CARET.exec(before)?.[1]?.toLowerCase();
  if (typed === undefined) return;
  /** @param {string} name */
  const position = (name) => name.toLowerCase().indexOf(typed);
  const names = (field.dataset.names ?? "").split("\n").filter((name) => name && position(name) >= 0);
  if (names.length === 0) return;
  names.sort((one, other) => position(one) - position(other) || one.length - other.length);

  const list = Object.assign(document.createElement("div"), { id: LIST_ID, className: LIST_ID });
  list.setAttribute("role", "listbox");
  list.setAttribute("aria-label", field.getAttribute("aria-label") ?? "@");
  list.dataset.keep = "";
  for (const [index, name] of names.slice(0, SUGGESTIONS_MAX).entries()) {
    const option = Object.assign(document.createElement("div"), { id: `${LIST_ID}-${index}`, textContent: name });
    option.setAttribute("role", "option");
    list.append(option);
  }
  field.parentElement?.append(list);
  completion = { field, list, start: caret - typed.length, selected: 0 };
  select(0);
}

/**
 * Completes the mention with the name of an option.
 * @param {Element | undefined} option
 */
function accept(option) {
  if (!completion || !option) return;
  const { field, start } = completion;
  field.setRangeText(`${option.textContent} `, start, Math.max(start, field.selectionStart), "end");
  field.focus();
  field.dispatchEvent(new Event("input", { bubbles: true }));
}

/**
 * Handles a key while the list is open, and returns whether it was one of the list's.
 * @param {string} key
 * @returns {boolean}
 */
function handleListKey(key) {
  if (!completion) return false;
  if (key === "ArrowDown") select(completion.selected + 1);
  else if (key === "ArrowUp") select(completion.selected - 1);
  else if (key === "Enter" || key === "Tab") accept(completion.list.children[completion.selected]);
  else if (key === "Escape") closeList();
  else {
    if (["ArrowLeft", "ArrowRight", "Home", "End"].includes(key)) closeList();
    return false;
  }
  return true;
}

/** @param {KeyboardEvent} event */
function onKey(event) {
  const field = event.target;
  // Safari ends a composition before the key that confirms it, and gives that key the code 229.
  if (!(field instanceof HTMLTextAreaElement) || event.isComposing || event.keyCode === 229) return;
  if (event.shiftKey || event.ctrlKey || event.metaKey || event.altKey) return;
  if (completion?.field === field && handleListKey(event.key)) {
    event.preventDefault();
    event.stopPropagation();
  } else if (event.key === "Enter" && "enterSends" in field.dataset && !matchMedia("(pointer: coarse)").matches) {
    event.preventDefault();
    const button = field.form?.querySelector("button.primary") ?? field.form?.querySelector("button:not([type=button])");
    const hasContent = field.value.trim() || field.form?.querySelector("#image-previews img");
    if (hasContent && button instanceof HTMLButtonElement) button.click();
  }
}

/** Sends the page's form that marks its messages as read, if the reader can see them. */
async function markRead() {
  const form = document.querySelector("form[data-mark-read]");
  if (!(form instanceof HTMLFormElement) || document.hidden || !document.hasFocus()) return;
  const url = session.url(form.action);
  const body = new URLSearchParams([...new FormData(form)].map(([name, value]) => [name, String(value)]));
  body.set("as", document.getElementById("live")?.dataset.person ?? "");
  const request = `${url} ${body}`;
  if (request === marked) return;
  marked = request;
  const response = await fetch(url, { method: "POST", body, redirect: "manual" }).catch(() => null);
  if (response?.type !== "opaqueredirect" && marked === request) marked = "";
}

function markReadSoon() {
  markTimer ||= window.setTimeout(() => {
    markTimer = 0;
    void markRead();
  }, MARK_READ_DELAY_MS);
}

/** Starts the chat's behaviour. */
export function startComposer() {
  // Capturing lets an open list take Escape before the page's shortcuts do.
  document.addEventListener("keydown", onKey, true);
  document.addEventListener("input", (event) => {
    if (event.target instanceof HTMLTextAreaElement && "names" in event.target.dataset) suggest(event.target);
  });
  // The field keeps the focus, and a phone its keyboard.
  document.addEventListener("mousedown", (event) => {
    if (closest(event, `#${LIST_ID}`)) event.preventDefault();
  });
  document.addEventListener("click", (event) => {
    const option = closest(event, `#${LIST_ID} > div`);
    if (option) accept(option);
    else closeList();
  });
  for (const name of ["focusout", "reset"]) document.addEventListener(name, closeList);
  document.addEventListener("page:updated", () => {
    // An update removes the field's attributes that refer to the list.
    if (completion?.list.isConnected) select(completion.selected);
    else closeList();
    markReadSoon();
  });
  document.addEventListener("visibilitychange", markReadSoon);
  addEventListener("focus", markReadSoon);
  markReadSoon();
  all(".chat-target")[0]?.scrollIntoView({ block: "center" });
}
