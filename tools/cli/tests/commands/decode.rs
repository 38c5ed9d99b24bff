//! Tests `bruit decode` with valid datagrams, malformed ones and packet captures.

use std::io::{BufRead, BufReader, Write};
use std::process::Stdio;

use bruit::internals::wire::{
    Binding, Claim, Header, Hello, Kind, Profile, RawAck, RawClaim, RawHello, RawPing, State, Writer,
};
use bruit::seal::Key;
use bruit::{BootId, ClusterKey, Incarnation, NodeId};

use crate::support::{self, Agent, Outcome, bruit};

const LABEL: &str = "test";
const BOOT_A: BootId = BootId::from_u64(0xa1a2_a3a4_a5a6_a7a8);
const BOOT_B: BootId = BootId::from_u64(0xb1b2_b3b4_b5b6_b7b8);

/// Returns a datagram that the node `from` sends, sealed with `key` if there is one. `fill` writes the sections that
/// follow the header.
fn datagram(
    key: Option<&Key>,
    from: (&str, BootId),
    intro: bool,
    to: Option<BootId>,
    fill: impl FnOnce(&mut Writer<'_>),
) -> Vec<u8> {
    let cluster = ClusterKey::from_label(LABEL);
    let header = Header {
        cluster: cluster.tag(),
        sender: NodeId::from_name(from.0),
        boot_tag: from.1.tag(),
        intro: intro.then_some((from.1.high(), 0)),
        receiver: to.map(BootId::short),
        counter: 7,
        membership: 0xfeed_beef,
        rumors: 0,
        state: 0,
    };
    let mut buf = [0; 1_200];
    let mut writer = Writer::sealed_by(key.map(Key::id), &mut buf, 1_200, &header).expect("a buffer of the right size");
    fill(&mut writer);
    let binding = Binding { cluster, sender: from.1, receiver: to, counter_high: 0 };
    let len = match key {
        Some(key) => writer.seal(&binding, key, bruit::seal::Salt::default()),
        None => writer.finish(&binding),
    };
    buf[..len].to_vec()
}

fn hello(key: Option<&Key>) -> Vec<u8> {
    let hello = Hello { nonce: 0x1234, incarnation: Incarnation::default(), uptime_ms: 5, joined: false };
    datagram(key, ("a", BOOT_A), true, None, |w| assert!(w.push(Kind::Hello, &RawHello::new(&hello))))
}

fn claim(name: &str, boot: BootId, state: State) -> Claim {
    let accuser = if state == State::Suspect { 0x0abc_def0 } else { 0 };
    Claim { subject: NodeId::from_name(name), incarnation: Incarnation::new(2, 1), state, accuser, boot: boot.short() }
}

/// Returns the profile of a node: its name, address, zone, tags and boot id.
fn profile(name: &str, boot: BootId) -> Profile<'_> {
    Profile {
        claim: claim(name, boot, State::Alive),
        boot,
        addr: "127.0.0.1:4101".parse().expect("an address"),
        protocol: bruit::internals::wire::PROTOCOL,
        name,
        zone: "eu",
        tags: b"\x04role\x05cache",
    }
}

/// Returns a datagram in which node `b` introduces itself to node `a`. It has the profile of `b`, and the boot ids of
/// both nodes.
fn introduction(key: Option<&Key>) -> Vec<u8> {
    datagram(key, ("b", BOOT_B), true, Some(BOOT_A), |w| assert!(profile("b", BOOT_B).write(w)))
}

fn ping(key: Option<&Key>) -> Vec<u8> {
    datagram(key, ("a", BOOT_A), false, Some(BOOT_B), |w| {
        assert!(w.push(Kind::Ping, &RawPing { nonce: 9.into() }));
        assert!(w.push(Kind::Ack, &RawAck { nonce: 8.into() }));
        assert!(w.push(Kind::Claims, &RawClaim::new(&claim("c", BOOT_B, State::Suspect))));
        assert!(w.push(Kind::Claims, &RawClaim::new(&claim("b", BOOT_B, State::Alive))));
    })
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|b| format!("{b:02x}")).collect()
}

fn decode(args: &[&str], input: &str) -> Outcome {
    bruit(&[&["decode"], args].concat(), input)
}

#[test]
fn valid_datagrams_are_shown_in_full() {
    let input = [hello(None), introduction(None), ping(None)].map(|d| hex(&d)).join("\n");
    let out = decode(&["--cluster", LABEL], &input);
    assert_eq!((out.code, out.stderr.as_str()), (0, ""));
    let golden = include_str!("../golden/decode.txt");
    assert_eq!(out.stdout, golden, "if this is meant, put the new output into tests/golden/decode.txt");
}

