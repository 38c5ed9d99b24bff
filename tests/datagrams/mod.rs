//! Tests the decoder or a single node with datagrams that are written by hand, generated or damaged.

mod anna;
mod commands;
#[path = "../../fuzz/src/decode.rs"]
mod decode;
mod drops;
mod duplicates;
mod fold_scripts;
mod fuzz_corpus;
mod golden;
mod late_helpers;
mod listings;
mod namesake;
#[path = "../../fuzz/src/node/mod.rs"]
mod node;
mod odd_senders;
mod random_probes;
mod rumor_letters;
mod shares;
mod strangers;
mod wire_golden;
mod wire_roundtrip;
