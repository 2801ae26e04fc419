//! The rare paths that a batch must reach. Without them, a batch could pass because its faults had become harmless.

use serde::{Deserialize, Serialize};

macro_rules! rare_paths {
    ($($path:ident $(= $message:literal)?,)*) => {
        /// A path with a message is reached when a node logs it. The simulation observes the others itself.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        pub enum RarePath {
            $($path,)*
        }

        impl RarePath {
            pub const ALL: &[Self] = &[$(Self::$path,)*];

            /// The path that a log message reveals. If a message is reworded, the batch fails and names its path.
            pub fn of_log_message(message: &str) -> Option<Self> {
                $($(if message.contains($message) {
                    return Some(Self::$path);
                })?)*
                None
            }
        }
    };
}

rare_paths! {
    // Leadership.
    EarlyElection = "the leader refuses connections",
    BlockedLeaderResigned = "the other voters cannot connect to this node",
    DistantLeaderResigned = "much slower than those of another voter",
    LossyLeaderResigned = "lose packets, which delays its commits",
    StarvedLeaderResigned = "gets much less CPU time",
    LeaderKeptWhileAllStarved,
    LeaderMuted = "sends no heartbeats until",
    DrainedLeaderHandedOver = "leadership transferred",
    NodeIsolated = "releases its sessions",
    NodeMarkedDown = "marking it down",
    // Membership.
    ClusterPlanned = "forming a cluster",
    JoinRetried = "cannot join the cluster yet",
    PlanNotAccepted = "has not accepted the plan",
    EmptiedMemberReplaced = "returned with an empty data directory",
    AbsentMemberRemoved = "s: removing it",
    ComputeNodeLeft = "left the cluster",
    RemovedNodeRejoined = "discarding its log and state to join again",
    EmptiedVoterRejected,
    VoterDemoted,
    DemotionRefusedForQuorum,
    MajorityOfDisksLost,
    // Storage and clocks.
    UnsyncedWriteLost,
    TornLogTailDropped = "dropped the torn end",
    AutomaticSnapshot = "taking a snapshot",
    SnapshotInstalled,
    StateCompacted,
    WrongClockCorrected = "clock differs from the cluster's time",
    // Requests.
    UnknownWriteTookEffect,
    TagVersionMismatch,
    StaleCommitFenced,
    TaskReassigned,
    StaleTaskResultRefused,
    WriteRefusedForOlderMember,
    LevelRaisedAfterUpgrade,
    ServedDespiteFaultyLeader,
}
