//! The metrics that warn of a risk before it costs data. They are computed for each scrape.

use std::sync::LazyLock;

use cluster::proto::NodeStatusReply;
use prometheus::{Gauge, IntGauge, IntGaugeVec, Opts};

use super::{METRICS, add, gauge};

struct RiskMetrics {
    problems: IntGaugeVec,
    voters_target: IntGauge,
    failures_tolerated: IntGauge,
    state_damaged: IntGauge,
    clock_offset: Gauge,
    certificate_expiry: Gauge,
    http_certificate_expiry: Gauge,
    certificate_renewal: Gauge,
    disk_full: Gauge,
    disk_free_inodes: Gauge,
    disk_parts: IntGaugeVec,
}

static RISKS: LazyLock<RiskMetrics> = LazyLock::new(|| {
    let registry = &METRICS.registry;
    let float_gauge = |name: &str, help: &str| {
        let gauge = Gauge::new(name, help).expect("the name is valid");
        add(registry, gauge.clone());
        gauge
    };
    let options = Opts::new(
        "mcp_v8_cluster_problems",
        "The cluster's problems as this node sees them, by code.",
    );
    let problems = IntGaugeVec::new(options, &["code"]).expect("the name and the label are valid");
    add(registry, problems.clone());
    let options = Opts::new(
        "mcp_v8_disk_used_bytes",
        "The sizes of the largest parts of the data directory, measured at least hourly.",
    );
    let disk_parts =
        IntGaugeVec::new(options, &["part"]).expect("the name and the label are valid");
    add(registry, disk_parts.clone());
    RiskMetrics {
        problems,
        disk_parts,
        disk_full: float_gauge(
            "mcp_v8_disk_full_seconds",
            "Projected time until the disk is low; infinite unless its free bytes or inodes are shrinking.",
        ),
        disk_free_inodes: float_gauge(
            "mcp_v8_disk_free_inodes",
            "Free inodes on the disk of the data directory; infinite if its file system reports no count.",
        ),
        certificate_renewal: float_gauge(
            "mcp_v8_certificate_renewal_seconds",
            "Time until a certificate is overdue for renewal; infinite without TLS.",
        ),
        voters_target: gauge(
            registry,
            "mcp_v8_cluster_voters_target",
            "The number of voters, or --voters if that is more.",
        ),
        failures_tolerated: gauge(
            registry,
            "mcp_v8_cluster_failures_tolerated",
            "How many more voters can fail before writes stop.",
        ),
        state_damaged: gauge(
            registry,
            "mcp_v8_cluster_state_damaged",
            "1 if the scrub has found damage in this node's state database, otherwise 0.",
        ),
        clock_offset: float_gauge(
            "mcp_v8_cluster_clock_offset_seconds",
            "How far this machine's clock is ahead of the cluster's time.",
        ),
        certificate_expiry: float_gauge(
            "mcp_v8_cluster_certificate_expiry_seconds",
            "Time until the cluster certificate or its CA expires; infinite without TLS.",
        ),
        http_certificate_expiry: float_gauge(
            "mcp_v8_http_certificate_expiry_seconds",
            "Time until the certificate of the HTTP ports expires; infinite without TLS.",
        ),
    }
});

/// Sets the metrics of this node's status and of the quorum.
pub fn update(own: &NodeStatusReply, voters_target: usize, failures_tolerated: usize) {
    RISKS.voters_target.set(voters_target as i64);
    RISKS.failures_tolerated.set(failures_tolerated as i64);
    RISKS
        .state_damaged
        .set(i64::from(!own.state_damage.is_empty()));
    RISKS
        .clock_offset
        .set(own.clock_offset_ms() as f64 / 1000.0);
    let forecast = own.disk_forecast.clone().unwrap_or_default();
    RISKS.disk_full.set(
        forecast
            .full_in_secs
            .map_or(f64::INFINITY, |secs| secs as f64),
    );
    RISKS.disk_free_inodes.set(
        own.disk_free_inodes
            .map_or(f64::INFINITY, |count| count as f64),
    );
    RISKS.disk_parts.reset();
    // A family without a series is not exported, and the first measurement takes a while.
    RISKS.disk_parts.with_label_values(&["blobs"]).set(0);
    for part in &forecast.largest_parts {
        RISKS
            .disk_parts
            .with_label_values(&[&part.name])
            .set(part.bytes as i64);
    }
    let renewal_secs = own
        .certificate_renewal_in_secs
        .into_iter()
        .chain(own.http_certificate_renewal_in_secs)
        .min();
    for (metric, expiry_secs) in [
        (&RISKS.certificate_renewal, renewal_secs),
        (&RISKS.certificate_expiry, own.certificate_expires_in_secs),
        (
            &RISKS.http_certificate_expiry,
            own.http_certificate_expires_in_secs,
        ),
    ] {
        metric.set(expiry_secs.map_or(f64::INFINITY, |secs| secs as f64));
    }
}

/// Sets the number of problems of one kind.
pub fn set_problems(code: &'static str, count: usize) {
    RISKS.problems.with_label_values(&[code]).set(count as i64);
}
