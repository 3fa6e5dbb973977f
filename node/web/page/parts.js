// Loads parts of a page on demand: see `part` in node/web/src/ui.rs.
/* global session */
import { all, closest, parse, strings } from "./dom.js";
import { say } from "./notices.js";
import { update } from "./page.js";

/**
 * Returns the body of a view, or the text of its error.
 * @param {string} url
 * @param {AbortSignal | null} signal
 * @returns {Promise<{ok: boolean, body: HTMLElement}>}
 */
export async function fetchPart(url, signal = null) {
  const response = await fetch(session.url(url), { headers: { "x-nexus-part": "1" }, signal });
  return { ok: response.ok, body: parse(await response.text()) };
}

/**
 * Loads a part, unless it has its current contents or is loading them.
 * @param {HTMLElement} part
 */
async function load(part) {
  const url = part.dataset.part ?? "";
  if (part.dataset.localLoaded === url || part.dataset.localLoading === url) return;
  part.dataset.localLoading = url;
  part.ariaBusy = "true";
  try {
    const { ok, body } = await fetchPart(url);
    if (part.dataset.part !== url || !part.isConnected) return;
    if (!ok) {
      part.dataset.localFailed = url;
      say(body.textContent ?? strings.failed);
      return;
    }
    // Contents that arrive above the screen must not push away what the person is reading.
    const before = part.getBoundingClientRect();
    const isAbove = before.top < innerHeight / 3 && part.closest("[role=log]") && !part.closest("details");
    part.dataset.localLoaded = url;
    update(part, body);
    if (isAbove) scrollBy(0, part.getBoundingClientRect().bottom - before.bottom);
  } catch {
    part.dataset.localFailed = url;
  } finally {
    if (part.dataset.localLoading === url) delete part.dataset.localLoading;
    part.ariaBusy = null;
  }
}

/** Loads parts when they come near the screen, are clicked, or have changed. */
export function startParts() {
  const observer = new IntersectionObserver(
    (entries) => entries.forEach((it) => it.isIntersecting && load(/** @type {HTMLElement} */ (it.target))),
    { rootMargin: "800px" },
  );
  const watch = () => {
    observer.disconnect();
    for (const part of all("[data-part]")) {
      const { part: url, localLoaded, localFailed, automatic } = part.dataset;
      if (localLoaded === url || localFailed === url) continue;
      if (localLoaded !== undefined || automatic !== undefined) observer.observe(part);
    }
  };
  document.addEventListener("page:updated", watch);
  document.addEventListener("click", (event) => {
    const part = closest(event, ".part-link")?.parentElement;
    if (!part) return;
    event.preventDefault();
    load(part);
  });
  watch();
}
