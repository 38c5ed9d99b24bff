//! Reads the rumors of a load test, with a subscriber and a thread of its own.

use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::Duration;

use bruit::Topic;
use bruit::net::{Closer, Subscriber, Subscription};

use super::Loads;
use super::count::Count;
use crate::protocol::load::TOPIC;
use crate::running::threads::{locked, no_thread, thread};

/// The most deliveries that are counted while the count is locked.
const COUNTED_MAX: usize = 256;

/// Passes the rumors to the present count, until this value is dropped.
pub struct Reading {
    closer: Closer,
    thread: Option<JoinHandle<()>>,
}

impl Reading {
    /// Subscribes to the topic of load tests, or says why not.
    pub fn begin(loads: &Loads) -> Result<Self, String> {
        let subscriber = loads.cx.handle.subscriber(Subscription::to([Topic::new(TOPIC)]));
        let subscriber = subscriber.map_err(|error| error.to_string())?;
        let (closer, count) = (subscriber.closer(), Arc::clone(&loads.count));
        let thread = thread("load-count", move || read(subscriber, &count)).map_err(|error| no_thread(error).cause)?;
        Ok(Self { closer, thread: Some(thread) })
    }
}

fn read(mut subscriber: Subscriber, count: &Mutex<Option<Count>>) {
    while subscriber.wait(Duration::MAX) {
        let mut count = locked(count);
        for _ in 0..COUNTED_MAX {
            let Some(delivery) = subscriber.try_next() else { break };
            if let Some(count) = &mut *count {
                count.take(&delivery);
            }
        }
    }
}

impl Drop for Reading {
    fn drop(&mut self) {
        self.closer.close();
        // The rumors that still wait must not count for the next run.
        drop(self.thread.take().map(JoinHandle::join));
    }
}
