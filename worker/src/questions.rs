//! Questions to the node, for whose answer all else waits.

use std::cell::RefCell;
use std::collections::VecDeque;

use worker_protocol::{Question, Told, from_worker, to_worker};

use crate::channel::{self, ReadError};

thread_local! {
    /// What the node has said of open calls while an answer was waited for. It says only what it was asked for.
    static PUT_OFF: RefCell<VecDeque<to_worker::Frame>> = const { RefCell::new(VecDeque::new()) };
}

/// Asks and waits. The bytes that follow are the caller's to take, by [`read_following`].
pub fn ask(question: Question) -> Told {
    channel::send(from_worker::Frame::Question(question));
    loop {
        match or_end(channel::read_frame()).frame {
            Some(to_worker::Frame::Told(told)) => return told,
            other => PUT_OFF.with_borrow_mut(|frames| frames.extend(other)),
        }
    }
}

/// Fills a buffer with what follows an answer.
pub fn read_following(buffer: &mut [u8]) {
    or_end(channel::read_exact(buffer));
}

/// Whether the node has said something that was not looked at.
pub fn is_word_put_off() -> bool {
    PUT_OFF.with_borrow(|frames| !frames.is_empty())
}

/// What the node says next of open calls.
pub fn next_word() -> Option<to_worker::Frame> {
    let put_off = PUT_OFF.with_borrow_mut(VecDeque::pop_front);
    put_off.or_else(|| or_end(channel::read_frame()).frame)
}

/// All that was put off: no later run of this process is to find it.
pub fn take_words() -> VecDeque<to_worker::Frame> {
    PUT_OFF.take()
}

fn or_end<T>(read: Result<T, ReadError>) -> T {
    match read {
        Ok(read) => read,
        Err(ReadError::Malformed(error)) => panic!("{error}"),
        // Nobody is left to run for.
        Err(ReadError::Closed) => channel::exit(0),
    }
}
