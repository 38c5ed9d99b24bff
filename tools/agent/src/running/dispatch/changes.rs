//! Dispatches the changes of keys.

use std::time::Duration;

use bruit::Event;
use bruit::net::Change;

use crate::protocol::event;
use crate::running::monitor::history::Monitor;
use crate::running::shared::Shared;
use crate::running::state::watchers::Update;

/// Takes changes from the node as they come, and passes them to the watchers. The node reports conflicts of all shared
/// keys, watched or not. These conflicts are also sent to the subscribers of events, and logged.
pub fn changes(shared: &Shared, monitor: &Monitor) {
    let watchers = &shared.replica.watchers;
    loop {
        match shared.cx.next_change(Duration::from_secs(60)) {
            // Watchers learn of owners that go from the events about members.
            Some(Change::Changed(changed)) if changed.follows_owner() && changed.removed => {}
            Some(Change::Changed(changed)) => {
                watchers.tell(Update::Changed(changed));
            }
            Some(Change::Conflict(changed)) => {
                watchers.tell(Update::Changed(changed));
                let conflict = Event::Conflict(changed);
                monitor.note(&conflict);
                let (level, sentence) = event::sentence(&conflict);
                shared.cx.report(level, conflict.name(), event::fields(&conflict), &sentence);
            }
            Some(Change::Resync { lost }) => {
                watchers.tell(Update::Lost(lost));
            }
            None if shared.cx.has_ended() => return,
            None => {}
        }
    }
}
