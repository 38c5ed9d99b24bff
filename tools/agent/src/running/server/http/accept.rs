//! Chooses the format of the metrics by the `Accept` header of a request (RFC 9110, 12.5.1).

/// The versions that a client of OpenMetrics 1.0.0 may ask for. Prometheus also names the draft, 0.0.1.
const VERSIONS: [&str; 2] = ["1.0.0", "0.0.1"];

/// Whether the client names OpenMetrics, and does not prefer plain text. A wildcard never selects OpenMetrics.
pub fn prefers_open_metrics(accept: &str) -> bool {
    let is_known = |range: &&str| parameter(range, "version").is_none_or(|version| VERSIONS.contains(&version));
    let open = ranges(accept, "application/openmetrics-text").filter(is_known).map(weight).reduce(f32::max);
    // The most specific range counts.
    let plain = ["text/plain", "text/*", "*/*"].iter().find_map(|it| ranges(accept, it).map(weight).reduce(f32::max));
    open.is_some_and(|open| open > 0.0 && open >= plain.unwrap_or(0.0))
}

/// Returns the entries of the header that have this media type, with their parameters.
fn ranges<'a>(accept: &'a str, media_type: &'a str) -> impl Iterator<Item = &'a str> {
    accept
        .split(',')
        .filter(|range| range.split(';').next().is_some_and(|it| it.trim().eq_ignore_ascii_case(media_type)))
}

/// Returns the value of a parameter of an entry.
fn parameter<'a>(range: &'a str, name: &str) -> Option<&'a str> {
    let mut parameters = range.split(';').filter_map(|parameter| parameter.split_once('='));
    parameters.find(|(key, _)| key.trim().eq_ignore_ascii_case(name)).map(|(_, value)| value.trim().trim_matches('"'))
}

/// Returns the weight of an entry, from 0 for "not acceptable" to 1. An invalid one counts as 0.
fn weight(range: &str) -> f32 {
    parameter(range, "q").map_or(1.0, |q| q.parse().ok().filter(|q| (0.0..=1.0).contains(q)).unwrap_or(0.0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_clients_that_ask_get_open_metrics() {
        let cases = [
            ("", false, "no header"),
            ("*/*", false, "curl"),
            ("application/*", false, "a wildcard"),
            ("text/html,application/xml;q=0.9,*/*;q=0.8", false, "a browser"),
            ("OM", true, "named"),
            ("text/plain, OM", true, "equal weights"),
            ("OM;version=1.0.0,OM;version=0.0.1;q=0.75,text/plain;version=0.0.4;q=0.5,*/*;q=0.1", true, "Prometheus"),
            ("OM; version=0.0.1,text/plain;version=0.0.4;q=0.5", true, "the draft"),
            ("OM;version=2.0.0,text/plain;q=0.5", false, "an unknown version"),
            ("Application/OpenMetrics-Text ; Version=\"1.0.0\" ; Q=0.5", true, "case, spaces and quotes"),
            ("OM;q=0.4,text/plain;q=0.5", false, "plain text is preferred"),
            ("OM;q=0.4,*/*", false, "everything else is preferred"),
            ("OM;q=0.4,text/plain;q=0.3,*/*", true, "the more specific range counts"),
            ("OM;q=0", false, "refused"),
            ("OM;q=NaN,OM;q=2,OM;q=", false, "invalid weights"),
        ];
        for (accept, expected, why) in cases {
            assert_eq!(prefers_open_metrics(&accept.replace("OM", "application/openmetrics-text")), expected, "{why}");
        }
    }
}
