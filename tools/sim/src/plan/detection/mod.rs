//! Computes how long it takes until a host that falls silent is suspected, declared dead, and known dead by all. The
//! model is SWIM as this crate implements it.
//!
//! - *Suspicion.* A member [pings](first_ping) the silent host. Then this probe must fail, which takes three ack
//!   timeouts, or five if a helper stays silent.
//! - *Death.* The timeout of the suspicion counts from that first ping. It is
//!   [`pause_to_forgive`](bruit::Config::pause_to_forgive) plus twice the time in which an update reaches all members.
//!   While fewer than `confirmations` other members have confirmed the suspicion, the timeout is up to
//!   `suspicion_factor` times as long. The helpers of the failed probe confirm it, and so does every member whose own
//!   regular probe of the host fails. In clusters of four or more members, a suspicion that nobody confirms lasts for
//!   three times the longest timeout. Shortly before the timeout ends, the accuser probes once more, and that probe
//!   must fail too.
//! - *Known by all*, or by the requested share: the [spread of the verdict](verdict_spread).
//!
//! A process that dies on a host that stays up is detected sooner, since the kernel reports its closed port. The model
//! ignores this.

mod first_ping;
mod verdict_spread;

use core::time::Duration;

use bruit::internals::{ONE_ACCUSER_AFTER, ParamsFields, Spread, TWO_ACCUSERS_FROM, suspicion_timeout};
use bruit::{Config, Limits, Params, Span};
use libm::{exp, expm1, log, log1p};

use super::error::{PlanError, within};
use super::gamma::ln_choose;
use super::probe::Probe;
use first_ping::FirstPing;

/// The distribution of the time until a silent host is declared dead (the verdict) is represented by this many equally
/// likely values.
const VERDICT_VALUES: u32 = 100;

/// A cluster whose members probe each other, one of which will fall silent.
#[derive(Clone, Debug)]
pub struct Watch {
    /// The number of living members, including the one that will fall silent. 2 to 1,048,576.
    pub members: u32,
    /// The share of datagrams that is lost, at least 0 and below 1.
    pub loss: f64,
    /// The round-trip time of a ping.
    pub round_trip: Duration,
    /// The configuration of all members.
    pub config: Config,
}

impl Watch {
    /// Returns how many times each member sends the same update at most (the piggyback limit).
    #[must_use]
    pub fn sends(&self) -> u32 {
        let c = &self.config;
        let (fanout, interval) = (c.fanout, c.gossip_interval.into());
        Spread { fanout, loss_permille: c.expected_loss_permille, one_miss_in: c.one_miss_in, interval }
            .sends(self.members)
    }

    /// Returns how many members each member probes per second, on average and while nothing happens.
    #[must_use]
    pub fn probes_per_second(&self) -> f64 {
        FirstPing::of(self).probes_per_interval() / self.config.probe_interval.as_secs_f64()
    }
}

/// An event that follows the silence of a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Milestone {
    /// A member suspects the host.
    Suspected,
    /// A member has declared the host dead.
    Dead,
    /// All living members know of the death, or at least the share of them that was passed to [`Detection::among`].
    Known,
}

impl Milestone {
    /// All events that follow the silence of a host, in the order in which they happen.
    pub const ALL: [Self; 3] = [Self::Suspected, Self::Dead, Self::Known];

    /// Returns the name of the milestone on the command line.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Suspected => "suspected",
            Self::Dead => "dead",
            Self::Known => "known",
        }
    }
}

/// The detection times of a silent host, and the rate at which living members are accused. Times are in seconds.
#[derive(Clone, Debug)]
pub struct Detection {
    watch: Watch,
    params: Params,
    probe: Probe,
    first_ping: FirstPing,
    /// The time for which a prober waits for an ack, in seconds.
    ack_timeout: f64,
    /// Entry k is the chance that exactly k helpers send a nack that arrives. It is used for the second try of a probe,
    /// which follows if a helper stayed silent in the first try.
    nacks: Vec<f64>,
    /// The distribution of the time from the first ping to the verdict that the host is dead, as (time, chance).
    ping_to_verdict: Vec<(f64, f64)>,
    /// The distribution of the time from the verdict until enough members know of it, as (time, chance).
    verdict_to_known: Vec<(f64, f64)>,
}

