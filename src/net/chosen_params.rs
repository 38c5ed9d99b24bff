//! Collects the calls of a [`Builder`](super::Builder) that concern the parameters, so that none undoes another one.

use core::time::Duration;

use crate::config::{AdmitRule, Config, FastSuspicion, Limits, Params, Voters};
use crate::seal::Sealing;
use crate::types::ConfigError;

/// The parts of the parameters of a node. A later call replaces only the parts that it sets itself.
#[derive(Clone, Debug, Default)]
pub(super) struct ChosenParams {
    pub config: Config,
    pub limits: Limits,
    pub sealing: Option<Sealing>,
    pub may_be_unsealed: bool,
    pub voters: Option<Voters>,
    pub fence_ttl: Option<Duration>,
    pub admit: Option<AdmitRule>,
    pub fast_suspicion: Option<FastSuspicion>,
    /// The last whole parameters, for the parts that have no field here.
    others: Option<Params>,
}

impl ChosenParams {
    /// Takes the parts of `params`. Keeps the present keys, voters, fence, rule and limits where `params` has the defaults.
    pub fn take(&mut self, params: Params) {
        self.config = params.config.clone();
        if params.limits != Limits::default() {
            self.limits = params.limits.clone();
        }
        self.sealing = params.sealing.clone().or(self.sealing.take());
        self.may_be_unsealed |= params.may_be_unsealed;
        self.voters = params.voters.clone().or(self.voters.take());
        self.fence_ttl = params.fence.as_ref().map(|fence| fence.ttl.into()).or(self.fence_ttl);
        self.admit = params.admit.clone().or(self.admit.take());
        self.others = Some(params);
    }

    /// Puts the parts together, and checks that they agree.
    pub fn build(&self) -> Result<Params, ConfigError> {
        let mut params = Params { admit: self.admit.clone(), ..Params::new(&self.config, &self.limits)? };
        if let Some(Params { zone_links, questions, accepted_cluster, rumors_wait, has_made_key, .. }) =
            self.others.clone()
        {
            params = Params { zone_links, questions, accepted_cluster, rumors_wait, has_made_key, ..params };
        }
        params.may_be_unsealed = self.may_be_unsealed;
        if let Some(sealing) = self.sealing.clone() {
            params = params.with_sealing(sealing)?;
        }
        params = match (self.voters.clone(), self.fence_ttl) {
            (Some(voters), Some(ttl)) => params.with_fence(voters, ttl)?,
            (Some(voters), None) => params.with_voters(voters),
            (None, _) => params,
        };
        match self.fast_suspicion.or_else(|| self.others.as_ref()?.fast_suspicion()) {
            Some(settings) => params.with_fast_suspicion(settings),
            None => Ok(params),
        }
    }
}
