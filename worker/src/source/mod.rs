//! Analyses and transformations of source text. Nothing here uses V8.

pub(super) mod commonjs_exports;
pub(super) mod declarations;
pub(super) mod deep_source;
pub(super) mod edits;
pub(super) mod finally_blocks;
pub(super) mod function_scopes;
pub(super) mod hoisted_builtins;
pub(super) mod import_syntax;
pub(super) mod top_level_return;
pub(super) mod top_level_using;
pub(super) mod typescript;
