//! Takes part in load tests of the whole cluster; [`crate::protocol::load`] describes the exchange.
//!
//! `leading` asks the other agents, and `publish` sends the rumors. `answering` is the side of the others, which
//! count through `part`, by the leader's `clock`. While there is no run, no thread exists.

mod answering;
pub mod clock;
mod count;
mod leading;
mod part;
mod publish;
mod reading;

use std::sync::mpsc::Sender;
use std::sync::{Arc, Mutex};
use std::time::Instant;

use crate::protocol::load::{Reply, Run};
use crate::running::context::Context;
use crate::running::queries::{Query, Received};
use crate::running::threads::locked;
pub use answering::on_query;
use count::Count;
pub use count::cpu_us;
pub use leading::lead;
pub use publish::publish;

impl Query for Run {
    const TOPIC: &str = "bruit.load";
    /// `None` if the agent has nothing to say about the run.
    type Reply = Option<Reply>;
}

/// The data with which this agent takes part in load tests.
#[derive(Debug)]
pub struct Loads {
    cx: Context,
    /// The run that this agent leads, and the time at which it ends unless it is renewed.
    led: Mutex<Option<(u32, Instant)>>,
    /// The queue of the thread that answers queries, while there is one.
    queries: Mutex<Option<Sender<Received<Run>>>>,
    /// The numbers that this agent counts in the present load test, if there is one.
    count: Arc<Mutex<Option<Count>>>,
}

impl Loads {
    /// Creates the state of an agent that takes part in no load test yet.
    pub fn new(cx: &Context) -> Self {
        Self { cx: cx.clone(), led: Mutex::default(), queries: Mutex::default(), count: Arc::default() }
    }

    /// Returns the number of the run that this agent leads.
    fn led(&self) -> Option<u32> {
        locked(&self.led).filter(|(_, ends)| Instant::now() < *ends).map(|(run, _)| run)
    }
}
