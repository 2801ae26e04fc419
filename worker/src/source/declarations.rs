//! Finds a script's top-level declarations and rewrites those that conflict with names declared by earlier runs.
//!
//! Code in a session often redeclares a name with a different keyword. `isolate/names.rs` makes V8 accept `let`,
//! `const` and `class` in place of each other and of an earlier `var` or `function`. One case remains: a lexical name
//! (`let`, `const` or `class`) cannot become a property of the global object, as `var` and `function` require. Such
//! declarations are rewritten into assignments to the existing binding. Lines and columns are preserved.

use std::collections::BTreeSet;

use oxc_allocator::Allocator;
use oxc_ast::ast::{
    ArrowFunctionExpression, Class, Expression, ForStatementInit, ForStatementLeft, Function,
    FunctionBody, Program, Statement, VariableDeclaration, VariableDeclarationKind,
};
use oxc_ast_visit::Visit;
use oxc_parser::Parser;
use oxc_semantic::{ScopeFlags, SemanticBuilder};
use oxc_span::{SourceType, Span};

use crate::source::edits::{Edit, apply_edits, blank};

/// Wraps the code in an async function, so that it may use `await` and its declarations share one function scope.
pub(super) const WRAPPER_PREFIX: &str = "(async function(){";
pub(super) const WRAPPER_SUFFIX: &str = "\n})";

/// The kind of a lexical declaration (one that creates no global property). The numeric values are V8's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// `let` and `class`.
    Let = 0,
    /// `const`
    Const = 1,
    /// `using`
    Using = 2,
    /// `await using`
    AwaitUsing = 3,
    /// A `let` that V8 takes for a `var`, so that it accepts a `var` or a function of the same name.
    Var = 4,
}

/// The analysis and rewrite of code whose declarations conflict with earlier ones.
#[derive(Debug, PartialEq, Eq)]
pub struct Redeclaration {
    /// The names that the code declares with `let`, `const`, `class` or `using`.
    pub lexical: Vec<(String, Mode)>,
    /// Existing lexical names that the code redeclares with `var` or `function`. Each becomes a `let`.
    pub assigned: Vec<String>,
    /// The scripts to run, in order, instead of the code. The last one yields the completion value.
    pub scripts: Vec<String>,
}

/// Rewrites `code` so that it can redeclare existing names. `is_lexical` reports whether a name already has a lexical
/// declaration. Returns `None` if the code has a syntax error, such as declaring a name twice itself.
pub fn rewrite_redeclarations(
    code: &str,
    is_lexical: impl Fn(&str) -> bool,
) -> Option<Redeclaration> {
    let source = format!("{WRAPPER_PREFIX}{code}{WRAPPER_SUFFIX}");
    let allocator = Allocator::default();
    let parsed = Parser::new(&allocator, &source, SourceType::script()).parse();
    let checked = SemanticBuilder::new()
        .with_check_syntax_error(true)
        .build(&parsed.program);
    if !parsed.diagnostics.is_empty() || !checked.diagnostics.is_empty() {
        return None;
    }
    let body = function_body(&parsed.program)?;
    let mut hoisted = HoistedDeclarations {
        source: &source,
        is_lexical: &is_lexical,
        assigned: BTreeSet::new(),
        others: BTreeSet::new(),
        of_blocks: BTreeSet::new(),
        edits: Vec::new(),
    };
    hoisted.visit_statements(&body.statements);
    let functions = hoisted.functions(body);
    let mut lexical: Vec<_> = body.statements.iter().flat_map(lexical_names).collect();
    let mut scripts = Vec::new();
    if !hoisted.assigned.is_empty() {
        scripts.extend([hoisted.declaration_script(), functions]);
    }
    let mut last = apply_edits(code, hoisted.edits);
    // A function declared in a block is also a top-level variable, unless the code has a `let` of that name.
    for name in hoisted.of_blocks.difference(&hoisted.assigned) {
        if !lexical.iter().any(|(known, _)| known == name) {
            last.push_str(&format!("\nlet {name}={name};"));
            lexical.push((name.clone(), Mode::Let));
        }
    }
    scripts.push(last);
    Some(Redeclaration {
        lexical,
        assigned: hoisted.assigned.into_iter().collect(),
        scripts,
    })
}

pub(super) fn function_body<'p, 'a>(program: &'p Program<'a>) -> Option<&'p FunctionBody<'a>> {
    let [Statement::ExpressionStatement(statement)] = program.body.as_slice() else {
        return None;
    };
    match statement.expression.without_parentheses() {
        Expression::FunctionExpression(function) => function.body.as_deref(),
        _ => None,
    }
}

