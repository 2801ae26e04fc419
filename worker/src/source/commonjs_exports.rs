//! Detects a CommonJS module's export names from its source, because an importer needs them before it runs.
//!
//! Recognizes the same forms as Node's `cjs-module-lexer`: both hand-written and compiler-generated ones.

use std::collections::{BTreeMap, BTreeSet};

use oxc_allocator::Allocator;
use oxc_ast::ast::{
    Argument, AssignmentExpression, AssignmentTarget, BindingPattern, CallExpression, Expression,
    ObjectExpression, ObjectPropertyKind, VariableDeclarator,
};
use oxc_ast_visit::{Visit, walk};
use oxc_parser::Parser;
use oxc_span::SourceType;

/// The exports detected in a module.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Exports {
    /// The exported names.
    pub names: BTreeSet<String>,
    /// Specifiers of the modules whose exports are all re-exported.
    pub from: BTreeSet<String>,
}

/// Detects the exports of `code`. A module that fails to parse has no named exports.
pub fn read(code: &str) -> Exports {
    let allocator = Allocator::default();
    let parsed = Parser::new(&allocator, code, SourceType::cjs()).parse();
    let mut reader = Reader::default();
    reader.visit_program(&parsed.program);
    reader.exports
}

#[derive(Default)]
struct Reader {
    exports: Exports,
    /// Maps each variable initialized by `require` to the specifier that it required.
    required: BTreeMap<String, String>,
}

/// Returns whether `expression` is `exports` or `module.exports`.
fn is_exports(expression: &Expression<'_>) -> bool {
    expression.is_specific_id("exports") || is_module_exports(expression)
}

fn is_module_exports(expression: &Expression<'_>) -> bool {
    expression.is_specific_member_access("module", "exports")
}

/// Returns the specifier of `require("a")`, also when that call is the first argument of a wrapper function.
fn required(expression: &Expression<'_>) -> Option<String> {
    let Expression::CallExpression(call) = expression.get_inner_expression() else {
        return None;
    };
    match call.arguments.first()? {
        Argument::StringLiteral(specifier) if call.callee.is_specific_id("require") => {
            Some(specifier.value.to_string())
        }
        first => required(first.as_expression()?),
    }
}

/// Returns the name of the called function: `f` for both `f` and `tslib.f`.
fn callee_name<'c>(callee: &'c Expression<'_>) -> &'c str {
    match callee.get_inner_expression() {
        Expression::Identifier(name) => name.name.as_str(),
        Expression::StaticMemberExpression(member) => member.property.name.as_str(),
        Expression::SequenceExpression(sequence) => sequence
            .expressions
            .last()
            .map_or("", |last| callee_name(last)),
        _ => "",
    }
}

/// Returns whether a descriptor is not enumerable, and has a getter that does more than return a value. Importing would
/// call it, and such getters typically warn of a deprecation.
fn is_hidden_getter(descriptor: &Argument<'_>) -> bool {
    let Argument::ObjectExpression(descriptor) = descriptor else {
        return false;
    };
    let value_of = |key| {
        let properties = descriptor.properties.iter();
        let mut properties = properties.filter_map(ObjectPropertyKind::as_property);
        let found = properties.find(|property| property.key.is_specific_static_name(key));
        found.map(|property| &property.value)
    };
    let Some(Expression::FunctionExpression(getter)) = value_of("get") else {
        return false;
    };
    let has_effects = getter.body.iter().any(|body| body.statements.len() > 1);
    has_effects && value_of("enumerable").is_none()
}

impl Reader {
    /// Handles `module.exports = { a, "b": 1, ...require("c") }`.
    fn object(&mut self, object: &ObjectExpression<'_>) {
        for property in &object.properties {
            match property {
                ObjectPropertyKind::ObjectProperty(property) if !property.computed => {
                    self.exports
                        .names
                        .extend(property.key.static_name().map(|name| name.to_string()));
                }
                ObjectPropertyKind::ObjectProperty(_) => {}
                ObjectPropertyKind::SpreadProperty(spread) => {
                    self.exports.from.extend(required(&spread.argument));
                }
            }
        }
    }

    /// Handles `Object.defineProperty(exports, "a", …)`.
    fn read_define_property(&mut self, call: &CallExpression<'_>) {
        let mut arguments = call.arguments.iter();
        let object = arguments.next().and_then(Argument::as_expression);
        if let Some(Argument::StringLiteral(name)) = arguments.next()
            && object.is_some_and(is_exports)
            && !arguments.next().is_some_and(is_hidden_getter)
        {
            self.exports.names.insert(name.value.to_string());
        }
    }

