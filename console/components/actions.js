// Buttons, forms, dialogs and toasts: everything that runs an action and reports its outcome.

import { randomId } from "../lib/api.js";
import { fill, h, uniqueId } from "../lib/dom.js";
import { errorNotice, isAbort, notice, showErrorIn } from "./basics.js";
import { icon } from "./icons.js";

const TOAST_MS = 4000;

/** The shell adds this region to the page. */
export const toasts = h("div", { class: "toasts", role: "status" });

/** @param {Child} message */
export function toast(message) {
  const element = notice("good", message);
  fill(toasts, element);
  setTimeout(() => element.remove(), TOAST_MS);
}

/** @param {HTMLElement} element */
function showUntilDismissed(element) {
  element.append(button("Dismiss", () => element.remove(), { icon: "close", kind: "quiet icon-only" }));
  fill(toasts, element);
}

/**
 * Shows an error until it is dismissed, so that its request id can be copied.
 * @param {unknown} error
 */
export function reportError(error) {
  if (!isAbort(error)) showUntilDismissed(errorNotice(error));
}

/**
 * Returns a function that runs an action unless an earlier one is unfinished. The element is marked as busy instead of
 * being disabled, which would drop the keyboard focus.
 * @param {Element} element
 * @param {(error: unknown) => void} onError
 */
function exclusive(element, onError) {
  return async (/** @type {() => unknown} */ action) => {
    if (element.hasAttribute("aria-busy")) return;
    element.setAttribute("aria-busy", "true");
    try {
      await action();
    } catch (error) {
      onError(error);
    } finally {
      element.removeAttribute("aria-busy");
    }
  };
}

/**
 * Makes a double click or a held Enter key press one button once. A guard on each button would not do: an action can
 * end between the clicks, and the second one then hits whatever has taken the button's place.
 */
export function ignoreRepeatedPresses() {
  /** @param {Event} event */
  const ignore = (event) => {
    event.preventDefault();
    event.stopPropagation();
  };
  /** @type {(event: Event, selector: string) => boolean} */
  const isIn = ({ target }, selector) => target instanceof Element && target.closest(selector) !== null;
  const once = "button:not([data-repeats])";
  addEventListener("click", (event) => event.detail > 1 && isIn(event, once) && ignore(event), { capture: true });
  /** @param {KeyboardEvent} event */
  const submits = (event) => event.key === "Enter" && (event.ctrlKey || event.metaKey || isIn(event, `${once}, input`));
  addEventListener("keydown", (event) => event.repeat && submits(event) && ignore(event), { capture: true });
}

/**
 * @param {string} label
 * @param {() => unknown} action
 * @param {{ icon?: import("./icons.js").IconName, kind?: string, title?: string, repeats?: boolean }} [options] With
 *   `repeats`, each click of a double click counts, as it should for turning pages.
 */
export function button(label, action, { icon: iconName, kind = "", title, repeats } = {}) {
  const attributes = { type: "button", class: `button ${kind}`, title: title ?? (kind.includes("icon-only") && label), "data-repeats": repeats };
  const element = h("button", attributes, iconName && icon(iconName), h("span", "", label));
  const run = exclusive(element, reportError);
  element.addEventListener("click", () => run(action));
  return element;
}

/**
 * @param {string} label
 * @param {string} [kind]
 * @param {string} [value] Passed to the form's action, to tell several buttons apart.
 */
export function submitButton(label, kind = "primary", value = "") {
  return h("button", { type: "submit", class: `button ${kind}`, value }, label);
}

/**
 * A form that shows the errors of its action in place.
 * @param {(choice: string) => unknown} action
 * @param {Child} fields
 * @param {Child} buttons
 */
