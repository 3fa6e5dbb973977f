// Small typed helpers for the document, and the texts that the node gave to the scripts.

/**
 * Returns the element of an event, or its nearest ancestor, that matches a selector.
 * @param {Event} event
 * @param {string} selector
 * @returns {HTMLElement | null}
 */
export function closest(event, selector) {
  return event.target instanceof Element ? /** @type {HTMLElement | null} */ (event.target.closest(selector)) : null;
}

/**
 * Returns all elements that match a selector.
 * @param {string} selector
 * @param {ParentNode} root
 * @returns {HTMLElement[]}
 */
export function all(selector, root = document) {
  return [.../** @type {NodeListOf<HTMLElement>} */ (root.querySelectorAll(selector))];
}

/**
 * Returns an element that the layout always has.
 * @param {string} id
 * @returns {HTMLElement}
 */
export function required(id) {
  const element = document.getElementById(id);
  if (!element) throw new Error(`the page has no #${id}`);
  return element;
}

/**
 * Returns whether an element is displayed. The contents of a closed `details` are not.
 * @param {HTMLElement} element
 * @returns {boolean}
 */
export function isDisplayed(element) {
  return element.checkVisibility?.() ?? element.getClientRects().length > 0;
}

/**
 * Parses HTML from the node into an element that is not part of the page.
 * @param {string} html
 * @returns {HTMLElement}
 */
export function parse(html) {
  const holder = document.createElement("div");
  holder.innerHTML = html;
  return holder;
}

/**
 * Returns 24 random hexadecimal digits.
 * @returns {string}
 */
export function randomId() {
  return [...crypto.getRandomValues(new Uint8Array(12))].map((byte) => byte.toString(16).padStart(2, "0")).join("");
}

/** The part of the page that updates live. */
export const live = required("live");

/**
 * The texts of `script_strings` in node/web/src/layout.rs.
 * @type {Record<string, string>}
 */
export const strings = JSON.parse(live.dataset.strings ?? "{}");
