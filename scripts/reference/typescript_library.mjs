// Prints the public signatures of the TypeScript library as Markdown: typescript_library.mjs PATH/TO/typescript.js
// The signatures are those of the declaration files that the compiler emits for the package.

import process from "node:process";

// The compiler is loaded by its path, so its own types are not available here.
/** @typedef {any} SyntaxNode */
/** @typedef {{ name: string, file: string, nodes: SyntaxNode[] }} Declaration A name, with all its overloads. */

const ts = (await import(process.argv[2])).default;
const SOURCES = ts.sys.resolvePath(`${process.argv[1]}/../../../sdk/typescript/src`);
const ADAPTERS = { "mcp-v8-client/ai": "adapters/ai.ts", "mcp-v8-client/langchain": "adapters/langchain.ts" };
const LEADING_CLASSES = ["Client", "Session", "Files", "Task", "Agent"];
const LINE_CHARS_MAX = 80;

const { config } = ts.readConfigFile(`${SOURCES}/../tsconfig.json`, ts.sys.readFile);
const { fileNames, options } = ts.parseJsonConfigFileContent(config, ts.sys, `${SOURCES}/..`);
const program = ts.createProgram(fileNames, { ...options, emitDeclarationOnly: true });
const checker = program.getTypeChecker();

/** @type {Declaration[]} */
const declarations = [];
program.emit(undefined, collectDeclarations);

/**
 * @param {string} path
 * @param {string} text
 * @param {unknown} _byteOrderMark
 * @param {unknown} _onError
 * @param {SyntaxNode[]} sources
 */
function collectDeclarations(path, text, _byteOrderMark, _onError, [{ fileName }]) {
  const { statements } = ts.createSourceFile(path, text, ts.ScriptTarget.Latest, true);
  for (const [name, nodes] of groupByName(statements)) declarations.push({ name, file: fileName, nodes });
}

/** @param {SyntaxNode[]} nodes */
function groupByName(nodes) {
  /** @type {Map<string, SyntaxNode[]>} */
  const groups = new Map();
  for (const node of nodes) {
    const name = (node.name ?? node.declarationList?.declarations[0].name)?.getText();
    if (name) groups.set(name, [...(groups.get(name) ?? []), node]);
  }
  return groups;
}

/**
 * @param {string} file
 * @returns {Declaration[]} The file's exports in alphabetical order.
 */
function exportsOf(file) {
  const symbols = checker.getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(`${SOURCES}/${file}`)));
  /** @type {Declaration[]} */
  const exported = [];
  for (const symbol of symbols) {
    const target = symbol.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol;
    const { fileName } = target.declarations[0].getSourceFile();
    const declaration = declarations.find((candidate) => candidate.name === target.name && candidate.file === fileName);
    if (!declaration) throw new Error(`${file}: the export ${symbol.name} has no declaration`);
    exported.push(declaration);
  }
  return exported.sort((left, right) => (left.name < right.name ? -1 : 1));
}

/** The names of the types that the printed signatures mention. @type {Set<string>} */
const mentioned = new Set();

/**
 * A declaration's text without its comment, with one parameter on each line if it is long.
 * @param {SyntaxNode} node
 * @returns {string}
 */
function signature(node) {
  /** @param {SyntaxNode} child */
  const visit = (child) => {
    if (ts.isTypeReferenceNode(child)) mentioned.add(child.typeName.getText());
    if (ts.isExpressionWithTypeArguments(child)) mentioned.add(child.expression.getText());
    ts.forEachChild(child, visit);
  };
  visit(node);
  let text = node.getText();
  if (node.parameters?.length) {
    /** @param {string} code */
    const oneLine = (code) => code.replace(/\s*\n\s*/g, " ");
    const start = oneLine(text.slice(0, node.parameters.pos - node.getStart()));
    const end = oneLine(text.slice(node.parameters.end - node.getStart()));
    const parameters = node.parameters.map((/** @type {SyntaxNode} */ parameter) => oneLine(parameter.getText()));
    text = start + parameters.join(", ") + end;
    if (text.length > LINE_CHARS_MAX) text = `${start}\n    ${parameters.join(",\n    ")},\n${end}`;
  } else if (ts.isClassElement(node)) {
    text = text.replaceAll("\n    ", "\n");
  }
  return text.replace(/^(export |declare )+/, "").replace(/^( {4})+/gm, (/** @type {string} */ indent) => indent.slice(indent.length / 2));
}