#[test]
fn unverified_checksums_are_no_failure() {
    let cases: [(&[&str], &str); 4] = [
        (&[], "not verified: give the cluster's label with --cluster"),
        (&["--cluster", "other"], "not verified: the datagram belongs to another cluster"),
        (&["--cluster", LABEL], "not verified: the sender's full boot id is not known"),
        (&["--cluster", LABEL, "--boot", "a1a2a3a4a5a6a7a8"], "not verified: the receiver's full boot id is not known"),
    ];
    for (args, said) in cases {
        let out = decode(args, &hex(&ping(None)));
        assert_eq!(out.code, 0, "{args:?}: {}", out.stderr);
        assert!(out.stdout.contains(said), "{args:?}: {}", out.stdout);
    }
    let both = ["--cluster", LABEL, "--boot", "a1a2a3a4a5a6a7a8", "--boot", "b1b2b3b4b5b6b7b8"];
    assert!(decode(&both, &hex(&ping(None))).stdout.contains("verified\n"));
}

#[test]
fn malformed_datagrams_show_reason_and_offset() {
    let whole = ping(None);
    let changed = |at: usize, byte: u8| {
        let mut bytes = whole.clone();
        bytes[at] = byte;
        bytes
    };
    let mut flipped = hello(None);
    flipped[60] ^= 1;
    let cases = [
        (whole[..20].to_vec(), "at byte 20: 20 bytes; the smallest datagram has 44 (short)"),
        (changed(0, 0x16), "at byte 0: the first byte is 0x16, not 0xb7 (not_bruit)"),
        (changed(1, 9), "at byte 1: version 9; this build speaks 1 (unknown_version)"),
        (changed(2, 3), "at byte 2: suite 3 with key 0; this build knows the suites 0 and 1 (unknown_suite)"),
        (changed(4, 0x80), "at byte 4: flags 0x80, or bytes that must be zero, are not (reserved_bits)"),
        (changed(38, 200), "at byte 36: a section `ping` of 204 bytes, but only 68 are left (bad_section)"),
        (changed(45, 9), "at byte 44: 9 records of `ack` do not make up 8 bytes (bad_section)"),
        (changed(78, 7), "at byte 52: a section `claims` of 2 records contains an invalid value (bad_record)"),
        (flipped, "at byte 136: the checksum does not fit the bytes"),
    ];
    for (bytes, said) in cases {
        let out = decode(&["--cluster", LABEL], &hex(&bytes));
        assert_eq!(out.code, 1, "{said}: {}", out.stdout);
        assert!(out.stdout.contains(said), "{said}: {}", out.stdout);
        assert!(out.stderr.contains("1 of 1 datagram is malformed"), "{}", out.stderr);
    }
}

#[test]
fn unknown_sections_are_skipped() {
    let mut bytes = ping(None);
    // Change the kind of the `ack` section to one that this version does not know.
    bytes[44] = 200;
    let out = decode(&[], &hex(&bytes));
    assert_eq!(out.code, 0, "{}", out.stderr);
    assert!(out.stdout.contains("unknown_200"), "{}", out.stdout);
    assert!(out.stdout.contains("claims"), "what follows is still read: {}", out.stdout);
}

#[test]
fn json_output_is_one_document() {
    let out = decode(&["--json", "--cluster", LABEL], &hex(&hello(None)));
    let doc: serde_json::Value = serde_json::from_str(&out.stdout).expect("one document");
    assert_eq!(doc["schema"], 1);
    let datagram = &doc["datagrams"][0];
    assert_eq!(datagram["checksum"]["result"], "verified");
    assert_eq!(datagram["header"]["boot"], "a1a2a3a4a5a6a7a8");
    assert_eq!(datagram["sections"][0]["kind"], "hello");
    assert_eq!(datagram["sections"][0]["records"][0]["uptime_ms"], 5);
    assert_eq!(datagram["error"], serde_json::Value::Null);
}

#[test]
fn unreadable_input_fails_with_advice() {
    for (input, said) in [("\n# nothing\n", "no datagram in the input"), ("hello", "line 1, column 1: 'h' is not")] {
        let out = decode(&[], input);
        assert_eq!(out.code, 1);
        assert!(out.stderr.contains(said), "{}", out.stderr);
    }
}

