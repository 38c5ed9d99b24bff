//! Types the commands of the manual's `console` blocks into a shell, and compares what they print with what the page
//! shows. Only times, ids, counts of traffic and the padding of columns may differ.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::fs::symlink;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::support;

/// Commands that change nothing. They are repeated until their output is right, since gossip takes a moment.
const READS: [&str; 14] = [
    "agg",
    "ask",
    "conflicts",
    "doctor",
    "export",
    "get",
    "info",
    "keys",
    "members",
    "owner",
    "trace",
    "views",
    "wait",
    "zones",
];

/// The words after a number that differs from run to run, and the word that replaces both.
const UNITS: [(&[&str], &str); 4] = [
    (&["ns", "µs", "ms", "s"], "TIME"),
    (&["B", "kB", "MB"], "BYTES"),
    (&["datagram", "datagrams"], "DATAGRAMS"),
    (&["hop", "hops"], "HOPS"),
];

/// A command of a page, and the lines that the page shows below it.
struct Step<'a> {
    command: &'a str,
    shown: Vec<&'a str>,
}

impl Step<'_> {
    /// Returns the command without its comment.
    fn code(&self) -> &str {
        self.command.split(" # ").next().unwrap_or_default().trim_end()
    }

    /// Returns the word after `bruit`, or nothing if the line runs another program.
    fn subcommand(&self) -> &str {
        self.command.strip_prefix("bruit ").and_then(|rest| rest.split(' ').next()).unwrap_or_default()
    }

    /// Returns the command with a time limit that suffices on a busy machine, unless the page sets one.
    fn with_long_timeout(&self) -> String {
        let code = self.code();
        if code.contains("--timeout") {
            return code.to_owned();
        }
        let lengthen = |code: String, words| code.replace(words, &format!("{words} --timeout {}", support::TIMEOUT));
        ["--wait 100%", "bruit wait", "bruit leave"].into_iter().fold(code.to_owned(), lengthen)
    }
}

/// Returns the text of each `console` block in a page.
fn console_blocks(page: &str) -> impl Iterator<Item = &str> {
    page.split("```console\n").skip(1).filter_map(|rest| rest.split("```").next())
}

fn steps(page: &str) -> Vec<Step<'_>> {
    let mut steps: Vec<Step<'_>> = Vec::new();
    for line in console_blocks(page).flat_map(str::lines) {
        match line.strip_prefix("$ ") {
            Some(command) => steps.push(Step { command, shown: Vec::new() }),
            None => steps.last_mut().expect("a block begins with a command").shown.push(line),
        }
    }
    steps
}

/// Replaces the ids and the timestamps in a word.
fn without_ids(word: &str) -> String {
    let is_id = |part: &str| matches!(part.len(), 8 | 16) && part.bytes().all(|byte| byte.is_ascii_hexdigit());
    let is_timestamp = |part: &str| part.len() == 24 && part.as_bytes()[10] == b'T' && part.ends_with('Z');
    let mask =
        |part: &str| part.split('.').map(|part| if is_id(part) { "ID" } else { part }).collect::<Vec<_>>().join(".");
    word.split('"')
        .map(|part| if is_timestamp(part) { "TIME".to_owned() } else { mask(part) })
        .collect::<Vec<_>>()
        .join("\"")
}

/// Returns a line of output without the parts that differ from run to run.
fn steady(line: &str, subcommand: &str) -> String {
    let mut words: Vec<String> = Vec::new();
    // The age of a rumor is unknown if it has passed a link whose round trip is not measured yet.
    for word in line.replace("age unknown", "0 s").split_whitespace() {
        let unit = UNITS.iter().find(|(units, _)| units.contains(&word.trim_end_matches([';', ','])));
        match (words.last_mut(), unit) {
            (Some(number), Some((_, name))) if number.parse::<f64>().is_ok() => *number = (*name).to_owned(),
            // A round trip that has not been measured yet.
            _ if subcommand == "members" && word == "-" => words.push("TIME".to_owned()),
            // The incarnation follows the address. On a busy machine, a member may have refuted a suspicion.
            (Some(address), _) if subcommand == "members" && address.starts_with("127.0.0.1:") => {
                words.push(word.split('.').next().unwrap_or_default().to_owned());
            }
            _ => words.push(without_ids(word)),
        }
    }
    words.join(" ")
}

