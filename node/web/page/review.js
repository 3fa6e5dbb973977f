// Opens the form for a comment below a line of a diff, and marks the current file in the tree.
// Without this script, a line's number leads to a page with the same form.
import { all, closest } from "./dom.js";
import { discardNamedDrafts, restoreDrafts, waitingNames } from "./drafts.js";
import { typedFields } from "./morph.js";

const VERDICT_FORMS = "#request-changes form, #approve form";

/**
 * The open forms, and the places where they belong. A form stays open as long as it has text.
 * @type {Map<HTMLElement, { path: string, anchor: string }>}
 */
const editors = new Map();

/**
 * @param {string} path
 * @returns {HTMLElement | undefined}
 */
function findFile(path) {
  return all("[data-file]").find((file) => file.dataset.file === path);
}

/** Puts each form at its place, also after an update has loaded its lines again. */
function placeEditors() {
  for (const [box, { path, anchor }] of editors) {
    const file = findFile(path);
    const link = anchor === "file" ? null : file?.querySelector(`[data-comment="${anchor}"]`);
    // A form whose line is not loaded waits at the top of its file.
    const parent = link?.parentElement ?? file?.querySelector(".review-file-notes");
    if (parent && box.parentElement !== parent) parent.append(box);
    if (link) box.querySelector("textarea")?.previousElementSibling?.replaceChildren(link.ariaLabel ?? "");
    box.querySelector(".review-editor-line")?.toggleAttribute("hidden", Boolean(link));
  }
}

/** @param {(box: HTMLElement) => boolean} shouldClose */
function closeEditors(shouldClose) {
  for (const box of [...editors.keys()].filter(shouldClose)) {
    box.remove();
    editors.delete(box);
  }
}

/**
 * @param {HTMLElement} box
 * @returns {boolean}
 */
function hasText(box) {
  return Boolean(box.querySelector("textarea")?.value.trim());
}

/**
 * Returns the form for a line or a file, which is created unless it is open.
 * @param {string} path
 * @param {string} anchor
 * @returns {HTMLElement | null} null if this page has no such form
 */
function editorAt(path, anchor) {
  for (const [box, place] of editors) if (place.path === path && place.anchor === anchor) return box;
  const template = document.querySelector("template[data-comment-form]");
  if (!(template instanceof HTMLTemplateElement) || !findFile(path)) return null;
  const box = document.createElement("div");
  box.className = "diff-note";
  box.dataset.keep = "";
  box.append(document.importNode(template.content, true));
  box.querySelector("form")?.removeAttribute("id");
  box.querySelector("form")?.setAttribute("data-draft", JSON.stringify([path, anchor]));
  box.querySelector("[name=file]")?.setAttribute("value", path);
  box.querySelector("[name=line]")?.setAttribute("value", anchor === "file" ? "" : anchor);
  editors.set(box, { path, anchor });
  findFile(path)?.querySelector("details")?.setAttribute("open", "");
  return box;
}

/**
 * Opens the form for the line or file of a link, and closes the empty ones.
 * @param {HTMLElement} link
 * @returns {boolean} whether this page has such a form
 */
function openEditor(link) {
  const file = link.closest("[data-file]");
  const box = file && editorAt(file.getAttribute("data-file") ?? "", link.dataset.comment ?? "file");
  if (!box) return false;
  closeEditors((other) => other !== box && !hasText(other));
  document.getElementById("new-comment")?.removeAttribute("id");
  box.querySelector("form")?.setAttribute("id", "new-comment");
  placeEditors();
  focusEditor(box);
  return true;
}

/** @param {HTMLElement} box */
function focusEditor(box) {
  box.closest("[data-file]")?.querySelector("details")?.setAttribute("open", "");
  if (box instanceof HTMLDetailsElement) box.open = true;
  box.querySelector("textarea")?.focus();
}

/** Opens the forms of the comments that were unsent when the page was left. */
function restoreEditors() {
  for (const name of waitingNames()) {
    const [path, anchor] = JSON.parse(name);
    editorAt(path, anchor);
  }
  placeEditors();
  restoreDrafts();
}

