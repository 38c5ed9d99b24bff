//! Dispatches the rumors that the node delivers.

use std::time::Duration;

use bruit::net::Delivery;

use crate::running::clients::rumor_subscriptions::Batch;
use crate::running::shared::Shared;

/// Takes rumors from the node as they come, and passes them to the subscribers and to a running load test.
pub fn rumors(shared: &Shared) {
    let mut batch = Batch::default();
    loop {
        match shared.cx.handle.next_rumor(Duration::from_secs(60)) {
            Some(first) => pass_on(shared, first, &mut batch),
            None if shared.cx.has_ended() => return shared.subscriptions.close(),
            None => {}
        }
    }
}

/// Passes on a delivery together with those that wait behind it, so that each subscriber is woken once.
fn pass_on(shared: &Shared, first: Delivery, batch: &mut Batch) {
    let handle = &shared.cx.handle;
    let mut fan_out = shared.subscriptions.fan_out(batch);
    let (mut next, mut looked_for) = (Some(first), None);
    while let Some(delivery) = next {
        let origin = match &delivery {
            Delivery::Rumor(rumor) => Some(rumor.id.origin),
            Delivery::Lost { origin, .. } | Delivery::Reread { origin, .. } => Some(*origin),
            Delivery::Resync { .. } => None,
        };
        if let Some(origin) = origin
            && looked_for.replace(origin) != Some(origin)
        {
            shared.names.look_for(origin, handle);
        }
        shared.loads.count(&delivery);
        fan_out.add(&delivery, &shared.names);
        let mut spare = if let Delivery::Rumor(rumor) = delivery { rumor.payload } else { Vec::new() };
        next = if fan_out.is_full() { None } else { handle.next_rumor_reusing(Duration::ZERO, &mut spare) };
    }
    fan_out.finish();
}
