//! Reads the values of settings from TOML and environment variables, and writes them as text for people.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use bruit::net::{Dscp, Loops};
use bruit::{Mode, Rule, RumorStart, Sends};
use toml::de::DeValue;

use super::address::{DEFAULT_PORT, HttpAddr, socket_addr};
use super::profile::AgentProfile;
use crate::terminal::slip::unquoted;

/// The format of log lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum LogFormat {
    /// For people, to standard error.
    Text,
    /// One object per line, to standard output.
    Json,
}

/// Whether an agent writes shared keys while it sees only a minority of the voters (the members that count for a
/// majority).
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum MinorityWrites {
    /// Writes are accepted. Those of both sides are merged when the partition ends.
    Accept,
    /// Writes are refused.
    Refuse,
}

/// A type that the value of a configuration key can have.
pub trait Setting: Sized {
    /// A description of this type for error messages, such as `a number`.
    const KIND: &'static str;

    /// Parses the text of an environment variable.
    fn from_text(text: &str) -> Result<Self, String>;

    /// Parses the text of an environment variable for a setting that may be unset. Only addresses override this method:
    /// an address that may be unset gets port 0 if the text has no port, and not the default port.
    fn from_text_optional(text: &str) -> Result<Self, String> {
        Self::from_text(text)
    }

    /// Reads a value from a file. The value must be a string, unless the type overrides this method to accept another
    /// TOML type.
    fn from_toml(value: &DeValue<'_>) -> Result<Self, String> {
        match value.as_str() {
            Some(text) => Self::from_text(text),
            None => {
                let fits = scalar(value).is_some_and(|text| Self::from_text(text).is_ok());
                Err(expected(Self::KIND, value) + if fits { "; write it in quotes" } else { "" })
            }
        }
    }

    /// Returns the value as a person would write it.
    fn show(&self) -> String;
}

fn expected(kind: &str, got: &DeValue<'_>) -> String {
    match (scalar(got), got) {
        (Some(text), _) => format!("{kind} is expected, not `{text}`"),
        (None, DeValue::String(text)) => format!("{kind} is expected, not the text {text:?}"),
        (None, other) => {
            let article = if other.is_array() { "an" } else { "a" };
            format!("{kind} is expected, not {article} {}", other.type_str())
        }
    }
}

/// Returns the text of a number or boolean, which has no quotes in TOML. Returns `None` for other types.
fn scalar<'v>(value: &'v DeValue<'_>) -> Option<&'v str> {
    match value {
        DeValue::Integer(number) => Some(number.as_str()),
        DeValue::Float(number) => Some(number.as_str()),
        DeValue::Boolean(value) => Some(if *value { "true" } else { "false" }),
        DeValue::String(_) | DeValue::Datetime(_) | DeValue::Array(_) | DeValue::Table(_) => None,
    }
}

/// Returns the message for a value of the wrong type. If the value is only wrong because of its quotes, the message
/// says so.
fn in_quotes<T: Setting>(value: &DeValue<'_>) -> String {
    let fits = value.as_str().is_some_and(|text| T::from_text(text).is_ok());
    expected(T::KIND, value) + if fits { "; write it without quotes" } else { "" }
}

impl Setting for String {
    const KIND: &'static str = "a string";

    fn from_text(text: &str) -> Result<Self, String> {
        Ok(text.to_owned())
    }

    fn show(&self) -> String {
        self.clone()
    }
}

macro_rules! number {
    ($($t:ty)+) => {$(
        impl Setting for $t {
            const KIND: &'static str = "a number";

            fn from_text(text: &str) -> Result<Self, String> {
                text.trim().parse().map_err(|_| format!("a number from 0 to {} is expected, not `{text}`", Self::MAX))
            }

            fn from_toml(value: &DeValue<'_>) -> Result<Self, String> {
                let integer = value.as_integer().ok_or_else(|| in_quotes::<Self>(value))?;
                let out = || format!("a number from 0 to {} is expected, not {}", Self::MAX, integer.as_str());
                Self::from_str_radix(integer.as_str(), integer.radix()).map_err(|_| out())
            }

            fn show(&self) -> String {
                self.to_string()
            }
        }
    )+};
}
number!(u32 usize);

impl Setting for Loops {
    const KIND: &'static str = "a number from 1 to 32, or \"auto\"";

    fn from_text(text: &str) -> Result<Self, String> {
        text.trim().parse().map_err(|_| format!("{} is expected, not `{text}`", Self::KIND))
    }

    fn from_toml(value: &DeValue<'_>) -> Result<Self, String> {
        let text = value.as_str().filter(|text| *text == "auto").or_else(|| scalar(value));
        text.and_then(|text| text.parse().ok()).ok_or_else(|| in_quotes::<Self>(value))
    }

