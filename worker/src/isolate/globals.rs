//! Lists a heap's global variables, so that two heaps can be compared.

use std::collections::BTreeSet;

use sha2::{Digest as _, Sha256};
use worker_protocol::{Done, Global};

use super::run::Evaluator;
use crate::prelude::{Prelude, Variable};

/// Maximum bytes of a rendered value to report. The hash covers the whole text.
const SHOWN_BYTES: usize = 200;
/// Maximum total bytes of the text that is reported beyond those prefixes, to locate differences in long values.
const REST_BYTES_MAX: usize = 4 << 20;
/// Maximum number of lexical declarations to report.
const NAMES_MAX: usize = 10_000;

impl Evaluator<'_, '_, '_> {
    /// Lists the user-defined globals: properties of the global object, top-level lexical declarations and Python's
    /// variables. The warnings say what is missing from the list.
    pub fn globals(&mut self, with_hashes: bool) -> Done {
        let mut warnings = Vec::new();
        let names = self.declared_names();
        if names.len() > NAMES_MAX {
            warnings.push(format!("only {NAMES_MAX} declarations are listed"));
        }
        for name in names.iter().take(NAMES_MAX) {
            // Evaluating a bare name settles in the next microtask. An uninitialized binding throws.
            self.evaluate(name);
            self.scope.perform_microtask_checkpoint();
            let value = self.take_settled().and_then(Result::ok);
            Prelude::add_declaration(self.scope, name, value);
        }
        let mut variables = Prelude::variables(self.scope, "globals", with_hashes, &mut warnings);
        if self.state.has_python.get() {
            let taken: BTreeSet<_> = variables.iter().map(|it| it.name.clone()).collect();
            let python =
                Prelude::variables(self.scope, "pythonVariables", with_hashes, &mut warnings);
            for mut variable in python {
                if taken.contains(&variable.name) {
                    variable.name.push_str(" (Python)");
                }
                variables.push(variable);
            }
        }
        let mut rest_bytes_left = REST_BYTES_MAX;
        let globals = variables
            .into_iter()
            .map(|variable| global(variable, &mut rest_bytes_left));
        Done {
            globals: globals.collect(),
            globals_told: true,
            warnings,
            ..Done::default()
        }
    }
}

fn global(variable: Variable, rest_bytes_left: &mut usize) -> Global {
    let text = variable.text;
    let shown = text.floor_char_boundary(SHOWN_BYTES);
    let rest = &text[shown..text.floor_char_boundary(shown + *rest_bytes_left)];
    *rest_bytes_left -= rest.len();
    Global {
        name: variable.name,
        rest: rest.to_owned(),
        text: text[..shown].to_owned(),
        text_bytes: text.len() as u64,
        hash: Sha256::digest(&text)[..16].to_vec(),
        contents_hash: variable.contents_hash,
        unhashed: variable.unhashed,
    }
}
