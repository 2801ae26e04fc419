//! Tests of loading modules and packages from a session's files.

use serde_json::{Value, json};

use crate::support::Node;

/// Writes `files`, a map from path to contents, into a session.
async fn write(server: &Node, session: &str, files: Value) {
    let code = "const fs = require('fs'), path = require('path');\n\
        for (const [name, text] of Object.entries(input)) {\n\
        fs.mkdirSync(path.dirname(name), { recursive: true }); fs.writeFileSync(name, text); }";
    let body = json!({ "code": format!("{{ {code} }}"), "input": files, "session": session });
    let got = server.exec_ok(body).await;
    assert_eq!(got["status"], "completed", "{got}");
}

async fn run(server: &Node, session: &str, code: &str) -> Value {
    server
        .exec_ok(json!({"code": code, "session": session}))
        .await
}

async fn check(server: &Node, session: &str, code: &str, expected: Value) {
    let got = run(server, session, code).await;
    assert_eq!(got["result"], expected, "{code}: {got}");
}

/// Every form of `import` and `require` resolves files, both from submitted code and from other modules.
#[tokio::test(flavor = "multi_thread")]
async fn imports_session_files() {
    let server = Node::start(&[]).await;
    let files = json!({
        "lib/a.ts": "import { b } from './deep/b.js';\nexport default (n: number): number => n + b;\nexport const name = 'a';",
        "lib/deep/b.js": "import up, { c } from '../c.cjs'; export const b = c + up.c; export { join } from 'path'",
        "lib/c.cjs": "exports.c = 1; exports.where = [__filename, __dirname, require.main === module, module.id]",
        "data.json": "{\"a\": [1]}",
        "meta.mjs": "export const { url, dirname, filename } = import.meta;\n\
            export const resolved = import.meta.resolve('./a.js');\n\
            export const here = await import('./data.json', { with: { type: 'json' } });",
        "old.js": "module.exports = { a: require('./data').a, d: require('./lib/c.cjs').c, strict: (function () { return this })() === undefined }",
    });
    write(&server, "s", files).await;
    for (code, expected) in [
        ("import add from './lib/a.ts'; add(1)", json!(3)),
        (
            "import add, { name } from './lib/a.ts'; name + add(1)",
            json!("a3"),
        ),
        (
            "import * as a from '/workspace/lib/a.ts'; Object.keys(a)",
            json!(["default", "name"]),
        ),
        ("(await import('./lib/a.ts')).default(2)", json!(4)),
        (
            "(await import('file:///workspace/lib/a.ts')) === a",
            json!(true),
        ),
        ("require('./lib/a').name", json!("a")),
        ("require('./lib/a.ts').__esModule", json!(true)),
        (
            "require('./old')",
            json!({"a": [1], "d": 1, "strict": false}),
        ),
        (
            "import old, { d } from './old.js'; [old.d, d, old === require('./old')]",
            json!([1, 1, true]),
        ),
        (
            "import data from './data.json' with { type: 'json' }; data",
            json!({"a": [1]}),
        ),
        ("require('./data.json') === data", json!(true)),
        (
            "require('./lib/c.cjs').where",
            json!([
                "/workspace/lib/c.cjs",
                "/workspace/lib",
                false,
                "/workspace/lib/c.cjs"
            ]),
        ),
        (
            "const { here, ...meta } = await import('./meta.mjs'); [meta, here.default === data]",
            json!([{
                "url": "file:///workspace/meta.mjs", "dirname": "/workspace", "filename": "/workspace/meta.mjs",
                "resolved": "file:///workspace/a.js",
            }, true]),
        ),
        (
            "const name: string = (await import('./lib/a.ts')).name; name",
            json!("a"),
        ),
        (
            "[require.resolve('./lib/a'), Object.keys(require.cache).length]",
            json!(["/workspace/lib/a.ts", 3]),
        ),
        (
            "import { createRequire } from 'module'; createRequire('/workspace/lib/x')('./c.cjs').c",
            json!(1),
        ),
    ] {
        check(&server, "s", code, expected).await;
    }
}

