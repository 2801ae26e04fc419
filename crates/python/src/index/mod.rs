//! Parsers for what a Python package index serves. They do no I/O.

mod marker;
mod page;
#[cfg(test)]
mod tests;
mod wheel;

pub(super) use self::marker::Platform;
pub(super) use self::page::{WheelLink, usable_wheels};
pub(super) use self::wheel::WheelMetadata;
