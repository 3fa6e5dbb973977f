// Puts a new version of the page in place. Elements that did not change stay as they are, with their focus, their
// typed text and their open folds.
import { all, strings } from "./dom.js";
import { say } from "./notices.js";

const FIELDS = "textarea, input:not([type=hidden], [type=checkbox], [type=radio])";

/**
 * Returns the fields with text that the person typed. A form with `data-kept` has such text as its default.
 * @param {ParentNode} root
 * @returns {HTMLInputElement[]}
 */
export function typedFields(root) {
  const fields = /** @type {HTMLInputElement[]} */ (all(FIELDS, root));
  return fields.filter((field) => field.value !== field.defaultValue || field.form?.hasAttribute("data-kept"));
}

/**
 * Returns whether an attribute is state of the browser, which the node does not know.
 * @param {Element} element
 * @param {string} name
 * @returns {boolean}
 */
function isLocal(element, name) {
  return (
    name.startsWith("data-local-") ||
    name === "aria-invalid" ||
    (name === "open" && element.nodeName === "DETAILS") ||
    (name === "tabindex" && element.hasAttribute("data-row"))
  );
}

/**
 * @param {Node} node
 * @returns {boolean}
 */
function isKept(node) {
  return node instanceof Element && node.hasAttribute("data-keep");
}

/**
 * @param {Node} node
 * @returns {string}
 */
function idOf(node) {
  // A form's `id` property would be its field of that name.
  return node instanceof Element ? (node.getAttribute("id") ?? "") : "";
}

/**
 * @param {ChildNode} old
 * @param {ChildNode} next
 */
function morph(old, next) {
  if (old.isEqualNode(next)) return;
  if (old.nodeName !== next.nodeName) {
    old.before(next);
    remove(old);
    return;
  }
  if (!(old instanceof Element && next instanceof Element)) {
    if (old.nodeValue !== next.nodeValue) old.nodeValue = next.nodeValue;
    return;
  }
  // A form in use keeps its hidden fields too, which say what the person began from.
  if (old.nodeName === "FORM" && typedFields(old).length > 0) {
    const [shown, current] = [old, next].map((form) => form.querySelector("[data-always-updated]"));
    if (shown && current) morph(shown, current);
    return;
  }
  for (const { name, value } of [...next.attributes]) {
    if (old.getAttribute(name) !== value && !isLocal(old, name)) old.setAttribute(name, value);
  }
  for (const { name } of [...old.attributes]) {
    if (!next.hasAttribute(name) && !isLocal(old, name)) old.removeAttribute(name);
  }
  if (old instanceof HTMLTextAreaElement && next instanceof HTMLTextAreaElement) {
    if (old.defaultValue !== next.defaultValue) old.value = old.defaultValue = next.defaultValue;
  } else if (!(old.hasAttribute("data-part") && old.hasAttribute("data-local-loaded"))) {
    morphChildren(old, next);
  }
}

/**
 * Makes the children of `old` equal to those of `next`, which loses them.
 * @param {Element} old
 * @param {Element} next
 */
export function morphChildren(old, next) {
  const wanted = new Set([...next.children].map(idOf).filter(Boolean));
  const known = new Map([...old.children].map((child) => [idOf(child), child]));
  let at = old.firstChild;
  for (const child of [...next.childNodes]) {
    const id = idOf(child);
    const same = id ? known.get(id) : nextOfKind(at, child);
    known.delete(id);
    if (!same) {
      old.insertBefore(child, at);
      continue;
    }
    // The nodes before it are gone, or come later. It must not move itself, because it may have the focus.
    while (at && at !== same) {
      const passed = at;
      at = at.nextSibling;
      if (wanted.has(idOf(passed))) old.append(passed);
      else remove(passed);
    }
    at = same.nextSibling;
    morph(same, child);
  }
  while (at) {
    const rest = at;
    at = at.nextSibling;
    remove(rest);
  }
}

/**
 * Returns the node that a new child without an id replaces: the next one of its kind that has none.
 * @param {ChildNode | null} from
 * @param {ChildNode} child
 * @returns {ChildNode | null}
 */
function nextOfKind(from, child) {
  if (!(child instanceof Element)) return from?.nodeType === child.nodeType ? from : null;
  let same = from;
  while (same && (idOf(same) || isKept(same) || same.nodeName !== child.nodeName)) same = same.nextSibling;
  return same;
}

/**
 * Removes a node that is gone, and shows any text that the person was typing in it.
 * @param {ChildNode} node
 */
function remove(node) {
  if (isKept(node)) return;
  // The update that a form causes can arrive before its response.
  const isUnsent = (/** @type {HTMLElement} */ field) => !field.closest("[data-local-sending]");
  const fields = node instanceof Element ? typedFields(node).filter(isUnsent) : [];
  const typed = fields.map((field) => field.value.trim()).filter(Boolean);
  node.remove();
  if (typed.length > 0) say(strings.formGone, typed.join("\n\n"));
}
