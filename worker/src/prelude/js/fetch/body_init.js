// What code may give as a body, and the forms that can be read from one.

const {
  ArrayBufferIsView, ReflectGetOwnPropertyDescriptor, SymbolAsyncIterator, TypeError, globalThis, list,
  toUSVString, uncurryThis,
} = internal.primordials;
const { bytesOf, createSearchParams, streams } = internal;
const { bytesOf: bytesOfBlob, isBlob, typeOf } = internal.blobs;
const { Body } = internal.bodies;
const { copy, isBytes } = internal.bytes;
const { entriesOf } = internal.forms;
const { parameterOf } = internal.mime;
const { read: readMultipart, write: writeMultipart } = internal.multipart;
const { decode, typeTag, utf8Encode } = host;

const { forEach, toString } = globalThis.URLSearchParams.prototype;
const eachParam = uncurryThis(forEach);
const queryOf = uncurryThis(toString);
const sizeOf = uncurryThis(ReflectGetOwnPropertyDescriptor(globalThis.URLSearchParams.prototype, "size").get);

const FORM_TYPE = "application/x-www-form-urlencoded";

const isSearchParams = (value) => {
  try {
    sizeOf(value);
    return true;
  } catch {
    return false;
  }
};

/** Node converts the chunks of an async iterable with `Buffer.from`. @param {unknown} chunk */
const chunkBytes = (chunk) => {
  if (typeof chunk === "string") return utf8Encode(chunk);
  return isBytes(chunk) ? chunk : copy(internal.modules.requireBuiltin("buffer").Buffer.from(chunk));
};

/**
 * The body that code gives with a request or a response.
 * @param {unknown} init neither null nor undefined
 * @param {string} what
 */
const from = (init, what) => {
  if (typeof init === "string") return new Body(utf8Encode(init), "text/plain;charset=UTF-8");
  if (typeof init === "object" || typeof init === "function") {
    if (isBlob(init)) {
      const body = new Body(bytesOfBlob(init), typeOf(init) || undefined);
      body.isShared = true;
      return body;
    }
    if (ArrayBufferIsView(init) || typeTag(init) === "ArrayBuffer") {
      return new Body(copy(bytesOf(init, what)), undefined);
    }
    const entries = entriesOf(init);
    if (entries !== undefined) {
      const { bytes, type } = writeMultipart(entries);
      return new Body(bytes, type);
    }
    if (streams.isReadableStream(init)) {
      if (streams.isDisturbed(init) || streams.isLocked(init)) {
        throw new TypeError(`${what}: the stream was read already, or is locked by a reader`);
      }
      return Body.ofStream(init);
    }
    if (isSearchParams(init)) return new Body(utf8Encode(queryOf(init)), `${FORM_TYPE};charset=UTF-8`);
    // Not in the standard, but Node takes these too.
    if (typeof init[SymbolAsyncIterator] === "function") return Body.ofStream(streams.streamOf(init, chunkBytes));
  }
  return new Body(utf8Encode(toUSVString(init)), "text/plain;charset=UTF-8");
};

/**
 * The entries of a form, names and values in turn.
 * @param {Uint8Array} bytes nobody changes them from now on
 * @param {{ essence: string, parameters: string[] } | undefined} type
 */
const readForm = (bytes, type) => {
  if (type !== undefined && type.essence === "multipart/form-data") {
    const boundary = parameterOf(type, "boundary");
    const entries = boundary === undefined ? undefined : readMultipart(bytes, boundary);
    if (entries === undefined) {
      throw new TypeError("The body cannot be parsed as multipart/form-data");
    }
    return entries;
  }
  if (type !== undefined && type.essence === FORM_TYPE) {
    const entries = list();
    eachParam(createSearchParams(decode("utf-8", bytes, false, true)), (value, name) => {
      entries[entries.length] = name;
      entries[entries.length] = value;
    });
    return entries;
  }
  throw new TypeError(`The body is not form data: its content-type is neither multipart/form-data nor ${FORM_TYPE}`);
};

internal.bodies.from = from;
internal.bodies.readForm = readForm;
