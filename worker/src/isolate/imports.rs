//! Handles static imports in submitted code. They are evaluated first and bound as REPL-style declarations.

use worker_protocol::{ErrorKind, ScriptError};

use super::errors::{Failure, Thrown};
use super::run::Evaluator;
use crate::prelude::Prelude;
use crate::source::import_syntax::{Import, Module, Name};
use crate::source::typescript::Stripped;

impl<'s> Evaluator<'_, 's, '_> {
    /// Starts evaluating code that has imports or exports. Missing modules and exports are reported before it runs.
    pub(super) fn begin_module(
        &mut self,
        module: Module,
        stripped: Option<&Stripped>,
    ) -> Result<(), Failure<'s>> {
        if let Some(twice) = module.declared_twice() {
            let message = format!("Identifier '{}' has already been declared", twice.local);
            let error = ("SyntaxError".to_owned(), message);
            return Err(import_failure(
                ErrorKind::Syntax,
                error,
                twice.place,
                stripped,
            ));
        }
        let mut addresses = Vec::new();
        for import in &module.imports {
            let resolved = self.prelude.resolve_import(self.scope, import);
            addresses.push(resolved.map_err(|thrown| {
                let described = self.describe(thrown);
                import_failure(
                    ErrorKind::ModulesUnsupported,
                    described,
                    import.place,
                    stripped,
                )
            })?);
        }
        let mut script = String::new();
        let mut line = 1;
        for (import, address) in module.imports.iter().zip(&addresses) {
            let (names, properties) = self.declared(import, address, stripped)?;
            // Keep each import on its original line, so that an error thrown by a module points to its import.
            while line < import.place.0 {
                script.push('\n');
                line += 1;
            }
            script.push_str(&declaration(address, &names));
            for Name {
                exported, local, ..
            } in properties
            {
                let exported = exported.as_deref().unwrap_or_default();
                let specifier = &import.specifier;
                script.push_str(&format!(
                    "const{{value:{local}}}=await {FROM}({address:?},{exported:?},{specifier:?});"
                ));
            }
        }
        if script.trim().is_empty() {
            self.evaluate(&module.code);
        } else {
            self.evaluate(&script);
            self.rest = Some(module.code);
        }
        Ok(())
    }

    /// The names that an import declares. A name that the module does not export and the code does not use is assumed
    /// to be a type. It is not declared, because it would shadow any existing binding of that name.
    ///
    /// The second list has the names that a CommonJS module may still have once it has run.
    fn declared<'i>(
        &mut self,
        import: &'i Import,
        address: &str,
        stripped: Option<&Stripped>,
    ) -> Result<(Vec<&'i Name>, Vec<&'i Name>), Failure<'s>> {
        let names = import.names.iter();
        let exported = names.clone().filter_map(|name| name.exported.as_deref());
        let exported: Vec<&str> = exported.collect();
        let missing = self.prelude.missing_exports(self.scope, address, &exported);
        let missing = missing.map_err(|thrown| match is_file(address) {
            true => self.refused_file(thrown, import, stripped),
            false => Thrown::new(v8::Local::new(self.scope, thrown)).into(),
        })?;
        let is_missing = |name: &Name| {
            let exported = name.exported.as_ref();
            exported.is_some_and(|exported| missing.contains(exported))
        };
        let needed: Vec<_> = names
            .clone()
            .filter(|name| name.is_used && is_missing(name))
            .collect();
        if let Some(name) = needed.first()
            && let Some(exports) = Prelude::describe_exports(self.scope, address)
        {
            let message = format!(
                "The requested module '{}' does not provide an export named '{}'{exports}",
                import.specifier,
                name.exported.as_deref().unwrap_or_default()
            );
            let error = ("SyntaxError".to_owned(), message);
            return Err(import_failure(
                ErrorKind::Syntax,
                error,
                name.place,
                stripped,
            ));
        }
        Ok((names.filter(|name| !is_missing(name)).collect(), needed))
    }

    /// The failure for a file that cannot be loaded as a module, or that imports such a file.
    fn refused_file(
        &mut self,
        thrown: v8::Global<v8::Value>,
        import: &Import,
        stripped: Option<&Stripped>,
    ) -> Failure<'s> {
        let described = self.describe(thrown);
        let kind = match described.0.as_str() {
            "SyntaxError" => ErrorKind::Syntax,
            _ => ErrorKind::ModulesUnsupported,
        };
        import_failure(kind, described, import.place, stripped)
    }

    /// An error's name and message.
    fn describe(&mut self, thrown: v8::Global<v8::Value>) -> (String, String) {
        let thrown = v8::Local::new(self.scope, thrown);
        let described = self.prelude.describe_error(self.scope, thrown);
        (described.name, described.message)
    }
}

fn import_failure<'s>(
    kind: ErrorKind,
    (name, message): (String, String),
    (line, column): (u32, u32),
    stripped: Option<&Stripped>,
) -> Failure<'s> {
    let (line, column) = match stripped {
        Some(stripped) => stripped.source_position(line, column),
        None => (line, column),
    };
    Failure::Ours(ScriptError {
        kind: kind as i32,
        name,
        message,
        line,
        column,
        ..ScriptError::default()
    })
}

/// The function that returns a module's exports, or a promise of them. Defined in `js/modules/import.js`.
const FROM: &str = "import\u{b7}from";

/// Whether a module URL refers to a file rather than a built-in module.
fn is_file(address: &str) -> bool {
    !address.starts_with("node:")
}

/// Generates the declaration for an import, such as `const a=import·from("node:path"),{"join":b}=…;`. Importing a file
/// evaluates it, which may be asynchronous, so file imports are awaited.
fn declaration(address: &str, names: &[&Name]) -> String {
    let from = match is_file(address) {
        true => format!("await {FROM}({address:?})"),
        false => format!("{FROM}({address:?})"),
    };
    let made = names.iter().map(|name| {
        let local = &name.local;
        match name.exported.as_deref() {
            None if is_file(address) => format!("{local}={from}"),
            None => format!("{local}=await import({address:?})"),
            Some("default") if !is_file(address) => format!("{local}={from}"),
            Some(exported) => format!("{{{exported:?}:{local}}}={from}"),
        }
    });
    let made = made.collect::<Vec<_>>().join(",");
    match made.is_empty() {
        true if is_file(address) => format!("{from};"),
        true => made,
        false => format!("const {made};"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::source::import_syntax::{Syntax, read};

    #[test]
    fn an_import_is_declared_as_in_a_console() {
        for (code, declared) in [
            ("import 'node:a'", ""),
            (
                "import * as b from 'node:a'",
                r#"const b=await import("node:a");"#,
            ),
            (
                "import b, { c as d } from 'node:a'",
                "const b=import\u{b7}from(\"node:a\"),{\"c\":d}=import\u{b7}from(\"node:a\");",
            ),
            ("import 'file:a'", "await import\u{b7}from(\"file:a\");"),
            (
                "import b, * as c from 'file:a'",
                "const {\"default\":b}=await import\u{b7}from(\"file:a\"),c=await import\u{b7}from(\"file:a\");",
            ),
        ] {
            let Syntax::Module(module) = read(code) else {
                panic!("{code}");
            };
            let [import] = module.imports.as_slice() else {
                panic!("{code}");
            };
            let names: Vec<&Name> = import.names.iter().collect();
            assert_eq!(declaration(&import.specifier, &names), declared);
        }
    }
}