    /// Handles `Object.keys(_a).forEach(…)`, which Babel emits for `export * from "a"`.
    fn read_keys_for_each(&mut self, object: &Expression<'_>) {
        let Expression::CallExpression(keys) = object.get_inner_expression() else {
            return;
        };
        if keys.callee.is_specific_member_access("Object", "keys")
            && let Some(Argument::Identifier(name)) = keys.arguments.first()
            && let Some(specifier) = self.required.get(name.name.as_str())
        {
            self.exports.from.insert(specifier.clone());
        }
    }
}

impl<'a> Visit<'a> for Reader {
    fn visit_variable_declarator(&mut self, declarator: &VariableDeclarator<'a>) {
        if let BindingPattern::BindingIdentifier(name) = &declarator.id
            && let Some(specifier) = declarator.init.as_ref().and_then(required)
        {
            self.required.insert(name.name.to_string(), specifier);
        }
        walk::walk_variable_declarator(self, declarator);
    }

    fn visit_assignment_expression(&mut self, assignment: &AssignmentExpression<'a>) {
        let value = assignment.right.get_inner_expression();
        match &assignment.left {
            AssignmentTarget::StaticMemberExpression(member) if is_exports(&member.object) => {
                self.exports.names.insert(member.property.name.to_string());
            }
            AssignmentTarget::StaticMemberExpression(member)
                if member.object.is_specific_id("module") && member.property.name == "exports" =>
            {
                match value {
                    Expression::ObjectExpression(object) => self.object(object),
                    value => self.exports.from.extend(required(value)),
                }
            }
            AssignmentTarget::ComputedMemberExpression(member) if is_exports(&member.object) => {
                if let Expression::StringLiteral(name) = &member.expression {
                    self.exports.names.insert(name.value.to_string());
                }
            }
            _ => {}
        }
        walk::walk_assignment_expression(self, assignment);
    }

    fn visit_call_expression(&mut self, call: &CallExpression<'a>) {
        match callee_name(&call.callee) {
            "defineProperty" => self.read_define_property(call),
            "__exportStar" | "__export" | "__reExport" => {
                let arguments = call.arguments.iter().filter_map(Argument::as_expression);
                self.exports.from.extend(arguments.filter_map(required));
                // esbuild emits `__export(exports, { a: () => a })`.
                for argument in &call.arguments {
                    if let Argument::ObjectExpression(object) = argument {
                        self.object(object);
                    }
                }
            }
            "forEach" => {
                if let Expression::StaticMemberExpression(member) = &call.callee {
                    self.read_keys_for_each(&member.object);
                }
            }
            _ => {}
        }
        walk::walk_call_expression(self, call);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_handwritten_and_generated_exports() {
        for (code, names, from) in [
            (
                "exports.a = exports.b = 1; exports['c d'] = 2",
                "a,b,c d",
                "",
            ),
            (
                "module.exports.a = 1; module.exports = { b, 'c': 1, d() {}, [e]: 1 }",
                "a,b,c,d",
                "",
            ),
            ("module.exports = require('./a'); return", "", "./a"),
            ("module.exports = { ...require('a'), b }", "b", "a"),
            (
                "Object.defineProperty(exports, '__esModule', { value: true }); exports.default = 1",
                "__esModule,default",
                "",
            ),
            (
                "Object.defineProperty(other, 'a', {}); other.exports = { a }",
                "",
                "",
            ),
            (
                "__exportStar(require('a'), exports); tslib_1.__exportStar(require('b'), exports)",
                "",
                "a,b",
            ),
            (
                "var _a = _interopRequireWildcard(require('a')); Object.keys(_a).forEach(function (key) {})",
                "",
                "a",
            ),
            (
                "Object.defineProperty(exports, 'a', { get() { warn(); return a } }); \
                 Object.defineProperty(exports, 'b', { get() { return b } })",
                "b",
                "",
            ),
            ("0 && (module.exports = { a, b })", "a,b", ""),
            ("if (true) { (function () { exports.a = 1 })() }", "a", ""),
            ("module.exports = function () {}", "", ""),
            ("exports.a = ", "", ""),
        ] {
            let exports = read(code);
            let joined = |texts: BTreeSet<String>| texts.into_iter().collect::<Vec<_>>().join(",");
            assert_eq!(joined(exports.names), names, "{code}");
            assert_eq!(joined(exports.from), from, "{code}");
        }
    }
}
