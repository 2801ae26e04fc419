// Replaces the worker behind Zensical's search dialog. Zensical's own requires every word of a query, does not know that
// "keys" and "key" are one word, and cannot prefer a guide to the changelog.
//
// The messages are those of the pinned version of Zensical. tests/product/site/test_search.py checks them in a browser.

/**
 * A section of a page, from search.json. search_index.py adds `weight` and `keywords`.
 * @typedef {{location: string, title: string, text: string, weight: number, keywords: string}} Section
 * @typedef {{id: number, score: number, terms: string[]}} Hit
 * @typedef {{search(query: string, options?: object): Hit[]}} Index
 * @typedef {{id: number, matches: object[]}} Result
 */

const MESSAGE = { setUp: 0, ready: 1, query: 2, results: 3, failed: 4 };
const RESULTS_MAX = 20;
const WORD = /[\p{L}\p{N}]+(?:\.\d+)*/gu;
// A flag, a field or an error code is also indexed whole, so that its exact name beats its parts.
const COMPOUND = /[\p{L}\p{N}]+(?:[-_][\p{L}\p{N}]+)+/gu;
const MARKUP = /<[^>]*>|&#?\w+;/g;
const STOP_WORDS = new Set(
  "a an and are as at be by can do does for from how i if in is it my of on or our should that the this to we what when where which with you your".split(" "),
);

/** Replaces tags and entities with as many spaces, so that offsets stay valid. @param {string} html */
function plainText(html) {
  return html.replace(MARKUP, (markup) => " ".repeat(markup.length));
}

/** @param {string} text */
function tokenize(text) {
  return [...(text.match(WORD) ?? []), ...(text.match(COMPOUND) ?? [])];
}

/** @param {Section} section */
function pageOf(section) {
  return section.location.split("#")[0];
}

/**
 * @param {Section[]} sections
 * @returns {Promise<(query: string) => Result[]>}
 */
async function createSearch(sections) {
  const libraries = ["minisearch.js", "stemmer.js"].map((name) => import(new URL(name, self.location.href).href));
  const [{ default: MiniSearch }, { stemmer }] = await Promise.all(libraries);

  /** @type {Map<string, string>} */
  const stems = new Map();
  /** @param {string} word */
  function processTerm(word) {
    const lower = word.toLowerCase();
    if (!stems.has(lower)) stems.set(lower, STOP_WORDS.has(lower) ? "" : stemmer(lower));
    return stems.get(lower) ?? "";
  }

  /** @param {object[]} documents @param {Record<string, number>} boost @returns {Index} */
  function createIndex(documents, boost) {
    const index = new MiniSearch({ fields: Object.keys(boost), tokenize, processTerm, searchOptions: { boost } });
    index.addAll(documents);
    return index;
  }

  const documents = sections.map((section, id) => ({ ...section, id, title: plainText(section.title), text: plainText(section.text) }));
  /** Each page has the id of its first section. @type {Map<string, Section & {id: number, headings: string}>} */
  const pages = new Map();
  for (const document of documents) {
    const page = pages.get(pageOf(document));
    if (page) {
      page.headings += ` ${document.title}`;
      page.keywords += ` ${document.keywords}`;
      page.text += ` ${document.text}`;
    } else {
      pages.set(pageOf(document), { ...document, headings: "" });
    }
  }
  const pageIndex = createIndex([...pages.values()], { title: 2, keywords: 2, headings: 1, text: 1.5 });
  const sectionIndex = createIndex(documents, { title: 1.5, keywords: 2, text: 1 });

  /** @param {"title" | "text"} field @param {Hit} hit */
  function highlight(field, hit) {
    const words = [...documents[hit.id][field].matchAll(WORD)].filter((word) => hit.terms.includes(processTerm(word[0])));
    // The dialog underlines `value` characters of a range.
    const ranges = words.map((word) => ({ start: word.index, end: word.index + word[0].length, value: word[0].length }));
    return { field, value: { highlight: { ranges } } };
  }

  return (query) => {
    // Only a word that the manual lacks is taken to be unfinished or misspelled.
    /** @param {string} term */
    const isUnknown = (term) => pageIndex.search(term, { tokenize: () => [term], processTerm: () => term }).length === 0;
    const options = { prefix: isUnknown, fuzzy: (/** @type {string} */ term) => term.length > 4 && isUnknown(term) && 0.25 };
    const pageScores = new Map(pageIndex.search(query, options).map((hit) => [pageOf(sections[hit.id]), hit.score]));
    // Each page appears once, with its best section. Hits arrive best first.
    /** @type {Map<string, Hit>} */
    const best = new Map();
    for (const hit of sectionIndex.search(query, options)) {
      const page = pageOf(sections[hit.id]);
      if (!best.has(page)) best.set(page, { ...hit, score: (hit.score + (pageScores.get(page) ?? 0)) * sections[hit.id].weight });
    }
    const hits = [...best.values()].sort((first, second) => second.score - first.score).slice(0, RESULTS_MAX);
    return hits.map((hit) => ({ id: hit.id, matches: [highlight("title", hit), highlight("text", hit)] }));
  };
}

/** @type {(query: string) => Result[]} */
let search = () => [];

self.onmessage = async (/** @type {MessageEvent} */ { data: message }) => {
  try {
    if (message.type === MESSAGE.setUp) {
      search = await createSearch(message.data.items);
      self.postMessage({ type: MESSAGE.ready });
    } else if (message.type === MESSAGE.query) {
      const items = search(message.data.input);
      self.postMessage({ type: MESSAGE.results, data: { items, pagination: { total: items.length } } });
    }
  } catch (error) {
    console.error(error);
    self.postMessage({ type: MESSAGE.failed });
  }
};
