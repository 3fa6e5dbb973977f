// Browser notifications for new Inbox items. Only the tab that holds the connection shows them.
/* global session */
import { all, closest, live, strings } from "./dom.js";

/** @typedef {{key: string, title: string, body: string, link: string}} Alert */
/** @typedef {{keys: string[], unseen: Alert[]}} InboxState */

/** The most notifications at a time. One more points to the rest. */
const ALERTS_MAX = 3;
const STORAGE_KEY = `nexus-known-items:${live.dataset.person}`;

/** @type {Map<string, Notification>} */
const shown = new Map();

/** @returns {string} The permission; phones allow notifications only from a service worker. */
function permission() {
  return "Notification" in window && !/Android/.test(navigator.userAgent) ? Notification.permission : "denied";
}

/** @returns {boolean} Whether this browser shows notifications. */
export function showsAlerts() {
  return permission() === "granted";
}

/**
 * Stores the current keys, and returns the previous ones; null on the first visit.
 * @param {string[]} keys
 * @returns {string[] | null}
 */
function swapKnown(keys) {
  try {
    const known = JSON.parse(localStorage.getItem(STORAGE_KEY) ?? "null");
    localStorage.setItem(STORAGE_KEY, JSON.stringify(keys));
    return known;
  } catch {
    return null;
  }
}

/** @param {Alert} alert */
function notify({ key, title, body, link }) {
  const notification = new Notification(title, { body, tag: key });
  shown.set(key, notification);
  notification.addEventListener("click", () => {
    notification.close();
    window.focus();
    // A new tab, if this one has text that leaving it would lose.
    if (all("textarea").some((it) => /** @type {HTMLTextAreaElement} */ (it).value)) open(session.url(link));
    else location.assign(session.url(link));
  });
}

/**
 * Notifies of new items, and withdraws the notifications of settled ones.
 * @param {InboxState} inbox
 * @param {boolean} isReading True if the person is using a tab, where the count tells them.
 */
export function onInbox({ keys, unseen }, isReading) {
  for (const [key, notification] of shown) {
    if (keys.includes(key)) continue;
    notification.close();
    shown.delete(key);
  }
  const known = swapKnown(keys);
  if (!known || isReading || !showsAlerts()) return;
  const added = unseen.filter((alert) => !known.includes(alert.key));
  added.slice(0, ALERTS_MAX).forEach(notify);
  if (added.length > ALERTS_MAX) notify({ key: "more", title: strings.moreWaiting, body: "", link: "/" });
}

/**
 * Handles the controls for the permission.
 * @param {() => void} onChange
 */
export function startAlerts(onChange) {
  const showState = () => all("[data-alerts]").forEach((it) => (it.hidden = it.dataset.alerts !== permission()));
  document.addEventListener("page:updated", showState);
  document.addEventListener("click", async (event) => {
    if (!closest(event, "[data-enable-alerts]")) return;
    await Notification.requestPermission();
    showState();
    onChange();
  });
  showState();
}
