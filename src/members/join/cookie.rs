//! Stateless address validation: a non-member echoes a cookie to prove that it receives datagrams at its address.

use core::hash::Hasher;
use core::net::{IpAddr, SocketAddr};

use siphasher::sip::SipHasher24;

use crate::types::{BootId, Instant, Span};

/// Makes cookies. A cookie is the SipHash-2-4 of a non-member's address, its boot id and the present epoch, keyed with
/// a secret of this node.
#[derive(Clone, Copy, Debug)]
pub struct CookieIssuer {
    secret: (u64, u64),
}

/// Time is divided into epochs of this length. A cookie is valid in the epoch in which it was made and in the next one.
const EPOCH: Span = Span::secs(60);

impl CookieIssuer {
    /// Creates a `CookieIssuer` that computes its cookies with this secret.
    #[must_use]
    pub const fn new(secret: (u64, u64)) -> Self {
        Self { secret }
    }

    /// Returns the cookie with which a non-member proves that it receives datagrams at `addr`.
    #[must_use]
    pub fn make(&self, now: Instant, addr: SocketAddr, boot: BootId) -> u64 {
        self.cookie_of_epoch(now.as_nanos() / EPOCH.as_nanos(), addr, boot)
    }

    /// Whether `cookie` was made for this address and this boot id, in the present epoch or the one before.
    #[must_use]
    pub fn check(&self, now: Instant, addr: SocketAddr, boot: BootId, cookie: u64) -> bool {
        let epoch = now.as_nanos() / EPOCH.as_nanos();
        cookie == self.cookie_of_epoch(epoch, addr, boot)
            || epoch > 0 && cookie == self.cookie_of_epoch(epoch - 1, addr, boot)
    }

    fn cookie_of_epoch(&self, epoch: u64, addr: SocketAddr, boot: BootId) -> u64 {
        let mut hash = SipHasher24::new_with_keys(self.secret.0, self.secret.1);
        hash.write_u64(epoch);
        match addr.ip() {
            IpAddr::V4(ip) => hash.write(&ip.to_ipv6_mapped().octets()),
            IpAddr::V6(ip) => hash.write(&ip.octets()),
        }
        hash.write_u16(addr.port());
        hash.write_u64(boot.as_u64());
        hash.finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cookies_expire_within_two_minutes() {
        let issuer = CookieIssuer::new((1, 2));
        let (a, b): (SocketAddr, SocketAddr) = (([10, 0, 0, 1], 7).into(), ([10, 0, 0, 1], 8).into());
        let boot = BootId::from_u64(9);
        let at = |s| Instant::ZERO + Span::secs(s);
        let cookie = issuer.make(at(30), a, boot);
        assert!(issuer.check(at(31), a, boot, cookie) && issuer.check(at(119), a, boot, cookie));
        assert!(!issuer.check(at(120), a, boot, cookie), "too old");
        assert!(!issuer.check(at(31), b, boot, cookie), "another address");
        assert!(!issuer.check(at(31), a, BootId::from_u64(8), cookie), "another instance");
        assert!(!CookieIssuer::new((1, 3)).check(at(31), a, boot, cookie), "another node's");
    }
}
