// Attaches pasted, dropped and chosen images to a task's message. They stay in the browser until the message is sent:
// see node/web/src/tasks/images.rs.
/* global session */
import { all, closest } from "./dom.js";
import { say } from "./notices.js";

/** The longer side of an image that had to be scaled down, in pixels. */
const SIDE_MAX = 2048;
const JPEG_QUALITY = 0.85;
const UPLOAD_TIMEOUT_MS = 120_000;
const IMAGE_NAME = /\.(png|jpe?g|gif|webp)$/i;
const IMAGE_TYPE = /^image\/(png|jpeg|gif|webp)$/;

/**
 * An image of a message that was not sent yet.
 * @typedef {object} UnsentImage
 * @property {string} to The address to upload it to, which names its task.
 * @property {string} preview The object URL of its thumbnail.
 * @property {Promise<Blob | null>} body The bytes to upload; null if it cannot be made small enough.
 */

/** @type {UnsentImage[]} A form can lead to another task's page, so these may belong to several tasks. */
let unsent = [];
let isUploading = false;

/** @returns {{previews: HTMLElement, field: HTMLTextAreaElement} | null} The message box, if the page has one. */
function messageBox() {
  const previews = document.getElementById("image-previews");
  const field = previews?.parentElement?.querySelector("textarea");
  return previews && field ? { previews, field } : null;
}

/** @returns {UnsentImage[]} The images in this page's message box. */
function imagesInBox() {
  const to = messageBox()?.previews.dataset.upload;
  return unsent.filter((image) => image.to === to);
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

/** Shows each unsent image as a button that removes it. */
function showUnsent() {
  const box = messageBox();
  if (!box) return;
  const { previews, field } = box;
  const images = imagesInBox();
  // An image alone is a message.
  field.required = images.length === 0;
  previews.toggleAttribute("data-local-busy", isUploading);
  const shown = images.map((image) => image.preview).join();
  if (previews.dataset.localShown === shown) return;
  previews.dataset.localShown = shown;
  const { removeLabel = "" } = previews.dataset;
  const buttons = images.map((image) => {
    const button = Object.assign(document.createElement("button"), { type: "button", title: removeLabel });
    button.setAttribute("aria-label", removeLabel);
    button.dataset.keep = "";
    button.append(Object.assign(document.createElement("img"), { alt: "", src: image.preview }));
    button.addEventListener("click", () => {
      // The message is on its way with this image.
      if (button.closest("[data-local-sending]")) return;
      forgetImages([image]);
      field.focus();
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
 * Adds an image to the message box.
 * @param {File} file
 */
function attach(file) {
  const settings = messageBox()?.previews.dataset;
  if (!settings) return;
  const { upload: to = "", bytesMax, countMax, tooLarge = "", tooMany = "", notAnImage = "" } = settings;
  const fits = (/** @type {Blob | null} */ blob) => (blob && blob.size <= Number(bytesMax) ? blob : null);
  if (imagesInBox().length >= Number(countMax)) return void say(tooMany);
  if (fits(file) && !IMAGE_TYPE.test(file.type) && !IMAGE_NAME.test(file.name)) return void say(notAnImage);
  const body = fits(file) ? Promise.resolve(file) : scaledDown(file).then(fits, () => null);
  /** @type {UnsentImage} */
  const image = { to, preview: URL.createObjectURL(file), body };
  unsent.push(image);
  showUnsent();
  void image.body.then((blob) => {
    if (blob) return;
    forgetImages([image]);
    say(tooLarge);
  });
}

/**
 * Returns the images that a form has to send.
 * @param {HTMLFormElement} form
 * @returns {UnsentImage[]}
 */
export function imagesOf(form) {
  return form.querySelector("#image-previews") ? imagesInBox() : [];
}

/**
 * Uploads the images of a message. After a failure, it shows the reason.
 * @param {UnsentImage[]} images
 * @returns {Promise<string | null>} The lines that attach them, or null if the message must not be sent.
 */
export async function uploadImages(images) {
  const { prefix = "", notSent = "" } = messageBox()?.previews.dataset ?? /** @type {DOMStringMap} */ ({});
  /** @type {Set<string>} */
  const lines = new Set();
  isUploading = true;
  showUnsent();
  try {
    const bodies = await Promise.all(images.map((image) => image.body));
    // `attach` has said which one is too large.
    if (bodies.includes(null)) return null;
    for (const [index, { to }] of images.entries()) {
      const signal = window.AbortSignal.timeout(UPLOAD_TIMEOUT_MS);
      const response = await fetch(session.url(to), { method: "POST", body: bodies[index], signal });
      const line = await response.text();
      if (!response.ok || !line.startsWith(prefix)) {
        say(response.headers.get("content-type")?.startsWith("text/plain") ? `${notSent} ${line}` : notSent);
        return null;
      }
      lines.add(line);
    }
    return [...lines].join("\n");
  } catch {
    say(notSent);
    return null;
  } finally {
    isUploading = false;
    showUnsent();
  }
}

/**
 * Takes images out of the message box.
 * @param {UnsentImage[]} images
 */
export function forgetImages(images) {
  unsent = unsent.filter((image) => !images.includes(image));
  showUnsent();
  for (const image of images) URL.revokeObjectURL(image.preview);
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
  for (const file of [...data.files]) attach(file);
}

/** Starts attaching and showing images. */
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
    for (const file of [...(target.files ?? [])]) attach(file);
    target.value = "";
  });
  // A draft keeps only its text, so the browser asks before it discards an image.
  addEventListener("beforeunload", (event) => {
    if (imagesInBox().length > 0) event.preventDefault();
  });
  for (const show of [showSent, showUnsent]) {
    document.addEventListener("page:updated", show);
    show();
  }
}
