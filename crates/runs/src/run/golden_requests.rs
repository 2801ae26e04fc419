//! Requests for the tests that pin digests and stored options. The expected values are those that 0.3.0 stores.

use serde::de::DeserializeOwned;

const PLAIN: &str = r#"{"code":"1","language":0,"target":null,"limits":{},"idempotency_key":"p","principal":"","role":"admin"}"#;
const WITH_OPTIONS: &str = r#"{"code":"1","language":1,"input":{"n":1},"target":{"Session":"s"},"template":"","limits":{"timeout_ms":5000,"heap_mb":64},"allow_net":["a.example"],"allow_tools":["shop"],"idempotency_key":"k","principal":"","role":"admin"}"#;

/// An `ExecutionRequest` without options, and one with each kind of option. The type is a parameter because the tests
/// of `tasks` include this file too.
pub fn all<Request: DeserializeOwned>() -> [Request; 2] {
    [PLAIN, WITH_OPTIONS].map(|json| serde_json::from_str(json).expect("the golden JSON parses"))
}
