//! Calls into `js/run/globals.js` and `js/run/python.js`, which list a heap's variables.

use super::{Prelude, element, host, text};

/// A variable, with the fields that `worker_protocol::Global` describes.
pub struct Variable {
    pub name: String,
    pub text: String,
    pub contents_hash: String,
    pub unhashed: String,
}

impl Prelude {
    /// Adds a lexical declaration to the list of `globals`. It has no value if it is uninitialized.
    pub fn add_declaration<'s>(
        scope: &mut v8::PinScope<'s, '_>,
        name: &str,
        value: Option<v8::Local<'s, v8::Value>>,
    ) {
        let Some(name) = v8::String::new(scope, name) else {
            return;
        };
        let mut arguments: Vec<v8::Local<'s, v8::Value>> = vec![name.into()];
        arguments.extend(value);
        host::call_internal_caught(scope, "addDeclaration", &arguments);
    }

    /// Calls `internal[lister]`, which returns a list of rows and a warning if that list is incomplete.
    pub fn variables(
        scope: &mut v8::PinScope<'_, '_>,
        lister: &str,
        with_hashes: bool,
        warnings: &mut Vec<String>,
    ) -> Vec<Variable> {
        let with_hashes = v8::Boolean::new(scope, with_hashes).into();
        let Some(listing) = host::call_internal_caught(scope, lister, &[with_hashes]) else {
            warnings.push("some variables could not be listed".to_owned());
            return Vec::new();
        };
        warnings.extend(Some(text(scope, listing, 1)).filter(|warning| !warning.is_empty()));
        let Some(rows) = element(scope, listing, 0) else {
            return Vec::new();
        };
        let count = v8::Local::<v8::Array>::try_from(rows).map_or(0, |rows| rows.length());
        let mut variables = Vec::new();
        for index in 0..count {
            if let Some(row) = element(scope, rows, index) {
                variables.push(Variable {
                    name: text(scope, row, 0),
                    text: text(scope, row, 1),
                    contents_hash: text(scope, row, 2),
                    unhashed: text(scope, row, 3),
                });
            }
        }
        variables
    }
}
