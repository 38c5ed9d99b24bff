//! Tests `bruit ask` and `bruit answer` with real agents, and the requests behind them.

use std::io::{BufRead, Read};
use std::path::Path;
use std::process::Stdio;

use serde_json::{Value, json};

use crate::reload::text;
use crate::support::{
    Agent, Client, PATIENCE, Running, Subscription, TIMEOUT, bruit, cluster, command, end_of, scratch, until,
};

/// A running `bruit answer` that has got its topic. Dropping this value kills it.
struct Answerer {
    child: Running,
}

impl Answerer {
    fn start(agent: &Agent, options: &[&str], program: &[&str]) -> Self {
        let args = [&["answer", "--control", &agent.control], options, &["--"], program].concat();
        let (child, mut lines) = Running::piped(command(&args).stderr(Stdio::piped()));
        let mut line = String::new();
        lines.read_line(&mut line).expect("a line");
        assert!(line.starts_with("answering"), "{line:?}");
        Self { child }
    }

    /// Kills it, and returns its standard error. That ends only when all of its commands have ended too.
    fn kill(mut self) -> String {
        self.child.0.kill().expect("our child");
        let mut errors = String::new();
        self.child.0.stderr.take().expect("a pipe").read_to_string(&mut errors).expect("text");
        errors
    }
}

/// Asks with a long timeout. Returns the exit code and the document.
fn ask(agent: &Agent, args: &[&str], input: &str) -> (i32, Value) {
    let out = bruit(&[&["ask", "--json", "--timeout", TIMEOUT, "--control", &agent.control], args].concat(), input);
    (out.code, out.json())
}

/// Waits for a file with a process id, and returns whether that process runs.
fn runs(file: &Path) -> bool {
    let read = || std::fs::read_to_string(file).unwrap_or_default();
    until("the command has begun", || read().ends_with('\n'));
    std::fs::read_to_string(format!("/proc/{}/stat", read().trim())).is_ok_and(|stat| !stat.contains(") Z "))
}

#[test]
fn the_selected_members_answer_or_are_named() {
    let dir = scratch("ask");
    let a = Agent::start(&dir, "a", &[]);
    let b = Agent::start_with(&dir, "b", &[&a.addr], &["--tag", "role=web", "--zone", "eu"]);
    [&a, &b].iter().for_each(|agent| agent.wait(&["--members", "2"]));
    let answerer = Answerer::start(&b, &["echo"], &["cat"]);
    let (code, doc) = ask(&a, &["echo", "$(id); `id`"], "");
    let (answers, missing) =
        (json!([{"name": "b", "payload": "$(id); `id`"}]), json!([{"name": "a", "reason": "no_handler"}]));
    let took_ms = doc["took_ms"].as_u64().expect("a number");
    assert_eq!((code, doc), (4, json!({"schema": 1, "answers": answers, "missing": missing, "took_ms": took_ms})));
    // JSON needs six characters for each of these bytes.
    let longest = "\u{1}".repeat(65_536);
    for only in [["--to", "b"], ["--tag", "role=web"], ["--zone", "eu"]] {
        let (code, doc) = ask(&a, &[&["echo", "-"], &only[..]].concat(), &longest);
        assert!(code == 0 && doc["answers"] == json!([{"name": "b", "payload": longest}]), "{only:?}");
    }
    let out = a.ask(&["ask", "echo", "one\n\u{1b}[2Jtwo\n", "--to", "b", "--timeout", TIMEOUT]);
    assert_eq!((out.code, &*out.stdout), (0, "b  one\nb  \\u{1b}[2Jtwo\n"));
    assert_eq!(answerer.kill(), "");
    until("the topic is free", || ask(&a, &["echo", "--to", "b"], "").1["missing"][0]["reason"] == "no_handler");
}

#[test]
fn a_closed_pipe_hides_no_missing_answer() {
    let [a] = cluster(&scratch("ask-pipe"));
    let mut asked = command(&["ask", "t", "-", "--control", &a.control]);
    let (mut child, lines) = Running::piped(asked.stdin(Stdio::piped()).stderr(Stdio::null()));
    drop((lines, child.0.stdin.take()));
    assert_eq!(end_of(&mut child.0, PATIENCE), Some(4));
}

