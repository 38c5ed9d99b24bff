//! Writes metrics in the two text formats of Prometheus. Their series have the same names, labels and values.

use core::fmt;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeGaugeValue, MetricEncoder, NoLabelSet, text};
use prometheus_client::metrics::MetricType;
use prometheus_client::registry::{Registry, Unit};

/// Returns the metrics of these collectors in the format OpenMetrics.
#[must_use]
pub fn open_metrics<const N: usize>(collectors: [Box<dyn Collector>; N]) -> String {
    let mut registry = Registry::default();
    collectors.into_iter().for_each(|collector| registry.register_collector(collector));
    let mut text = String::with_capacity(64 << 10);
    text::encode(&mut text, &registry).expect("writing into memory does not fail");
    text
}

/// Converts OpenMetrics to the format 0.0.4. That one has no units, no end marker and no type `info`, and it describes a
/// family under the name of its samples.
#[must_use]
pub fn classic(open_metrics: &str) -> String {
    let (mut text, mut help) = (String::with_capacity(open_metrics.len()), "");
    for line in open_metrics.lines() {
        let fields = |keyword: &str| line.strip_prefix(keyword)?.split_once(' ');
        if let Some((_, words)) = fields("# HELP ") {
            help = words;
        } else if let Some((name, kind)) = fields("# TYPE ") {
            let (suffix, kind) = match kind {
                "counter" => ("_total", kind),
                "info" => ("_info", "gauge"),
                _ => ("", kind),
            };
            text += &format!("# HELP {name}{suffix} {help}\n# TYPE {name}{suffix} {kind}\n");
        } else if !line.starts_with('#') {
            text.extend([line, "\n"]);
        }
    }
    text
}

/// Writes gauges and counters. A family is a group of metrics with the same name and different labels.
#[derive(Debug)]
pub struct Out<'a>(pub DescriptorEncoder<'a>);

impl Out<'_> {
    /// Begins a family.
    pub fn family<'s>(
        &'s mut self,
        name: &'s str,
        help: &str,
        unit: Option<&'s Unit>,
        kind: MetricType,
    ) -> Result<MetricEncoder<'s>, fmt::Error> {
        self.0.encode_descriptor(name, help, unit, kind)
    }

    /// Writes a gauge without labels.
    pub fn gauge(&mut self, name: &str, help: &str, unit: Option<&Unit>, value: impl EncodeGaugeValue) -> fmt::Result {
        self.family(name, help, unit, MetricType::Gauge)?.encode_gauge(&value)
    }

    /// Writes a gauge of seconds.
    pub fn seconds(&mut self, name: &str, help: &str, value: f64) -> fmt::Result {
        self.gauge(name, help, Some(&Unit::Seconds), value)
    }

    /// Writes a counter without labels.
    pub fn counter(&mut self, name: &str, help: &str, unit: Option<&Unit>, value: u64) -> fmt::Result {
        self.family(name, help, unit, MetricType::Counter)?.encode_counter::<NoLabelSet, _, f64>(&value, None)
    }

    /// Writes a family of counters that differ in one label.
    pub(super) fn counters<'v>(
        &mut self,
        name: &str,
        help: &str,
        unit: Option<&Unit>,
        label: &str,
        values: impl Iterator<Item = (&'v str, u64)>,
    ) -> fmt::Result {
        let mut family = self.family(name, help, unit, MetricType::Counter)?;
        for (value, n) in values {
            family.encode_family(&[(label, value)])?.encode_counter::<NoLabelSet, _, f64>(&n, None)?;
        }
        Ok(())
    }
}
