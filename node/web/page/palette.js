// The command palette: filters its commands, and shows search results below them.
import { all, closest, required } from "./dom.js";
import { fetchPart } from "./parts.js";

/** The pause in typing after which a search begins. */
const SEARCH_DELAY = 120;
/** The pause before a search is repeated because an index was not up to date. */
const RETRY_DELAY = 1000;

const palette = /** @type {HTMLDialogElement} */ (required("palette"));
const input = /** @type {HTMLInputElement} */ (palette.querySelector("input"));
const results = required("palette-results");
const searchLink = /** @type {HTMLAnchorElement} */ (required("palette-search").firstElementChild);

let searchTimer = 0;
let search = new AbortController();

/** @returns {HTMLElement[]} */
function items() {
  return all(".palette-item:not([hidden])", palette);
}

/** @returns {number} */
function selectedIndex() {
  return items().findIndex((item) => item.ariaSelected === "true");
}

/** @param {number} index */
function select(index) {
  const shown = items();
  const selected = shown.at(index % shown.length);
  all(".palette-item", palette).forEach((item, at) => {
    item.id = `palette-item-${at}`;
    item.tabIndex = -1;
    item.ariaSelected = String(item === selected);
  });
  input.setAttribute("aria-activedescendant", selected?.id ?? "");
  selected?.scrollIntoView({ block: "nearest" });
}

/** @param {string} query */
async function showResults(query) {
  if (!palette.open) return;
  search = new AbortController();
  const found = await fetchPart(`/search?view=palette&${query}`, search.signal).catch(() => null);
  if (!found?.ok) return;
  const index = selectedIndex();
  results.replaceChildren(...all(".palette-item", found.body));
  select(index);
  if (found.body.querySelector("[data-indexing]")) searchTimer = setTimeout(showResults, RETRY_DELAY, query);
}

function filter() {
  const text = input.value.trim();
  const words = text.toLowerCase().split(/\s+/);
  for (const command of all("#palette-commands .palette-item")) {
    command.hidden = !words.every((word) => command.textContent?.toLowerCase().includes(word));
  }
  const query = new URLSearchParams({ q: text }).toString();
  searchLink.href = `/search?${query}`;
  clearTimeout(searchTimer);
  search.abort();
  if (text) searchTimer = setTimeout(showResults, SEARCH_DELAY, query);
  else results.replaceChildren();
  select(0);
}

/** Opens the palette with an empty field. */
export function openPalette() {
  if (palette.open) return;
  input.value = "";
  palette.showModal();
  filter();
}

/** Starts the palette. */
export function startPalette() {
  input.addEventListener("input", filter);
  input.addEventListener("keydown", (event) => {
    if (event.isComposing) return;
    if (event.key === "Enter") items()[selectedIndex()]?.click();
    else if (event.key === "ArrowDown") select(selectedIndex() + 1);
    else if (event.key === "ArrowUp") select(selectedIndex() - 1);
    else return;
    event.preventDefault();
  });
  document.addEventListener("click", (event) => {
    if (event.target === palette || closest(event, ".palette-item")) palette.close();
    if (!closest(event, "[data-palette]")) return;
    event.preventDefault();
    openPalette();
  });
}
