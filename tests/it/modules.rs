//! Tests of `import`, `export` and `require` in submitted code.

use serde_json::{Value, json};

use crate::support::Node;

/// Runs `code`, in `session` if one is given, and returns its result.
async fn result(server: &Node, session: Option<&str>, code: &str) -> Value {
    let mut body = json!({ "code": code });
    if let Some(session) = session {
        body["session"] = json!(session);
    }
    let got = server.exec_ok(body).await;
    assert_eq!(got["status"], "completed", "{code}: {got}");
    got["result"].clone()
}

/// Every import form binds its names, in both languages and at any position. The last expression is still the result.
#[tokio::test(flavor = "multi_thread")]
async fn all_import_forms_bind_names() {
    let server = Node::start(&[]).await;
    for code in [
        "import path from 'node:path'; path.basename('/a/b')",
        "import * as path from 'path'\npath.basename('/a/b')",
        "import { basename } from \"path\"; basename('/a/b')",
        "import path, { basename as of } from 'path'; path.join('/a', of('/a/b')).slice(3)",
        "import path, * as all from 'path'; all.default === path && all.basename('b')",
        "import { default as path } from 'path'; path.basename('/a/b')",
        "basename('/a/b')\nimport { basename } from 'path'",
        "import 'node:path'; 'b'",
        "import {} from 'node:path'; await Promise.resolve('b')",
        "import {\n  basename,\n  join,\n} from 'path';\nexport const name = basename(join('a', 'b')); name",
        "const { join } = require('path'); import { basename } from 'path'; basename(join('a', 'b'))",
        "export { basename } from 'path'; export * from 'path'; 'b'",
        "(await import('path')).basename('a/b')",
        "import('node:path').then(({ default: path }) => path.basename('a/b'))",
    ] {
        for language in ["auto", "javascript", "typescript"] {
            let got = server
                .exec_ok(json!({"code": code, "language": language}))
                .await;
            assert_eq!(got["result"], "b", "{language}: {code}: {got}");
        }
    }
    for code in [
        "import type { Path } from './types'; import path from 'path'; const p: string = path.basename('/a/b'); p",
        "import path, { type ParsedPath } from 'path'; path.basename('/a/b' as string)",
        "import path = require('path'); const p: string = path.basename('/a/b'); p",
        // A module imported only for types need not exist. A type listed among value imports is ignored.
        "import { type Request, Response } from 'express'; import path from 'path';\n\
         const f = (r?: Response): string => path.basename('/a/b'); f()",
        "import { basename, Request } from 'path'; const r: Request | null = null; basename('a/b')",
    ] {
        assert_eq!(result(&server, None, code).await, "b", "{code}");
    }
}

/// Runs in a session can repeat an import or redeclare an imported name. They all get the same module object.
#[tokio::test(flavor = "multi_thread")]
async fn session_can_repeat_imports() {
    let server = Node::start(&[]).await;
    for (code, expected) in [
        (
            "import path from 'path'; globalThis.first = path; path.sep",
            json!("/"),
        ),
        ("import path from 'path'; path === first", json!(true)),
        ("path.join('a', 'b')", json!("a/b")),
        ("const path = require('path'); path === first", json!(true)),
        (
            "import * as path from 'path'; path.default === first",
            json!(true),
        ),
        ("path === await import('node:path')", json!(true)),
        ("function path() {} typeof path", json!("function")),
        (
            "import path, { join } from 'path'; path.join === join",
            json!(true),
        ),
        ("let join = 1; join", json!(1)),
        ("import { join } from 'path'; join('a', 'b')", json!("a/b")),
        // Importing an unused name that the module does not export must not shadow the global of that name.
        ("import { Request } from 'path'; 1", json!(1)),
        ("typeof Request", json!("function")),
    ] {
        assert_eq!(result(&server, Some("s"), code).await, expected, "{code}");
    }
}

