//! Reads numbers that consist of digits only.

use core::str::FromStr;

/// Reads a number of exactly `digits` hexadecimal digits. Returns `None` for any other text.
pub(super) fn hex(text: &str, digits: usize) -> Option<u64> {
    let is_hex = text.len() == digits && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    if is_hex { u64::from_str_radix(text, 16).ok() } else { None }
}

/// Reads a decimal number. Unlike `parse`, refuses a sign.
pub(super) fn number<T: FromStr>(text: &str) -> Option<T> {
    if text.bytes().all(|byte| byte.is_ascii_digit()) { text.parse().ok() } else { None }
}
