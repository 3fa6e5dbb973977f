// Shows who will get a task, and when a schedule runs, while its form is filled in: see node/web/src/tasks/preview.rs.
import { closest, strings } from "./dom.js";
import { fetchPart } from "./parts.js";

/** The fields on which a preview depends. */
const FIELDS = "mode project assignee machine agent model profile labels every time_zone browser_zone".split(" ");
/** The pause in typing after which a preview is loaded. */
const TYPING_DELAY_MS = 200;

let request = new AbortController();
let timer = 0;

/** @param {HTMLFormElement} form */
async function refresh(form) {
  const preview = form.querySelector(".task-preview");
  if (!preview) return;
  const data = new FormData(form);
  const query = new URLSearchParams(FIELDS.map((name) => [name, String(data.get(name) ?? "")]));
  request.abort();
  request = new AbortController();
  const { signal } = request;
  let shown = /** @type {HTMLElement} */ (document.createElement("p"));
  try {
    shown = (await fetchPart(`/tasks?preview=yes&${query}`, signal)).body;
  } catch {
    shown.textContent = strings.failed;
  }
  if (signal.aborted) return;
  // A live update restores the preview of the form's defaults, which the stylesheet hides beside this element.
  shown.dataset.keep = "";
  preview.replaceChildren(shown);
}

/** Keeps the previews current, and sends the browser's time zone with a schedule. */
export function startPreview() {
  document.addEventListener("formdata", ({ formData }) => {
    if (formData.has("every")) formData.set("browser_zone", Intl.DateTimeFormat().resolvedOptions().timeZone ?? "");
  });
  document.addEventListener("input", ({ target }) => {
    if (!(target instanceof HTMLInputElement || target instanceof HTMLSelectElement)) return;
    const { form, name } = target;
    if (!form || !FIELDS.includes(name)) return;
    clearTimeout(timer);
    timer = setTimeout(() => refresh(form), TYPING_DELAY_MS);
  });
  const refreshDialog = (/** @type {Event} */ event) => {
    const form = closest(event, ".dialog:popover-open")?.querySelector("form");
    if (form) refresh(form);
  };
  // This event does not bubble.
  document.addEventListener("toggle", refreshDialog, true);
}
