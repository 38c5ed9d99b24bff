//! Runs the commands against a program that has attached the parts of the agent to its own node. This process is that
//! program.

use std::io::{BufRead, BufReader};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::time::Duration;

use bruit::net::{Builder, Change, Delivery, Handle};
use bruit::{Event, Limits, Order, Params, Profile, Topic, Voters, ZoneLink, ZoneLinks};
use bruit_agent::config::Settings;
use bruit_agent::prometheus_client::encoding::text::encode;
use bruit_agent::prometheus_client::registry::Registry;
use bruit_agent::{Attach, Attached};
use serde_json::Value;

use crate::doctor::said;
use crate::http::get;
use crate::support::{Agent, Outcome, PATIENCE, Subscription, TIMEOUT, bruit, scratch, until};

fn loopback() -> SocketAddr {
    "127.0.0.1:0".parse().expect("an address")
}

fn builder(name: &str) -> Builder {
    Builder::new(name)
        .expect("a name")
        .key(crate::support::key())
        .cluster("test")
        .profile(Profile::Local)
        .bind(loopback())
}

/// Starts a node called `program`, with a control socket in `dir` and with HTTP.
fn program(dir: &Path) -> (Handle, Attached) {
    let node = builder("program").start().expect("it starts");
    let attached = Attach::new().control(dir.join("p.sock")).http(loopback()).to(&node).expect("a free path");
    assert!(node.wait_ready(PATIENCE));
    (node, attached)
}

fn control(attached: &Attached) -> &str {
    attached.control().and_then(Path::to_str).expect("a plain path")
}

fn ask(attached: &Attached, args: &[&str]) -> Outcome {
    bruit(&[args, &["--control", control(attached)]].concat(), "")
}

fn done(attached: &Attached, args: &[&str]) -> String {
    let out = ask(attached, args);
    assert_eq!(out.code, 0, "{args:?}: {out:?}");
    out.stdout
}

/// Starts `bruit events` or `bruit watch`.
fn stream(attached: &Attached, args: &[&str]) -> Subscription {
    Subscription::at(control(attached), args)
}

fn next_of(stream: &mut Subscription, event: &str) -> Value {
    (0..1_000).map(|_| stream.next()).find(|line| line["event"] == event).expect(event)
}

#[test]
fn commands_work_on_a_program() {
    let dir = scratch("attached");
    let (node, attached) = program(&dir);
    let a = Agent::start(&dir, "a", &[&node.addr().to_string()]);
    done(&attached, &["wait", "--members", "2", "--timeout", TIMEOUT]);
    a.wait(&["--members", "2"]);

    assert!(done(&attached, &["members"]).contains(&a.addr));
    let info = ask(&attached, &["info", "--json"]).json();
    assert_eq!((&info["name"], &info["profile"]), (&"program".into(), &"local".into()), "{info}");
    done(&attached, &["set", "color", "red"]);
    until("the program reads the key", || node.get("color").is_some());
    assert!(done(&attached, &["get", "color"]).contains("red") && done(&attached, &["keys"]).contains("color"));
    for args in [&["stat"][..], &["zones"], &["top"], &["tags", "--json"]] {
        assert!(!done(&attached, args).is_empty(), "{args:?}");
    }
    until("the views agree", || ask(&attached, &["views"]).code == 0);
    let is_well = |out: Outcome| out.code == 0 && said(&out, "settings").contains("1 answered with the same settings");
    until("doctor at the program", || is_well(ask(&attached, &["doctor", "--json"])));
    until("doctor at the agent", || is_well(a.ask(&["doctor", "--json"])));

    let http = attached.http().expect("it listens").to_string();
    for (path, text) in [
        ("/", "<html"),
        ("/status.json", "\"program\""),
        ("/metrics", "bruit_joined 1"),
        ("/healthz", "ok"),
        ("/readyz", "ok"),
    ] {
        let answer = get(&http, path);
        assert!(answer.status == 200 && answer.body.contains(text), "{path}: {answer:?}");
    }
    let mut events = Subscription::start("events", &a, &[]);
    node.announce_departure().expect("room");
    assert_eq!(get(&http, "/readyz").status, 503);
    assert_eq!(next_of(&mut events, "leaving")["name"], "program");
    assert_eq!(a.ask(&["members", "--json"]).json()["members"][1]["leaving"], true);

    for (args, remedy) in [
        (&["leave"][..], "stop that program"),
        (&["subscribe", "news"], "subscribe at an agent"),
        (&["reload"], "change the settings of that program"),
    ] {
        let out = ask(&attached, args);
        assert!(out.code == 1 && out.stderr.contains("is part of a program") && out.stderr.contains(remedy), "{out:?}");
    }
    assert!(node.is_ready());
}

