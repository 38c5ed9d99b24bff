//! The details that the page shows beside the status: the past and the attributes of a member, and the shared keys.
//!
//! Only an agent that answers HTTP requests keeps the past.

mod history;
mod keys;
mod round_trips;

use std::sync::Mutex;
use std::time::Instant;

use bruit::net::Handle;
use bruit::{Event, Name};
use serde::Serialize;

use crate::running::threads::locked;
use history::{Happening, History};
use keys::Keys;
use round_trips::{Point, RoundTrips};

/// The data and the setting for the details.
#[derive(Debug)]
pub struct Page {
    /// The setting `http_values`.
    shows_values: bool,
    past: Option<Mutex<Past>>,
}

#[derive(Debug, Default)]
struct Past {
    history: History,
    round_trips: RoundTrips,
}

/// The document `/members/NAME.json`.
#[derive(Debug, Serialize)]
pub struct Detail {
    schema: u32,
    name: String,
    /// Null unless the member is up, because only then do its attributes count.
    attributes: Option<Keys>,
    round_trips: Vec<Point>,
    history: Vec<Happening>,
}

/// The document `/keys.json`.
#[derive(Debug, Serialize)]
pub struct SharedKeys {
    schema: u32,
    #[serde(flatten)]
    keys: Keys,
}

impl Page {
    /// Creates the data of an agent. `is_served` says whether it answers HTTP requests.
    pub fn new(is_served: bool, shows_values: bool) -> Self {
        Self { shows_values, past: is_served.then(Mutex::default) }
    }

    /// Notes an event. `is_of_zone` says that it only reports the loss or the return of the member's zone.
    pub fn note(&self, event: &Event, is_of_zone: bool, handle: &Handle) {
        if let Some(past) = &self.past {
            locked(past).history.note(event, is_of_zone, handle.id());
        }
    }

    /// Notes the round-trip times if that is due. Returns when it is due again.
    pub fn sample(&self, handle: &Handle) -> Option<Instant> {
        self.past.as_ref().map(|past| locked(past).round_trips.sample(handle))
    }

    /// Returns all that is known about the member of this name, which may be gone, or may never have existed.
    pub fn member(&self, handle: &Handle, name: Name) -> Detail {
        let view = handle.own_view();
        let attributes = view.member(name.as_str()).map(|member| Keys::new(member.attributes(), self.shows_values));
        let of = |past: &Past| (past.round_trips.of(name.id()), past.history.of(name.id()));
        let (round_trips, history) = self.past.as_ref().map(|past| of(&locked(past))).unwrap_or_default();
        Detail { schema: 1, name: name.to_string(), attributes, round_trips, history }
    }

    /// Returns the shared keys that begin with `prefix`. Without the setting, returns none: the first view makes the
    /// node keep a copy of all shared keys.
    pub fn shared_keys(&self, handle: &Handle, prefix: &[u8]) -> SharedKeys {
        let view = self.shows_values.then(|| handle.view());
        let found = view.iter().flat_map(|view| keys::beginning_with(view, prefix));
        SharedKeys { schema: 1, keys: Keys::new(found, self.shows_values) }
    }
}
