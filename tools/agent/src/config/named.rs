//! Parses values that have a name, such as profiles, on the command line.

use clap::builder::{PossibleValuesParser, TypedValueParser};

/// Returns a parser that accepts the names of the values in `all`. Shell completions list them.
pub fn named<T>(all: &'static [T], name: fn(T) -> &'static str) -> impl TypedValueParser<Value = T>
where
    T: Copy + Send + Sync + 'static,
{
    PossibleValuesParser::new(all.iter().map(|value| name(*value)))
        .try_map(move |text| all.iter().copied().find(|value| name(*value) == text).ok_or("an unknown name"))
}
