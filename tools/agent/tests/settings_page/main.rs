//! Makes `docs/settings.md` from the code, and checks that the committed page is the same.
//!
//! `BRUIT_REGENERATE=1 cargo test -p bruit-agent --test settings_page` writes the page anew.

mod agent;
mod meaning;
mod range;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use bruit_agent::config::{AgentProfile, KEYS, Key, Settings, resolve};

const INTRODUCTION: &str = r#"# Settings

<!-- Generated from the code. To write it anew: BRUIT_REGENERATE=1 cargo test -p bruit-agent --test settings_page -->

Most clusters need only `name`, `join`, `cluster`, `key_file` and `data_dir`. [Tuning](tuning.md) says when to change others.

A setting comes from [a flag, a variable, the configuration file or the profile](agent.md#configuration). Each has a
variable, and those with a flag show it.

```toml
join = ["seed-1", "seed-2:4100"]   # BRUIT_JOIN=seed-1,seed-2:4100
tags = { role = "db", rack = "7" } # BRUIT_TAGS=role=db,rack=7

[protocol]
probe_interval = "500ms"           # protocol.probe_interval, or BRUIT_PROTOCOL_PROBE_INTERVAL=500ms
```

Durations have a unit, such as `us`, `ms`, `s`, `m`, `h` or `days`. Write numbers without the commas that this page has. A flag for `true` or `false`
stands alone for `true`; to switch a default off, write `--leave-on-term=false`. Names such as `Handle::publish` are items of the Rust library, on
which the agent is built. Its documentation (`cargo doc --open`) has the trade-offs of the settings that get one sentence here.
"#;

/// The tables of the configuration file: the prefix of their keys, a title, and an introduction.
const TABLES: [(&str, &str, &str); 5] = [
    ("", "The agent", "These keys stand at the top of the file, before any table."),
    (
        "protocol",
        "Protocol",
        "The table `[protocol]` has the parameters of failure detection and gossip (`Config` in the library), as \
         [specified](spec/protocol.md). The profile `realtime` has the defaults of `lan`.",
    ),
    (
        "limits",
        "Limits",
        "The table `[limits]` has the capacities of the node (`Limits`). Their memory is allocated at the start, and `bruit config check` \
         prints how much.\nNo other limit grows with `limits.members`.",
    ),
    ("net", "Socket and event loop", "The table `[net]` concerns only this host (`Options`)."),
    ("zones", "Links between zones", "The table `[zones]` should be the same at all agents."),
];

/// The settings of the library that users change. They get their whole comment, as those of the agent do.
const COMMON: [&str; 12] = [
    "protocol.probe_interval",
    "protocol.gossip_interval",
    "protocol.rumor_retention",
    "protocol.down_retention",
    "limits.members",
    "limits.rumors",
    "limits.rumor_bytes",
    "limits.state_keys",
    "limits.state_bytes",
    "limits.state_value",
    "net.recv_buffer",
    "net.spin",
];

/// Returns the path of a file of this repository.
fn in_repository(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(path)
}

fn source(path: &str) -> String {
    fs::read_to_string(in_repository(path)).unwrap_or_else(|error| panic!("{path}: {error}"))
}

/// Splits the path of a key into its table, which may be empty, and its field.
fn table_and_field(path: &str) -> (&str, &str) {
    path.split_once('.').unwrap_or(("", path))
}

fn key(path: &str) -> &'static Key {
    KEYS.iter().find(|key| key.path == path).unwrap_or_else(|| panic!("there is no key {path}"))
}

/// Returns the name of a key as Markdown.
fn link(path: &str) -> String {
    format!("`{}`", key(path).path)
}

/// Returns the settings of an agent that has these values in its environment, or the mistakes in them.
fn settings_with(values: &[(&str, &str)]) -> Result<Settings, String> {
    let env = values.iter().map(|(path, value)| (key(path).variable(), (*value).to_owned())).collect();
    resolve(&Vec::new(), &env, None).map(|resolved| resolved.settings).map_err(|failure| failure.cause)
}

/// Returns a value for readers. Long numbers get commas.
fn readable(value: &str) -> String {
    match value.parse::<u64>() {
        Ok(number @ 1_000..) => format!("{},{:03}", readable(&(number / 1_000).to_string()), number % 1_000),
        Ok(_) => value.to_owned(),
        Err(_) if value.is_empty() => "none".to_owned(),
        Err(_) => format!("`{value}`"),
    }
}

/// Returns the default of a key, with the profiles that have another one than `lan`.
fn default(key: &Key) -> String {
    let of = |profile: &str| readable(&(key.show)(&settings_with(&[("profile", profile)]).expect("a profile")));
    let usual = of("lan");
    match key.path {
        "name" => "the name of the host".to_owned(),
        "profile" => usual,
        _ => AgentProfile::ALL
            .iter()
            .map(|profile| profile.name())
            .filter(|name| of(name) != usual)
            .fold(usual.clone(), |text, name| format!("{text}; {name}: {}", of(name))),
    }
}

/// Returns the meaning of a key on one line.
fn meaning_in_row(path: &str) -> String {
    let whole = meaning::of(path).replace("\n\n", " ").replace('\n', " ");
    let is_whole = matches!(table_and_field(path).0, "" | "zones") || COMMON.map(|path| key(path).path).contains(&path);
    if is_whole { whole } else { whole.split_inclusive(". ").next().unwrap_or_default().trim_end().to_owned() }
}

fn page() -> String {
    let (flags, reloads, ranges) = (agent::flags(), agent::reloads(), range::Ranges::find());
    let mut by_condition = BTreeMap::<&str, Vec<String>>::new();
    for (path, condition) in &reloads {
        by_condition.entry(condition).or_default().push(link(path));
    }
    let mut page = format!("{INTRODUCTION}\n| setting | does `bruit reload` apply it? |\n|---|---|\n");
    for (condition, keys) in by_condition {
        page += &format!("| {} | {condition} |\n", keys.join(", "));
    }
    page += "| all others | no, they need a restart |\n";
    for (table, title, introduction) in TABLES {
        page += &format!("\n## {title}\n\n{introduction}\n\n|setting|default|range|meaning|\n|---|---|---|---|\n");
        for key in KEYS.iter().filter(|key| table_and_field(key.path).0 == table) {
            let flag = flags.get(key.path).map_or(String::new(), |flag| format!(", `{flag}`"));
            page +=
                &format!("|`{}`{flag}|{}|{}|{}|\n", key.path, default(key), ranges.of(key), meaning_in_row(key.path));
        }
    }
    page
}

#[test]
fn the_page_is_up_to_date() {
    let (page, path) = (page(), in_repository("docs/settings.md"));
    assert_eq!(page.matches("\n|`").count(), KEYS.len(), "a table of the configuration is missing in TABLES");
    if std::env::var_os("BRUIT_REGENERATE").is_some() {
        fs::write(&path, &page).expect("the page can be written");
    }
    let committed = source("docs/settings.md");
    let difference = page.lines().zip(committed.lines()).find(|(made, committed)| made != committed);
    assert!(
        page.lines().eq(committed.lines()),
        "docs/settings.md is out of date; BRUIT_REGENERATE=1 writes it anew. The code and the page have: {difference:#?}"
    );
}
