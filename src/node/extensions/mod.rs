//! Messages that can be added without harm to earlier builds. Each of them is a section of a kind above 30, and a build
//! that does not know this kind skips the section.
//!
//! One file has everything that is special about such a message: its layout, its check, and the calls into the
//! component that sends and processes it. To add a message, write its file, and add a line to the table in this file.
//! `vote.rs` is a short example for records of fixed length, `state_piece.rs` for content of any length. Later versions
//! may add variants to [`ExtensionKind`], so programs that match on it need a wildcard arm.

pub mod fold_notes;
pub mod fold_request;
pub mod fold_vote;
pub mod keys_kept;
pub mod loops;
pub mod padding;
pub mod rumor_ends;
pub mod rumor_start;
pub mod seating;
pub mod seating_vote;
pub mod state_fetch;
pub mod state_piece;
pub mod survey_of_logs;
pub mod vote;
pub mod vote_request;

use crate::error::DropReason;
use crate::node::Node;
use crate::node::messages::{Message, SendMode};
use crate::node::receive::Sender;
use crate::wire::{Body, Kind, RawExtension, Sections, Writer};

/// The body of a received section of a kind above 30.
trait IncomingExtension<'a>: Body<'a> {
    /// Processes the section. The sender is not always a member.
    fn process(&self, node: &mut Node, sender: Sender);
}

/// The content of a message that waits to be sent.
trait OutgoingExtension: Copy {
    /// Whether the message is sent at once or within the rate limits, and whether other content may be added to it.
    const MODE: SendMode;
    /// Whether [`OutgoingExtension::write`] writes sections of older kinds if either side lacks the new one.
    const HAS_OLDER_FORM: bool = false;

