//! The text form of a span of time: a number with a unit.

use core::fmt;
use core::str::FromStr;
use core::time::Duration;

use super::digits::number;
use super::error::ParseError;
use crate::types::Span;

/// Prints the span as [`Duration`] does, for example `1.5s`, `200ms` or `40µs`.
impl fmt::Display for Span {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&Duration::from(*self), f)
    }
}

/// Reads what `Display` prints. Also accepts `us` for microseconds, `min` or `m` for minutes, `h` and `d`.
impl FromStr for Span {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        let form = "a number with a unit: ns, us, ms, s, min, h or d, such as 1.5s";
        span(text).ok_or_else(|| ParseError::new(text, "span", form))
    }
}

fn span(text: &str) -> Option<Span> {
    const SECOND: u128 = 1_000_000_000;
    let (amount, unit) = text.split_at(text.find(char::is_alphabetic)?);
    let unit = match unit {
        "ns" => 1,
        "µs" | "us" => 1_000,
        "ms" => 1_000_000,
        "s" => SECOND,
        "min" | "m" => 60 * SECOND,
        "h" => 3_600 * SECOND,
        "d" => 86_400 * SECOND,
        _ => return None,
    };
    let (whole, fraction) = amount.split_once('.').unwrap_or((amount, "0"));
    let scale = 10_u128.checked_pow(u32::try_from(fraction.len()).ok()?)?;
    let (whole, part) = (u128::from(number::<u64>(whole)?) * unit, u128::from(number::<u64>(fraction)?) * unit);
    let nanos = u64::try_from(whole + part / scale).ok()?;
    // Refuse a fraction of a nanosecond, as in "1.5ns".
    (part % scale == 0).then_some(Span::nanos(nanos))
}
