//! Clients for the language model protocols that coding agents use.
