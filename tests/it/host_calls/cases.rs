//! Code that sends a large value through each host call and blocking call. A new one does not compile without its cases.
//!
//! `prelude.js` defines the names that the code uses. `tests/harness/mcp_servers/large.py` serves `tools.piped` and
//! `tools.streamed`.

use worker_protocol::{Operation, Topic};

/// How a case is run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    Run,
    Session,
    /// As a durable program, whose calls become steps.
    Task,
    /// With the client tool `mine`, which returns the value.
    Client,
}

pub type Cases = &'static [(Mode, &'static str)];

/// The cases of each operation and topic that has any, with its name.
pub fn all() -> Vec<(String, Cases)> {
    let operations = (0..=255).filter_map(|number| Operation::try_from(number).ok());
    let operations =
        operations.map(|operation| (format!("{operation:?}"), of_operation(operation)));
    let topics = (0..=255).filter_map(|number| Topic::try_from(number).ok());
    let topics = topics.map(|topic| (format!("blocking {topic:?}"), of_topic(topic)));
    let all = operations.chain(topics);
    all.filter(|(_, cases)| !cases.is_empty()).collect()
}

#[rustfmt::skip]
fn of_operation(operation: Operation) -> Cases {
    use Mode::{Client, Run, Session, Task};
    match operation {
        Operation::Unknown => &[],
        Operation::Fetch => &[
            (Run, "await fetch(`${url}?${string()}`)"),
            (Run, "await fetch(url, {method: string()})"),
            (Run, "await fetch(url, {headers: {a: string()}})"),
            (Run, "await fetch(url, {headers: fields()})"),
            (Run, "await (await fetch(url, {method: 'POST', body: text})).text()"),
            (Session, "await (await fetch(url, {method: 'POST', body: text})).text()"),
            (Task, "await (await fetch(url, {method: 'POST', body: text})).text()"),
            (Task, "await fetch(url, {method: 'POST', headers: {a: string()}})"),
        ],
        Operation::WebSocket => &[
            (Run, "await closed(new WebSocket(`ws://127.0.0.1:${port}/?${string()}`))"),
            (Run, "await closed(new WebSocket(`ws://127.0.0.1:${port}/`, words()))"),
        ],
        Operation::Signal => &[
            (Task, "await signal('s', {schema: {const: value()}, timeout: 1})"),
            (Task, "await signal('s', {question: string(), timeout: 1})"),
            (Task, "await signal(string(), {timeout: 1})"),
        ],
        Operation::Tool => &[
            (Run, "await tools.piped.any({x: value()})"),
            (Run, "await tools.piped.strict({x: value()})"),
            (Run, "await tools.piped.strict({x: value(), id: '18446744073709551617'})"),
            (Run, "await tools.streamed.strict({...value()})"),
            (Run, "await tools.piped[string()]()"),
            (Run, "await searchTools(string())"),
            (Run, "await tools.piped.structured()"),
            (Run, "await tools.piped.content()"),
            (Run, "await tools.piped.meta()"),
            (Run, "await tools.piped.error()"),
            (Run, "await tools.piped.notify()"),
            (Run, "await tools.streamed.structured()"),
            (Run, "await tools.streamed.notify()"),
            (Run, r#"await tools.piped.relist({tool: '{"name":"a","inputSchema":{"default":*}}'}); await tools.piped.a(1)"#),
            (Run, r#"await tools.piped.relist({tool: '{"name":"a","description":*}'}); await searchTools('a')"#),
            (Session, "await tools.piped.structured()"),
            (Task, "await tools.piped.any({x: value()})"),
            (Task, "await tools.piped.structured()"),
            (Client, "await tools.mine({x: value()})"),
            (Client, "await tools.mine({})"),
        ],
        // Only the wait for a command is a host call.
        Operation::Command => &[
            (Run, "await new Promise((done) => cp.execFile('cat', done).stdin.on('error', done).end(text))"),
        ],
        Operation::Tcp => &[
            (Run, "await closed(net.connect(tcpPort, '127.0.0.1').resume().end(text))"),
            (Run, "await closed(tls.connect(tcpPort, '127.0.0.1', {ALPNProtocols: words(), ca: string()}))"),
        ],
    }
}

#[rustfmt::skip]
fn of_topic(topic: Topic) -> Cases {
    use Mode::{Run, Session};
    match topic {
        // The code chooses nothing in these requests, or only the name of a wheel that the interpreter lists.
        Topic::Unknown | Topic::Pause | Topic::Preparing | Topic::Python => &[],
        Topic::StorePack | Topic::ReadPack => &[
            (Session, "if (fs.existsSync('a')) fs.readFileSync('a'); fs.writeFileSync('a', text)"),
        ],
        Topic::Mount => &[
            (Run, "fs.readFileSync(`/mnt/data/${string()}`)"),
            (Run, "fs.symlinkSync(string(), '/mnt/data/link')"),
            (Run, "fs.writeFileSync('/mnt/data/copy', text)"),
        ],
        Topic::Package | Topic::Prepared => &[
            (Run, "await import(`npm:a@${string()}`)"),
            (Run, r#"fs.writeFileSync('package.json', `{"overrides":${text}}`); await import('a')"#),
            (Run, "fs.writeFileSync('package.json', JSON.stringify({dependencies: fields()})); await import('a')"),
            (Run, "fs.writeFileSync('package.json', '{}'); fs.writeFileSync('pnpm-lock.yaml', text); await import('a')"),
            (Run, "fs.writeFileSync('package.json', '{}'); fs.writeFileSync('yarn.lock', text); await import('a')"),
        ],
        Topic::Tools => &[(Run, "Object.keys(tools[string()] ?? {})")],
        Topic::Command => &[
            (Run, "cp.execFileSync(string())"),
            (Run, "cp.execFileSync('true', words())"),
            (Run, "cp.execFileSync('true', {env: fields()})"),
            (Run, "cp.execFileSync('true', {cwd: string()})"),
            (Run, "cp.execFileSync('cat', {input: text, maxBuffer: Infinity})"),
        ],
        Topic::Tcp => &[(Run, "await closed(tls.connect(tcpPort, '127.0.0.1', {servername: string()}))")],
        Topic::Secret => &[
            (Run, "require('crypto').createHmac('sha256', process.env.KEY).update(text).digest()"),
            (Run, "require('crypto').createHmac('sha256', process.env.KEY + text).update('a').digest()"),
        ],
    }
}
