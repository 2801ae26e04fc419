// Builds DOM nodes. Strings always become text nodes, so no data is ever parsed as HTML.

/**
 * @param {Child} child
 * @returns {(Node | string)[]}
 */
function flatten(child) {
  if (Array.isArray(child)) return child.flatMap(flatten);
  if (child === null || child === undefined || child === false || child === "") return [];
  return [child instanceof Node ? child : String(child)];
}

/**
 * @template {Element} E
 * @param {E} element
 * @param {Attributes} attributes A function becomes an event listener. False, null and undefined are omitted.
 * @param {Child} children
 */
function build(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === "function") element.addEventListener(name.slice("on".length), value);
    else if (value === true) element.setAttribute(name, "");
    else if (value !== false && value !== null && value !== undefined) element.setAttribute(name, String(value));
  }
  return fill(element, children);
}

/**
 * Creates an HTML element.
 * @template {keyof HTMLElementTagNameMap} Tag
 * @param {Tag} tag
 * @param {Attributes | string} [attributes] A string is the class.
 * @param {Child[]} children
 */
export function h(tag, attributes = {}, ...children) {
  return build(document.createElement(tag), typeof attributes === "string" ? { class: attributes || null } : attributes, children);
}

/**
 * Creates an SVG element.
 * @param {string} tag
 * @param {Attributes} attributes
 * @param {Child[]} children
 */
export function svg(tag, attributes, ...children) {
  return build(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, children);
}

/**
 * Replaces an element's children.
 * @template {Element} E
 * @param {E} element
 * @param {Child[]} children
 */
export function fill(element, ...children) {
  const fragment = document.createDocumentFragment();
  for (const child of flatten(children)) fragment.append(child);
  element.replaceChildren(fragment);
  return element;
}

/**
 * Identifies a link or button across renderings.
 * @param {Element | null} control
 */
function controlKey(control) {
  return control?.getAttribute("href") ?? control?.getAttribute("data-key");
}

/**
 * Returns a function that makes `container` show a list of items. The node of an unchanged item is left in place, so
 * that a live update preserves focus, selection and half-filled forms.
 * @template T
 * @param {Element} container
 * @param {(item: T) => Element} render
 * @param {(item: T) => string} [identify] Items with equal identities render alike.
 */
export function liveList(container, render, identify = JSON.stringify) {
  /** @type {Map<string, Element>} */
  let nodes = new Map();
  return (/** @type {T[]} */ items) => {
    const previous = nodes;
    nodes = new Map();
    for (const item of items) {
      const key = identify(item);
      nodes.set(key, previous.get(key) ?? render(item));
    }
    /** @type {string | null | undefined} */
    let focusedKey;
    for (const [key, node] of previous) {
      if (nodes.has(key)) continue;
      if (node.contains(document.activeElement)) focusedKey = controlKey(document.activeElement);
      node.remove();
    }
    let next = container.firstElementChild;
    for (const node of nodes.values()) {
      if (node === next) next = node.nextElementSibling;
      else container.insertBefore(node, next);
    }
    const successor = focusedKey && [...container.querySelectorAll("a, button")].find((control) => controlKey(control) === focusedKey);
    if (successor instanceof HTMLElement) successor.focus({ preventScroll: true });
  };
}

/**
 * Returns a function that re-renders `container` only when it is given a different value.
 * @template T
 * @param {Element} container
 * @param {(value: T) => Child} render
 */
export function liveRegion(container, render) {
  /** @type {string | undefined} */
  let shown;
  return (/** @type {T} */ value) => {
    const key = JSON.stringify([value]);
    if (key !== shown) fill(container, render(value));
    shown = key;
  };
}

let lastId = 0;

/** A document-wide unique id, for linking a label to its control. */
export function uniqueId() {
  return `id-${++lastId}`;
}

/**
 * Scrolls to an element whose content has just changed. On a phone, it may be far from the control that changed it.
 * @param {Element} element
 */
export function reveal(element) {
  const { top } = element.getBoundingClientRect();
  if (top < 0 || top > innerHeight * 0.7) element.scrollIntoView({ block: "center" });
}