    fn show(&self) -> String {
        self.to_string()
    }
}

impl Setting for Dscp {
    const KIND: &'static str = "a number from 0 to 63, or a name such as \"ef\", \"cs6\" or \"af41\"";

    fn from_text(text: &str) -> Result<Self, String> {
        text.trim().parse().map_err(|_| format!("{} is expected, not `{text}`", Self::KIND))
    }

    fn from_toml(value: &DeValue<'_>) -> Result<Self, String> {
        if let Some(text) = value.as_str() {
            return Self::from_text(text);
        }
        let number = value.as_integer().and_then(|integer| u8::from_str_radix(integer.as_str(), integer.radix()).ok());
        number.and_then(|number| Self::new(number).ok()).ok_or_else(|| expected(Self::KIND, value))
    }

    fn show(&self) -> String {
        self.to_string()
    }
}

impl Setting for bool {
    const KIND: &'static str = "true or false";

    fn from_text(text: &str) -> Result<Self, String> {
        text.trim().parse().map_err(|_| format!("{} is expected, not `{text}`", Self::KIND))
    }

    fn from_toml(value: &DeValue<'_>) -> Result<Self, String> {
        value.as_bool().ok_or_else(|| in_quotes::<Self>(value))
    }

    fn show(&self) -> String {
        self.to_string()
    }
}

impl Setting for Duration {
    const KIND: &'static str = "a duration like \"500ms\"";

    fn from_text(text: &str) -> Result<Self, String> {
        humantime::parse_duration(text.trim())
            .map_err(|error| format!("{} is expected, not `{text}`: {error}", Self::KIND))
    }

    fn show(&self) -> String {
        humantime::format_duration(*self).to_string()
    }
}

impl Setting for SocketAddr {
    const KIND: &'static str = "an address and port like \"10.0.0.1:4100\"";

    fn from_text(text: &str) -> Result<Self, String> {
        socket_addr(text, DEFAULT_PORT)
    }

    fn from_text_optional(text: &str) -> Result<Self, String> {
        // The only address that may be unset is the one to advertise. If it has no port, it gets port 0, which stands
        // for the port to which the socket is bound.
        socket_addr(text, 0)
    }

    fn show(&self) -> String {
        self.to_string()
    }
}

impl Setting for HttpAddr {
    const KIND: &'static str = "an address and port like \"127.0.0.1:9464\"";

    fn from_text(text: &str) -> Result<Self, String> {
        text.parse()
    }

    fn show(&self) -> String {
        self.0.to_string()
    }
}

impl Setting for PathBuf {
    const KIND: &'static str = "a path";

    fn from_text(text: &str) -> Result<Self, String> {
        Ok(text.into())
    }

    fn show(&self) -> String {
        self.display().to_string()
    }
}

impl Setting for AgentProfile {
    const KIND: &'static str = "\"lan\", \"wan\", \"local\" or \"realtime\"";

    fn from_text(text: &str) -> Result<Self, String> {
        Self::from_name(text.trim()).ok_or_else(|| format!("{} is expected, not `{text}`", Self::KIND))
    }

    fn show(&self) -> String {
        self.name().to_owned()
    }
}

impl Setting for Sends {
    const KIND: &'static str = "\"derived\", \"endless\" or a number";

    fn from_text(text: &str) -> Result<Self, String> {
        match text.trim() {
            "derived" => Ok(Self::Derived),
            "endless" => Ok(Self::Endless),
            number => number.parse().map(Self::Times).map_err(|_| format!("{} is expected, not `{text}`", Self::KIND)),
        }
    }

    fn from_toml(value: &DeValue<'_>) -> Result<Self, String> {
        match value.as_str() {
            Some(text) => Self::from_text(text),
            None if value.as_integer().is_some() => u32::from_toml(value).map(Self::Times),
            None => Err(expected(Self::KIND, value)),
        }
    }

    fn show(&self) -> String {
        match self {
            Self::Derived => "derived".to_owned(),
            Self::Endless => "endless".to_owned(),
            Self::Times(n) => n.to_string(),
        }
    }
}

impl Setting for Rule {
    const KIND: &'static str = "a rule like \"feedback-counter-2\" (feedback or blind, counter or coin, and a number)";

    fn from_text(text: &str) -> Result<Self, String> {
        let rule = || {
            let [feedback_name, coin_name, k] = text.trim().splitn(3, '-').collect::<Vec<_>>().try_into().ok()?;
            let feedback = ["blind", "feedback"].iter().position(|name| *name == feedback_name)? == 1;
            let coin = ["counter", "coin"].iter().position(|name| *name == coin_name)? == 1;
            Some(Self { feedback, coin, k: k.parse().ok()? })
        };
        rule().ok_or_else(|| format!("{} is expected, not `{text}`", Self::KIND))
    }

