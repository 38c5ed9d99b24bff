//! A buffer of the caller, into which a result is written as far as it fits.

use std::ffi::c_void;
use std::fmt;

/// A buffer of the caller, to which bytes are appended. Bytes that do not fit are cut off. [`Room::end`] adds a zero
/// byte.
pub(crate) struct Room {
    at: *mut u8,
    pub size: usize,
    /// The number of bytes that were appended, including those that did not fit.
    pub len: usize,
}

impl Room {
    /// Takes a buffer of `size` bytes, or null. The buffer must be valid as long as the `Room` is used.
    pub(crate) const unsafe fn new(at: *mut c_void, size: usize) -> Self {
        Self { at: at.cast(), size: if at.is_null() { 0 } else { size }, len: 0 }
    }

    /// Appends bytes. Those that do not fit are only counted.
    pub(crate) fn put(&mut self, bytes: &[u8]) {
        // One byte is for the zero at the end.
        let fits = self.size.saturating_sub(self.len + 1).min(bytes.len());
        if fits > 0 {
            // SAFETY: `new` was promised a buffer of `size` bytes, and `len + fits` is below that. The caller provides
            // the buffer only for the results of this call, so `bytes` does not overlap it.
            unsafe { std::ptr::copy_nonoverlapping(bytes.as_ptr(), self.at.add(self.len), fits) };
        }
        self.len += bytes.len();
    }

    /// Ends the text with a zero byte. Returns the number of bytes that were appended, including those that did not
    /// fit.
    pub(crate) fn end(&mut self) -> usize {
        if self.size > 0 {
            // SAFETY: the position is below `size`.
            unsafe { self.at.add(self.len.min(self.size - 1)).write(0) };
        }
        self.len
    }
}

impl fmt::Write for Room {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        self.put(text.as_bytes());
        Ok(())
    }
}