#[test]
fn mistakes_are_explained() {
    let [a] = cluster(&scratch("ask-mistakes"));
    let cases: [(&[&str], i32, &str); 9] = [
        (&["ask", "t", "--to", "nobody"], 1, "no member has the name \"nobody\""),
        (&["ask", "t", "--tag", "role=none"], 1, "no member has these tags"),
        (&["ask", "t", "--tag", "k=1", "--tag", "k=2"], 2, "two values"),
        (&["ask", "t", "--timeout", "0s"], 2, "at least 1 ms"),
        (&["ask", "t", "--timeout", "25h"], 2, "at most a day"),
        (&["ask", "t", "-"], 1, "65537 bytes"),
        (&["ask", "bruit.x"], 2, "for itself"),
        (&["answer", "bruit.x", "--", "cat"], 2, "for itself"),
        (&["answer", "t", "--", "echo hello"], 1, "no such executable"),
    ];
    for (args, code, said) in cases {
        let out = bruit(&[&[args[0], "--control", &a.control], &args[1..]].concat(), &"x".repeat(65_537));
        assert!(out.code == code && out.stderr.contains(said), "{args:?}: {out:?}");
    }
}

#[test]
fn only_a_command_that_succeeds_gives_an_answer() {
    let [a] = cluster(&scratch("answer-outcomes"));
    let cases = [
        (r#"printf %s "$BRUIT_ASKER""#, Ok(json!({"name": "a", "payload": "a"}))),
        (r"printf '\377'", Ok(json!({"name": "a", "payload_hex": "ff"}))),
        ("sleep 999 & echo left", Ok(json!({"name": "a", "payload": "left\n"}))),
        ("(sleep 0.1; echo late) &", Ok(json!({"name": "a", "payload": "late\n"}))),
        ("echo half; exit 3", Err("has failed (exit status: 3)")),
        ("yes", Err("more than the 65536 bytes")),
    ];
    for (script, expected) in cases {
        let answerer = Answerer::start(&a, &["t"], &["sh", "-c", script]);
        // None of these commands reads its input.
        let (code, doc) = ask(&a, &["t", "-"], &"x".repeat(65_536));
        let errors = answerer.kill();
        match expected {
            Ok(answer) => assert_eq!((code, &doc["answers"][0], &*errors), (0, &answer, ""), "{script}"),
            Err(said) => {
                assert!(code == 4 && doc["missing"][0]["reason"] == "silent" && errors.contains(said), "{errors}")
            }
        }
        until("the topic is free", || ask(&a, &["t"], "").1["missing"][0]["reason"] == "no_handler");
    }
}

#[test]
fn commands_end_with_their_question_and_with_the_answerer() {
    let dir = scratch("answer-kills");
    let [a] = cluster(&dir);
    let script = r#"read -r file; sleep 999 & echo $! >"$file"; wait"#;
    // `timeout` moves to a process group of its own.
    let answerer = Answerer::start(&a, &["t"], &["timeout", "999", "sh", "-c", script]);
    let plain = Answerer::start(&a, &["plain"], &["sh", "-c", script]);
    let mut other = Client::new(&a);
    let file = dir.join("plain");
    other.send(&json!({"cmd": "ask", "topic": "plain", "payload": text(&file), "timeout_ms": 999_000}).to_string());
    assert!(runs(&file));
    plain.kill();
    until("it is killed", || !runs(&file));

    let (short, long) = (dir.join("short"), dir.join("long"));
    let mut asker = Client::new(&a);
    asker.send(&json!({"cmd": "ask", "topic": "t", "payload": text(&long), "timeout_ms": 999_000}).to_string());
    assert!(runs(&long));
    // On a slow machine, the time can be over before the command has begun.
    until("a second command has run beside the first", || {
        assert_eq!(a.ask(&["ask", "t", text(&short), "--timeout", "1s"]).code, 4);
        short.metadata().is_ok_and(|file| file.len() > 0)
    });
    until("it is killed", || !runs(&short));
    assert!(runs(&long));
    answerer.kill();
    until("it is killed", || !runs(&long));
    assert_eq!(asker.line()["reason"], "silent");
}

#[test]
fn a_question_that_expires_during_a_pause_runs_no_command() {
    let dir = scratch("answer-late");
    let ([a], file) = (cluster(&dir), dir.join("handled"));
    let answerer = Answerer::start(&a, &["t", "--at-once", "1"], &["tee", "-a", text(&file)]);
    answerer.child.signal("STOP");
    let stat = format!("/proc/{}/stat", answerer.child.0.id());
    until("it has stopped", || std::fs::read_to_string(&stat).is_ok_and(|stat| stat.contains(") T ")));
    assert_eq!(a.ask(&["ask", "t", "late", "--timeout", "1s"]).code, 4);
    // The time at the member can end a little after that of the asker.
    std::thread::sleep(std::time::Duration::from_secs(2));
    answerer.child.signal("CONT");
    assert_eq!(ask(&a, &["t", "in time"], "").0, 0);
    assert_eq!(std::fs::read_to_string(&file).expect("written"), "in time");
}

#[test]
fn a_client_gets_no_more_questions_than_it_takes_at_once() {
    let [a] = cluster(&scratch("answer-at-once"));
    let mut answerer = Client::new(&a);
    assert_eq!(answerer.ask(r#"{"cmd":"answer","topic":"t","at_once":2}"#)["event"], "subscribed");
    let mut askers = [false, true, false].map(|message| {
        let mut asker = Client::new(&a);
        asker.send(&json!({"cmd": "ask", "topic": "t", "message": message, "timeout_ms": 999_000}).to_string());
        asker
    });
    let mut questions = vec![answerer.line(), answerer.line()];
    assert_eq!(answerer.ask(r#"{"cmd":"members"}"#)["code"], 2, "the next line is no third question");
    for nth in 0..3 {
        answerer.send(&json!({"cmd": "reply", "id": questions[nth]["id"], "payload": "ok"}).to_string());
        questions.extend((nth == 0).then(|| answerer.line()));
    }
    assert_eq!(questions.iter().filter(|question| question["message"] == true).count(), 1);
    for (asker, payload) in askers.iter_mut().zip(["ok", "", "ok"]) {
        assert_eq!(asker.line(), json!({"schema": 1, "event": "answer", "name": "a", "payload": payload}));
        assert_eq!(asker.line()["event"], "done");
        assert_eq!(asker.ask(r#"{"cmd":"reply","id":1}"#)["code"], 2);
    }
}

#[test]
fn each_question_goes_to_one_of_the_clients_that_answer() {
    let [a] = cluster(&scratch("answer-several"));
    let [mut busy, mut free] = [(); 2].map(|()| {
        let mut answerer = Client::new(&a);
        assert_eq!(answerer.ask(r#"{"cmd":"answer","topic":"t"}"#)["event"], "subscribed");
        answerer
    });
    let ask = |payload: &str| {
        let mut asker = Client::new(&a);
        asker.send(&json!({"cmd": "ask", "topic": "t", "payload": payload, "timeout_ms": 999_000}).to_string());
        asker
    };
    let serve = |answerer: &mut Client, payload: &str| {
        let (mut asker, question) = (ask(payload), answerer.line());
        answerer.send(&json!({"cmd": "reply", "id": question["id"], "payload": question["payload"]}).to_string());
        assert_eq!(asker.line()["payload"], payload);
    };
    serve(&mut busy, "idle clients");
    serve(&mut free, "take turns");
    let mut waiting = ask("long job");
    assert_eq!(busy.line()["payload"], "long job");
    ["all", "go to", "the free one"].iter().for_each(|payload| serve(&mut free, payload));
    drop(busy);
    assert_eq!(waiting.line()["reason"], "silent");
    serve(&mut free, "the topic stays");
}

#[test]
fn streams_end_without_an_error_only_if_the_agent_leaves() {
    for (signal, code) in [("TERM", 0), ("KILL", 3)] {
        let [a, _b] = cluster(&scratch(&format!("streams-{signal}")));
        let mut answerer = Answerer::start(&a, &["t"], &["cat"]);
        let mut streams = ["events", "subscribe"].map(|name| Subscription::start(name, &a, &[]));
        a.signal(signal);
        assert_eq!(end_of(&mut answerer.child.0, PATIENCE), Some(code), "{signal}");
        assert_eq!(streams.each_mut().map(Subscription::end), [Some(code); 2], "{signal}");
    }
}

#[test]
fn a_question_that_waits_for_a_handler_is_busy() {
    let dir = scratch("ask-busy");
    let a = Agent::start(&dir, "a", &[]);
    let (begun, go) = (dir.join("begun"), dir.join("go"));
    let script = r#"echo $$ >"$0"; for _ in $(seq 6000); do [ -e "$1" ] && break; sleep 0.02; done; cat"#;
    let _answerer = Answerer::start(&a, &["work", "--at-once", "1"], &["sh", "-c", script, text(&begun), text(&go)]);
    std::thread::scope(|scope| {
        let first = scope.spawn(|| ask(&a, &["work", "first"], ""));
        assert!(runs(&begun));
        let second = scope.spawn(|| ask(&a, &["work", "second"], ""));
        let impatient = a.ask(&["ask", "work", "third", "--json", "--timeout", "2s"]).json();
        std::fs::write(&go, "").expect("a file");
        assert_eq!(impatient["missing"], json!([{"name": "a", "reason": "busy"}]));
        for (asker, payload) in [(first, "first"), (second, "second")] {
            assert_eq!(asker.join().expect("no panic").1["answers"][0]["payload"], payload);
        }
    });
}
