//! The rule by which a program refuses nodes that want to join.

use core::fmt;
use core::net::SocketAddr;
use core::panic::AssertUnwindSafe;
use std::sync::Arc;

/// A node that wants to become a member, as it describes itself. See [`Params::with_admit`](crate::Params::with_admit).
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Applicant<'a> {
    /// The name of the node.
    pub name: &'a str,
    /// The address that the node advertises. Its datagrams may come from another one.
    pub addr: SocketAddr,
    /// The zone of the node; may be empty.
    pub zone: &'a str,
    pub(crate) raw_tags: &'a [u8],
}

type Decide = dyn Fn(&Applicant<'_>) -> bool + Send + Sync;

/// A function of the program that says whether a node may join.
pub(crate) struct AdmitRule(AssertUnwindSafe<Arc<Decide>>);

impl AdmitRule {
    pub(crate) fn new(rule: impl Fn(&Applicant<'_>) -> bool + Send + Sync + 'static) -> Self {
        Self(AssertUnwindSafe(Arc::new(rule)))
    }

    pub(crate) fn admits(&self, applicant: &Applicant<'_>) -> bool {
        (self.0.0)(applicant)
    }
}

impl Clone for AdmitRule {
    fn clone(&self) -> Self {
        Self(AssertUnwindSafe(Arc::clone(&self.0)))
    }
}

impl fmt::Debug for AdmitRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AdmitRule").finish_non_exhaustive()
    }
}
