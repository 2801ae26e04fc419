//! The texts that tell a model what it can do here, with this node's own numbers.

use std::path::Path;

use rmcp::model::Tool;

use crate::config::{NetConfig, RunConfig};

/// What is said of the network where the operator allows none.
const NO_HOST: &str = "`fetch` reaches no host here";
/// The same of packages.
const NO_PACKAGE: &str = "no package can be installed";
/// So many of the allowed packages are told.
const PACKAGES_MAX: usize = 20;
/// So much of the list of hosts is told.
const HOSTS_CHARS_MAX: usize = 200;

/// What `fetch` reaches on this node; nothing when no host is allowed.
pub(super) fn reachable(config: &NetConfig) -> Option<String> {
    let mut hosts = String::new();
    for host in config.rules.iter().flat_map(|rule| &rule.hosts) {
        let host = host.to_string();
        if hosts.len() + host.len() > HOSTS_CHARS_MAX {
            hosts.push_str(" and others");
            break;
        }
        if !hosts.is_empty() {
            hosts.push_str(", ");
        }
        hosts.push_str(&host);
    }
    (!hosts.is_empty()).then(|| format!("`fetch` reaches {hosts}"))
}

/// Says in the description of a tool that runs code what the code reaches.
pub(super) fn open_world(tool: &mut Tool, reachable: &str) {
    if let Some(description) = &mut tool.description
        && description.contains(NO_HOST)
    {
        *description = description.replace(NO_HOST, reachable).into();
        if let Some(annotations) = &mut tool.annotations {
            annotations.open_world_hint = None;
        }
    }
}

/// Says in the description of a tool that runs code which packages the code may import.
pub(super) fn with_packages(tool: &mut Tool, allowed: &[String]) {
    let which = match allowed.len() {
        _ if allowed.iter().any(|entry| entry == "*") => "any".to_owned(),
        ..=PACKAGES_MAX => allowed.join(", "),
        _ => format!("{} and others", allowed[..PACKAGES_MAX].join(", ")),
    };
    let told = format!("npm packages ({which}) come by name or as npm:name@range");
    if let Some(description) = &mut tool.description {
        *description = description.replace(NO_PACKAGE, &told).into();
    }
}

/// Where sessions, tasks and tags are kept.
#[derive(Clone, Copy)]
pub(super) enum Place<'a> {
    /// In memory: they end with the server.
    Nowhere,
    /// In a directory of the client's own machine.
    Here(&'a Path),
    /// Where the client can't look.
    Elsewhere,
}

/// What the server is, for the client's system prompt: only of tools that it offers.
pub(super) fn instructions(
    config: &RunConfig,
    offers: impl Fn(&str) -> bool,
    place: Place<'_>,
) -> String {
    let mut text =
        "Runs JavaScript and TypeScript in V8, each run in a fresh sandboxed process that begins \
                    without files."
            .to_owned();
    let most = duration(config.limits.timeout_ms.max);
    let sentences = [
        (
            "run_js",
            format!(" run_js is for all that ends within {most}."),
        ),
        (
            "execution_start",
            " execution_start is for work beside other work; execution_get tells its end.".to_owned(),
        ),
        (
            "session_log",
            " Runs with the same `session` share all variables and files; session_log, session_fork and session_reset look \
             back, branch off and go back."
                .to_owned(),
        ),
        (
            "task_create",
            match place {
                Place::Nowhere => " task_create is for what runs later, or again and again.",
                _ => " task_create is for what runs later, again and again, or although this server ends.",
            }
            .to_owned(),
        ),
        (
            "tag_put",
            " tag_put and tag_get keep notes that all agents share; code can't reach them.".to_owned(),
        ),
    ];
    for (tool, sentence) in sentences {
        if offers(tool) {
            text.push_str(&sentence);
        }
    }
    match place {
        Place::Nowhere => text.push_str(
            " This server keeps everything in memory alone: whatever it is to remember is gone when it ends.",
        ),
        Place::Here(directory) => {
            text.push_str(&format!(" All that is kept lies in {}.", directory.display()));
        }
        Place::Elsewhere => {}
    }
    text
}

