// Small controls: copy buttons, menus, dialogs, and filters that apply at once.
import { all, closest, isDisplayed, strings } from "./dom.js";

/** The time for which a copy button says that it has copied. */
const COPIED_DURATION = 1500;

/** @param {HTMLElement} button */
async function copy(button) {
  const source = button.parentElement?.querySelector("pre, code");
  try {
    await navigator.clipboard.writeText(button.dataset.copy || source?.textContent || "");
    button.dataset.localCopied = strings.copied;
    setTimeout(() => delete button.dataset.localCopied, COPIED_DURATION);
  } catch {
    if (source) getSelection()?.selectAllChildren(source);
  }
}

/** Opens the dialog that the URL's fragment names. */
function openLinkedDialog() {
  const dialog = document.getElementById(location.hash.slice(1));
  if (!dialog?.popover) return;
  history.replaceState(null, "", location.pathname + location.search);
  dialog.showPopover();
}

/**
 * Gives the focus to the menu from which a closed dialog was opened. The browser cannot return it to the menu's item,
 * which is hidden by then.
 * @param {Event} event
 */
function restoreFocus({ target }) {
  if (!(target instanceof HTMLElement) || !target.matches(".dialog:not(:popover-open)")) return;
  const item = all(".menu [popovertarget]").find((it) => it.getAttribute("popovertarget") === target.id);
  const active = document.activeElement;
  const isLost = !active || active === document.body || active === item || target.contains(active);
  if (isLost) item?.closest(".menu")?.querySelector("summary")?.focus({ preventScroll: true });
}

/** Starts all controls. */
export function startControls() {
  document.addEventListener("click", (event) => {
    const button = closest(event, "[data-copy]");
    if (button) copy(button);
    const own = closest(event, "details.menu > summary")?.parentElement;
    for (const menu of all("details.menu[open]")) if (menu !== own) menu.removeAttribute("open");
  });
  document.addEventListener("change", (event) => closest(event, "[data-submit]")?.closest("form")?.requestSubmit());
  const focusDialog = (/** @type {Event} */ { target }) => {
    if (!(target instanceof HTMLElement) || !target.matches(".dialog:popover-open")) return;
    const fields = all("[autofocus], textarea, input:not([type=hidden]), select", target).filter(isDisplayed);
    (fields.find((it) => it.autofocus) ?? fields[0] ?? target).focus();
  };
  // This event does not bubble.
  document.addEventListener("toggle", focusDialog, true);
  document.addEventListener("toggle", restoreFocus, true);
  addEventListener("hashchange", openLinkedDialog);
  openLinkedDialog();
}