/// Compares the lines of a step with its output, between which lines of background commands may stand. If they agree,
/// returns how many of the latter the step shows.
fn compare(step: &Step<'_>, output: &[String], background: &[String]) -> Option<usize> {
    let steady = |line: &str| steady(line, step.subcommand());
    let mut shown: Vec<String> = step.shown.iter().map(|line| steady(line)).collect();
    let mut output: Vec<String> = output.iter().map(|line| steady(line)).collect();
    if step.subcommand() == "ask" {
        // Answers are printed as they arrive.
        shown.sort();
        output.sort();
    }
    let (mut output, mut taken) = (output.into_iter().peekable(), 0);
    for line in shown {
        if output.next_if_eq(&line).is_none() {
            background.get(taken).filter(|next| steady(next) == line)?;
            taken += 1;
        }
    }
    output.next().is_none().then_some(taken)
}

/// A shell in a folder. Dropping it kills all processes that it has started.
struct Shell {
    bash: Child,
    dir: PathBuf,
    /// Each address of the pages, and its replacement that only this shell uses.
    addresses: [(&'static str, String); 2],
    /// How many lines of background commands the page has shown so far.
    background_shown: usize,
}

impl Shell {
    fn start(dir: &Path) -> Self {
        // The host is this process's own. The shells in it differ in their ports: 42xx, 43xx and so on.
        static HUNDREDS: AtomicU32 = AtomicU32::new(42);
        let [_, high, middle, low] = std::process::id().to_be_bytes();
        let host = format!("127.{}.{middle}.{low}:", 170 + high);
        let ports = format!("{host}{}", HUNDREDS.fetch_add(1, Ordering::Relaxed));

        symlink(env!("CARGO_BIN_EXE_bruit"), dir.join("bruit")).expect("a link in our own folder");
        let path = format!("{}:{}", dir.display(), std::env::var("PATH").unwrap_or_default());
        let mut bash = support::command_of(Path::new("bash"), &["-o", "pipefail"]);
        bash.current_dir(dir).env("PATH", path).env("XDG_RUNTIME_DIR", dir).env("LC_ALL", "C").process_group(0);
        let bash = bash.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("bash runs");
        let addresses = [("127.0.0.1:41", ports), ("127.0.0.1:", host)];
        Self { bash, dir: dir.to_owned(), addresses, background_shown: 0 }
    }

    /// Runs a line, appends what it prints to the file `output`, and returns whether it has succeeded.
    fn run(&mut self, line: &str, output: &str) -> bool {
        let line = self.addresses.iter().fold(line.to_owned(), |line, (shown, own)| line.replace(shown, own));
        support::file_in(&self.dir, ".line", &line);
        let status = support::file_in(&self.dir, ".status", "");
        let stdin = self.bash.stdin.as_mut().expect("a pipe");
        writeln!(stdin, ". ./.line </dev/null >>{output} 2>&1; echo $? >.status").expect("the shell runs");
        let status = || fs::read_to_string(&status).expect("our own file");
        support::until(&line, || status().ends_with('\n'));
        status() == "0\n"
    }

    /// Returns the lines of a file with the addresses of the page, and without the shell's reports of killed jobs.
    fn lines(&self, file: &str) -> Vec<String> {
        let text = fs::read_to_string(self.dir.join(file)).unwrap_or_default();
        let text = self.addresses.iter().fold(text, |text, (shown, own)| text.replace(own, shown));
        text.lines()
            .filter(|line| !(line.contains(": line ") && line.contains(" Killed ")))
            .map(str::to_owned)
            .collect()
    }

    /// Returns the lines of background commands that the page has not shown yet.
    fn background(&self) -> Vec<String> {
        self.lines(".background").into_iter().skip(self.background_shown).collect()
    }

    /// Returns the document `info` of each agent that has its socket in the folder.
    fn agents(&self) -> Vec<Value> {
        let info = |path: PathBuf| {
            let (mut socket, mut line) = (UnixStream::connect(path).ok()?, String::new());
            socket.set_read_timeout(Some(support::PATIENCE)).ok()?;
            socket.write_all(b"{\"cmd\":\"info\"}\n").ok()?;
            BufReader::new(socket).read_line(&mut line).ok()?;
            serde_json::from_str(&line).ok()
        };
        let files = fs::read_dir(&self.dir).expect("our own folder").flatten().map(|entry| entry.path());
        files.filter(|path| path.extension().is_some_and(|ending| ending == "sock")).filter_map(info).collect()
    }

    /// Starts a command that ends in `&`. Like a person who types, waits until an agent or a subscription has begun.
    fn start_job(&mut self, step: &Step<'_>) {
        let topics = |shell: &Self| -> u64 {
            shell.agents().iter().filter_map(|info| info["limits"]["topics"]["used"].as_u64()).sum()
        };
        let topics_before = topics(self);
        // The pages do not show the logs of agents.
        self.run(step.code(), if step.subcommand() == "agent" { ".logs" } else { ".background" });
        let name = step.code().split(' ').skip_while(|word| *word != "--name").nth(1).unwrap_or_default();
        support::until(step.command, || match step.subcommand() {
            "agent" => self.agents().iter().any(|info| info["name"] == name && info["ready"] == true),
            "subscribe" => topics(self) > topics_before,
            _ => true,
        });
    }

    /// Runs a step, and waits for at most `patience` until its output is as shown.
    fn play(&mut self, step: &Step<'_>, patience: Duration) -> Result<(), String> {
        let should_succeed = !step.shown.iter().any(|line| line.starts_with("error:"));
        let run = |shell: &mut Self| {
            support::file_in(&shell.dir, ".output", "");
            (shell.run(&step.with_long_timeout(), ".output"), shell.lines(".output"))
        };
        let (mut succeeded, mut output) = if step.code().ends_with('&') {
            self.start_job(step);
            (true, Vec::new())
        } else {
            run(self)
        };
        let deadline = Instant::now() + patience;
        loop {
            let background = self.background();
            if let Some(taken) = compare(step, &output, &background).filter(|_| succeeded == should_succeed) {
                self.background_shown += taken;
                return Ok(());
            }
            if Instant::now() >= deadline {
                let (shown, output, background) = (step.shown.join("\n"), output.join("\n"), background.join("\n"));
                let outcome = if succeeded { "succeeded" } else { "failed" };
                return Err(format!(
                    "$ {}\nThe page shows:\n{shown}\nThe command {outcome}, and printed:\n{output}\n\
                     Background commands printed:\n{background}",
                    step.command
                ));
            }
            std::thread::sleep(Duration::from_millis(200));
            if READS.contains(&step.subcommand()) || ["cat ", "curl "].iter().any(|it| step.command.starts_with(it)) {
                (succeeded, output) = run(self);
            }
        }
    }
}

impl Drop for Shell {
    fn drop(&mut self) {
        // Kills the process group of the shell, which includes all agents that are still running.
        let _ = Command::new("kill").args(["-KILL", "--", &format!("-{}", self.bash.id())]).status();
        let _ = self.bash.wait();
    }
}

fn play(dir: &Path, page: &str, patience: Duration) -> Result<(), String> {
    let steps = steps(page);
    if steps.iter().all(|step| step.shown.is_empty()) {
        return Err("no `console` block shows any output".to_owned());
    }
    let mut shell = Shell::start(dir);
    steps.iter().try_for_each(|step| shell.play(step, patience))?;
    match shell.background().as_slice() {
        [] => Ok(()),
        lines => Err(format!("the page does not show these lines of background commands:\n{}", lines.join("\n"))),
    }
}

/// Runs the `console` blocks of a page in one shell, and panics unless each command prints what the page shows.
///
/// The shell runs in `dir`, which is also first on its `PATH` and gets a link `bruit`. A command stands on one line,
/// after `$ `. It must succeed, or fail if its output has a line `error:`. The output of a command that ends in `&` may
/// be shown at any later command, but the logs of agents are not shown. Each agent needs `--name`, and starts after its
/// seed.
pub fn assert_console_blocks(dir: &Path, page: &str) {
    if let Err(difference) = play(dir, page, Duration::from_secs(120)) {
        panic!("{difference}");
    }
}

fn page(name: &str) -> String {
    fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("../../docs/{name}.md"))).expect("the page")
}

