//! Configures real nodes as plain SWIM, with which some experiments compare bruit.

use core::time::Duration;

use bruit::Config;

/// Returns the configuration of bruit without its additions to SWIM: one ping, one round of helpers, the time-out `ack`
/// for all members, and suspicions of fixed length. A single accuser is enough to declare a member dead.
pub(super) fn plain_swim(bruit: &Config, ack: Duration) -> Config {
    Config {
        direct_pings: 1,
        helper_rounds: 1,
        helper_nacks: false,
        ack_floor: ack,
        ack_prior: ack,
        ack_ceiling: ack,
        suspicion_factor: 1,
        confirmations: 0,
        accusers: 0,
        volunteers: 0,
        loud_suspicions: true,
        buddy: false,
        any_proof: false,
        health_max: 0,
        lag_grace: false,
        kernel_evidence: false,
        expected_loss_permille: 0,
        quiet_after: 0,
        claims_per_second: bruit.datagrams_per_second,
        eager_per_second: 0,
        ..bruit.clone()
    }
}
