//! The client credentials grant. Each node requests its own token and holds it only in memory.

use base::erased::spawn_blocking;
use common::config::SigningAlgorithm;
use rmcp::transport::auth::{AuthError, ClientCredentialsConfig, JwtSigningAlgorithm};
use serde_json::json;
use tokio::runtime::Handle;

use super::discovery::Discovery;
use super::{AccessToken, Authorizer, OAuthError};

impl Authorizer {
    /// Returns a valid token other than `stale`.
    pub(super) async fn request_client_token(
        &self,
        stale: Option<&AccessToken>,
    ) -> Result<AccessToken, OAuthError> {
        let current = self.cache().client_token.clone();
        if let Some(token) = current.filter(|token| stale != Some(token) && !token.has_expired()) {
            return Ok(token);
        }
        let authorizer = self.clone();
        let runtime = Handle::current();
        // rmcp's future for this grant is not `Send`.
        let requested = spawn_blocking(move || {
            let exchange = Box::pin(authorizer.exchange_client_credentials());
            runtime.block_on(authorizer.server.host.stop.run_until_cancelled(exchange))
        });
        let token = requested
            .await
            .ok()
            .flatten()
            .ok_or(OAuthError::Stopping)??;
        self.server.hide_tokens(&[Some(token.value.as_str())]);
        self.cache().client_token = Some(token.clone());
        Ok(token)
    }

    async fn exchange_client_credentials(&self) -> Result<AccessToken, OAuthError> {
        let failure = |error: AuthError| self.protocol_failure(&error);
        let Discovery {
            mut manager,
            resource,
            ..
        } = self.discover().await?;
        let mut scopes = self.initial_scopes(&manager).await;
        scopes.retain(|scope| scope != "offline_access");
        let client_id = self.settings.client_id.clone().unwrap_or_default();
        let resource = Some(resource.unwrap_or(self.bare_url()?));
        let config = match &self.settings.private_key {
            Some(key) => ClientCredentialsConfig::PrivateKeyJwt {
                client_id,
                signing_key: self.server.render(key).reveal().as_bytes().to_vec(),
                signing_algorithm: match self.settings.signing_algorithm {
                    SigningAlgorithm::Rs256 => JwtSigningAlgorithm::RS256,
                    SigningAlgorithm::Rs384 => JwtSigningAlgorithm::RS384,
                    SigningAlgorithm::Rs512 => JwtSigningAlgorithm::RS512,
                    SigningAlgorithm::Es256 => JwtSigningAlgorithm::ES256,
                    SigningAlgorithm::Es384 => JwtSigningAlgorithm::ES384,
                },
                token_endpoint_audience: None,
                scopes,
                resource,
            },
            None => ClientCredentialsConfig::ClientSecret {
                client_id,
                client_secret: self.client_secret().unwrap_or_default(),
                scopes,
                resource,
            },
        };
        manager
            .validate_client_credentials_metadata(&config)
            .map_err(failure)?;
        manager
            .configure_client_credentials(&config)
            .map_err(failure)?;
        let response = Box::pin(manager.exchange_client_credentials(&config))
            .await
            .map_err(failure)?;
        self.access_token_of(&json!(response))
    }
}
