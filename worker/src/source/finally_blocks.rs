//! Finds the `finally` blocks of a script, and the functions that they belong to.

use oxc_allocator::Allocator;
use oxc_ast::AstKind;
use oxc_ast_visit::Visit;
use oxc_parser::{ParseOptions, Parser};
use oxc_span::{SourceType, Span};

use super::deep_source::with_overflow_guard;

/// What surrounds a position in a script.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Region {
    /// The number of the innermost function, or 0 for the top level.
    pub function: u32,
    /// The number of the function around that one.
    pub parent: u32,
    /// Whether that function is declared `async`.
    pub is_async: bool,
    /// Whether the position is in a `finally` block of that function.
    pub is_finally: bool,
}

/// The regions of a script, each with its start in UTF-16 units, as V8 counts positions.
#[derive(Default)]
pub struct Regions(Vec<(usize, Region)>);

impl Regions {
    /// Analyses a script, a module or the body of a function. One without `finally` is a single region.
    pub fn read(code: &str) -> Self {
        if !code.contains("finally") {
            return Self::default();
        }
        // Only a module may have a top-level `await`, and only CommonJS the syntax of sloppy mode.
        let source_types = [SourceType::mjs(), SourceType::cjs()];
        let found = with_overflow_guard(|| {
            source_types
                .into_iter()
                .find_map(|source_type| collect(code, source_type))
        });
        let mut starts = found.unwrap_or_default();
        starts.sort_by_key(|(offset, _)| *offset);
        let (mut bytes, mut units) = (0, 0);
        for (offset, _) in &mut starts {
            let end = code.ceil_char_boundary(*offset);
            units += code[bytes..end].encode_utf16().count();
            (bytes, *offset) = (end, units);
        }
        Self(starts)
    }

    /// The region of a position.
    pub fn at(&self, position: usize) -> Region {
        let count = self.0.partition_point(|(start, _)| *start <= position);
        let last = self.0[..count].last();
        last.map_or_else(Region::default, |(_, region)| *region)
    }
}

fn collect(code: &str, source_type: SourceType) -> Option<Vec<(usize, Region)>> {
    let allocator = Allocator::default();
    let options = ParseOptions {
        allow_return_outside_function: true,
        ..ParseOptions::default()
    };
    let parsed = Parser::new(&allocator, code, source_type)
        .with_options(options)
        .parse();
    // V8 has accepted the code, so only an error from which the parser cannot recover matters. It leaves no statement.
    if parsed.program.body.is_empty() {
        return None;
    }
    let mut collector = Collector::default();
    collector.visit_program(&parsed.program);
    Some(collector.starts)
}

#[derive(Default)]
struct Collector {
    starts: Vec<(usize, Region)>,
    /// The regions that have begun and not ended, outermost first.
    open: Vec<(Span, Region)>,
    /// The `finally` blocks of the enclosing `try` statements that are still to come.
    upcoming: Vec<Span>,
    function_count: u32,
}

impl Collector {
    fn current(&self) -> Region {
        let last = self.open.last();
        last.map_or_else(Region::default, |(_, region)| *region)
    }

    fn begin_function(&mut self, span: Span, is_async: bool) {
        self.function_count += 1;
        let region = Region {
            function: self.function_count,
            parent: self.current().function,
            is_async,
            is_finally: false,
        };
        self.open.push((span, region));
        // V8 gives a function's start as the position of the outer code that has just stored the function.
        self.starts.push((span.start as usize + 1, region));
    }

    fn end(&mut self, span: Span) {
        if self.open.pop_if(|(open, _)| *open == span).is_some() {
            self.starts.push((span.end as usize, self.current()));
        }
    }
}

impl<'a> Visit<'a> for Collector {
    fn enter_node(&mut self, kind: AstKind<'a>) {
        match kind {
            AstKind::Function(function) => self.begin_function(function.span, function.r#async),
            AstKind::ArrowFunctionExpression(function) => {
                self.begin_function(function.span, function.r#async)
            }
            AstKind::TryStatement(statement) => {
                self.upcoming
                    .extend(statement.finalizer.as_ref().map(|block| block.span));
            }
            AstKind::BlockStatement(block) if self.upcoming.last() == Some(&block.span) => {
                self.upcoming.pop();
                let region = Region {
                    is_finally: true,
                    ..self.current()
                };
                self.open.push((block.span, region));
                self.starts.push((block.span.start as usize, region));
            }
            _ => {}
        }
    }

    fn leave_node(&mut self, kind: AstKind<'a>) {
        match kind {
            AstKind::Function(function) => self.end(function.span),
            AstKind::ArrowFunctionExpression(function) => self.end(function.span),
            AstKind::BlockStatement(block) => self.end(block.span),
            _ => {}
        }
    }
}
