//! Keeps components from writing the parts of the context that they may only read.

use core::ops::Deref;

use super::Context;
use crate::types::{Instant, Phase};

/// A value that components can read, and only the node can change.
#[derive(Debug)]
pub(crate) struct ReadOnly<T>(pub(super) T);

/// A token for write access to the read-only parts of the context. The node never passes it to a component.
#[derive(Debug)]
pub(crate) struct NodeAccess(pub(super) ());

/// A token for changing the phase. `Members` owns it. Other components get only `&Members`, so they cannot use it.
#[derive(Debug)]
pub(crate) struct PhaseAccess(pub(super) ());

impl<T> ReadOnly<T> {
    /// Returns the value. Unlike [`Deref`], this works in a `const fn`.
    pub(crate) const fn get(&self) -> &T {
        &self.0
    }

    pub(crate) const fn get_mut(&mut self, _: &NodeAccess) -> &mut T {
        &mut self.0
    }
}

impl<T> Deref for ReadOnly<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

impl Context {
    /// Returns the time that the driver has passed to the current call into the node.
    pub(crate) const fn now(&self) -> Instant {
        self.now
    }

    pub(crate) const fn set_now(&mut self, _: &NodeAccess, now: Instant) {
        self.now = now;
    }

    pub(crate) const fn phase(&self) -> Phase {
        self.life.0.phase()
    }

    pub(crate) const fn set_phase(&mut self, _: &mut PhaseAccess, phase: Phase) {
        self.life.0.enter(phase);
    }

    /// Whether the driver cannot send now, because the socket or the network has no room.
    pub(crate) const fn is_congested(&self) -> bool {
        self.congested
    }

    pub(crate) const fn set_congested(&mut self, _: &NodeAccess, congested: bool) {
        self.congested = congested;
    }
}