/**
 * Asks before a verdict discards unsent comments, and goes to the first of them if the person declines.
 * @param {SubmitEvent} event
 */
function confirmVerdict(event) {
  // The message box of the task's page can request changes too.
  const form = closest(event, event.submitter?.matches("[name=effect][value^='return:']") ? "form" : VERDICT_FORMS);
  const question = all("template[data-unsent]")[0]?.dataset.unsent;
  if (!form || !question) return;
  const edited = all(".review-comment-edit").filter((it) => typedFields(it).length > 0);
  const unsent = all(".review-editor").find(hasText) ?? edited[0];
  if ((!unsent && waitingNames().length === 0) || confirm(question)) {
    discardNamedDrafts();
    closeEditors(() => true);
    for (const edit of edited) edit.querySelector("form")?.reset();
    return;
  }
  event.preventDefault();
  /** @type {HTMLElement | null} */ (form.closest(":popover-open"))?.hidePopover();
  if (unsent) focusEditor(unsent);
}

/**
 * On a narrow screen, a tap on a line turns its number into a button for a thumb.
 * @param {HTMLElement | null} line
 */
function selectLine(line) {
  const wasSelected = line?.hasAttribute("data-local-selected");
  for (const other of all("[data-local-selected].diff-line")) other.removeAttribute("data-local-selected");
  if (!wasSelected && line?.querySelector("[data-comment]")) line.setAttribute("data-local-selected", "");
}

/** @param {MouseEvent} event */
function onClick(event) {
  if (event.ctrlKey || event.metaKey || event.shiftKey || event.altKey) return;
  const link = closest(event, "[data-comment]");
  if (link && openEditor(link)) {
    event.preventDefault();
    selectLine(null);
  } else if (closest(event, "[data-keep] [data-cancel]")) {
    event.preventDefault();
    closeEditors((box) => box === closest(event, "[data-keep]"));
  } else if (closest(event, ".diff-line") && !closest(event, ".diff-note")) {
    selectLine(closest(event, ".diff-line"));
  }
  const edit = closest(event, ".review-comment-edit:not([open])");
  if (edit) {
    event.preventDefault();
    focusEditor(edit);
  }
  const file = closest(event, ".review-tree a[href^='#']")?.getAttribute("href");
  if (file) document.querySelector(`${file} > details`)?.setAttribute("open", "");
}

/** Marks the file at the top of the screen in the tree, and keeps that entry in view. */
function markCurrentFile() {
  const [files, list] = [document.getElementById("review-files"), all(".review-tree-files")[0]];
  if (!files || !list) return;
  const { left, top } = files.getBoundingClientRect();
  const head = document.getElementById("page-head")?.getBoundingClientRect().bottom ?? 0;
  const file = document.elementFromPoint(left + 24, Math.max(top, head, 0) + 24)?.closest(".review-file");
  const link = file && list.querySelector(`a[href="#${file.id}"]`);
  if (!link || link.hasAttribute("data-local-current")) return;
  list.querySelector("[data-local-current]")?.removeAttribute("data-local-current");
  link.setAttribute("data-local-current", "");
  const [entry, visible] = [link.getBoundingClientRect(), list.getBoundingClientRect()];
  if (entry.top < visible.top || entry.bottom > visible.bottom) {
    list.scrollTop += entry.top - visible.top - visible.height / 2;
  }
}

/** Starts the review's behaviour. */
export function startReview() {
  document.addEventListener("click", onClick);
  document.addEventListener("page:updated", restoreEditors);
  // Capturing comes before forms.js sends the form.
  document.addEventListener("submit", confirmVerdict, true);
  // A form is reset once it was sent.
  document.addEventListener("reset", (event) => {
    closeEditors((box) => box === closest(event, "[data-keep]"));
    closest(event, ".review-comment-edit")?.removeAttribute("open");
  });
  document.addEventListener("scroll", markCurrentFile, { passive: true });
  restoreEditors();
}