impl Detection {
    /// Computes the detection times of a cluster.
    ///
    /// # Errors
    /// If a value is out of range, or the configuration contradicts itself.
    pub fn of(watch: Watch) -> Result<Self, PlanError> {
        Self::among(watch, 1.0)
    }

    /// Like [`of`](Self::of), but a death counts as [known](Milestone::Known) once this share of the living members
    /// knows of it. The share is above 0 and at most 1.
    ///
    /// # Errors
    /// If a value is out of range, or the configuration contradicts itself.
    pub fn among(watch: Watch, share: f64) -> Result<Self, PlanError> {
        within("the number of living members", f64::from(watch.members), 2.0, f64::from(1 << 20))?;
        within("loss", watch.loss, 0.0, 1.0)?;
        if watch.loss >= 1.0 {
            return Err(PlanError::NoneLeft { field: "loss", got: watch.loss });
        }
        let params = Params::new(&watch.config, &Limits::for_members(watch.members))?;
        let (floor, ceiling) = (watch.config.ack_floor.as_secs_f64(), watch.config.ack_ceiling.as_secs_f64());
        // The ack timeout is the mean round-trip time plus four times its deviation. The model assumes that the
        // deviation is a quarter of the mean.
        let ack_timeout = (2.0 * watch.round_trip.as_secs_f64()).clamp(floor, ceiling);
        let probe = Probe::of(watch.loss, watch.config.helpers);
        // The request to the helper and its nack must both arrive.
        let (helpers, nack_arrives) = (f64::from(watch.config.helpers), (1.0 - watch.loss).powi(2));
        let nacks: Vec<f64> =
            (0..=watch.config.helpers).map(|k| binomial(helpers, nack_arrives, f64::from(k))).collect();
        debug_assert!((nacks.iter().sum::<f64>() - 1.0).abs() < 1e-6);
        debug_assert!(probe.accuses <= probe.goes_on, "a probe that is answered at once accuses nobody");
        let verdict_to_known = verdict_spread::seconds_to_share(&watch, share)?;
        let first_ping = FirstPing::of(&watch);
        let ping_to_verdict = Vec::new();
        let mut detection =
            Self { probe, first_ping, ack_timeout, nacks, ping_to_verdict, verdict_to_known, params, watch };
        detection.ping_to_verdict = detection.seconds_to_verdict();
        Ok(detection)
    }

    /// Returns the cluster for which the times were computed.
    #[must_use]
    pub const fn watch(&self) -> &Watch {
        &self.watch
    }

    /// Returns the possible results of one probe of a living member, with their chances.
    #[must_use]
    pub const fn probe(&self) -> &Probe {
        &self.probe
    }

    /// Returns the parameters of a node with room for these members.
    #[must_use]
    pub const fn params(&self) -> &Params {
        &self.params
    }

    /// Returns the shortest time from the first failed ping to the verdict that the host is dead, in seconds.
    #[must_use]
    pub fn suspicion_min(&self) -> f64 {
        seconds(self.shortest_suspicion())
    }

    /// Returns how many times each member sends the same update at most (the piggyback limit).
    #[must_use]
    pub fn sends(&self) -> u32 {
        self.watch.sends()
    }

    /// Returns the chance that an update misses at least one member although every member has sent it as often as
    /// [`sends`](Self::sends) allows. Such a member gets the update later, when it compares its table with a peer
    /// (anti-entropy).
    #[must_use]
    pub fn misses_somebody(&self) -> f64 {
        let left = f64::from(self.watch.members) * exp(-f64::from(self.sends()) * (1.0 - self.watch.loss));
        -expm1(-left)
    }

