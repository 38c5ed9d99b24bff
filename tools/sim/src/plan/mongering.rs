//! Simulates rumor mongering in synchronous cycles, with all rules of Demers et al. for when a site stops spreading a
//! rumor.
//!
//! The model is that of Demers et al. (PODC 1987) §1.4. In each cycle every caller makes one contact, and all contacts
//! see the states from the start of the cycle. A site that knows the rumor and still spreads it is infective. In push
//! mode the infective sites call. In pull mode all sites call, and an infective one answers. The rule by which a site
//! stops combines one choice from each of these pairs:
//!
//! - *coin*: the site stops with a chance of 1/k after each contact that counts; *counter*: it stops after k contacts
//!   that count;
//! - *feedback*: only contacts with a site that already knew the rumor count, and any other contact resets the counter
//!   (tables 1 and 3 of the paper); *blind*: every contact counts (table 2).
//!
//! The results are the residue (the share of sites that never receive the rumor), the traffic (updates sent per site),
//! and the number of the cycle in which a site receives the rumor: the mean over all sites, and the largest. The mean
//! is the t_ave of table 3 of the paper. Tables 1 and 2 print a t_ave that is a tenth to a quarter higher than the
//! mean, although the rest of each row agrees, so in these two tables t_ave must be a different quantity.

use bruit::internals::Rng;

use super::error::{PlanError, within};
use super::model::{NODES_MAX, chance};

/// The sites that call another site in each cycle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Calls {
    /// Infective sites call and send the rumor.
    Push,
    /// All sites call and ask for the rumor.
    Pull,
}

impl Calls {
    /// Returns the name of the choice (push or pull) in printed results.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Push => "push",
            Self::Pull => "pull",
        }
    }
}

/// The contacts that count when a site decides whether to stop spreading the rumor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Counts {
    /// Only contacts with a site that already knew the rumor count.
    Feedback,
    /// All contacts with other sites count.
    Blind,
}

impl Counts {
    /// Returns the name of the choice (feedback or blind) in printed results.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Feedback => "feedback",
            Self::Blind => "blind",
        }
    }
}

/// The rule by which a site stops spreading the rumor. [`Counts`] says which of its contacts count for this rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stops {
    /// After each contact that [`Counts`] selects, the site stops spreading the rumor with a chance of 1/k.
    Coin,
    /// The site stops spreading the rumor after k contacts in a row that [`Counts`] selects.
    Counter,
}

impl Stops {
    /// Returns the name of the rule (coin or counter) in printed results.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Coin => "coin",
            Self::Counter => "counter",
        }
    }
}

/// The parameters of rumor mongering.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Mongering {
    /// The number of sites. 2 to 1,048,576.
    pub sites: u32,
    /// The sites that call another site in each cycle.
    pub calls: Calls,
    /// The contacts that count when a site decides whether to stop spreading the rumor.
    pub counts: Counts,
    /// The rule by which a site stops spreading the rumor: by chance, or after a number of contacts.
    pub stops: Stops,
    /// The parameter k of the stopping rule, 1 to 1,000. A larger k leaves a smaller residue and costs more traffic.
    pub k: u32,
}

/// The result of spreading one rumor.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Outcome {
    /// The share of sites that never received the rumor.
    pub residue: f64,
    /// The number of updates sent, per site.
    pub traffic: f64,
    /// The mean number of cycles until a site received the rumor, over all sites that received it from another site; 0
    /// if no site did.
    pub average: f64,
    /// The number of the last cycle in which a site received the rumor.
    pub last: u32,
    /// The number of cycles until no site spread the rumor any more.
    pub cycles: u32,
}

/// The state of a site, in the words of the paper.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Site {
    /// The site does not know the rumor.
    Susceptible,
    /// The site spreads the rumor. The number says how many of its contacts have counted towards stopping.
    Infective(u32),
    /// The site knows the rumor, and has stopped spreading it.
    Removed,
}

impl Site {
    const fn is_infective(self) -> bool {
        match self {
            Self::Infective(_) => true,
            Self::Susceptible | Self::Removed => false,
        }
    }
}

impl Mongering {
    /// Checks that the parameters are in range.
    ///
    /// # Errors
    /// Returns the first value that is out of range.
    pub fn check(&self) -> Result<(), PlanError> {
        within("sites", f64::from(self.sites), 2.0, f64::from(NODES_MAX))?;
        within("k", f64::from(self.k), 1.0, 1_000.0)?;
        Ok(())
    }

