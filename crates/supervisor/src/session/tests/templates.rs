//! Tests of the processes of templates.

use std::time::Duration;

use process_image::PageSet;
use rustix::process::{Pid, Signal, getpgid, kill_process_group};
use tokio_util::sync::CancellationToken;

use super::{open, outcome_text, request, run_and_commit, workers};
use crate::NullHost;
use crate::process::parked::ParkedEvent;

#[tokio::test]
async fn template_survives_the_death_of_its_processes() {
    let workers = workers().await;
    let mut session = open(&workers).await;
    run_and_commit(&mut session, "let n = 41").await;
    let template = session.into_template(request(""), 0).await.unwrap();
    for _ in 0..2 {
        let run = template
            .run(request("++n"), &NullHost, CancellationToken::new())
            .await;
        assert_eq!(outcome_text(&run.unwrap().outcome), "42");
        let zygote = template.zygote_pid().and_then(Pid::from_raw).unwrap();
        kill_process_group(zygote, Signal::KILL).unwrap();
    }
    drop(template);
    workers.shutdown().await;
}

#[tokio::test]
async fn group_with_an_unordered_fork_is_killed() {
    let workers = workers().await;
    let session = open(&workers).await;
    let parent = session.parked.line.get();
    let fork = parent.fork_parkable(&PageSet::new()).unwrap();
    fork.wait_until_ready().await;
    workers
        .supply()
        .watch_retired_group(getpgid(Some(parent.process().pid())).unwrap());
    let event = tokio::time::timeout(Duration::from_secs(60), parent.next_event()).await;
    assert!(matches!(event, Ok(ParkedEvent::Ended)));
}
