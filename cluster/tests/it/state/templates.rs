//! Tests of the state transitions of templates, and builders for their commands.

use base::names::Name;
use cluster::proto::{self, command::Kind};
use cluster::state::{LEVEL_MIN, OWNER_TEMPLATES_MAX};

use super::commands::{branch, hash, id};
use super::generator::{LogGenerator, prelude};
use super::harness::StateHarness;

pub fn put(name: &str, heap: u64) -> proto::PutTemplate {
    proto::PutTemplate {
        name: name.to_owned(),
        heap_id: id(heap),
        memory_bytes: 4096,
        shared: true,
        description: "data".to_owned(),
        preload: "zod".to_owned(),
        if_version: None,
    }
}

pub fn delete(name: &str) -> Kind {
    Kind::DeleteTemplate(proto::DeleteTemplate {
        name: name.to_owned(),
    })
}

pub fn mark(heap: u64, memory_bytes: u64) -> Kind {
    Kind::MarkTemplateHeap(proto::MarkTemplateHeap {
        heap_id: id(heap),
        memory_bytes,
    })
}

pub fn image(heap: u64, base: u64) -> Kind {
    Kind::PutImage(proto::PutImage {
        heap_id: id(heap),
        blob: hash(0),
        size: 100,
        engine_id: branch(heap, base).engine_id,
        base_heap: id(base),
        for_trim: false,
    })
}

async fn apply(state: &mut StateHarness, owner: &str, kind: Kind) {
    let command = proto::Command {
        level: LEVEL_MIN,
        owner: owner.to_owned(),
        kind: Some(kind),
        ..proto::Command::default()
    };
    state.apply_command(&command).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn enforces_the_rules_of_templates() {
    let directory = tempfile::tempdir().unwrap();
    let mut state = StateHarness::open(directory.path()).unwrap();
    state
        .apply(LogGenerator { seed: 1 }.entries(0..prelude().len() as u64 + 1))
        .await;
    let reader = state.reader.clone();

    // A commit inherits the first mark of its nearest template, and only that heap can be the base of its image.
    apply(&mut state, "", Kind::CommitHeap(branch(27, 26))).await;
    let base = reader
        .commit(&id(27))
        .await
        .unwrap()
        .unwrap()
        .template
        .unwrap();
    assert_eq!((base.heap_id, base.memory_bytes), (id(26), 7));
    for (base, is_accepted) in [(1, false), (27, false), (26, true)] {
        apply(&mut state, "", image(27, base)).await;
        assert_eq!(reader.image(&id(27)).await.unwrap().is_some(), is_accepted);
    }

    let outdated = proto::PutTemplate {
        if_version: Some(0),
        ..put("template-0", 26)
    };
    apply(&mut state, "", Kind::PutTemplate(outdated)).await;
    assert_eq!(
        reader
            .templates()
            .resolve("eve", "template-0")
            .unwrap()
            .heap_id,
        id(25)
    );

    for number in 0..OWNER_TEMPLATES_MAX + 2 {
        let name = Name::new("eve", &number.to_string());
        let command = proto::PutTemplate {
            shared: number == 0,
            ..put(name.as_stored(), 25)
        };
        apply(&mut state, "eve", Kind::PutTemplate(command)).await;
        let is_accepted = (1..=OWNER_TEMPLATES_MAX).contains(&number);
        assert_eq!(
            reader.templates().owned("eve", name.plain()).is_some(),
            is_accepted,
            "{number}"
        );
        assert_eq!(reader.templates().resolve("bob", name.as_stored()), None);
    }

    let other = tempfile::tempdir().unwrap();
    let mut follower = StateHarness::open(other.path()).unwrap();
    follower.install(&state.snapshot().await).await;
    assert_eq!(
        follower.reader.templates().usable_by("eve").len(),
        OWNER_TEMPLATES_MAX + 1
    );
}
