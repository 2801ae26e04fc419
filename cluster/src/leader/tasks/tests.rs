//! Tests of task placement and cron firing.

use super::*;

fn candidate(node: u64, slots: u32, tasks: u32, others: u32) -> CandidateNode {
    CandidateNode {
        life: (node, node * 10),
        architecture: Some(Architecture::X86_64),
        slots,
        tasks,
        owners: SlotsByOwner::new(),
        others,
        is_full: false,
        secrets: Arc::default(),
        capabilities: Arc::default(),
    }
}

/// Assigns one task per placement, in order, and returns the chosen nodes.
fn assigned_nodes(placements: &[Placement], takers: &mut [CandidateNode]) -> Vec<u64> {
    let mut due = Assignments::default();
    for placement in placements {
        due.assign(&TaskRecord::default(), None, *placement, takers);
    }
    let node = |kind: &Kind| match kind {
        Kind::AssignTask(assign) => assign.node,
        _ => panic!("expected an AssignTask command"),
    };
    due.commands.iter().map(node).collect()
}

#[test]
fn assigns_to_least_loaded_node_within_slots() {
    let mut takers = [
        candidate(1, 2, 0, 3),
        candidate(2, 4, 0, 0),
        candidate(3, 0, 0, 0),
        candidate(4, 1, 1, 0),
    ];
    let given = assigned_nodes(&[Placement::Anywhere; 10], &mut takers);
    assert_eq!(given, [2, 2, 2, 2, 1, 1], "one task per free slot");
}

#[test]
fn respects_session_node_and_disk_space() {
    let mut takers = [
        candidate(1, 1, 0, 9),
        candidate(2, 4, 0, 0),
        candidate(3, 9, 0, 0),
    ];
    takers[2].is_full = true;
    let there = Placement::There((1, 10));
    assert_eq!(
        assigned_nodes(&[there, there, Placement::Kept], &mut takers),
        [1, 2]
    );
    // A different incarnation of the node does not count as the session's node.
    assert!(assigned_nodes(&[Placement::There((2, 21))], &mut takers).is_empty());
}

#[test]
fn program_waits_for_node_with_its_secrets() {
    let mut takers = [candidate(1, 9, 0, 0), candidate(2, 1, 0, 5)];
    takers[1].secrets = ["PAY".to_owned()].into();
    let program = crate::proto::TaskProgram {
        secrets: vec!["PAY".to_owned(), "NOBODY_HAS_IT".to_owned()],
        ..Default::default()
    };
    let task = TaskRecord {
        program: Some(Box::new(program)),
        ..TaskRecord::default()
    };
    let tasks_after = |takers: &mut [CandidateNode; 2]| {
        Assignments::default().assign(&task, None, Placement::Kept, takers);
        [takers[0].tasks, takers[1].tasks]
    };
    assert_eq!(tasks_after(&mut takers), [0, 1]);
    assert_eq!(
        tasks_after(&mut takers),
        [0, 1],
        "the program waits for a free slot"
    );
    takers[1].slots = 0;
    let mut after_election = Assignments {
        unreported: vec![(3, 30)],
        ..Assignments::default()
    };
    after_election.assign(&task, None, Placement::Kept, &mut takers);
    assert!(after_election.commands.is_empty());
    assert_eq!(tasks_after(&mut takers), [1, 1]);
}

#[test]
fn required_capabilities_outrank_preferred_ones() {
    let mut takers = [
        candidate(1, 9, 0, 0),
        candidate(2, 9, 0, 3),
        candidate(3, 1, 0, 5),
    ];
    takers[1].capabilities = ["mcp:a".to_owned(), "mcp:b".to_owned()].into();
    takers[2].capabilities = ["commands".to_owned()].into();
    let mut task = TaskRecord {
        prefers: vec!["mcp:a".to_owned(), "mcp:b".to_owned()],
        ..TaskRecord::default()
    };
    let mut tasks_after = |task: &TaskRecord| {
        Assignments::default().assign(task, None, Placement::Anywhere, &mut takers);
        takers.each_ref().map(|it| it.tasks)
    };
    assert_eq!(tasks_after(&task), [0, 1, 0]);
    task.requires = vec!["commands".to_owned()];
    assert_eq!(tasks_after(&task), [0, 1, 1]);
    assert_eq!(
        tasks_after(&task),
        [0, 1, 1],
        "the task waits for a free slot"
    );
}

