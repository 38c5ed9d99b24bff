//! Computes how often a living member is suspected only because datagrams were lost, and how many datagrams a probe
//! takes.
//!
//! The computation follows one probe as `members/probes/mod.rs` sends it:
//! - The prober sends a ping. If no ack arrives, it sends a second ping and asks `helpers` other members to ping the
//!   target, each twice. Then it sends a third ping.
//! - If still no ack has arrived and every helper has sent a nack, the prober suspects the target.
//! - If a helper stayed silent, the prober first repeats everything except the first ping. It suspects the target if
//!   that fails too.
//!
//! A real node also takes any other datagram of the target as a sign of life. The model leaves that out, so the real
//! rate is lower, above all in small or busy clusters.

/// The possible results of one probe of a living member with their chances, and the datagrams that the probe needs.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Probe {
    /// The chance that the prober suspects the living target.
    pub accuses: f64,
    /// The chance that the first ping is not answered, so that the probe goes on.
    pub goes_on: f64,
    /// The chance that all helpers of the prober send a nack that arrives, if the target is dead. The prober then
    /// suspects the target without a second try.
    pub confirms: f64,
    /// The datagrams that all nodes together send for one probe, by kind.
    pub sent: Sent,
}

/// Expected numbers of datagrams, summed over all senders.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Sent {
    /// The number of pings, including those that helpers send.
    pub pings: f64,
    /// The number of acks, including those that helpers forward.
    pub acks: f64,
    /// The number of ping-requests, which ask helpers to ping the target.
    pub requests: f64,
    /// The number of nacks from helpers.
    pub nacks: f64,
}

impl Probe {
    /// Computes the chances and the datagrams of a probe. `loss` is the share of datagrams that is lost.
    #[must_use]
    pub fn of(loss: f64, helpers: u32) -> Self {
        let s = 1.0 - loss;
        let ping_fails = 1.0 - s * s;
        let target_silent = ping_fails * ping_fails;
        let helper_acks = s * s * (1.0 - target_silent);
        let helper_nacks = s * s * target_silent;
        let for_all_helpers = |chance: f64| chance.powi(helpers.min(64) as i32);
        let no_helper_acks = for_all_helpers(1.0 - helper_acks);
        // Without helpers there are no nacks.
        let all_nack = if helpers == 0 { 0.0 } else { for_all_helpers(helper_nacks) };
        let try_fails = target_silent * no_helper_acks;
        let accuses = ping_fails * (target_silent * all_nack + target_silent * (no_helper_acks - all_nack) * try_fails);
        let sent = Self::sent(s, ping_fails, no_helper_acks, f64::from(helpers), try_fails);
        let confirms = if helpers == 0 { 0.0 } else { for_all_helpers(s * s) };
        Self { accuses, goes_on: ping_fails, confirms, sent }
    }

    /// Returns the expected number of datagrams of a probe. If the first ping fails, a try follows, with a second ping,
    /// the helpers and a third ping. If that try fails too, it is repeated once.
    fn sent(s: f64, ping_fails: f64, no_helper_acks: f64, helpers: f64, try_fails: f64) -> Sent {
        // The expected number of helpers that receive the request.
        let asked = helpers * s;
        let third = ping_fails * no_helper_acks;
        let one_try = Sent {
            pings: 1.0 + asked * (1.0 + ping_fails) + third,
            acks: s * (1.0 + asked * (1.0 + ping_fails) + third) + asked * (1.0 - ping_fails * ping_fails),
            requests: helpers,
            nacks: asked * ping_fails * ping_fails,
        };
        let tries = ping_fails * (1.0 + try_fails);
        Sent {
            pings: 1.0 + tries * one_try.pings,
            acks: s + tries * one_try.acks,
            requests: tries * one_try.requests,
            nacks: tries * one_try.nacks,
        }
    }
}

#[cfg(test)]
mod tests {
    use bruit::internals::Rng;

    use super::*;
    use crate::plan::model::chance;

    /// Simulates one probe of a living member, datagram by datagram. Returns whether it ends in an accusation.
    fn ends_in_accusation(loss: f64, helpers: u32, rng: &mut Rng) -> bool {
        let arrives = |rng: &mut Rng| chance(rng, 1.0 - loss);
        let is_acked = |rng: &mut Rng| arrives(rng) && arrives(rng);
        if is_acked(rng) {
            return false;
        }
        for is_last_try in [false, true] {
            let mut nacks = 0;
            let mut alive = is_acked(rng);
            for _ in 0..helpers {
                let asked = arrives(rng);
                let acked = asked && (is_acked(rng) || is_acked(rng));
                let responds = asked && arrives(rng);
                alive |= responds && acked;
                nacks += u32::from(responds && !acked);
            }
            alive |= is_acked(rng);
            if alive {
                return false;
            }
            if is_last_try || (helpers > 0 && nacks == helpers) {
                return true;
            }
        }
        true
    }

    #[test]
    fn accusation_probability_matches_simulation() {
        for (loss, helpers) in [(0.3, 3), (0.4, 1), (0.5, 2), (0.4, 0)] {
            let mut rng = Rng::from_seed(11);
            let runs = 200_000;
            let hits = (0..runs).filter(|_| ends_in_accusation(loss, helpers, &mut rng)).count() as f64;
            let p = Probe::of(loss, helpers).accuses;
            let expected = p * f64::from(runs);
            assert!(
                (hits - expected).abs() < 4.0 * expected.sqrt(),
                "{loss} {helpers}: {hits} for {expected}, seed 11"
            );
        }
    }

    #[test]
    fn no_loss_means_no_accusations() {
        let probe = Probe::of(0.0, 3);
        assert_eq!((probe.accuses, probe.goes_on, probe.confirms), (0.0, 0.0, 1.0));
        assert_eq!(probe.sent, Sent { pings: 1.0, acks: 1.0, ..Sent::default() });
    }
}
