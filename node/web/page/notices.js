// The notice in the corner of the screen: errors, and the results of forms.
import { all, closest, required, strings } from "./dom.js";

/** Removes the notice. */
export function clearNotice() {
  for (const toast of all(".toast")) toast.remove();
}

/**
 * Shows a notice. An open dialog would cover it, so then it goes into the dialog.
 * @param {HTMLElement} toast
 */
export function showNotice(toast) {
  clearNotice();
  toast.dataset.keep = "";
  const dialog = document.querySelector(".dialog:popover-open");
  (dialog ?? required("notice")).append(toast);
  if (!dialog) return;
  toast.role = "alert";
  toast.scrollIntoView({ block: "nearest" });
}

/**
 * Shows a text as a notice.
 * @param {string} text
 * @param {string} typed Text that the person had typed, and may want to copy.
 * @returns {HTMLElement}
 */
export function say(text, typed = "") {
  const body = document.createElement("div");
  body.append(text);
  if (typed) body.append(Object.assign(document.createElement("pre"), { className: "output", textContent: typed }));
  const close = Object.assign(document.createElement("button"), { className: "close", type: "button" });
  close.append(strings.close);
  const toast = Object.assign(document.createElement("div"), { className: "toast" });
  toast.append(body, close);
  showNotice(toast);
  return toast;
}

/** Lets notices be closed. */
export function startNotices() {
  document.addEventListener("click", (event) => closest(event, ".toast .close") && clearNotice());
}