/**
 * @param {SyntaxNode[]} nodes
 * @returns {string}
 */
function comment(nodes) {
  const comments = nodes.flatMap((node) => node.jsDoc ?? []);
  return comments.map((jsDoc) => ts.getTextOfJSDocComment(jsDoc.comment)).join("\n\n");
}

/**
 * @param {string} heading
 * @param {SyntaxNode[]} nodes
 * @param {string} code
 */
function entry(heading, nodes, code = nodes.map(signature).join("\n")) {
  return `${[heading, `\`\`\`ts\n${code}\n\`\`\``, comment(nodes)].filter(Boolean).join("\n\n")}\n`;
}

/**
 * The members of a base class that the package does not export are listed as the class's own.
 * @param {Declaration} declaration
 * @param {string} level
 */
function classEntries({ name, nodes }, level) {
  const baseName = nodes[0].heritageClauses?.[0].types[0].expression.getText();
  const hiddenBase = declarations.find((candidate) => candidate.name === baseName && !core.includes(candidate));
  const members = [...(hiddenBase?.nodes[0].members ?? []), ...nodes[0].members].filter(
    (member) =>
      member.name &&
      !ts.isPrivateIdentifier(member.name) &&
      !(ts.getCombinedModifierFlags(member) & ts.ModifierFlags.NonPublicAccessibilityModifier),
  );
  const properties = members.filter((member) => !ts.isMethodDeclaration(member));
  const lines = properties.flatMap((member) => [...(member.jsDoc ? [`/** ${comment([member])} */`] : []), signature(member)]);
  const body = lines.length ? ` {\n  ${lines.join("\n").replaceAll("\n", "\n  ")}\n}` : "";
  const code = `class ${name}${baseName && !hiddenBase ? ` extends ${baseName}` : ""}${body}`;
  const methods = [...groupByName(members.filter(ts.isMethodDeclaration))];
  return [
    entry(`${level} \`${name}\``, nodes, code),
    ...methods.map(([method, overloads]) => entry(`### \`${name}${method.startsWith("[") ? "" : "."}${method}()\``, overloads)),
  ];
}

/** @param {Declaration} declaration */
const isFunction = ({ nodes }) => ts.isFunctionDeclaration(nodes[0]);
/** @param {Declaration} declaration */
const isClass = ({ nodes }) => ts.isClassDeclaration(nodes[0]);
/** @param {Declaration} declaration */
const isError = (declaration) => isClass(declaration) && declaration.name.endsWith("Error");

/**
 * @param {Declaration} declaration
 * @param {string} suffix Distinguishes the headings of names that several modules export.
 */
function plainEntry(declaration, suffix = "") {
  return entry(`### \`${declaration.name}${isFunction(declaration) ? "()" : ""}\`${suffix}`, declaration.nodes);
}

const core = exportsOf("index.ts");
const handles = core.filter((declaration) => isClass(declaration) && !isError(declaration));
const leading = LEADING_CLASSES.flatMap((name) => handles.filter((declaration) => declaration.name === name));
const entries = [
  "## Functions\n",
  ...core.filter(isFunction).map((declaration) => plainEntry(declaration)),
  ...[...new Set([...leading, ...handles])].flatMap((declaration) => classEntries(declaration, "##")),
  "## Errors\n",
  ...core.filter(isError).flatMap((declaration) => classEntries(declaration, "###")),
  "## Types\n",
  ...core.filter((declaration) => !isFunction(declaration) && !isClass(declaration)).map((declaration) => plainEntry(declaration)),
];
const printed = new Set(core.map((declaration) => declaration.name));
for (const [module, file] of Object.entries(ADAPTERS)) {
  entries.push(`## Module \`${module}\`\n`);
  for (const declaration of exportsOf(file)) {
    entries.push(plainEntry(declaration, ` in \`${module.split("/")[1]}\``));
    printed.add(declaration.name);
  }
}
entries.push("## Supporting types\n", "The signatures above use these types, but the package does not export them.\n");
// The loop also visits the names that its own entries add.
for (const name of mentioned) {
  const candidates = printed.has(name) ? [] : declarations.filter((candidate) => candidate.name === name && !isClass(candidate));
  if (candidates.length === 1) entries.push(plainEntry(candidates[0]));
}
process.stdout.write(entries.join("\n"));