#[test]
fn the_program_keeps_its_events_changes_and_rumors() {
    let dir = scratch("attached-queues");
    let (node, attached) = program(&dir);
    node.watch_prefix(b"both/").expect("room");
    node.subscribe(Some(Topic::new("news")), Order::Arrival).expect("room");
    let (mut events, mut both, mut all) =
        (stream(&attached, &["events"]), stream(&attached, &["watch", "both/"]), stream(&attached, &["watch"]));
    next_of(&mut both, "current");
    next_of(&mut all, "current");
    let used = node.info().limits.into_iter().find(|limit| limit.name == "watches").expect("a limit").used;
    assert_eq!(used, 1, "clients take none of the program's watches");

    let a = Agent::start(&dir, "a", &[&node.addr().to_string()]);
    a.wait(&["--members", "2"]);
    assert_eq!(next_of(&mut events, "up")["name"], "a");
    let mut own_events = std::iter::from_fn(|| node.next_event(PATIENCE));
    assert!(own_events.any(|event| matches!(event, Event::Up(member) if member.name.as_str() == "a")));

    let write = |key: &str| assert_eq!(a.ask(&["set", key, "1"]).code, 0);
    let own_change = || match node.next_change(PATIENCE) {
        Some(Change::Changed(changed)) => String::from_utf8_lossy(changed.key.as_bytes()).into_owned(),
        other => panic!("{other:?}"),
    };
    write("clients/1");
    assert_eq!(next_of(&mut all, "changed")["key"], "clients/1");
    for key in ["both/1", "both/2", "both/3"] {
        write(key);
        assert_eq!(next_of(&mut both, "changed")["key"], key);
        assert_eq!(own_change(), key, "the program gets the changes that it watches, and no others");
    }
    for n in 0..5 {
        assert_eq!(a.ask(&["publish", "news", &n.to_string()]).code, 0);
        let Some(Delivery::Rumor(rumor)) = node.next_rumor(PATIENCE) else { panic!("no rumor") };
        assert_eq!(rumor.payload, n.to_string().as_bytes());
    }
    drop((both, attached));
    write("both/4");
    assert_eq!(own_change(), "both/4", "its watch outlives those of clients");
}

#[test]
fn detaching_frees_the_socket_and_the_port() {
    let dir = scratch("attached-twice");
    let (node, attached) = program(&dir);
    let (path, http) = (dir.join("p.sock"), attached.http().expect("it listens"));
    let second = Attach::new().without_control().to(&node).expect_err("one at a time").to_string();
    assert!(second.contains("already") && second.contains("drop the first"), "{second}");
    let other = builder("other").start().expect("it starts");
    let taken = Attach::new().control(&path).to(&other).expect_err("the path is taken").to_string();
    assert!(taken.contains("p.sock") && taken.contains("Attach::control"), "{taken}");

    let (mut events, idle, metrics) = (stream(&attached, &["events"]), TcpStream::connect(http), attached.metrics());
    drop(attached);
    assert!(!path.exists() && events.end().is_some());
    assert_eq!(BufReader::new(idle.expect("it listened")).lines().map_while(Result::ok).count(), 0);
    until("no thread holds the parts", || metrics.text().is_empty());

    let again = Attach::new().control(&path).to(&node).expect("all is free");
    let mut watch = stream(&again, &["watch", "k"]);
    next_of(&mut watch, "current");
    node.set_attribute("k", "1").expect("room");
    assert_eq!(next_of(&mut watch, "changed")["key"], "k");
}

