//! A member of one cluster, which is also a relay to the upper cluster while it is an owner of the key `relay`.
//!
//! Every relay forwards every message, so relays need not agree on anything, and a message survives the death of one.
//! Receivers drop the duplicates. A message cannot loop: relays send only the named topics up, and it comes down on
//! the topic [`RELAYED`], in other clusters than its own.

use std::error::Error;
use std::sync::mpsc::{self, Receiver, Sender};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use bruit::net::{Builder, CommandError, Delivery, Handle, Incoming, Rumor, View};
use bruit::{Class, Order, Topic};

use crate::message::{Message, Seen};

/// The number of relays of each cluster.
pub const RELAYS: usize = 2;
/// The topic of encoded messages, in the upper cluster and on their way down.
const RELAYED: &str = "federation.relayed";
/// The time after which a failed start of a relay, or a failed write of its summary, is tried again.
const RETRY_AFTER: Duration = Duration::from_secs(1);
/// The time that a former relay has to hand its last messages over, and to leave the upper cluster.
const LEAVE_WITHIN: Duration = Duration::from_secs(5);

/// Returns the names of the members that shall be relays. They are in different zones, if there are any.
pub fn relays(view: &View) -> Vec<String> {
    view.owners("relay", RELAYS).iter().map(|member| member.name().to_owned()).collect()
}

/// A running member. Its threads end with its node.
pub struct Member {
    pub node: Handle,
    pub cluster: String,
    topics: Vec<Topic>,
    /// The node in the upper cluster, while this member is a relay.
    upper: Mutex<Option<Handle>>,
    seen: Mutex<Seen>,
    inbox: Sender<Message>,
}

impl Member {
    /// Starts a node in `cluster`, and one from `upper` whenever it is a relay. Also returns the messages that all other
    /// members of the federation publish on `topics`.
    pub fn start(
        cluster: &str,
        topics: &[Topic],
        lower: Builder,
        upper: Builder,
    ) -> Result<(Arc<Self>, Receiver<Message>), Box<dyn Error>> {
        let node = lower.cluster(cluster).start()?;
        for topic in topics.iter().chain([&Topic::new(RELAYED)]) {
            node.subscribe(Some(*topic), Order::Arrival)?;
        }
        let (inbox, messages) = mpsc::channel();
        let member = Arc::new(Self {
            node,
            cluster: cluster.to_owned(),
            topics: topics.to_vec(),
            upper: Mutex::default(),
            seen: Mutex::default(),
            inbox,
        });
        let (reader, watcher, upper) = (Arc::clone(&member), Arc::clone(&member), upper.tag("cluster", cluster));
        thread::spawn(move || reader.read_own_cluster());
        thread::spawn(move || watcher.follow_views(&upper));
        Ok((member, messages))
    }

    /// Publishes a rumor in this cluster. The other clusters get it if its topic is one of the named ones.
    pub fn publish(&self, topic: Topic, class: Class, payload: &[u8]) -> Result<(), CommandError> {
        let id = self.node.publish(topic, class, payload)?;
        // A node does not receive its own rumors, so a relay has to forward them here.
        if self.topics.contains(&topic) {
            self.send_up(&Message { cluster: self.cluster.clone(), id, topic, payload: payload.to_vec() }, class);
        }
        Ok(())
    }

    fn upper(&self) -> Option<Handle> {
        self.upper.lock().expect("no thread has panicked").clone()
    }

    /// Takes and gives up the role of a relay, until the node ends.
    fn follow_views(self: &Arc<Self>, upper: &Builder) {
        let mut views = self.node.views();
        while !views.has_ended() {
            let view = views.next_within(RETRY_AFTER).unwrap_or_else(|| self.node.view());
            if !relays(&view).iter().any(|name| name == view.me().name()) {
                self.resign();
            } else if let Err(error) = self.serve(upper, &view) {
                eprintln!("{}: cannot serve as a relay: {error}", self.node.name());
            }
        }
        self.resign();
    }

    /// Starts the upper node unless it runs, and updates the summary. The summary is an attribute, so it ends with its
    /// writer, and a cluster that is lost leaves no stale one.
    fn serve(self: &Arc<Self>, builder: &Builder, view: &View) -> Result<(), Box<dyn Error>> {
        let upper = match self.upper() {
            Some(upper) => upper,
            None => self.start_upper(builder)?,
        };
        let members = view.members().len();
        if upper.view().me().attribute("members").and_then(|value| value.parse()) != Some(members) {
            upper.set_attribute("members", members.to_string())?;
        }
        Ok(())
    }

    fn start_upper(self: &Arc<Self>, builder: &Builder) -> Result<Handle, Box<dyn Error>> {
        let upper = builder.start()?;
        upper.subscribe(Some(Topic::new(RELAYED)), Order::Arrival)?;
        let (member, reader) = (Arc::clone(self), upper.clone());
        thread::spawn(move || member.read_upper_cluster(&reader));
        *self.upper.lock().expect("no thread has panicked") = Some(upper.clone());
        Ok(upper)
    }

    fn resign(&self) {
        let upper = self.upper.lock().expect("no thread has panicked").take();
        if let Some(upper) = upper {
            upper.shutdown(LEAVE_WITHIN);
        }
    }

    fn read_own_cluster(&self) {
        for Rumor { id, topic, class, payload, .. } in rumors(&self.node) {
            if topic != Topic::new(RELAYED) {
                let message = Message { cluster: self.cluster.clone(), id, topic, payload };
                self.send_up(&message, class);
                self.deliver(message);
            } else if let Some(message) = Message::decode(&payload) {
                self.deliver(message);
            }
        }
    }

    fn read_upper_cluster(&self, upper: &Handle) {
        for rumor in rumors(upper) {
            let Some(message) = Message::decode(&rumor.payload) else { continue };
            let is_wanted = message.cluster != self.cluster && self.topics.contains(&message.topic);
            // A message that this member has seen was sent down already, by this relay or by another one.
            if is_wanted && self.deliver(message) {
                forward(&self.node, rumor.class, &rumor.payload);
            }
        }
    }

    fn send_up(&self, message: &Message, class: Class) {
        if let Some(upper) = self.upper() {
            forward(&upper, class, &message.encode());
        }
    }

    /// Passes a message to the program unless it is a duplicate. Returns whether it is new.
    fn deliver(&self, message: Message) -> bool {
        let is_new = self.seen.lock().expect("no thread has panicked").insert(message.id);
        if is_new {
            // A program that has dropped its receiver may still be a relay.
            let _ = self.inbox.send(message);
        }
        is_new
    }
}

/// Publishes an encoded message. If the node refuses it, for example while it joins, only another relay can carry it.
fn forward(node: &Handle, class: Class, encoded: &[u8]) {
    if let Err(error) = node.publish(Topic::new(RELAYED), class, encoded) {
        eprintln!("{}: a message was not relayed: {error}", node.name());
    }
}

/// Returns the rumors that a node receives, until it ends. Logs the reports of losses.
fn rumors(node: &Handle) -> impl Iterator<Item = Rumor> {
    node.incoming().filter_map(|incoming| match incoming {
        Incoming::Delivery(Delivery::Rumor(rumor)) => Some(rumor),
        Incoming::Delivery(_) => {
            eprintln!("{}: {incoming}", node.name());
            None
        }
        _ => None,
    })
}
