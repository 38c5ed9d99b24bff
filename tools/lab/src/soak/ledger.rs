//! Records every publication and every delivery of a soak test, and finds rumors that were delivered twice, are
//! missing, or were wrongly reported as lost.

use std::collections::HashMap;
use std::time::Duration;

use super::presence::{Presence, ran_together};

/// The test expects a rumor to arrive only if its publisher kept running for this long after the publication. A
/// publisher that is killed earlier may not have sent the rumor to any other member.
pub const SENT_WITHIN: Duration = Duration::from_secs(3);
/// How long a subscriber may take to receive a rumor, or a report of its loss. Time during which the subscriber is
/// paused or the network is cut does not count.
pub const DELIVERED_WITHIN: Duration = Duration::from_secs(20);
/// The same after a cut. Zones compare their rumors only every ten seconds, so the repair may take several such rounds.
const REPAIRED_WITHIN: Duration = Duration::from_secs(30);
/// A subscriber that met no holder of a rumor for this long while the rumor was retained was away for the whole time.
const GLIMPSE: Duration = Duration::from_secs(5);
/// A subscriber must receive every rumor that is published at least this long after it has subscribed. It may miss
/// earlier ones.
const SUBSCRIBED_BEFORE: Duration = Duration::from_secs(1);

/// The identity of a rumor: the low half of its publisher's boot id (a random number that changes at each start), and
/// the rumor's sequence number.
pub type Rumor = (u32, u64);

/// The deliveries to one instance of an agent. An instance is one run of the agent's process.
#[derive(Debug, Default)]
struct Subscriber {
    presence: Presence,
    /// When the agent had both joined and subscribed.
    since: Option<Duration>,
    /// How often each rumor was received, and when for the first time.
    received: HashMap<Rumor, (u32, Duration)>,
    /// The rumors that were reported as lost, with the time of the report.
    lost: HashMap<Rumor, Duration>,
    /// How many lines of the subscription the agent dropped, because this program did not read them in time.
    unread: u64,
}

#[derive(Clone, Copy, Debug)]
struct Publication {
    by: usize,
    at: Duration,
}

/// The rumors that each instance of an agent published and received. An instance is one run of the agent's process.
#[derive(Debug)]
pub struct Ledger {
    /// For how long an agent retains a rumor at least.
    retention: Duration,
    /// When the network was whole. Each cut is a pause.
    pub network: Presence,
    subscribers: Vec<Subscriber>,
    published: HashMap<Rumor, Publication>,
}

/// The deliveries of rumors in a soak test: how many there were, how many were missing or repeated, and so on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Verdict {
    /// How many rumors were published.
    pub published: u64,
    /// How many rumors do not count because their publisher ended or was paused too soon after the publication.
    /// Subscribers may miss these rumors.
    pub unsent: u64,
    /// How many deliveries there were.
    pub received: u64,
    /// How many deliveries went to a subscriber that already had the rumor.
    pub repeated: u64,
    /// How many deliveries are missing: the subscriber received neither the rumor nor a report of its loss.
    pub missing: u64,
    /// How many of the missing deliveries are of a publisher that has ended, to a subscriber that was away for as long
    /// as the rumor was retained.
    pub missing_after_retention: u64,
    /// How many losses were reported wrongly, because the rumor had been received, was older than the subscription, had
    /// never been published, or was still held by its publisher.
    pub false_losses: u64,
    /// How many lines of their subscriptions the agents dropped, because this program did not read them in time.
    pub unread: u64,
    /// How many losses were reported rightly.
    pub losses: u64,
    /// One sentence for each of the first errors, such as a rumor that was delivered twice.
    pub examples: Vec<String>,
}

/// The highest number of errors that [`Verdict::examples`] describes.
const EXAMPLES_MAX: usize = 12;
/// Of a longer range of lost rumors, only so many are recorded. No publisher has that many, so the report counts as wrong.
const LOST_MAX: usize = 1 << 20;

impl Ledger {
    /// Creates an empty ledger for agents that retain each rumor for at least `retention`.
    #[must_use]
    pub fn new(retention: Duration) -> Self {
        Self { retention, network: Presence::default(), subscribers: Vec::new(), published: HashMap::new() }
    }

