//! Tests of the execution registry.

use std::sync::Weak;

use common::caller::{Owner, Principal};
use common::config::QuotasConfig;
use egress::StoredJournal;
use sessions::phases::{Phase, PhaseTimer};
use stored_data::quotas::Quotas;
use supervisor::memory_budget::{ClaimKind, MemoryBudget};

use super::*;
use crate::run::admission::{Admission, Admitted, ReleasedRunLimits};
use crate::run::context::{CallMode, RunContext};
use crate::run::execution::RequestSummary;
use crate::run::limits::Limits;
use crate::run::record::Retention;
use crate::run::reply::outcome;
use crate::run::types::Status;

const AWAY: ReleasedRunLimits = ReleasedRunLimits {
    runs_max: 0,
    bytes_max: 0,
};

struct Fixture {
    registry: Registry,
    admission: Arc<Admission>,
}

impl Fixture {
    fn new(change: impl FnOnce(&mut RunConfig)) -> Self {
        let mut config = RunConfig::default();
        change(&mut config);
        Self {
            registry: Registry::new(&config),
            admission: Admission::new(1000, 0, AWAY),
        }
    }

    fn insert(
        &self,
        retention: Retention,
        key: Option<(&str, &str, u8)>,
    ) -> Result<Inserted<Admitted>, Error> {
        let key = key.map(|(principal, key, digest)| {
            let key = Key {
                principal: Principal::of_record(principal),
                owner: Owner::default(),
                scope: None,
                key: key.into(),
            };
            (key, [digest; 32])
        });
        self.registry.insert(
            key,
            || self.admission.admit(&Owner::default(), false),
            |_, order, key| {
                let (id, summary) = (ExecutionId::new(1, 1), RequestSummary::default());
                let context = RunContext {
                    resembles_python: false,
                    could_use_python_template: false,
                    parts: Default::default(),
                    is_housekeeping: false,
                    origin: None,
                    marker: None,
                    phases: Arc::new(PhaseTimer::start(Phase::Queue, Duration::ZERO)),
                    limits: Limits::largest(&RunConfig::default()),
                    calls: CallMode::Repeated(StoredJournal::default()),
                    memory: MEMORY.claim(&Owner::default(), ClaimKind::Run),
                    secrets: Arc::default(),
                    warnings: Default::default(),
                    call_log: Arc::default(),
                    features_json: String::new(),
                    tools: Default::default(),
                    separates_console_output: false,
                    cleanup: Default::default(),
                    workspace: Weak::new(),
                };
                let meter = Quotas::new(QuotasConfig::default()).begin(&Owner::default());
                let meter = Arc::new(meter.expect("there are no quotas"));
                ExecutionRecord::new(id, summary, order, context, meter, retention, key)
            },
        )
    }

    fn start(&self, retention: Retention) -> Arc<ExecutionRecord> {
        match self.insert(retention, None).expect("the run is admitted") {
            Inserted::New(record, _) => record,
            Inserted::Known(_) => panic!("a request without a key should be new"),
        }
    }

    fn finish(&self, record: &Arc<ExecutionRecord>) {
        self.finish_with_bytes(record, 1);
    }

    fn finish_with_bytes(&self, record: &Arc<ExecutionRecord>, bytes: u64) {
        record
            .finish(outcome::cancelled().into())
            .expect("not finished yet");
        self.registry.finished(record, bytes);
    }

    fn knows(&self, record: &ExecutionRecord) -> bool {
        self.registry.get(&record.id).is_ok()
    }
}

#[test]
fn count_limit_evicts_only_finished_executions() {
    let fixture = Fixture::new(|config| config.executions_max = 3);
    let runs = fixture.start(Retention::Answered);
    let first = fixture.start(Retention::Answered);
    let second = fixture.start(Retention::Answered);
    fixture.finish(&second);
    fixture.finish(&first);
    let third = fixture.start(Retention::Answered);
    assert!(!fixture.knows(&second), "the first to finish is evicted");
    assert!(fixture.knows(&first) && fixture.knows(&runs) && fixture.knows(&third));
    let fourth = fixture.start(Retention::Answered);
    assert!(!fixture.knows(&first));
    // No finished execution is left, so the limit is exceeded rather than evicting a running one.
    let fifth = fixture.start(Retention::Answered);
    assert!(
        [&runs, &third, &fourth, &fifth]
            .iter()
            .all(|record| fixture.knows(record))
    );
    fixture.finish(&fifth);
    assert!(
        !fixture.knows(&fifth),
        "over the limit, an execution is evicted as soon as it finishes"
    );
    assert_eq!(fixture.registry.unfinished_count(), 3);
}

#[test]
fn evicts_answered_executions_first() {
    let fixture = Fixture::new(|config| config.executions_max = 2);
    let awaited = fixture.start(Retention::Awaited);
    let answered = fixture.start(Retention::Answered);
    fixture.finish(&awaited);
    fixture.finish(&answered);
    fixture.start(Retention::Answered);
    assert!(fixture.knows(&awaited) && !fixture.knows(&answered));
}

#[test]
fn size_limit_evicts_oldest() {
    let fixture = Fixture::new(|config| config.kept_bytes_max = 100);
    let records: Vec<_> = (0..4).map(|_| fixture.start(Retention::Awaited)).collect();
    for record in &records {
        fixture.finish_with_bytes(record, 40);
    }
    let known: Vec<_> = records.iter().map(|record| fixture.knows(record)).collect();
    assert_eq!(known, [false, false, true, true]);
    assert_eq!(fixture.registry.size(), (2, 80));
    let huge = fixture.start(Retention::Awaited);
    fixture.finish_with_bytes(&huge, 101);
    assert_eq!(fixture.registry.size(), (0, 0));
}

