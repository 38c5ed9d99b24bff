//! Replacements, built on loom, for what the checked files import.

pub(crate) mod atomic;
pub(crate) mod handle;
pub(crate) mod parking;
pub(crate) mod pipe;
pub(crate) mod selector;
