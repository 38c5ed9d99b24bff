//! Maps the ids in rumors, which are hashes, back to names. This works for the names of members, and of topics that
//! clients of this agent have used.

use std::collections::BTreeMap;
use std::fmt::{Display, Write};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use bruit::net::Handle;
use bruit::{Name, NodeId, Topic};

/// The most topics whose names are remembered. A further one replaces the one that was not used for longest.
const TOPICS_MAX: usize = 1_024;
/// The shortest time between two readings of the member list.
const LOOK_AGAIN: Duration = Duration::from_secs(1);

/// The known names of topics and members, by the hash of each name.
#[derive(Debug, Default)]
pub struct Names {
    topics: Mutex<Topics>,
    members: Mutex<Members>,
}

#[derive(Debug, Default)]
struct Topics {
    /// The name of each topic, with the value of `uses` at its last use.
    names: BTreeMap<Topic, (String, u64)>,
    uses: u64,
}

#[derive(Debug, Default)]
struct Members {
    names: BTreeMap<NodeId, Name>,
    looked_at: Option<Instant>,
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // Use the data even if a thread has panicked while it held the lock: at worst, one name is missing.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Names {
    /// Returns the topic called `name`, and remembers the name.
    pub fn topic(&self, name: &str) -> Topic {
        let topic = Topic::new(name);
        let Topics { names, uses } = &mut *locked(&self.topics);
        *uses += 1;
        names.entry(topic).or_insert_with(|| (name.to_owned(), 0)).1 = *uses;
        if names.len() > TOPICS_MAX {
            let oldest = names.values().map(|(_, used)| *used).min();
            names.retain(|_, (_, used)| Some(*used) != oldest);
        }
        topic
    }

    /// Replaces `text` with the name of a topic, or with its hash if the name is not known.
    pub fn copy_topic(&self, topic: Topic, text: &mut String) {
        let Topics { names, uses } = &mut *locked(&self.topics);
        let Some((name, used)) = names.get_mut(&topic) else { return replace(text, topic) };
        *uses += 1;
        *used = *uses;
        text.clone_from(name);
    }

    /// Reads the names of all members again if `id` is not known, but at most once a second.
    pub fn look_for(&self, id: NodeId, handle: &Handle) {
        let mut members = locked(&self.members);
        if members.names.contains_key(&id) || members.looked_at.is_some_and(|at| at.elapsed() < LOOK_AGAIN) {
            return;
        }
        members.names = handle.members().into_iter().map(|m| (m.id, m.name)).collect();
        members.looked_at = Some(Instant::now());
    }

    /// Replaces `text` with the name of a member, or with its id if the name is not known.
    pub fn copy_member(&self, id: NodeId, text: &mut String) {
        match locked(&self.members).names.get(&id) {
            Some(name) => replace(text, name),
            None => replace(text, id),
        }
    }
}

fn replace(text: &mut String, with: impl Display) {
    text.clear();
    // Writing to a string cannot fail.
    let _ = write!(text, "{with}");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unused_topics_make_room_for_new_ones() {
        let names = Names::default();
        let (unused, received) = (names.topic("unused"), names.topic("received"));
        let of_topic = |topic| {
            let mut text = "old".to_owned();
            names.copy_topic(topic, &mut text);
            text
        };
        for nth in 0..TOPICS_MAX {
            let name = nth.to_string();
            assert_eq!(of_topic(names.topic(&name)), name);
            assert_eq!(of_topic(received), "received");
        }
        assert_eq!(of_topic(unused), unused.to_string());
    }
}