#[test]
fn executions_expire_after_finishing() {
    let fixture = Fixture::new(|config| {
        config.execution_ttl_secs = 10;
        config.idempotency_ttl_secs = 20;
    });
    let runs = fixture.start(Retention::Answered);
    let answered = fixture.start(Retention::Answered);
    let awaited = fixture.start(Retention::Awaited);
    let Ok(Inserted::New(keyed, _)) = fixture.insert(Retention::Answered, Some(("p", "k", 1)))
    else {
        panic!("expected a new execution");
    };
    for record in [&keyed, &answered, &awaited] {
        fixture.finish(record);
    }
    let now = Instant::now();
    fixture.registry.expire(now + Duration::from_secs(9));
    assert_eq!(fixture.registry.size().0, 4);
    fixture.registry.expire(now + Duration::from_secs(11));
    assert!(!fixture.knows(&answered) && !fixture.knows(&awaited));
    assert!(
        fixture.knows(&keyed),
        "a keyed execution is retained longer"
    );
    fixture.registry.expire(now + Duration::from_secs(21));
    assert!(!fixture.knows(&keyed));
    assert!(fixture.knows(&runs));
    let again = fixture.insert(Retention::Answered, Some(("p", "k", 2)));
    assert!(
        matches!(again, Ok(Inserted::New(..))),
        "an expired key can be reused"
    );
}

#[test]
fn a_key_gives_the_same_execution_while_it_runs_and_after() {
    let fixture = Fixture::new(|_| ());
    let key = Some(("alice", "k", 1));
    let Ok(Inserted::New(first, _)) = fixture.insert(Retention::Answered, key) else {
        panic!("expected a new execution");
    };
    let same = |inserted| match inserted {
        Ok(Inserted::Known(record)) => record.id == first.id,
        _ => false,
    };
    assert!(
        same(fixture.insert(Retention::Answered, key)),
        "while it runs"
    );
    fixture.finish(&first);
    assert!(
        same(fixture.insert(Retention::Answered, key)),
        "after it has finished"
    );
    let other = fixture.insert(Retention::Answered, Some(("alice", "k", 2)));
    assert_eq!(
        other.err(),
        Some(Error::IdempotencyConflict { id: first.id })
    );
    let bobs = fixture.insert(Retention::Answered, Some(("bob", "k", 2)));
    assert!(
        matches!(bobs, Ok(Inserted::New(..))),
        "keys belong to principals"
    );
}

#[test]
fn a_key_is_free_when_nothing_ran() {
    let fixture = Fixture::new(|_| ());
    let key = Some(("p", "k", 1));
    let Ok(Inserted::New(first, _)) = fixture.insert(Retention::Answered, key) else {
        panic!("expected a new execution");
    };
    let no_process = Error::Unavailable {
        reason: "no process".into(),
    };
    let retained = first.finish(no_process.clone().into());
    fixture
        .registry
        .finished(&first, retained.expect("not finished yet"));
    let Ok(Inserted::New(second, _)) = fixture.insert(Retention::Answered, key) else {
        panic!("the key should have been released");
    };
    // The first execution expires, but the key stays with the second.
    fixture
        .registry
        .expire(Instant::now() + Duration::from_secs(1 << 20));
    assert!(!fixture.knows(&first) && fixture.knows(&second));
    assert!(matches!(
        fixture.insert(Retention::Answered, key),
        Ok(Inserted::Known(_))
    ));
    // An execution that made an external call is not repeated, even though it has no result.
    second.context.call_log.begin().mark_side_effect();
    let retained = second.finish(no_process.into());
    fixture
        .registry
        .finished(&second, retained.expect("not finished yet"));
    assert!(matches!(
        fixture.insert(Retention::Answered, key),
        Ok(Inserted::Known(_))
    ));
}

#[test]
fn a_refused_request_leaves_nothing_behind() {
    let fixture = Fixture {
        registry: Registry::new(&RunConfig::default()),
        admission: Admission::new(1, 0, AWAY),
    };
    let _holds = fixture
        .admission
        .admit(&Owner::default(), false)
        .expect("a run slot is free");
    assert!(
        fixture
            .insert(Retention::Answered, Some(("p", "k", 1)))
            .is_err()
    );
    assert_eq!(fixture.registry.size().0, 0);
    assert_eq!(fixture.registry.unfinished_count(), 0);
}

#[test]
fn paging_is_stable_during_inserts() {
    let fixture = Fixture::new(|_| ());
    let records: Vec<_> = (0..1000)
        .map(|_| fixture.start(Retention::Answered))
        .collect();
    for record in records.iter().step_by(2) {
        fixture.finish(record);
    }
    let mut seen = Vec::new();
    let mut after = None;
    loop {
        let page = ListPage {
            after,
            limit: 7,
            status: Some(Status::Cancelled),
            owner: None,
        };
        let (found, next) = fixture.registry.list(&page);
        seen.extend(found.iter().map(|record| record.order));
        fixture.start(Retention::Answered);
        match next {
            Some(next) => after = Some(next),
            None => break,
        }
    }
    let expected: Vec<_> = records
        .iter()
        .step_by(2)
        .rev()
        .map(|record| record.order)
        .collect();
    assert_eq!(seen, expected);
}

static MEMORY: std::sync::LazyLock<MemoryBudget> =
    std::sync::LazyLock::new(|| MemoryBudget::start(Default::default()));
