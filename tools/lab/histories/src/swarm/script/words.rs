//! Writes and reads the arguments of the commands in scripts.

use core::str::FromStr;
use core::time::Duration;

use bruit::seal::Sealing;
use bruit::{Mode, RumorStart, Span, Voters};
use bruit_sim::{Build, Latency, Link, numbered_keys};

use crate::swarm::tagged_voters;

/// The units of time with their lengths in nanoseconds, longest first.
const UNITS: [(&str, u64); 6] = [
    ("h", 3_600_000_000_000),
    ("min", 60_000_000_000),
    ("s", 1_000_000_000),
    ("ms", 1_000_000),
    ("us", 1_000),
    ("ns", 1),
];

/// Returns a time in the largest unit up to seconds in which it is a whole number.
pub fn time(span: Span) -> String {
    let exact = UNITS[2..].iter().find(|(_, nanos)| span.as_nanos().is_multiple_of(*nanos));
    let (unit, nanos) = exact.expect("the last unit fits every time");
    format!("{}{unit}", span.as_nanos() / nanos)
}

/// Reads a time.
pub fn span(text: &str) -> Result<Span, String> {
    let digits = text.find(|c: char| !c.is_ascii_digit()).ok_or_else(|| format!("{text} has no unit"))?;
    let (_, nanos) = named(&UNITS, |(unit, _)| unit, &text[digits..])?;
    Ok(Span::nanos(number::<u64>(&text[..digits])? * nanos))
}

/// Reads a number.
pub fn number<T: FromStr>(text: &str) -> Result<T, String> {
    text.parse().map_err(|_| format!("{text} is not a number that fits here"))
}

/// Returns the element of `all` whose name is `text`.
pub fn named<T: Copy>(all: &[T], name: impl Fn(T) -> &'static str, text: &str) -> Result<T, String> {
    let found = all.iter().copied().find(|known| name(*known) == text);
    found.ok_or_else(|| format!("{text} is none of {:?}", Vec::from_iter(all.iter().copied().map(name))))
}

/// Returns a value, or the word `none`.
pub fn or_none(value: Option<impl ToString>) -> String {
    value.map_or_else(|| "none".to_owned(), |value| value.to_string())
}

/// Reads a value, or the word `none`.
pub fn unless_none<T>(text: &str, read: fn(&str) -> Result<T, String>) -> Result<Option<T>, String> {
    (text != "none").then(|| read(text)).transpose()
}

/// Returns the word that follows the word `key`.
pub fn after<'a>(words: &[&'a str], key: &str) -> Option<&'a str> {
    words.iter().position(|word| *word == key).and_then(|at| words.get(at + 1)).copied()
}

/// Returns the numbers of the keys of a keyring.
pub fn key_numbers(keys: &[u8]) -> String {
    keys.iter().map(u8::to_string).collect::<Vec<_>>().join(",")
}

/// Reads the numbers of the keys of a keyring.
pub fn keyring(list: &str) -> Result<Sealing, String> {
    let numbers = list.split(',').map(number).collect::<Result<Vec<u8>, _>>()?;
    numbered_keys(&numbers).ok_or_else(|| format!("{list} is no keyring"))
}

/// Reads a number of voters.
pub fn voters(count: &str) -> Result<Voters, String> {
    Ok(tagged_voters(number(count)?).ok_or("there must be a voter")?)
}

/// Returns the options of `start` and `install` for a program, each after a space.
pub fn build_options(build: Build) -> String {
    let loops = (build.loops() > 1).then(|| format!(" loops {}", build.loops()));
    let folder = build.has_folder().then(|| " folder".to_owned());
    let fast = build.fast_interval().map(|interval| format!(" fast {}", time(interval)));
    let step = build.slow_step().map(|entries| format!(" step {entries}"));
    let sent = (build.packets_sent() > 0).then(|| format!(" sent {}", build.packets_sent()));
    [loops, folder, fast, step, sent].into_iter().flatten().collect()
}

/// Reads the options of `start` and `install` for a program.
pub fn build(options: &[&str]) -> Result<Build, String> {
    Ok(Build::default()
        .with_folder(options.contains(&"folder"))
        .with_fast_interval(after(options, "fast").map(span).transpose()?)
        .with_step(after(options, "step").map(number).transpose()?)
        .with_packets_sent(after(options, "sent").map_or(Ok(0), number)?)
        .with_loops(after(options, "loops").map_or(Ok(1), number)?))
}

