//! The ids of the events on a tool call's stream.

use std::fmt;

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use rmcp::model::RequestId;
use runs::client_calls::Locator;

use super::http::key;

/// A position in a call's stream. It has the request's id, so that a node can answer although the call's node is gone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct EventId {
    pub stream: Locator,
    pub request: RequestId,
    /// The number of the last message that the client has received.
    pub number: u64,
}

impl EventId {
    pub fn parse(text: &str) -> Option<Self> {
        let (stream, rest) = text.split_once('.')?;
        let (request, number) = rest.split_once('.')?;
        Some(Self {
            stream: Locator::parse(stream)?,
            request: serde_json::from_slice(&BASE64_URL_SAFE_NO_PAD.decode(request).ok()?).ok()?,
            number: number.parse().ok()?,
        })
    }
}

impl fmt::Display for EventId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let request = BASE64_URL_SAFE_NO_PAD.encode(key(&self.request));
        write!(formatter, "{}.{request}.{}", self.stream, self.number)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_request_id_survives_a_header_and_no_prefix_means_the_same() {
        let alphabet: Vec<char> = ".-\"\\\n é𝄞a1".chars().collect();
        for seed in 1..300_u64 {
            let bits = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15);
            let name: String = bits
                .to_be_bytes()
                .iter()
                .map(|byte| alphabet[usize::from(*byte) % alphabet.len()])
                .collect();
            for request in [
                RequestId::String(name.into()),
                RequestId::Number(bits.cast_signed()),
            ] {
                let stream = Locator::parse(&format!("{seed}-{bits:032x}")).unwrap();
                let id = EventId {
                    stream,
                    request,
                    number: seed,
                };
                let text = id.to_string();
                assert!(
                    text.bytes().all(|byte| byte.is_ascii_graphic()),
                    "seed {seed}"
                );
                for end in 0..=text.len() {
                    assert_eq!(
                        EventId::parse(&text[..end]).as_ref() == Some(&id),
                        end == text.len(),
                        "seed {seed}"
                    );
                }
            }
        }
    }
}