    /// Returns how many living members are suspected because of lost datagrams, per member and hour.
    ///
    /// Such a member normally refutes the suspicion. It is declared dead only if nothing from it reaches the accuser
    /// for at least [`suspicion_min`](Self::suspicion_min), and it does not answer the last probe. In clusters of four
    /// or more members, a second member must usually suspect it too.
    #[must_use]
    pub fn false_suspicions_per_hour(&self) -> f64 {
        self.probe.accuses * self.watch.probes_per_second() * 3600.0
    }

    /// Returns the time within which a milestone is reached with probability `chance`, in seconds from the beginning of
    /// the silence.
    #[must_use]
    pub fn quantile(&self, milestone: Milestone, chance: f64) -> f64 {
        let mut high = 1.0;
        while self.not_yet(milestone, high) > 1.0 - chance && high < 1e9 {
            high *= 2.0;
        }
        let mut low = 0.0;
        for _ in 0..50 {
            let middle = 0.5 * (low + high);
            if self.not_yet(milestone, middle) > 1.0 - chance { low = middle } else { high = middle }
        }
        high
    }

    /// Returns the chance that a milestone has not been reached `after` seconds after the silence began.
    #[must_use]
    pub fn not_yet(&self, milestone: Milestone, after: f64) -> f64 {
        match milestone {
            Milestone::Suspected => {
                // The probe has failed by now if the first ping came at least three ack timeouts ago, or five if a
                // helper stayed silent.
                let (quick, slow) = (after - 3.0 * self.ack_timeout, after - 5.0 * self.ack_timeout);
                let confirms = self.probe.confirms;
                self.first_ping.unpinged_by_each(&[(quick, confirms), (slow, 1.0 - confirms)])
            }
            Milestone::Dead => {
                let suspicion_ends = after - self.last_probe_delay();
                let unpinged = |to_verdict: f64| self.first_ping.unpinged(suspicion_ends - to_verdict);
                self.ping_to_verdict.iter().map(|(time, chance)| chance * unpinged(*time)).sum()
            }
            Milestone::Known => self
                .verdict_to_known
                .iter()
                .map(|(time, chance)| chance * self.not_yet(Milestone::Dead, after - time))
                .sum(),
        }
    }

    fn spread(&self) -> Spread {
        let p = &self.params;
        Spread {
            fanout: p.fanout() as u32,
            loss_permille: p.expected_loss_permille(),
            one_miss_in: p.one_miss_in(),
            interval: p.gossip_interval(),
        }
    }

    fn shortest_suspicion(&self) -> Span {
        self.params.pause_to_forgive() + self.spread().time_to_all(self.watch.members) * 2
    }

    /// Returns the mean time by which the accuser's last probe delays the verdict that a host is dead, in seconds.
    fn last_probe_delay(&self) -> f64 {
        // Usually the last probe ends together with the suspicion, because it starts three ack timeouts earlier. If a
        // helper stays silent, the probe takes five timeouts, so the verdict comes two timeouts later.
        self.ack_timeout * 2.0 * (1.0 - self.probe.confirms)
    }

    /// Returns the distribution of the time from the first ping to the verdict that the host is dead, without the delay
    /// by the last probe. It consists of [`VERDICT_VALUES`] equally likely times, which are found by bisection. Equal
    /// times are merged.
    fn seconds_to_verdict(&self) -> Vec<(f64, f64)> {
        let (min, max) = (self.suspicion_min(), seconds(self.longest_suspicion()));
        let end = max * f64::from(ONE_ACCUSER_AFTER);
        let chance = 1.0 / f64::from(VERDICT_VALUES);
        let mut distribution: Vec<(f64, f64)> = Vec::new();
        for i in 0..VERDICT_VALUES {
            let undecided = 1.0 - (f64::from(i) + 0.5) * chance;
            // Each time is at least as long as the one before, so the search can start at the time that was found last.
            let (mut low, mut high) = (distribution.last().map_or(min, |(at, _)| *at), end);
            if self.undecided_chance(low) <= undecided {
                high = low;
            }
            while high - low > 1e-6 * end {
                let middle = 0.5 * (low + high);
                if self.undecided_chance(middle) > undecided { low = middle } else { high = middle }
            }
            match distribution.last_mut() {
                Some((time, sum)) if *time == high => *sum += chance,
                Some(_) | None => distribution.push((high, chance)),
            }
        }
        debug_assert!(distribution.is_sorted_by(|a, b| a.0 < b.0));
        distribution
    }

