// node:util/types: what V8 itself says of a value.

const { hasType, typeId, typeTag } = host;

const tagOf = (value) => value === null || (typeof value !== "object" && typeof value !== "function")
  ? ""
  : typeTag(value);
const is = (tag) => {
  const id = typeId(tag);
  return (value) => hasType(value, id);
};
const isAnyOf = (...tags) => tags.map(is).reduce((first, second) => (value) => first(value) || second(value));

const typedArrayName = Object.getOwnPropertyDescriptor(
  Object.getPrototypeOf(Uint8Array.prototype), Symbol.toStringTag,
).get;
const isTypedArrayOf = (name) => (value) => typedArrayName.call(value) === name;

const isGeneratorFunction = (value) => {
  const tag = tagOf(value);
  return tag === "GeneratorFunction" ||
    (tag === "AsyncFunction" && value[Symbol.toStringTag] === "AsyncGeneratorFunction");
};

module.exports = {
  isExternal: is("External"),
  isDate: is("Date"),
  isArgumentsObject: is("Arguments"),
  isBigIntObject: is("BigIntObject"),
  isBooleanObject: is("BooleanObject"),
  isNumberObject: is("NumberObject"),
  isStringObject: is("StringObject"),
  isSymbolObject: is("SymbolObject"),
  isBoxedPrimitive: isAnyOf("BooleanObject", "NumberObject", "StringObject", "SymbolObject", "BigIntObject"),
  isNativeError: is("NativeError"),
  isRegExp: is("RegExp"),
  isAsyncFunction: is("AsyncFunction"),
  isGeneratorFunction,
  isGeneratorObject: is("Generator"),
  isPromise: is("Promise"),
  isMap: is("Map"),
  isSet: is("Set"),
  isMapIterator: is("MapIterator"),
  isSetIterator: is("SetIterator"),
  isWeakMap: is("WeakMap"),
  isWeakSet: is("WeakSet"),
  isArrayBuffer: is("ArrayBuffer"),
  isDataView: is("DataView"),
  isSharedArrayBuffer: is("SharedArrayBuffer"),
  isProxy: is("Proxy"),
  isModuleNamespaceObject: is("ModuleNamespace"),
  isAnyArrayBuffer: isAnyOf("ArrayBuffer", "SharedArrayBuffer"),
  isArrayBufferView: ArrayBuffer.isView,
  isTypedArray: (value) => typedArrayName.call(value) !== undefined,
  isUint8Array: isTypedArrayOf("Uint8Array"),
  isUint8ClampedArray: isTypedArrayOf("Uint8ClampedArray"),
  isUint16Array: isTypedArrayOf("Uint16Array"),
  isUint32Array: isTypedArrayOf("Uint32Array"),
  isInt8Array: isTypedArrayOf("Int8Array"),
  isInt16Array: isTypedArrayOf("Int16Array"),
  isInt32Array: isTypedArrayOf("Int32Array"),
  isFloat16Array: isTypedArrayOf("Float16Array"),
  isFloat32Array: isTypedArrayOf("Float32Array"),
  isFloat64Array: isTypedArrayOf("Float64Array"),
  isBigInt64Array: isTypedArrayOf("BigInt64Array"),
  isBigUint64Array: isTypedArrayOf("BigUint64Array"),
  // The tag is checked first, because deep comparisons ask this of every object.
  isKeyObject: (value) =>
    value?.[Symbol.toStringTag] === "KeyObject" && require("internal:crypto/key_data").isKeyObject(value),
  isCryptoKey: (value) => value instanceof CryptoKey,
};
