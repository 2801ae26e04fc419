// The value of a run as JSON and as the text that a REPL prints.

const { ArrayIsArray, JSONStringify, StringPrototypeSlice, list } = internal.primordials;
const { TEXT_CHARS_MAX, cutMiddle, quote } = internal.text;
const { JsonWriter, hasJson, inspectInto, newInspection } = internal;
const { utf8Length } = host;

const TOO_LONG = { __proto__: null };
const CIRCULAR = { __proto__: null };

// For %j, which is plain `JSON.stringify`. It stops when its text is sure to be longer than `charsMax`.
internal.boundedJson = (value, charsMax) => {
  let charsLeft = charsMax;
  const ancestors = list();
  try {
    return JSONStringify(value, function (key, item) {
      while (ancestors.length > 0 && ancestors[ancestors.length - 1] !== this) ancestors.length--;
      if (item !== null && typeof item === "object") {
        for (let i = 0; i < ancestors.length; i++) if (ancestors[i] === item) throw CIRCULAR;
        ancestors[ancestors.length] = item;
      }
      charsLeft -= (typeof item === "string" ? item.length : 0) + (ArrayIsArray(this) ? 0 : key.length) + 2;
      if (charsLeft < 0) throw TOO_LONG;
      return item;
    });
  } catch (error) {
    if (error === CIRCULAR) return "[Circular]";
    if (error === TOO_LONG) return "[JSON too long]";
    throw error;
  }
};

const jsonOf = (value, bytesMax) => {
  const result = { json: undefined, tooLong: false, warning: undefined, isPlain: false };
  if (!hasJson(value)) return result;
  const writer = new JsonWriter(bytesMax, false);
  let json;
  try {
    // What is no object holds no code of the user's, and is no larger than it looks.
    const isSmall = typeof value === "number" || typeof value === "boolean";
    json = isSmall ? JSONStringify(value) : writer.write(value);
  } catch {
    const { isTooLong, loss } = writer;
    result.tooLong = isTooLong;
    if (loss !== undefined && loss.path !== "") result.warning = `there is only \`result_text\`, because result${loss.path} is ${loss.reason}`;
    return result;
  }
  if (json === undefined) return result;
  if (json.length > bytesMax || (json.length * 3 > bytesMax && utf8Length(json) > bytesMax)) {
    result.tooLong = true;
    return result;
  }
  result.json = json;
  result.isPlain = writer.isPlain;
  const { firstNull, nullCount } = writer;
  if (firstNull !== undefined) {
    const others = nullCount > 1 ? ` and ${nullCount - 1} more` : "";
    result.warning = `\`result\` is JSON, which has null for result${firstNull.path} (${firstNull.what})${others}`;
  }
  return result;
};

const textOf = (value, bytesMax) => {
  const result = { text: "", cut: false, bytes: 0 };
  let text;
  let hidden = 0;
  if (typeof value === "string") {
    const charsMax = bytesMax > TEXT_CHARS_MAX ? bytesMax : TEXT_CHARS_MAX;
    hidden = value.length - 2 * charsMax;
    if (hidden > 0) {
      // The joint lies in the part that is cut out below.
      text = quote(
        StringPrototypeSlice(value, 0, charsMax) +
          StringPrototypeSlice(value, value.length - charsMax),
      );
      result.bytes = utf8Length(value) + 2;
    } else {
      hidden = 0;
      text = quote(value);
    }
  } else {
    const state = newInspection();
    text = inspectInto(state, value);
    result.cut = state.charsLeft < 0;
  }
  if (result.bytes === 0) {
    result.bytes = text.length * 3 <= bytesMax ? text.length : utf8Length(text);
  }
  if (result.bytes > bytesMax) {
    result.cut = true;
    text = cutMiddle(text, bytesMax, hidden);
  }
  result.text = text;
  return result;
};

// `[json or undefined, text, whether one of them was cut or left out, bytes of the whole text, warning or undefined,
// whether the JSON met only plain data]`
internal.render = (value, bytesMax) => {
  const { json, tooLong, warning, isPlain } = jsonOf(value, bytesMax);
  const { text, cut, bytes } = textOf(value, bytesMax);
  return [json, text, tooLong || cut, bytes, warning, isPlain];
};
