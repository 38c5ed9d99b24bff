//! Fetches the metrics of an agent several times, as `bruit-lab scrape` does in a large cluster.

use std::path::Path;

use bruit_lab::command::scrape::{Args, run};

#[test]
fn scrapes_do_not_allocate_in_the_loop() {
    let bin = Some(Path::new(env!("CARGO_BIN_EXE_bruit")).to_owned());
    let report = run(&Args { nodes: 10, loops: 1, runs: 10, bin }).expect("the agent runs").json();
    assert_eq!(report["scrape_ms"]["count"], 10, "{report}");
    if bruit_agent::allocations::counted().is_some() {
        assert_eq!(report["allocations"], 0, "{report}");
    }
}
