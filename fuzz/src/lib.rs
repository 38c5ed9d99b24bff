//! The checks of all fuzz targets. Each target in `fuzz_targets` calls one of these modules. The ordinary tests compile
//! the same files, and run them over the corpus.

#[path = "../body/capture.rs"]
pub mod capture;
#[path = "../../tests/common/cast.rs"]
mod cast;
#[path = "../body/config.rs"]
pub mod config;
#[path = "../body/decode.rs"]
pub mod decode;
#[path = "../../tests/common/envelope.rs"]
mod envelope;
#[path = "../../tests/common/generate.rs"]
mod generate;
#[path = "../body/http.rs"]
pub mod http;
#[path = "../body/key_file.rs"]
pub mod key_file;
#[path = "../../tools/agent/src/keys/key_text.rs"]
mod key_text;
#[path = "../body/node.rs"]
pub mod node;
#[path = "../../tests/common/open.rs"]
mod open;
#[path = "../../tests/common/record.rs"]
mod record;
#[path = "../body/requests.rs"]
pub mod requests;
#[path = "../../tests/common/reseal.rs"]
mod reseal;
#[path = "../../tests/common/seal_bytes.rs"]
mod seal_bytes;
