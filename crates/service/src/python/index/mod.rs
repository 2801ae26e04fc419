//! Parsers for what a Python package index serves. They do no I/O.

mod page;
mod platform;
#[cfg(test)]
mod tests;
mod wheel;

pub(super) use self::page::{WheelLink, usable_wheels};
pub(super) use self::platform::Platform;
pub(super) use self::wheel::WheelMetadata;
