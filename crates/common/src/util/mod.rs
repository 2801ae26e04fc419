//! Small helpers that depend on nothing else in the node.

pub mod backoff;
pub mod bm25;
pub mod bounded;
pub mod clock;
pub mod code_summary;
pub mod duration;
pub mod error_chain;
pub mod escape;
pub mod file_text;
pub mod hex;
pub mod json_document;
pub mod json_text;
pub mod lenient;
pub mod media_type;
pub mod raw_json;
pub mod record_file;
pub mod repeated_fields;
pub mod reserved_key;
pub mod shorten;
pub mod string_or_object;
pub mod text;
pub mod wildcard;
