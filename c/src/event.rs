//! Events and members in the form that C programs get.

use std::ffi::c_char;
use std::fmt::{Display, Write};

use engine::net::{Change, Delivery, Incoming};
use engine::wire::State;
use engine::{Event, KEY_MAX, MemberRef, MemberView, NAME_MAX, NodeId, Notice, StateRef, Topic};

use crate::room::Room;

/// The size of bruit_event.name and bruit_member.name, with the zero byte at the end.
pub const BRUIT_NAME_SIZE: usize = 72;
/// The size of bruit_event.address and bruit_member.address, with the zero byte at the end.
pub const BRUIT_ADDRESS_SIZE: usize = 64;
/// The size of a buffer that has room for the data of every event and for the value of every key but a set: the
/// default limit for both is 1024 bytes, and there is a zero byte at the end. A set can be longer.
pub const BRUIT_DATA_SIZE: usize = 1025;
const _: () = assert!(BRUIT_DATA_SIZE > KEY_MAX && BRUIT_NAME_SIZE > NAME_MAX);

/// The kinds of events. The data of an event is a sentence for logs, unless its kind says otherwise. Later versions may
/// add kinds.
#[repr(C)]
#[derive(Clone, Copy)]
pub enum bruit_kind {
    /// This node has become a member. The number is that of the members that are up.
    BRUIT_JOINED = 1,
    /// This node cannot join now, and keeps trying.
    BRUIT_JOIN_REFUSED = 2,
    /// A member is new, or has been restarted.
    BRUIT_UP = 3,
    /// A member has not answered, and may have failed.
    BRUIT_SUSPECTED = 4,
    /// A member that was suspected or dead has shown that it is alive, or its zone answers again.
    BRUIT_REFUTED = 5,
    /// A member is dead, or its zone cannot be reached.
    BRUIT_FAILED = 6,
    /// A member has left the cluster.
    BRUIT_LEFT = 7,
    /// A member that was down has been removed from the list of members.
    BRUIT_FORGOTTEN = 8,
    /// A message has arrived. The data is its payload, the id that of the member that has published it, and the number
    /// counts the messages of that member.
    BRUIT_RUMOR = 9,
    /// Messages of the member with this id will never arrive. The number says how many.
    BRUIT_RUMORS_LOST = 10,
    /// A watched key has a new value. The data is the key, and the id that of the member that has written it.
    BRUIT_KEY_CHANGED = 11,
    /// A watched key has no value any more. The data is the key.
    BRUIT_KEY_REMOVED = 12,
    /// Members have written a key at the same time, so it has several values. The data is the key.
    BRUIT_KEY_CONFLICT = 13,
    /// This node has left the cluster. The number is that of the members that have confirmed this.
    BRUIT_LEAVE_DONE = 14,
    /// The program has read too slowly, and this many events, notices, messages or changes are lost. Read the members,
    /// keys and fences again.
    BRUIT_MISSED = 15,
    /// Something that an operator should know.
    BRUIT_NOTICE = 16,
    /// The fence of this node has become valid (the number is 1), or is no longer valid (0).
    BRUIT_FENCE = 17,
    /// A member that is dead or has left holds no fence any more, so others may take over its work.
    BRUIT_RELEASED = 18,
}
use bruit_kind::*;

/// Something that a node reports. Fields without a meaning for its kind are zero.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct bruit_event {
    /// The kind of the event.
    pub kind: bruit_kind,
    /// Zero.
    pub reserved: u32,
    /// The id of the member that the event is about.
    pub id: u64,
    /// The topic of a message: see bruit_topic.
    pub topic: u64,
    /// A number whose meaning depends on the kind.
    pub number: u64,
    /// The length of the data in bytes, without the zero byte after it. If it is not below the size of the buffer, the
    /// data was cut off.
    pub len: usize,
    /// The name of the member that the event is about. Empty for messages and keys, which have only the id.
    pub name: [c_char; BRUIT_NAME_SIZE],
    /// The address of that member.
    pub address: [c_char; BRUIT_ADDRESS_SIZE],
}

