//! Tests that `bruit trace` names a write as the other commands do.

use crate::support::{TIMEOUT, cluster, scratch};

#[test]
fn trace_names_the_write_that_set_has_printed() {
    let [a, b] = cluster(&scratch("trace-version"));
    let writes: [(&[&str], &[&str]); 5] = [
        (&["color", "red"], &["color"]),
        (&["color", "blue"], &["color"]),
        (&["hits", "--add", "1"], &["hits"]),
        (&["jobs", "--insert", "x"], &["jobs"]),
        (&["load", "1", "--mine"], &["load", "--of", "a"]),
    ];
    for (set, trace) in writes {
        let written = a.ask(&[&["set", "--wait", "100%", "--timeout", TIMEOUT, "--json"], set].concat()).json();
        for agent in [&a, &b] {
            let traced = agent.ask(&[&["trace", "--timeout", TIMEOUT, "--json"], trace].concat()).json();
            let traced = &traced["writes"][0];
            for key in ["owner", "life", "version"] {
                assert!(!written[key].is_null() && traced[key] == written[key], "{key}: {written} {traced}");
            }
            assert_eq!(traced["members"][1]["complete"], written["version"], "{traced}");
        }
    }
}
