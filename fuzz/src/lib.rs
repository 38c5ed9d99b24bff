//! The checks of all fuzz targets. Each target in `fuzz_targets` calls one of these modules. The ordinary tests compile
//! the same files, and run them over the corpus.

pub mod capture;
pub mod config;
pub mod decode;
pub mod http;
pub mod key_file;
pub mod node;
pub mod requests;

/// The part of the kit of the tests that writes and reads datagrams, and has the limits of nodes.
#[allow(dead_code, reason = "the tests use the rest")]
#[path = "../../tests/common"]
mod common {
    pub mod cast;
    pub mod generate;
    pub mod open;
    pub mod params;
    pub mod record;
    pub mod seal_bytes;
}