/// Modules follow ECMAScript and Node semantics: live bindings, cycles and ESM/CommonJS interoperability.
#[tokio::test(flavor = "multi_thread")]
async fn modules_behave_as_in_node() {
    let server = Node::start(&[]).await;
    let files = json!({
        "counter.js": "export let n = 0; export const up = () => ++n;",
        "reader.js": "import { n, up } from './counter.js'; export const read = () => { up(); return n };",
        "even.js": "import { odd } from './odd.js'; export const even = (n) => n === 0 || odd(n - 1);",
        "odd.js": "import { even } from './even.js'; export const odd = (n) => n !== 0 && even(n - 1);",
        "x.cjs": "exports.early = 1; exports.seen = require('./y.cjs').seen; exports.late = 2",
        "y.cjs": "exports.seen = Object.keys(require('./x.cjs'))",
        "slow.mjs": "export const value = await new Promise((done) => setTimeout(done, 20, 'slow'));",
        "order.mjs": "import './slow.mjs'; export default typeof module + (this === undefined);",
        "guess.js": "const a = await Promise.resolve(4); export { a }",
        "plain.js": "const a = 1; this.a = a; with ({ b: 2 }) exports.b = b",
        "star.cjs": "__exportStar(require('./x.cjs'), exports); function __exportStar(m, e) { Object.assign(e, m) }",
        "loop.mjs": "import './loop.cjs'", "loop.cjs": "require('./loop.mjs')",
        "stateful.js": "globalThis.runs = (globalThis.runs ?? 0) + 1; export default runs",
    });
    write(&server, "s", files).await;
    for (code, expected) in [
        (
            "import { read } from './reader.js'; import * as counter from './counter.js'; [read(), read(), counter.n]",
            json!([1, 2, 2]),
        ),
        ("import { even } from './even.js'; even(10)", json!(true)),
        (
            "require('./x.cjs')",
            json!({"early": 1, "seen": ["early"], "late": 2}),
        ),
        ("import { value } from './slow.mjs'; value", json!("slow")),
        (
            "import order from './order.mjs'; order",
            json!("undefinedtrue"),
        ),
        ("import { a } from './guess.js'; a", json!(4)),
        ("require('./plain')", json!({"a": 1, "b": 2})),
        (
            "import { early, late } from './star.cjs'; [early, late]",
            json!([1, 2]),
        ),
        (
            "try { require('./slow.mjs?') } catch (e) { e.code }",
            json!("MODULE_NOT_FOUND"),
        ),
        (
            "import('./loop.mjs').catch((e) => e.code)",
            json!("ERR_REQUIRE_CYCLE_MODULE"),
        ),
        (
            "import './stateful.js'; import one from './stateful.js'; [one, require('./stateful.js').default, runs]",
            json!([1, 1, 1]),
        ),
        ("(await import('./stateful.js?again')).default", json!(2)),
        (
            "const order = []; const p = import('./counter.js').then(() => order.push('module')); order.push('code'); await p; order",
            json!(["code", "module"]),
        ),
    ] {
        check(&server, "s", code, expected).await;
    }
    let got = server.run("await import('fs').then((fs) => fs.writeFileSync('a.mjs', 'export default await 1')); try { require('./a.mjs') } catch (e) { e.code }").await;
    assert_eq!(got["result"], "ERR_REQUIRE_ASYNC_MODULE", "{got}");
}

/// Each run sees the current file contents. Unchanged modules keep their identity.
#[tokio::test(flavor = "multi_thread")]
async fn reloads_changed_modules() {
    let server = Node::start(&[]).await;
    let files = json!({
        "top.js": "import { n } from './middle.js'; export default n; export const own = {}",
        "middle.js": "export { n } from './leaf.js'",
        "leaf.js": "export const n = 1",
        "other.js": "export const own = {}",
        "old.cjs": "module.exports = { n: require('./part.cjs') }",
        "part.cjs": "module.exports = 1",
    });
    write(&server, "s", files).await;
    let code = "import n, { own } from './top.js'; import * as other from './other.js'; import old from './old.cjs';\n\
        const same = [globalThis.top?.own === own, globalThis.before === other, globalThis.oldBefore === old];\n\
        globalThis.top = { own }; globalThis.before = other; globalThis.oldBefore = old; [n, old.n, ...same]";
    check(&server, "s", code, json!([1, 1, false, false, false])).await;
    check(&server, "s", code, json!([1, 1, true, true, true])).await;
    write(&server, "s", json!({"leaf.js": "export const n = 2"})).await;
    check(&server, "s", code, json!([2, 1, false, true, true])).await;
    write(
        &server,
        "s",
        json!({"part.cjs": "module.exports = 5", "leaf.js": "export const n = 2"}),
    )
    .await;
    check(&server, "s", code, json!([2, 5, true, true, false])).await;
    // A module that failed to load is read again.
    write(&server, "s", json!({"leaf.js": "export const n = ;"})).await;
    assert_eq!(
        run(&server, "s", code).await["error"]["code"],
        "syntax_error"
    );
    write(&server, "s", json!({"leaf.js": "throw new Error('no')"})).await;
    assert_eq!(run(&server, "s", code).await["status"], "failed");
    write(&server, "s", json!({"leaf.js": "export const n = 3"})).await;
    check(&server, "s", code, json!([3, 5, false, true, true])).await;
    // A new file can change what a specifier resolves to.
    write(&server, "s", json!({"dir/index.js": "module.exports = 1"})).await;
    check(&server, "s", "require('./dir')", json!(1)).await;
    write(&server, "s", json!({"dir.js": "module.exports = 2"})).await;
    check(&server, "s", "require('./dir')", json!(2)).await;
}