    fn show(&self) -> String {
        let feedback_name = if self.feedback { "feedback" } else { "blind" };
        let coin_name = if self.coin { "coin" } else { "counter" };
        format!("{feedback_name}-{coin_name}-{}", self.k)
    }
}

impl Setting for Mode {
    const KIND: &'static str = "\"push\", \"pull\" or \"push-pull\"";

    fn from_text(text: &str) -> Result<Self, String> {
        Self::from_name(text.trim()).ok_or_else(|| format!("{} is expected, not `{text}`", Self::KIND))
    }

    fn show(&self) -> String {
        self.name().to_owned()
    }
}

impl Setting for RumorStart {
    const KIND: &'static str = "\"now\" or \"retained\"";

    fn from_text(text: &str) -> Result<Self, String> {
        match text.trim() {
            "now" => Ok(Self::Now),
            "retained" => Ok(Self::Retained),
            other => Err(format!("{} is expected, not `{other}`", Self::KIND)),
        }
    }

    fn show(&self) -> String {
        match self {
            Self::Now => "now".to_owned(),
            Self::Retained => "retained".to_owned(),
        }
    }
}

impl Setting for LogFormat {
    const KIND: &'static str = "\"text\" or \"json\"";

    fn from_text(text: &str) -> Result<Self, String> {
        <Self as clap::ValueEnum>::from_str(text.trim(), false)
            .map_err(|_| format!("{} is expected, not `{text}`", Self::KIND))
    }

    fn show(&self) -> String {
        match self {
            Self::Text => "text",
            Self::Json => "json",
        }
        .to_owned()
    }
}

impl Setting for MinorityWrites {
    const KIND: &'static str = "\"accept\" or \"refuse\"";

    fn from_text(text: &str) -> Result<Self, String> {
        <Self as clap::ValueEnum>::from_str(text.trim(), false)
            .map_err(|_| format!("{} is expected, not `{text}`", Self::KIND))
    }

    fn show(&self) -> String {
        match self {
            Self::Accept => "accept",
            Self::Refuse => "refuse",
        }
        .to_owned()
    }
}

impl<T: Setting> Setting for Option<T> {
    const KIND: &'static str = T::KIND;

    fn from_text(text: &str) -> Result<Self, String> {
        T::from_text_optional(text).map(Some)
    }

    fn from_toml(value: &DeValue<'_>) -> Result<Self, String> {
        match value.as_str() {
            Some(text) => Self::from_text(text),
            None => T::from_toml(value).map(Some),
        }
    }

    fn show(&self) -> String {
        self.as_ref().map_or_else(String::new, T::show)
    }
}

impl Setting for Vec<String> {
    const KIND: &'static str = "a list of strings";

    fn from_text(text: &str) -> Result<Self, String> {
        if unquoted(text).is_some() {
            return Err(format!("`{text}` has quotes; separate the items by commas alone"));
        }
        Ok(text.split(',').map(str::trim).filter(|part| !part.is_empty()).map(str::to_owned).collect())
    }

    fn from_toml(value: &DeValue<'_>) -> Result<Self, String> {
        if let Some(one) = value.as_str() {
            return Ok(vec![one.to_owned()]);
        }
        let list = value.as_array().ok_or_else(|| expected(Self::KIND, value))?;
        let text = |v: &DeValue<'_>| v.as_str().map(str::to_owned).ok_or_else(|| expected(String::KIND, v));
        list.iter().map(|v| text(v.get_ref())).collect()
    }

    fn show(&self) -> String {
        self.join(",")
    }
}

impl Setting for BTreeMap<String, String> {
    const KIND: &'static str = "a table of strings";

    fn from_text(text: &str) -> Result<Self, String> {
        Vec::from_text(text)?.iter().map(|pair| key_value(pair)).collect()
    }

    fn from_toml(value: &DeValue<'_>) -> Result<Self, String> {
        let table = value.as_table().ok_or_else(|| expected(Self::KIND, value))?;
        let pair = |(k, v): (&toml::Spanned<_>, &toml::Spanned<DeValue<'_>>)| {
            let k: &std::borrow::Cow<'_, str> = k.get_ref();
            let v = v.get_ref();
            Ok((k.clone().into_owned(), v.as_str().ok_or_else(|| expected(String::KIND, v))?.to_owned()))
        };
        table.iter().map(pair).collect()
    }

    fn show(&self) -> String {
        self.iter().map(|(k, v)| format!("{k}={v}")).collect::<Vec<_>>().join(",")
    }
}

/// Parses `key=value`.
pub fn key_value(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((key, value)) if !key.is_empty() => Ok((key.to_owned(), value.to_owned())),
        _ => Err(format!("`{text}` is not of the form key=value")),
    }
}