#[test]
fn datagrams_are_shown_on_arrival() {
    let mut child = support::command(&["decode", "--cluster", LABEL])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .expect("the binary runs");
    let mut input = child.stdin.take().expect("a pipe");
    let mut output = BufReader::new(child.stdout.take().expect("a pipe"));
    for number in 1..=3 {
        writeln!(input, "{}", hex(&hello(None))).expect("the command reads");
        let title = format!("#{number}  144 bytes\n");
        let mut line = String::new();
        while line != title {
            line.clear();
            assert!(output.read_line(&mut line).expect("text") > 0, "ended before {title}");
        }
    }
    drop(input);
    assert_eq!(support::end_of(&mut child, support::PATIENCE), Some(0));
}

#[test]
fn later_boot_ids_verify_earlier_datagrams() {
    let path = support::scratch("backwards").join("datagrams.txt");
    std::fs::write(&path, [ping(None), hello(None), introduction(None)].map(|d| hex(&d)).join("\n"))
        .expect("a file in our folder");
    let out = bruit(&["decode", "--cluster", LABEL, path.to_str().expect("a plain path")], "");
    assert_eq!((out.code, out.stdout.matches("  verified\n").count()), (0, 3), "{}", out.stdout);
}

#[test]
fn windows_text_files_are_read() {
    let path = support::scratch("windows").join("datagram.txt");
    let text = format!("\u{feff}{}\r\n", hex(&hello(None)));
    for bytes in [text.as_bytes().to_vec(), text.encode_utf16().flat_map(u16::to_le_bytes).collect()] {
        std::fs::write(&path, bytes).expect("a file in our folder");
        let out = bruit(&["decode", "--cluster", LABEL, path.to_str().expect("a plain path")], "");
        assert!(out.code == 0 && out.stdout.contains("  verified\n"), "{out:?}");
    }
}

#[test]
fn captures_skip_unrelated_packets() {
    let payload = hello(None);
    let mut file = vec![0xd4, 0xc3, 0xb2, 0xa1];
    let word = |n: usize| (n as u32).to_le_bytes();
    file.extend([word(0), word(0), word(0), word(65_535), word(1)].concat());
    for (port, body) in [(4_100_u16, &payload[..]), (53, b"no bruit")] {
        let mut frame = vec![2, 0, 0, 0, 0, 1, 2, 0, 0, 0, 0, 2, 8, 0];
        frame.extend([0x45, 0]);
        frame.extend(u16::try_from(28 + body.len()).expect("short").to_be_bytes());
        frame.extend([0, 0, 0, 0, 64, 17, 0, 0, 10, 0, 0, 1, 10, 0, 0, 2]);
        frame.extend([4_101_u16, port, (8 + body.len()) as u16, 0].map(u16::to_be_bytes).concat());
        frame.extend(body);
        file.extend([word(1), word(500), word(frame.len()), word(frame.len())].concat());
        file.extend(frame);
    }
    let path = support::scratch("capture").join("c.pcap");
    std::fs::write(&path, file).expect("a file in our folder");
    let out = bruit(&["decode", "--cluster", LABEL, path.to_str().expect("a plain path")], "");
    assert_eq!(out.code, 0, "{}", out.stderr);
    assert!(
        out.stdout.starts_with("#1  10.0.0.1:4101 -> 10.0.0.2:4100  1970-01-01T00:00:01.000500Z  144 bytes\n"),
        "{}",
        out.stdout
    );
    assert!(out.stdout.contains("verified") && out.stdout.contains("1 other packet skipped"), "{}", out.stdout);
}

/// Makes a key file in a folder of this name, with these options of `keygen`. Returns its path and the key.
fn key_file(folder: &str, options: &[&str]) -> (String, Key) {
    let path = support::scratch(folder).join("bruit.key").to_str().expect("a plain path").to_owned();
    assert_eq!(bruit(&[&["keygen", &path], options].concat(), "").code, 0);
    let text = std::fs::read_to_string(&path).expect("the new file");
    (path, text.lines().last().expect("the key").parse().expect("a key"))
}

/// Options that keep `decode` from asking an agent that happens to run on this host.
const NO_AGENT: [&str; 2] = ["--control", "/none.sock"];

