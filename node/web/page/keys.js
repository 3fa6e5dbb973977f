// Keyboard shortcuts, and the current row of a list. node/web/src/navigation.rs lists the keys.
/* global session */
import { all, closest, isDisplayed, required } from "./dom.js";
import { clearNotice } from "./notices.js";
import { openPalette } from "./palette.js";

/** The time within which a key counts as the second one after `g`. */
const SEQUENCE_TIMEOUT = 1500;
/** The time for which a row ignores keys after it has replaced another, so that nothing is answered unseen. */
const SETTLE_DURATION = 500;
const TEXT_FIELDS = "textarea, select, input:not([type=checkbox], [type=radio])";

/** @type {HTMLElement | null} */
let current = null;
let currentIndex = 0;
let settledAt = 0;
let sequenceEndsAt = 0;
/** @type {HTMLElement | null} The row whose form the person sent last. */
let answered = null;
/** @type {HTMLElement | null} The field that the person is typing in, even if an update has removed it. */
let typingIn = null;
let wasEmpty = true;

/** @returns {HTMLElement[]} */
function rows() {
  return all("[data-row]").filter(isDisplayed);
}

/**
 * Makes a row the current one.
 * @param {HTMLElement | null} row
 */
function mark(row) {
  delete current?.dataset.localCurrent;
  current = row;
  if (!row) return;
  row.dataset.localCurrent = "";
  currentIndex = rows().indexOf(row);
}

/**
 * Moves to a row. One with `data-opens` is open while it is current.
 * @param {HTMLElement} row
 */
function select(row) {
  for (const fold of all("[data-opens] > details")) fold.toggleAttribute("open", fold.parentElement === row);
  mark(row);
  row.tabIndex = -1;
  row.focus({ preventScroll: true });
  row.scrollIntoView({ block: "nearest" });
}

/** @param {number} step */
function move(step) {
  const list = rows();
  const at = current ? list.indexOf(current) : -1;
  const firstInSight = list.find((row) => row.getBoundingClientRect().bottom > required("page-head").offsetHeight);
  const row = at < 0 ? firstInSight : list[at + step];
  if (row) select(row);
}

/**
 * Uses the control with a key: in the current row, or else outside all rows.
 * @param {string} key
 * @returns {boolean} Whether there is one.
 */
function press(key) {
  const controls = all("[data-key]").filter((it) => it.dataset.key === key && isDisplayed(it));
  const inRow = Date.now() < settledAt ? undefined : controls.find((it) => current?.contains(it));
  const control = inRow ?? controls.find((it) => !it.closest("[data-row]"));
  if (control?.matches("textarea, input, select")) control.focus();
  else control?.click();
  return Boolean(control);
}

/**
 * @param {KeyboardEvent} event
 * @returns {boolean} Whether the key was used.
 */
function onShortcut(event) {
  const isInTime = Date.now() < sequenceEndsAt;
  // A late second key was not meant for the current row, so it does nothing.
  const isSecond = isInTime || (sequenceEndsAt > 0 && event.key !== "g");
  sequenceEndsAt = 0;
  if (isSecond) {
    if (isInTime) all("[data-go]").find((link) => link.dataset.go === event.key)?.click();
  } else if (event.key === "g") {
    sequenceEndsAt = Date.now() + SEQUENCE_TIMEOUT;
  } else if (event.key === "/") {
    openPalette();
  } else if (event.key === "?") {
    required("shortcuts").showPopover();
  } else if (event.key === "j" || event.key === "k") {
    move(event.key === "j" ? 1 : -1);
  } else if (event.key === "Enter") {
    if (!current || event.target !== current) return false;
    all("a.row-title, summary, a[href]", current)[0]?.click();
  } else if (event.repeat) {
    return false;
  } else if (!press(event.key)) {
    if (event.key !== "c") return false;
    location.assign(session.url("/tasks#new-task"));
  }
  return true;
}