/// The description of run_js.
pub(super) fn running(config: &RunConfig, has_sessions: bool) -> String {
    let memory = match has_sessions {
        true => "Nothing is kept for the next run without `session`.",
        false => "Nothing is kept for the next run.",
    };
    format!(
        "Runs JavaScript or TypeScript (types are removed, not checked) and returns the value of the last expression \
         and the console output. As in a browser's console: no `return` at the top level, `await` works there, an \
         object literal needs parentheses: `({{a: 1}})`. Pass data as `input`, not in the code. {NO_HOST}. `import` \
         and `require` give Node's built-in modules, such as node:path; {NO_PACKAGE}. There are all of \
         ECMAScript and the web's interfaces: timers, URL, streams, crypto.subtle, WebAssembly, Intl. {memory} A run \
         has {} and {} MB of heap, if the arguments don't say more. Filter and summarize in the code: long results \
         and outputs are cut in the reply. A result that is the bytes of a picture is shown.",
        duration(config.limits.timeout_ms.default),
        config.limits.heap_mb.default,
    )
}

/// How long an execution can still be asked for.
pub(super) fn retention(config: &RunConfig) -> String {
    format!(
        "Its end is kept in memory for {}.",
        duration(config.execution_ttl_secs.saturating_mul(1000)),
    )
}

fn duration(ms: u64) -> String {
    match ms {
        0..1000 => format!("{ms} ms"),
        _ if ms.is_multiple_of(3_600_000) => plural(ms / 3_600_000, "hour"),
        _ if ms.is_multiple_of(60_000) => plural(ms / 60_000, "minute"),
        _ if ms.is_multiple_of(1000) => plural(ms / 1000, "second"),
        _ => format!("{:.1} seconds", ms as f64 / 1000.0),
    }
}

fn plural(count: u64, unit: &str) -> String {
    let s = if count == 1 { "" } else { "s" };
    format!("{count} {unit}{s}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::NetRule;

    #[test]
    fn the_numbers_are_those_of_the_configuration() {
        let mut config = RunConfig::default();
        config.limits.timeout_ms.default = 1500;
        config.limits.timeout_ms.max = 60_000;
        config.limits.heap_mb.default = 77;
        config.execution_ttl_secs = 7200;
        let text = running(&config, true);
        assert!(text.contains("1.5 seconds and 77 MB"), "{text}");
        assert!(retention(&config).contains("for 2 hours"));
        assert!(instructions(&config, |_| true, Place::Elsewhere).contains("within 1 minute"));
    }

    #[test]
    fn a_model_is_told_which_hosts_its_code_reaches() {
        let rule = |host: &str| NetRule::of(host.parse().expect("a host"));
        let mut net = NetConfig::default();
        assert_eq!(reachable(&net), None);
        net.rules = ["a.example", "*.b.example:8443"].map(rule).into();
        let told = reachable(&net).expect("two hosts");
        assert_eq!(told, "`fetch` reaches a.example, *.b.example:8443");
        net.rules = vec![rule("a-rather-long-name.example"); 100];
        let many = reachable(&net).expect("many hosts");
        assert!(many.len() < 300 && many.ends_with(" and others"), "{many}");

        let text = running(&RunConfig::default(), true);
        let mut tool = Tool::new("run_js", text, std::sync::Arc::default());
        open_world(&mut tool, &told);
        with_packages(&mut tool, &["zod".to_owned()]);
        let text = tool.description.expect("it has one");
        assert!(text.contains("npm packages (zod)"), "{text}");
        assert!(text.contains(&told) && !text.contains(NO_HOST), "{text}");
    }

    #[test]
    fn a_model_is_told_of_what_there_is_and_of_nothing_else() {
        let config = RunConfig::default();
        let all = instructions(&config, |_| true, Place::Elsewhere) + &running(&config, true);
        assert!(
            all.contains("`session`") && all.contains("task_create"),
            "{all}"
        );
        let few = instructions(&config, |tool| tool == "run_js", Place::Elsewhere)
            + &running(&config, false);
        assert!(
            few.contains("run_js") && !few.contains("session") && !few.contains("task_"),
            "{few}"
        );
        let told = |place| instructions(&config, |_| true, place);
        assert!(told(Place::Here(Path::new("/a/b"))).contains("lies in /a/b"));
        assert!(told(Place::Nowhere).contains("in memory alone"));
    }
}
