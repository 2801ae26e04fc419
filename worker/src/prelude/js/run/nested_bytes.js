// Finds the binary values inside a result, which may be images. It runs no getter and no proxy trap.

const {
  ArrayBufferIsView, ArrayIsArray, Map, MapIteratorPrototypeNext, MapPrototypeHas, MapPrototypeSet, MapPrototypeValues,
  MathMin, SetIteratorPrototypeNext, SetPrototypeValues, list,
} = internal.primordials;
const { ownData } = internal;
const { isBlob } = internal.blobs;
const { typeTag } = host;
const { keys: enumerableKeys } = Object;

const DEPTH_MAX = 32;
const LISTED_ITEMS_MAX = 1000;
// Limits the values of each container. After so many in total, no further container is opened, but the open ones are
// finished: a large table must not hide the chart beside it.
const VALUES_MAX = 100000;

/** @typedef {{ found: object[], seen: Map<object, true>, valuesLeft: number }} Search */

/** @param {Search} search @param {object} iterator @param {(iterator: any) => IteratorResult<unknown>} next @param {number} depth */
const visitEntries = (search, iterator, next, depth) => {
  for (let i = 0; i < VALUES_MAX; i++) {
    const step = next(iterator);
    if (step.done) return;
    visit(search, step.value, depth);
  }
};

/** @param {Search} search @param {any} value @param {number} depth */
const visit = (search, value, depth) => {
  search.valuesLeft--;
  if (typeof value !== "object" || value === null || MapPrototypeHas(search.seen, value)) return;
  const tag = typeTag(value);
  if (tag === "Proxy") return;
  const isBinary = tag === "ArrayBuffer" || ArrayBufferIsView(value) || isBlob(value);
  if (!isBinary && (depth === DEPTH_MAX || search.valuesLeft < 0)) return;
  MapPrototypeSet(search.seen, value, true);
  if (isBinary) {
    search.found[search.found.length] = value;
  } else if (tag === "Map") {
    visitEntries(search, MapPrototypeValues(value), MapIteratorPrototypeNext, depth + 1);
  } else if (tag === "Set") {
    visitEntries(search, SetPrototypeValues(value), SetIteratorPrototypeNext, depth + 1);
  } else {
    // Listing the keys of a long array would create a string for each.
    const keys = ArrayIsArray(value) && value.length > LISTED_ITEMS_MAX ? undefined : enumerableKeys(value);
    const count = MathMin((keys ?? value).length, VALUES_MAX);
    for (let i = 0; i < count; i++) visit(search, ownData(value, keys === undefined ? i : keys[i]), depth + 1);
  }
};

internal.nestedBytes = (result) => {
  const search = { found: list(), seen: new Map(), valuesLeft: VALUES_MAX };
  visit(search, result, 0);
  return search.found;
};