#[test]
fn task_waits_for_node_of_its_architecture() {
    let mut takers = [candidate(1, 9, 0, 0), candidate(2, 1, 0, 5)];
    let aarch64 = Some(Architecture::Aarch64);
    takers[1].architecture = aarch64;
    for _ in 0..2 {
        Assignments::default().assign(
            &TaskRecord::default(),
            aarch64,
            Placement::Kept,
            &mut takers,
        );
        assert_eq!([takers[0].tasks, takers[1].tasks], [0, 1]);
    }
}

#[test]
fn only_last_missed_time_creates_task() {
    let minute = 60_000;
    let mut task = TaskRecord {
        id: "s".to_owned(),
        cron: "* * * * *".to_owned(),
        run_at_ms: 10 * minute,
        ..TaskRecord::default()
    };
    let fired = |task: &TaskRecord, now_ms| match fire(task, now_ms) {
        Kind::FireTask(fire) => (fire.due_ms / minute, fire.next_ms / minute, fire.task_id),
        other => panic!("{other:?}"),
    };
    assert_eq!(fired(&task, 10 * minute), (10, 11, "s.600000".to_owned()));
    let late = 15 * minute + 30_000;
    assert_eq!(fired(&task, late), (10, 16, "s.900000".to_owned()));
    task.late_ms_max = 20_000;
    assert_eq!(fired(&task, late), (10, 16, String::new()));
    assert_eq!(fired(&task, late - 20_000).2, "s.900000");
}

#[test]
fn program_returns_to_the_node_with_its_connections() {
    let takers = [candidate(1, 9, 0, 0), candidate(2, 1, 0, 5)];
    let written = crate::proto::TaskCall {
        call: crate::state::CONNECTIONS_CALL,
        what: "TCP a:1".to_owned(),
    };
    let there = Placement::There((2, 20));
    for (woken_fence, under_way, expected) in [
        (6, vec![], Placement::Kept),
        (7, vec![], there),
        (0, vec![written], there),
    ] {
        let task = TaskRecord {
            fence: 7,
            owner_node: 2,
            owner_incarnation: 20,
            program: Some(Box::new(crate::proto::TaskProgram {
                woken_fence,
                under_way,
                ..Default::default()
            })),
            ..TaskRecord::default()
        };
        assert_eq!(resume_placement(&task, None, &takers, true), expected);
    }
}

#[test]
fn program_returns_to_the_node_with_its_servers() {
    let mut task = TaskRecord {
        owner_node: 2,
        owner_incarnation: 20,
        ..TaskRecord::default()
    };
    let mut takers = [candidate(1, 9, 0, 0), candidate(2, 1, 0, 5)];
    assert_eq!(
        resume_placement(&task, None, &takers, true),
        Placement::Kept
    );
    task.requires = vec!["mcp:cart".to_owned()];
    let there = Placement::There((2, 20));
    assert_eq!(resume_placement(&task, None, &takers, false), there);
    takers[1].tasks = 1;
    assert_eq!(resume_placement(&task, None, &takers, true), there);
    assert_eq!(
        resume_placement(&task, None, &takers, false),
        Placement::Kept
    );
    takers[0].capabilities = task.requires.clone().into();
    assert_eq!(
        resume_placement(&task, None, &takers, true),
        Placement::Kept
    );
}

#[test]
fn extra_slots_are_limited_per_owner_and_per_node() {
    let mut nodes = [candidate(1, 2, 0, 0)];
    let mut due = Assignments {
        may_use_extra_slot: true,
        ..Assignments::default()
    };
    let counts = ["a", "a", "a", "b", "b", "c", "d"].map(|owner| {
        let task = TaskRecord {
            owner: owner.to_owned(),
            ..TaskRecord::default()
        };
        due.assign(&task, None, Placement::Anywhere, &mut nodes);
        nodes[0].tasks
    });
    assert_eq!(counts, [1, 2, 2, 3, 3, 4, 4]);
}