/// Reads a latency: a time, a range of times, or a median and its spread (the deviation of the logarithm, in thousandths).
pub fn latency(text: &str) -> Result<Latency, String> {
    if let Some((least, most)) = text.split_once("..") {
        return Ok(Latency::Uniform(span(least)?, span(most)?));
    }
    match text.split_once('~') {
        Some((median, sigma)) => Ok(Latency::LogNormal { median: span(median)?, sigma_permille: number(sigma)? }),
        None => Ok(Latency::Constant(span(text)?)),
    }
}

/// Returns the options of `link` and `zones` for all properties of a link.
pub fn link_options(mut link: Link) -> String {
    link_fields(&mut link).iter().map(pair).collect::<Vec<_>>().join(" ")
}

/// Returns the properties of a link.
pub const fn link_fields(link: &mut Link) -> [Field<'_>; 5] {
    [
        ("latency", &mut link.latency),
        ("loss", &mut link.loss_permille),
        ("duplicate", &mut link.duplicate_permille),
        ("reorder", &mut link.reorder_permille),
        ("reorder_by", &mut link.reorder_by),
    ]
}

/// A field of a struct, with its name in scripts. It is written as `NAME=VALUE`.
pub type Field<'a> = (&'static str, &'a mut dyn Value);

fn pair((name, value): &Field<'_>) -> String {
    format!("{name}={}", value.text())
}

/// Returns those of the `fields` that differ from their `defaults`.
pub fn differences(fields: &[Field<'_>], defaults: &[Field<'_>]) -> String {
    let changed = fields.iter().zip(defaults).filter(|(field, default)| field.1.text() != default.1.text());
    changed.map(|(field, _)| pair(field)).collect::<Vec<_>>().join(" ")
}

/// Sets the fields that `pairs` name.
pub fn assign(fields: &mut [Field<'_>], pairs: &[&str]) -> Result<(), String> {
    for pair in pairs {
        let (name, text) = pair.split_once('=').ok_or_else(|| format!("{pair} is not NAME=VALUE"))?;
        let field = fields.iter_mut().find(|field| field.0 == name);
        field.ok_or_else(|| format!("a script cannot set {name}"))?.1.set(text)?;
    }
    Ok(())
}

/// The value of a [`Field`].
pub trait Value {
    /// Returns the value as a script has it.
    fn text(&self) -> String;
    /// Replaces the value by the one in `text`.
    fn set(&mut self, text: &str) -> Result<(), String>;
}

/// Implements [`Value`] for each type, with a function that writes it and one that reads it.
macro_rules! values {
    ($($type:ty: $write:expr, $read:expr;)+) => {$(
        impl Value for $type {
            fn text(&self) -> String {
                let write: fn(Self) -> String = $write;
                write(*self)
            }

            fn set(&mut self, text: &str) -> Result<(), String> {
                let read: fn(&str) -> Result<Self, String> = $read;
                read(text).map(|value| *self = value)
            }
        }
    )+};
}

values! {
    u32: |number| number.to_string(), number;
    bool: |flag| flag.to_string(), |text| text.parse().map_err(|_| format!("{text} is neither true nor false"));
    Span: time, span;
    Duration: |duration| time(duration.into()), |text| span(text).map(Duration::from);
    Latency: latency_text, latency;
    Mode: |mode| mode.name().to_owned(), |text| named(&Mode::ALL, Mode::name, text);
    RumorStart: |start| start.name().to_owned(), |text| named(&[RumorStart::Now, RumorStart::Retained], RumorStart::name, text);
}

fn latency_text(latency: Latency) -> String {
    match latency {
        Latency::Constant(span) => time(span),
        Latency::Uniform(least, most) => format!("{}..{}", time(least), time(most)),
        Latency::LogNormal { median, sigma_permille } => format!("{}~{sigma_permille}", time(median)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_use_the_largest_exact_unit() {
        let spans = [Span::secs(90), Span::millis(1_500), Span::micros(2_500), Span::nanos(7), Span::ZERO];
        assert_eq!(spans.map(time), ["90s", "1500ms", "2500us", "7ns", "0s"]);
        assert_eq!(spans.map(|it| span(&time(it))), spans.map(Ok));
    }
}
