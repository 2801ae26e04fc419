//! Finds what a function's text depends on, so that it can be defined again in another heap only if it means the same.

use std::collections::{BTreeSet, HashMap};

use oxc_allocator::Allocator;
use oxc_ast::AstKind;
use oxc_ast::ast::{Program, PropertyKey};
use oxc_ast_visit::Visit;
use oxc_parser::{ParseOptions, Parser};
use oxc_semantic::{Scoping, SemanticBuilder};
use oxc_span::{GetSpan as _, SourceType, Span};

/// What the definitions with one text depend on, in all places where they occur.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Dependencies {
    /// The names that they look up in the global scope.
    pub globals: BTreeSet<String>,
    /// The names that they take from an enclosing function, class or block, including `this` and `super`.
    pub captured: BTreeSet<String>,
    /// `strict` for strict code, `private` if they declare private members, and `static-private` for such a field.
    pub traits: BTreeSet<String>,
}

/// Returns the dependencies of each text that is a whole function, method or class in `source`.
pub fn read(source: &str, texts: &[String]) -> Vec<Option<Dependencies>> {
    let allocator = Allocator::default();
    let options = ParseOptions {
        allow_return_outside_function: true,
        ..ParseOptions::default()
    };
    // Submitted code can have top-level `await` and imports, or syntax that only scripts allow.
    let parsed = [SourceType::mjs(), SourceType::cjs()]
        .into_iter()
        .map(|kind| {
            Parser::new(&allocator, source, kind)
                .with_options(options)
                .parse()
        })
        .find(|parsed| parsed.diagnostics.is_empty());
    let Some(parsed) = parsed else {
        return texts.iter().map(|_| None).collect();
    };
    let reader = Reader::of(&parsed.program);
    texts.iter().map(|text| reader.dependencies(text)).collect()
}

/// A use of a name.
struct Use {
    name: String,
    position: u32,
    /// The start of the name's declaration, or of the construct that binds `this`. `None` for an undeclared global.
    declared_at: Option<u32>,
    is_global: bool,
}

struct Reader<'a> {
    source: &'a str,
    scoping: Scoping,
    is_strict: bool,
    definitions: HashMap<&'a str, Vec<Span>>,
    uses: Vec<Use>,
    traits: Vec<(u32, &'static str)>,
    /// The starts of the enclosing constructs that bind `this`.
    receivers: Vec<u32>,
    /// The starts of the enclosing classes, on which `super` and private names depend.
    homes: Vec<u32>,
    /// The starts of the enclosing `with` statements, which can capture any name.
    with_statements: Vec<u32>,
}

impl<'a> Reader<'a> {
    fn of(program: &'a Program<'a>) -> Self {
        let mut reader = Self {
            source: program.source_text,
            scoping: SemanticBuilder::new()
                .build(program)
                .semantic
                .into_scoping(),
            is_strict: program.has_use_strict_directive(),
            definitions: HashMap::new(),
            uses: Vec::new(),
            traits: Vec::new(),
            receivers: Vec::new(),
            homes: Vec::new(),
            with_statements: Vec::new(),
        };
        reader.visit_program(program);
        reader.uses.sort_by_key(|used| used.position);
        reader
    }

    fn dependencies(&self, text: &str) -> Option<Dependencies> {
        let mut found = Dependencies::default();
        found.traits.extend(self.is_strict.then(|| "strict".into()));
        for span in self.definitions.get(text)? {
            let range = span.start..span.end;
            let first = self.uses.partition_point(|used| used.position < span.start);
            let inside = self.uses[first..]
                .iter()
                .take_while(|used| used.position < span.end);
            for used in inside {
                if used.declared_at.is_some_and(|start| range.contains(&start)) {
                    continue;
                }
                if used.is_global {
                    found.globals.insert(used.name.clone());
                } else {
                    found.captured.insert(used.name.clone());
                }
            }
            let traits = self.traits.iter().filter(|(at, _)| range.contains(at));
            found.traits.extend(traits.map(|(_, name)| (*name).into()));
        }
        Some(found)
    }

    fn add_definition(&mut self, span: Span) {
        let text = span.source_text(self.source);
        self.definitions.entry(text).or_default().push(span);
    }

    fn add_bound_use(&mut self, name: &str, position: u32, declared_at: Option<u32>) {
        self.uses.push(Use {
            name: name.to_owned(),
            position,
            declared_at,
            is_global: false,
        });
    }
}

impl<'a> Visit<'a> for Reader<'a> {
    fn enter_node(&mut self, kind: AstKind<'a>) {
        let span = kind.span();
        let receiver = self.receivers.last().copied();
        let home = self.homes.last().copied();
        match kind {
            AstKind::Function(_) => {
                self.add_definition(span);
                self.receivers.push(span.start);
            }
            AstKind::Class(_) => {
                self.add_definition(span);
                self.homes.push(span.start);
            }
            AstKind::ArrowFunctionExpression(_)
            | AstKind::MethodDefinition(_)
            | AstKind::ObjectProperty(_) => self.add_definition(span),
            AstKind::StaticBlock(_) => self.receivers.push(span.start),
            AstKind::PropertyDefinition(field) => {
                self.receivers.push(span.start);
                if field.r#static && matches!(field.key, PropertyKey::PrivateIdentifier(_)) {
                    self.traits.push((span.start, "static-private"));
                }
            }
            AstKind::WithStatement(_) => self.with_statements.push(span.start),
            AstKind::ThisExpression(_) => self.add_bound_use("this", span.start, receiver),
            AstKind::Super(_) => self.add_bound_use("super", span.start, home),
            AstKind::PrivateIdentifier(private) => {
                self.traits.push((span.start, "private"));
                self.add_bound_use(&format!("#{}", private.name), span.start, home);
            }
            AstKind::IdentifierReference(identifier) => {
                let name = identifier.name.as_str();
                let symbol = self
                    .scoping
                    .get_reference(identifier.reference_id())
                    .symbol_id();
                let is_global = symbol.is_none_or(|symbol| {
                    self.scoping.symbol_scope_id(symbol) == self.scoping.root_scope_id()
                });
                if is_global && name == "arguments" {
                    return self.add_bound_use(name, span.start, receiver);
                }
                // A direct `eval` can use any name of any enclosing scope.
                if is_global && name == "eval" {
                    return self.add_bound_use(name, span.start, self.receivers.first().copied());
                }
                if is_global && let Some(start) = self.with_statements.first().copied() {
                    self.add_bound_use(name, span.start, Some(start));
                }
                self.uses.push(Use {
                    name: name.to_owned(),
                    position: span.start,
                    declared_at: symbol.map(|symbol| self.scoping.symbol_span(symbol).start),
                    is_global,
                });
            }
            _ if span.source_text(self.source) == "new.target" => {
                self.add_bound_use("new.target", span.start, receiver);
            }
            _ => {}
        }
    }

    fn leave_node(&mut self, kind: AstKind<'a>) {
        match kind {
            AstKind::Function(_) | AstKind::StaticBlock(_) | AstKind::PropertyDefinition(_) => {
                self.receivers.pop();
            }
            AstKind::Class(_) => {
                self.homes.pop();
            }
            AstKind::WithStatement(_) => {
                self.with_statements.pop();
            }
            _ => {}
        }
    }
}