    /// Writes the content into an empty datagram.
    fn write(&self, node: &mut Node, writer: &mut Writer<'_>);
}

/// Defines the kinds of sections, and what is done with each, from a table with one line for each kind: its code on the
/// wire, its name, and the type that reads its body. If a section is the main content of a message, the line also has
/// the type that waits in the outbox until it is written.
macro_rules! extensions {
    ($($(#[$doc:meta])* $code:literal $name:ident($body:ty) $(sent as $content:ty)? = $text:literal,)*) => {
        /// The kinds of sections above 30 that this build knows, with their codes on the wire.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[non_exhaustive]
        #[repr(u8)]
        pub enum ExtensionKind { $($(#[$doc])* $name = $code,)* }

        impl ExtensionKind {
            /// All kinds.
            pub const ALL: [Self; [$($code),*].len()] = [$(Self::$name),*];

            /// Returns the name under which the kind is printed.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self { $(Self::$name => $text,)* }
            }

            /// Checks the length of a section and every value in it.
            fn check<'a>(self, count: u8, body: &'a [u8]) -> Result<(), DropReason> {
                let is_valid = match self {
                    $(Self::$name => <$body>::read(count, body).ok_or(DropReason::BadSection)?.check(),)*
                };
                if is_valid { Ok(()) } else { Err(DropReason::BadRecord) }
            }

            /// Processes a section that has been checked.
            fn process<'a>(self, count: u8, body: &'a [u8], node: &mut Node, sender: Sender) {
                match self {
                    $(Self::$name => if let Some(body) = <$body>::read(count, body) { body.process(node, sender) },)*
                }
            }
        }

        /// The content of a message whose main section is of a kind above 30.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(in crate::node) enum ExtensionMessage { $($($name($content),)?)* }

        impl ExtensionMessage {
            pub(in crate::node) const fn send_mode(&self) -> SendMode {
                match self { $($(Self::$name(_) => <$content as OutgoingExtension>::MODE,)?)* }
            }

            pub(in crate::node) fn write(&self, node: &mut Node, writer: &mut Writer<'_>) {
                match self {
                    $($(Self::$name(content) => if node.knows(ExtensionKind::$name) || <$content as OutgoingExtension>::HAS_OLDER_FORM {
                        <$content as OutgoingExtension>::write(content, node, writer);
                    },)?)*
                }
            }
        }

        $($(
            impl From<$content> for Message {
                fn from(content: $content) -> Self {
                    Self::Extension { content: ExtensionMessage::$name(content) }
                }
            }
        )?)*
    };
}

extensions! {
    /// A part of a page of the replicated state that is too long for one datagram.
    37 StatePiece(state_piece::StatePiece<'a>) = "state_piece",
    /// Requests entries of the replicated state: for each listed owner, those in a range of versions. The request also
    /// says how many datagrams the answer may have.
    40 StateFetch(state_fetch::StateFetch<'a>) sent as state_fetch::MissingState = "state_fetch",
    /// Bytes without content. They make a ping as long as later datagrams will be, to find out whether datagrams of
    /// this length arrive.
    46 Padding(padding::Padding) = "padding",
    /// Asks a voter whether a member may hold a fence (the proof that it belongs to the majority), or for a
    /// confirmation that it holds none.
    47 VoteRequest(&'a vote_request::RawVoteRequest) sent as vote_request::RawVoteRequest = "vote_request",
    /// The vote of a voter, in answer to a vote request.
    48 Vote(&'a vote::RawVote) sent as vote::RawVote = "vote",
    /// The number of event loops of the sender. The receiver can send rumors straight to the one that handles them.
    49 Loops(&'a loops::RawLoops) sent as loops::RawLoops = "loops",
    /// The voters that have a seat, and the state of their agreement on the next seats.
    58 Seating(seating::SeatingSection<'a>) sent as seating::OwnSeating = "seating",
    /// A vote that names the seating of the voter.
    59 SeatingVote(&'a seating_vote::RawSeatingVote) sent as seating_vote::RawSeatingVote = "seating_vote",
    /// Asks how many rumors an origin had published when the sender joined.
    66 RumorStartRequest(&'a rumor_start::RawRumorStartRequest) sent as rumor_start::StartRequest = "rumor_start_request",
    /// The sequence number up to which the rumors of an origin are older than the membership of the receiver.
    67 RumorStart(&'a rumor_start::RawRumorStart) sent as rumor_start::RawRumorStart = "rumor_start",
    /// The last rumors of origins that have died, left or restarted.
    68 RumorEnds(&'a [rumor_ends::RawRumorEnd]) sent as rumor_ends::NextEnds = "rumor_ends",
    /// Asks whether the receiver holds several logs of the replicated state, or has them on disk.
    70 SurveyOfLogs(survey_of_logs::SurveyOfLogs<'a>) sent as survey_of_logs::Question = "survey_of_logs",
    /// The answer to a survey of logs.
    71 LogsSurveyed(&'a survey_of_logs::RawLogsSurveyed) sent as survey_of_logs::Answer = "logs_surveyed",
    /// Asks a member to confirm a proposed checkpoint of the shared keys.
    74 FoldRequest(&'a fold_request::RawFoldRequest) sent as fold_request::Asking = "fold_request",
    /// Says that the sender has pledged a proposed checkpoint, and whether it confirms it.
    75 FoldVote(&'a fold_vote::RawFoldVote) sent as fold_vote::RawFoldVote = "fold_vote",
    /// The pledges of a seed and the members that it misses, for a node that joins.
    76 FoldNotes(fold_notes::FoldNotes<'a>) = "fold_notes",
    /// Says that the sender leaves with shared keys on its disk that no member has confirmed.
    77 KeysKept(keys_kept::KeysKept) = "keys_kept",
}

impl ExtensionKind {
    /// Returns the code on the wire.
    #[must_use]
    pub const fn code(self) -> u8 {
        self as u8
    }

    /// Returns the oldest protocol version whose members may know this kind.
    const fn oldest_protocol(self) -> u8 {
        match self.code() {
            ..50 => 2,
            50.. => 4,
        }
    }

    /// Returns the kind with this code.
    #[must_use]
    pub fn from_code(code: u8) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.code() == code)
    }
}

const _: () = {
    let mut nth = 0;
    while nth < ExtensionKind::ALL.len() {
        assert!(ExtensionKind::ALL[nth].code() as usize > Kind::ALL.len(), "each code has one meaning");
        nth += 1;
    }
};

/// Checks the length of every section of a kind above 30 that this build knows, and every value in it.
/// [`Datagram::open`] has only checked the sections of the kinds up to 30.
///
/// # Errors
/// Returns [`DropReason::BadSection`] if the length of a section does not match its kind and its number of records, and
/// [`DropReason::BadRecord`] if a value is out of range. The datagram is then dropped as a whole.
///
/// [`Datagram::open`]: crate::wire::Datagram::open
pub fn check(sections: Sections<'_>) -> Result<(), DropReason> {
    sections.extensions().try_for_each(check_one)
}

/// Checks one section of these kinds. Sections that this build does not know are not checked.
pub(super) fn check_one(section: RawExtension<'_>) -> Result<(), DropReason> {
    let kind = ExtensionKind::from_code(section.code);
    kind.map_or(Ok(()), |kind| kind.check(section.count, section.body))
}

impl Node {
    /// Whether this node sends and processes sections of a kind. It does unless the simulator lets it play a member of
    /// an older protocol version.
    fn knows(&self, kind: ExtensionKind) -> bool {
        kind.oldest_protocol() <= self.cx.params.newest_protocol
    }

    /// Does the work of [`Self::on_extensions`] on a rumor loop, which handles only the sections about rumors.
    pub(super) fn on_rumor_extensions(&mut self, sender: Sender, sections: Sections<'_>) {
        for section in sections.extensions() {
            let is_about_rumors = |kind: &ExtensionKind| {
                matches!(kind, ExtensionKind::RumorStartRequest | ExtensionKind::RumorStart | ExtensionKind::RumorEnds)
            };
            if let Some(kind) =
                ExtensionKind::from_code(section.code).filter(|kind| is_about_rumors(kind) && self.knows(*kind))
            {
                kind.process(section.count, section.body, self, sender);
            }
        }
    }

    /// Processes the sections of kinds above 30 in a datagram. Those that this build does not know are only counted.
    pub(super) fn on_extensions(&mut self, sender: Sender, sections: Sections<'_>) {
        for section in sections.extensions() {
            match ExtensionKind::from_code(section.code).filter(|kind| self.knows(*kind)) {
                Some(kind) => kind.process(section.count, section.body, self, sender),
                None => self.cx.counters.unknown_sections += 1,
            }
            if self.cx.implausible.is_found() {
                self.report_implausible(&sender);
            }
        }
    }
}