    /// Returns when an instance was active.
    #[must_use]
    pub fn presence_of(&self, instance: usize) -> &Presence {
        &self.subscribers[instance].presence
    }

    /// Adds an instance of an agent. Returns the number that identifies the instance in the other methods.
    pub fn add_instance(&mut self, now: Duration) -> usize {
        self.subscribers.push(Subscriber { presence: Presence::new(now), ..Subscriber::default() });
        self.subscribers.len() - 1
    }

    /// Returns the record of when an instance was active.
    pub fn presence(&mut self, instance: usize) -> &mut Presence {
        &mut self.subscribers[instance].presence
    }

    /// Records that the agent has joined and subscribed.
    pub fn subscribed(&mut self, instance: usize, now: Duration) {
        self.subscribers[instance].since = Some(now);
    }

    /// Whether every agent has joined the cluster and subscribed to all rumors after each of its starts.
    #[must_use]
    pub fn have_all_subscribed(&self) -> bool {
        self.subscribers.iter().all(|subscriber| subscriber.since.is_some())
    }

    /// Records that an agent has published a rumor.
    pub fn published(&mut self, by: usize, rumor: Rumor, at: Duration) {
        self.published.insert(rumor, Publication { by, at });
    }

    /// Returns how many rumors were published so far.
    #[must_use]
    pub fn publications(&self) -> u64 {
        self.published.len() as u64
    }

    /// Records that an agent has received a rumor.
    pub fn received(&mut self, instance: usize, rumor: Rumor, at: Duration) {
        self.subscribers[instance].received.entry(rumor).or_insert((0, at)).0 += 1;
    }

    /// Records that an agent reported rumors of one publisher as lost: those with the sequence numbers `from` to `to`.
    /// `boot` is the low half of the publisher's boot id, a random number that changes at each start.
    pub fn lost(&mut self, instance: usize, boot: u32, (from, to): (u64, u64), at: Duration) {
        self.subscribers[instance].lost.extend((from..=to).take(LOST_MAX).map(|sequence| ((boot, sequence), at)));
    }

    /// Records that an agent dropped this many lines, because this program did not read the agent's subscription in
    /// time.
    pub fn unread(&mut self, instance: usize, lines: u64) {
        self.subscribers[instance].unread += lines;
    }

    /// Whether an agent that published a rumor or wrote a key at the time `at` kept running for long enough to send it
    /// to other members, with the network whole.
    #[must_use]
    pub fn was_sent(&self, by: usize, at: Duration) -> bool {
        [&self.subscribers[by].presence, &self.network].iter().all(|it| it.ran_throughout(at, at + SENT_WITHIN))
    }

    /// Whether each running agent has received every rumor that it can get, or a report that the rumor is lost.
    #[must_use]
    pub fn is_complete(&self, now: Duration) -> bool {
        let mut running = self.subscribers.iter().enumerate().filter(|(_, it)| !it.presence.has_ended());
        running.all(|(instance, subscriber)| {
            self.published.iter().all(|(rumor, publication)| {
                !subscriber.lacks(*rumor, publication, instance)
                    || !self.is_due(subscriber, *rumor, publication, now + REPAIRED_WITHIN)
            })
        })
    }

