//! Compiles a schema's regular expressions within a budget, and matches them in steps that can be interrupted.
//!
//! The automaton of `\p{L}{1,100}` would take megabytes, because it repeats 700 ranges of characters. A pattern cannot
//! tell apart two characters that are in the same classes, though. So each such group is represented by one of its
//! characters, in the pattern and in the text.

use std::collections::HashMap;
use std::sync::Arc;

use regex_automata::hybrid::dfa::{Cache, DFA};
use regex_automata::nfa::thompson::{self, WhichCaptures};
use regex_automata::util::start;
use regex_syntax::hir::{Class, ClassUnicode, ClassUnicodeRange, Hir, HirKind, Repetition};
use tokio_util::sync::CancellationToken;

use super::effort::{Effort, Interruption};

/// Maximum number of different patterns in a schema.
const PATTERNS_MAX: usize = 64;
const PATTERN_BYTES_MAX: usize = 1024;
/// Maximum size of one automaton, and of all those of a schema.
const AUTOMATON_BYTES_MAX: usize = 2 << 20;
const AUTOMATA_BYTES_MAX: usize = 8 << 20;
/// Maximum number of classes in a schema's patterns that ignore case. Folding a wide class takes milliseconds.
const FOLDED_CLASSES_MAX: usize = 64;
/// Maximum work of [`Patterns::matching`].
const MATCHING_STEPS_MAX: usize = 1 << 20;
const CACHE_BYTES: usize = 256 << 10;
/// The characters of ECMAScript's `\s`.
const SPACE: &str =
    r"\t-\r\x20\u{a0}\u{1680}\u{2000}-\u{200a}\u{2028}\u{2029}\u{202f}\u{205f}\u{3000}\u{feff}";

/// The patterns of one schema. Each is compiled once.
#[derive(Default)]
pub struct Patterns {
    by_source: HashMap<String, Option<Arc<Pattern>>>,
    /// Includes the work of failed attempts.
    bytes: usize,
    folded_classes: usize,
}

pub(super) struct Pattern {
    pub source: String,
    /// Its position among the patterns of its schema.
    number: usize,
    alphabet: Alphabet,
    automaton: DFA,
}

/// The memory that matching needs, for the patterns of one schema.
#[derive(Default)]
pub(super) struct Caches(HashMap<usize, Cache>);

impl Patterns {
    /// Returns `None` if the pattern is invalid, needs backtracking or exceeds the budget.
    pub(super) fn get(&mut self, source: &str) -> Option<Arc<Pattern>> {
        if source.len() > PATTERN_BYTES_MAX {
            return None;
        }
        if let Some(known) = self.by_source.get(source) {
            return known.clone();
        }
        if self.by_source.len() >= PATTERNS_MAX {
            return None;
        }
        let compiled = self.compile(source).map(Arc::new);
        self.by_source.insert(source.to_owned(), compiled.clone());
        compiled
    }

