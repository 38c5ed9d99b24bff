//! The main thread: reads the arguments, starts the node and all other threads, reloads the configuration, and leaves
//! the cluster. `attach` starts the same threads around the node of a program.

mod agent;
pub mod args;
pub mod attach;
mod default_folder;
pub mod default_key;
mod first_lookup;
mod former_folder;
mod key_watch;
mod leaving;
mod listening;
pub mod node_settings;
mod reload;
mod restored;
mod runner;
mod start;
pub mod supervise;
pub mod task;
