//! Top-level declarations that shadow a built-in global. Only submitted code sees them: see `worker/DESIGN.md`.

mod visibility;

pub use self::visibility::{is_hidden_in_table, record_builtins, set_features};
use super::names;
use super::run::Evaluator;
use crate::prelude::Prelude;
use crate::source::declarations::Mode;
use crate::source::deep_source::with_overflow_guard;
use crate::source::hoisted_builtins::{self, HoistedBuiltins};

impl Evaluator<'_, '_, '_> {
    /// Gives a lexical binding to each built-in that `code` declares with `var` or `function`, which would otherwise
    /// overwrite the global object's property. The caller evaluates the rest of the code.
    pub(super) fn declare_hoisted_builtins(&mut self, code: &str) -> Option<HoistedBuiltins> {
        if !hoisted_builtins::may_exist(code, visibility::is_builtin) {
            return None;
        }
        let can_shadow = |name: &str| {
            visibility::is_builtin(name) && Prelude::is_configurable_global(self.scope, name)
        };
        let hoisted = with_overflow_guard(|| hoisted_builtins::find(code, can_shadow))?;
        for name in &hoisted.names {
            names::allow_redeclaration(self.scope, name, Mode::Let);
            // A `var` keeps the name's value, which is the built-in if the binding is new.
            self.begin(&format!(
                "let {name}=(()=>{{try{{return {name}}}catch{{return this.{name}}}}})()"
            ));
            names::allow_redeclaration(self.scope, name, Mode::Var);
        }
        if !hoisted.function_names.is_empty() {
            self.declare_functions(&hoisted);
        }
        Some(hoisted)
    }

    /// V8 always stores a top-level function in the global object, so each is moved from there before any code runs.
    /// An assignment instead of the declaration would change the function's text.
    fn declare_functions(&mut self, hoisted: &HoistedBuiltins) {
        for name in &hoisted.function_names {
            Prelude::save_global(self.scope, name);
        }
        self.begin(&hoisted.functions);
        for name in &hoisted.function_names {
            self.begin(&format!("{name}=this.{name}"));
            names::make_configurable(self.scope, name);
            Prelude::restore_global(self.scope, name);
        }
    }
}
