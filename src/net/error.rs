//! The errors of starting a node, and of commands to a running node. Most messages also say how to solve the problem.

use core::fmt;
use core::net::SocketAddr;
use std::io;

use crate::config::VotersError;
use crate::members::TagsError;
use crate::types::{ConfigError, Refusal};

/// The reason why a node did not start. The failed start leaves no socket and no thread behind.
pub enum StartError {
    /// A value in the options, the identity or the parameters is wrong.
    Config(ConfigError),
    /// Another socket is bound to the address.
    PortTaken(SocketAddr),
    /// The process may not listen on the port.
    NoPermission(SocketAddr),
    /// No interface of this machine has the address.
    NotOurAddress(SocketAddr),
    /// Datagrams to the advertised address cannot arrive at the bound one: one is IPv4, the other IPv6.
    FamiliesDiffer {
        /// The bound address.
        bind: SocketAddr,
        /// The advertised address.
        advertised: SocketAddr,
    },
    /// The operating system refused a step of the start, for a reason that has no variant of its own.
    Os {
        /// The step that failed.
        doing: &'static str,
        /// The error that the system returned.
        error: io::Error,
    },
}

/// Shows the cause and the remedy, since this is what a `main` prints when it returns the error.
impl fmt::Debug for StartError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl fmt::Display for StartError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Config(error) => error.fmt(f),
            Self::PortTaken(at) => {
                write!(f, "{at} is already in use; stop the program that listens there, or bind another port")
            }
            Self::NoPermission(at) => {
                write!(f, "this process may not listen on {at}; use a port above 1023, or grant CAP_NET_BIND_SERVICE")
            }
            Self::NotOurAddress(at) => {
                write!(f, "no interface has the address {}; bind one that `ip addr` lists, or 0.0.0.0 or [::]", at.ip())
            }
            Self::FamiliesDiffer { bind, advertised } => {
                write!(
                    f,
                    "datagrams to {advertised} cannot arrive at {bind}; bind [::], or an address of the same family"
                )
            }
            Self::Os { doing, error } => write!(f, "{doing}: {error}"),
        }
    }
}

impl core::error::Error for StartError {
    fn source(&self) -> Option<&(dyn core::error::Error + 'static)> {
        match self {
            Self::Config(error) => Some(error),
            Self::Os { error, .. } => Some(error),
            Self::PortTaken(_) | Self::NoPermission(_) | Self::NotOurAddress(_) | Self::FamiliesDiffer { .. } => None,
        }
    }
}

impl From<ConfigError> for StartError {
    fn from(error: ConfigError) -> Self {
        Self::Config(error)
    }
}

/// The reason why a command has failed.
///
/// | result of a write | the write |
/// |---|---|
/// | `Ok` | counts, even if a later [wait](crate::net::Handle::wait_held) fails or runs out of time |
/// | [`NoAnswer`](Self::NoAnswer) | may count or not. Read the key before you repeat an addition |
/// | any other error | was not made, and can be repeated |
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum CommandError {
    /// The node refused the command.
    Refused(Refusal),
    /// The queue to the event loop is full, and the loop has run no round for a second. Only
    /// [`Handle::try_publish`](crate::net::Handle::try_publish) and the calls of a [`Worker`](crate::net::Worker) do not wait for room.
    QueueFull,
    /// [`Handle::reread`](crate::net::Handle::reread) is already delivering the rumors of 64 origins again.
    TooManyRereads,
    /// An agent that is attached to a program has made a call about surveys, and the program has used the node's only
    /// survey in the last two seconds. The program itself never gets this error.
    SurveyInUse,
    /// A wait for the members that hold a write has ended at a [stranded](crate::Node::stranded) node. The write is made.
    Stranded,
    /// The event loop has not answered in time: it hangs, or has too little processor time. The command may still be
    /// carried out.
    NoAnswer,
    /// The node has ended.
    Stopped,
}

impl fmt::Display for CommandError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Refused(refusal) => refusal.fmt(f),
            Self::QueueFull => f.write_str("too many commands wait for the loop; try again later"),
            Self::TooManyRereads => f.write_str("the rumors of 64 origins are being delivered again; try again later"),
            Self::SurveyInUse => f.write_str("the program uses the node's only survey; try again later"),
            Self::Stranded => f.write_str(
                "the write is made, but the node is stranded; if the other members are gone for good, call \
                 `remove_missing` or run `bruit remove --missing`",
            ),
            Self::NoAnswer => f.write_str("the loop has not answered in time; the command may still be carried out"),
            Self::Stopped => f.write_str("the node is stopped; start a new one"),
        }
    }
}

impl core::error::Error for CommandError {}

/// The reason why a node did not replace the keys with which it encrypts datagrams.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum SetSealingError {
    /// The node was started without keys, so it has no memory for encrypting datagrams.
    NoKeys,
    /// All of the given keys were [removed](crate::net::ClusterKeys::remove) from the cluster.
    Removed,
    /// The event loop of the node did not accept or answer the request.
    Command(CommandError),
}

impl fmt::Display for SetSealingError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoKeys => f.write_str("the node was started without keys; restart it with a key"),
            Self::Removed => {
                f.write_str("all of these keys were removed from the cluster; give the key that it uses now")
            }
            Self::Command(error) => error.fmt(f),
        }
    }
}

impl core::error::Error for SetSealingError {}

/// The reason why a node did not change the address that it advertises.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum SetAddrError {
    /// Other nodes cannot send to this address: the address or the port is unspecified, or it is a multicast or
    /// broadcast address.
    Unusable(SocketAddr),
    /// Datagrams to the new address cannot arrive at the socket: one is IPv4, the other IPv6.
    FamiliesDiffer {
        /// The bound address.
        bind: SocketAddr,
        /// The address that was to be advertised.
        advertised: SocketAddr,
    },
    /// The event loop of the node did not accept or answer the request.
    Command(CommandError),
}

impl fmt::Display for SetAddrError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unusable(addr) => {
                write!(f, "other nodes cannot send to {addr}; advertise the address and port of one host")
            }
            Self::FamiliesDiffer { bind, advertised } => write!(
                f,
                "datagrams to {advertised} cannot arrive at {bind}; bind [::], or advertise an address of the same \
                 family"
            ),
            Self::Command(error) => error.fmt(f),
        }
    }
}

impl core::error::Error for SetAddrError {}

/// The reason why a node did not change its tags.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum SetTagsError {
    /// The node has refused the tags, and has kept the former ones.
    Tags(TagsError),
    /// The event loop of the node did not accept or answer the request.
    Command(CommandError),
}

impl fmt::Display for SetTagsError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tags(error) => error.fmt(f),
            Self::Command(error) => error.fmt(f),
        }
    }
}

impl core::error::Error for SetTagsError {}

/// The reason why a node did not take other voters.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum SetVotersError {
    /// The node has refused the voters, and has kept the former ones.
    Voters(VotersError),
    /// The event loop of the node did not accept or answer the request.
    Command(CommandError),
}

impl fmt::Display for SetVotersError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Voters(error) => error.fmt(f),
            Self::Command(error) => error.fmt(f),
        }
    }
}

impl core::error::Error for SetVotersError {}

/// Returns a [`StartError`] for an error of the operating system. `doing` names the step that failed.
pub(crate) fn os(doing: &'static str) -> impl FnOnce(io::Error) -> StartError {
    move |error| StartError::Os { doing, error }
}
