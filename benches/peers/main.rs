//! Compares bruit with other libraries: all do the same work, side by side in one run. `docs/benchmarks.md` describes
//! the comparison.
//!
//! ```text
//! cargo run --release -p bruit-benches --features peers [-- [--json] [--state] [--repetitions R]]
//! ```
//! The libraries take turns in each task, so that other work on the machine disturbs all of them alike. Each task runs
//! `R` times (default: 31), and the medians are printed. `--state` compares only replicated state, with chitchat.

mod bruit_rumors;
mod bruit_side;
mod bruit_state;
mod calls;
mod chitchat_state;
mod codec;
mod foca_rumors;
mod foca_side;
mod heard;
mod report;
mod rumors;
mod series;
mod side;
mod states;
#[path = "../support/mod.rs"]
mod support;

use bruit_rumors::BruitRumors;
use bruit_side::BruitSide;
use foca_rumors::FocaRumors;
use foca_side::FocaSide;
// Only a bench needs this crate, but a dependency for development cannot be optional.
#[cfg(feature = "instructions")]
use gungraun as _;
use report::{Row, Table};
use rumors::{Publishers, Telling};
use series::Series;
use side::{Side, hear, sends, serve};
use support::allocations::Counting;

#[global_allocator]
static COUNTING: Counting = Counting;

const SIZES: [usize; 3] = [100, 1_000, 3_000];
/// The number of pings in one sample, and the number of samples of each task. Samples are short, so that other
/// processes interrupt few of them.
const PINGS: usize = 200;
const SAMPLES: usize = 10;

/// Two engines of one library: `quiet` has nothing to send, `loud` has updates to send. `pings` and `known` are
/// datagrams that `quiet` can receive repeatedly. The other fields are the results.
struct Pair<S: Side> {
    quiet: S,
    pings: S::Batch,
    known: S::Batch,
    loud: S,
    members: usize,
    ping: Series,
    redundant: Series,
    news: Series,
    fill: Series,
}

impl<S: Side> Pair<S> {
    fn new(members: usize) -> Self {
        let mut quiet = S::quiet(members);
        let pings = quiet.pings(PINGS);
        let known = quiet.redundant(1);
        let loud = S::quiet(members);
        let [ping, redundant, news, fill] = std::array::from_fn(|_| Series::default());
        Self { quiet, pings, known, loud, members, ping, redundant, news, fill }
    }

    fn repetition(&mut self) {
        // Run once without measuring, to fill the caches after the other engine has used them.
        serve(&mut self.quiet, &self.pings);
        for _ in 0..SAMPLES {
            let cost = serve(&mut self.quiet, &self.pings);
            assert_eq!(cost.sent.datagrams as usize, PINGS, "an ack for each ping");
            self.ping.add(cost, PINGS);
        }
        hear(&mut self.quiet, &self.known);
        for _ in 0..SAMPLES {
            let cost = hear(&mut self.quiet, &self.known);
            self.redundant.add(cost, self.quiet.updates_in());
        }
        // Fill the queue first, so that an update about each member is already in it.
        self.load();
        for news in (0..SAMPLES).map(|_| self.loud.news(1)).collect::<Vec<_>>() {
            let cost = hear(&mut self.loud, &news);
            self.news.add(cost, self.loud.updates_in());
        }
        self.load();
        // An update leaves the queue after it was sent `sends` times, and a datagram has room for about 110 updates.
        // Send only half as many datagrams as it takes until the first update leaves.
        let datagrams = ((self.members - 1) * sends(self.members) / 2 / 110).clamp(1, SAMPLES);
        for ping in (0..datagrams).map(|_| self.loud.pings(1)).collect::<Vec<_>>() {
            let cost = serve(&mut self.loud, &ping);
            assert_eq!(cost.sent.datagrams, 1, "an ack for the ping");
            self.fill.add(cost, 1);
        }
    }

    /// Fills the queue with an update about each member.
    fn load(&mut self) {
        self.loud.load();
        self.loud.tidy();
    }

    fn ping_and_ack_bytes(&self) -> f64 {
        let pings = S::extent(&self.pings);
        pings.bytes as f64 / pings.datagrams as f64 + self.ping.sent_bytes()
    }

    fn updates_told(&self) -> f64 {
        S::updates_told(self.fill.sent_bytes() as usize) as f64
    }
}

