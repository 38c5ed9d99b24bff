//! Tests the feature `serde` of bruit with two formats for people and a compact one. These tests are in this workspace
//! so that the tests of the main one need not build the feature and the formats.

use std::fmt::Debug;
use std::time::Duration;

use bruit::internals::{Estimate, NodeHistograms};
use bruit::net::{Builder, Change, Loops, Options, Shutdown};
use bruit::seal::{self, Cipher, KeyId, SealDrops};
use bruit::wire::Progress;
use bruit::{
    Aggregate, BootId, Capacity, Class, ClusterKey, Config, Counters, Event, Identity, Incarnation, Instant,
    JoinRefusal, KEY_MAX, Key, Limits, MemberRef, MergeRule, Name, Node, NodeId, Params, Profile, Proposal,
    ProposalOutcome, ProposalRules, Publication, Rule, RumorStart, Sends, Severity, Topic, Voters, Write, ZoneLink,
    ZoneLinks,
};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

/// Checks that a value is read back from JSON and from the compact format. Returns the JSON.
fn returns<T: Serialize + DeserializeOwned + PartialEq + Debug>(value: &T) -> Value {
    let bytes = postcard::to_vec(value).expect("it can be written");
    assert_eq!(&postcard::from_bytes::<T>(&bytes).expect("it can be read"), value);
    let json = serde_json::to_value(value).expect("it can be written");
    assert_eq!(&serde_json::from_str::<T>(&json.to_string()).expect("it can be read"), value);
    json
}

/// Like [`returns`], and also for TOML.
fn setting_returns<T: Serialize + DeserializeOwned + PartialEq + Debug>(value: &T) -> Value {
    assert_eq!(&read::<T>(&toml::to_string(value).expect("it can be written")), value);
    returns(value)
}

/// Returns the JSON of a value, and checks that the compact format can write it too.
fn written(value: &impl Serialize) -> Value {
    postcard::to_vec(value).expect("all lengths are known");
    serde_json::to_value(value).expect("it can be written")
}

fn read<T: DeserializeOwned>(text: &str) -> T {
    toml::from_str(text).expect(text)
}

fn error<T: DeserializeOwned + Debug>(text: &str) -> String {
    toml::from_str::<T>(text).expect_err(text).message().to_owned()
}

#[test]
fn values_have_the_text_of_display() {
    let texts = [
        (returns(&Class::Urgent), "urgent"),
        (returns(&MergeRule::Latest), "latest"),
        (returns(&Incarnation::new(3, 1)), "3.1"),
        (returns(&NodeId::from_u64(0x1f)), "000000000000001f"),
        (returns(&ClusterKey::from_u64(0x1f)), "000000000000001f"),
        (returns(&Key::new(b"a\\\xff").expect("short")), r"a\\\xff"),
        (returns(&KeyId::new(10).expect("not 0")), "0a"),
        (returns(&Cipher::Aegis128L), "aegis-128l"),
        (returns(&Severity::Warn), "warn"),
        (returns(&Sends::Endless), "endless"),
        (returns(&ProposalOutcome::CarriedOut), "carried_out"),
    ];
    for (json, text) in texts {
        assert_eq!(json, text);
    }
    assert_eq!(returns(&Shutdown::Left { told: 2 }), json!({ "Left": { "told": 2 } }));
    returns(&Proposal::Replace { member: NodeId::from_u64(1), gone: NodeId::from_u64(2) });
}

#[test]
fn events_are_read_back() {
    let name: Name = "web-1".parse().expect("a name");
    let (id, addr, incarnation) = (name.id(), ([10, 0, 0, 7], 4_100).into(), Incarnation::new(3, 1));
    let member = MemberRef { id, name, addr, boot: BootId::from_u64(1), incarnation };
    let events = [
        Event::Joined { members: 3 },
        Event::JoinRefused { reason: JoinRefusal::NameTaken, by: addr },
        Event::Up(member),
        Event::Suspected(member),
        Event::Refuted(member),
        Event::Failed(member),
        Event::Left(member),
        Event::Forgotten(member),
        Event::SelfRefuted { incarnation },
        Event::SelfRemoved { incarnation },
        Event::NameConflict { name, ours: addr, theirs: "[fd00::8]:4100".parse().expect("an address"), kept: true },
        Event::TableFilling { capacity: Capacity::TextBytes, used: 9, max: 10 },
        Event::TableFull { refused: id, capacity: Capacity::Origins, max: 10 },
        Event::LeaveDone { told: 2 },
        Event::RumorsLost { origin: id, boot: 1, from: 2, to: 3 },
        Event::Diverged { peer: id, owner: Some(id), comparisons: 5 },
        Event::Resync { lost: 4 },
    ];
    for event in events {
        returns(&event);
    }
    returns(&Change::Resync { lost: 4 });
}

