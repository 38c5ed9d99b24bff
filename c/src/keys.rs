//! Reads the keys with which a node encrypts its datagrams.

use std::fs::File;
use std::io::Read;
use std::os::unix::fs::MetadataExt;

use engine::seal::Sealing;
use zeroize::Zeroizing;

use crate::failure::{bruit_status, fail};
use crate::key_text::parse;
use crate::text::decode;
use bruit_status::BRUIT_INVALID;

/// The greatest length of a key file in bytes. A longer file is no key file.
const LEN_MAX: u64 = 64 << 10;
/// The remedy for a file that is no key file.
const ADVICE: &str = "`bruit keygen FILE` makes a key file";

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

/// Reads a key file, unless other users than its owner may read or change it. If the file belongs to root, its group may
/// read it: this is how Kubernetes and systemd hand out secrets.
fn read(path: &str) -> Result<Zeroizing<Vec<u8>>, bruit_status> {
    let invalid = |wrong: &dyn std::fmt::Display| fail(BRUIT_INVALID, format_args!("the key file {path}: {wrong}"));
    let file = File::open(path).map_err(|error| invalid(&error))?;
    let about = file.metadata().map_err(|error| invalid(&error))?;
    // There is room for the longest file. A vector that grows would leave copies of the keys in memory.
    let mut bytes = Zeroizing::new(Vec::with_capacity(LEN_MAX as usize + 1));
    // Read first: a device or a folder must not get the advice to change its mode.
    let read = file.take(LEN_MAX + 1).read_to_end(&mut bytes);
    if read.map_err(|error| invalid(&format_args!("{error}; {ADVICE}")))? as u64 > LEN_MAX {
        return Err(invalid(&format_args!("it has more than {LEN_MAX} bytes; {ADVICE}")));
    }
    let permitted = if about.uid() == 0 { 0o740 } else { 0o700 };
    if about.mode() & 0o777 & !permitted != 0 && (about.is_file() || !bytes.is_empty()) {
        return Err(invalid(&"others may read it; run `chmod 600`, and replace the key if they may have done so"));
    }
    Ok(bytes)
}
