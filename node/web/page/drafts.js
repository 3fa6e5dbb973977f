// Keeps unsent text across reloads and navigation in this tab. If a form's text cannot be kept, the browser asks before
// it leaves the page.
/* global session */
import { all, closest, live } from "./dom.js";
import { typedFields } from "./morph.js";

const STORAGE_KEY = `nexus-drafts ${live.dataset.person}`;
const DRAFTS_MAX = 50;
const STORED_LENGTH_MAX = 2_000_000;
/** The hidden fields that say which version an edit began from. They are restored, so that conflicts are detected. */
const VERSION_FIELD = /^(read_at|revision|epoch|before.*)$/;
/** A form with such a field is never stored: a webhook's URL is a secret. */
const SECRET_FIELDS = "input[type=password], input[type=url]";
const CANCEL_BUTTONS = "[data-cancel], [popovertargetaction=hide], .document-editor .actions a";

/**
 * The stored drafts that are not in a form of this page, oldest first: the key of a form, and its values by field.
 * @type {Map<string, Record<string, string | boolean>>}
 */
let waiting = new Map();
/**
 * The forms that are not stored until the person types in them again.
 * @type {WeakMap<Element, "cancelled" | "refused">}
 */
const excluded = new WeakMap();

/** @returns {HTMLFormElement[]} The forms that post. */
function forms() {
  return /** @type {HTMLFormElement[]} */ (all("form[method=post]"));
}

/** @returns {string} The start of the keys of this page's forms that have a name in `data-draft`. */
function namePrefix() {
  return `${session.plain(location.href).split(/[?#]/)[0]} `;
}

/**
 * Returns a key that is the same for a form on every visit, and differs between forms for different things.
 * @param {HTMLFormElement} form
 * @returns {string}
 */
function keyOf(form) {
  const name = form.getAttribute("data-draft");
  if (name) return namePrefix() + name;
  const url = new URL(session.plain(form.getAttribute("action") ?? location.href), location.href);
  const subject = /** @type {HTMLInputElement[]} */ (all("input[type=hidden]", form))
    .filter((field) => field.name !== "back" && !VERSION_FIELD.test(field.name))
    .map((field) => [field.name, field.value]);
  const action = form.querySelector("[name=do]")?.getAttribute("value");
  return JSON.stringify([url.pathname, form.closest("[id]")?.getAttribute("id"), action, subject]);
}

/**
 * Returns the fields that a draft holds, each with its name in the draft.
 * @param {HTMLFormElement} form
 * @returns {{field: HTMLInputElement, name: string, isChoice: boolean}[]}
 */
function draftFields(form) {
  return /** @type {HTMLInputElement[]} */ (all("textarea[name], input[name], select[name]", form))
    .filter((field) => field.type !== "hidden" || VERSION_FIELD.test(field.name))
    .map((field) => {
      const isChoice = field.type === "checkbox" || field.type === "radio";
      return { field, isChoice, name: isChoice ? `${field.name}=${field.value}` : field.name };
    });
}

/**
 * Returns whether a form with `data-keeps-choices` has a changed checkbox or selection, which alone makes a draft.
 * @param {HTMLFormElement} form
 * @returns {boolean}
 */
function hasChangedChoices(form) {
  const changed = ":checked:not([checked], [selected]), [checked]:not(:checked)";
  return form.hasAttribute("data-keeps-choices") && form.querySelector(changed) !== null;
}

/**
 * Stores the waiting drafts and the unsent text of this page. The oldest drafts make room.
 * @returns {boolean} whether all unsent text of this page can be restored
 */
function save() {
  const drafts = [...waiting];
  let isComplete = true;
  for (const form of forms()) {
    // The browser finishes a request after its page was left.
    if (form.hasAttribute("data-local-sending") || excluded.get(form) === "cancelled") continue;
    if (typedFields(form).length === 0 && !hasChangedChoices(form)) continue;
    if (excluded.has(form) || form.querySelector(SECRET_FIELDS)) {
      isComplete = false;
      continue;
    }
    const values = draftFields(form).map(({ field, name, isChoice }) => [name, isChoice ? field.checked : field.value]);
    drafts.push([keyOf(form), Object.fromEntries(values)]);
  }
  let length = 0;
  const fitting = drafts.reverse().filter((draft, at) => {
    const added = JSON.stringify(draft).length;
    const fits = at < DRAFTS_MAX && length + added <= STORED_LENGTH_MAX;
    if (fits) length += added;
    else if (!waiting.has(draft[0])) isComplete = false;
    return fits;
  });
  try {
    sessionStorage.removeItem(STORAGE_KEY);
    if (fitting.length > 0) sessionStorage.setItem(STORAGE_KEY, JSON.stringify(fitting.reverse()));
    return isComplete;
  } catch {
    return isComplete && drafts.length === waiting.size;
  }
}

/** Puts the waiting drafts into their forms. */
export function restoreDrafts() {
  if (waiting.size === 0) return;
  for (const form of forms()) {
    const key = keyOf(form);
    const values = waiting.get(key);
    if (!values) continue;
    waiting.delete(key);
    for (const { field, name } of draftFields(form)) {
      const value = values[name];
      if (typeof value === "boolean") field.checked = value;
      else if (typeof value === "string") field.value = value;
    }
    // The other scripts may not have started yet.
    queueMicrotask(() => form.dispatchEvent(new Event("draft:restored", { bubbles: true })));
  }
}

/**
 * Returns the `data-draft` names of this page's waiting drafts, whose forms a script has to create.
 * @returns {string[]}
 */
export function waitingNames() {
  const prefix = namePrefix();
  return [...waiting.keys()].filter((key) => key.startsWith(prefix)).map((key) => key.slice(prefix.length));
}

/** Deletes the drafts of `waitingNames`. */
export function discardNamedDrafts() {
  for (const name of waitingNames()) waiting.delete(namePrefix() + name);
}

/**
 * Stops storing a form that the node refused. Its version may be outdated, and a reload must lead to the current one.
 * @param {HTMLFormElement} form
 */
export function markRefused(form) {
  excluded.set(form, "refused");
}

function load() {
  try {
    waiting = new Map(JSON.parse(sessionStorage.getItem(STORAGE_KEY) ?? "[]"));
  } catch {
    waiting = new Map();
  }
  restoreDrafts();
}

/** Restores this page's drafts, and stores them when the page is left or hidden. */
export function startDrafts() {
  load();
  addEventListener("pageshow", (event) => event.persisted && load());
  document.addEventListener("page:updated", restoreDrafts);
  addEventListener("beforeunload", (event) => save() || event.preventDefault());
  // A phone may close a hidden page without another event.
  document.addEventListener("visibilitychange", save);
  addEventListener("pagehide", save);
  for (const name of ["input", "reset"]) {
    document.addEventListener(name, (event) => {
      const form = closest(event, "form");
      if (form) excluded.delete(form);
    });
  }
  // A form is reset once it was sent. This event comes before its fields are emptied.
  document.addEventListener("reset", () => setTimeout(save));
  document.addEventListener("click", (event) => {
    const form = closest(event, CANCEL_BUTTONS)?.closest("form");
    if (form) excluded.set(form, "cancelled");
  });
}
