//! Loads the S3 endpoint, region and credentials from the standard AWS sources.

use aws_config::environment::EnvironmentVariableRegionProvider;
use aws_config::meta::region::RegionProviderChain;
use aws_config::profile::ProfileFileRegionProvider;
use aws_config::{BehaviorVersion, SdkConfig};
use aws_sdk_s3::config::{ProvideCredentials as _, Region, SharedCredentialsProvider};

/// The default region for custom endpoints, which usually have no region.
const REGION: &str = "us-east-1";

/// Loads the SDK configuration from the environment, the shared configuration files and the instance role. Also returns
/// whether to use path-style addressing.
///
/// Path style is the default if `AWS_ENDPOINT_URL`, `AWS_ENDPOINT_URL_S3` or the profile's `endpoint_url` sets a custom
/// endpoint. `AWS_S3_FORCE_PATH_STYLE` overrides the default.
pub(super) async fn load() -> (SdkConfig, bool) {
    let set = |name| std::env::var(name).ok().filter(|value| !value.is_empty());
    let own_server = set("AWS_ENDPOINT_URL_S3").or_else(|| set("AWS_ENDPOINT_URL"));
    let mut loader = aws_config::defaults(BehaviorVersion::latest());
    if own_server.is_some() {
        // Do not ask the instance metadata service for the region: outside AWS it may never answer.
        let region = RegionProviderChain::first_try(EnvironmentVariableRegionProvider::new())
            .or_else(ProfileFileRegionProvider::new())
            .or_else(Region::from_static(REGION));
        loader = loader.region(region);
    }
    let mut config = loader.load().await;
    let own_server = own_server.is_some() || config.endpoint_url().is_some();
    if own_server && config.region().is_none() {
        let region = Region::from_static(REGION);
        config = config.into_builder().region(region).build();
    }
    let path_style = match set("AWS_S3_FORCE_PATH_STYLE").as_deref() {
        Some("1" | "true") => true,
        Some(_) => false,
        None => own_server,
    };
    (config, path_style)
}

/// Reads the sources again. Returns `None` if they yield no credentials, as while an agent rewrites its file.
pub(super) async fn load_credentials() -> Option<SharedCredentialsProvider> {
    let (config, _) = Box::pin(load()).await;
    let provider = config.credentials_provider()?;
    let is_usable = provider.provide_credentials().await.is_ok();
    is_usable.then_some(provider)
}
