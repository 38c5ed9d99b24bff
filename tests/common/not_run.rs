//! Reports tests that need something which this machine cannot give, such as root or a feature of the kernel.

use std::io::Write;

/// Says that the present test, or a part of it, does not run. `.ci/run` fails if it sees such a line.
///
/// The line goes straight to standard error, since the test harness hides what passed tests print.
pub fn not_run(why: &str) {
    let line = format!("not run: {}: {why}\n", std::thread::current().name().unwrap_or("a test"));
    std::io::stderr().write_all(line.as_bytes()).expect("standard error is open");
}