#[test]
fn sealed_datagrams_are_shown_like_unsealed_ones() {
    let (path, key) = key_file("sealed-decode", &["--cipher", "aes-256-gcm"]);
    let file = support::scratch("sealed-datagrams").join("datagrams.txt");
    let write = |key| std::fs::write(&file, [ping(key), introduction(key), hello(key)].map(|d| hex(&d)).join("\n"));
    let run = |more: &[&str]| {
        let file = file.to_str().expect("a plain path");
        let out = bruit(&[&["decode", "--json", "--cluster", LABEL, file][..], more].concat(), "");
        assert_eq!(out.code, 0, "{out:?}");
        out.json()["datagrams"].as_array().expect("a list").clone()
    };
    write(None).expect("a file in our folder");
    let plain = run(&[]);
    write(Some(&key)).expect("our own file");
    let opened = run(&[&["--key-file", &path][..], &NO_AGENT].concat());
    assert_eq!(opened.len(), 3);
    for (opened, plain) in opened.iter().zip(&plain) {
        assert_eq!(opened["sealed_by"], key.id().to_string());
        for part in ["header", "checksum", "sections", "error"] {
            assert_eq!(opened[part], plain[part], "{part}");
        }
    }
    let needed = format!("give the file with the key {} with --key-file", key.id());
    assert!(run(&[]).iter().all(|datagram| datagram["checksum"]["why"] == *needed));
}

#[test]
fn sealed_boot_ids_open_earlier_datagrams() {
    let (path, key) = key_file("sealed-boots", &[]);
    let boot_c = BootId::from_u64(0xc1c2_c3c4_c5c6_c7c8);
    let key = Some(&key);
    // Only the second datagram has the whole boot id of `c`. It can be opened with those in the two after it.
    let lines = [
        datagram(key, ("c", boot_c), false, Some(BOOT_A), |w| {
            assert!(w.push(Kind::Ping, &RawPing { nonce: 3.into() }))
        }),
        datagram(key, ("b", BOOT_B), false, Some(BOOT_A), |w| assert!(profile("c", boot_c).write(w))),
        introduction(key),
        hello(key),
    ];
    let file = support::scratch("sealed-backwards").join("datagrams.txt");
    std::fs::write(&file, lines.map(|d| hex(&d)).join("\n")).expect("a file in our folder");
    let file = file.to_str().expect("a plain path");
    let options = [&["--cluster", LABEL, "--key-file", &path, file][..], &NO_AGENT].concat();
    let out = decode(&options, "");
    assert_eq!((out.code, out.stdout.matches(": verified\n").count()), (0, 4), "{}", out.stdout);
}

#[test]
fn sealed_datagrams_that_stay_closed_say_why() {
    let (path, key) = key_file("closed-decode", &[]);
    let (_, other) = key_file("other-key", &["--cipher", "aes-256-gcm", "--beside", &path]);
    let options = [&["--json", "--cluster", LABEL, "--key-file", &path][..], &NO_AGENT].concat();
    let other = hello(Some(&other));
    let cases =
        [(ping(Some(&key)), "the sender's full boot id is not known"), (other, "the key file does not have the key")];
    for (bytes, why) in cases {
        let out = decode(&options, &hex(&bytes));
        let datagram = &out.json()["datagrams"][0];
        assert_eq!((out.code, &datagram["checksum"]["result"]), (0, &"not_verified".into()), "{out:?}");
        assert!(datagram["checksum"]["why"].as_str().is_some_and(|said| said.starts_with(why)), "{datagram}");
        assert!(out.stderr.contains("1 sealed datagram not opened"), "{out:?}");
    }
    let mut changed = hello(Some(&key));
    changed[60] ^= 1;
    let out = decode(&options, &hex(&changed));
    let datagram = &out.json()["datagrams"][0];
    assert_eq!((out.code, &datagram["error"]["reason"]), (1, &"seal_forged".into()), "{out:?}");
    assert_eq!(datagram["sealed_by"], key.id().to_string());
}

#[test]
fn an_agent_gives_what_a_capture_lacks() {
    let (path, key) = key_file("asked-decode", &[]);
    let dir = support::scratch("asked-agents");
    let a = Agent::start_with(&dir, "a", &[], &["--key-file", &path]);
    let b = Agent::start_with(&dir, "b", &[&a.addr], &["--key-file", &path]);
    a.wait(&["--members", "2"]);
    let boots = [&a, &b].map(|agent| {
        let info = agent.ask(&["info", "--json"]).json();
        u64::from_str_radix(info["boot_id"].as_str().expect("a boot id"), 16).expect("16 digits")
    });
    let [from, to] = boots.map(BootId::from_u64);
    let ping = datagram(Some(&key), ("a", from), false, Some(to), |w| {
        assert!(w.push(Kind::Ping, &RawPing { nonce: 9.into() }));
    });
    let out = decode(&["--key-file", &path, "--control", &a.control], &hex(&ping));
    assert!(out.code == 0 && out.stdout.contains("  nonce 9\n"), "{out:?}");
}
