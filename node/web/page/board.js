// Moves the cards of the task board, by dragging and with the arrow keys. A move clicks the card's
// control whose data-to names the column, so the board allows exactly what its buttons do.
import { all, closest } from "./dom.js";
import { say } from "./notices.js";

const CARD = ".board-card";
const COLUMN = "[data-column]";

/**
 * Returns the control that leads a card to a column, if there is one.
 * @param {Element | null} card
 * @param {Element | null} column
 * @returns {HTMLElement | null}
 */
function controlFor(card, column) {
  const name = column?.getAttribute("data-column");
  return card && name ? card.querySelector(`[data-to="${name}"]`) : null;
}

/**
 * Focuses the title of a card, or of a column's first card.
 * @param {Element | null} within
 * @returns {boolean} whether there is one
 */
function focusTitle(within) {
  const title = within?.querySelector(".row-title");
  if (title instanceof HTMLElement) title.focus();
  return Boolean(title);
}

/** Lets cards be dragged to the columns that take them. Any other column says why it does not. */
function startDragging() {
  // An update may replace the card while it is dragged, so it is looked up by its id.
  let id = "";
  const card = () => (id ? document.getElementById(id) : null);
  const mark = () => {
    for (const column of all(COLUMN)) column.toggleAttribute("data-local-takes", Boolean(controlFor(card(), column)));
  };
  document.addEventListener("dragstart", (event) => {
    const dragged = closest(event, CARD);
    id = dragged?.id ?? "";
    const title = dragged?.querySelector(".row-title");
    if (title instanceof HTMLAnchorElement) event.dataTransfer?.setData("text/plain", title.href);
    mark();
  });
  document.addEventListener("dragover", (event) => {
    if (id && closest(event, COLUMN)) event.preventDefault();
  });
  document.addEventListener("drop", (event) => {
    if (id) event.preventDefault();
    const [dragged, column] = [card(), closest(event, COLUMN)];
    const control = controlFor(dragged, column);
    if (control) control.click();
    else if (dragged && column && !column.contains(dragged)) say(column.dataset.refusal ?? "");
    id = "";
    mark();
  });
  document.addEventListener("dragend", () => {
    id = "";
    mark();
  });
}

/**
 * Arrow keys go from card to card. With Shift, they move one to the next column that takes it.
 * @param {KeyboardEvent} event
 */
function onKey(event) {
  const card = closest(event, CARD);
  if (!card || !event.key.startsWith("Arrow") || event.altKey || event.ctrlKey || event.metaKey) return;
  event.preventDefault();
  const next = /Right|Down/.test(event.key) ? "nextElementSibling" : "previousElementSibling";
  if (/Up|Down/.test(event.key)) {
    focusTitle(card[next]);
    return;
  }
  for (let column = card.closest(COLUMN)?.[next]; column; column = column[next]) {
    const control = event.shiftKey ? controlFor(card, column) : null;
    control?.click();
    if (control || (!event.shiftKey && focusTitle(column))) return;
  }
}

/** Gives the focus back to a card that has changed its column, which makes it a new element. */
function keepFocus() {
  let id = "";
  document.addEventListener("focusin", (event) => {
    id = closest(event, CARD)?.id ?? "";
  });
  document.addEventListener("pointerdown", () => {
    id = "";
  });
  document.addEventListener("page:updated", () => {
    if (id && document.activeElement === document.body) focusTitle(document.getElementById(id));
  });
}

/** Starts the board's behaviour. */
export function startBoard() {
  startDragging();
  keepFocus();
  document.addEventListener("keydown", onKey);
}
