//! The random histories of `bruit-lab swarm`, and the checkers that judge them and the scripts of the tests.
//!
//! This part of the lab is a crate of its own, because it must be optimized in every build. The rest of the lab has more
//! code and needs no optimization, and the tests of the library need not build it at all.
#![forbid(unsafe_code)]

pub mod check;
pub mod swarm;
