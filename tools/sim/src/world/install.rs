//! Installs another build or other keys on a host.

use std::sync::Arc;

use bruit::Voters;
use bruit::internals::ParamsHooks;
use bruit::seal::Sealing;

use super::World;
use super::host::Process;
use crate::{Build, HostId, Observer};

impl<O: Observer> World<O> {
    /// Installs another program on a host. The host runs it from its next [restart](World::restart) on.
    pub fn install(&mut self, host: HostId, build: Build) {
        self.hosts[host.index()].build = build;
    }

    /// Returns the program that is installed on a host.
    #[must_use]
    pub fn build(&self, host: HostId) -> Build {
        self.hosts[host.index()].build
    }

    /// Declares other voters for the later processes of a host.
    pub fn configure_voters(&mut self, host: HostId, voters: Voters) {
        Arc::make_mut(&mut self.hosts[host.index()].spec.params).set_voters(voters);
    }

    /// Replaces the key file of a host. Its present process, if there is one, and all later ones use these keys.
    ///
    /// # Panics
    /// If the host was started without keys.
    pub fn set_key_file(&mut self, host: HostId, sealing: Sealing) {
        let h = &mut self.hosts[host.index()];
        Arc::make_mut(&mut h.spec.params).set_sealing(sealing.clone());
        match h.process {
            Process::Up | Process::Starved(_) | Process::Blocked => self.set_sealing(host, sealing),
            Process::Paused => self.rekey(host, sealing),
            Process::Down => {}
        }
    }
}