    /// The texts in which a pattern matches. Returns `None` if the pattern is not usable, or takes too long.
    pub fn matching<'t>(&mut self, source: &str, texts: &[&'t str]) -> Option<Vec<&'t str>> {
        let (pattern, never) = (self.get(source)?, CancellationToken::new());
        let (mut caches, mut effort) = (Caches::default(), Effort::new(MATCHING_STEPS_MAX, &never));
        let mut matching = Vec::new();
        for text in texts {
            if pattern.is_match(text, &mut caches, &mut effort).ok()? {
                matching.push(*text);
            }
        }
        Some(matching)
    }

    /// An upper bound of the memory that the patterns take.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    fn compile(&mut self, source: &str) -> Option<Pattern> {
        let translated = from_ecmascript(source)?;
        if may_ignore_case(source) {
            let classes = ["[", r"\p", r"\P"].map(|start| translated.matches(start).count());
            let folded_classes = self.folded_classes + classes.iter().sum::<usize>();
            self.folded_classes = Some(folded_classes).filter(|sum| *sum <= FOLDED_CLASSES_MAX)?;
        }
        let parsed = regex_syntax::parse(&translated).ok()?;
        let alphabet = Alphabet::of(&parsed);
        let reduced = reduce(&parsed, &alphabet.representatives());
        let bytes_max = AUTOMATON_BYTES_MAX.min(AUTOMATA_BYTES_MAX.saturating_sub(self.bytes));
        let config = thompson::Config::new()
            .which_captures(WhichCaptures::None)
            .nfa_size_limit(Some(bytes_max));
        let built = thompson::Compiler::new()
            .configure(config)
            .build_from_hir(&reduced);
        self.bytes += built
            .as_ref()
            .map_or(bytes_max, thompson::NFA::memory_usage);
        self.bytes += size_of_val(alphabet.ranges.as_slice());
        let config = DFA::config()
            .cache_capacity(CACHE_BYTES)
            .skip_cache_capacity_check(true);
        let automaton = DFA::builder().configure(config).build_from_nfa(built.ok()?);
        Some(Pattern {
            source: source.to_owned(),
            number: self.by_source.len(),
            alphabet,
            automaton: automaton.ok()?,
        })
    }
}

impl Pattern {
    /// Whether the pattern matches anywhere in the text.
    pub fn is_match(
        &self,
        text: &str,
        caches: &mut Caches,
        effort: &mut Effort<'_>,
    ) -> Result<bool, Interruption> {
        let automaton = &self.automaton;
        let cache = caches.0.entry(self.number);
        let cache = cache.or_insert_with(|| automaton.create_cache());
        let start = automaton.start_state(cache, &start::Config::new());
        let mut state = start.map_err(|_| Interruption::TooComplex)?;
        // A new transition visits the active states, and takes a byte or more in the cache for each.
        let mut cached = (cache.clear_count(), cache.memory_usage());
        for (position, character) in text.chars().enumerate() {
            let character = self.alphabet.representative(character);
            for byte in character.encode_utf8(&mut [0; 4]).bytes() {
                let next = automaton.next_state(cache, state, byte);
                state = next.map_err(|_| Interruption::TooComplex)?;
                if state.is_match() || state.is_dead() {
                    return Ok(state.is_match());
                }
            }
            if position % 16 == 0 {
                let now = (cache.clear_count(), cache.memory_usage());
                let added_bytes =
                    ((now.0 - cached.0) * CACHE_BYTES + now.1).saturating_sub(cached.1);
                effort.spend(4 + added_bytes / 4)?;
                cached = now;
            }
        }
        let end = automaton.next_eoi_state(cache, state);
        Ok(end.map_err(|_| Interruption::TooComplex)?.is_match())
    }
}

/// Rewrites the escapes that mean something else to the parser, whose classes and boundaries are those of Unicode.
fn from_ecmascript(source: &str) -> Option<String> {
    let mut translated = String::new();
    let mut characters = source.chars();
    while let Some(character) = characters.next() {
        if character != '\\' {
            translated.push(character);
            continue;
        }
        match characters.next()? {
            'd' => translated.push_str("[0-9]"),
            'D' => translated.push_str("[^0-9]"),
            'w' => translated.push_str("[0-9A-Za-z_]"),
            'W' => translated.push_str("[^0-9A-Za-z_]"),
            's' => translated.extend(["[", SPACE, "]"]),
            'S' => translated.extend(["[^", SPACE, "]"]),
            'b' => translated.push_str(r"(?-u:\b)"),
            'B' => translated.push_str(r"(?-u:\B)"),
            'c' => {
                let letter = characters.next().filter(char::is_ascii_alphabetic)?;
                translated.push_str(&format!(r"\x{:02x}", u32::from(letter) % 32));
            }
            'a' => return None,
            other => translated.extend(['\\', other]),
        }
    }
    Some(translated)
}

