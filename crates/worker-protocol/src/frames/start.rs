//! Frames for starting worker processes and making them wait.

/// The startup parameters of a zygote.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Start {
    /// The node's process id. A child exits if its parent is any other process.
    #[prost(uint32, tag = "1")]
    pub node_pid: u32,
    /// The sandbox layers to apply, as bits of [`layer`].
    #[prost(uint32, tag = "2")]
    pub layers: u32,
    /// Fail to start if any of `layers` is unavailable on this system.
    #[prost(bool, tag = "3")]
    pub layers_required: bool,
    /// Enter an image instead of initializing V8. A [`crate::Handoff`] for the image follows.
    #[prost(bool, tag = "4")]
    pub enter: bool,
    /// With `enter`: the addresses of the huge pages of read-only data that runs use, as reported by
    /// [`ZygoteReady::constants_used`] when the image was created.
    #[prost(uint64, repeated, tag = "5")]
    pub constants_used: Vec<u64>,
    /// Without `enter`: V8 flags in addition to the worker's own. Different flags create a different engine.
    #[prost(string, tag = "6")]
    pub more_v8_flags: String,
    /// With `enter`: the zygote serves too few runs to gain from copying its code into huge pages.
    #[prost(bool, tag = "7")]
    pub is_short_lived: bool,
}

/// The layers of the sandbox, as bits of [`Start::layers`].
pub mod layer {
    /// `PR_SET_NO_NEW_PRIVS`.
    pub const NO_NEW_PRIVS: u32 = 1;
    /// Landlock: denies access to files, TCP ports, and signals or abstract sockets outside the sandbox.
    pub const LANDLOCK: u32 = 2;
    /// The seccomp allow-list.
    pub const SECCOMP: u32 = 4;
    /// Resource limits: core files, descriptors, file sizes.
    pub const RLIMITS: u32 = 8;
    /// An empty environment and no inherited descriptors.
    pub const CLEAN_START: u32 = 16;
    /// `oom_score_adj` 1000: memory pressure kills a run before the node.
    pub const OOM_SCORE: u32 = 32;
    /// The worker is killed when the node exits.
    pub const PARENT_DEATH: u32 = 64;
    /// All layers.
    pub const ALL: u32 = 127;
}

/// The status of one sandbox layer.
#[derive(Clone, PartialEq, prost::Message)]
pub struct LayerReport {
    /// The layer's name, in snake case: `no_new_privs`, `landlock`, `seccomp`, and so on.
    #[prost(string, tag = "1")]
    pub name: String,
    /// Whether the layer is active.
    #[prost(bool, tag = "2")]
    pub active: bool,
    /// A version, a count, or the reason why the layer is inactive.
    #[prost(string, tag = "3")]
    pub detail: String,
}

/// A zygote's response to [`Start`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct ZygoteReady {
    /// The worker's own [`crate::PROTOCOL_VERSION`].
    #[prost(uint32, tag = "1")]
    pub protocol_version: u32,
    /// V8's version.
    #[prost(string, tag = "2")]
    pub v8_version: String,
    /// The status of each sandbox layer.
    #[prost(message, repeated, tag = "3")]
    pub layers: Vec<LayerReport>,
    /// The active layers, as bits of [`layer`].
    #[prost(uint32, tag = "4")]
    pub layers_active: u32,
    /// The addresses of the huge pages of read-only data that the warm-up used.
    #[prost(uint64, repeated, tag = "5")]
    pub constants_used: Vec<u64>,
    /// The flags that V8 was started with.
    #[prost(string, tag = "6")]
    pub v8_flags: String,
    /// The required CPU features.
    #[prost(string, tag = "7")]
    pub cpu_baseline: String,
}

/// Reports that a zygote failed to start or fork.
#[derive(Clone, PartialEq, prost::Message)]
pub struct ZygoteFailed {
    /// The reason, for the node's log.
    #[prost(string, tag = "1")]
    pub reason: String,
}

/// A child is waiting for its first frame. The kernel attaches the sender's process id to this message.
#[derive(Clone, PartialEq, prost::Message)]
pub struct ChildReady {}

/// Tells a worker to wait for orders without running anything.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Rest {}

/// The response to [`Rest`]. A process also sends it after entering an image.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Resting {}
