//! Builds the JSON documents. An experiment names each of its keys once, beside the value.

use bruit::Span;
use bruit_sim::experiment::{Base, Distribution, Engine, Memory, Moment, Runs};
use serde::{Serialize, Serializer};
use serde_json::Value;

/// A JSON object. Unlike that of `serde_json`, it keeps its keys in the order in which they were added.
#[derive(Default)]
pub struct Object(Vec<(&'static str, Json)>);

/// The value of a key in an [`Object`].
#[derive(Serialize)]
#[serde(untagged)]
pub enum Json {
    Plain(Value),
    List(Vec<Json>),
    Object(Object),
}

impl Object {
    /// Creates an object without keys.
    pub fn new() -> Self {
        Self::default()
    }

    /// Begins a document with its schema version and the name of its experiment.
    pub fn scenario(name: &str) -> Self {
        Self::new().with("schema", 1_u32).with("scenario", name)
    }

    /// Begins the document of an experiment in which each row has its own engine: real nodes or a simple model.
    pub fn experiment(name: &str, base: &Base, runs: Runs) -> Self {
        Self::scenario(name)
            .with("nodes", base.nodes)
            .with("loss", share(base.link.loss_permille))
            .with("runs", runs.count)
            .with("seed", runs.seed)
    }

    /// Begins the document of an experiment that was run on real nodes.
    pub fn on_nodes(name: &str, base: &Base, runs: Runs) -> Self {
        Self::experiment(name, base, runs).with("engine", Engine::Node.name())
    }

    /// Adds a key. `None` becomes null.
    pub fn with(mut self, key: &'static str, value: impl Into<Json>) -> Self {
        debug_assert!(self.0.iter().all(|(known, _)| *known != key), "the key {key} is there already");
        self.0.push((key, value.into()));
        self
    }

    /// Adds a key whose value is a list.
    pub fn list(self, key: &'static str, items: impl IntoIterator<Item: Into<Json>>) -> Self {
        self.with(key, Json::list(items))
    }

    /// Adds the memory that the nodes allocate.
    pub fn memory(self, memory: Memory) -> Self {
        self.with("memory_bytes_per_node", memory.node_bytes).with("memory_bytes", memory.all_bytes)
    }

    /// Ends a document with the hash over the course of the simulation, which is the same for the same seed.
    pub fn trace_hash(self, hash: u64) -> Self {
        self.with("trace_hash", format!("{hash:016x}"))
    }
}

impl Serialize for Object {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.iter().map(|(key, value)| (key, value)))
    }
}

impl Json {
    /// Creates a list.
    pub fn list(items: impl IntoIterator<Item: Into<Self>>) -> Self {
        Self::List(items.into_iter().map(Into::into).collect())
    }
}

/// Lets the types that `serde_json` converts be values.
macro_rules! plain {
    ($($type:ty),*) => {$(
        impl From<$type> for Json {
            fn from(value: $type) -> Self {
                Self::Plain(value.into())
            }
        }
    )*};
}

plain!(bool, u32, u64, f64, &str, String, serde_json::Map<String, Value>);

impl From<Object> for Json {
    fn from(object: Object) -> Self {
        Self::Object(object)
    }
}

impl<T: Into<Self>> From<Option<T>> for Json {
    fn from(value: Option<T>) -> Self {
        value.map_or(Self::Plain(Value::Null), Into::into)
    }
}

/// All figures of an empty sample are null.
impl From<Distribution> for Json {
    fn from(d: Distribution) -> Self {
        let of = |figure: f64| (d.count > 0).then_some(figure);
        Object::new()
            .with("count", d.count)
            .with("mean", of(d.mean))
            .with("standard_error", of(d.standard_error))
            .with("min", of(d.min))
            .with("p5", of(d.p5))
            .with("p50", of(d.p50))
            .with("p95", of(d.p95))
            .with("p99", of(d.p99))
            .with("max", of(d.max))
            .into()
    }
}

/// One point of a curve over time.
impl From<&Moment> for Json {
    fn from(at: &Moment) -> Self {
        Object::new().with("ms", at.ms).with("mean", at.mean).with("min", at.min).with("max", at.max).into()
    }
}

/// Converts thousandths into a share between 0 and 1.
pub fn share(permille: u32) -> f64 {
    f64::from(permille) / 1e3
}

/// Returns a time in seconds, in steps of a millisecond.
pub fn seconds(span: Span) -> f64 {
    span.as_millis() as f64 / 1e3
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_keep_their_order() {
        let row = Object::new().with("z", f64::NAN).with("y", None::<u32>);
        let text = bruit_agent::terminal::output::json(&Object::scenario("x").list("rows", [row]).with("a", 1.0));
        assert_eq!(text, r#"{"schema":1,"scenario":"x","rows":[{"z":null,"y":null}],"a":1.0}"#);
    }
}