    /// Compares the published rumors with those that each agent received. Returns the number of errors of each kind.
    #[must_use]
    pub fn verdict(&self, now: Duration) -> Verdict {
        let mut verdict = Verdict { published: self.published.len() as u64, ..Verdict::default() };
        verdict.unsent = self.published.values().filter(|p| !self.was_sent(p.by, p.at)).count() as u64;
        for (instance, subscriber) in self.subscribers.iter().enumerate() {
            verdict.unread += subscriber.unread;
            for (rumor, (times, _)) in &subscriber.received {
                verdict.received += u64::from(*times);
                verdict.repeated += u64::from(times - 1);
                if *times > 1 {
                    verdict.example(format_args!("instance {instance} received {rumor:08x?} {times} times"));
                }
            }
            for (rumor, publication) in &self.published {
                let Publication { by, at } = publication;
                let has_run = subscriber.presence.running_time(*at, now) >= DELIVERED_WITHIN;
                if !has_run
                    || !subscriber.lacks(*rumor, publication, instance)
                    || !self.is_due(subscriber, *rumor, publication, now)
                {
                    continue;
                }
                let is_late = self.subscribers[*by].presence.has_ended()
                    && !self.met_a_holder(subscriber, *rumor, publication, *at + self.retention, GLIMPSE);
                verdict.missing += 1;
                verdict.missing_after_retention += u64::from(is_late);
                // The rarer kind must find room among the examples.
                if !is_late || verdict.missing_after_retention <= 2 {
                    let when = if is_late { "; it was away for the whole retention" } else { "" };
                    verdict.example(format_args!(
                        "instance {instance} lacks {rumor:08x?}, which instance {by} published after {at:.1?}{when}"
                    ));
                }
            }
            for (rumor, at) in &subscriber.lost {
                match self.why_loss_is_false(subscriber, *rumor, *at) {
                    None => verdict.losses += 1,
                    Some(why) => {
                        verdict.false_losses += 1;
                        verdict.example(format_args!(
                            "instance {instance} reported {rumor:08x?} as lost after {at:.1?}, but {why}"
                        ));
                    }
                }
            }
        }
        verdict
    }

    /// Whether a subscriber has had the time, until `now`, to receive a rumor or to learn of its loss.
    fn is_due(&self, subscriber: &Subscriber, rumor: Rumor, publication: &Publication, now: Duration) -> bool {
        let Publication { by, at } = *publication;
        let is_plain = self.was_sent(by, at)
            && self.network.ran_throughout(at, now)
            && subscriber.presence.running_time(at, now) >= DELIVERED_WITHIN;
        is_plain || self.met_a_holder(subscriber, rumor, publication, now, REPAIRED_WITHIN)
    }

    /// Whether the subscriber and an agent that had the rumor ran together for `length` before `until`, with
    /// the network whole.
    fn met_a_holder(
        &self,
        subscriber: &Subscriber,
        rumor: Rumor,
        publication: &Publication,
        until: Duration,
        length: Duration,
    ) -> bool {
        self.subscribers.iter().enumerate().any(|(instance, holder)| {
            let received = holder.received.get(&rumor).map(|(_, at)| *at);
            let since = if instance == publication.by { Some(publication.at) } else { received };
            let all = [&subscriber.presence, &holder.presence, &self.network];
            since.is_some_and(|since| ran_together(&all, since, until, length))
        })
    }

    /// Returns why it was wrong to report a rumor as lost at the time `at`, or `None` if it may have been right.
    fn why_loss_is_false(&self, subscriber: &Subscriber, rumor: Rumor, at: Duration) -> Option<&'static str> {
        let Some(publication) = self.published.get(&rumor) else { return Some("no agent published it") };
        if subscriber.received.contains_key(&rumor) {
            return Some("it has received it");
        }
        if publication.at + SUBSCRIBED_BEFORE < subscriber.presence.started() {
            return Some("it was published before the instance started");
        }
        let retained_until = publication.at + self.retention;
        if at < retained_until
            && self.was_sent(publication.by, publication.at)
            && self.network.ran_throughout(publication.at, at)
        {
            return Some("it was sent, and the others still retained it");
        }
        let met = self.met_a_holder(subscriber, rumor, publication, at.min(retained_until), DELIVERED_WITHIN);
        met.then_some("it could have fetched it from another agent")
    }
}

impl Subscriber {
    /// Whether this instance should have received a rumor, but received neither the rumor nor a report of its loss.
    fn lacks(&self, rumor: Rumor, publication: &Publication, instance: usize) -> bool {
        publication.by != instance
            && self.since.is_some_and(|since| since + SUBSCRIBED_BEFORE <= publication.at)
            && !self.received.contains_key(&rumor)
            && !self.lost.contains_key(&rumor)
    }
}

