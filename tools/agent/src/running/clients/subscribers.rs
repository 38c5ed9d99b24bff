//! The clients that read the node's events (changes of the cluster) and notices (problems, with advice).

use std::sync::mpsc::RecvTimeoutError;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use serde_json::Value;

use super::lines::{Reader, Writer, lines};
use crate::protocol::view::Pairs;
use crate::running::threads::locked;
use crate::terminal::output;

/// All subscribed clients.
#[derive(Debug, Default)]
pub struct Subscribers(Mutex<Vec<Writer>>);

/// One client's subscription. It ends when this value is dropped.
#[derive(Debug)]
pub struct Subscription<'a> {
    all: &'a Subscribers,
    lines: Reader,
}

impl Subscribers {
    /// Adds a subscription. It receives every event and notice that the node emits after this call.
    pub fn add(&self) -> Subscription<'_> {
        let (writer, lines) = lines();
        self.all().push(writer);
        Subscription { all: self, lines }
    }

    /// Sends a document to all subscribers; `document` is called only if there are any. If a subscriber's queue is
    /// full, the document is dropped and counts as `several` lost events: 1, or the number of losses that the document
    /// itself reports.
    pub fn tell(&self, several: u64, document: impl FnOnce() -> Pairs<Value>) {
        let all = self.all();
        if all.is_empty() {
            return;
        }
        let line: Arc<str> = output::json(&document()).into();
        for subscriber in all.iter() {
            // Ignore the result: a subscriber whose client has gone removes itself from the list.
            let _ = subscriber.put_for(&line, several);
        }
    }

    /// Ends all subscriptions. The lines that wait can still be read.
    pub fn close(&self) {
        self.all().clear();
    }

    /// Returns the number of bytes that wait to be read, for all subscribers together.
    pub fn unread_bytes(&self) -> usize {
        self.all().iter().map(Writer::unread_bytes).sum()
    }

    fn all(&self) -> MutexGuard<'_, Vec<Writer>> {
        locked(&self.0)
    }
}

impl Subscription<'_> {
    /// Returns a function with which another thread ends the lines.
    pub fn closer(&self) -> impl FnOnce() + use<> {
        self.lines.closer()
    }

    /// Returns the next line.
    ///
    /// # Errors
    /// If no line comes within `patience`.
    pub fn next(&self, patience: Duration) -> Result<Arc<str>, RecvTimeoutError> {
        self.lines.next(patience)
    }
}

impl Drop for Subscription<'_> {
    fn drop(&mut self) {
        self.all.all().retain(|subscriber| !subscriber.is_of(&self.lines));
    }
}

#[cfg(test)]
mod tests {
    use bruit::Event;

    use super::*;
    use crate::protocol::event;

    #[test]
    fn disconnected_subscribers_are_removed() {
        let subscribers = Subscribers::default();
        let stays = subscribers.add();
        for _ in 0..3 {
            drop(subscribers.add());
        }
        assert_eq!(subscribers.all().len(), 1, "without waiting for an event");
        subscribers.tell(1, || event::document(&Event::Joined { members: 7 }));
        assert!(subscribers.unread_bytes() > 0);
        assert!(stays.next(Duration::ZERO).is_ok_and(|line| line.contains(r#""event":"joined","members":7"#)));
        assert_eq!(subscribers.unread_bytes(), 0);
    }
}