/// Errors name the file and the position within it.
#[tokio::test(flavor = "multi_thread")]
async fn errors_name_the_file() {
    let server = Node::start(&[]).await;
    let files = json!({
        "wrong.js": "export const a = 1;\nexport const b = ;",
        "wrong.cjs": "\n\nlet a = ;",
        "wrong.ts": "const a: number = 1;\nexport const b: = 2;",
        "wrong.json": "{",
        "outer.js": "import './wrong.js'",
        "lost.js": "import './nothing.js'",
        "lost.cjs": "require('./nothing')",
        "names.js": "import { b } from './good.js'",
        "good.js": "export const a = 1",
        "throws.ts": "interface A { a: string }\n\nexport const fail = () => {\n  throw new RangeError('far');\n};\n",
        "now.js": "\nnull.x",
        "text.txt": "text",
    });
    write(&server, "s", files).await;
    for (code, kind, part) in [
        (
            "1;\nimport './wrong.js'",
            "syntax_error",
            "Unexpected token ';' (/workspace/wrong.js:2:18)",
        ),
        (
            "1;\nimport './outer.js'",
            "syntax_error",
            "Unexpected token ';' (/workspace/wrong.js:2:18)",
        ),
        (
            "1;\nimport './wrong.cjs'",
            "syntax_error",
            "Unexpected token ';' (/workspace/wrong.cjs:3:9)",
        ),
        (
            "1;\nimport './wrong.ts'",
            "syntax_error",
            "(/workspace/wrong.ts:2:17)",
        ),
        (
            "1;\nimport './names.js'",
            "syntax_error",
            "The requested module './good.js' does not provide an export named 'b'",
        ),
        (
            "1;\nimport { c } from './good.js'; c",
            "syntax_error",
            "The requested module './good.js' does not provide an export named 'c'",
        ),
        (
            "1;\nimport a from './nothing.js'; a",
            "modules_unsupported",
            "Cannot find module '/workspace/nothing.js' imported from /workspace/main.js",
        ),
        (
            "1;\nimport './lost.js'",
            "modules_unsupported",
            "Cannot find module '/workspace/nothing.js' imported from /workspace/lost.js",
        ),
        (
            "1;\nimport './good'",
            "modules_unsupported",
            "Did you mean '/workspace/good.js'?",
        ),
        (
            "1;\nimport './text.txt'",
            "modules_unsupported",
            "Unknown file extension \".txt\"",
        ),
        (
            "1;\nimport './lost.cjs'",
            "script_error",
            "Cannot find module './nothing'\nRequire stack:\n- /workspace/lost.cjs",
        ),
    ] {
        let got = run(&server, "s", code).await;
        assert_eq!(got["error"]["code"], kind, "{code}: {got}");
        let message = got["error"]["message"].as_str().unwrap_or_default();
        assert!(message.contains(part), "{code}: {got}");
        if kind != "script_error" {
            assert_eq!(got["error"]["line"], 2, "{code}: {got}");
        }
    }
    for (code, expected) in [
        (
            "import('./nothing.js').catch((e) => e.code)",
            json!("ERR_MODULE_NOT_FOUND"),
        ),
        (
            "import('./names.js').catch((e) => e.name)",
            json!("SyntaxError"),
        ),
        (
            "try { require('./nothing') } catch (e) { [e.code, e.requireStack] }",
            json!(["MODULE_NOT_FOUND", ["/workspace/main.js"]]),
        ),
        (
            "try { require('./wrong.json') } catch (e) { e.name + e.message.startsWith('/workspace/wrong.json: ') }",
            json!("SyntaxErrortrue"),
        ),
        (
            "import('./wrong.json').catch((e) => e.code)",
            json!("ERR_IMPORT_ATTRIBUTE_MISSING"),
        ),
    ] {
        check(&server, "s", code, expected).await;
    }
    let got = run(&server, "s", "import { fail } from './throws.ts';\nfail()").await;
    let stack = got["error"]["stack"].as_str().unwrap_or_default();
    assert!(
        stack.contains("at fail (file:///workspace/throws.ts:4:9)"),
        "{got}"
    );
    assert!(stack.contains("main.js:2:1"), "{got}");
    assert_eq!(got["error"]["line"], 2, "{got}");
    let got = run(&server, "s", "1;\nimport './now.js'").await;
    let stack = got["error"]["stack"].as_str().unwrap_or_default();
    assert!(stack.contains("(/workspace/now.js:2:6)"), "{got}");
}

