//! Rejoins a character whose two UTF-16 halves arrive in consecutive events, as a gateway in JavaScript may send them.

use std::ops::Range;

use common::util::json_text::lone_surrogates;

/// Delays an event whose text ends with the first half of a character until the next event arrives.
#[derive(Default)]
pub(crate) struct SurrogateJoiner {
    /// The delayed event, and the position of the first half in it.
    delayed: Option<(String, Range<usize>)>,
}

impl SurrogateJoiner {
    /// Takes an event's JSON, and returns the events that are ready, in order.
    pub fn push(&mut self, mut event: String) -> [Option<String>; 2] {
        let previous = self.delayed.take().map(|(mut previous, high)| {
            let low = lone_surrogates(&event)
                .find(|(escape, unit)| *unit >= 0xDC00 && event[..escape.start].ends_with('"'));
            if let Some((low, _)) = low {
                event.insert_str(low.start, previous.drain(high).as_str());
            }
            previous
        });
        let high = lone_surrogates(&event)
            .find(|(escape, unit)| *unit < 0xDC00 && event[escape.end..].starts_with('"'));
        let Some((high, _)) = high else {
            return [previous, Some(event)];
        };
        self.delayed = Some((event, high));
        [previous, None]
    }

    /// Returns the event that is still delayed when the stream ends.
    pub fn finish(self) -> Option<String> {
        self.delayed.map(|(event, _)| event)
    }
}

#[cfg(test)]
mod tests {
    use common::util::json_text::parse;

    use super::*;

    #[test]
    fn joins_pairs_and_replaces_other_halves() {
        let mut joiner = SurrogateJoiner::default();
        let mut events = Vec::new();
        for text in [r"a\ud83d", r"\ude00\ud83d", r"\ude01\ud83d", r"b\ud83d"] {
            events.extend(joiner.push(format!("\"{text}\"")));
        }
        events.push(joiner.finish());
        let texts = events
            .iter()
            .flatten()
            .map(|event| parse::<String>(event).unwrap());
        assert_eq!(texts.collect::<String>(), "a😀😁\u{FFFD}b\u{FFFD}");
    }
}
