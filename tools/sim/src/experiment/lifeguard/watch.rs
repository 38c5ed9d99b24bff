//! Counts how often members conclude that others are dead, and measures how long the detection of a blocked member
//! takes. A blocked member neither sends nor receives datagrams.

use std::collections::BTreeMap;

use bruit::{Event, Incarnation, Instant, MemberRef, NodeId};

use super::Figures;
use crate::{HostId, Observer, Passing};

/// An observer of a cluster in which the first `blocked` hosts are blocked from time to time.
#[derive(Debug)]
pub struct DetectionWatch {
    pub figures: Figures,
    /// The host number of each node, sorted by node id.
    hosts: Vec<(NodeId, u32)>,
    blocked_hosts: u32,
    /// The time since which hosts are blocked; `None` while all hosts run normally.
    block_began: Option<Instant>,
    /// All suspicions of hosts that are blocked from time to time, by host and suspected incarnation.
    suspicions: BTreeMap<(u32, Incarnation), Suspicion>,
}

/// A suspicion of a host that is blocked from time to time.
#[derive(Debug)]
struct Suspicion {
    /// The time since which the host had been blocked when it was first suspected; `None` if it was not blocked then.
    blocked_at: Option<Instant>,
    /// Whether each host considers the suspect dead, by host index. Always `false` for hosts that are blocked from time
    /// to time.
    declared_by: Vec<bool>,
}

impl DetectionWatch {
    /// Creates an observer for nodes with these names, in the order of the hosts.
    pub fn new<'a>(names: impl Iterator<Item = &'a str>, blocked: u32) -> Self {
        let mut hosts: Vec<_> = names.map(NodeId::from_name).zip(0..).collect();
        hosts.sort_unstable();
        Self {
            figures: Figures::default(),
            hosts,
            blocked_hosts: blocked,
            block_began: None,
            suspicions: BTreeMap::new(),
        }
    }

    /// Notes that some hosts are blocked from now on: they neither send nor receive datagrams.
    pub fn on_block(&mut self, now: Instant) {
        self.block_began = Some(now);
    }

    /// Notes that no host is blocked any more.
    pub fn on_free(&mut self) {
        self.block_began = None;
    }

    /// Returns the suspicion of this incarnation of a host. Begins a new one if there is none.
    fn suspicion_or_new(&mut self, member: u32, incarnation: Incarnation) -> &mut Suspicion {
        let (blocked_at, declarers) = (self.block_began, self.hosts.len());
        let begin = || Suspicion { blocked_at, declared_by: vec![false; declarers] };
        self.suspicions.entry((member, incarnation)).or_insert_with(begin)
    }

    /// Notes that some member suspects `member`.
    fn on_suspicion(&mut self, member: u32, incarnation: Incarnation) {
        if member < self.blocked_hosts {
            self.suspicion_or_new(member, incarnation);
        }
    }

    /// Notes that `declarer` considers `member` dead.
    fn on_death(&mut self, at: Instant, declarer: u32, (member, incarnation): (u32, Incarnation)) {
        let healthy = declarer >= self.blocked_hosts;
        if member >= self.blocked_hosts {
            self.figures.false_positives += 1;
            self.figures.false_positives_at_healthy += u64::from(healthy);
            return;
        }
        if !healthy {
            return;
        }
        let suspicion = self.suspicion_or_new(member, incarnation);
        let Some(blocked_at) = suspicion.blocked_at else { return };
        if core::mem::replace(&mut suspicion.declared_by[declarer as usize], true) {
            return;
        }
        let took = at.since(blocked_at).as_micros() as f64 / 1e3;
        let declarer_count = suspicion.declared_by.iter().filter(|declared| **declared).count();
        if declarer_count == 1 {
            self.figures.first_detected_ms.push(took);
        }
        if declarer_count == self.hosts.len() - self.blocked_hosts as usize {
            self.figures.all_detected_ms.push(took);
        }
    }

    fn host_of(&self, member: &MemberRef) -> Option<u32> {
        let found = self.hosts.binary_search_by_key(&member.id, |(id, _)| *id).ok()?;
        Some(self.hosts[found].1)
    }
}

impl Observer for DetectionWatch {
    fn sent(&mut self, passing: &Passing<'_>) {
        self.figures.messages += 1;
        self.figures.bytes += passing.bytes.len() as u64;
    }

    fn event(&mut self, at: Instant, host: HostId, event: &Event) {
        let (Event::Suspected(member) | Event::Failed(member)) = event else { return };
        let Some(accused) = self.host_of(member) else { return };
        if let Event::Failed(_) = event {
            self.on_death(at, host.index() as u32, (accused, member.incarnation));
        } else {
            self.on_suspicion(accused, member.incarnation);
        }
    }
}

#[cfg(test)]
mod tests {
    use bruit::Span;

    use super::*;

    #[test]
    fn verdicts_are_classified_by_both_members() {
        let mut watch = DetectionWatch::new(["a", "b", "c", "d"].into_iter(), 2);
        let at = |ms| Instant::ZERO + Span::millis(ms);
        let verdict = |watch: &mut DetectionWatch, ms, declarer, member| {
            watch.on_death(at(ms), declarer, (member, Incarnation::FIRST))
        };
        watch.on_block(at(100));
        // None of these three verdicts counts as a detection. In the first two the accused member is healthy, and in
        // the third the accuser itself is blocked.
        [(0, 2), (3, 2), (0, 1)].into_iter().for_each(|(declarer, member)| verdict(&mut watch, 150, declarer, member));
        // Both healthy members declare a blocked one failed, one of them twice.
        [(200, 2), (250, 2), (300, 3)].into_iter().for_each(|(ms, declarer)| verdict(&mut watch, ms, declarer, 0));
        watch.on_free();
        verdict(&mut watch, 400, 2, 1);
        let figures = &watch.figures;
        assert_eq!((figures.false_positives, figures.false_positives_at_healthy), (2, 1));
        assert_eq!((&figures.first_detected_ms[..], &figures.all_detected_ms[..]), (&[100.0][..], &[200.0][..]));
    }

    #[test]
    fn detection_is_timed_from_the_block() {
        let mut watch = DetectionWatch::new(["a", "b", "c"].into_iter(), 1);
        let at = |ms| Instant::ZERO + Span::millis(ms);
        let [first, second, third] = [0, 1, 2].map(|n| (0, Incarnation::new(1, n)));
        watch.on_block(at(100));
        watch.on_suspicion(first.0, first.1);
        watch.on_free();
        // The suspect does not refute. One member declares it failed while the suspect is blocked again, the other
        // member after that.
        watch.on_block(at(1_000));
        watch.on_suspicion(first.0, first.1);
        watch.on_death(at(1_020), 1, first);
        watch.on_free();
        watch.on_death(at(2_000), 2, first);
        // The suspect has refuted and is suspected again. Only one member declares it failed.
        watch.on_block(at(3_000));
        watch.on_suspicion(second.0, second.1);
        watch.on_death(at(3_500), 1, second);
        watch.on_free();
        // This suspicion begins while the suspect is not blocked, so its detection does not count.
        watch.on_suspicion(third.0, third.1);
        watch.on_block(at(4_000));
        watch.on_death(at(4_010), 1, third);
        let figures = &watch.figures;
        assert_eq!(
            (&figures.first_detected_ms[..], &figures.all_detected_ms[..]),
            (&[920.0, 500.0][..], &[1_900.0][..])
        );
    }
}
