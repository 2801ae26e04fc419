//! Completes commands, variables and properties. Completion never changes the session.

use serde::Deserialize;
use serde_json::json;
use wire::VariableListBody;

use super::ReplLanguage;
use super::client::Client;
use super::commands::COMMANDS;
use crate::cli::session::{parse, path, percent_encode};

/// Lists the properties of `value` at the path `keys`, without calling getters. Arrays and strings show only their
/// prototype's properties, because they can have millions of indexes.
const LIST_PROPERTIES: &str = "((value, keys) => {
  const { Array, ArrayBuffer, Boolean, Object } = this;
  const chain = object => object == null ? [] : [object, ...chain(Object.getPrototypeOf(object))];
  for (const key of keys) {
    value = chain(value).map(object => Object.getOwnPropertyDescriptor(object, key)).find(Boolean)?.value;
  }
  const isIndexed = typeof value === 'string' || Array.isArray(value) || ArrayBuffer.isView(value);
  return chain(value).slice(isIndexed ? 1 : 0).filter(object => object !== Object.prototype)
    .flatMap(object => Object.getOwnPropertyNames(object)).slice(0, 5000);
})";

/// The same for Python. `getattr_static` does not evaluate properties.
const LIST_ATTRIBUTES: &str = "(lambda value, keys, load=__import__: load('builtins').dir(
  load('functools').reduce(load('inspect').getattr_static, keys, value))[:5000])";
/// Marks a Python variable whose name JavaScript also has.
const PYTHON_SUFFIX: &str = " (Python)";

#[derive(Deserialize)]
struct Properties {
    result: Vec<String>,
}

fn is_name_character(character: char) -> bool {
    character.is_alphanumeric() || matches!(character, '_' | '$')
}

fn is_identifier(text: &str) -> bool {
    text.starts_with(|first: char| !first.is_numeric()) && text.chars().all(is_name_character)
}

/// Returns the offset of the last word in `line`, and the words that can replace it.
pub(super) async fn complete(
    client: &Client,
    session: &str,
    language: ReplLanguage,
    line: &str,
) -> (usize, Vec<String>) {
    if line.starts_with('.') {
        let names = COMMANDS.iter().map(|(name, ..)| (*name).to_owned());
        return (0, names.filter(|name| name.starts_with(line)).collect());
    }
    let rest =
        line.trim_end_matches(|character: char| is_name_character(character) || character == '.');
    let mut objects: Vec<&str> = line[rest.len()..]
        .trim_start_matches("...")
        .split('.')
        .collect();
    let word = objects.pop().unwrap_or_default();
    let start = line.len() - word.len();
    let (indent, globals) = match language {
        ReplLanguage::JavaScript => ("  ", "globalThis"),
        ReplLanguage::Python => ("    ", "__import__('builtins')"),
    };
    if objects.is_empty() && word.is_empty() {
        return (start, vec![indent.to_owned()]);
    }
    if !objects.iter().all(|name| is_identifier(name)) {
        return (start, Vec::new());
    }
    let root = objects.first().copied().unwrap_or(word);
    // A session does not exist before its first run.
    let declared = variables(client, session, root).await.unwrap_or_default();
    let mut names: Vec<String> = declared
        .variables
        .into_iter()
        .map(|variable| variable.name.trim_end_matches(PYTHON_SUFFIX).to_owned())
        .collect();
    let found = if objects.is_empty() {
        properties(client, language, None, globals, &[]).await
    } else {
        let heap = declared
            .heap
            .filter(|_| root == "_" || names.iter().any(|name| name == root));
        names.clear();
        properties(client, language, heap, root, &objects[1..]).await
    };
    names.extend(found.unwrap_or_default());
    names.retain(|name| name.starts_with(word) && is_identifier(name));
    names.sort();
    names.dedup();
    (start, names)
}

async fn variables(
    client: &Client,
    session: &str,
    prefix: &str,
) -> anyhow::Result<VariableListBody> {
    let route = format!("/variables?value_bytes=0&prefix={}", percent_encode(prefix));
    parse(&client.send_once(&path(session, &route), None).await?)
}

/// Lists properties in a branch of `heap`, or in a stateless run. A proxy's traps do run, so the run has no network
/// access and no tools.
async fn properties(
    client: &Client,
    language: ReplLanguage,
    heap: Option<String>,
    root: &str,
    keys: &[&str],
) -> anyhow::Result<Vec<String>> {
    let (name, function) = match language {
        ReplLanguage::JavaScript => ("auto", LIST_PROPERTIES),
        ReplLanguage::Python => ("python", LIST_ATTRIBUTES),
    };
    let request = json!({
        "language": name,
        "code": format!("{function}({root}, {})", json!(keys)),
        "heap": heap,
        "allow_net": [],
        "allow_tools": [],
    });
    let reply = client
        .send_once("/api/exec", Some(request.to_string().into()))
        .await?;
    Ok(parse::<Properties>(&reply)?.result)
}
