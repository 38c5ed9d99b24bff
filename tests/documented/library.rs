//! A frame for the blocks of the documents that use the library. `.ci/documented` fills it. The guide's blocks are
//! `examples/guide.rs`, and the README's is `examples/visit.rs`.

#![allow(unused, reason = "only `main` runs, and blocks show values without using them")]

use std::time::Duration;

use bruit::net::{Delivery, Handle, Incoming};
use bruit::owners::{Among, Owner, Shards};
use bruit::seal::{Key, KeyId};
use bruit::{Class, Order, Question, Topic};

type Outcome = Result<(), Box<dyn std::error::Error>>;

// Block 2 of src/lib.rs

mod front_page {
    // Block 1 of src/lib.rs
}

fn manual(node: Handle, do_a_step: fn()) -> Outcome {
    // Block 4 of docs/keys.md at 55553646
    // Block 3 of docs/messages.md at 55553646
    // Block 6 of docs/messages.md at 55553646
    // Block 3 of docs/owners.md at 55553646
    // Block 4 of docs/owners.md at 55553646
    // Block 5 of docs/partitions.md at 55553646
    // Block 1 of docs/questions.md at 55553646
    // Block 6 of docs/partitions.md at 2fa7b362
    // Block 2 of docs/owners.md at 2fa7b362
    Ok(())
}

fn encryption(node: Handle, new: Key) -> Outcome {
    fn save(_: &[KeyId]) -> bool {
        true
    }
    // Block 1 of docs/reference/encryption.md at 55553646
    // Block 4 of docs/encryption.md at 2fa7b362
    Ok(())
}

fn bare_node(node: bruit::Node) {
    // Block 1 of docs/reference/owners.md at 55553646
}