/** @param {KeyboardEvent} event */
function onKey(event) {
  if (event.defaultPrevented || event.isComposing) return;
  // A field of a dialog that has just closed keeps the focus until the next frame.
  const target = closest(event, TEXT_FIELDS);
  const field = target && isDisplayed(target) ? target : null;
  const hasCommand = event.ctrlKey || event.metaKey;
  const isInDialog = document.querySelector(".dialog:popover-open, dialog[open]");
  if (hasCommand && event.key.toLowerCase() === "k") {
    event.preventDefault();
    openPalette();
  } else if (hasCommand && event.key === "Enter") {
    const form = /** @type {HTMLFormElement | null} */ (closest(event, "form"));
    if (form) event.preventDefault();
    form?.requestSubmit(all("button.primary", form)[0] ?? all("button:not([type=button])", form)[0]);
  } else if (event.key === "Escape") {
    typingIn = null;
    clearNotice();
    for (const menu of all("details.menu[open]")) menu.removeAttribute("open");
    if (!isInDialog) field?.blur();
  } else if (typingIn && !typingIn.isConnected) {
    // The rest of a sentence must not become shortcuts. A click or Escape ends this.
  } else if (!field && !isInDialog && !hasCommand && !event.altKey && onShortcut(event)) {
    event.preventDefault();
  }
}

/** Moves to the row that the URL's fragment names. */
function selectLinkedRow() {
  const row = document.getElementById(location.hash.slice(1));
  if (row?.matches("[data-row]")) select(row);
}

/**
 * Moves on after the current row has gone. If it has gone without this person's answer, the key that they are about to
 * press is meant for it, so no other row takes its place.
 */
function replaceRemovedRow() {
  if (!current || current.isConnected) return;
  const list = rows();
  const next = current === answered ? list[Math.min(currentIndex, list.length - 1)] : null;
  const row = document.getElementById(current.id) ?? next;
  settledAt = Date.now() + SETTLE_DURATION;
  if (row && document.activeElement === document.body) select(row);
  else mark(null);
}

/** Makes the first item that arrives in an empty Inbox the current one. */
function adoptOpenRow() {
  const [row] = all("[data-opens]:has(> [open])");
  const isFirst = wasEmpty;
  wasEmpty = !document.querySelector("[data-opens]");
  if (current || !row || !isFirst) return;
  mark(row);
  settledAt = Date.now() + SETTLE_DURATION;
}

/**
 * Ignores the second click of a double click, which would answer the row that has taken the first one's place.
 * @param {MouseEvent} event
 */
function ignoreSecondClick(event) {
  if (event.detail > 1 && closest(event, ":is([data-opens], .approval) button")) event.preventDefault();
}

/**
 * Scrolls a row that a click opens into view, so that its buttons are not below the screen.
 * @param {MouseEvent} event
 */
function revealOpenedRow(event) {
  const fold = closest(event, "[data-opens] > details:not([open]) > summary")?.parentElement;
  if (fold) requestAnimationFrame(() => fold.scrollIntoView({ block: "nearest" }));
}

/** Starts the shortcuts. */
export function startKeys() {
  // On the window, so that the handlers of a page come first.
  addEventListener("keydown", onKey);
  document.addEventListener("focusin", (event) => {
    const row = closest(event, "[data-opens]");
    if (row) mark(row);
    typingIn = closest(event, TEXT_FIELDS) ?? (typingIn?.isConnected ? null : typingIn);
  });
  document.addEventListener("input", (event) => (typingIn = closest(event, TEXT_FIELDS)));
  document.addEventListener("pointerdown", () => (typingIn = null));
  document.addEventListener("submit", (event) => {
    answered = closest(event, "[data-row]");
    typingIn = null;
  });
  document.addEventListener("page:updated", replaceRemovedRow);
  document.addEventListener("page:updated", adoptOpenRow);
  document.addEventListener("click", ignoreSecondClick);
  document.addEventListener("click", revealOpenedRow);
  addEventListener("hashchange", selectLinkedRow);
  mark(document.querySelector("[data-opens]:has(> [open])"));
  wasEmpty = !document.querySelector("[data-opens]");
  selectLinkedRow();
}