export function form(action, fields, buttons) {
  const errors = h("div", "stack");
  const element = h("form", "stack", fields, errors, h("div", "actions", buttons));
  const run = exclusive(element, showErrorIn(errors));
  element.addEventListener("submit", (event) => {
    event.preventDefault();
    fill(errors);
    run(() => action(event.submitter?.getAttribute("value") ?? ""));
  });
  element.addEventListener("keydown", (event) => {
    // With several submit buttons, a shortcut would choose one of them by accident.
    const hasOneChoice = element.querySelectorAll("[type=submit]").length === 1;
    if (event.key === "Enter" && (event.ctrlKey || event.metaKey) && hasOneChoice) element.requestSubmit();
  });
  return element;
}

/**
 * Lets a person withdraw an action whose requests are waiting to be sent again. The action passes its signal to each
 * request. `withdraw` ends the actions that have started, but not later ones.
 * @param {string} subject Names the action at the start of a sentence.
 */
export function withdrawable(subject) {
  let lifetime = new AbortController();
  return {
    /** @param {(signal: AbortSignal) => unknown} action */
    async run(action) {
      const { signal } = lifetime;
      try {
        await action(signal);
      } catch (error) {
        if (!signal.aborted) throw error;
        showUntilDismissed(notice("warn", `${subject} will not be sent again, but the server may already have received it. Check before you repeat it.`));
      }
    },
    withdraw() {
      lifetime.abort();
      lifetime = new AbortController();
    },
  };
}

/**
 * Opens a modal dialog that closes once its action has succeeded. Closing it earlier withdraws the action, whose
 * `idempotencyKey` is the same for each press of the button.
 * @param {{ title: string, content: Child, confirm: string, kind?: string, action: (signal: AbortSignal, idempotencyKey: string) => unknown }} options
 */
export function openDialog({ title, content, confirm, kind, action }) {
  const titleId = uniqueId();
  const dialog = h("dialog", { "aria-labelledby": titleId }, h("h2", { id: titleId }, title));
  const sending = withdrawable(`“${confirm}”`);
  const idempotencyKey = randomId();
  const submit = async () => {
    await sending.run((signal) => action(signal, idempotencyKey));
    dialog.close();
  };
  dialog.append(form(submit, content, [button("Cancel", () => dialog.close()), submitButton(confirm, kind)]));
  dialog.addEventListener("close", () => {
    sending.withdraw();
    dialog.remove();
  });
  document.body.append(dialog);
  dialog.showModal();
}

/** @param {string} text */
export async function copyText(text) {
  if (navigator.clipboard) {
    await navigator.clipboard.writeText(text);
    toast("Copied");
    return;
  }
  // The clipboard API does not exist on pages that are served over plain HTTP.
  const content = h("textarea", { readonly: true, rows: 8, class: "mono", "aria-label": "Text to copy" }, text);
  openDialog({ title: "Copy this text", content, confirm: "Done", action: () => {} });
  content.select();
}

/**
 * Makes `zone` accept dropped files, and returns a button that picks files with the keyboard.
 * @param {HTMLElement} zone
 * @param {(files: File[]) => Promise<void>} receive
 */
export function fileDrop(zone, receive) {
  /** Files from different folders, or with names that the browser cannot decode, may have one name. @param {File[]} files */
  const receiveDistinct = async (files) => {
    const names = new Set();
    for (const { name } of files) {
      if (names.has(name)) throw new Error(`Nothing was uploaded, because several of the files are named ${name}. Rename them first.`);
      names.add(name);
    }
    await receive(files);
  };
  zone.addEventListener("dragover", (event) => {
    if (!event.dataTransfer?.types.includes("Files")) return;
    event.preventDefault();
    zone.classList.add("dropping");
  });
  zone.addEventListener("dragleave", () => zone.classList.remove("dropping"));
  zone.addEventListener("drop", (event) => {
    zone.classList.remove("dropping");
    if (!event.dataTransfer?.files.length) return;
    event.preventDefault();
    receiveDistinct([...event.dataTransfer.files]).catch(reportError);
  });
  const input = h("input", { type: "file", multiple: true, hidden: true });
  input.addEventListener("change", () => {
    receiveDistinct([...(input.files ?? [])]).catch(reportError);
    input.value = "";
  });
  return [button("Upload", () => input.click(), { icon: "upload", title: "Choose files, or drop them on this page" }), input];
}
