//! Says when a node has too little memory, and how much it needs.

use supervisor::memory_budget::MemoryStats;

use crate::Services;

/// The memory of a node with sessions and no runs.
const NODE_BYTES: u64 = 208 << 20;
/// Advice is rounded up to a multiple of this.
const STEP_MB: u64 = 256;

impl Services {
    /// The warnings about this node's memory, for its status.
    pub fn memory_warnings(&self) -> Vec<String> {
        let sessions = self.sessions.as_ref();
        let template_bytes = sessions.map_or(0, sessions::Sessions::implicit_template_bytes);
        let run_bytes = self.config.run.limits.memory_mb.default << 20;
        let stats = self.executions.runs().memory().stats();
        warnings(&stats, template_bytes, run_bytes)
    }
}

fn warnings(stats: &MemoryStats, template_bytes: u64, run_bytes: u64) -> Vec<String> {
    let limit_mb = stats.limit_bytes >> 20;
    let rounded_mb = |bytes: u64| (bytes >> 20).next_multiple_of(STEP_MB);
    let mut warnings = Vec::new();
    let for_templates = NODE_BYTES + stats.margin_bytes + template_bytes + run_bytes;
    if template_bytes > 0 && for_templates > stats.limit_bytes {
        warnings.push(format!(
            "{limit_mb} MiB of memory cannot hold {} MiB of templates beside a run, so runs may have to reload them: \
             give the node {} MiB",
            template_bytes >> 20,
            rounded_mb(for_templates)
        ));
    }
    match stats.needed_bytes {
        Some(needed) if needed > stats.limit_bytes => warnings.push(format!(
            "runs or commands were stopped for lack of memory within the last hour: that load needs about {} MiB, \
             and the node has {limit_mb} MiB",
            rounded_mb(needed)
        )),
        _ => {}
    }
    warnings
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    #[test]
    fn names_the_memory_for_templates_and_for_load() {
        let mut stats = MemoryStats {
            limit_bytes: 1024 * MIB,
            available_bytes: 0,
            margin_bytes: 213 * MIB,
            waiting: 0,
            stops: 0,
            needed_bytes: None,
        };
        assert!(warnings(&stats, 300 * MIB, 256 * MIB).is_empty());
        stats.needed_bytes = Some(3000 * MIB);
        let [templates, load] = &warnings(&stats, 700 * MIB, 256 * MIB)[..] else {
            panic!("expected two warnings");
        };
        assert!(templates.ends_with("give the node 1536 MiB"), "{templates}");
        assert!(load.contains("needs about 3072 MiB"), "{load}");
    }
}