/// Returns the copies that JSON and the compact format make of a value, and checks that they have the same JSON.
fn copies<T: Serialize + DeserializeOwned>(value: &T) -> [T; 2] {
    let (json, bytes) = (written(value), postcard::to_vec(value).expect("it can be written"));
    let copies = [serde_json::from_value(json.clone()).ok(), postcard::from_bytes(&bytes).ok()];
    let copies = copies.map(|copy| copy.expect("it can be read"));
    assert!(copies.iter().all(|copy| written(copy) == json), "{json}");
    copies
}

#[test]
fn deserialized_events_refer_to_no_node() {
    let (name, addr, now) = ("a".parse().expect("a name"), ([10, 0, 0, 7], 4_100).into(), Instant::ZERO);
    let identity = Identity { name, cluster: "test", addr, boot: BootId::from_u64(1), zone: "", tags: &[] };
    let mut node =
        Node::new(Params::try_from(Config::default()).expect("valid").unsealed(), &identity, 7, now).expect("a node");
    node.note_new_address();
    node.join(now, &[]).expect("it founds a cluster");

    let id = node.publish(now, Publication { topic: Topic::new("t"), class: Class::Urgent, payload: b"x" });
    let (rumor, _) = node.retained(now, id.expect("a member may publish")).expect("it is retained");
    assert!(node.rumor(&rumor).is_some());
    for copy in copies(&Event::Rumor(rumor)) {
        assert!(matches!(copy, Event::Rumor(copy) if node.rumor(&copy).is_none() && copy.id == rumor.id));
    }

    node.watch_prefix(now, b"k").expect("room");
    let write = Write { key: b"k", value: Some(b"v"), class: Class::Urgent, durable: false, ttl: None };
    node.write(now, write).expect("a member may write");
    let change = std::iter::from_fn(|| node.poll_event()).find(|event| matches!(event, Event::Changed(_)));
    let Some(Event::Changed(changed)) = change else { panic!("the key is watched") };
    assert!(node.state_at(now, &changed).is_some());
    for copy in copies(&Event::Changed(changed)) {
        assert!(matches!(copy, Event::Changed(copy) if node.state_at(now, &copy).is_none() && copy.key == changed.key));
    }
    copies(&Event::Conflict(changed));
    copies(&Change::Changed(changed));
}

#[test]
fn events_with_invalid_fields_are_refused() {
    let (id, addr) = ("000000000000001f", "10.0.0.7:4100");
    let conflict = |name: &str| json!({ "NameConflict": { "name": name, "ours": addr, "theirs": addr, "kept": true } });
    let changed = |key: &str| {
        let fields = json!({ "owner": id, "life": 1, "version": 1, "key": key, "removed": false, "shared": false });
        json!({ "Changed": fields })
    };
    let rumor = |class: &str| {
        let rumor_id = format!("{id}.00000001.1");
        json!({ "Rumor": { "id": rumor_id, "topic": id, "class": class, "age": "1ms", "hops": 1, "len": 1 } })
    };
    let cases = [
        (conflict("web-1"), conflict("")),
        (conflict("web-1"), conflict("a\nb")),
        (changed(&"k".repeat(KEY_MAX)), changed(&"k".repeat(KEY_MAX + 1))),
        (rumor("bulk"), rumor("fast")),
    ];
    for (valid, invalid) in cases {
        assert!(serde_json::from_value::<Event>(valid.clone()).is_ok(), "{valid}");
        assert!(serde_json::from_value::<Event>(invalid.clone()).is_err(), "{invalid}");
    }
}

#[test]
fn overlong_keys_are_refused() {
    for (len, accepted) in [(KEY_MAX, true), (KEY_MAX + 1, false)] {
        let bytes = postcard::to_vec(&vec![b'k'; len]).expect("it can be written");
        assert_eq!(postcard::from_bytes::<Key>(&bytes).is_ok(), accepted);
        assert_eq!(serde_json::from_value::<Key>(json!("k".repeat(len))).is_ok(), accepted);
    }
}

#[test]
fn settings_are_read_back() {
    for profile in Profile::ALL {
        let json = setting_returns(&Config::new(profile));
        assert!(!json.to_string().contains("nanos"), "a duration is no text: {json}");
    }
    let config = Config { gossip_phase: Some(Duration::from_nanos(1_001)), sends: Sends::Times(7), ..<_>::default() };
    let json = setting_returns(&config);
    let fields = ["gossip_phase", "sends", "ack_floor", "down_retention", "rumor_rule"].map(|field| &json[field]);
    assert_eq!(json!(fields), json!(["1001ns", 7, "50ms", "10min", "blind-counter-6"]));
    assert_eq!(setting_returns(&Options::default())["spin"], "0s");
    setting_returns(&Limits::for_members(5_000));
    setting_returns(&Loops::new(3).expect("few").pinned());
    setting_returns(&ProposalRules::new(5));
    setting_returns(&Voters::new(3).expect("not 0").with_tag("role", "db"));
    setting_returns(&ZoneLinks::default().with_pair(("eu", "us"), ZoneLink::default()).expect("two zones"));
}