#[test]
fn the_node_leaves_with_its_last_handle() {
    let dir = scratch("attached-leaves");
    let (node, attached) = program(&dir);
    let a = Agent::start(&dir, "a", &[&node.addr().to_string()]);
    a.wait(&["--members", "2"]);
    drop(node);
    a.wait(&["--members", "1", "--state", "left"]);
    assert_eq!(get(&attached.http().expect("it listens").to_string(), "/readyz").status, 503);
}

#[test]
fn commands_find_a_program_by_its_name() {
    let name = format!("attached-{}", std::process::id());
    let params = Params::try_from(bruit::Config::new(Profile::Local)).expect("a profile").without_questions();
    let node = builder(&name).params(params).start().expect("it starts");
    let attached = bruit_agent::attach(&node).expect("a free name");
    assert_eq!(attached.control(), Some(bruit_agent::protocol::sockets::default_paths(&name)[0].as_path()));
    assert_eq!(ask(&attached, &["info", "--json"]).json()["name"], name);
}

#[test]
fn the_survey_of_the_program_takes_precedence() {
    let (node, attached) = program(&scratch("attached-survey"));
    node.set_attribute("k", "1").expect("room");
    node.survey(None).expect("it runs");
    let version = || node.surveyed().expect("it runs").expect("a survey").coverage.version;
    let before = version();
    let out = std::thread::scope(|scope| {
        let views = scope.spawn(|| ask(&attached, &["views"]));
        while !views.is_finished() {
            assert_eq!(version(), before);
            std::thread::sleep(Duration::from_millis(5));
        }
        views.join().expect("no panic")
    });
    assert!(before > 0 && out.code == 4 && out.stderr.contains("the program that runs it"), "{out:?}");
}

#[test]
fn metrics_join_the_registry_of_the_program() {
    let nodes = ["one", "two"].map(|name| builder(name).start().expect("it starts"));
    let attached = Attach::new().without_control().to(&nodes[0]).expect("nothing to open");
    assert_eq!((attached.control(), attached.http()), (None, None));
    for node in &nodes {
        assert!(node.wait_ready(PATIENCE));
        node.set("color", node.name().as_str()).expect("room");
    }
    nodes[1].join(&[nodes[0].addr()]).expect("it runs");
    until("the conflict is counted", || attached.metrics().text().contains("\nbruit_conflicts 1\n"));

    let (mut registry, mut open_metrics) = (Registry::default(), String::new());
    registry.register_collector(Box::new(attached.metrics()));
    encode(&mut open_metrics, &registry).expect("text");
    assert!(open_metrics.contains("bruit_joined 1") && !open_metrics.contains("process_"), "{open_metrics}");
    let text = attached.metrics().text();
    for line in ["# TYPE bruit_sent_bytes_total counter\nbruit_sent_bytes_total ", "# TYPE bruit_agent_info gauge\n"] {
        assert!(text.contains(line), "{line}: {text}");
    }
    assert!(!text.contains("# EOF") && !text.contains("# UNIT"), "{text}");
}

#[test]
fn settings_are_read_from_the_node() {
    let mut link = ZoneLink::default();
    link.interval = Duration::from_secs(90);
    let links = ZoneLinks::default().with_pair(("eu", "us"), link).expect("two zones");
    let config = bruit::Config { fanout: 5, ..bruit::Config::new(Profile::Wan) };
    let params = Params::new(&config, &Limits::default()).and_then(|params| params.with_zone_links(links));
    let voters = |count| Voters::new(count).expect("not 0").with_tag("role", "db");
    let node = builder("n").params(params.expect("valid").with_voters(voters(3))).start().expect("it starts");
    node.set_voters(voters(5)).expect("it runs");
    let settings = Settings::of_node(&node);
    assert_eq!(
        (settings.profile, &settings.protocol, settings.voters()),
        (Profile::Wan.into(), &config, Some(voters(5)))
    );
    assert_eq!(settings.zones.links, ["eu us interval=1m30s"]);
}