/// Checks a page that begins with no agent.
fn assert_page(name: &str) {
    assert_console_blocks(&support::scratch(&format!("manual-{name}")), &page(name));
}

/// Checks a page that tells its reader to start the three agents of the tour.
fn assert_page_with_agents_of_tour(name: &str) {
    let (tour, page) = (page("tour"), page(name));
    assert!(page.contains("tour.md#start-three-agents") && console_blocks(&page).next().is_some());
    let start = console_blocks(&tour).next().expect("the block that starts the agents");
    assert_console_blocks(&support::scratch(&format!("manual-{name}")), &format!("```console\n{start}```\n{page}"));
}

#[test]
fn tour_shows_real_output() {
    assert_page("tour");
}

#[test]
fn concepts_show_real_output() {
    assert_page_with_agents_of_tour("concepts");
}

#[test]
fn keys_show_real_output() {
    assert_page_with_agents_of_tour("keys");
}

#[test]
fn messages_show_real_output() {
    assert_page_with_agents_of_tour("messages");
}

#[test]
fn owners_show_real_output() {
    assert_page_with_agents_of_tour("owners");
}

#[test]
fn partitions_show_real_output() {
    assert_page("partitions");
}

/// Checks the block of a page that has the text `command`. `before` causes what it shows, and `edit` is a replacement
/// in the block.
fn assert_block(name: &str, command: &str, before: &[&str], edit: (&str, &str)) {
    let page = page(name);
    let block = console_blocks(&page).find(|block| block.contains(command)).expect("the page has this command");
    let steps = format!("$ export BRUIT_CONTROL=a.sock\n{}\n{}", before.join("\n"), block.replace(edit.0, edit.1));
    let dir = support::scratch(&format!("manual-{name}-{command}"));
    assert_console_blocks(&dir, &format!("```console\n{steps}```"));
}