impl Verdict {
    fn example(&mut self, example: std::fmt::Arguments<'_>) {
        if self.examples.len() < EXAMPLES_MAX {
            self.examples.push(example.to_string());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn s(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    /// Returns a ledger with a publisher and a subscriber that run from the start. The publisher publishes one rumor
    /// after 10 s.
    fn two() -> Ledger {
        let mut ledger = Ledger::new(s(60));
        for instance in 0..2 {
            assert_eq!(ledger.add_instance(s(0)), instance);
            ledger.subscribed(instance, s(1));
        }
        ledger.published(0, (7, 1), s(10));
        ledger
    }

    fn faults(ledger: &Ledger) -> (u64, u64, u64) {
        let verdict = ledger.verdict(s(100));
        assert_eq!(verdict.examples.is_empty(), verdict.repeated + verdict.missing + verdict.false_losses == 0);
        (verdict.repeated, verdict.missing, verdict.false_losses)
    }

    #[test]
    fn one_delivery_is_correct() {
        let mut ledger = two();
        ledger.received(1, (7, 1), s(11));
        assert_eq!(faults(&ledger), (0, 0, 0));
    }

    #[test]
    fn repeated_deliveries_are_counted() {
        let mut ledger = two();
        (0..2).for_each(|_| ledger.received(1, (7, 1), s(11)));
        assert_eq!(faults(&ledger), (1, 0, 0));
    }

    #[test]
    fn missing_rumors_count_if_publisher_survived() {
        let mut ledger = two();
        assert_eq!(faults(&ledger), (0, 1, 0));
        ledger.presence(0).end(s(12));
        assert_eq!(faults(&ledger), (0, 0, 0));
    }

    #[test]
    fn newcomers_and_leavers_may_miss_rumors() {
        let mut ledger = two();
        ledger.received(1, (7, 1), s(11));
        let late = ledger.add_instance(s(9));
        ledger.subscribed(late, s(11));
        let gone = ledger.add_instance(s(0));
        ledger.subscribed(gone, s(1));
        ledger.presence(gone).end(s(20));
        assert_eq!(faults(&ledger), (0, 0, 0));
    }

    #[test]
    fn false_losses_are_counted() {
        let mut ledger = two();
        ledger.lost(1, 7, (1, 1), s(15));
        assert_eq!(faults(&ledger), (0, 0, 1), "the publisher had it");
        ledger.received(1, (7, 1), s(11));
        assert_eq!(faults(&ledger), (0, 0, 1), "it came");
        ledger.lost(1, 7, (2, 3), s(15));
        assert_eq!(faults(&ledger), (0, 0, 3), "nobody published 2 and 3");
        let late = ledger.add_instance(s(12));
        ledger.subscribed(late, s(13));
        ledger.lost(late, 7, (1, 1), s(15));
        assert_eq!(faults(&ledger), (0, 0, 4), "it was from before its time");
    }

    #[test]
    fn publisher_crashes_explain_losses() {
        let mut ledger = two();
        ledger.presence(0).end(s(11));
        ledger.lost(1, 7, (1, 1), s(15));
        assert_eq!(faults(&ledger), (0, 0, 0));
    }

    /// Returns the ledger of [`two`] with a third agent that receives the rumor. The network is cut from 9 s until
    /// `healed`, and the publisher ends before that.
    fn cut_until(healed: u64) -> Ledger {
        let mut ledger = two();
        ledger.network.pause(s(9));
        ledger.network.resume(s(healed));
        ledger.presence(0).end(s(14));
        let holder = ledger.add_instance(s(0));
        ledger.subscribed(holder, s(1));
        ledger.received(holder, (7, 1), s(10));
        ledger
    }

    #[test]
    fn after_a_cut_a_rumor_is_due_if_a_holder_lives() {
        let mut ledger = cut_until(15);
        assert_eq!(faults(&ledger), (0, 1, 0));
        assert!(!ledger.is_complete(s(16)));
        ledger.presence(2).end(s(20));
        assert_eq!(faults(&ledger), (0, 0, 0));
    }

    #[test]
    fn only_a_cut_that_outlasts_the_retention_explains_a_loss() {
        for (healed, false_losses) in [(15, 1), (65, 0)] {
            let mut ledger = cut_until(healed);
            ledger.lost(1, 7, (1, 1), s(75));
            assert_eq!(faults(&ledger), (0, 0, false_losses), "healed after {healed} s");
        }
    }

    #[test]
    fn rumors_missed_for_the_whole_retention_are_told_apart() {
        for (healed, late) in [(65, 0), (66, 1)] {
            let verdict = cut_until(healed).verdict(s(100));
            assert_eq!((verdict.missing, verdict.missing_after_retention), (1, late), "healed after {healed} s");
        }
    }
}
