// What comes with the answer of a call, piece by piece: each is asked for when somebody wants it, or a little before.

const { ObjectHasOwn, Promise, list } = internal.primordials;
const { closeCall, wantPiece } = internal;
const { join, lengthOf } = internal.bytes;
const { toldFailure } = internal.failures;

// While no more than this waits to be read of a body, more is asked for, which may be its end alone; so one that nobody
// reads is over soon, if it is not long. All that are open have so much together.
const AHEAD_BYTES_MAX = 1 << 20;
const ALL_AHEAD_BYTES_MAX = 16 << 20;
let allWaitingBytes = 0;

/**
 * A stream's controller, as far as it is needed here.
 * @typedef {{ enqueue: Function, close: Function, error: Function }} Controller
 */

class Incoming {
  /** The open call; undefined before it is made and after it has ended. */
  call = undefined;
  /** What has come and was not taken. */
  pieces = list();
  isEnded = false;
  /** So many bytes are in `pieces`. */
  #waitingBytes = 0;
  #readsAhead = false;
  /** Why the node gave it up. @type {{ code: string, message: string, host?: string } | undefined} */
  refusal = undefined;
  /** Any other reason why it ended before its time. */
  error = undefined;

  // Who waits: a stream for the next piece, or a promise for the end.
  /** @type {Controller | undefined} */
  #controller = undefined;
  #resolve = undefined;

  /** Called when a piece was wanted, and for one that came with the answer. */
  came(piece, end) {
    if (piece !== undefined && lengthOf(piece) > 0) {
      this.pieces[this.pieces.length] = piece;
      this.#countWaiting(lengthOf(piece));
    }
    if (end !== undefined) {
      if (ObjectHasOwn(end, "error")) this.refusal = end.error;
      this.end(undefined);
    } else if (this.#resolve !== undefined) {
      wantPiece(this.call, false);
    } else if (this.#controller !== undefined) {
      this.give(this.#controller);
    } else if (this.#readsAhead) {
      this.readAhead();
    }
  }
  /** From now on the next piece is asked for before somebody wants it. No run waits for that. */
  readAhead() {
    this.#readsAhead = true;
    const mayHaveMore = this.#waitingBytes <= AHEAD_BYTES_MAX && allWaitingBytes < ALL_AHEAD_BYTES_MAX;
    if (this.call !== undefined && mayHaveMore) wantPiece(this.call, true);
  }
  #countWaiting(bytes) {
    this.#waitingBytes += bytes;
    allWaitingBytes += bytes;
  }
  /** No more will come. */
  end(error) {
    if (this.isEnded) return;
    this.call = undefined;
    this.isEnded = true;
    // What is whole is the memory of whoever has the response.
    this.#countWaiting(-this.#waitingBytes);
    this.error = error;
    if (this.#resolve !== undefined) this.#resolve(undefined);
    else if (this.#controller !== undefined) this.give(this.#controller);
  }

  isWhole() {
    return this.isEnded && this.refusal === undefined && this.error === undefined;
  }
  /** Why it is not whole. What the node said becomes an error only now, so that its stack names who waits for it. */
  reason() {
    if (this.refusal !== undefined) {
      this.error = toldFailure(this.refusal);
      this.refusal = undefined;
    }
    return this.error;
  }

  /** Waits for the end. By then all is in `pieces`, or there is a `reason`. */
  ending() {
    return new Promise((resolve) => {
      if (this.isEnded) {
        resolve(undefined);
        return;
      }
      this.#resolve = resolve;
      wantPiece(this.call, false);
    });
  }
  /** Gives a stream the next piece, now or when it is there. @param {Controller} controller */
  give(controller) {
    const { pieces } = this;
    this.#controller = undefined;
    if (pieces.length > 0) {
      this.pieces = list();
      this.#countWaiting(-this.#waitingBytes);
      controller.enqueue(join(pieces));
      if (this.isWhole()) controller.close();
      else if (this.#readsAhead) this.readAhead();
    } else if (!this.isEnded) {
      this.#controller = controller;
      wantPiece(this.call, false);
    } else if (this.isWhole()) {
      controller.close();
    } else {
      controller.error(this.reason());
    }
  }
  /** Nobody wants the rest. */
  cancel() {
    if (this.call !== undefined) closeCall(this.call);
    this.pieces = list();
    this.end(undefined);
  }
}

internal.Incoming = Incoming;