    /// Simulates the spread of one rumor that begins at one site, until no site spreads it any more. Call
    /// [`check`](Self::check) first.
    #[must_use]
    pub fn run(&self, rng: &mut Rng) -> Outcome {
        let mut sites = vec![Site::Susceptible; self.sites as usize];
        sites[0] = Site::Infective(0);
        let (mut updates, mut receipts, mut receipt_cycles) = (0_u64, 0_u64, 0_u64);
        let (mut last, mut cycles) = (0, 0);
        while sites.iter().any(|site| site.is_infective()) {
            cycles += 1;
            let contacts = self.run_cycle(&mut sites, rng);
            updates += contacts.updates;
            receipts += contacts.first_receipts;
            receipt_cycles += contacts.first_receipts * u64::from(cycles);
            last = if contacts.first_receipts > 0 { cycles } else { last };
        }
        let uninformed = sites.iter().filter(|site| **site == Site::Susceptible).count();
        debug_assert_eq!(1 + receipts + uninformed as u64, u64::from(self.sites), "each site is counted once");
        let n = f64::from(self.sites);
        let average = if receipts > 0 { receipt_cycles as f64 / receipts as f64 } else { 0.0 };
        Outcome { residue: uninformed as f64 / n, traffic: updates as f64 / n, average, last, cycles }
    }

    /// Simulates one cycle, and changes the states of the sites.
    fn run_cycle(&self, sites: &mut [Site], rng: &mut Rng) -> Contacts {
        let before = sites.to_vec();
        let mut contacts =
            Contacts { updates: 0, first_receipts: 0, useful: vec![0; sites.len()], useless: vec![0; sites.len()] };
        for caller in 0..sites.len() {
            let called = other_site(caller, self.sites, rng);
            let (sender, receiver) = match self.calls {
                Calls::Push => (caller, called),
                Calls::Pull => (called, caller),
            };
            if !before[sender].is_infective() {
                continue;
            }
            contacts.updates += 1;
            if before[receiver] == Site::Susceptible {
                contacts.useful[sender] += 1;
                // Several sites may send the rumor to one site in the same cycle. Only one of them counts as the first.
                contacts.first_receipts += u64::from(sites[receiver] == Site::Susceptible);
                sites[receiver] = Site::Infective(0);
            } else {
                contacts.useless[sender] += 1;
            }
        }
        for (i, site) in sites.iter_mut().enumerate() {
            if let Site::Infective(counted) = before[i] {
                *site = self.state_after(counted, contacts.useful[i], contacts.useless[i], rng);
            }
        }
        contacts
    }

    /// Returns the new state of an infective site after a cycle. `counted` is the number of its contacts that had
    /// counted towards stopping before the cycle. `useful` is the number of its contacts with sites that did not know
    /// the rumor yet, and `useless` the number of its other contacts.
    ///
    /// In pull mode several sites may ask the same infective site in one cycle. These contacts count as one contact.
    /// This one contact is useful if any of them was useful (the note under table 3 of the paper).
    fn state_after(&self, counted: u32, useful: u32, useless: u32, rng: &mut Rng) -> Site {
        if useful + useless == 0 {
            return Site::Infective(counted);
        }
        let counts = match self.counts {
            Counts::Blind => true,
            Counts::Feedback => useful == 0,
        };
        let counted = if counts { counted + 1 } else { 0 };
        let stops = match self.stops {
            Stops::Counter => counted >= self.k,
            Stops::Coin => counts && chance(rng, 1.0 / f64::from(self.k)),
        };
        if stops { Site::Removed } else { Site::Infective(counted) }
    }
}

/// The contacts between sites in one cycle.
struct Contacts {
    /// The number of times that a site sent the rumor.
    updates: u64,
    /// The number of sites that received the rumor for the first time.
    first_receipts: u64,
    /// For each site, how often it sent the rumor to a site that did not know it yet.
    useful: Vec<u32>,
    /// For each site, how often it sent the rumor to a site that already knew it.
    useless: Vec<u32>,
}

/// Returns a site other than `site`, chosen uniformly.
fn other_site(site: usize, sites: u32, rng: &mut Rng) -> usize {
    let other = rng.below(sites - 1) as usize;
    if other >= site { other + 1 } else { other }
}

#[cfg(test)]
mod tests {
    use bruit::internals::wire::Mode;
    use libm::exp;

    use super::*;
    use crate::plan::model::{Model, Scenario};
    use crate::plan::rounds::Rounds;

