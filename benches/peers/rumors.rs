//! The benchmarks for rumors with payloads of 64 bytes. They measure how long a node takes to receive new rumors, to
//! receive known ones, and to forward rumors as often as its library does.
//!
//! bruit pushes an urgent rumor to four other members at once, and then gossips digests in rounds. A member that the
//! push has missed requests the rumor. foca sends each broadcast a fixed number of times to random members. A member to
//! which none of these copies is sent never receives the broadcast.

use crate::report::Row;
use crate::series::Series;
use crate::side::{Engine, Sent, hear, measured};

/// The number of samples of each task in one repetition.
const SAMPLES: usize = 10;
/// The number of datagrams with rumors in one sample.
const DATAGRAMS: usize = 4;
/// The number of datagrams that are received before the measurement. They hold more rumors than either engine
/// remembers.
const WARM_UP: usize = 1_200;

/// The publishers of the rumors in one datagram. bruit sends a digest for each publisher (the origin of its rumors), so
/// its cost depends on their number. foca's broadcasts have no publisher.
#[derive(Clone, Copy)]
pub enum Publishers {
    /// Each rumor has another publisher.
    Many,
    /// All rumors have the same publisher.
    One,
}

/// An engine that receives rumors and forwards them.
pub trait Teller: Engine {
    /// The number of rumors in a full datagram.
    const IN_FULL: usize;

    /// Makes an engine that knows `members` members, itself included, and has nothing to send.
    fn quiet(members: usize, publishers: Publishers) -> Self;

    /// Writes `count` datagrams from random members, each full of new rumors.
    fn rumors(&mut self, count: usize) -> Self::Batch;

    /// Lets time pass until the engine has nothing more to send about the received rumors. Counts the datagrams that it
    /// sends until then.
    fn follow(&mut self, sent: &mut Sent);

    /// Returns the number of new rumors received so far.
    fn new_ones(&self) -> u64;

    /// Returns the number of rumor copies sent so far. A datagram with three rumors counts as three copies.
    fn copies(&self) -> u64;
}

/// One engine, the datagrams with known rumors that it receives repeatedly, and its results.
pub struct Telling<T: Teller> {
    engine: T,
    known_ones: T::Batch,
    known: Series,
    new: Series,
    passed_on: Series,
    told_out: Series,
    copies: u64,
}

impl<T: Teller> Telling<T> {
    /// Makes an engine that has heard more rumors than it remembers.
    pub fn new(members: usize, publishers: Publishers) -> Self {
        let mut engine = T::quiet(members, publishers);
        for _ in 0..WARM_UP / DATAGRAMS {
            let rumors = engine.rumors(DATAGRAMS);
            hear(&mut engine, &rumors);
        }
        let known_ones = engine.rumors(DATAGRAMS);
        let [known, new, passed_on, told_out] = std::array::from_fn(|_| Series::default());
        Self { engine, known_ones, known, new, passed_on, told_out, copies: 0 }
    }

    /// Runs each task [`SAMPLES`] times.
    pub fn repetition(&mut self) {
        let rumors = DATAGRAMS * T::IN_FULL;
        // Run once without measuring, to fill the caches, and to make the rumors known again if the engine has
        // forgotten them.
        hear(&mut self.engine, &self.known_ones);
        let before = self.engine.new_ones();
        for _ in 0..SAMPLES {
            // Known rumors leave nothing to send, so no time passes between the samples.
            self.known.add(measured(|_| self.engine.hear(&self.known_ones)), rumors);
        }
        assert_eq!(self.engine.new_ones(), before, "none was new");
        for batch in (0..SAMPLES).map(|_| self.engine.rumors(DATAGRAMS)).collect::<Vec<_>>() {
            self.new.add(hear(&mut self.engine, &batch), rumors);
        }
        let copies = self.engine.copies();
        for batch in (0..SAMPLES).map(|_| self.engine.rumors(DATAGRAMS)).collect::<Vec<_>>() {
            let at_once = measured(|sent| self.engine.serve(&batch, sent));
            let later = measured(|sent| self.engine.follow(sent));
            self.passed_on.add(at_once, rumors);
            self.told_out.add(at_once.and(later), rumors);
        }
        self.copies += self.engine.copies() - copies;
        assert_eq!(self.engine.new_ones() - before, (2 * SAMPLES * rumors) as u64, "all were new");
    }

    /// Returns the number of copies sent of one rumor.
    fn copies(&self) -> f64 {
        self.copies as f64 / self.passed_on.units()
    }

    fn copy_ns(&self) -> f64 {
        (self.passed_on.median() - self.new.median()) / self.copies()
    }

    /// Returns the number of bytes per rumor in a full datagram.
    fn wire_bytes(&self) -> f64 {
        let full = T::extent(&self.known_ones);
        full.bytes as f64 / full.datagrams as f64 / T::IN_FULL as f64
    }
}

/// Returns the results of both engines, one row for each quantity. `one_publisher` has the results of bruit if all rumors
/// of a datagram have the same publisher.
pub fn rows<B: Teller, F: Teller>(bruit: &Telling<B>, one_publisher: &Telling<B>, foca: &Telling<F>) -> Vec<Row> {
    let ns = |task, bruit: &Series, foca: &Series| Row::cost(task, "ns", bruit.median(), foca.median());
    let allocations =
        |task, bruit: &Series, foca: &Series| Row::cost(task, "allocations", bruit.allocations(), foca.allocations());
    vec![
        ns("a known rumor in", &bruit.known, &foca.known),
        allocations("a known rumor in", &bruit.known, &foca.known),
        ns("a new rumor in", &bruit.new, &foca.new),
        allocations("a new rumor in", &bruit.new, &foca.new),
        ns("in and passed on", &bruit.passed_on, &foca.passed_on),
        Row::cost("the same, copies sent", "copies", bruit.copies(), foca.copies()),
        Row::cost("the same, per copy out", "ns", bruit.copy_ns(), foca.copy_ns()),
        ns("in, passed on, told out", &bruit.told_out, &foca.told_out),
        allocations("in, passed on, told out", &bruit.told_out, &foca.told_out),
        Row::cost("the same, sent", "bytes", bruit.told_out.sent_bytes(), foca.told_out.sent_bytes()),
        ns("known, of one publisher", &one_publisher.known, &foca.known),
        ns("new, of one publisher", &one_publisher.new, &foca.new),
        ns("told out, of one publisher", &one_publisher.told_out, &foca.told_out),
        Row::gain("rumors in a full datagram", "rumors", B::IN_FULL as f64, F::IN_FULL as f64),
        Row::cost("one in a full datagram", "bytes", bruit.wire_bytes(), foca.wire_bytes()),
    ]
}
