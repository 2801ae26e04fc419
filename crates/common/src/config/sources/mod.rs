//! The sources of settings: flags, environment variables and the configuration file.

pub(super) mod file;
pub(super) mod flag_syntax;
pub(super) mod lookalike;
#[allow(
    rustdoc::broken_intra_doc_links,
    reason = "the comments are help texts, which end in `[default: VALUE]`"
)]
pub(super) mod settings;
pub(super) mod unknown_key;
