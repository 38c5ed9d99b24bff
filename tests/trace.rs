//! Checks that a simulation gives the same result on every machine and in every build. The test runs several busy
//! clusters and compares a hash of all their datagrams. CI also runs it as a release build.

use bruit::sim::swarm::{Setup, Size, run};

/// The expected hash of the times, addresses and bytes of all datagrams. It changes only if the protocol, the wire
/// format, or the use of random numbers in the simulation changes.
const RECORDED: &str = "7c22d2065105323c";

#[test]
fn recorded_trace_is_reproduced() {
    let setup = Setup { seeds: 1..41, size: Size { nodes: 8, acts: 20 } };
    let report = run(&setup, &|_, _| ());
    assert_eq!(
        format!("{:016x}", report.trace_hash),
        RECORDED,
        "the same seeds sent other datagrams than when RECORDED in tests/trace.rs was written down. If the protocol, the wire \
         format, the simulator or the drawing of plans was changed on purpose, write the new number down; if this is another \
         build or machine than before, something depends on it that must not"
    );
}
