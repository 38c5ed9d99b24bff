//! Tests clusters in which half of the nodes have another value of one setting. They must work like any other cluster.
mod places;
mod support;

use bruit::{Config, Limits, Mode, Rule, RumorStart, Sends};
use core::time::Duration;
use support::{QUIET, QUIET_IF_FULL, Settings, play};

/// The name of a setting, and a function that gives it an unusual value.
type Case = (&'static str, fn(&mut Settings));

macro_rules! cases {
    (protocol { $($p:ident = $pv:expr,)+ } limits { $($l:ident = $lv:expr,)+ }) => {
        const CASES: &[Case] = &[
            $((concat!("protocol.", stringify!($p)), |s| s.config.$p = $pv),)+
            $((concat!("limits.", stringify!($l)), |s| s.limits.$l = $lv),)+
        ];
        /// If a field of `Config` or `Limits` is not tested, this line does not compile.
        const _: fn(Config, Limits) = |Config { $($p: _,)+ }, Limits { $($l: _,)+ }| ();
    };
}

const fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

cases! {
    protocol {
    probe_interval = ms(4_000),
    helpers = 0,
    direct_pings = 1,
    helper_rounds = 1,
    helper_nacks = false,
    ack_floor = ms(10),
    ack_prior = ms(450),
    ack_ceiling = ms(900),
    pause_to_forgive = ms(5_000),
    suspect_first = false,
    suspicion_factor = 10,
    confirmations = 0,
    accusers = 0,
    volunteers = 5,
    loud_suspicions = true,
    buddy = false,
    any_proof = false,
    health_max = 0,
    lag_tolerance = ms(200),
    lag_grace = false,
    kernel_evidence = false,
    gossip_interval = ms(800),
    fanout = 1,
    expected_loss_permille = 600,
    one_miss_in = 1,
    sends = Sends::Times(2),
    gossip_phase = Some(ms(50)),
    quiet_after = 0,
    rumor_rule = Rule { feedback: true, coin: true, k: 2 },
    rumor_digests = false,
    rumor_retention = ms(5_000),
    rumor_start = RumorStart::Retained,
    tombstone_retention = ms(5_000),
    state_mode = Mode::Pull,
    claims_per_second = 1,
    eager_per_second = 0,
    strangers_per_second = 10,
    repair_per_second = 10,
    datagrams_per_second = 4_000,
    bytes_per_second = 100_000,
    down_retention = ms(5_000),
    revive_interval = ms(20_000),
    hello_interval = ms(1_000),
    cold_start_wait = ms(100),
    conflict_wait = ms(5_000),
    max_datagram = 4_000,
    }
    limits {
    members = 4,
    profile_bytes = 900,
    text_bytes = 8,
    suspects = 1,
    probes = 2,
    relays = 1,
    outbox = 64,
    events = 16,
    seeds = 1,
    book = 1,
    origins = 2,
    rumor_window = 64,
    rumors = 64,
    rumor_bytes = 4_000,
    rumor_payload = 50,
    topics = 1,
    state_owners = 3,
    state_keys = 50,
    state_bytes = 4_000,
    state_value = 50,
    averages = 1,
    watches = 1,
    }
}

/// Two cases with longer datagrams. The values and payloads in them would not fit into datagrams of the default length.
const LONG: &[Case] = &[
    ("limits.state_value", |s| (s.config.max_datagram, s.limits.state_value) = (4_000, 3_000)),
    ("limits.rumor_payload", |s| (s.config.max_datagram, s.limits.rumor_payload) = (4_000, 3_000)),
];

/// Runs a cluster in which half of the nodes have another value of one setting, and returns its errors. Then swaps the
/// two halves and runs it again. Debug builds do only one of the two runs.
fn wrong_with((nth, case): &(usize, Case)) -> Vec<String> {
    let base = Settings::default();
    let mut other = base.clone();
    case.1(&mut other);
    let orders = [[&base, &other], [&other, &base]];
    let orders = if cfg!(debug_assertions) { &orders[nth % 2..][..1] } else { &orders[..] };
    orders.iter().flat_map(|settings| wrong_among(case.0, *settings)).collect()
}

fn wrong_among(key: &str, settings: [&Settings; 2]) -> Vec<String> {
    let is_full = key == "limits.members";
    let mut outcome = play(7, settings);
    if is_full {
        outcome.quiet = (outcome.quiet + (8..=10).map(|seed| play(seed, settings).quiet).sum::<f64>()) / 4.0;
    }
    let mut wrong = Vec::new();
    println!("{key}: {:.0} bytes a second", outcome.quiet);
    for (n, lacks) in outcome.lacks.iter().enumerate() {
        if let Some(first) = lacks.first().filter(|_| !outcome.told[n].contains(key)) {
            wrong.push(format!(
                "{key}: n{n} lacks {first} and {} more, and is told {:?}",
                lacks.len() - 1,
                outcome.told[n]
            ));
        }
    }
    if outcome.quiet > if is_full { QUIET_IF_FULL } else { QUIET } {
        wrong.push(format!("{key}: {:.0} bytes a second though all is quiet: {:?}", outcome.quiet, outcome.sent));
    }
    wrong
}

#[test]
fn mixed_settings_form_one_cluster() {
    // With `ONLY=state_keys` in the environment, only settings whose names contain this text are tested.
    let only = std::env::var("ONLY").unwrap_or_default();
    let cases = CASES.iter().chain(LONG).copied().enumerate();
    let cases: Vec<(usize, Case)> = cases.filter(|(_, (key, _))| key.contains(&only)).collect();
    let wrong: Vec<String> = std::thread::scope(|scope| {
        let halves = cases.chunks(cases.len().div_ceil(2));
        let halves: Vec<_> =
            halves.map(|half| scope.spawn(|| half.iter().flat_map(wrong_with).collect::<Vec<_>>())).collect();
        halves.into_iter().flat_map(|half| half.join().expect("no panic")).collect()
    });
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
