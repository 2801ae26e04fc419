//! Builds the failures for denied requests. Each message says which setting would allow the request.

use url::Host;

use super::Destination;
use super::address::SpecialRange;
use crate::{Failure, FailureCode};

fn failure(to: &Destination, why: &str) -> Failure {
    let message = format!("code may not reach {to}{why}");
    Failure::new(FailureCode::NetworkDenied, message).at(to.to_string())
}

/// Suggests the flag that allows the destination. `with_port` forces the port, for a host allowed on other ports.
fn flag(to: &Destination, with_port: bool) -> String {
    let port = with_port.then_some(to.port).or(to.non_default_port());
    format!("start the server with --allow-net {}", to.entry(port))
}

/// No rule allows the host, or rules allow it only on other ports.
pub fn host(to: &Destination, special: Option<SpecialRange>, with_port: bool) -> Failure {
    let what = special.map_or(String::new(), |special| format!(", {special}"));
    failure(to, &format!("{what}: {}", flag(to, with_port)))
}

/// The host is allowed, but not with this method or path.
pub fn request(to: &Destination, method: &str, rules: &str) -> Failure {
    let why = format!(
        " by {method} at this path: the rules for this host allow only other methods or paths; see {rules} in the \
         server's --config file"
    );
    failure(to, &why)
}

/// The name is allowed but resolves to a denied address. The message omits the address, which would reveal the layout
/// of the operator's network.
pub fn address(to: &Destination, special: Option<SpecialRange>) -> Failure {
    let what = special.map_or("another address".to_owned(), |special| special.to_string());
    let why = match (&to.host, special) {
        (Host::Domain(name), Some(SpecialRange::Loopback)) if name == "localhost" => {
            format!(", {what}: {}", flag(to, false))
        }
        (Host::Domain(_), _) if to.is_tcp => format!(
            ", which resolves to {what}: add a rule to the --config file with `hosts = [\"tcp://{to}\"]` and \
             `private = true`, or add tcp://NETWORK:{} for its network to --allow-net",
            to.port
        ),
        (Host::Domain(name), _) => format!(
            ", which resolves to {what}: add that address or its network to --allow-net, or add a rule to the \
             --config file with `hosts = [\"{name}\"]` and `private = true`"
        ),
        _ => format!(", {what}: {}", flag(to, false)),
    };
    failure(to, &why)
}

/// The node allows the destination, but the `allow_net` list of the session or request does not.
pub fn by_restriction(to: &Destination) -> Failure {
    let entry = to.entry(to.non_default_port());
    let why = format!(
        ": the server allows it, but `allow_net` of this session or request does not include {entry}"
    );
    failure(to, &why)
}

/// No rule names the host, and a proxy would resolve it without an address check.
pub fn by_proxy(to: &Destination, is_by_less: bool) -> Failure {
    let what = "through a proxy, which resolves host names itself, so `public` does not cover them";
    let remedy = match is_by_less {
        true => format!(
            "`allow_net` of this session or request must include {}",
            to.entry(to.is_tcp.then_some(to.port))
        ),
        false => flag(to, false),
    };
    failure(to, &format!(" {what}: {remedy}"))
}

/// The destination is `localhost`, which a proxy would resolve to its own machine.
pub fn localhost_by_proxy(to: &Destination) -> Failure {
    let why = format!(
        " through a proxy, which would resolve it to the proxy's own machine: start the server with NO_PROXY={}",
        to.host
    );
    failure(to, &why)
}
