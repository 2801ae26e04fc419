"""Describes each variable of a heap as whether it is data, and a text. The keys are a language and a name."""

import json

# These share no code with the move. They describe each variable's contents, without addresses.
DESCRIBE_JAVASCRIPT = """
(await import("node:vm")).runInNewContext(`(names, run, util, { hash }) => JSON.stringify([...names].flatMap((name) => {
  let value;
  try { value = /^[\\\\w$]+$/.test(name) ? run(name) : run("this")[name] } catch (error) { return [] }
  const isData = typeof value !== "function" && !util.types.isModuleNamespaceObject(value) && !value?.readFileSync;
  const options = { depth: null, maxArrayLength: 3000, maxStringLength: null, breakLength: 80 };
  const text = isData ? util.inspect(value, options) : typeof value;
  return [[name, [isData, hash("sha256", text) + text.slice(0, 200)]]];
}))`)(NAMES, (code) => (() => {}).constructor("return " + code)(), await import("node:util"), await import("node:crypto"))
"""
DESCRIBE_PYTHON = """
__import__('sys').set_int_max_str_digits(0)
def _describe(value, seen=()):
    kind = type(value)
    if id(value) in seen: return 'cycle'
    inner = lambda item: _describe(item, (*seen, id(value)))
    if hasattr(kind, 'to_csv') and not isinstance(value, type) and 'GroupBy' not in kind.__name__:
        return [kind.__name__, value.to_csv(), str(value.dtypes), repr(value.index)]
    if kind.__name__ in ('ndarray', 'MaskedArray'): return [str(value.dtype), value.shape, str(value.tolist())]
    if isinstance(value, dict): return [kind.__name__, [[inner(key), inner(item)] for key, item in value.items()]]
    if isinstance(value, list | tuple): return [kind.__name__, [inner(item) for item in value]]
    if isinstance(value, set): return sorted(str(inner(item)) for item in value)
    if hasattr(kind, 'get_params') and not isinstance(value, type): return [kind.__name__, inner(vars(value))]
    return __import__('re').sub(r' at 0x\\w+', '', repr(value))
_is_data = lambda value: not callable(value) and not isinstance(value, type(__import__('sys')))
_hash = lambda value: __import__('hashlib').sha256(str(_describe(value)).encode()).hexdigest() + str(_describe(value))[:200]
__import__('json').dumps([
    [name, [_is_data(value), _hash(value) if _is_data(value) else callable(value)]]
    for name, value in list(globals().items())
    if name[0] != '_' and name != 'input' and type(value).__name__ != 'AbsentVariable'
])
"""


def describe_python(client, heap):
    return {f"python {name}": text for name, text in json.loads(client.result(DESCRIBE_PYTHON, heap=heap))}


def describe_javascript(client, session, heap, code):
    """Omits the variables that `code` does not mention, which belong to packages."""
    listed = client.call(f"/api/sessions/{session}/variables")["variables"]
    script = DESCRIBE_JAVASCRIPT.replace("NAMES", json.dumps([variable["name"] for variable in listed if variable["name"] in code]))
    return {f"javascript {name}": text for name, text in json.loads(client.result(script, heap=heap, language="javascript"))}