pub(super) fn lexical_names(statement: &Statement<'_>) -> Vec<(String, Mode)> {
    match statement {
        Statement::VariableDeclaration(declaration) => {
            let mode = match declaration.kind {
                VariableDeclarationKind::Var => return Vec::new(),
                VariableDeclarationKind::Let => Mode::Let,
                VariableDeclarationKind::Const => Mode::Const,
                VariableDeclarationKind::Using => Mode::Using,
                VariableDeclarationKind::AwaitUsing => Mode::AwaitUsing,
            };
            let names = names(declaration).into_iter();
            names.map(|name| (name, mode)).collect()
        }
        Statement::ClassDeclaration(class) => {
            let name = class.id.as_ref().map(|id| id.name.to_string());
            name.map(|name| (name, Mode::Let)).into_iter().collect()
        }
        _ => Vec::new(),
    }
}

pub(super) fn names(declaration: &VariableDeclaration<'_>) -> Vec<String> {
    let declarators = declaration.declarations.iter();
    declarators
        .flat_map(|declarator| declarator.id.get_binding_identifiers())
        .map(|identifier| identifier.name.to_string())
        .collect()
}

/// Collects the hoisted declarations (`var` and `function`) that conflict with lexical names, and their edits.
struct HoistedDeclarations<'c> {
    source: &'c str,
    is_lexical: &'c dyn Fn(&str) -> bool,
    assigned: BTreeSet<String>,
    /// Non-conflicting names that share a `var` declaration with a conflicting one.
    others: BTreeSet<String>,
    /// Function declarations, including those in blocks, whose names are already lexical.
    of_blocks: BTreeSet<String>,
    edits: Vec<Edit>,
}

/// The syntactic position of a `var` declaration.
#[derive(Clone, Copy, PartialEq, Eq)]
enum VarPosition {
    Statement,
    /// `for (var i = 0; …`
    ForInit,
    /// `for (var i of …`
    ForEach,
}

impl HoistedDeclarations<'_> {
    /// Rewrites `var x = 1` to ` 0, x = 1`. A number starts an expression wherever a statement may start, regardless of
    /// the surrounding tokens.
    fn assign(&mut self, declaration: &VariableDeclaration<'_>, place: VarPosition) {
        if declaration.kind != VariableDeclarationKind::Var {
            return;
        }
        let names = names(declaration);
        if !names.iter().any(|name| (self.is_lexical)(name)) {
            return;
        }
        for name in names {
            match (self.is_lexical)(&name) {
                true => self.assigned.insert(name),
                false => self.others.insert(name),
            };
        }
        let range = unwrapped_range(declaration.span);
        let instead = match place {
            VarPosition::ForEach => "   ",
            _ => " 0,",
        };
        let keyword = range.start..range.start + "var".len();
        self.edits.push((keyword, instead.to_owned()));
        let text = declaration.span.source_text(self.source);
        if place == VarPosition::Statement && !text.ends_with(';') {
            self.edits.push((range.end..range.end, ";".to_owned()));
        }
    }

    /// Returns a script that assigns the conflicting top-level functions, with all other code blanked. It runs first,
    /// which preserves hoisting. Columns are preserved because `function f` is as long as `f=function`.
    fn functions(&mut self, body: &FunctionBody<'_>) -> String {
        let source = self.source;
        let code = &source[WRAPPER_PREFIX.len()..source.len() - WRAPPER_SUFFIX.len()];
        let mut script = String::new();
        let mut end = 0;
        let mut keep = |range: std::ops::Range<usize>, text: &str| {
            script.push_str(&blank(code.get(end..range.start).unwrap_or_default()));
            script.push_str(text);
            end = range.end;
        };
        // Copy directives such as "use strict", so that the functions keep the strictness of the code.
        for directive in &body.directives {
            let range = unwrapped_range(directive.span);
            keep(range.clone(), &code[range]);
        }
        for statement in &body.statements {
            let Statement::FunctionDeclaration(function) = statement else {
                continue;
            };
            let Some(id) = &function.id else { continue };
            if !(self.is_lexical)(&id.name) {
                continue;
            }
            let range = unwrapped_range(function.span);
            let name = unwrapped_range(id.span);
            let keyword = code[range.start..name.start].trim_end();
            let text = format!(
                "{}={keyword}{};",
                &code[name.clone()],
                &code[name.end..range.end]
            );
            keep(range.clone(), &text);
            let mut blanks = blank(&code[range.clone()]);
            // The function declaration ended the preceding statement, so a semicolon must replace it.
            blanks.replace_range(..1, ";");
            self.edits.push((range, blanks));
            self.assigned.insert(id.name.to_string());
        }
        self.edits
            .sort_by_key(|(range, _)| (range.start, range.end));
        script
    }

    fn declaration_script(&self) -> String {
        let list = |names: &BTreeSet<String>| names.iter().cloned().collect::<Vec<_>>().join(",");
        let mut opening = format!("let {};", list(&self.assigned));
        if !self.others.is_empty() {
            opening.push_str(&format!("var {};", list(&self.others)));
        }
        opening
    }
}