    /// Compares simulations of 1,000 sites with a row of the paper. Returns the mean number of the cycle in which a
    /// site received the rumor. These differences are accepted:
    /// - a quarter for the residue, because the smallest residues are only a handful of sites in all runs together;
    /// - 3 % for the traffic, because the paper is not more precise;
    /// - one cycle for the last cycle.
    fn assert_row(mongering: Mongering, runs: u32, residue: f64, traffic: f64, last: f64) -> f64 {
        mongering.check().expect("makes sense");
        let mut rng = Rng::from_seed(1987);
        let all: Vec<Outcome> = (0..runs).map(|_| mongering.run(&mut rng)).collect();
        let mean = |of: fn(&Outcome) -> f64| all.iter().map(of).sum::<f64>() / f64::from(runs);
        let got = [mean(|o| o.residue), mean(|o| o.traffic), mean(|o| f64::from(o.last))];
        let near = |got: f64, printed: f64, by: f64| (got - printed).abs() <= by;
        assert!(
            near(got[0], residue, residue * 0.25)
                && near(got[1], traffic, traffic * 0.03 + 0.05)
                && near(got[2], last, 1.0),
            "{mongering:?}: {got:?}, printed {residue} {traffic} {last}, seed 1987"
        );
        mean(|o| o.average)
    }

    #[test]
    fn push_feedback_counter_matches_table_1() {
        let rows = [
            (1, 0.18, 1.7, 16.8),
            (2, 0.037, 3.3, 16.9),
            (3, 0.011, 4.5, 17.4),
            (4, 0.0036, 5.6, 17.5),
            (5, 0.0012, 6.7, 17.7),
        ];
        for (k, residue, traffic, last) in rows {
            let (calls, counts, stops) = (Calls::Push, Counts::Feedback, Stops::Counter);
            let average = assert_row(Mongering { sites: 1_000, calls, counts, stops, k }, 60, residue, traffic, last);
            // The paper says that a site receives the rumor after 11.0 to 12.8 cycles on average (t_ave). The simulated
            // mean is lower, and close to the mean for sites that never stop spreading the rumor. So the test compares
            // these two means.
            let push = Scenario { nodes: 1_000, mode: Mode::Push, fanout: 1, loss: 0.0, dead: 0.0 };
            let rounds = Rounds::of(&Model::try_from(push).expect("makes sense"));
            let never_stopping: f64 = rounds.coverage.iter().map(|c| (1.0 - c.mean) * 1_000.0 / 999.0).sum();
            let by = (average / never_stopping - 1.0).abs();
            assert!(by < 0.05, "k = {k}: {average}, never stopping {never_stopping}, seed 1987");
        }
    }

    #[test]
    fn push_blind_coin_matches_table_2() {
        // The last number in each row is the number of simulated runs. With k = 1 nearly all runs end at once, while a
        // few inform half of the sites. So the mean needs many more runs.
        let rows = [
            (1, 0.96, 0.04, 38.0, 800),
            (2, 0.20, 1.6, 33.0, 60),
            (3, 0.060, 2.8, 32.0, 60),
            (4, 0.021, 3.9, 32.0, 60),
            (5, 0.008, 4.9, 32.0, 60),
        ];
        for (k, residue, traffic, last, runs) in rows {
            let (calls, counts, stops) = (Calls::Push, Counts::Blind, Stops::Coin);
            assert_row(Mongering { sites: 1_000, calls, counts, stops, k }, runs, residue, traffic, last);
        }
    }

    #[test]
    fn pull_feedback_counter_matches_table_3() {
        // With k = 3 only one site in 250 runs misses the rumor, which is too rare to test.
        let rows = [(1, 3.1e-2, 2.7, 9.97, 17.6), (2, 5.8e-4, 4.5, 10.07, 15.4)];
        for (k, residue, traffic, average, last) in rows {
            let (calls, counts, stops) = (Calls::Pull, Counts::Feedback, Stops::Counter);
            let got = assert_row(Mongering { sites: 1_000, calls, counts, stops, k }, 100, residue, traffic, last);
            assert!((got / average - 1.0).abs() < 0.04, "k = {k}: {got}, printed {average}, seed 1987");
        }
    }

    #[test]
    fn push_residue_follows_from_traffic() {
        // The residue is e^-traffic for every stopping rule (Demers et al. 1987, §1.4).
        for (counts, stops, k) in [(Counts::Feedback, Stops::Coin, 2), (Counts::Blind, Stops::Counter, 3)] {
            let mongering = Mongering { sites: 1_000, calls: Calls::Push, counts, stops, k };
            let mut rng = Rng::from_seed(3);
            let runs: Vec<Outcome> = (0..40).map(|_| mongering.run(&mut rng)).collect();
            let mean = |of: fn(&Outcome) -> f64| runs.iter().map(of).sum::<f64>() / 40.0;
            let (residue, missed) = (mean(|o| o.residue), exp(-mean(|o| o.traffic)));
            assert!((residue / missed - 1.0).abs() < 0.15, "{mongering:?}: {residue}, e^-traffic {missed}, seed 3");
        }
    }
}
