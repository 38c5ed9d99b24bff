//! Tests views, their readers and the short calls for keys, on a network in memory.

mod calls;
mod groups;
mod histories;
mod members;

use std::time::Instant;

use bruit::net::{Handle, View, ViewValue};
use bruit::testing::{self, Network};
use bruit::{Limits, Params};

use crate::common::params::params_with;
use crate::common::real::ready;
use crate::common::waiting::PATIENCE;

/// Starts nodes with these names, and waits until each has all in its view.
fn with_views<const N: usize>(network: &Network, names: [&str; N]) -> [Handle; N] {
    let nodes = names.map(|name| ready(network.builder(name)));
    for node in &nodes {
        wait(node, "all are members", |view| view.members().len() == N);
    }
    nodes
}

fn with_keys(state_keys: u32) -> Params {
    params_with(&testing::config(), &Limits { state_keys, ..Limits::for_members(8) })
}

/// Returns the first view of a node for which a condition holds.
fn wait(node: &Handle, what: &str, mut holds: impl FnMut(&View) -> bool) -> View {
    let (mut views, began) = (node.views(), Instant::now());
    loop {
        let view = views.next_within(PATIENCE.saturating_sub(began.elapsed()));
        assert!(began.elapsed() < PATIENCE, "{}: {what}", node.name());
        let view = view.unwrap_or_else(|| panic!("{}: {what}", node.name()));
        if holds(&view) {
            return view;
        }
    }
}

fn attribute<'a>(view: &'a View, member: &str, key: &str) -> Option<&'a str> {
    view.member(member)?.attribute(key).and_then(ViewValue::as_str)
}
