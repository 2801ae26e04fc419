//! Keeps `RUST_LOG` filters working after the code that they name has moved to another crate.

/// Log targets of earlier releases, in which the node was one crate, and the targets that replace them.
const MOVED_TARGETS: [(&str, &str); 7] = [
    ("mcp_v8::audit", "mcp_v8_common::audit"),
    ("mcp_v8::config", "mcp_v8_common::config"),
    ("mcp_v8::outside", "mcp_v8_egress"),
    ("mcp_v8::service", "mcp_v8_service"),
    ("mcp_v8::storage", "mcp_v8_storage"),
    ("mcp_v8::tokens", "mcp_v8_service::access::tokens"),
    ("mcp_v8::workers", "mcp_v8_supervisor"),
];

/// The crates below `service`, which its target covers too: a target in `mcp_v8_service`, and one that it stands for.
const SERVICE_TARGETS: [(&str, &str); 10] = [
    ("mcp_v8_service", "mcp_v8_runs"),
    ("mcp_v8_service", "mcp_v8_stored_data"),
    ("mcp_v8_service::agents", "mcp_v8_agents"),
    ("mcp_v8_service::code_tool", "mcp_v8_agents::code_tool"),
    ("mcp_v8_service::projects", "mcp_v8_agents::projects"),
    ("mcp_v8_service::python", "mcp_v8_python"),
    ("mcp_v8_service::sessions", "mcp_v8_sessions"),
    ("mcp_v8_service::tags", "mcp_v8_sessions::tags"),
    ("mcp_v8_service::tasks", "mcp_v8_tasks"),
    ("mcp_v8_service::webhook", "mcp_v8_tasks::webhook"),
];

/// Translates a filter to this release's targets.
pub(super) fn translate(filter: &str) -> String {
    with_service_crates(&with_current_targets(filter))
}

/// Rewrites a filter that was written when the node was one crate.
fn with_current_targets(filter: &str) -> String {
    let moves = MOVED_TARGETS.iter();
    moves.fold(filter.to_owned(), |text, (old, new)| text.replace(old, new))
}

/// Repeats each directive for `mcp_v8_service` for the crates that it covers.
fn with_service_crates(filter: &str) -> String {
    let mut directives: Vec<_> = filter.split(',').map(split_target).collect();
    // Of two directives for one target, the later applies. So general ones come first, and the operator's own last.
    directives.sort_by_key(|(target, _)| target.len());
    let mut added = String::new();
    for (target, rest) in directives {
        for (old, new) in SERVICE_TARGETS {
            let module = match target.strip_prefix(old) {
                Some(module) => module,
                None if old.starts_with(target) && !new.starts_with(target) => "",
                None => continue,
            };
            added.push_str(&format!("{new}{module}{rest},"));
        }
    }
    added + filter
}

/// Splits a directive of the form `target[span]=level` after its target.
fn split_target(directive: &str) -> (&str, &str) {
    let directive = directive.trim();
    directive.split_at(directive.find(['[', '=']).unwrap_or(directive.len()))
}

#[cfg(test)]
mod tests {
    use tracing::Level;
    use tracing_subscriber::filter::Targets;

    use super::*;

    #[test]
    fn filters_of_earlier_releases_keep_their_meaning() {
        assert_eq!(
            with_current_targets("mcp_v8=info,mcp_v8::service::run=debug,mcp_v8::workers=trace"),
            "mcp_v8=info,mcp_v8_service::run=debug,mcp_v8_supervisor=trace"
        );
    }

    #[test]
    fn a_filter_selects_the_same_modules_as_in_one_service_crate() {
        let modules = [
            ("access::tokens", "mcp_v8_service::access::tokens"),
            ("agents::tools", "mcp_v8_agents::tools"),
            ("blobs::repair", "mcp_v8_stored_data::blobs::repair"),
            ("metrics", "mcp_v8_runs::metrics"),
            ("python::setup", "mcp_v8_python::setup"),
            ("run::execute", "mcp_v8_runs::run::execute"),
            ("sessions::commit", "mcp_v8_sessions::commit"),
            ("sessions::metrics", "mcp_v8_sessions::metrics"),
            ("tasks::runner", "mcp_v8_tasks::runner"),
            ("tools::call", "mcp_v8_runs::tools::call"),
        ];
        for filter in [
            "mcp_v8_service",
            "mcp_v8_service=debug",
            "debug,mcp_v8_service=off",
            "mcp_v8=debug,mcp_v8_service::run=warn",
            "mcp_v8_service::sessions=debug,mcp_v8_service=warn",
            "mcp_v8_service::sessions::commit=debug,mcp_v8_service::sessions=warn",
            "mcp_v8_service::tools=debug,mcp_v8_service::metrics=debug",
            "mcp_v8_service::t=debug,mcp_v8_service::blobs=debug",
        ] {
            let before: Targets = filter.parse().unwrap();
            let after: Targets = translate(filter).parse().unwrap();
            for (module, target) in modules {
                assert_eq!(
                    after.would_enable(target, &Level::DEBUG),
                    before.would_enable(&format!("mcp_v8_service::{module}"), &Level::DEBUG),
                    "{filter} for {module}"
                );
            }
        }
    }

    #[test]
    fn a_crates_own_target_takes_precedence() {
        let filter = translate("mcp_v8_tasks=warn,mcp_v8_service=debug");
        let filter: Targets = filter.parse().unwrap();
        assert!(!filter.would_enable("mcp_v8_tasks::runner", &Level::DEBUG));
        assert!(filter.would_enable("mcp_v8_runs::run", &Level::DEBUG));
        assert_eq!(translate("info,mcp_v8=debug"), "info,mcp_v8=debug");
        assert!(translate("mcp_v8_service[run]=debug").contains("mcp_v8_runs[run]=debug,"));
    }
}
