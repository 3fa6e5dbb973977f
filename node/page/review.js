// Opens the form for a comment below a line of a diff, and marks the current file in the tree.
// Without this script, a line's number leads to a page with the same form.
import { all, closest } from "./dom.js";

/**
 * The open form, and the place where it belongs. There is one at a time.
 * @type {{ box: HTMLElement, fileId: string, anchor: string } | null}
 */
let editor = null;

/** Puts the form at its place, also after an update has loaded its lines again. */
function placeEditor() {
  if (!editor) return;
  const file = document.getElementById(editor.fileId);
  const parent =
    editor.anchor === "file"
      ? file?.querySelector(".review-file-notes")
      : file?.querySelector(`[data-comment="${editor.anchor}"]`)?.parentElement;
  if (parent && editor.box.parentElement !== parent) parent.append(editor.box);
}

function closeEditor() {
  editor?.box.remove();
  editor = null;
}

/**
 * Opens the form for the line or file of a link. Text that was already typed moves along.
 * @param {HTMLElement} link
 * @returns {boolean} whether this page has such a form
 */
function openEditor(link) {
  const template = document.querySelector("template[data-comment-form]");
  const file = link.closest("[data-file]");
  if (!(template instanceof HTMLTemplateElement) || !(file instanceof HTMLElement)) return false;
  const box = document.createElement("div");
  box.className = "diff-note";
  box.dataset.keep = "";
  box.append(document.importNode(template.content, true));
  const text = box.querySelector("textarea");
  if (!text) return false;
  const anchor = link.dataset.comment ?? "file";
  box.querySelector("[name=file]")?.setAttribute("value", file.dataset.file ?? "");
  box.querySelector("[name=line]")?.setAttribute("value", anchor === "file" ? "" : anchor);
  box.querySelector(".review-editor-line")?.toggleAttribute("hidden", anchor !== "file");
  text.previousElementSibling?.replaceChildren(link.getAttribute("aria-label") ?? "");
  text.value = editor?.box.querySelector("textarea")?.value ?? "";
  closeEditor();
  editor = { box, fileId: file.id, anchor };
  file.querySelector("details")?.setAttribute("open", "");
  placeEditor();
  text.focus();
  return true;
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
  } else if (editor && closest(event, "[data-keep] [data-cancel]")) {
    event.preventDefault();
    closeEditor();
  } else if (closest(event, ".diff-line") && !closest(event, ".diff-note")) {
    selectLine(closest(event, ".diff-line"));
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
  document.addEventListener("page:updated", placeEditor);
  // A form is reset once it was sent.
  document.addEventListener("reset", (event) => {
    if (event.target instanceof Node && editor?.box.contains(event.target)) closeEditor();
  });
  document.addEventListener("scroll", markCurrentFile, { passive: true });
}
