//! Reads the keys with which a node encrypts its datagrams.

use std::net::SocketAddr;

use engine::Params;
use engine::internals::key_text::parse;
use engine::internals::net::key_file;
use engine::seal::Sealing;
use zeroize::Zeroizing;

use crate::failure::{bruit_status, fail};
use crate::text::decode;
use bruit_status::BRUIT_INVALID;

/// Returns the keys in a file or in a text. Returns `None` if neither is given.
pub(crate) fn sealing(file: Option<&str>, text: Option<&str>) -> Result<Option<Sealing>, bruit_status> {
    let (from, bytes) = match (file, text) {
        (None, None) => return Ok(None),
        (Some(_), Some(_)) => return Err(fail(BRUIT_INVALID, "config.key and config.key_file are both set; set one")),
        (None, Some(text)) => ("config.key", Zeroizing::new(text.into())),
        (Some(file), None) => (file, read(file)?),
    };
    let keys = decode(&bytes).and_then(|text| parse(&Zeroizing::new(text)));
    let keys = keys.map_err(|wrong| fail(BRUIT_INVALID, format_args!("{from}: {wrong}")))?;
    Ok(Some(Sealing::new(keys)))
}

fn read(path: &str) -> Result<Zeroizing<Vec<u8>>, bruit_status> {
    key_file::read(path.as_ref()).map_err(|error| fail(BRUIT_INVALID, format_args!("the key file {path}: {error}")))
}

/// Adds the user's default key, unless the parameters have a key or are unsealed.
pub(crate) fn with_default_key(params: Params, seeds: &[SocketAddr]) -> Result<Params, bruit_status> {
    params.with_default_key(seeds).map_err(|error| match error.key_error() {
        Some(error) => {
            let (cause, remedy) = error.explain("config.key_file");
            fail(BRUIT_INVALID, format_args!("{cause}; {remedy}"))
        }
        None => fail(BRUIT_INVALID, error),
    })
}