const AGENT_A: &str = "$ bruit agent --name a --bind 127.0.0.1:4101 --control a.sock &";
const UNCHANGED: (&str, &str) = ("", "");

#[test]
fn the_doctor_names_another_label() {
    let before = [
        "$ bruit agent --name seed --bind 127.0.0.1:4102 --control seed.sock --cluster other &",
        // The brackets hide an agent that never becomes ready.
        "$ (bruit agent --name a --bind 127.0.0.1:4101 --control a.sock --join 127.0.0.1:4102 2>a.log &)",
    ];
    let excerpt = ("doctor", "doctor >report 2>&1; grep -A1 'critical joined' report");
    assert_block("troubleshooting", "doctor", &before, excerpt);
}

#[test]
fn an_agent_says_why_it_is_not_ready() {
    let before = [
        "$ (bruit agent --name a --bind 127.0.0.1:4101 --control a.sock --voters 3 --http 127.0.0.1:9464 2>a.log &)",
        // Not every machine has curl.
        r"$ curl() { local at=${1#http://}; exec 3<>/dev/tcp/${at%:*}/9464 && printf 'GET /%s HTTP/1.0\r\n\r\n' ${at#*/} >&3 && tail -n 1 <&3; }",
    ];
    assert_block("troubleshooting", "readyz", &before, UNCHANGED);
}

