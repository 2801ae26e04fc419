use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::Guarded;
use super::person::Person;

/// For whom something is that can be asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum For {
    /// Everybody gets the same, whether he says who he is or not.
    All,
    /// Everybody who is known: it reads, and each finds his own.
    Readers,
    /// Everybody who may change things: each in his own name.
    Users,
    /// It reads one thing that belongs to somebody: for others there is none.
    ItsReaders,
    /// It changes one thing that belongs to somebody: for others there is none.
    ItsUsers,
    /// Admins alone.
    Admins,
}

/// What comes of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Comes {
    /// What was asked for.
    Done,
    /// Nobody knows who asks.
    Unauthorized,
    /// He may not.
    Forbidden,
    /// There is no such thing, or none for him.
    NotFound,
}

/// Those who ask.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Who {
    /// Without a key.
    Nobody,
    /// May read what belongs to the owner.
    Viewer,
    /// May do all with what is his own.
    Other,
    /// To whom belongs what is asked for.
    Owner,
    /// May do all with everything.
    Admin,
}

impl Who {
    /// In this order: what the first ones do not get has to be there for the owner, and unchanged.
    pub const ALL: [Self; 5] = [
        Self::Nobody,
        Self::Viewer,
        Self::Other,
        Self::Owner,
        Self::Admin,
    ];
}

impl For {
    /// What has to come of it when one of them asks; nothing is said where the owner may have used up the thing before.
    pub fn expects(self, who: Who) -> Option<Comes> {
        Some(match (self, who) {
            (Self::All, _) => Comes::Done,
            (_, Who::Nobody) => Comes::Unauthorized,
            (Self::Users | Self::ItsUsers, Who::Viewer) => Comes::Forbidden,
            (Self::Admins, Who::Viewer | Who::Other | Who::Owner) => Comes::Forbidden,
            (Self::ItsReaders | Self::ItsUsers, Who::Other) => Comes::NotFound,
            (Self::ItsUsers, Who::Admin) => return None,
            _ => Comes::Done,
        })
    }
}

/// One of each of them, and what belongs to the owner.
pub struct Cast {
    people: [(Who, Person); 5],
}

impl Cast {
    /// With keys of this node.
    pub async fn of(server: &Guarded) -> Self {
        Self {
            people: [
                (Who::Nobody, server.nobody()),
                (
                    Who::Viewer,
                    server
                        .person("guest", &["--role", "viewer", "--owner", "alice"])
                        .await,
                ),
                (Who::Other, server.person("bob", &[]).await),
                (Who::Owner, server.person("alice", &[]).await),
                (
                    Who::Admin,
                    server.person("root", &["--role", "admin"]).await,
                ),
            ],
        }
    }

    /// One of them.
    pub fn get(&self, who: Who) -> &Person {
        let found = self.people.iter().find(|(it, _)| *it == who);
        &found.expect("all are there").1
    }

    /// The same, who asks about such a thing: an admin says whose it is.
    pub fn who_asks(&self, who: Who, thing: Thing) -> Person {
        match (who, thing) {
            (Who::Admin, Thing::Nothing) => self.get(who).clone(),
            (Who::Admin, _) => self.get(who).about("alice"),
            _ => self.get(who).clone(),
        }
    }

    /// Makes something that belongs to the owner, and gives the name by which it is asked for.
    pub async fn make(&self, thing: Thing, name: &str) -> String {
        let owner = self.get(Who::Owner);
        let task = async |body: Value| {
            let task = owner.does("POST /api/tasks", body).await;
            task["task_id"].as_str().expect("an id").to_owned()
        };
        match thing {
            Thing::Nothing => {}
            Thing::Session => {
                let code = "globalThis.n = 1; require('node:fs').writeFileSync('file', 'text')";
                owner.runs(name, code).await;
            }
            Thing::Tag => {
                let body = json!({"value": 1});
                owner.does(&format!("PUT /api/tags/{name}"), body).await;
            }
            Thing::Execution => {
                let ran = owner.does("POST /api/exec", json!({"code": "1"})).await;
                return ran["execution_id"].as_str().expect("an id").to_owned();
            }
            Thing::Task => {
                let id = task(json!({"code": "1"})).await;
                let ended = owner.get(&format!("/api/tasks/{id}?wait=50")).await;
                assert_eq!(ended["status"], "succeeded", "{ended}");
                return id;
            }
            Thing::Program | Thing::Step => {
                let id = task(json!({"code": "await signal('never')"})).await;
                let path = format!("/api/tasks/{id}");
                crate::support::wait_until("a step", async || owner.get(&path).await["steps"] == 1)
                    .await;
                if thing == Thing::Program {
                    return id;
                }
                owner
                    .does(
                        "POST /api/sessions",
                        json!({"name": name, "from": {"task": id, "step": 1}}),
                    )
                    .await;
            }
            Thing::LaterTask => return task(json!({"code": "1", "delay_ms": 3_600_000})).await,
        }
        name.to_owned()
    }
}

/// What a request is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Thing {
    /// Nothing that is there before.
    Nothing,
    /// A session that has run something.
    Session,
    /// A tag.
    Tag,
    /// An execution that has ended.
    Execution,
    /// A task that has ended.
    Task,
    /// A task that has not begun.
    LaterTask,
    /// A task that has taken a step.
    Program,
    /// A session that was forked from one.
    Step,
}

/// Wants the table to have all that there is, and nothing else.
pub fn same(what: &str, there_is: BTreeSet<String>, table: BTreeSet<String>) {
    let missing: Vec<_> = there_is.difference(&table).collect();
    assert!(
        missing.is_empty(),
        "{what} of which no table says for whom they are: {missing:?}"
    );
    let gone: Vec<_> = table.difference(&there_is).collect();
    assert!(gone.is_empty(), "{what} that are gone: {gone:?}");
}
