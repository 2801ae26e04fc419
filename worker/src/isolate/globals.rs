//! Lists a heap's global variables, so that two heaps can be compared.

use std::collections::BTreeSet;

use sha2::{Digest as _, Sha256};
use worker_protocol::{Done, Global};

use super::run::Evaluator;
use crate::prelude::Prelude;

/// Maximum bytes of a rendered value to report. The hash covers the whole text.
const SHOWN_BYTES: usize = 200;
/// Maximum total bytes of the text that is reported beyond those prefixes, to locate differences in long values.
const REST_BYTES_MAX: usize = 4 << 20;
/// Maximum number of lexical declarations to report.
const NAMES_MAX: usize = 10_000;

impl Evaluator<'_, '_, '_> {
    /// Lists the user-defined globals: properties of the global object, top-level lexical declarations and Python's
    /// variables.
    pub fn globals(&mut self) -> Done {
        let mut globals: Vec<Global> = Vec::new();
        let mut rest_bytes_left = REST_BYTES_MAX;
        for (name, text) in self.prelude.globals(self.scope) {
            globals.push(global(name, &text, &mut rest_bytes_left));
        }
        for name in self.declared_names().into_iter().take(NAMES_MAX) {
            // Evaluating a bare name settles in the next microtask. An uninitialized binding throws.
            self.evaluate(&name);
            self.scope.perform_microtask_checkpoint();
            let text = match self.take_settled() {
                Some(Ok(value)) => self.prelude.global_text(self.scope, value),
                _ => "<uninitialized>".to_owned(),
            };
            globals.push(global(name, &text, &mut rest_bytes_left));
        }
        if self.state.has_python.get() {
            let taken: BTreeSet<_> = globals.iter().map(|global| global.name.clone()).collect();
            for (mut name, text) in Prelude::python_variables(self.scope) {
                if taken.contains(&name) {
                    name.push_str(" (Python)");
                }
                globals.push(global(name, &text, &mut rest_bytes_left));
            }
        }
        Done {
            globals,
            globals_told: true,
            ..Done::default()
        }
    }
}

fn global(name: String, text: &str, rest_bytes_left: &mut usize) -> Global {
    let shown = text.floor_char_boundary(SHOWN_BYTES);
    let rest = &text[shown..text.floor_char_boundary(shown + *rest_bytes_left)];
    *rest_bytes_left -= rest.len();
    Global {
        name,
        rest: rest.to_owned(),
        text: text[..shown].to_owned(),
        text_bytes: text.len() as u64,
        hash: Sha256::digest(text)[..16].to_vec(),
    }
}