/// Packages are resolved with Node's algorithm.
#[tokio::test(flavor = "multi_thread")]
async fn packages_are_found_in_node_modules() {
    let server = Node::start(&[]).await;
    let package = |value: Value| value.to_string();
    let files = json!({
        "node_modules/plain/index.js": "module.exports = 'plain'",
        "node_modules/main/package.json": package(json!({"main": "lib/it"})),
        "node_modules/main/lib/it.js": "exports.main = require('plain')",
        "node_modules/@acme/x/package.json": package(json!({"name": "@acme/x", "type": "module", "exports": {
            ".": {"import": "./esm.js", "require": "./cjs.cjs"},
            "./sub": {"browser": "./no.js", "node": {"default": "./sub.js"}},
            "./all/*.js": "./all/*.js", "./all/closed/*": null, "./out": "./../plain/index.js",
        }, "imports": {"#own": "./all/b.js", "#dep": {"default": "plain"}}})),
        "node_modules/@acme/x/esm.js": "export { default } from '#dep'; export * from '#own'; export const kind = 'esm'",
        "node_modules/@acme/x/cjs.cjs": "exports.kind = 'cjs'",
        "node_modules/@acme/x/sub.js": "export { kind } from '@acme/x'; export default 'sub'",
        "node_modules/@acme/x/all/b.js": "export const b = 'b'",
        "node_modules/@acme/x/all/closed/b.js": "",
        "deep/node_modules/plain/index.js": "module.exports = 'nearer'",
        "deep/a.js": "export { default } from 'plain'",
    });
    write(&server, "s", files).await;
    for (code, expected) in [
        ("import plain from 'plain'; plain", json!("plain")),
        ("require('main')", json!({"main": "plain"})),
        ("import { main } from 'main'; main", json!("plain")),
        (
            "import x, { b, kind } from '@acme/x'; [x, b, kind]",
            json!(["plain", "b", "esm"]),
        ),
        ("require('@acme/x').kind", json!("cjs")),
        (
            "import sub, { kind } from '@acme/x/sub'; [sub, kind]",
            json!(["sub", "esm"]),
        ),
        ("(await import('@acme/x/all/b.js')).b", json!("b")),
        ("import nearer from './deep/a.js'; nearer", json!("nearer")),
        (
            "import.meta.resolve('plain')",
            json!("file:///workspace/node_modules/plain/index.js"),
        ),
        (
            "import('@acme/x/none').catch((e) => e.code)",
            json!("ERR_PACKAGE_PATH_NOT_EXPORTED"),
        ),
        (
            "import('@acme/x/all/closed/b.js').catch((e) => e.code)",
            json!("ERR_PACKAGE_PATH_NOT_EXPORTED"),
        ),
        (
            "import('@acme/x/out').catch((e) => e.code)",
            json!("ERR_INVALID_PACKAGE_TARGET"),
        ),
        (
            "import('#own').catch((e) => e.code)",
            json!("ERR_PACKAGE_IMPORT_NOT_DEFINED"),
        ),
        (
            "import('lodash').catch((e) => e.message.includes('/workspace/node_modules'))",
            json!(true),
        ),
    ] {
        check(&server, "s", code, expected).await;
    }
}

/// Oversized modules and overly long import chains fail with an error.
#[tokio::test(flavor = "multi_thread")]
async fn enforces_module_limits() {
    let server = Node::start(&[]).await;
    let code = "const fs = require('fs');\n\
        fs.writeFileSync('hole.js', ''); fs.truncateSync('hole.js', 2 ** 40);\n\
        for (let i = 0; i < 10100; i++) fs.writeFileSync(`m${i}.mjs`, `import './m${i + 1}.mjs'`);\n\
        const errors = [];\n\
        for (const name of ['./hole.js', './m0.mjs']) await import(name).catch((e) => errors.push(e.name));\n\
        errors";
    let got = server.run(code).await;
    assert_eq!(got["result"], json!(["RangeError", "RangeError"]), "{got}");
}
