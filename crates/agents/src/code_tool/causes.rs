//! Shows the cause of an error only once.

use std::borrow::Cow;

const CAUSE_LABEL: &str = "[cause]: Error";

/// Moves the message of an error's cause to the first line of its stack trace, if the error's `message` ends with it.
/// That is so for a failed `fetch`, whose own message gives no reason.
pub fn without_repeated_cause<'a>(stack: &'a str, message: &str) -> Cow<'a, str> {
    merge(stack, message).map_or(Cow::Borrowed(stack), Cow::Owned)
}

fn merge(stack: &str, message: &str) -> Option<String> {
    let (headline, frames) = stack.split_once('\n')?;
    let (name, own_message) = headline.split_once(": ")?;
    let reason = match message.strip_prefix(own_message)? {
        "" => message,
        rest => rest.strip_prefix(": ")?,
    };
    let (before, after) = frames.split_once(&format!("{CAUSE_LABEL}: {reason}\n"))?;
    Some(format!("{name}: {message}\n{before}{CAUSE_LABEL}\n{after}"))
}