/// Code written as a module runs unchanged: exports are treated as plain declarations.
#[tokio::test(flavor = "multi_thread")]
async fn exports_are_declarations() {
    let server = Node::start(&[]).await;
    for (code, expected) in [
        ("export const a = 1; a + 1", json!(2)),
        ("export default { a: 1 }", json!({"a": 1})),
        (
            "export default { a: 1 };\nexport const b = 2;",
            json!({"a": 1}),
        ),
        ("export default async () => 1; 5", json!(5)),
        ("export default await Promise.resolve([3])", json!([3])),
        ("const a = 1; export { a, a as b }; a", json!(1)),
        (
            "export default function twice(n) { return 2 * n }\ntwice(4)",
            json!(8),
        ),
        ("export default class { } [4].length", json!(1)),
        (
            "export class A { static n = 1 }\nexport function f() { return A.n }\nf()",
            json!(1),
        ),
        (
            "export enum E { A = 4 }; export type T = E; export interface I {}; E.A",
            json!(4),
        ),
        ("export {}; const n: number = 3; n", json!(3)),
    ] {
        assert_eq!(result(&server, None, code).await, expected, "{code}");
    }
    for run in 1..3 {
        let code = format!("export let n = {run}; export enum E {{ A = {run} }}; [n, E.A]");
        assert_eq!(result(&server, Some("s"), &code).await, json!([run, run]));
    }
}

/// An unresolvable static import fails before any code runs, and the error gives the reason.
#[tokio::test(flavor = "multi_thread")]
async fn reports_unresolvable_imports() {
    let server = Node::start(&[]).await;
    for (specifier, reason, code) in [
        ("lodash", "without --allow-packages", "ERR_MODULE_NOT_FOUND"),
        (
            "@scope/package/sub",
            "without --allow-packages",
            "ERR_MODULE_NOT_FOUND",
        ),
        (
            "npm:lodash@4",
            "without --allow-packages",
            "ERR_UNSUPPORTED_ESM_URL_SCHEME",
        ),
        (
            "jsr:@std/path",
            "jsr: specifiers are not supported",
            "ERR_UNSUPPORTED_ESM_URL_SCHEME",
        ),
        ("./other.js", "Cannot find module", "ERR_MODULE_NOT_FOUND"),
        (
            "/workspace/other.js",
            "Cannot find module '",
            "ERR_MODULE_NOT_FOUND",
        ),
        (
            "https://esm.sh/lodash",
            "URL imports are not supported",
            "ERR_UNSUPPORTED_ESM_URL_SCHEME",
        ),
        (
            "node:nothing",
            "No such built-in module",
            "ERR_UNKNOWN_BUILTIN_MODULE",
        ),
    ] {
        let code_of = |form: &str| form.replace("NAME", specifier);
        for form in [
            "console.log('ran');\n  import it from 'NAME'; it",
            "console.log('ran');\n  export * from 'NAME'",
            "const ran: string = 'ran'; console.log(ran);\n  import it from 'NAME'; it",
        ] {
            let got = server.run(&code_of(form)).await;
            let error = &got["error"];
            assert_eq!(error["code"], "modules_unsupported", "{specifier}: {got}");
            assert_eq!(
                (&error["line"], &error["column"]),
                (&json!(2), &json!(3)),
                "{got}"
            );
            assert_eq!(got["output"].as_str().unwrap_or_default(), "", "{got}");
            let message = error["message"].as_str().unwrap_or_default();
            assert!(message.contains(reason), "{specifier}: {got}");
        }
        let caught = "try { await import('NAME') } catch (e) { [e.name, e.code, e.message] }";
        let caught = result(&server, None, &code_of(caught)).await;
        assert_eq!((&caught[0], &caught[1]), (&json!("Error"), &json!(code)));
        assert!(
            caught[2]
                .as_str()
                .is_some_and(|message| message.contains(reason))
        );
        let required = "try { require('NAME') } catch (e) { e.code }";
        let required = result(&server, None, &code_of(required)).await;
        let is_named = specifier.starts_with("node:");
        let expected = if is_named { code } else { "MODULE_NOT_FOUND" };
        assert_eq!(required, expected, "{specifier}");
    }
    let got = server.run("1;\nawait import('lodash')").await;
    assert_eq!(got["error"]["code"], "script_error", "{got}");
    assert_eq!(got["error"]["line"], 2, "{got}");
    // Import attributes behave as in Node.
    for (attributes, code) in [
        ("{ type: 'json' }", "ERR_IMPORT_ATTRIBUTE_TYPE_INCOMPATIBLE"),
        ("{ kind: 'text' }", "ERR_IMPORT_ATTRIBUTE_UNSUPPORTED"),
    ] {
        let caught = format!(
            "try {{ await import('path', {{ with: {attributes} }}) }} catch (e) {{ [e.name, e.code] }}"
        );
        assert_eq!(
            result(&server, None, &caught).await,
            json!(["TypeError", code])
        );
        let got = server
            .run(&format!("import a from 'path' with {attributes}; 1"))
            .await;
        assert_eq!(got["error"]["name"], "TypeError", "{got}");
    }
}

