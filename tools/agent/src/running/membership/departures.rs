//! Keeps track of the members that have announced their departure, so that programs can stop sending them work. The
//! announcement is an attribute, which [`Handle::announce_departure`] writes.

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::time::Duration;

use bruit::NodeId;
use bruit::net::Handle;

use crate::protocol::event::Level;
use crate::running::context::Context;
use crate::running::threads::locked;

/// The key that an agent writes to announce its departure.
pub const KEY: &str = bruit::net::DEPARTURE_KEY;

/// The value of the key if the agent leaves without a delay.
const IMMEDIATE: &[u8] = b"0";
/// The time in which an announcement reaches the other members.
const SPREAD: Duration = Duration::from_millis(100);

/// The members that have announced that they will leave.
#[derive(Debug, Default)]
pub struct Departures(Mutex<BTreeSet<NodeId>>);

impl Departures {
    /// Returns the members that have announced that they will leave. Some of them may be gone by now.
    pub fn announced(&self) -> BTreeSet<NodeId> {
        locked(&self.0).clone()
    }

    /// Replaces the set of members that have announced their departure by `now`. Returns those that were not in it
    /// before.
    fn replace(&self, now: BTreeSet<NodeId>) -> Vec<NodeId> {
        let mut known = locked(&self.0);
        let new = now.difference(&known).copied().collect();
        *known = now;
        new
    }
}

/// Tells all members that this agent leaves now, and waits until they should know. So they see it as leaving before it
/// has left.
///
/// Meanwhile, signals wait in the inbox of the agent. A second one then ends the departure as soon as it has begun.
pub fn announce_immediate(handle: &Handle) {
    let has_others = handle.members().iter().any(|member| !member.is_self && member.state.is_up());
    if has_others && handle.announce_immediate_departure().is_ok() {
        std::thread::sleep(SPREAD);
    }
}

/// Looks up which members have announced that they will leave. Reports each new one to the subscribers of events, and
/// in the log, unless it leaves at once: the event `left` follows then.
pub fn refresh(departures: &Departures, cx: &Context) {
    // If the event loop does not answer, do nothing. This runs again when an announcement changes or its owner goes
    // down.
    let Ok(values) = cx.handle.values(KEY.as_bytes()) else { return };
    let announcing = || values.iter().filter(|value| value.key == KEY.as_bytes() && !value.shared);
    let mut new = departures.replace(announcing().map(|value| value.owner).collect());
    new.retain(|id| announcing().any(|value| value.owner == *id && value.value != IMMEDIATE));
    let members = cx.handle.members();
    for member in members.iter().filter(|member| new.contains(&member.id) && !member.is_self) {
        let fields = vec![
            ("name", member.name.to_string().into()),
            ("id", member.id.to_string().into()),
            ("addr", member.addr.to_string().into()),
            ("boot_id", member.boot.to_string().into()),
            ("incarnation", member.incarnation.as_u64().into()),
            ("life", member.incarnation.generation().into()),
        ];
        cx.report(Level::Info, "leaving", fields, &format!("{} will leave soon", member.name));
    }
}
