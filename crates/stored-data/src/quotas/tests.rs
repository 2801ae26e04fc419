//! Tests of per-owner quotas.

use common::config::Settings;

use super::hour::HOUR;
use super::*;

const MINUTE: Duration = Duration::from_secs(60);

fn quotas(file: &str) -> Quotas {
    let settings: Settings = toml::from_str(file).expect("valid TOML");
    Quotas::new(QuotasConfig::new(&settings).expect("valid quotas"))
}

fn ada() -> Owner {
    Owner::of_record("ada")
}

fn refused(quotas: &Quotas, now: Duration) -> QuotaError {
    match quotas.begin_at(&ada(), now) {
        Ok(_) => panic!("the run should be refused"),
        Err(error) => error,
    }
}

#[test]
fn cpu_quota_recovers_after_an_hour() {
    let quotas = quotas("quota-cpu-secs = 10");
    let run = |now, secs| {
        let running = quotas.begin_at(&ada(), now).expect("within the quota");
        running.report_cpu_time(Duration::from_secs(secs));
        drop(running);
        quotas.local_usage_at(now);
    };
    run(MINUTE, 6);
    run(MINUTE * 20, 6);
    let now = MINUTE * 30;
    let error = refused(&quotas, now);
    assert_eq!(
        (error.quota, error.used, error.max),
        (Quota::CpuSecs, 12, 10)
    );
    assert!(
        error
            .to_string()
            .contains("used 12 of 10 CPU seconds per hour")
    );
    let retry_after = Duration::from_millis(error.retry_after_ms);
    assert_eq!(retry_after, MINUTE * 31);
    refused(&quotas, now + retry_after - Duration::from_secs(1));
    run(now + retry_after, 1);
    // An owner with no usage for an hour is evicted.
    assert_eq!(quotas.inner.others().len(), 1);
    assert!(quotas.local_usage_at(now + retry_after + HOUR).is_empty());
    assert!(quotas.inner.others().is_empty());
}

#[test]
fn limits_concurrent_runs_per_owner() {
    let quotas = quotas("quota-runs = 2\n[quotas.bob]\nruns = 1");
    let begin = |owner: &str| quotas.begin(&Owner::of_record(owner));
    let both = [(); 2].map(|()| begin("ada").expect("two runs are allowed"));
    let error = refused(&quotas, MINUTE);
    assert_eq!((error.quota, error.used, error.max), (Quota::Runs, 2, 2));
    let bobs = begin("bob").expect("bob has no runs yet");
    assert!(begin("bob").is_err());
    let admin: Vec<MeteredRun> = (0..100)
        .map(|_| begin("").expect("admin has no limit"))
        .collect();
    assert_eq!(quotas.usage(&Owner::default()).runs, 100);
    drop((both, bobs, admin));
    assert!(begin("ada").is_ok() && begin("bob").is_ok());
}

#[test]
fn call_quota_refuses_calls_and_later_runs() {
    let quotas = quotas("quota-calls = 3\n[quotas.bob]\ncalls = 0");
    let running = quotas.begin(&ada()).expect("nothing is used");
    for _ in 0..3 {
        running.count_call().expect("three calls are allowed");
    }
    assert_eq!(running.count_call().map_err(|error| error.used), Err(3));
    assert_eq!(refused(&quotas, MINUTE).quota, Quota::Calls);
    assert_eq!(quotas.usage(&ada()).calls, 3);
    let bob = quotas.begin(&Owner::of_record("bob"));
    assert!(bob.expect("bob may still run code").count_call().is_err());
}

/// Simulates the leader, which returns one node's reported usage in its reply to the other node's report.
#[test]
fn remote_usage_counts_after_one_report() {
    let file = "quota-cpu-secs = 10\nquota-runs = 3";
    let (here, there) = (quotas(file), quotas(file));
    let running = [(); 2].map(|()| there.begin_at(&ada(), MINUTE).expect("nothing is used"));
    here.merge_remote_at(there.local_usage_at(MINUTE), MINUTE);
    let third = here
        .begin_at(&ada(), MINUTE)
        .expect("only two runs are active");
    assert_eq!(refused(&here, MINUTE).quota, Quota::Runs);
    assert_eq!(
        here.local_usage_at(MINUTE).len(),
        1,
        "a node reports only its own usage"
    );
    drop(third);

    running[0].report_cpu_time(Duration::from_secs(11));
    assert!(running[0].check_cpu_quota().is_err());
    drop(running);
    here.merge_remote_at(there.local_usage_at(MINUTE * 2), MINUTE * 2);
    assert_eq!(refused(&here, MINUTE * 2).quota, Quota::CpuSecs);
    assert_eq!(here.usage(&ada()).cpu, Duration::from_secs(11));
    // The other node has stopped, so its usage is no longer reported.
    here.merge_remote_at(Vec::new(), MINUTE * 3);
    assert!(here.begin_at(&ada(), MINUTE * 3).is_ok());
}

#[test]
fn remote_runs_expire_without_reports() {
    let quotas = quotas("quota-runs = 1");
    let reported = OwnerUse {
        owner: "ada".to_owned(),
        runs: 1,
        ..OwnerUse::default()
    };
    quotas.merge_remote_at(vec![reported], MINUTE);
    refused(&quotas, MINUTE + Duration::from_secs(5));
    assert!(quotas.begin_at(&ada(), MINUTE * 2).is_ok());
}

#[test]
fn tracked_owners_are_bounded() {
    let quotas = quotas("quota-cpu-secs = 10");
    let most = quotas.begin(&ada()).expect("nothing is used");
    most.report_cpu_time(Duration::from_secs(11));
    drop(most);
    for owner in 0..2 * OWNERS_MAX {
        let owner = Owner::of_record(&format!("owner {owner}"));
        let running = quotas.begin(&owner).expect("nothing is used");
        running.report_cpu_time(Duration::from_millis(1));
    }
    assert!(quotas.inner.others().len() <= OWNERS_MAX);
    assert!(
        quotas.begin(&ada()).is_err(),
        "the heaviest user should not be evicted"
    );
}

#[test]
fn work_outside_a_run_is_charged_to_its_owner() {
    let quotas = Quotas::new(QuotasConfig::default());
    let owner = Owner::of_record("ann");
    let work = || (0..100_000_u64).map(std::hint::black_box).max();
    assert_eq!(quotas.charge_thread(&owner, work).unwrap(), Some(99_999));
    assert!(quotas.usage(&owner).cpu > Duration::ZERO);
    assert_eq!(quotas.usage(&Owner::default()).cpu, Duration::ZERO);
}