/// Error positions match the user's source, even with imports on earlier lines or on the same line.
#[tokio::test(flavor = "multi_thread")]
async fn imports_preserve_error_positions() {
    let server = Node::start(&[]).await;
    for (code, error) in [
        (
            "import path from 'path'; throw new RangeError(path.sep)",
            json!({"code": "script_error", "name": "RangeError", "line": 1, "column": 32}),
        ),
        (
            "import {\n  sep,\n} from 'path'; null.x",
            json!({"code": "script_error", "name": "TypeError", "line": 3, "column": 21}),
        ),
        (
            "const n: number = 1;\nimport path from 'path'; export const f = (): never => { throw new Error(path.sep) };\nf()",
            json!({"code": "script_error", "line": 2, "column": 64}),
        ),
        (
            "import path from 'path';\nlet a = ;",
            json!({"code": "syntax_error", "message": "Unexpected token ';'", "line": 2, "column": 9}),
        ),
        (
            "import path from 'path';\nimport { path } from 'path'",
            json!({"code": "syntax_error", "name": "SyntaxError", "line": 2, "column": 10}),
        ),
        (
            "import path from 'path';\nlet a; let a;",
            json!({"code": "syntax_error", "name": "SyntaxError", "line": 2, "column": 12}),
        ),
        (
            "import { sep,\n  nothing } from 'path'; nothing",
            json!({"code": "syntax_error", "name": "SyntaxError", "line": 2, "column": 3,
                "message": "The requested module 'path' does not provide an export named 'nothing'"}),
        ),
    ] {
        let got = server.run(code).await;
        for (field, expected) in error.as_object().expect("fields") {
            assert_eq!(&got["error"][field], expected, "{field} of {code}: {got}");
        }
    }
}

/// `require` and related globals are available, as in a Node script.
#[tokio::test(flavor = "multi_thread")]
async fn require_is_available() {
    let server = Node::start(&[]).await;
    for (code, expected) in [
        ("typeof require", json!("function")),
        (
            "const path = require('path'); path.join('a', 'b')",
            json!("a/b"),
        ),
        ("require('node:path') === require('path')", json!(true)),
        (
            "(await import('path')).default === require('path')",
            json!(true),
        ),
        (
            "[require.resolve('path'), require.resolve('node:path')]",
            json!(["path", "node:path"]),
        ),
        ("Object.keys(require.cache)", json!([])),
        (
            "try { require(3) } catch (e) { e.code }",
            json!("ERR_INVALID_ARG_TYPE"),
        ),
        (
            "try { require('') } catch (e) { e.code }",
            json!("ERR_INVALID_ARG_VALUE"),
        ),
        ("const n: number = require('path').sep.length; n", json!(1)),
        (
            "Object.prototype.toString.call(await import('path'))",
            json!("[object Module]"),
        ),
        (
            "[import.meta.url, import.meta.dirname, __dirname, __filename]",
            json!([
                "file:///workspace/main.js",
                "/workspace",
                "/workspace",
                "/workspace/main.js"
            ]),
        ),
        (
            "[import.meta.resolve('path'), import.meta.resolve('./a.json')]",
            json!(["node:path", "file:///workspace/a.json"]),
        ),
    ] {
        assert_eq!(result(&server, None, code).await, expected, "{code}");
    }
}

