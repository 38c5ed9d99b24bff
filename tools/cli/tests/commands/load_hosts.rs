//! Runs a small load test among hosts with packet loss and delay. The hosts are network namespaces. Where they cannot be
//! made, the test prints a notice and passes. It checks counts, but no times.

use bruit_lab::command::Command;
use clap::Parser;
use serde_json::json;

#[derive(Parser)]
struct Lab {
    #[command(subcommand)]
    command: Command,
}

#[test]
fn lossy_hosts_report_every_rumor() {
    let args = ["--hosts", "3", "--rate", "500", "--seconds", "2", "--loss", "0.05", "--delay", "1ms"];
    let args = [&["bruit-lab", "hosts", "--bin", env!("CARGO_BIN_EXE_bruit")], &args[..]].concat();
    let report = Lab::parse_from(args).command.run().expect("the tools work");
    let document = report.json();
    if let Some(why) = document["skipped"].as_str() {
        crate::not_run::not_run(why);
        return;
    }
    assert!(report.is_kept(), "{}", report.text());
    let load = &document["load"];
    assert_eq!((&load["published"], &load["silent"]), (&json!(1_000), &json!([])), "{document}");
    let settled = |key: &str| load[key].as_u64().expect("a count");
    assert_eq!(settled("delivered") + settled("lost") + settled("unread"), 2_000, "{document}");
    assert!(document["datagrams_lost"].as_u64() > Some(0) && document["delayed_by"].is_string(), "{document}");
}