#[test]
fn missing_fields_get_their_defaults() {
    let text = "probe_interval = '1.5s'\nsends = 5\nrumor_rule = 'feedback-coin-2'\nrumor_start = 'retained'";
    let config = Config {
        probe_interval: Duration::from_millis(1_500),
        sends: Sends::Times(5),
        rumor_rule: Rule { feedback: true, coin: true, k: 2 },
        rumor_start: RumorStart::Retained,
        ..Config::default()
    };
    assert_eq!(read::<Config>(text), config);
    assert_eq!(read::<Limits>("members = 9"), Limits { members: 9, ..Limits::default() });
    assert_eq!(read::<Options>("spin = '50us'"), Options { spin: Duration::from_micros(50), ..Options::default() });
    assert_eq!(read::<Loops>(""), Loops::ONE);
    assert_eq!(read::<Loops>("count = 'auto'"), Loops::one_for_each_core());
    assert_eq!(read::<ProposalRules>("voters = 3"), ProposalRules::new(3));
    assert_eq!(Some(read::<Voters>("count = 3")), Voters::new(3));
    assert_eq!(read::<ZoneLinks>(""), ZoneLinks::default());
    let links: ZoneLinks = read("pairs = [{ zones = ['eu', 'us'], link = { interval = '1min' } }]");
    assert_eq!(links.between("us", "eu").interval, Duration::from_secs(60));
}

#[test]
fn wrong_settings_are_refused() {
    let errors = [
        (error::<Config>("fan_out = 3"), "unknown field `fan_out`"),
        (error::<Limits>("member = 3"), "unknown field `member`"),
        (error::<Options>("port = 3"), "unknown field `port`"),
        (error::<Loops>("pin = true"), "unknown field `pin`"),
        (error::<ZoneLinks>("every.fan_out = 3"), "unknown field `fan_out`"),
        (error::<ProposalRules>("voters = 3\nstable = '1s'"), "unknown field `stable`"),
        (error::<ProposalRules>(""), "missing field `voters`"),
        (error::<Config>("ack_floor = 50"), "a duration with a unit"),
        (error::<Config>("ack_floor = '50'"), "a number with a unit"),
        (error::<Config>("sends = -1"), "derived or endless or a number"),
        (error::<Loops>("count = 33"), "33"),
        (error::<Voters>("count = 0"), "nonzero"),
        (error::<ZoneLinks>("pairs = [{ zones = ['eu', 'eu'], link = {} }]"), "the number of zones in a link"),
    ];
    for (error, part) in errors {
        assert!(error.contains(part), "{error}");
    }
}

#[test]
fn reports_have_names_for_their_numbers() {
    let node = Builder::new("a")
        .expect("a name")
        .unsealed()
        .bind(([127, 0, 0, 1], 0).into())
        .zone("eu")
        .start()
        .expect("a port");
    assert!(node.wait_joined(Duration::from_secs(120)));
    let info = written(&node.info());
    assert_eq!((&info["name"], &info["phase"]), (&json!("a"), &json!("joined")));
    assert_eq!(info["limits"][0], json!({ "name": "members", "used": 1, "max": 1_024 }));
    let stats = node.stats();
    let json = written(&stats);
    assert_eq!(json["counters"].as_object().expect("a map").len(), stats.counters.len(), "no name occurs twice");
    assert_eq!(json["io"].as_object().expect("a map").len(), stats.io.len(), "no name occurs twice");
    assert_eq!(json["sent"]["ping"], 0);
    returns(&stats.histograms[0].summary);
    assert_eq!(returns(&node.zones().expect("it runs"))[0]["name"], "eu");
    returns(&node.members());

    let mut counters = Counters::default();
    counters.probes = 3;
    let json = written(&counters);
    assert_eq!((&json["counters"]["probes"], &json["received"]["ping"]), (&json!(3), &json!(0)));
    assert_eq!(written(&NodeHistograms::default())["probe_rtt"]["count"], 0);
    assert_eq!(written(&SealDrops::default())["seal_forged"], 0);
    assert_eq!(written(&Aggregate::default())["owners"], 0);
    assert_eq!(written(&Progress::default())["complete"], 0);
    assert_eq!(written(&Estimate { mean: 1.5, sum: 3.0, count: 2.0, rounds: 4 })["mean"], 1.5);
}

#[test]
fn secret_keys_cannot_be_serialized() {
    /// A type that can be serialized has two implementations, so that a call which names neither does not compile.
    trait Secret<Which> {
        fn check() {}
    }
    impl<T> Secret<()> for T {}
    impl<T: Serialize> Secret<u8> for T {}

    <seal::Key as Secret<_>>::check();
    <seal::Keyring as Secret<_>>::check();
    <seal::Sealing as Secret<_>>::check();
    <bruit::Params as Secret<_>>::check();
}