/// Typical Node scripts run unchanged.
#[tokio::test(flavor = "multi_thread")]
async fn runs_typical_node_scripts() {
    let server = Node::start(&[]).await;
    for (code, expected) in [
        (
            "import { readFile, writeFile } from 'node:fs/promises';\nimport path from 'node:path';\n\
             await writeFile(path.join(import.meta.dirname, 'a.json'), JSON.stringify({ a: 1 }));\n\
             JSON.parse(await readFile(new URL('./a.json', import.meta.url), 'utf8'))",
            json!({"a": 1}),
        ),
        (
            "import fs, { Stats, type PathLike } from 'fs';\n\
             const stat = (path: PathLike): Stats => fs.statSync(path);\nstat('/').isDirectory()",
            json!(true),
        ),
        (
            "import { createRequire } from 'node:module';\n\
             const require = createRequire(import.meta.url);\nrequire('path').sep",
            json!("/"),
        ),
        (
            "let ran = false;\nif (import.meta.url === `file://${process.argv[1]}`) ran = true;\nran",
            json!(true),
        ),
        ("Buffer.from('abc').toString('base64')", json!("YWJj")),
    ] {
        assert_eq!(result(&server, None, code).await, expected, "{code}");
    }
}

/// CommonJS code runs as the main module. Code that tests for `module` (UMD) still defines a global variable.
#[tokio::test(flavor = "multi_thread")]
async fn runs_commonjs_code_unchanged() {
    let server = Node::start(&[]).await;
    for (code, expected) in [
        ("module.exports = { a: 1 }", json!({"a": 1})),
        ("exports.a = 2; module.exports", json!({"a": 2})),
        (
            "let ran = false; if (require.main === module) { ran = true } ran",
            json!(true),
        ),
        (
            "typeof module + typeof exports",
            json!("undefinedundefined"),
        ),
        (
            "(function (root, make) { if (typeof module === 'object' && module.exports) module.exports = make(); \
             else root.made = make() })(globalThis, () => 'made'); made",
            json!("made"),
        ),
    ] {
        assert_eq!(result(&server, None, code).await, expected, "{code}");
    }
    for run in 0..2 {
        let code = "Object.defineProperty(exports, 'a', { value: 1 }); exports.a";
        assert_eq!(result(&server, Some("s"), code).await, 1, "run {run}");
    }
    let code = "const module = { exports: 7 }; module.exports";
    assert_eq!(result(&server, Some("own"), code).await, 7);
    assert_eq!(result(&server, Some("own"), "module.exports").await, 7);
}

/// Node's globals exist, and a session can redeclare them.
#[tokio::test(flavor = "multi_thread")]
async fn node_globals_can_be_redeclared() {
    let server = Node::start(&[]).await;
    assert_eq!(result(&server, None, "global === globalThis").await, true);
    for name in ["global", "require", "Buffer", "setImmediate", "__dirname"] {
        for declaration in ["let NAME = 1", "const NAME = 1", "var NAME = 1", "NAME = 1"] {
            let session = format!("{name}-{}", declaration.len());
            let code = declaration.replace("NAME", name);
            let own = result(&server, Some(&session), &format!("{code}; {name}")).await;
            assert_eq!(own, 1, "{code}");
            assert_eq!(result(&server, Some(&session), name).await, 1, "{code}");
        }
        let session = format!("{name}-class");
        let code = format!("class {name} {{ static own = 1 }}; {name}.own");
        assert_eq!(result(&server, Some(&session), &code).await, 1);
        let code = format!("function {name}() {{ return 2 }} {name}()");
        assert_eq!(result(&server, Some(&session), &code).await, 2);
    }
}
