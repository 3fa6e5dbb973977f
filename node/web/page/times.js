// Shows times relative to now, in the browser's language and time zone.
import { all, strings } from "./dom.js";

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;

const language = document.documentElement.lang;
// Words must match the page, and dates follow the browser's region.
const relative = new Intl.RelativeTimeFormat(language, { style: "narrow" });
const thisYear = new Intl.DateTimeFormat(navigator.languages, { month: "short", day: "numeric" });
const otherYear = new Intl.DateTimeFormat(navigator.languages, { dateStyle: "medium" });
const exact = new Intl.DateTimeFormat(navigator.languages, { dateStyle: "full", timeStyle: "medium" });

/**
 * @param {Date} date
 * @param {Date} now
 * @returns {string}
 */
function describe(date, now) {
  const distance = date.getTime() - now.getTime();
  const size = Math.abs(distance);
  if (size < MINUTE) return strings.justNow;
  if (size < HOUR) return relative.format(Math.trunc(distance / MINUTE), "minute");
  if (size < DAY) return relative.format(Math.trunc(distance / HOUR), "hour");
  if (size < 7 * DAY) return relative.format(Math.round(distance / DAY), "day");
  return (date.getFullYear() === now.getFullYear() ? thisYear : otherYear).format(date);
}

/**
 * Rewrites the `time` elements below `root`.
 * @param {ParentNode} root
 */
export function localiseTimes(root) {
  const now = new Date();
  for (const time of all("time[datetime]", root)) {
    const date = new Date(time.getAttribute("datetime") ?? "");
    if (Number.isNaN(date.getTime())) continue;
    const text = describe(date, now);
    if (time.textContent !== text) time.textContent = text;
    time.title ||= exact.format(date);
  }
}

/** Keeps the times of the page current. */
export function startTimes() {
  localiseTimes(document);
  setInterval(() => localiseTimes(document), MINUTE / 2);
}
