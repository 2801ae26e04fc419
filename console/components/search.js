// A search field whose text is part of the view's address.

import { updateAddress } from "../lib/address.js";
import { fill, h } from "../lib/dom.js";

const SEARCH_DELAY_MS = 150;

/**
 * @param {View} view
 * @param {string} label
 * @param {(text: string, signal: AbortSignal) => Child} render The signal aborts when the next search starts.
 */
export function searchField({ query, signal }, label, render) {
  const input = h("input", { type: "search", "aria-label": label, placeholder: label, value: query.get("search") });
  const results = h("div");
  let searcher = new AbortController();
  let timer = 0;

  function search() {
    if (signal.aborted) return;
    searcher.abort();
    searcher = new AbortController();
    updateAddress({ search: input.value });
    fill(results, render(input.value, AbortSignal.any([signal, searcher.signal])));
  }

  input.addEventListener("input", () => {
    clearTimeout(timer);
    timer = setTimeout(search, SEARCH_DELAY_MS);
  });
  search();
  return { input, results, search };
}
