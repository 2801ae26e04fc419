// What a WebSocket has still to send. A run waits for that, as it does for the body of a request, and for a close to be
// heard by the other side; it does not wait for a socket that is merely open.

const { list } = internal.primordials;
const { currentOrigin, pendingCalls, sendPiece } = internal;

// What `pendingCalls` says of calls that keep a run alive.
const AWAITED = 16;

let busy = 0;
internal.pendingCalls = () => pendingCalls() | (busy > 0 ? AWAITED : 0);

/**
 * A message, or the end.
 * @typedef {{ piece: Uint8Array | string | undefined, bytes: number, end: object | undefined, origin: number }} Item
 */

class SocketOutbox {
  /** What `bufferedAmount` tells: it goes down when the node has taken a message, and never by a close. */
  bytes = 0;
  #call = undefined;
  /** @type {Item[]} */
  #items = list();
  #next = 0;
  #isWanted = false;
  // The last one that was given away, until the node wants the next.
  /** @type {Item | undefined} */
  #underWay = undefined;
  #isClosing = false;
  #isBusy = false;

  opened(call) {
    this.#call = call;
  }
  /** @param {Uint8Array | string} piece nobody changes it any more */
  send(piece, bytes) {
    this.bytes += bytes;
    if (!this.#isClosing) this.#add({ piece, bytes, end: undefined, origin: currentOrigin() });
  }
  /** Nothing goes after this. */
  close(code, reason) {
    this.#isClosing = true;
    const end = { __proto__: null };
    if (code !== undefined) end.code = code;
    if (reason !== undefined) end.reason = reason;
    this.#add({ piece: undefined, bytes: 0, end, origin: currentOrigin() });
  }
  /** The connection is no more. */
  closed() {
    this.#isClosing = true;
    this.#items = list();
    this.#next = 0;
    this.#underWay = undefined;
    this.#setBusy(false);
  }
  wanted() {
    if (this.#underWay !== undefined) this.bytes -= this.#underWay.bytes;
    this.#underWay = undefined;
    this.#isWanted = true;
    this.#give();
  }

  #add(item) {
    this.#items[this.#items.length] = item;
    this.#give();
  }
  #give() {
    const items = this.#items;
    if (this.#isWanted && this.#next < items.length) {
      const item = items[this.#next];
      items[this.#next++] = undefined;
      this.#underWay = item;
      this.#isWanted = false;
      if (this.#next === items.length) {
        this.#items = list();
        this.#next = 0;
      }
      sendPiece(this.#call, item.piece, item.end, item.origin);
    }
    this.#setBusy(this.#isClosing || this.#underWay !== undefined || this.#items.length > 0);
  }
  #setBusy(isBusy) {
    if (this.#isBusy === isBusy) return;
    this.#isBusy = isBusy;
    busy += isBusy ? 1 : -1;
  }
}

internal.SocketOutbox = SocketOutbox;
