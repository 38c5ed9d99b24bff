//! Dispatches the changes of keys.

use std::time::Duration;

use bruit::Event;
use bruit::net::{Change, CommandError};

use super::control_keys;
use crate::protocol::event;
use crate::running::shared::Shared;
use crate::running::state::watchers::Update;

/// Takes changes from the node as they come, and passes them to the watchers. The node reports conflicts of all shared
/// keys, watched or not. These conflicts are also sent to the subscribers of events, and logged.
pub fn changes(shared: &Shared) {
    let watchers = &shared.replica.watchers;
    // Make the node watch the control keys. On an overloaded host, its loop may not answer in time.
    while watchers.tell_node(&shared.cx.handle).is_err_and(|error| error != CommandError::Stopped) {
        std::thread::sleep(Duration::from_millis(100));
    }
    control_keys::catch_up(shared);
    loop {
        match shared.cx.handle.next_change(Duration::from_secs(60)) {
            // Watchers learn of owners that go and come from the events about members.
            Some(Change::Changed(changed)) if changed.follows_owner() => {}
            Some(Change::Changed(changed)) => {
                watchers.tell(Update::Changed(changed));
                control_keys::on_change(shared, &changed);
            }
            Some(Change::Conflict(changed)) => {
                watchers.tell(Update::Changed(changed));
                control_keys::on_change(shared, &changed);
                let conflict = Event::Conflict(changed);

                let (level, sentence) = event::sentence(&conflict);
                shared.cx.report(level, conflict.name(), event::fields(&conflict), &sentence);
            }
            Some(Change::Resync { lost }) => {
                watchers.tell(Update::Lost(lost));
                control_keys::catch_up(shared);
            }
            None if shared.cx.has_ended() => return,
            None => {}
        }
    }
}
