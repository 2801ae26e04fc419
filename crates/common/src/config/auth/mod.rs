//! Settings for authentication, credentials and quotas.

pub(super) mod access;
pub(super) mod credentials;
pub(super) mod exposure;
pub(super) mod quotas;
pub(super) mod tokens;
pub(super) mod tokens_error;
