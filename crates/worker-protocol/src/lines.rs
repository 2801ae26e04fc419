//! Joins chunks of output streams into console lines.

use crate::{ConsoleLevel, ConsoleLine};

/// Holds the unfinished last lines of standard output and standard error.
pub struct LineJoiner {
    /// A line of twice this length is split after this many bytes. Output that retains fewer bytes never shows the
    /// split, because it drops the middle of such a line.
    split_bytes: usize,
    unfinished: [(ConsoleLevel, String); 2],
}

impl LineJoiner {
    /// Creates a joiner that holds less than twice `split_bytes` of each stream.
    pub fn new(split_bytes: usize) -> Self {
        Self {
            split_bytes,
            unfinished: [ConsoleLevel::Log, ConsoleLevel::Error]
                .map(|level| (level, String::new())),
        }
    }

    /// Emits the lines that a chunk completes. A console call ends the unfinished lines and is emitted unchanged.
    ///
    /// A line that is emitted without its line break has `is_chunk`, so the exact streams can be rebuilt.
    pub fn push(&mut self, line: ConsoleLine, emit: &mut dyn FnMut(ConsoleLine)) {
        if !line.is_chunk {
            self.finish(emit);
            return emit(line);
        }
        let (level, unfinished) =
            &mut self.unfinished[usize::from(line.level() == ConsoleLevel::Error)];
        match line.text.rsplit_once('\n') {
            Some((complete, rest)) => {
                let start = std::mem::replace(unfinished, rest.to_owned());
                emit(ConsoleLine::new(*level, start + complete));
            }
            None => unfinished.push_str(&line.text),
        }
        while unfinished.len() >= 2 * self.split_bytes {
            let rest = unfinished.split_off(unfinished.ceil_char_boundary(self.split_bytes));
            emit(unfinished_line(*level, std::mem::replace(unfinished, rest)));
        }
    }

    /// Emits the unfinished lines.
    pub fn finish(&mut self, emit: &mut dyn FnMut(ConsoleLine)) {
        for (level, unfinished) in &mut self.unfinished {
            if !unfinished.is_empty() {
                emit(unfinished_line(*level, std::mem::take(unfinished)));
            }
        }
    }
}

fn unfinished_line(level: ConsoleLevel, text: String) -> ConsoleLine {
    ConsoleLine {
        is_chunk: true,
        ..ConsoleLine::new(level, text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn joins_each_stream_separately_and_bounds_its_length() {
        let chunk = |level, text: &str| ConsoleLine {
            is_chunk: true,
            ..ConsoleLine::new(level, text.to_owned())
        };
        let mut joiner = LineJoiner::new(3);
        let mut texts = Vec::new();
        let mut joined = String::new();
        let mut emit = |line: ConsoleLine| {
            joined += &line.text;
            joined += if line.is_chunk { "" } else { "\n" };
            texts.push(line.text);
        };
        for line in [
            chunk(ConsoleLevel::Log, "a"),
            chunk(ConsoleLevel::Error, "x\n"),
            chunk(ConsoleLevel::Log, "b\n\nc"),
            ConsoleLine::new(ConsoleLevel::Info, "call".to_owned()),
            chunk(ConsoleLevel::Log, "ééé"),
        ] {
            joiner.push(line, &mut emit);
        }
        joiner.finish(&mut emit);
        assert_eq!(texts, ["x", "ab\n", "c", "call", "éé", "é"]);
        assert_eq!(joined, "x\nab\n\nccall\nééé");
    }
}