#[test]
fn a_full_member_lacks_a_write_and_differs() {
    let full = |name: &str| {
        format!(
            "$ export BRUIT_LIMITS_STATE_KEYS=16\n\
             $ bruit agent --name {name} --bind 127.0.0.1:4103 --control full.sock --join 127.0.0.1:4101 &\n\
             $ for nth in $(seq 60); do bruit set k$nth 1 --control $writer.sock >/dev/null; done\n\
             $ bruit keys --control full.sock 2>/dev/null | grep -o '^k47'\nk47"
        )
    };
    assert_block("troubleshooting", "views", &[AGENT_A, "$ writer=a", &full("b")], UNCHANGED);
    let before = [
        AGENT_A,
        "$ writer=b",
        "$ bruit agent --name b --bind 127.0.0.1:4102 --control b.sock --join 127.0.0.1:4101 &",
        &full("c"),
        "$ bruit wait --members 3",
    ];
    // On a busy machine, b may need more than a second.
    assert_block("troubleshooting", "set", &before, (" 1s", " 10s"));
}

#[test]
fn the_info_names_the_cipher() {
    let before = ["$ bruit keygen key >/dev/null 2>&1; export BRUIT_KEY_FILE=key", AGENT_A];
    // Each key has an id of its own.
    assert_block("encryption", "sealed", &before, ("grep sealed", "grep sealed | sed 's/keys ..$/keys 3f/'"));
}

#[test]
fn a_wrong_page_is_refused() {
    let agent = "$ bruit agent --name a --bind 127.0.0.1:4101 --profile local &\n";
    let cases = [
        (
            format!("{agent}$ bruit set color red\nversion 1.1 of a\n$ bruit get color\nblue\n"),
            "$ bruit get color\nThe page shows:\nblue\nThe command succeeded, and printed:\nred\n",
        ),
        ("$ echo one; false\none\n".to_owned(), "The command failed"),
        ("$ echo error: none\nerror: none\n".to_owned(), "The command succeeded"),
        ("$ echo unseen &\n$ wait; echo seen\nseen\n".to_owned(), "background commands:\nunseen"),
        ("$ true\n".to_owned(), "shows any output"),
    ];
    for (nth, (block, expected)) in cases.into_iter().enumerate() {
        let dir = support::scratch(&format!("manual-wrong-{nth}"));
        let difference = play(&dir, &format!("```console\n{block}```"), Duration::ZERO).expect_err(&block);
        assert!(difference.contains(expected), "{difference}");
    }
}

#[test]
fn only_what_varies_may_differ() {
    let held = "held by 3 of 3 after 9 ms; asked with 2 datagrams";
    let member = "b  alive  127.0.0.1:4102  1.0  -  0.0 s  role=web";
    let cases = [
        ("bruit set", held, "held by 3 of 3 after 1.2 s; asked with 1 datagram", true),
        ("bruit set", held, "held by 2 of 3 after 9 ms; asked with 2 datagrams", false),
        ("bruit set", "version 1.1 of a", "version 1.2 of a", false),
        ("bruit members", member, "b alive 127.0.0.1:4102 1.1 186 µs 1.0 s role=web", true),
        ("bruit members", member, "b dead 127.0.0.1:4102 1.0 - 0.0 s role=web", false),
        ("bruit members", member, "b alive 127.0.0.1:4103 1.0 - 0.0 s role=web", false),
        ("bruit members", member, "b alive 127.0.0.1:4102 2.0 - 0.0 s role=web", false),
        ("bruit keys", "load 0.5 -", "load 0.5 59.4 s", false),
        ("bruit publish", "e6c632b61e964e1f.97100173.1", "e6c632b61e964e1f.834fa4ee.1", true),
        ("bruit publish", "e6c632b61e964e1f.97100173.1", "e6c632b61e964e1f.97100173.2", false),
        ("bruit publish", "a #1 107 µs 1 hop hi", "a #1 age unknown 2 hops hi", true),
        ("bruit ask", "b 1\nc 2", "c 2\nb 1", true),
        ("bruit owner", "b\nc", "c\nb", false),
        ("bruit get", "red", "red\nblue", false),
        ("bruit get", "red\nblue", "red", false),
    ];
    for (command, shown, printed, agrees) in cases {
        let (step, lines) = (Step { command, shown: shown.lines().collect() }, printed.lines().map(str::to_owned));
        assert_eq!(compare(&step, &lines.collect::<Vec<_>>(), &[]).is_some(), agrees, "{shown} | {printed}");
    }
}
