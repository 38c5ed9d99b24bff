//! Announces the departure of this agent, and reports those of other members. The announcement is an attribute, which
//! [`Handle::announce_departure`] writes and views show.

use std::time::Duration;

use bruit::internals::net::DEPARTURE_KEY;
use bruit::net::{Handle, KeyChange, Member, View, ViewMember};

use crate::protocol::event::Level;
use crate::running::context::Context;

/// The value of the attribute if the agent leaves without a delay.
const IMMEDIATE: &[u8] = b"0";
/// The time in which an announcement reaches the other members.
const SPREAD: Duration = Duration::from_millis(100);

/// Whether a member is up and has announced that it will leave.
pub fn is_leaving(view: &View, member: &Member) -> bool {
    member.state.is_up() && view.member(member.name.as_str()).is_some_and(ViewMember::is_leaving)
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

/// Reports another member's announcement to the subscribers of events, and in the log, unless it leaves at once: the
/// event `left` follows then.
pub fn report(cx: &Context, change: &KeyChange) {
    if change.key != DEPARTURE_KEY.as_bytes() || change.value.as_ref().is_none_or(|it| it.as_bytes() == IMMEDIATE) {
        return;
    }
    let members = cx.handle.members();
    let Some(member) = members.iter().find(|member| Some(member.name) == change.member && !member.is_self) else {
        return;
    };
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
