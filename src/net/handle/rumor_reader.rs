//! Lets a program read the rumors of each event loop on a thread of its own.

use core::fmt;
use core::time::Duration;
use std::sync::Arc;

use super::Handle;
use crate::net::channels::deliveries::Reader;
use crate::net::channels::shared::Shared;
use crate::net::values::delivery::Delivery;

/// Reads the rumors that one event loop of a node delivers. [`Handle::rumor_readers`] returns one for each event loop.
///
/// One event loop delivers all rumors of a publisher, and all reports about them. So each reader sees the rumors of its
/// publishers in the order that the subscription asks for. A [`Delivery::Resync`] counts only the losses in this event
/// loop's queue.
///
/// A reader does not keep the node from ending.
pub struct RumorReader {
    reader: Reader,
    /// The memory of the event loop, by which the reader wakes it.
    shared: Arc<Shared>,
}

/// # Reading rumors on several threads
impl Handle {
    /// Returns a reader for each [event loop](crate::net::Loops) of the node, in the order of the loops.
    ///
    /// The readers share no memory. So with a thread for each, the number of rumors that a program can read grows with
    /// the number of cores. [`Handle::next_rumor`] and [`Handle::next`] take from the same queues, and each delivery
    /// goes to only one caller.
    ///
    /// ```no_run
    /// use std::time::Duration;
    ///
    /// use bruit::Order;
    /// use bruit::net::{Builder, Loops};
    /// # fn main() -> Result<(), Box<dyn core::error::Error>> {
    /// let node = Builder::new("alpha")?.bind("127.0.0.1:0".parse()?).loops(Loops::one_for_each_core()).start()?;
    /// node.subscribe(None, Order::Arrival)?;
    /// for reader in node.rumor_readers() {
    ///     std::thread::spawn(move || {
    ///         // This loop ends when the node has ended.
    ///         while let Some(delivery) = reader.next(Duration::MAX) {
    ///             println!("{delivery}");
    ///         }
    ///     });
    /// }
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn rumor_readers(&self) -> Vec<RumorReader> {
        let loops = [self].into_iter().chain(self.0.rumor_loops());
        loops.map(|one| RumorReader { reader: one.0.own_rumors.clone(), shared: Arc::clone(&one.0.shared) }).collect()
    }
}

impl RumorReader {
    /// Returns the next delivery of this event loop. Waits up to `timeout` for it, and not at all if that is zero.
    ///
    /// Returns `None` if nothing comes in time. If the node has ended and everything is read, returns `None` at once.
    #[must_use]
    pub fn next(&self, timeout: Duration) -> Option<Delivery> {
        self.next_reusing(timeout, &mut Vec::new())
    }

    /// Like [`RumorReader::next`], but allocates no memory for the payload: it takes the memory of `spare`, as with
    /// [`Handle::next_reusing`].
    #[must_use]
    pub fn next_reusing(&self, timeout: Duration, spare: &mut Vec<u8>) -> Option<Delivery> {
        let read = self.reader.next(timeout, spare);
        if self.reader.lets_reread() {
            self.shared.wake();
        }
        read
    }
}

impl fmt::Debug for RumorReader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RumorReader").field("node", &self.shared.fixed.name).finish_non_exhaustive()
    }
}
