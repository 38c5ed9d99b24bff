//! Tests the decoder or a single node with datagrams that are written by hand, generated or damaged. All of these tests
//! are in one program, because they share the code that writes and reads datagrams.

#[path = "../common/anna.rs"]
mod anna;
#[path = "../common/cast.rs"]
mod cast;
mod commands;
#[path = "../../fuzz/body/decode.rs"]
mod decode;
mod drops;
mod duplicates;
#[path = "../common/envelope.rs"]
mod envelope;
mod fold_scripts;
mod fuzz_corpus;
#[path = "../common/generate.rs"]
mod generate;
#[path = "../common/golden.rs"]
mod golden;
mod late_helpers;
mod listings;
mod namesake;
#[path = "../../fuzz/body/node.rs"]
mod node;
mod odd_senders;
#[path = "../common/open.rs"]
mod open;
mod random_probes;
#[path = "../common/record.rs"]
mod record;
#[path = "../common/reseal.rs"]
mod reseal;
mod rumor_letters;
#[path = "../common/seal_bytes.rs"]
mod seal_bytes;
mod shares;
mod strangers;
mod wire_golden;
mod wire_roundtrip;
