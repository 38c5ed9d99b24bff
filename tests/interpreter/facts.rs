//! The commands of test scripts that print facts without times, so that many seeds give the same answer. Scenarios use
//! them to say what must hold, and to show that they have met their case.

use bruit::{Instant, NodeId};
use bruit_histories::check::Coverage;
use bruit_sim::{HostId, Observer};

use super::{Interpreter, Printed, after, number};

/// The groups of a [`Coverage`] in which a name has no row until it is counted.
const SPARSE_GROUPS: [&str; 5] = ["event", "folder", "promise", "shared", "crash_in_fold"];

impl Interpreter {
    /// Prints whether a count of the [`Coverage`] is above 0, or above the number after `over`.
    pub(super) fn raised(&mut self, rest: &[&str]) -> Printed {
        let (group, name) = rest.first().and_then(|mark| mark.split_once('.')).ok_or("say: GROUP.NAME")?;
        let coverage = match after(rest, "at") {
            Some(host) => self.coverage_at(self.host(&[host], 0)?),
            None => self.coverage(),
        };
        let count = match coverage.rows().into_iter().find(|row| (row.0, row.1) == (group, name)) {
            Some((.., count)) => count,
            None if SPARSE_GROUPS.contains(&group) => 0,
            None => return Err(format!("{group}.{name} is not counted")),
        };
        Ok(yes_or_no(count > after(rest, "over").map_or(Ok(0), number)?.into()))
    }

    /// Prints how a node holds some members: each with its state and its generation.
    pub(super) fn sees(&mut self, rest: &[&str]) -> Printed {
        let host = self.host(rest, 0)?;
        let node = self.world().node(host).ok_or("it is down")?;
        let line = |name| match node.member(NodeId::from_name(name)) {
            Some(member) => format!("{name} {} in generation {}", member.state.name(), member.incarnation.generation()),
            None => format!("{name} unknown"),
        };
        Ok(rest.get(1).ok_or("which members?")?.split(',').map(line).collect())
    }

    /// Prints whether a node is ready, is stranded, or holds a valid fence.
    pub(super) fn is(&mut self, rest: &[&str]) -> Printed {
        let host = self.host(rest, 0)?;
        let now = Instant::ZERO + self.world().clock(host);
        let node = self.world().node(host).ok_or("it is down")?;
        Ok(yes_or_no(match rest[1..] {
            ["ready"] => node.is_ready(),
            ["stranded"] => node.stranded().is_some(),
            ["fenced"] => node.fence_deadline() > now,
            _ => return Err("ready, stranded or fenced?".to_owned()),
        }))
    }

    /// Returns the counts of all processes that have run.
    fn coverage(&mut self) -> Coverage {
        let world = &*self.world();
        let mut coverage = world.observer.1.clone();
        coverage.finish(world);
        coverage
    }

    /// Returns the counts of the events and notices of a host, and the counters of its present process.
    fn coverage_at(&mut self, host: HostId) -> Coverage {
        let (world, mut coverage) = (&*self.world(), Coverage::default());
        world.events(host).for_each(|(at, event)| coverage.event(at, host, &event));
        world.notices(host).for_each(|(at, notice)| coverage.noticed(at, host, &notice));
        if let Some(node) = world.node(host) {
            // A coverage takes the counters of a single node only when that node ends.
            coverage.crashed(world.now(), host, node);
        }
        coverage
    }
}

fn yes_or_no(holds: bool) -> Vec<String> {
    vec![if holds { "yes" } else { "no" }.to_owned()]
}
