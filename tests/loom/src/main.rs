//! Checks the lock-free code of `bruit` and `bruit-tokio` with loom, which runs each model under all interleavings of
//! its threads, within a bound on preemptions.
//!
//! This crate compiles the real source files. It replaces only what they import: atomics, parking, the selector, the
//! pipe and the reactor of tokio. A lost wake-up shows as a deadlock. An argument selects models by a part of their name.

#![allow(dead_code, reason = "the models call only a part of the included files")]

// The included files find the stand-ins under the names of the real crates.
extern crate self as bruit;
extern crate self as mio;
extern crate self as tokio;

mod models;
mod net;
#[path = "../../../tokio/src/pipe.rs"]
mod pipe;
#[path = "../../../tokio/src/poll.rs"]
mod poll;
mod stand_ins;

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use stand_ins::selector::{Registry, Token, Waker};

/// A rumor is only its number here.
type RumorRef = u64;

mod unix {
    pub(crate) use crate::stand_ins::pipe;
}

fn main() {
    static EXECUTIONS: AtomicU64 = AtomicU64::new(0);
    let filter = std::env::args().nth(1).unwrap_or_default();
    let selected: Vec<_> = models::ALL.iter().filter(|(name, ..)| name.contains(&filter)).collect();
    assert!(!selected.is_empty(), "no model has {filter:?} in its name");
    for &(name, preemptions, model) in selected {
        eprint!("{name}: ");
        let mut builder = loom::model::Builder::new();
        builder.preemption_bound = Some(preemptions);
        builder.check(move || {
            EXECUTIONS.fetch_add(1, Relaxed);
            model();
        });
        eprintln!("ok in {} executions with up to {preemptions} preemptions", EXECUTIONS.swap(0, Relaxed));
    }
}
