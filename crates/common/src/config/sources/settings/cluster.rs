//! The settings of the cluster and its storage.

macro_rules! cluster { ($($earlier:tt)*) => { settings! { $($earlier)*
    /// Store this node's data in this directory [default: mcp-v8 in the user's data directory]
    ///
    /// Over stdio, each working directory has its own default. Clients that name the same directory share their data.
    #[arg(long, value_name = "PATH", help_heading = "Cluster")]
    directory_path: PathBuf,
    /// Set this node's name in the cluster; it must not change for the lifetime of the data directory
    #[arg(long, value_name = "NAME", help_heading = "Cluster")]
    node_id: String,
    /// Listen on this address for other nodes, `mcp-v8 admin` and gRPC clients
    ///
    /// A non-loopback address requires --cluster-secret or --cluster-tls-*.
    #[arg(long, value_name = "ADDRESS:PORT", help_heading = "Cluster")]
    cluster_addr: SocketAddr,
    /// Advertise this address to other nodes [default: this node's entry in --peers, otherwise --cluster-addr]
    #[arg(long, value_name = "HOST:PORT", help_heading = "Cluster")]
    advertise_addr: String,
    /// Form a cluster from these nodes, comma-separated; a node that is not listed joins through them
    #[arg(long, value_name = "NAME=HOST:PORT", value_delimiter = ',', help_heading = "Cluster")]
    peers: Vec<String>,
    /// Join an existing cluster through these members, comma-separated; every address of a name is tried
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',', help_heading = "Cluster")]
    join: Vec<String>,
    /// Start empty and wait until `mcp-v8 admin members add` adds this node to a cluster
    #[arg(
        long,
        value_name = "BOOL",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "true",
        help_heading = "Cluster"
    )]
    standby: bool,
    /// Join as a non-voting member until promoted with `mcp-v8 admin members promote`
    #[arg(
        long,
        value_name = "BOOL",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "true",
        help_heading = "Cluster"
    )]
    learner: bool,
    /// Join as a compute node, which never votes, needs no durable disk and leaves the cluster when it stops
    #[arg(
        long,
        value_name = "BOOL",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "true",
        help_heading = "Cluster"
    )]
    compute: bool,
    /// Promote joining nodes only up to this number of voters, and manage the other members automatically
    ///
    /// A voter that returns with an empty directory is replaced, learners that stay down are removed, and a removed
    /// node joins again when it is restarted. Use the same value on all nodes.
    #[arg(long, value_name = "COUNT", help_heading = "Cluster")]
    voters: u64,
    /// Remove a compute node, or with --voters any learner, after it has been down for this many seconds [default: 300]
    #[arg(long, value_name = "SECONDS", help_heading = "Cluster")]
    remove_after_secs: u64,
    /// Authenticate nodes and operators with this shared secret of at least 16 bytes
    ///
    /// Prefer the environment variable or --cluster-secret-file, because other users can see the command line.
    #[arg(long, value_name = "SECRET", hide_env_values = true, help_heading = "Cluster")]
    cluster_secret: String,
    /// Read the cluster secret from this file
    #[arg(long, value_name = "FILE", help_heading = "Cluster")]
    cluster_secret_file: PathBuf,
    /// Also accept this cluster secret, but never send it, to rotate the secret without an outage
    #[arg(long, value_name = "SECRET", hide_env_values = true, help_heading = "Cluster")]
    cluster_secondary_secret: String,
    /// Read the secondary cluster secret from this file
    #[arg(long, value_name = "FILE", help_heading = "Cluster")]
    cluster_secondary_secret_file: PathBuf,
    /// Trust node and operator certificates signed by the CA in this PEM file
    #[arg(long, value_name = "FILE", help_heading = "Cluster")]
    cluster_tls_ca: PathBuf,
    /// Read this node's certificate from this PEM file
    #[arg(long, value_name = "FILE", help_heading = "Cluster")]
    cluster_tls_cert: PathBuf,
    /// Read this node's private key from this PEM file
    #[arg(long, value_name = "FILE", help_heading = "Cluster")]
    cluster_tls_key: PathBuf,
    /// Expect this name in every node's certificate [default: the host in each node's address]
    #[arg(long, value_name = "NAME", help_heading = "Cluster")]
    cluster_tls_domain: String,
    /// Set the interval between leader heartbeats, in milliseconds [default: 100]
    #[arg(long, value_name = "MS", help_heading = "Cluster")]
    heartbeat_ms: u64,
    /// Set the minimum election timeout, in milliseconds [default: 300]
    #[arg(long, value_name = "MS", help_heading = "Cluster")]
    election_ms_min: u64,
    /// Maximum election timeout, in milliseconds; also the leader lease that must expire first [default: 600]
    #[arg(long, value_name = "MS", help_heading = "Cluster")]
    election_ms_max: u64,
    /// Maximum time a node may be unreachable before its executions are considered lost, in seconds [default: 5]
    #[arg(long, value_name = "SECONDS", help_heading = "Cluster")]
    node_lease_secs: u64,
    /// Take a snapshot after the Raft log has grown by this many bytes [default: 268435456]
    ///
    /// The log since the last snapshot must also be larger than the state.
    #[arg(long, value_name = "BYTES", help_heading = "Cluster")]
    snapshot_log_bytes: u64,

    /// Store blobs and the cluster's log and snapshots in this S3 bucket
    ///
    /// Credentials, region and endpoint come from the standard AWS sources (AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY,
    /// AWS_REGION, AWS_ENDPOINT_URL, AWS_S3_FORCE_PATH_STYLE and others). Nodes then hold only copies, and a cluster
    /// that has lost every node is restored from the bucket.
    #[arg(long, value_name = "NAME", help_heading = "Storage")]
    s3_bucket: String,
    /// Add this prefix to all object keys; clusters that share a bucket need different prefixes
    #[arg(long, value_name = "PREFIX", help_heading = "Storage")]
    s3_prefix: String,
    /// Archive new log entries to the bucket at this interval, in milliseconds; with the durability `period`, the
    /// loss of all nodes loses the writes of the last interval [default: 1000]
    #[arg(long, value_name = "MS", help_heading = "Storage")]
    s3_archive_ms: u64,
    /// Choose when a write is acknowledged: `period`, once a majority of nodes has it; `commit`, once it is also in the
    /// bucket, so that it survives the loss of all nodes. Use the same value on all nodes [default: commit with fewer
    /// than three voters, otherwise period]
    #[arg(long, value_enum, value_name = "WHEN", help_heading = "Storage", hide_possible_values = true)]
    s3_durability: S3Durability,
    /// Renew the cluster's claim on the bucket at this interval, in seconds, at most 5 [default: 5]
    ///
    /// After a cluster is killed, an empty node waits three intervals before it restores from the bucket.
    #[arg(long, value_name = "SECONDS", help_heading = "Storage")]
    s3_claim_secs: u64,
    /// Cache blobs from the bucket in this directory [default: in --directory-path]
    #[arg(long, value_name = "PATH", help_heading = "Storage")]
    cache_dir: PathBuf,
    /// Maximum size of the bucket cache, in MiB; the least recently used blobs are evicted first [default: 8192]
    #[arg(long, value_name = "MIB", help_heading = "Storage")]
    cache_mb_max: u64,
    /// Verify this node's blobs and fetch missing ones at this interval, in seconds
    /// [default: 3600]
    #[arg(long, value_name = "SECONDS", help_heading = "Storage")]
    blob_check_secs: u64,
    /// The `[blobs]` table of the configuration file.
    #[arg(skip)]
    blobs: crate::config::BlobsTable,

    /// Write periodic backups to this directory while this node is the leader
    ///
    /// Set this on all nodes, because any of them may become the leader. Verify and restore backups with
    /// `mcp-v8 admin backup`.
    #[arg(long, value_name = "PATH", help_heading = "Storage")]
    backup_dir: PathBuf,
    /// Take a backup at this interval, in seconds [default: 86400]
    #[arg(long, value_name = "SECONDS", help_heading = "Storage")]
    backup_secs: u64,
    /// Maximum backups to retain; the oldest is deleted first [default: 7]
    #[arg(long, value_name = "N", help_heading = "Storage")]
    backup_count: usize,
    /// Share blobs between backups in a `blobs` directory beside them, so that each backup writes only new blobs
    #[arg(
        long,
        value_name = "BOOL",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "true",
        help_heading = "Storage"
    )]
    backup_incremental: bool,
} } }
