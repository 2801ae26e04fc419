//! Rewrites `return` statements outside functions, which V8 rejects in a REPL script.
//!
//! Wrapping the code in a function would hide its declarations from later runs. Instead, `return x` throws
//! `[x, MARKER]`, which the evaluator takes as the result. Inside a `try` statement, it first breaks out of that
//! statement, so that `finally` blocks run and no `catch` block sees the array. Lines are preserved, and so are
//! columns, except after a `return` statement or such a `try` keyword on the same line.

use oxc_allocator::Allocator;
use oxc_ast::ast::{Declaration, Expression, ModuleDeclaration, ReturnStatement, TryStatement};
use oxc_ast_visit::{Visit, walk};
use oxc_parser::{ParseOptions, Parser};
use oxc_span::{GetSpan as _, SourceType};
use worker_protocol::Language;

use crate::source::edits::{Edit, apply_edits};
use crate::source::typescript::{SyntaxError, syntax_error};

/// The last element of the array that a rewritten `return` throws. The result is the element before it.
pub const MARKER: &str = "\u{b7}return";
/// The name of the generated variable and labels. It is unlikely to appear in user code.
const NAME: &str = "$\u{b7}";
const KEYWORD: &str = "return";

/// Returns the rewritten code, or `None` if it has no top-level `return`.
///
/// # Errors
/// Fails if code with a top-level `return` has a syntax error, because later parsers would blame the `return`.
pub fn rewrite(code: &str, language: Language) -> Result<Option<String>, SyntaxError> {
    if !code.contains(KEYWORD) {
        return Ok(None);
    }
    let source_type = if language == Language::JavaScript {
        SourceType::mjs()
    } else {
        SourceType::ts().with_module(true)
    };
    let allocator = Allocator::default();
    let options = ParseOptions {
        allow_return_outside_function: true,
        ..ParseOptions::default()
    };
    let parsed = Parser::new(&allocator, code, source_type)
        .with_options(options)
        .parse();
    if let Some(error) = parsed.diagnostics.first() {
        let strict = Parser::new(&allocator, code, source_type).parse();
        if strict.diagnostics.len() > parsed.diagnostics.len() {
            return Err(syntax_error(code, error));
        }
        return Ok(None);
    }
    let mut rewriter = ReturnRewriter {
        code,
        is_in_try: false,
        edits: Vec::new(),
    };
    rewriter.visit_program(&parsed.program);
    if rewriter.edits.is_empty() {
        return Ok(None);
    }
    Ok(Some(apply_edits(code, rewriter.edits)))
}

struct ReturnRewriter<'c> {
    code: &'c str,
    is_in_try: bool,
    edits: Vec<Edit>,
}

fn insertion(offset: u32, text: String) -> Edit {
    (offset as usize..offset as usize, text)
}

impl<'a> Visit<'a> for ReturnRewriter<'_> {
    fn visit_return_statement(&mut self, statement: &ReturnStatement<'a>) {
        let span = statement.span;
        let keyword_end = span.start + KEYWORD.len() as u32;
        // Each opening has as many columns as the keyword.
        let (opening, closing) = if self.is_in_try {
            (format!("{{{NAME}=[ "), format!(";break {NAME}}}"))
        } else if span.source_text(self.code).ends_with(';') {
            ("throw[".to_owned(), String::new())
        } else {
            ("throw[".to_owned(), ";".to_owned())
        };
        let marker = match &statement.argument {
            Some(value) => insertion(value.span().end, format!(",'{MARKER}']")),
            None => insertion(keyword_end, format!(" void 0,'{MARKER}']")),
        };
        self.edits.extend([
            (span.start as usize..keyword_end as usize, opening),
            marker,
            insertion(span.end, closing),
        ]);
    }

    fn visit_try_statement(&mut self, statement: &TryStatement<'a>) {
        let first_edit = self.edits.len();
        let is_nested = std::mem::replace(&mut self.is_in_try, true);
        walk::walk_try_statement(self, statement);
        self.is_in_try = is_nested;
        if !is_nested && self.edits.len() > first_edit {
            let opening = format!("{NAME}0:{{let {NAME};{NAME}:{{");
            let closing = format!("break {NAME}0}}throw {NAME}}}");
            self.edits
                .insert(first_edit, insertion(statement.span.start, opening));
            self.edits.push(insertion(statement.span.end, closing));
        }
    }

    // Only functions, classes and namespaces can contain statements below these nodes.
    fn visit_expression(&mut self, _: &Expression<'a>) {}

    fn visit_declaration(&mut self, _: &Declaration<'a>) {}

    fn visit_module_declaration(&mut self, _: &ModuleDeclaration<'a>) {}
}
