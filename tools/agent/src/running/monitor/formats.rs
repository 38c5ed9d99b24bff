//! The two text formats of the metrics. Their series have the same names, labels and values.

/// The media type of OpenMetrics.
pub const OPEN_METRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";
/// The media type of the classic text format of Prometheus.
pub const CLASSIC: &str = "text/plain; version=0.0.4; charset=utf-8";

/// Converts OpenMetrics to the format 0.0.4. That one has no units, no end marker and no type `info`, and it describes a
/// family under the name of its samples.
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
