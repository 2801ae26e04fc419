use std::sync::{Mutex, MutexGuard, PoisonError};

use super::admission::{Away, Place};
use crate::workers::Share;

/// The place of one execution among those that run. It is given back while the code only waits for something outside.
#[derive(Default)]
pub(super) struct Seat(Mutex<Sits>);

#[derive(Default)]
enum Sits {
    /// It has none yet, or none any more.
    #[default]
    Nowhere,
    Here(Place),
    /// Others run meanwhile.
    Away(Away),
}

impl Seat {
    fn state(&self) -> MutexGuard<'_, Sits> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The execution begins.
    pub fn take(&self, place: Place) {
        *self.state() = Sits::Here(place);
    }

    /// What it gets of the processors from here on.
    pub fn share(&self) -> Share {
        match &mut *self.state() {
            Sits::Here(place) => place.share(),
            Sits::Nowhere | Sits::Away(_) => Share::Even,
        }
    }

    /// Lets what has come for others go first, where its owner comes after them. The runtime looks at its sockets when it
    /// has nothing else to do, and a crowd's runs hand over to each other.
    pub async fn give_way(&self) {
        if self.share() == Share::Rest {
            tokio::task::yield_now().await;
        }
    }

    /// Its code calls another host, so most of its time will need no processor.
    pub fn calls_out(&self) {
        if let Sits::Here(place) = &mut *self.state() {
            place.lasts();
        }
    }

    /// Its code has run.
    pub fn leave(&self) {
        let left = std::mem::take(&mut *self.state());
        drop(left);
    }

    /// The code waits, with so much memory of its own.
    pub fn rest(&self, own_bytes: u64) {
        let mut state = self.state();
        *state = match std::mem::take(&mut *state) {
            Sits::Here(place) => match place.rest(own_bytes) {
                Ok(away) => Sits::Away(away),
                Err(place) => Sits::Here(place),
            },
            other => other,
        };
    }

    /// It goes on by itself, whether or not there is a place.
    pub fn go_on(&self) {
        let mut state = self.state();
        *state = match std::mem::take(&mut *state) {
            Sits::Away(away) => Sits::Here(away.go_on()),
            other => other,
        };
    }

    /// Waits for a place, before others that have not begun.
    pub async fn wait(&self) {
        let waits = match &*self.state() {
            Sits::Away(away) => away.comes_back(),
            _ => return,
        };
        let place = waits.place().await;
        let mut state = self.state();
        if matches!(*state, Sits::Away(_)) {
            *state = Sits::Here(place);
        }
    }
}
