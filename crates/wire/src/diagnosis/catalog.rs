//! Every kind of problem, with its remedy. A test holds the alert rules to this list, and `docs/problems.md` shows it.

use std::fmt;

use serde::Serialize;
use utoipa::ToSchema;

/// A kind of problem.
#[derive(Debug, PartialEq, Eq)]
pub struct ProblemKind {
    /// The stable name in JSON, metrics and alerts.
    pub code: &'static str,
    /// A description that names no node and no session.
    pub summary: &'static str,
    /// What the operator should do. `NODE` stands for the node's name.
    pub remedy: &'static str,
}

macro_rules! catalog {
    ($($name:ident: $code:literal, $summary:literal, $remedy:literal;)*) => {
        $(pub(super) const $name: &ProblemKind = &ProblemKind { code: $code, summary: $summary, remedy: $remedy };)*
        /// Every kind of problem.
        pub const PROBLEM_KINDS: &[&ProblemKind] = &[$($name),*];
    };
}

catalog! {
    NO_QUORUM: "no_quorum", "too few voters answer to commit writes",
        "start the missing voters; if their disks are lost, stop all nodes and see \"Losing a majority\" in \
         `mcp-v8 docs cluster`";
    NO_LEADER: "no_leader", "the cluster has no leader",
        "wait a few seconds for an election, then check the nodes' logs; slow links or disks need a higher --heartbeat-ms, \
         --election-ms-min and --election-ms-max";
    VOTER_DOWN: "voter_down", "a voter does not answer",
        "start the node, or check its log and its network";
    VOTER_EMPTIED: "voter_emptied", "a voter has lost its data directory",
        "restore its original directory, or replace it while the others have a quorum: --voters does that \
         automatically, as does `mcp-v8 admin members replace NODE`";
    TOO_FEW_VOTERS: "too_few_voters", "the cluster has fewer voters than --voters",
        "start the missing nodes, or run `mcp-v8 admin members promote` for a learner, because --peers reserves the \
         votes of the nodes that it lists; if a listed node stays a learner, check its log and the leader's";
    MEMBERSHIP_CHANGE: "membership_change", "a membership change is in progress",
        "wait for it, and keep the old and the new voters running";
    NOT_MEMBER: "not_member", "a node has not joined the cluster, or has failed",
        "check the log of NODE";
    ISOLATED: "isolated", "a node is isolated from the leader or from a majority",
        "repair the network between NODE and the voters";
    CONNECTION_FAILS: "connection_fails", "a node cannot connect to a running voter",
        "check firewalls, routes, --advertise-addr, the cluster secret and the certificates";
    SLOW_LINKS: "slow_links", "a round trip between voters takes longer than the Raft timings allow",
        "repair the network, or restart all nodes with a higher --heartbeat-ms, --election-ms-min and --election-ms-max; see \
         \"Slow links\" in `mcp-v8 docs cluster`";
    OVERLOADED: "overloaded", "a node is overloaded",
        "send fewer requests, add nodes, or give NODE more CPU; if it shares its cores or has a CPU quota, lower --runs-max";
    DRAINED: "drained", "a node is drained",
        "run `mcp-v8 admin undrain NODE` after the maintenance";
    DISK_LOW: "disk_low", "a disk is low or full",
        "free up space (see `mcp-v8 admin usage`), or lower --disk-free-min-mb";
    BUCKET_FAILS: "bucket_fails", "a node cannot write to the bucket",
        "check the bucket's endpoint, credentials and permissions, and that no other cluster has the same --s3-prefix";
    ARCHIVE_DAMAGED: "archive_damaged", "the archive in the bucket could not restore the cluster",
        "let the leader write to the bucket, and it repairs the archive; keep all data directories until then";
    AUDIT_UNAVAILABLE: "audit_unavailable", "a node refuses requests because it cannot write its audit log",
        "free up space for --audit-log, or remove the cause that NODE logs; the node recovers without a restart";
    BLOBS_LOST: "blobs_lost", "no member has an intact copy of some blobs",
        "check that --s3-bucket, --s3-prefix and the mounts are as before; otherwise run `mcp-v8 admin blobs` to list the blobs, \
         and copy them back from a backup; only if no copy exists, delete their sessions and run `mcp-v8 admin reclaim`";
    BLOBS_COLD: "blobs_cold", "some blobs are only in a cold storage class, such as Glacier, and cannot be read",
        "exclude the cluster's prefix from the bucket's lifecycle transitions, restore the objects under blobs/, and run \
         `mcp-v8 admin blobs check` while they are restored";
    BLOBS_SCARCE: "blobs_scarce", "some blobs are on fewer than a majority of the voters",
        "start all voters and run `mcp-v8 admin blobs check`; stop or replace no node until then";
    COPIES_PAUSED: "copies_paused", "a voter has too little space to fetch its copies of blobs",
        "free up space on NODE, or set `copies` to `majority` in [blobs]";
    BACKUP_PENDING: "backup_pending", "the cluster's first scheduled backup is not written yet",
        "wait for it; the leader logs when it has completed";
    BACKUP_OVERDUE: "backup_overdue", "the last complete backup is older than two intervals",
        "check the leader's log, and that every voter has a writable --backup-dir";
    BACKUP_FAILED: "backup_failed", "the last scheduled backup failed or is partial",
        "remove the cause, which the leader also logs; it then tries again";
    STATE_DAMAGED: "state_damaged", "a node's state database is damaged",
        "run `mcp-v8 admin compact NODE` before the node restarts; if that fails, replace the node or restore a \
         backup";
    LOG_DAMAGED: "log_damaged", "a node's Raft log is damaged",
        "replace NODE; if it is the only node, save a backup before it stops, and restore that";
    STATES_DIFFER: "states_differ", "the nodes have different states",
        "stop the node that differs, run `mcp-v8 admin members replace` for it, and restart it with an empty \
         directory";
    CLOCK_OFFSET: "clock_offset", "a node's clock is more than 2 s from the cluster's time",
        "synchronize the clocks of all nodes, for example with NTP";
    CERTIFICATE_EXPIRES: "certificate_expires", "a certificate or the cluster CA expires within 14 days, or a fifth of its lifetime if that is less",
        "replace the files of --tls-cert, --cluster-tls-cert or --cluster-tls-ca; nodes reload them without a restart";
    CERTIFICATE_UNUSABLE: "certificate_unusable", "a node's certificate files would not work",
        "correct the files before NODE restarts; it reloads them within 10 s, and keeps its previous certificate until then";
    STATE_NOT_SHARED: "state_not_shared", "STATE_TYPE or SESSION_TYPE asks for shared state, but the node has no peers",
        "start the replicas as one cluster with --peers, or unset the variable if one node is intended";
    NET_POLICIES_DIFFER: "net_policies_differ", "the nodes allow different hosts or have different secrets",
        "start them with the same --allow-net and the same tables in the --config file";
    WEBHOOK_FAILS: "webhook_fails", "a webhook's receiver does not accept some events",
        "check the webhook's URL, and make its receiver answer every event with 2xx; an event is dropped after a day of \
         retries";
    TASKS_PAUSED: "tasks_paused", "tasks and schedules are paused: all of them, or those from before a restore",
        "end those that must not run with `mcp-v8 task cancel --force`, then run `mcp-v8 admin tasks resume`";
    TASKS_STUCK: "tasks_stuck", "some waiting tasks cannot resume",
        "find them with `mcp-v8 task list --status running`, and the reason with `mcp-v8 task show ID`";
}

/// A problem of the cluster.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct ClusterProblem {
    /// The kind of problem, such as `clock_offset`.
    pub code: &'static str,
    /// What is wrong.
    pub message: String,
    /// What to do about it.
    pub remedy: String,
    #[serde(skip)]
    kind: &'static ProblemKind,
}

impl ProblemKind {
    pub(super) fn in_general(&'static self) -> ClusterProblem {
        self.in_cluster(self.summary.to_owned())
    }

    pub(super) fn in_cluster(&'static self, message: String) -> ClusterProblem {
        self.on_node("NODE", message)
    }

    pub(super) fn on_node(&'static self, node: &str, message: String) -> ClusterProblem {
        ClusterProblem {
            code: self.code,
            message,
            remedy: self.remedy.replace("NODE", node),
            kind: self,
        }
    }
}

impl ClusterProblem {
    /// The problem without addresses, paths and other owners' session names, for callers other than admins.
    #[must_use]
    pub fn redacted(&self) -> Self {
        self.kind.in_general()
    }
}

impl fmt::Display for ClusterProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.message, self.remedy)
    }
}
