//! Parsers for what a Python package index serves. They do no I/O.

mod marker;
mod page;
mod requirement;
#[cfg(test)]
mod tests;
mod version;
mod wheel;

pub(super) use self::marker::Platform;
pub(super) use self::page::{WheelLink, best_wheel};
pub(super) use self::requirement::Requirement;
pub(super) use self::version::Version;
pub(super) use self::wheel::WheelMetadata;
