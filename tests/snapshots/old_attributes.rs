//! Tests that the durable attributes of format 1 are converted alike by folders that lag each other.

use bruit::internals::wire::{Draft, Nature};
use bruit::{Class, KEY_MAX, Limits, NodeId, Span};

use super::support::{Net, START, Setup, WALL_MS, attribute, durable, snapshot};

/// The flag of an entry with an age.
const AGED: u8 = 1 << 5;

/// The version, the key and the value of an entry.
type Entry<'a> = (u64, &'a str, Option<&'a str>);
/// The generation, the watermark and the entries of a log of the owner `n2`.
type Log<'a> = (u32, u64, &'a [Entry<'a>]);

fn record(kind: u8, body: &[u8]) -> Vec<u8> {
    [&[kind], &(body.len() as u32).to_le_bytes()[..], body].concat()
}

fn page((generation, complete, entries): Log<'_>) -> Vec<u8> {
    let (owner, mut body, mut checks, mut before) = (NodeId::from_name("n2"), Vec::new(), 0_u64, 0);
    for &(version, key, value) in entries {
        let nature = Nature { class: Class::Normal, durable: true, shared: false, removed: value.is_none() };
        let (key, value) = (key.as_bytes(), value.unwrap_or("").as_bytes());
        checks =
            checks.wrapping_add(Draft { version, check: 0, nature, ttl_ms: 0, key, value }.hash(owner, generation));
        let numbers = [value.len() as u16, (version - before) as u16].map(u16::to_le_bytes);
        body.extend(
            [&[nature.bits() | AGED, key.len() as u8], numbers.as_flattened(), &60_000_u32.to_le_bytes(), key, value]
                .concat(),
        );
        before = version;
    }
    let id = [&owner.as_u64().to_le_bytes()[..], &generation.to_le_bytes()].concat();
    let versions = [&[0; 6], &complete.to_le_bytes()[..6], &[0; 8]].concat();
    record(4, &[&[entries.len() as u8 + 1], &id[..], &versions, &checks.to_le_bytes(), &body].concat())
}

/// Restarts a host from its snapshot in format 1, with these logs.
fn start(net: &mut Net, host: usize, logs: &[Log<'_>]) {
    const BEGIN_LEN: usize = 97;
    let now = net.now();
    let present = snapshot(net.node(host), now);
    let setup = &net.hosts[host].setup;
    let pages = logs.iter().copied().flat_map(page).collect();
    let old = [record(1, &present[5..][..BEGIN_LEN]), pages, present[5 + BEGIN_LEN + 1..].to_vec()].concat();
    let mut node = setup.node(100 + host as u64, net.now());
    node.restore(net.now(), WALL_MS, &old).expect("a good snapshot");
    node.join(net.now(), &setup.seeds).expect("it is new");
    net.launch(host, node, None);
}

#[test]
fn lagging_folders_agree_on_the_later_state() {
    let lagging: &[Log<'_>] = &[(1, 2, &[(1, "k", Some("old")), (2, "other", Some("kept"))])];
    let kept = (2, "other", Some("kept"));
    let cases: [(&[Log<'_>], _, _, _); 7] = [
        (&[(1, 3, &[kept, (3, "k", Some("new"))])], Some("new"), Some("kept"), "it was overwritten"),
        (&[(1, 3, &[kept, (3, "k", None)])], None, Some("kept"), "it has a tombstone"),
        (&[(1, 3, &[kept])], None, Some("kept"), "an ephemeral value has replaced it"),
        (&[(1, 2, &[kept]), (2, 1, &[])], None, Some("kept"), "one of a later generation has"),
        (&[(1, 4, &[])], None, None, "both are gone"),
        (&[(7, 1, &[(1, "k", Some("new"))])], Some("new"), Some("kept"), "the first log is unknown"),
        (&[(1, 9, &[(1, "k", Some("old")), kept])], Some("old"), Some("kept"), "only ephemeral values have changed"),
    ];
    for ((ahead, value, other, reason), first) in cases.into_iter().flat_map(|case| [(case, 0), (case, 1)]) {
        let mut net = Net::all_ready(2);
        start(&mut net, first, ahead);
        start(&mut net, 1 - first, lagging);
        net.run_for(Span::secs(15));
        assert!(net.are_united(&[0, 1]));
        for host in 0..2 {
            let found = ["k", "other"].map(|key| attribute(net.node(host), START, "n2", key));
            assert_eq!(found.each_ref().map(Option::as_deref), [value, other], "{reason}, at {host}");
        }
        assert_eq!(net.node(0).state_root(), net.node(1).state_root(), "{reason}");
    }
}

#[test]
fn the_longest_attribute_keeps_its_version_until_its_owner_overwrites_it() {
    let limits = Limits { state_keys: 16, state_bytes: 4_096, ..Limits::for_members(4) };
    let (key, value) = ("k".repeat(KEY_MAX), "v".repeat(limits.state_value as usize));
    let mut net = Net::new((0..3).map(|host| Setup::of(host).with_limits(&limits))).started();
    net.crash(2);
    start(&mut net, 0, &[(5, 9, &[(7, &key, Some(&value))])]);
    net.start(2);
    net.run_for(Span::secs(10));
    net.crash(2);
    net.start(2);
    let shown = net.node(2).state(START, NodeId::from_name("n2"), key.as_bytes()).expect("its own folder has it");
    assert_eq!((shown.life, shown.version, shown.value, shown.durable), (5, 7, value.as_bytes(), true));
    net.run_for(Span::secs(10));
    net.write(2, durable(&key, "new"));
    net.run_for(Span::secs(5));
    assert_eq!(attribute(net.node(0), START, "n2", &key).as_deref(), Some("new"));
}

#[test]
fn thousands_of_empty_logs_leave_room_for_writes() {
    let mut net = Net::all_ready(1);
    let logs: Vec<Log<'_>> = (1..=2_000).map(|generation| (generation, 1, &[][..])).collect();
    start(&mut net, 0, &logs);
    net.run_for(Span::secs(5));
    assert_eq!(net.node(0).state_used().0, 0, "they take no entries");
    net.write(0, durable("k", "v"));
}

#[test]
fn an_overfull_store_opens_whole() {
    let limits = Limits { state_keys: 16, ..Limits::for_members(4) };
    let mut net = Net::new([Setup::of(0).with_limits(&limits)]).started();
    let keys: Vec<String> = (0..3 * limits.state_keys).map(|nth| format!("k{nth}")).collect();
    let entries: Vec<Entry<'_>> = (1..).zip(&keys).map(|(version, key)| (version, &key[..], Some("v"))).collect();
    start(&mut net, 0, &[(1, keys.len() as u64, &entries)]);
    assert!(keys.iter().all(|key| attribute(net.node(0), START, "n2", key).is_some()));
}

#[test]
fn a_store_without_a_free_byte_opens_whole() {
    let limits = Limits { state_keys: 64, state_bytes: 8_192, ..Limits::for_members(4) };
    let mut net = Net::new([Setup::of(0).with_limits(&limits)]).started();
    let (keys, value): (Vec<_>, _) = ((0..192).map(|nth| format!("{nth:08}")).collect(), "v".repeat(120));
    let all: Vec<Entry<'_>> = (1..).zip(&keys).map(|(version, key)| (version, &key[..], Some(&value[..]))).collect();
    start(&mut net, 0, &[(1, 192, &all)]);
    assert!(keys.iter().all(|key| attribute(net.node(0), START, "n2", key).is_some()));
}