/// The state of a member, as the node sees it.
#[repr(C)]
#[derive(Clone, Copy)]
pub enum bruit_state {
    /// The member answers.
    BRUIT_STATE_ALIVE = 0,
    /// The member has not answered, and may have failed.
    BRUIT_STATE_SUSPECT = 1,
    /// The member has failed, or its zone cannot be reached.
    BRUIT_STATE_DEAD = 2,
    /// The member has left the cluster.
    BRUIT_STATE_LEFT = 3,
}

/// A member of the cluster.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct bruit_member {
    /// The state of the member.
    pub state: bruit_state,
    /// 1 for the node itself, 0 for the others.
    pub is_self: u32,
    /// The id of the member, which follows from its name: see bruit_id.
    pub id: u64,
    /// The smoothed round-trip time in nanoseconds; 0 if the node has not measured it.
    pub rtt_ns: u64,
    /// The name of the member.
    pub name: [c_char; BRUIT_NAME_SIZE],
    /// The address of the member.
    pub address: [c_char; BRUIT_ADDRESS_SIZE],
}

/// Returns a text in an array of fixed size, with zeros after it.
pub(crate) fn array<const SIZE: usize>(text: impl Display) -> [c_char; SIZE] {
    let mut array = [0; SIZE];
    // SAFETY: the array has `SIZE` bytes, and nothing else uses it until `room` has been used for the last time.
    let mut room = unsafe { Room::new(array.as_mut_ptr().cast(), SIZE) };
    // Writing to a `Room` never fails: text that does not fit is cut off.
    let _ = write!(room, "{text}");
    room.end();
    array
}

impl bruit_member {
    pub(crate) fn new(member: &MemberView<'_>) -> Self {
        let state = match member.state {
            State::Alive => bruit_state::BRUIT_STATE_ALIVE,
            State::Suspect => bruit_state::BRUIT_STATE_SUSPECT,
            State::Dead => bruit_state::BRUIT_STATE_DEAD,
            State::Left => bruit_state::BRUIT_STATE_LEFT,
        };
        Self {
            state,
            is_self: u32::from(member.is_self),
            id: member.id.as_u64(),
            rtt_ns: member.rtt.map_or(0, |rtt| rtt.as_nanos()),
            name: array(member.name),
            address: array(member.addr),
        }
    }
}

impl bruit_event {
    fn new(kind: bruit_kind, number: u64) -> Self {
        let (name, address) = ([0; BRUIT_NAME_SIZE], [0; BRUIT_ADDRESS_SIZE]);
        Self { kind, reserved: 0, id: 0, topic: 0, number, len: 0, name, address }
    }

    fn about(kind: bruit_kind, member: &MemberRef) -> Self {
        let (name, address) = (array(member.name), array(member.addr));
        Self { id: member.id.as_u64(), name, address, ..Self::new(kind, 0) }
    }

    /// Writes a text as the data of the event, with a zero byte at the end.
    fn said(self, text: &dyn Display, data: &mut Room) -> Self {
        // Writing to a `Room` never fails: text that does not fit is cut off.
        let _ = write!(data, "{text}");
        self.with(data)
    }

    /// Adds the zero byte at the end of the data, and stores the length of the data in the event.
    fn with(self, data: &mut Room) -> Self {
        Self { len: data.end(), ..self }
    }

    pub(crate) fn of_notice(notice: &Notice, data: &mut Room) -> Self {
        let translated = match notice {
            Notice::Fence { valid } => Self::new(BRUIT_FENCE, u64::from(*valid)),
            Notice::Released(member) => Self::about(BRUIT_RELEASED, member),
            Notice::NoticesLost { count } => Self::new(BRUIT_MISSED, *count),
            _ => Self::new(BRUIT_NOTICE, 0),
        };
        translated.said(notice, data)
    }

