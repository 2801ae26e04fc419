//! Reads the settings and ignore rules of the host's git repositories, without running git. All functions block.

pub mod repository;
pub mod scope;
