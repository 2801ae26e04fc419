//! The node-wide egress state: network policy, secrets, HTTP client, limits and metrics.

use std::sync::Arc;

use common::caller::Owner;
use common::config::{NetConfig, NetLimits};
use common::fair_semaphore::{FairPermit, FairSemaphore};
use supervisor::{CallHandler, WorkerSender};

use super::calls::RunCalls;
use super::net::{Net, NetSettings, Sockets};
use super::policy::{Policy, PolicyError};
use super::secrets::Secrets;
use super::{CallContext, CallJournal, EgressMetrics, Failure, FailureCode};

/// The node's egress, shared by all runs. Cheap to clone.
#[derive(Clone)]
pub struct Egress(Arc<Inner>);

struct Inner {
    net: Net,
    policy: Arc<Policy>,
    is_open: bool,
    secrets: Arc<Secrets>,
    limits: NetLimits,
    /// One permit for each call that may be open, across all runs.
    permits: FairSemaphore,
    metrics: EgressMetrics,
}

/// Why the egress could not be initialized.
#[derive(Debug, thiserror::Error)]
pub enum EgressError {
    /// A secret could not be loaded.
    #[error(transparent)]
    Secrets(#[from] super::secrets::SecretError),
    /// The HTTP client could not be created.
    #[error(transparent)]
    Net(#[from] super::net::NetError),
    /// A proxy variable is invalid.
    #[error(transparent)]
    Proxy(#[from] common::net::proxy::ProxyError),
}

impl Egress {
    /// Creates the egress from the network configuration.
    ///
    /// # Errors
    /// The CA file or a secret cannot be read, or a proxy variable is invalid.
    pub fn new(config: &NetConfig) -> Result<Self, EgressError> {
        let secrets = Arc::new(Secrets::new(&config.secrets)?);
        let settings = NetSettings::from(config);
        // A node whose code has no network access starts regardless of variables that are set for other programs.
        if !config.rules.is_empty() {
            settings.proxies.validate()?;
        }
        let net = Net::new(settings, Arc::clone(&secrets))?;
        let egress = Self::with_net(config, secrets, net);
        for login in egress.secrets().logins() {
            let to = &login.url.destination;
            if !egress.0.policy.has_tcp_entry(to) {
                tracing::warn!(
                    secret = login.name,
                    "code cannot use this login until --allow-net has tcp://{to}"
                );
            }
        }
        Ok(egress)
    }

    /// Creates an egress that uses `sockets` instead of the network, and no proxy. The fuzz targets use this.
    ///
    /// # Errors
    /// A secret cannot be read.
    pub fn over(config: &NetConfig, sockets: Box<dyn Sockets>) -> Result<Self, EgressError> {
        let secrets = Arc::new(Secrets::new(&config.secrets)?);
        let net = Net::over(NetSettings::default(), Arc::clone(&secrets), sockets)?;
        Ok(Self::with_net(config, secrets, net))
    }

    fn with_net(config: &NetConfig, secrets: Arc<Secrets>, net: Net) -> Self {
        Self(Arc::new(Inner {
            net,
            policy: Arc::new(Policy::new(config)),
            is_open: !config.rules.is_empty(),
            secrets,
            limits: config.limits,
            permits: FairSemaphore::new(config.limits.calls_max),
            metrics: EgressMetrics::new(),
        }))
    }

    /// Returns the node's policy, narrowed by the host lists of a run's session and request.
    ///
    /// # Errors
    /// A list is too long or has an invalid entry.
    pub fn policy<'a>(
        &self,
        mut lists: impl Iterator<Item = &'a [String]>,
    ) -> Result<Arc<Policy>, PolicyError> {
        lists.try_fold(Arc::clone(&self.0.policy), |policy, hosts| {
            policy.narrowed(hosts)
        })
    }

    /// Whether any network rule is configured.
    pub fn is_open(&self) -> bool {
        self.0.is_open
    }

    /// Creates a call journal for a run that may be committed.
    pub fn new_journal(&self) -> Arc<CallJournal> {
        Arc::new(CallJournal::new(self.0.limits.replies_kept_bytes_max))
    }

    /// The size of the largest journal that this node replays. A node that records less still replays the default size.
    pub fn replay_bytes_max(&self) -> usize {
        let default = NetLimits::default().replies_kept_bytes_max;
        self.0.limits.replies_kept_bytes_max.max(default)
    }

    /// The names of the secrets that scripts may use.
    pub fn secret_names(&self) -> Vec<String> {
        self.0.secrets.names()
    }

    /// The names of the secrets whose placeholders the worker computes.
    pub fn placeholder_names(&self) -> Vec<String> {
        self.0.secrets.placeholder_names()
    }

    /// The secrets.
    pub fn secrets(&self) -> &Arc<Secrets> {
        &self.0.secrets
    }

    /// Reloads the values of the secrets.
    pub fn reload_secrets(&self) {
        self.0.secrets.reload();
    }

    /// A short hash of the network rules and secret settings. Nodes with equivalent settings have the same hash.
    pub fn fingerprint(&self) -> String {
        self.0.policy.fingerprint()
    }

    /// Creates the handler for one run's host calls.
    pub fn calls(&self, call_context: CallContext, to_code: WorkerSender) -> Box<dyn CallHandler> {
        Box::new(RunCalls::new(self.clone(), call_context, to_code))
    }

    /// The metrics of host calls.
    pub fn metrics(&self) -> &EgressMetrics {
        &self.0.metrics
    }

    /// The HTTP client.
    pub fn net(&self) -> &Net {
        &self.0.net
    }

    /// Takes a permit for a connection that is kept between runs. Those get at most half of the node's permits.
    pub fn permit_idle_connection(&self, owner: &Owner) -> Option<FairPermit> {
        self.acquire_permit(owner, true).ok()
    }

    /// The limits on outbound calls.
    pub fn limits(&self) -> &NetLimits {
        &self.0.limits
    }

    /// Takes one of the node's permits for open calls. Calls in excess of their run's limit leave half of the permits
    /// to other runs.
    pub(super) fn acquire_permit(
        &self,
        owner: &Owner,
        is_excess: bool,
    ) -> Result<FairPermit, Failure> {
        let limits = &self.0.limits;
        if is_excess && self.0.permits.held() >= limits.calls_max.div_ceil(2) {
            let message = format!(
                "the node is busy and this run already has {} calls open (--net-run-calls-max): read or cancel \
                 response bodies, or close WebSockets",
                limits.run_calls_max
            );
            return Err(Failure::new(FailureCode::CallsLimit, message));
        }
        self.0.permits.try_acquire(owner).ok_or_else(|| {
            let message = format!(
                "this node has reached its limit of {} open calls (--net-calls-max): try again later",
                limits.calls_max
            );
            Failure::new(FailureCode::CallsLimit, message)
        })
    }
}