    fn longest_suspicion(&self) -> Span {
        self.shortest_suspicion() * self.params.suspicion_factor()
    }

    /// Returns the chance that the host cannot be declared dead yet `after` seconds after the first ping, because too
    /// few members have confirmed the suspicion.
    fn undecided_chance(&self, after: f64) -> f64 {
        let needed = self.confirmations_needed(after);
        let undecided = |nacks: u32| self.unconfirmed_chance(needed.saturating_sub(nacks), after);
        let after_second_try: f64 = (0..).zip(&self.nacks).map(|(nacks, chance)| chance * undecided(nacks)).sum();
        let confirms = self.probe.confirms;
        confirms * undecided(self.params.helpers() as u32) + (1.0 - confirms) * after_second_try
    }

    /// Returns the chance that fewer than `needed` members have confirmed the suspicion `after` seconds after the first
    /// ping. The helpers of the failed probe are not counted.
    fn unconfirmed_chance(&self, needed: u32, after: f64) -> f64 {
        if needed == 0 {
            return 0.0;
        }
        // Before other members can confirm, the first probe must fail, the accusation must reach the other members, one
        // of their own probes must fail, and the confirmation must travel back to the accuser.
        let since = after - 2.0 * (5.0 * self.ack_timeout + verdict_spread::forwarding_seconds(&self.watch));
        if since < 0.0 {
            return 1.0;
        }
        let members = f64::from(self.watch.members);
        let others = members - 2.0;
        // Regular probes of the suspect come at random times. In addition, each member that hears of the suspicion
        // volunteers with a certain chance to probe the suspect at once.
        let regular_probes = others / (members - 1.0) * since / self.watch.config.probe_interval.as_secs_f64();
        let volunteers = (f64::from(self.params.volunteers()) / members).min(1.0);
        if volunteers == 0.0 {
            return poisson_below(regular_probes, needed);
        }
        let by_volunteers = |k: u32| binomial(others, volunteers, f64::from(k));
        (0..needed).map(|k| by_volunteers(k) * poisson_below(regular_probes, needed - k)).sum()
    }

    /// Returns how many members must have confirmed the suspicion if the host is to be declared dead `after` seconds
    /// after the first ping.
    fn confirmations_needed(&self, after: f64) -> u32 {
        let expected = self.params.confirmations().min(self.watch.members - 2);
        let (min, max) = (self.shortest_suspicion(), self.longest_suspicion());
        let enough = |c: &u32| seconds(suspicion_timeout(min, max, *c, expected)) <= after + 1e-9;
        let by_timeout = (0..expected).find(enough).unwrap_or(expected);
        let needs_second_accuser =
            self.watch.members >= TWO_ACCUSERS_FROM && after < seconds(max) * f64::from(ONE_ACCUSER_AFTER);
        by_timeout.max(u32::from(needs_second_accuser))
    }
}

fn seconds(span: Span) -> f64 {
    span.as_nanos() as f64 * 1e-9
}

/// Returns the chance of exactly `k` successes in `n` trials that each succeed with probability `p`.
fn binomial(n: f64, p: f64, k: f64) -> f64 {
    debug_assert!((0.0..=1.0).contains(&p));
    if k > n {
        return 0.0;
    }
    if p >= 1.0 {
        return if k == n { 1.0 } else { 0.0 };
    }
    exp(ln_choose(n, k) + k * log(p.max(f64::MIN_POSITIVE)) + (n - k) * log1p(-p))
}

/// Returns the chance that a number with a Poisson distribution is below `n`.
fn poisson_below(mean: f64, n: u32) -> f64 {
    debug_assert!(mean >= 0.0);
    let mut term = exp(-mean);
    let mut sum = 0.0;
    for k in 0..n {
        sum += term;
        term *= mean / f64::from(k + 1);
    }
    sum
}
