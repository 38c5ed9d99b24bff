//! Tests nodes with real sockets and threads. All of these tests are in one program, so that their waits overlap.
#![cfg(feature = "net")]

mod builder;
mod builder_settings;
mod bursts;
#[path = "../common/mod.rs"]
mod common;
mod data_dir;
mod default_key;
#[cfg(unix)]
mod driver;
mod dscp;
mod ending;
mod fences;
mod handle;
mod hosts;
mod incoming;
mod joining;
#[cfg(feature = "seal")]
mod keyring;
mod losses;
mod metrics;
mod networks;
mod owners;
mod printing;
mod questions;
mod rounds;
mod rumors;
mod several_loops;
mod sharing;
mod state;
mod subscribers;
mod testing;
mod turns;
mod views;
mod waits;
mod workers;
mod zones;

/// Returns a loopback address without a port. Each `test` passes a number of its own. So no other test can take a port
/// there that a node has just released.
fn address_of(test: u8) -> std::net::SocketAddr {
    ([127, 0, 7, test], 0).into()
}
