//! Dispatches the rumors that the node delivers.

use std::time::Duration;

use bruit::net::Delivery;

use crate::running::shared::Shared;

/// Takes rumors from the node as they come, and passes them to the subscribers and to a running load test.
pub fn rumors(shared: &Shared) {
    loop {
        match shared.cx.handle.next_rumor(Duration::from_secs(60)) {
            Some(delivery) => {
                match &delivery {
                    Delivery::Rumor(rumor) => shared.names.look_for(rumor.id.origin, &shared.cx.handle),
                    Delivery::Lost { origin, .. } | Delivery::Reread { origin, .. } => {
                        shared.names.look_for(*origin, &shared.cx.handle);
                    }
                    Delivery::Resync { .. } => {}
                }
                shared.loads.count(&delivery);
                shared.subscriptions.tell(&delivery, &shared.names);
            }
            None if shared.cx.has_ended() => return,
            None => {}
        }
    }
}
