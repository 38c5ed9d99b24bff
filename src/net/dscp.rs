//! The class of service with which a node marks its datagrams.

use core::fmt;
use core::str::FromStr;

use crate::types::{ConfigError, in_range};

/// The highest code point.
const MAX: u8 = 63;

/// A code point of Differentiated Services (DSCP, RFC 2474), from 0 to 63. Switches and routers that are set up for it
/// send marked datagrams first, so that probes pass a full link. The default is 0, which marks nothing.
///
/// As text it is a number, or one of the names `ef`, `cs0` to `cs7`, and `af11` to `af43`, in any letter case.
///
/// ```
/// use bruit::net::Dscp;
/// assert_eq!("EF".parse().ok(), Dscp::new(46).ok());
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Dscp(u8);

impl Dscp {
    /// Returns the code point with this number.
    ///
    /// # Errors
    /// When the number is above 63.
    pub fn new(number: u8) -> Result<Self, ConfigError> {
        in_range("dscp", number.into(), 0, MAX.into()).map(|()| Self(number))
    }

    /// Returns the type of service of IPv4, which is also the traffic class of IPv6. Its two low bits are for ECN.
    pub(crate) const fn traffic_class(self) -> u8 {
        self.0 << 2
    }
}

/// Prints the number.
impl fmt::Display for Dscp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl FromStr for Dscp {
    type Err = DscpError;

    fn from_str(text: &str) -> Result<Self, DscpError> {
        let number = match *text.to_ascii_lowercase().as_bytes() {
            [b'e', b'f'] => Some(46),
            [b'c', b's', class @ b'0'..=b'7'] => Some(8 * (class - b'0')),
            [b'a', b'f', class @ b'1'..=b'4', drop @ b'1'..=b'3'] => Some(8 * (class - b'0') + 2 * (drop - b'0')),
            _ => text.parse().ok(),
        };
        number.and_then(|number| Self::new(number).ok()).ok_or(DscpError)
    }
}

/// The error for a text that is no [`Dscp`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct DscpError;

impl fmt::Display for DscpError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a DSCP class is a number from 0 to 63, or one of ef, cs0 to cs7, and af11 to af43")
    }
}

impl core::error::Error for DscpError {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_and_the_usual_names_are_read() {
        let read = [("0", 0), ("63", 63), ("ef", 46), ("Ef", 46), ("cs0", 0), ("CS6", 48), ("cs7", 56), ("af11", 10)];
        for (text, number) in read.into_iter().chain([("AF41", 34), ("af43", 38)]) {
            assert_eq!(text.parse(), Ok(Dscp(number)), "{text}");
        }
        for text in ["", "64", "184", "256", "-1", "cs8", "cs", "af10", "af14", "af51", "af01", "eff", "0x2e"] {
            assert_eq!(text.parse::<Dscp>(), Err(DscpError), "{text}");
        }
    }
}
