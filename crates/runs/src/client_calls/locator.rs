//! The id that a client holds for a stream or a form.

use std::fmt;

use common::util::hex;

/// Names a stream or a form, and its node. It is not a credential: every lookup also needs the caller's identity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Locator {
    pub(super) node: u64,
    token: [u8; 16],
}

impl Locator {
    pub(super) fn random(node: u64) -> Self {
        let mut token = [0; 16];
        getrandom::fill(&mut token).expect("the kernel provides random bytes");
        Self { node, token }
    }

    /// Parses the form that `Display` writes.
    pub fn parse(text: &str) -> Option<Self> {
        let (node, token) = text.split_once('-')?;
        Some(Self {
            node: node.parse().ok()?,
            token: hex::decode(token)?,
        })
    }
}

impl fmt::Display for Locator {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}-{}", self.node, hex::encode(&self.token))
    }
}
