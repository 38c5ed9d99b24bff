//! Tests with small real clusters on this machine. All tests are in one program, so that they run at the same time:
//! most of them only wait for their nodes.

mod commands;
mod namespaces;
#[path = "../../../../tests/common/not_run.rs"]
mod not_run;
mod race;
