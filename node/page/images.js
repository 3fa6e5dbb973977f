// Attaches pasted, dropped and chosen images to a task's message: see node/web/src/tasks/images.rs.
/* global session */
import { all, closest, strings } from "./dom.js";
import { say } from "./notices.js";

/** The longer side of an image that had to be scaled down, in pixels. */
const SIDE_MAX = 2048;
const JPEG_QUALITY = 0.85;
const UPLOAD_TIMEOUT_MS = 120_000;
const IMAGE_NAME = /\.(png|jpe?g|gif|webp)$/i;

/** The number of images that are being uploaded. */
let uploading = 0;

/** @returns {{previews: HTMLElement, field: HTMLTextAreaElement} | null} The message box, if the page has one. */
function messageBox() {
  const previews = document.getElementById("image-previews");
  const field = previews?.parentElement?.querySelector("textarea");
  return previews && field ? { previews, field } : null;
}

/**
 * Returns a thumbnail that live updates leave in place.
 * @param {string} address
 * @returns {HTMLImageElement}
 */
function thumbnail(address) {
  const image = Object.assign(document.createElement("img"), { alt: "", loading: "lazy", src: session.url(address) });
  image.dataset.keep = "";
  image.addEventListener("error", () => (image.hidden = true));
  return image;
}

/** Adds thumbnails to the links of sent images. */
function showSent() {
  for (const link of all("a.attachment")) {
    const address = link.getAttribute("href") ?? "";
    if (link.dataset.localShown === address) continue;
    link.dataset.localShown = address;
    link.querySelector("img")?.remove();
    if (IMAGE_NAME.test(address)) link.append(thumbnail(address));
  }
}

/** Shows each image of the unsent text as a button that removes it. */
function showUnsent() {
  const box = messageBox();
  if (!box) return;
  const { previews, field } = box;
  const { prefix = "", files, removeLabel = "" } = previews.dataset;
  const lines = field.value.split("\n").filter((line) => line.startsWith(prefix) && IMAGE_NAME.test(line));
  previews.toggleAttribute("data-local-busy", uploading > 0);
  if (previews.dataset.localShown === lines.join()) return;
  previews.dataset.localShown = lines.join();
  const buttons = lines.map((line) => {
    const button = Object.assign(document.createElement("button"), { type: "button", title: removeLabel });
    button.setAttribute("aria-label", removeLabel);
    button.append(thumbnail(`${files}/${encodeURIComponent(line.slice(prefix.length))}`));
    button.addEventListener("click", () => {
      const others = field.value.split("\n").filter((other) => other !== line);
      field.value = others.join("\n").trimStart();
      field.focus();
      showUnsent();
    });
    return button;
  });
  previews.replaceChildren(...buttons);
}

/**
 * Scales down an image that is too large, such as a phone's photo. Returns null if the browser cannot decode it.
 * @param {File} file
 * @returns {Promise<Blob | null>}
 */
async function scaledDown(file) {
  const bitmap = await window.createImageBitmap(file).catch(() => null);
  const canvas = document.createElement("canvas");
  const context = canvas.getContext("2d");
  if (!bitmap || !context) return null;
  const scale = Math.min(1, SIDE_MAX / Math.max(bitmap.width, bitmap.height));
  canvas.width = Math.ceil(bitmap.width * scale);
  canvas.height = Math.ceil(bitmap.height * scale);
  // JPEG would make transparent pixels black.
  context.fillStyle = "white";
  context.fillRect(0, 0, canvas.width, canvas.height);
  context.drawImage(bitmap, 0, 0, canvas.width, canvas.height);
  return new Promise((resolve) => canvas.toBlob(resolve, "image/jpeg", JPEG_QUALITY));
}

/**
 * Uploads an image, and adds its line to the text.
 * @param {File} file
 */
async function upload(file) {
  const box = messageBox();
  if (!box) return;
  const { previews, field } = box;
  const { upload: address = "", bytesMax, tooLarge = "", prefix = "" } = previews.dataset;
  const body = file.size > Number(bytesMax) ? await scaledDown(file) : file;
  if (!body || body.size > Number(bytesMax)) return void say(tooLarge);
  const signal = window.AbortSignal.timeout(UPLOAD_TIMEOUT_MS);
  const response = await fetch(session.url(address), { method: "POST", body, signal });
  const line = await response.text();
  if (!response.ok || !line.startsWith(prefix)) {
    return void say(response.headers.get("content-type")?.startsWith("text/plain") ? line : strings.failed);
  }
  if (field.value.split("\n").includes(line)) return;
  // The caret stays above the new line, so that the person can continue the sentence.
  const { selectionStart, selectionEnd } = field;
  field.value += `\n${line}`;
  field.setSelectionRange(selectionStart, selectionEnd);
  field.dispatchEvent(new Event("input", { bubbles: true }));
}

/** @param {File[]} files */
async function attach(files) {
  uploading += files.length;
  showUnsent();
  for (const file of files) {
    await upload(file).catch(() => say(strings.failed));
    uploading -= 1;
    showUnsent();
  }
}

/**
 * Takes the files of a paste or a drop into the message box.
 * @param {Event} event
 * @param {DataTransfer | null} data
 */
function receive(event, data) {
  if (!data?.files.length || !closest(event, ".task-composer")) return;
  // Office programs copy a picture of the text along with the text.
  if (event.type === "paste" && data.types.includes("text/html") && data.types.includes("text/plain")) return;
  event.preventDefault();
  void attach([...data.files]);
}

/** Starts attaching and showing images. Call it before `startForms`, so that no message leaves without its image. */
export function startImages() {
  document.addEventListener("paste", (event) => receive(event, event.clipboardData));
  document.addEventListener("drop", (event) => receive(event, event.dataTransfer));
  document.addEventListener("dragover", (event) => {
    if (closest(event, ".task-composer") && event.dataTransfer?.types.includes("Files")) event.preventDefault();
  });
  document.addEventListener("click", (event) => {
    if (closest(event, "#attach-image")) document.getElementById("image-files")?.click();
  });
  document.addEventListener("change", ({ target }) => {
    if (!(target instanceof HTMLInputElement) || target.id !== "image-files") return;
    void attach([...(target.files ?? [])]);
    target.value = "";
  });
  document.addEventListener("submit", (event) => {
    if (uploading === 0 || !closest(event, ".task-composer")) return;
    event.preventDefault();
    say(messageBox()?.previews.dataset.uploading ?? "");
  });
  document.addEventListener("input", showUnsent);
  // This event comes before the fields are emptied.
  document.addEventListener("reset", () => setTimeout(showUnsent));
  for (const show of [showSent, showUnsent]) {
    document.addEventListener("page:updated", show);
    show();
  }
}
