//! Passes the changes of keys to those who watch them.

#[cfg(feature = "net")]
use super::tapped::TappedKeys;
use super::watch::Watches;
use crate::context::Context;
use crate::events::{Event, StateRef};

/// The program and a second reader, each with its watches.
#[derive(Debug)]
pub(crate) struct Listeners {
    pub watches: Watches,
    /// The watches of a second reader, once the driver has provided their memory.
    #[cfg(feature = "net")]
    pub tapped: Option<Box<TappedKeys>>,
}

impl Listeners {
    pub fn new(watches: usize) -> Self {
        Self {
            watches: Watches::new(watches),
            #[cfg(feature = "net")]
            tapped: None,
        }
    }

    /// Whether anybody has watches that `accepts` accepts.
    pub fn any(&self, accepts: impl Fn(&Watches) -> bool) -> bool {
        #[cfg(feature = "net")]
        if self.tapped.as_ref().is_some_and(|tapped| tapped.watches.len() > 0 && accepts(&tapped.watches)) {
            return true;
        }
        self.watches.len() > 0 && accepts(&self.watches)
    }

    /// Reports a change to those who watch its key, unless the key is reserved.
    pub fn report(&mut self, cx: &mut Context, changed: StateRef) {
        let key = changed.key.as_bytes();
        if key.starts_with(&[0]) {
            return;
        }
        if self.watches.matches(key) {
            cx.emit(Event::Changed(changed));
        }
        #[cfg(feature = "net")]
        if let Some(tapped) = self.tapped.as_mut().filter(|tapped| tapped.watches.matches(key)) {
            tapped.note(changed);
        }
    }
}
