//! An HTTP and MCP test client with optional credentials.

use reqwest::{Client, Method, RequestBuilder, Response};
use serde_json::{Value, json};

/// A client of one server, with the credential that it presents.
#[derive(Clone)]
pub struct Person {
    client: Client,
    url: String,
    shown: Option<String>,
    about: Option<String>,
}

impl Person {
    /// Creates a client without credentials.
    pub fn at(url: String) -> Self {
        let client = Client::builder().no_proxy().build().expect("a client");
        Self {
            client,
            url,
            shown: None,
            about: None,
        }
    }

    /// Returns a copy that presents this key or token.
    pub fn with(&self, shown: &str) -> Self {
        Self {
            shown: Some(shown.to_owned()),
            ..self.clone()
        }
    }

    /// Returns a copy that connects to another node.
    pub fn moved_to(&self, url: String) -> Self {
        Self {
            url,
            ..self.clone()
        }
    }

    /// Returns a copy that addresses the resources of `owner`.
    pub fn for_owner(&self, owner: &str) -> Self {
        Self {
            about: Some(owner.to_owned()),
            ..self.clone()
        }
    }

    /// The client's key or token.
    pub fn credential(&self) -> &str {
        self.shown.as_deref().unwrap_or_default()
    }

    /// Builds a request from a line such as `GET /api/me`.
    pub fn request(&self, what: &str) -> RequestBuilder {
        let (method, path) = what.split_once(' ').expect("a method and a path");
        let method: Method = method.parse().expect("a method");
        let mut url = url::Url::parse(&format!("{}{path}", self.url)).expect("a URL");
        if let Some(owner) = &self.about {
            url.query_pairs_mut().append_pair("owner", owner);
        }
        let request = self.client.request(method, url);
        match &self.shown {
            Some(shown) => request.bearer_auth(shown),
            None => request,
        }
    }

    /// Sends a request, and returns the status and the JSON body, if any. A `null` body sends no body.
    pub async fn ask(&self, what: &str, body: Value) -> (u16, Value) {
        let request = self.request(what);
        let request = match body {
            Value::Null => request,
            body => request.json(&body),
        };
        status_and_json(request.send().await.expect("the node responds")).await
    }

    /// Sends a GET request that must succeed.
    pub async fn get(&self, path: &str) -> Value {
        let what = format!("GET {path}");
        self.succeeds(&what, Value::Null).await
    }

    /// Sends a request that must succeed.
    pub async fn succeeds(&self, what: &str, body: Value) -> Value {
        let (status, answer) = self.ask(what, body).await;
        assert!((200..300).contains(&status), "{what}: {status} {answer}");
        answer
    }

    /// Sends a request that must fail, and returns the status and the error code.
    pub async fn refused(&self, what: &str, body: Value) -> (u16, String) {
        let (status, problem) = self.ask(what, body).await;
        let code = problem["code"].as_str().unwrap_or_default();
        assert!(
            status >= 400 && !code.is_empty(),
            "{what}: {status} {problem}"
        );
        (status, code.to_owned())
    }

    /// Runs code in a session. The run must complete.
    pub async fn runs(&self, session: &str, code: &str) -> Value {
        let body = json!({"code": code, "session": session});
        let reply = self.succeeds("POST /api/exec", body).await;
        assert_eq!(reply["status"], "completed", "{code}: {reply}");
        reply
    }

    /// Calls an MCP tool, and returns the HTTP status and the JSON-RPC message.
    pub async fn call(&self, tool: &str, arguments: Value) -> (u16, Value) {
        let params = json!({"name": tool, "arguments": arguments});
        let message = json!({"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params});
        self.ask("POST /mcp?replies=structured", message).await
    }
}

/// Returns a response's status and JSON body. The body of a stream is not read.
async fn status_and_json(reply: Response) -> (u16, Value) {
    let status = reply.status().as_u16();
    let kind = reply.headers().get("content-type");
    let is_json = kind.is_some_and(|kind| kind.as_bytes().ends_with(b"json"));
    match is_json {
        true => (status, reply.json().await.expect("JSON")),
        false => (status, Value::Null),
    }
}
