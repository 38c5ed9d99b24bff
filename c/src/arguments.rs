//! Reads the arguments of C callers, and writes their results. Each function here trusts one promise of the header: a
//! pointer is null or valid, a string ends with a zero byte, and a buffer has the size that comes with it.

use std::ffi::{CStr, c_char, c_void};
use std::net::SocketAddr;

use engine::Class;
use libc::{sockaddr, sockaddr_storage, socklen_t};
use socket2::SockAddr;

use crate::failure::{bruit_status, fail};
use crate::room::Room;
use bruit_status::BRUIT_INVALID;

/// Returns a reference to the value behind a pointer. Fails if the pointer is null; `what` names the value in the
/// error.
pub(crate) unsafe fn value<'a, T>(what: &str, at: *const T) -> Result<&'a T, bruit_status> {
    // SAFETY: the pointer is null or valid, and the caller of the interface leaves the value alone during the call.
    unsafe { at.as_ref() }.ok_or_else(|| null(what))
}

/// Returns a mutable reference to the value behind a pointer. Fails if the pointer is null; `what` names the value in
/// the error.
pub(crate) unsafe fn value_mut<'a, T>(what: &str, at: *mut T) -> Result<&'a mut T, bruit_status> {
    // SAFETY: the pointer is null or valid, and no other thread uses the value during the call.
    unsafe { at.as_mut() }.ok_or_else(|| null(what))
}

/// Writes a result to the memory of the caller, which may be uninitialized.
pub(crate) unsafe fn store<T>(what: &str, at: *mut T, result: T) -> Result<(), bruit_status> {
    if at.is_null() {
        return Err(null(what));
    }
    // SAFETY: the pointer is valid for writes, since it is not null.
    unsafe { at.write(result) };
    Ok(())
}

/// Returns the text at a pointer, or `None` if the pointer is null.
pub(crate) unsafe fn optional_text<'a>(what: &str, text: *const c_char) -> Result<Option<&'a str>, bruit_status> {
    if text.is_null() {
        return Ok(None);
    }
    // SAFETY: the pointer is valid, since it is not null, and the string ends with a zero byte.
    let text = unsafe { CStr::from_ptr(text) };
    text.to_str().map(Some).map_err(|_| fail(BRUIT_INVALID, format_args!("{what} is not UTF-8")))
}

/// Returns a text.
pub(crate) unsafe fn text<'a>(what: &str, text: *const c_char) -> Result<&'a str, bruit_status> {
    // SAFETY: the pointer is null, or the string ends with a zero byte, as `optional_text` requires.
    unsafe { optional_text(what, text) }?.ok_or_else(|| null(what))
}

/// Returns the bytes of a payload or value. The pointer may be null if the length is 0.
pub(crate) unsafe fn bytes<'a>(what: &str, data: *const c_void, len: usize) -> Result<&'a [u8], bruit_status> {
    if len == 0 {
        return Ok(&[]);
    }
    if data.is_null() {
        return Err(null(what));
    }
    if isize::try_from(len).is_err() {
        return Err(fail(BRUIT_INVALID, format_args!("{what} cannot have {len} bytes")));
    }
    // SAFETY: the pointer is valid for `len` bytes, since it is not null, and no object is longer than `isize::MAX`.
    Ok(unsafe { std::slice::from_raw_parts(data.cast(), len) })
}

/// Returns the address in a `sockaddr`.
pub(crate) unsafe fn address(from: *const sockaddr, len: socklen_t) -> Result<SocketAddr, bruit_status> {
    if from.is_null() {
        return Err(null("the address"));
    }
    if len as usize > size_of::<sockaddr_storage>() {
        return Err(fail(BRUIT_INVALID, format_args!("no address has {len} bytes")));
    }
    // SAFETY: `from` is valid for `len` bytes. The storage has room for them. It is filled with zeros before, and any
    // bytes in it are a valid value.
    let copied = unsafe {
        SockAddr::try_init(|storage, copied_len| {
            std::ptr::copy_nonoverlapping(from.cast::<u8>(), storage.cast::<u8>(), len as usize);
            *copied_len = len;
            Ok(())
        })
    };
    let address = copied.ok().and_then(|((), address)| address.as_socket());
    address.ok_or_else(|| fail(BRUIT_INVALID, "the address is neither IPv4 nor IPv6"))
}

/// Converts a value of `bruit_urgency` to the class of a rumor.
pub(crate) fn class(urgency: i32) -> Result<Class, bruit_status> {
    let class = usize::try_from(urgency).ok().and_then(|urgency| Class::ALL.get(urgency));
    class.copied().ok_or_else(|| fail(BRUIT_INVALID, format_args!("{urgency} is no bruit_urgency")))
}

fn null(what: &str) -> bruit_status {
    fail(BRUIT_INVALID, format_args!("{what} is missing: the pointer is null"))
}

/// Ends the text in a buffer, and stores its full length at `len`. If that is null, the caller could take a part of the text for
/// the whole, so a text that does not fit is an error.
pub(crate) unsafe fn finish(mut room: Room, len: *mut usize) -> Result<(), bruit_status> {
    let full = room.end();
    if !len.is_null() {
        // SAFETY: the pointer is valid for writes if it is not null.
        return unsafe { store("the length", len, full) };
    }
    if room.size == 0 || full < room.size {
        return Ok(());
    }
    room.len = 0;
    room.end();
    let (needed, size) = (full + 1, room.size);
    Err(fail(bruit_status::BRUIT_TOO_SMALL, format_args!("the value needs a buffer of {needed} bytes, not {size}")))
}
