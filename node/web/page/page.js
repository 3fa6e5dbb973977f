// Shows new contents in the page, and keeps the title, the icon and the scroll position in step.
import { live, required } from "./dom.js";
import { dropKnownMessages, keepEarlierMessages } from "./history.js";
import { morphChildren } from "./morph.js";
import { localiseTimes } from "./times.js";

/** The distance from the end of a log within which the page follows it, in pixels. */
const FOLLOW_DISTANCE = 80;

const icon = /** @type {HTMLLinkElement} */ (document.querySelector("link[rel=icon]"));
const plainIcon = icon.href;
const root = document.documentElement;

/** Scrolls to the end of the page. */
function scrollToEnd() {
  root.scrollTop = root.scrollHeight;
}

/**
 * Copies into `next` the turns of a transcript that its latest page has left behind, if the person has loaded earlier
 * turns or has scrolled up. The morph then leaves those turns in place.
 * @param {Element} element
 * @param {Element} next
 * @param {boolean} isFollowing
 */
function keepEarlierTurns(element, next, isFollowing) {
  const shown = element.querySelector("#transcript[role=log]");
  const link = next.querySelector("#transcript[role=log] > [id^=before-]");
  if (!shown || !link?.parentElement) return;
  if (isFollowing && !shown.querySelector(":scope > [data-local-loaded]")) return;
  const [turns, latest] = [[...shown.children], [...link.parentElement.children]];
  const first = latest.find((turn) => turn.matches("[id^=entry-]:not(.turn-speaker)"));
  const end = turns.findIndex((turn) => turn.id === first?.id);
  // Without an entry in common, the turns between the two pages would be missing.
  if (end < 0 || turns[0].id === link.id) return;
  const ids = new Set(latest.map((turn) => turn.id));
  const earlier = turns.slice(0, end).filter((turn) => !ids.has(turn.id));
  // The morph ignores the contents of a loaded part, and keeps elements with `data-keep` by itself.
  link.replaceWith(...earlier.map((turn) => turn.cloneNode(!turn.hasAttribute("data-local-loaded"))));
  next.querySelectorAll("#transcript [data-keep]").forEach((copy) => copy.remove());
}

/**
 * Replaces the children of an element with those of `next`.
 * @param {Element} element
 * @param {Element} next
 */
export function update(element, next) {
  const isFollowing = root.scrollHeight - root.clientHeight - root.scrollTop < FOLLOW_DISTANCE;
  const height = root.scrollHeight;
  localiseTimes(next);
  keepEarlierTurns(element, next, isFollowing);
  keepEarlierMessages(element, next, isFollowing);
  dropKnownMessages(element, next);
  morphChildren(element, next);
  document.dispatchEvent(new Event("page:updated"));
  if (isFollowing && root.scrollHeight !== height && document.querySelector("[role=log]")) scrollToEnd();
}

/**
 * Shows a new version of the page, or else the node's notice that there is none.
 * @param {Element} next
 * @param {string} version
 */
export function show(next, version) {
  live.dataset.version = version;
  const isOutdated = version.startsWith("outdated-");
  document.body.classList.toggle("outdated", isOutdated);
  required("outdated").replaceChildren(...(isOutdated ? next.childNodes : []));
  if (isOutdated) return;
  update(live, next);
  showCount(renderedCount());
}

/** @returns {number} The Inbox count that the node rendered into the navigation. */
function renderedCount() {
  return Number(live.querySelector(".sections .count")?.textContent ?? 0);
}

/**
 * Shows the number of Inbox items in the title and the icon.
 * @param {number} count
 */
export function showCount(count) {
  document.title = `${count ? `(${count}) ` : ""}${required("main").dataset.title} · nexus`;
  const address = count ? plainIcon.replace("icon.svg", `count-${Math.min(count, 10)}.svg`) : plainIcon;
  if (icon.href !== address) icon.href = address;
  // This fails unless the page is installed as an app.
  navigator.setAppBadge?.(count).catch(() => {});
}

/** Opens a log at its end, and any other page at its top. */
export function scrollToStart() {
  if (location.hash) return;
  if (document.querySelector("[role=log]")) scrollToEnd();
  else root.scrollTop = 0;
}

/** Prepares the page after it has loaded. */
export function startPage() {
  const head = required("page-head");
  const measure = () => root.style.setProperty("--head", `${head.offsetHeight}px`);
  new ResizeObserver(measure).observe(head);
  measure();
  showCount(renderedCount());
  if (document.querySelector("[role=log]")) scrollToStart();
}
