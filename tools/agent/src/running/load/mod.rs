//! Takes part in load tests of the whole cluster; [`crate::protocol::load`] describes the exchange.
//!
//! `leading` asks the other agents, and `publish` sends the rumors. `answering` is the side of the others, which
//! count through `part`. While there is no run, no thread exists.

mod answering;
mod count;
mod leading;
mod part;
mod publish;

use std::sync::mpsc::Sender;
use std::sync::{Arc, Mutex};
use std::time::Instant;

use bruit::net::{Asked, Delivery, Handle};

use crate::protocol::load::Run;
use crate::running::clients::rumor_subscriptions::RumorSubscriptions;
use crate::running::threads::locked;
pub use answering::on_question;
use count::Count;
pub use count::cpu_us;
pub use leading::lead;
pub use publish::publish;

/// The data with which this agent takes part in load tests.
#[derive(Debug)]
pub struct Loads {
    handle: Handle,
    subscriptions: Arc<RumorSubscriptions>,
    /// The run that this agent leads, and the time at which it ends unless it is renewed.
    led: Mutex<Option<(u32, Instant)>>,
    /// The queue of the thread that answers questions, while there is one.
    questions: Mutex<Option<Sender<(Asked, Run)>>>,
    /// The numbers that this agent counts in the present load test, if there is one.
    count: Mutex<Option<Count>>,
}

impl Loads {
    /// Creates the state of an agent that takes part in no load test yet.
    pub fn new(handle: &Handle, subscriptions: &Arc<RumorSubscriptions>) -> Self {
        Self {
            handle: handle.clone(),
            subscriptions: Arc::clone(subscriptions),
            led: Mutex::default(),
            questions: Mutex::default(),
            count: Mutex::default(),
        }
    }

    /// Counts a rumor or a reported loss, if a load test is running.
    pub fn count(&self, delivery: &Delivery) {
        if let Some(count) = &mut *locked(&self.count) {
            count.take(delivery);
        }
    }

    /// Returns the number of the run that this agent leads.
    fn led(&self) -> Option<u32> {
        locked(&self.led).filter(|(_, ends)| Instant::now() < *ends).map(|(run, _)| run)
    }
}