fn compare(members: usize, repetitions: usize) -> Table {
    let mut bruit = Pair::<BruitSide>::new(members);
    let mut foca = Pair::<FocaSide>::new(members);
    let [mut many, mut one] =
        [Publishers::Many, Publishers::One].map(|publishers| Telling::<BruitRumors>::new(members, publishers));
    let mut broadcasts = Telling::<FocaRumors>::new(members, Publishers::Many);
    for _ in 0..repetitions {
        bruit.repetition();
        foca.repetition();
        many.repetition();
        broadcasts.repetition();
        one.repetition();
    }
    let mut rows = rows(members, &bruit, &foca);
    rows.extend(rumors::rows(&many, &one, &broadcasts));
    Table { peer: "foca", members, rows }
}

fn rows(members: usize, bruit: &Pair<BruitSide>, foca: &Pair<FocaSide>) -> Vec<Row> {
    let ns = |task, bruit: &Series, foca: &Series| Row::cost(task, "ns", bruit.median(), foca.median());
    let allocations =
        |task, bruit: &Series, foca: &Series| Row::cost(task, "allocations", bruit.allocations(), foca.allocations());
    let (told, told_by_foca) = (bruit.updates_told(), foca.updates_told());
    let per_update = [bruit.fill.median() / told, foca.fill.median() / told_by_foca];
    let memory = |task, tell| {
        let [ours, theirs] = [BruitSide::bytes_per_member(members, tell), FocaSide::bytes_per_member(members, tell)];
        Row::cost(task, "bytes", ours, theirs)
    };
    vec![
        ns("ping in, ack out", &bruit.ping, &foca.ping),
        allocations("ping in, ack out", &bruit.ping, &foca.ping),
        Row::cost("ping and ack", "bytes", bruit.ping_and_ack_bytes(), foca.ping_and_ack_bytes()),
        ns("a known update in", &bruit.redundant, &foca.redundant),
        allocations("a known update in", &bruit.redundant, &foca.redundant),
        ns("a new update in", &bruit.news, &foca.news),
        allocations("a new update in", &bruit.news, &foca.news),
        ns("ping in, full ack out", &bruit.fill, &foca.fill),
        allocations("ping in, full ack out", &bruit.fill, &foca.fill),
        Row::cost("the same, per update out", "ns", per_update[0], per_update[1]),
        Row::gain("updates in a full ack", "updates", told, told_by_foca),
        Row::cost("the longest call", "us", longest_call::<BruitSide>(members), longest_call::<FocaSide>(members)),
        memory("a member, nothing to tell", false),
        memory("a member, all to be told", true),
    ]
}

fn longest_call<S: Side>(members: usize) -> f64 {
    calls::longest(|calls| S::quiet(members).storm(calls))
}

fn main() -> std::process::ExitCode {
    let (mut json, mut state_alone) = (false, false);
    let mut repetitions = 31;
    let mut args = std::env::args().skip(1);
    while let Some(arg) = args.next() {
        match arg.as_str() {
            "--json" => json = true,
            "--version" => {
                println!("foca {} and chitchat {}", locked_version("foca"), locked_version("chitchat"));
                return std::process::ExitCode::SUCCESS;
            }
            "--state" => state_alone = true,
            "--repetitions" => match args.next().and_then(|n| n.parse().ok()).filter(|n| (1..=10_000).contains(n)) {
                Some(n) => repetitions = n,
                None => return usage("--repetitions takes a number from 1 to 10000"),
            },
            other => return usage(&format!("{other} is not known")),
        }
    }
    let sizes = if state_alone { &[][..] } else { &SIZES[..] };
    let mut tables: Vec<Table> = sizes.iter().map(|&members| compare(members, repetitions)).collect();
    tables.extend(states::SIZES.iter().map(|&members| states::compare(members, repetitions)));
    if json {
        println!("{}", report::json(&tables));
    } else {
        print!("{}", report::text(&tables));
    }
    std::process::ExitCode::SUCCESS
}

/// Returns the version of a package with which this program was built.
fn locked_version(package: &str) -> &'static str {
    let entry = include_str!("../../Cargo.lock").split_once(&format!("name = \"{package}\"\nversion = \""));
    entry.and_then(|(_, rest)| rest.split('"').next()).unwrap_or("?")
}

fn usage(why: &str) -> std::process::ExitCode {
    eprintln!("peers: {why}\nusage: peers [--version] [--json] [--state] [--repetitions R]");
    std::process::ExitCode::from(2)
}
