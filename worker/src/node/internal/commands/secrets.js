// Commands get no secrets. A program that took a placeholder or an empty variable for one would compute a wrong result.

/** @param {string} name */
const explanation = (name) =>
  `${name} is a secret of the node, which commands do not get; use it in JavaScript or Python, as process.env.${name} or os.environ`;

/** Whether a script expands a variable, and neither sets nor tests it. @param {string} script @param {string} name */
const reliesOn = (script, name) =>
  new RegExp(`\\$(${name}\\b|\\{${name}\\})`).test(script) &&
  !new RegExp(`(?<![\\w{$-])${name}\\b(?!:)|-[nz] "?\\$\\{?${name}\\b|\\b(source|eval)\\s|(^|[;&|{\\n]|\\b(then|do|else) )\\s*\\.\\s`).test(script);

/**
 * Returns the environment of a program without the variables of secrets. Throws if the program needs a secret.
 * @param {string[]} args
 * @param {string[][]} env
 */
exports.withoutSecrets = (args, env) => {
  let kept = env;
  for (const { name, prefix, placeholder } of internal.secrets?.announced ?? []) {
    const others = kept.filter(([key, value]) => key !== name || value !== prefix + placeholder);
    const isUsed = others.length < kept.length && args.some((argument) => reliesOn(argument, name));
    if (isUsed || args.concat(others.flat()).some((text) => text.includes(placeholder))) {
      throw Object.assign(new Error(explanation(name)), { code: "ERR_SECRET_PLACEHOLDER" });
    }
    kept = others;
  }
  return kept;
};

/** Shell code that fails a script which relies on a secret's variable, unless something else has set it. @param {string} script */
exports.secretChecks = (script) =>
  (internal.secrets?.announced ?? [])
    .filter(({ name }) => reliesOn(script, name))
    .map(({ name }) => `[[ -v ${name} ]] || { echo 'bash: ${explanation(name)}' >&2; __mcpv8_script='exit 1'; }\n`)
    .join("");
