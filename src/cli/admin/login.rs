//! `mcp-v8 admin login` and `logout`: the cluster's OAuth logins to other MCP servers.

use std::time::Duration;

use cluster::proto::{BeginMcpLoginRequest, FinishMcpLoginRequest, McpLogoutRequest};
use serde_json::json;

use super::args::OutputFormat;
use super::connection::{Connection, target};
use super::connection_args::ConnectionArgs;
use super::error::AdminError;
use super::login_callback::CallbackListener;
use super::print::print;
use crate::cli::Exit;

/// How long the operator has to approve the login.
const BROWSER_TIMEOUT: Duration = Duration::from_secs(600);

/// Starts a login on a node, and passes the browser's callback to the same node.
pub async fn login(
    args: &ConnectionArgs,
    server: &str,
    scopes: &[String],
    node: Option<&str>,
) -> Result<Exit, AdminError> {
    let listener = CallbackListener::bind()
        .await
        .map_err(|error| AdminError::Refused {
            message: format!("cannot listen for the browser's callback: {error}"),
        })?;
    let request = BeginMcpLoginRequest {
        target: node.map(target),
        server: server.to_owned(),
        redirect_uri: listener.redirect_uri.clone(),
        scopes: scopes.to_vec(),
    };
    let prompt = Connection::new(args)?
        .call(request, async |mut client, request| {
            client.begin_mcp_login(request).await
        })
        .await?;
    let listener = listener.moved_to(&prompt.redirect_uri).await;
    eprintln!(
        "To log in to {server}, open this address in a browser:\n\n{}\n\nIf the browser is on another machine, its \
         last page will not load. Paste that page's address here.",
        prompt.authorization_url
    );
    let callback =
        tokio::time::timeout(BROWSER_TIMEOUT, listener.receive(&prompt.authorization_url)).await;
    let callback_url = callback.ok().flatten().ok_or_else(|| AdminError::Refused {
        message: "no callback arrived from the browser, so nothing has changed: log in again"
            .to_owned(),
    })?;
    let request = FinishMcpLoginRequest {
        target: Some(target(&prompt.node)),
        server: server.to_owned(),
        callback_url,
    };
    // A new connection, so that the time in the browser does not count towards --timeout-secs.
    let reply = Connection::new(args)?
        .call(request, async |mut client, request| {
            client.finish_mcp_login(request).await
        })
        .await?;
    print(
        args.format(),
        &json!({"server": server, "logged_in": true, "refreshable": reply.refreshable}),
        |_| format!("Logged in to {server}."),
    )?;
    if reply.refreshable == Some(false) {
        eprintln!(
            "warning: the provider issued no refresh token, so this login ends when its access token expires. The \
             provider may need a scope (`--scope offline_access`) or `oauth.authorization-parameters`."
        );
    }
    Ok(Exit::Completed)
}

/// Deletes a login on all nodes.
pub async fn logout(
    connection: &Connection,
    form: OutputFormat,
    server: &str,
) -> Result<Exit, AdminError> {
    let request = McpLogoutRequest {
        server: server.to_owned(),
    };
    let reply = connection
        .call(request, async |mut client, request| {
            client.mcp_logout(request).await
        })
        .await?;
    let report = json!({"server": server, "existed": reply.existed, "revoked": reply.revoked});
    print(form, &report, |_| match (reply.existed, reply.revoked) {
        (false, _) => format!("There is no login to {server}."),
        (true, true) => format!("Logged out of {server}, and revoked the token."),
        (true, false) => format!(
            "Logged out of {server}. The token was not revoked: remove mcp-v8 in the provider's settings."
        ),
    })?;
    Ok(Exit::Completed)
}
