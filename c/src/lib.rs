//! The C interface of bruit. cbindgen writes `include/bruit.h` from this code, so comments on public items are for
//! readers of the header, and types have their C names.
//!
//! Each exported function runs its work in [`failure::caught`], so no panic reaches the caller. The module
//! [`arguments`] is the only one that reads or writes the memory of the caller. `docs/c.md` is the manual.

#![allow(non_camel_case_types, reason = "these are the names in C")]
#![allow(clippy::missing_safety_doc, reason = "the header says once for all functions what their pointers must be")]

// The files in `linked` are symbolic links to code of the command. Cargo puts copies of them into the package.
mod arguments;
mod config;
mod event;
mod failure;
mod keys;
mod node;
mod owners;
mod questions;
mod room;
mod sans_io;
mod shared_keys;
mod storage;
mod subscriber;
mod tags;
#[path = "linked/terminal/text.rs"]
mod text;
mod voters;

use std::ffi::{CStr, c_char};

use engine::{NodeId, Topic};

/// Returns the version of the library, such as "0.1.0".
#[unsafe(no_mangle)]
pub extern "C" fn bruit_version() -> *const c_char {
    const VERSION: &CStr = match CStr::from_bytes_with_nul(concat!(env!("CARGO_PKG_VERSION"), "\0").as_bytes()) {
        Ok(version) => version,
        Err(_) => panic!("a version has no zero byte"),
    };
    VERSION.as_ptr()
}

/// Returns the id of the member with this name, as events contain it; 0 if the name is no text.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_id(name: *const c_char) -> u64 {
    // SAFETY: the caller passes null or a string.
    failure::caught(|| Ok(NodeId::from_name(unsafe { arguments::text("the name", name) }?).as_u64())).unwrap_or(0)
}

/// Returns the number of a topic, as events contain it; 0 if the topic is no text.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_topic(topic: *const c_char) -> u64 {
    // SAFETY: the caller passes null or a string.
    failure::caught(|| Ok(Topic::new(unsafe { arguments::text("the topic", topic) }?).as_u64())).unwrap_or(0)
}