impl<'a> Visit<'a> for HoistedDeclarations<'_> {
    fn visit_variable_declaration(&mut self, declaration: &VariableDeclaration<'a>) {
        self.assign(declaration, VarPosition::Statement);
    }

    fn visit_for_statement_init(&mut self, init: &ForStatementInit<'a>) {
        if let ForStatementInit::VariableDeclaration(declaration) = init {
            self.assign(declaration, VarPosition::ForInit);
        }
    }

    fn visit_for_statement_left(&mut self, left: &ForStatementLeft<'a>) {
        if let ForStatementLeft::VariableDeclaration(declaration) = left {
            self.assign(declaration, VarPosition::ForEach);
        }
    }

    fn visit_function(&mut self, function: &Function<'a>, _: ScopeFlags) {
        let is_declared = function.is_declaration() && !function.r#async && !function.generator;
        if let Some(id) = &function.id
            && is_declared
            && (self.is_lexical)(&id.name)
        {
            self.of_blocks.insert(id.name.to_string());
        }
    }

    // Arrow functions and classes have their own scopes, like other functions, so their bodies are skipped.
    fn visit_arrow_function_expression(&mut self, _: &ArrowFunctionExpression<'a>) {}
    fn visit_class(&mut self, _: &Class<'a>) {}
}

pub(super) fn unwrapped_range(span: Span) -> std::ops::Range<usize> {
    let at = |offset: u32| offset as usize - WRAPPER_PREFIX.len();
    at(span.start)..at(span.end)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rewrite(code: &str, taken: &[&str]) -> Redeclaration {
        rewrite_redeclarations(code, |name| taken.contains(&name))
            .unwrap_or_else(|| panic!("{code}"))
    }

    #[test]
    fn leaves_lexical_redeclarations_unchanged() {
        let code = "const { a, b: [c = 1] } = f();\nlet d = await 2; class E {}\nvar g; function h() { let i }";
        let again = rewrite(code, &["a", "c", "d", "E", "i"]);
        let names = ["a", "c", "d", "E"].map(str::to_owned);
        let modes = [Mode::Const, Mode::Const, Mode::Let, Mode::Let];
        assert_eq!(again.lexical, Vec::from_iter(names.into_iter().zip(modes)));
        assert_eq!(again.scripts, [code]);
        assert!(again.assigned.is_empty());
    }

    #[test]
    fn rewrites_var_to_assignment() {
        for (code, expected) in [
            ("var x = 1; x", " 0, x = 1; x"),
            ("f()\nvar x\n(y)", "f()\n 0, x;\n(y)"),
            (
                "if (a) var { x } = b\nelse c",
                "if (a)  0, { x } = b;\nelse c",
            ),
            (
                "for (var x = 0, n = 3; x < n; x++);",
                "for ( 0, x = 0, n = 3; x < n; x++);",
            ),
            ("for (var x of y) z(x)", "for (    x of y) z(x)"),
            (
                "for (var [x] in y) { var z }",
                "for (    [x] in y) { var z }",
            ),
        ] {
            let again = rewrite(code, &["x"]);
            assert_eq!(again.scripts.last().expect("at least one script"), expected);
            assert_eq!(again.assigned, ["x"]);
        }
        let both = rewrite("for (var x = 0, n = 3; x < n; x++);", &["x"]);
        assert_eq!(both.scripts[0], "let x;var n;");
    }

    #[test]
    fn hoists_functions_and_preserves_lines() {
        let code = "'use strict'; go()\nasync function go(a) {\n  return a }\nfunction* g(){} 5";
        let again = rewrite(code, &["go", "g"]);
        assert_eq!(again.scripts[0], "let g,go;");
        assert_eq!(
            again.scripts[1],
            "'use strict';     \ngo=async function(a) {\n  return a };\ng=function*(){};"
        );
        assert_eq!(
            again.scripts[2],
            format!(
                "'use strict'; go()\n;{}\n            \n;{} 5",
                " ".repeat(21),
                " ".repeat(14)
            )
        );
        assert!(again.lexical.is_empty());
        let block = "{ function f() { var x } } (() => { var x })()";
        let again = rewrite(block, &["f", "x"]);
        assert!(again.assigned.is_empty());
        assert_eq!(again.scripts, [format!("{block}\nlet f=f;")]);
    }

    #[test]
    fn rejects_invalid_code() {
        for code in ["let x = 1; let x = 2", "let x; var x", "let x = ;"] {
            assert_eq!(rewrite_redeclarations(code, |_| true), None, "{code}");
        }
    }
}
