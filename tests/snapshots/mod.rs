//! Tests snapshots and the files that keep them, with bare nodes in virtual time.

mod additions;
mod agent_samples;
mod content;
mod files;
mod keeping;
mod large_sets;
mod moved;
mod old_attributes;
mod restarts;
mod restored_machines;
mod sample;
mod support;
mod surveys;
mod writing;
