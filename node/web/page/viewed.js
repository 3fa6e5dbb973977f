// Folds the files of a review that the person marks as viewed. This browser stores each mark under a hash of the
// file's changes, so a file that changes again loses its mark.
import { all, closest, live } from "./dom.js";

const STORAGE_KEY = `nexus-viewed ${live.dataset.person}`;
/** The number of stored marks. The oldest ones make room. */
const MARKS_MAX = 5000;

/** @type {Set<string>} */
let marks = new Set();

function load() {
  try {
    marks = new Set(JSON.parse(localStorage.getItem(STORAGE_KEY) ?? "[]"));
  } catch {
    // Without storage, marks last until the page is left.
  }
}

/** Shows the marks. A file is folded or unfolded only when its mark changes, so the person can open a viewed one. */
function showMarks() {
  const links = new Map(all(".review-tree-files a").map((link) => [link.getAttribute("href"), link]));
  for (const box of /** @type {HTMLInputElement[]} */ (all("input[data-viewed]"))) {
    const file = box.closest(".review-file");
    if (!file) continue;
    box.checked = marks.has(box.dataset.viewed ?? "");
    links.get(`#${file.id}`)?.toggleAttribute("data-local-viewed", box.checked);
    if (file.hasAttribute("data-local-viewed") === box.checked) continue;
    file.toggleAttribute("data-local-viewed", box.checked);
    file.querySelector("details")?.toggleAttribute("open", !box.checked);
  }
}

/** @param {Event} event */
function onChange(event) {
  const box = closest(event, "input[data-viewed]");
  if (!(box instanceof HTMLInputElement)) return;
  if (box.checked) marks.add(box.dataset.viewed ?? "");
  else marks.delete(box.dataset.viewed ?? "");
  try {
    localStorage.setItem(STORAGE_KEY, JSON.stringify([...marks].slice(-MARKS_MAX)));
  } catch {
    // The mark still applies to this page.
  }
  showMarks();
}

/** Restores the marks, and follows those of other tabs. */
export function startViewed() {
  document.addEventListener("change", onChange);
  document.addEventListener("page:updated", showMarks);
  addEventListener("storage", (event) => {
    if (event.key !== STORAGE_KEY) return;
    load();
    showMarks();
  });
  load();
  showMarks();
}
