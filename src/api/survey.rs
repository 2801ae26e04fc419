//! Collects the statuses of all members, for the routes that report the cluster's problems.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use cluster::proto::admin_server::Admin;
use cluster::proto::{NodeStatusReply, NodeStatusRequest, StateHashRequest, Target};
use futures::FutureExt as _;
use futures::future::{BoxFuture, WeakShared, join_all};
use runs::metrics::risks;
use wire::diagnosis::{ClusterProblem, ClusterReport, PROBLEM_KINDS, StateHash};

/// Maximum wait for one node's answer.
const NODE_TIMEOUT: Duration = Duration::from_secs(2);

/// This node's admin service, which relays requests to the other members.
pub type AdminHandle = Arc<dyn Admin>;

type RunningSurvey = WeakShared<BoxFuture<'static, Option<Arc<Survey>>>>;

/// Takes one survey at a time. The server adds it to every request.
#[derive(Clone)]
pub struct Surveyor {
    admin: AdminHandle,
    running: Arc<Mutex<Option<RunningSurvey>>>,
}

/// The statuses of the members that answered, and the problems that they show.
pub(super) struct Survey {
    pub own: NodeStatusReply,
    others: Vec<NodeStatusReply>,
    pub problems: Vec<ClusterProblem>,
}

impl Surveyor {
    pub(super) fn new(admin: AdminHandle) -> Self {
        Self {
            admin,
            running: Arc::default(),
        }
    }

    pub(super) fn admin(&self) -> &dyn Admin {
        &*self.admin
    }

    /// Starts a survey, or joins the one in progress. Yields `None` if this node cannot read its own status.
    pub(super) fn survey(&self) -> impl Future<Output = Option<Arc<Survey>>> + use<> {
        let mut running = self.running.lock().unwrap_or_else(PoisonError::into_inner);
        let joined = running.as_ref().and_then(WeakShared::upgrade);
        let survey = joined
            .filter(|survey| survey.peek().is_none())
            .unwrap_or_else(|| Survey::take(Arc::clone(&self.admin)).boxed().shared());
        *running = survey.downgrade();
        survey
    }
}

impl Survey {
    async fn take(admin: AdminHandle) -> Option<Arc<Self>> {
        let admin = &*admin;
        let own = node_status(admin, "").await?;
        let members = own.members.iter().filter(|member| member.name != own.name);
        let requests: Vec<_> = members
            .map(|member| node_status(admin, &member.name))
            .collect();
        let others = join_all(requests).await.into_iter().flatten().collect();
        let mut survey = Self {
            own,
            others,
            problems: Vec::new(),
        };
        let hashes = state_hashes(admin, &survey.report()).await;
        survey.problems = survey.report().problems(&hashes);
        Some(Arc::new(survey))
    }

    pub fn update_metrics(&self) {
        let report = self.report();
        risks::update(
            &self.own,
            report.voters_target(),
            report.failures_tolerated(),
        );
        for kind in PROBLEM_KINDS {
            let found = self
                .problems
                .iter()
                .filter(|problem| problem.code == kind.code);
            risks::set_problems(kind.code, found.count());
        }
    }

    pub fn report(&self) -> ClusterReport<'_> {
        let mut statuses: Vec<_> = self.others.iter().chain([&self.own]).collect();
        statuses.sort_by(|left, right| left.name.cmp(&right.name));
        let mut report = ClusterReport {
            overview: &self.own,
            statuses,
        };
        report.overview = report.leader().unwrap_or(&self.own);
        report
    }
}

pub(super) fn target(node: &str) -> Option<Target> {
    Some(Target {
        node: node.to_owned(),
        relayed: false,
    })
}

/// Awaits an admin call. Returns `None` if it fails or is too slow, which the diagnosis reports as a missing answer.
pub(super) async fn answer<T>(
    call: impl Future<Output = Result<tonic::Response<T>, tonic::Status>>,
) -> Option<T> {
    let reply = tokio::time::timeout(NODE_TIMEOUT, call).await;
    Some(reply.ok()?.ok()?.into_inner())
}

async fn node_status(admin: &dyn Admin, node: &str) -> Option<NodeStatusReply> {
    let target = target(node);
    answer(admin.node_status(tonic::Request::new(NodeStatusRequest { target }))).await
}

/// The members' state hashes at the last log index that all of them have applied.
async fn state_hashes(admin: &dyn Admin, report: &ClusterReport<'_>) -> Vec<StateHash> {
    let members = report
        .statuses
        .iter()
        .filter(|status| status.phase == "member");
    let members: Vec<_> = members
        .map(|status| (&status.name[..], status.applied_index))
        .collect();
    let index = members.iter().map(|member| member.1).min().unwrap_or(0);
    if index == 0 {
        return Vec::new();
    }
    let hashes = members
        .iter()
        .map(|member| state_hash(admin, member.0, index));
    let hashes: Vec<_> = hashes.collect();
    join_all(hashes).await.into_iter().flatten().collect()
}

async fn state_hash(admin: &dyn Admin, node: &str, index: u64) -> Option<StateHash> {
    let request = StateHashRequest {
        target: target(node),
        index,
        scan: false,
    };
    let reply = answer(admin.state_hash(tonic::Request::new(request))).await?;
    Some(StateHash {
        name: node.to_owned(),
        hash: reply.hash,
    })
}
