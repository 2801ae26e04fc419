// What goes along with a message, and is gone from where it was. V8 moves ArrayBuffers; objects of the prelude that can
// move are known by a `Mover` each. `structuredClone` takes the function of the host from here.

const { Map, MapPrototypeGet, MapPrototypeHas, MapPrototypeSet, list } = internal.primordials;
const { structuredClone: hostClone } = host;

/**
 * Knows how the objects of one interface move.
 * @typedef {object} Mover
 * @property {(object: object) => boolean} knows
 * @property {(object: object) => boolean} isDetached it has moved already, or can't move
 * @property {() => object} create one that can take the place of another
 * @property {(from: object, to: object) => void} move
 */

/** @type {Mover[]} */
const movers = list();
internal.movers = movers;

const moverOf = (object) => {
  for (let i = 0; i < movers.length; i++) if (movers[i].knows(object)) return movers[i];
  return undefined;
};

/**
 * What moves with the clone that is under way. A getter in what is cloned can make another one.
 * @type {Map<object, object> | undefined}
 */
let moving = undefined;

/** What stands for an object in the clone that is under way. @returns {object | undefined} */
internal.movedTo = (object) => (moving === undefined ? undefined : MapPrototypeGet(moving, object));

const requireAttached = (moves) => {
  for (let i = 0; i < moves.length; i++) {
    if (moves[i].mover.isDetached(moves[i].from)) {
      throw internal.dataCloneError("an object in the transfer list is locked, or was transferred or closed before");
    }
  }
};

/**
 * @param {unknown} value
 * @param {object[] | undefined} transfer
 * @returns {{ copy: unknown, moved: object[] }} `moved` has what now stands for each object of the list that is no
 *   ArrayBuffer
 */
internal.cloneAndMove = (value, transfer) => {
  const buffers = list();
  const moves = list();
  const replacements = new Map();
  for (let i = 0; transfer !== undefined && i < transfer.length; i++) {
    const from = transfer[i];
    const mover = moverOf(from);
    if (mover === undefined) {
      buffers[buffers.length] = from;
      continue;
    }
    if (MapPrototypeHas(replacements, from)) throw internal.dataCloneError("an object appears twice in the transfer list");
    const to = mover.create();
    MapPrototypeSet(replacements, from, to);
    moves[moves.length] = { from, to, mover };
  }
  requireAttached(moves);
  const outer = moving;
  moving = replacements;
  let copy;
  try {
    copy = hostClone(value, buffers);
  } finally {
    moving = outer;
  }
  // Code of the user's may have run.
  requireAttached(moves);
  const moved = list();
  for (let i = 0; i < moves.length; i++) {
    const { from, mover, to } = moves[i];
    mover.move(from, to);
    moved[i] = to;
  }
  return { copy, moved };
};

host.structuredClone = (value, transfer) => {
  const isPlain = transfer === undefined && moving === undefined;
  return isPlain ? hostClone(value, undefined) : internal.cloneAndMove(value, transfer).copy;
};
