//! Finds the `var` and `function` declarations of a script that would overwrite a built-in global.

use std::collections::BTreeSet;

use oxc_allocator::Allocator;
use oxc_ast::ast::{Class, Expression, Function, Statement, VariableDeclaration};
use oxc_ast_visit::Visit;
use oxc_parser::Parser;
use oxc_semantic::{ScopeFlags, SemanticBuilder};
use oxc_span::SourceType;

use super::declarations::{
    WRAPPER_PREFIX, WRAPPER_SUFFIX, function_body, lexical_names, names, unwrapped_range,
};
use super::edits::{apply_edits, blank};

/// A script whose hoisted declarations name built-ins. Both parts keep their lines and columns.
pub struct HoistedBuiltins {
    pub names: BTreeSet<String>,
    /// Those of `names` that are top-level functions.
    pub function_names: BTreeSet<String>,
    /// A script with only those functions.
    pub functions: String,
    /// The script without them.
    pub rest: String,
}

fn is_word_part(character: char) -> bool {
    character.is_ascii_alphanumeric() || matches!(character, '_' | '$' | '\\')
}

fn split_word(text: &str) -> (&str, &str) {
    text.split_at(
        text.find(|character| !is_word_part(character))
            .unwrap_or(text.len()),
    )
}

/// Rules out most code without parsing it.
pub fn may_exist(code: &str, is_builtin: impl Fn(&str) -> bool) -> bool {
    let is_candidate =
        |word: &str| is_builtin(word) || word.contains("\\u00") || word.ends_with("\\u");
    let has_function = code.contains("function")
        && code.match_indices("function").any(|(start, keyword)| {
            let rest = &code[start + keyword.len()..];
            let rest = rest.trim_start_matches(|next: char| next.is_whitespace() || next == '*');
            rest.starts_with('/') || is_candidate(split_word(rest).0)
        });
    if has_function || !code.contains("var") {
        return has_function;
    }
    let mut rest = code;
    let mut previous_word = "";
    let mut has_seen_var = false;
    while let Some(start) = rest.find(is_word_part) {
        let gap = &rest[..start];
        let word;
        (word, rest) = split_word(&rest[start..]);
        // A line break or a slash may end a comment.
        let may_bind = || {
            previous_word == "var"
                || gap.contains([',', '{', '[', ':', '/', '\n', '\r'])
                || gap.contains("...")
        };
        if has_seen_var && !rest.starts_with(['.', '(']) && may_bind() && is_candidate(word) {
            return true;
        }
        has_seen_var |= word == "var";
        previous_word = word;
    }
    false
}

/// Returns `None` if the code has no such declaration, or is not a valid script.
pub fn find(code: &str, mut is_builtin: impl FnMut(&str) -> bool) -> Option<HoistedBuiltins> {
    let mut source = format!("{WRAPPER_PREFIX}{code}{WRAPPER_SUFFIX}");
    if code.starts_with("#!") {
        source = source.replacen("#!", "//", 1);
    }
    let allocator = Allocator::default();
    let parsed = Parser::new(&allocator, &source, SourceType::script()).parse();
    let body = function_body(&parsed.program).filter(|_| parsed.diagnostics.is_empty())?;
    let mut hoisted = HoistedNames::default();
    hoisted.visit_statements(&body.statements);
    // A function in a block is not hoisted past a lexical declaration.
    for (name, _) in body.statements.iter().flat_map(lexical_names) {
        hoisted.0.remove(&name);
    }
    hoisted.0.retain(|name| is_builtin(name));
    let checker = SemanticBuilder::new().with_check_syntax_error(true);
    if hoisted.0.is_empty() || !checker.build(&parsed.program).diagnostics.is_empty() {
        return None;
    }

    // Directives such as "use strict" apply to both parts.
    let mut end = body
        .directives
        .last()
        .map_or(0, |directive| unwrapped_range(directive.span).end);
    let mut functions = code[..end].to_owned();
    let mut function_names = BTreeSet::new();
    let mut removals = Vec::new();
    for mut statement in &body.statements {
        while let Statement::LabeledStatement(labeled) = statement {
            statement = &labeled.body;
        }
        if let Statement::FunctionDeclaration(function) = statement
            && let Some(id) = &function.id
            && hoisted.0.contains(id.name.as_str())
        {
            let range = unwrapped_range(function.span);
            functions.extend([&blank(&code[end..range.start]), &code[range.clone()]]);
            end = range.end;
            function_names.insert(id.name.to_string());
            // The declaration ended the preceding statement, so a semicolon must replace it.
            removals.push((
                range.clone(),
                format!(";{}", blank(&code[range.start + 1..range.end])),
            ));
        }
    }
    Some(HoistedBuiltins {
        names: hoisted.0,
        function_names,
        functions,
        rest: apply_edits(code, removals),
    })
}

#[derive(Default)]
struct HoistedNames(BTreeSet<String>);

impl<'a> Visit<'a> for HoistedNames {
    fn visit_variable_declaration(&mut self, declaration: &VariableDeclaration<'a>) {
        if declaration.kind.is_var() {
            self.0.extend(names(declaration));
        }
    }

    fn visit_function(&mut self, function: &Function<'a>, _: ScopeFlags) {
        self.0
            .extend(function.id.as_ref().map(|id| id.name.to_string()));
    }

    fn visit_expression(&mut self, _: &Expression<'a>) {}

    fn visit_class(&mut self, _: &Class<'a>) {}
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ordinary_code_is_not_parsed() {
        for code in [
            "const URL = 1",
            "var a = new URL(b); URL.parse(a)",
            "function f(URL) {}",
            "[variable, URL]",
        ] {
            assert!(!may_exist(code, |name| name == "URL"), "{code}");
        }
    }
}
