//! Parses the server-sent events of other MCP servers. `sse_stream`'s parser does not limit an event's size, and ends
//! the stream at invalid UTF-8, and in rmcp's version also at an unknown or repeated field. The HTML standard allows those.

use sse_stream::Sse;

#[derive(Debug, thiserror::Error)]
#[error("an event exceeds the size limit")]
pub(crate) struct OversizedEvent;

#[derive(Default)]
pub(crate) struct EventParser {
    line: Vec<u8>,
    event: Option<Sse>,
    event_bytes: usize,
    follows_carriage_return: bool,
}

impl EventParser {
    /// Returns the events that `chunk` completes. The stream must end after an error.
    pub fn feed(&mut self, chunk: &[u8], bytes_max: usize) -> Vec<Result<Sse, OversizedEvent>> {
        let mut events = Vec::new();
        for part in chunk.split_inclusive(|byte| matches!(byte, b'\r' | b'\n')) {
            if std::mem::replace(&mut self.follows_carriage_return, part.ends_with(b"\r"))
                && part == b"\n"
            {
                continue;
            }
            self.event_bytes += part.len();
            if self.event_bytes > bytes_max {
                events.push(Err(OversizedEvent));
                break;
            }
            self.line.extend_from_slice(part);
            if self
                .line
                .pop_if(|byte| matches!(*byte, b'\r' | b'\n'))
                .is_some()
            {
                events.extend(self.finish_line().map(Ok));
            }
        }
        events
    }

    fn finish_line(&mut self) -> Option<Sse> {
        let line = std::mem::take(&mut self.line);
        if line.is_empty() {
            self.event_bytes = 0;
            return self.event.take();
        }
        let line = String::from_utf8_lossy(&line);
        let line = line.trim_start_matches('\u{feff}');
        let (field, value) = line.split_once(':').unwrap_or((line, ""));
        let value = value.strip_prefix(' ').unwrap_or(value);
        match field {
            "data" => match &mut self.event.get_or_insert_default().data {
                Some(data) => data.extend(["\n", value]),
                absent => *absent = Some(value.to_owned()),
            },
            "event" => self.event.get_or_insert_default().event = Some(value.to_owned()),
            "id" if !value.contains('\0') => {
                self.event.get_or_insert_default().id = Some(value.to_owned())
            }
            "retry" => self.event.get_or_insert_default().retry = value.parse().ok(),
            _ => {}
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_and_measures_events_however_they_are_chunked() {
        let stream =
            b"data: a\r\nx\r\n\r\n: ping\n\ndata: bb\ndata: cc\n\nid:1\rid:2\rdata:\xff\r\r";
        for size in 1..=stream.len() {
            let parse = |bytes_max: usize| {
                let mut parser = EventParser::default();
                let events = stream
                    .chunks(size)
                    .flat_map(|chunk| parser.feed(chunk, bytes_max));
                events
                    .map_while(|event| event.ok()?.data)
                    .collect::<Vec<_>>()
            };
            assert_eq!(parse(19), ["a", "bb\ncc", "\u{fffd}"], "chunks of {size}");
            assert_eq!(parse(18), ["a"], "chunks of {size}");
        }
    }
}