    pub(crate) fn rumor(origin: NodeId, sequence: u64, topic: Topic, payload: &[u8], data: &mut Room) -> Self {
        data.put(payload);
        Self { id: origin.as_u64(), topic: topic.as_u64(), ..Self::new(BRUIT_RUMOR, sequence) }.with(data)
    }

    fn lost(origin: NodeId, from: u64, to: u64) -> Self {
        Self { id: origin.as_u64(), ..Self::new(BRUIT_RUMORS_LOST, to - from + 1) }
    }

    fn changed(written: &StateRef, data: &mut Room) -> Self {
        Self::key(if written.removed { BRUIT_KEY_REMOVED } else { BRUIT_KEY_CHANGED }, written, data)
    }

    fn key(kind: bruit_kind, written: &StateRef, data: &mut Room) -> Self {
        data.put(written.key.as_bytes());
        Self { id: written.owner.as_u64(), ..Self::new(kind, 0) }.with(data)
    }

    /// Converts an event to the form for C programs. An [`Event`] has no payload, so use [`bruit_event::rumor`] for
    /// rumors.
    pub(crate) fn of(event: &Event, data: &mut Room) -> Self {
        let translated = match event {
            Event::Changed(written) => return Self::changed(written, data),
            Event::Conflict(written) => return Self::key(BRUIT_KEY_CONFLICT, written, data),
            Event::Joined { members } => Self::new(BRUIT_JOINED, u64::from(*members)),
            Event::JoinRefused { by, .. } => Self { address: array(by), ..Self::new(BRUIT_JOIN_REFUSED, 0) },
            Event::Up(member) => Self::about(BRUIT_UP, member),
            Event::Suspected(member) => Self::about(BRUIT_SUSPECTED, member),
            Event::Refuted(member) => Self::about(BRUIT_REFUTED, member),
            Event::Failed(member) => Self::about(BRUIT_FAILED, member),
            Event::Left(member) => Self::about(BRUIT_LEFT, member),
            Event::Forgotten(member) => Self::about(BRUIT_FORGOTTEN, member),
            Event::LeaveDone { told } => Self::new(BRUIT_LEAVE_DONE, u64::from(*told)),
            Event::RumorsLost { origin, from, to, .. } => Self::lost(*origin, *from, *to),
            Event::Resync { lost } => Self::new(BRUIT_MISSED, *lost),
            Event::SelfRefuted { .. }
            | Event::SelfRemoved { .. }
            | Event::NameConflict { .. }
            | Event::TableFilling { .. }
            | Event::TableFull { .. }
            | Event::Diverged { .. }
            | Event::Rumor(_) => Self::new(BRUIT_NOTICE, 0),
        };
        translated.said(event, data)
    }

    /// Converts anything that a running node reports to the form for C programs: an event, a notice, a rumor or a
    /// change of a key.
    pub(crate) fn of_incoming(incoming: &Incoming, data: &mut Room) -> Self {
        match incoming {
            Incoming::Event(event) => Self::of(event, data),
            Incoming::Change(Change::Changed(written)) => Self::changed(written, data),
            Incoming::Change(Change::Conflict(written)) => Self::key(BRUIT_KEY_CONFLICT, written, data),
            Incoming::Delivery(Delivery::Rumor(rumor)) => {
                Self::rumor(rumor.id.origin, rumor.id.sequence, rumor.topic, &rumor.payload, data)
            }
            Incoming::Delivery(Delivery::Lost { origin, from, to, .. }) => {
                Self::lost(*origin, *from, *to).said(incoming, data)
            }
            Incoming::Delivery(Delivery::Resync { lost }) | Incoming::Change(Change::Resync { lost }) => {
                Self::new(BRUIT_MISSED, *lost).said(incoming, data)
            }
            Incoming::Notice(notice) => Self::of_notice(notice, data),
            other => Self::new(BRUIT_NOTICE, 0).said(other, data),
        }
    }
}
