//! Tests rumors in simulated clusters. Each rumor must reach every member quickly and exactly once, or be reported as
//! lost.

mod alone;
mod before_join;
mod busy;
mod ends;
mod floods;
mod histories;
mod leaving;
mod lost;
mod order;
mod publishers;
mod refused;
mod restless;
mod slow_members;
mod start;
mod steps;
mod storm;
mod stream;
mod support;
mod urgent;
