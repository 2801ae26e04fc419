//! Downloads that the node makes for itself, with the registries' credentials, host rules and retries.

use std::sync::Arc;

use base::erased::boxed;
use common::caller::{Caller, Owner};
use common::config::{NetConfig, PackagesConfig};
use egress::Egress;
use url::Url;

use super::client::Request;
use super::error::Error;
use super::files::PackageFiles;
use super::lockfile::LockedHash;
use super::registry::Registry;
use super::requirement::Requirement;
use crate::workspace::PackSpool;

const PAGE_BYTES_MAX: u64 = 64 << 20;

/// A registry client that `--allow-packages` does not restrict. Its caller decides what code may request.
pub struct Downloader(Registry);

impl Downloader {
    /// A downloader with these limits and network rules.
    pub fn new(config: &PackagesConfig, net: &NetConfig, egress: &Egress) -> Self {
        Self(Registry::new(config, net, egress.net().clone(), None))
    }

    /// Downloads an npm package without its dependencies, and checks it against `integrity` and the registry's value.
    #[boxed]
    pub async fn npm_package(
        &self,
        name: &str,
        version: &str,
        integrity: &str,
        spool: &PackSpool,
    ) -> Result<Arc<PackageFiles>, Error> {
        let owner = Caller::anonymous_admin().owner;
        let (id, release) = self
            .0
            .choose(&owner, &Requirement::parse(name, version)?)
            .await?;
        let locked = LockedHash {
            file: "its published hash",
            integrity,
        };
        Ok(self
            .0
            .files(&owner, &id, &release.dist, Some(locked), spool)
            .await?
            .files)
    }

    /// Downloads a project's page from a Python index. Also returns its URL after redirects.
    #[boxed]
    pub async fn page(
        &self,
        owner: &Owner,
        index: &Url,
        project: &str,
    ) -> Result<(Vec<u8>, Url), Error> {
        let request = Request {
            registry: index,
            address: &format!("{project}/"),
            package: project,
            accept: "text/html",
            bytes_max: PAGE_BYTES_MAX,
            retries: true,
        };
        let _permit = self.0.downloads.acquire(owner).await;
        let (download, url) = self.0.client.get(&request).await?;
        Ok((download.bytes, url))
    }

    /// Downloads a file, which the caller must verify. `address` may be relative to `source`.
    #[boxed]
    pub async fn file(
        &self,
        owner: &Owner,
        source: &Url,
        address: &str,
        name: &str,
    ) -> Result<Vec<u8>, Error> {
        let request = Request {
            registry: source,
            address,
            package: name,
            accept: "*/*",
            bytes_max: self.0.config.bytes_max,
            retries: true,
        };
        let _permit = self.0.downloads.acquire(owner).await;
        let (download, _) = self.0.client.get(&request).await?;
        Ok(download.bytes)
    }
}