fn may_ignore_case(source: &str) -> bool {
    source.split("(?").skip(1).any(|rest| {
        let mut flags = rest.chars().take_while(char::is_ascii_alphabetic);
        flags.any(|flag| flag == 'i')
    })
}

/// Groups the characters beyond ASCII that a pattern cannot tell apart.
struct Alphabet {
    /// The first character of each range, in order, and the representative of its group.
    ranges: Vec<(char, char)>,
}

impl Alphabet {
    fn of(pattern: &Hir) -> Self {
        let mut classes = Vec::new();
        collect_classes(pattern, &mut classes);
        let after = |end: char| (end..=char::MAX).nth(1);
        let bounds = classes.iter().flat_map(ClassUnicode::iter);
        let bounds = bounds.flat_map(|range| [Some(range.start()), after(range.end())]);
        let mut starts: Vec<char> = bounds.flatten().filter(|start| !start.is_ascii()).collect();
        starts.push('\u{80}');
        starts.sort_unstable();
        starts.dedup();
        // Each class splits the groups. A group is named by the index of its first range.
        let mut groups = vec![0; starts.len()];
        for class in &classes {
            let mut split: Vec<[Option<usize>; 2]> = vec![[None; 2]; starts.len()];
            let mut ranges = class.iter().peekable();
            for (index, start) in starts.iter().enumerate() {
                while ranges.next_if(|range| range.end() < *start).is_some() {}
                let is_inside = ranges.peek().is_some_and(|range| range.start() <= *start);
                groups[index] = *split[groups[index]][usize::from(is_inside)].get_or_insert(index);
            }
        }
        let ranges = starts.iter().zip(groups);
        Self {
            ranges: ranges
                .map(|(start, group)| (*start, starts[group]))
                .collect(),
        }
    }

    fn representative(&self, character: char) -> char {
        if character.is_ascii() {
            return character;
        }
        let after = self
            .ranges
            .partition_point(|(start, _)| *start <= character);
        self.ranges[after - 1].1
    }

    fn representatives(&self) -> ClassUnicode {
        let firsts = self.ranges.iter().filter(|(start, first)| start == first);
        let firsts = firsts.map(|(first, _)| ClassUnicodeRange::new(*first, *first));
        ClassUnicode::new(firsts.chain([ClassUnicodeRange::new('\0', '\x7f')]))
    }
}

/// Each character of a literal counts as a class, and so represents itself.
fn collect_classes(pattern: &Hir, classes: &mut Vec<ClassUnicode>) {
    match pattern.kind() {
        HirKind::Class(Class::Unicode(class)) if !classes.contains(class) => {
            classes.push(class.clone());
        }
        HirKind::Literal(literal) => {
            let text = String::from_utf8_lossy(&literal.0);
            let wide = text.chars().filter(|character| !character.is_ascii());
            classes
                .extend(wide.map(|only| ClassUnicode::new([ClassUnicodeRange::new(only, only)])));
        }
        kind => {
            for part in kind.subs() {
                collect_classes(part, classes);
            }
        }
    }
}

/// Removes all characters but the representatives from a pattern's classes.
fn reduce(pattern: &Hir, representatives: &ClassUnicode) -> Hir {
    let reduce_part = |part: &Hir| reduce(part, representatives);
    match pattern.kind() {
        HirKind::Class(Class::Unicode(class)) => {
            let mut reduced = representatives.clone();
            reduced.intersect(class);
            Hir::class(Class::Unicode(reduced))
        }
        HirKind::Repetition(repetition) => Hir::repetition(Repetition {
            sub: Box::new(reduce_part(&repetition.sub)),
            ..*repetition
        }),
        HirKind::Capture(group) => reduce_part(&group.sub),
        HirKind::Concat(parts) => Hir::concat(parts.iter().map(reduce_part).collect()),
        HirKind::Alternation(parts) => Hir::alternation(parts.iter().map(reduce_part).collect()),
        _ => pattern.clone(),
    }
}
