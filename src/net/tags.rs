//! Carries new tags from a handle to the event loop, and the reason back if the node refuses them.

use core::fmt;
use std::sync::{Arc, OnceLock};

use super::error::CommandError;
use super::handle::Handle;
use super::shared::Request;
use crate::membership::TagsError;
use crate::node::Node;
use crate::time::Instant;

/// New tags for a node. The handle frees this memory, since it keeps a reference until it has the answer.
#[derive(Debug)]
pub(super) struct NewTags {
    tags: Vec<(String, String)>,
    /// Whether these are the tags of the configuration, and not the present ones.
    are_configured: bool,
    refused: OnceLock<TagsError>,
}

impl NewTags {
    /// Hands the tags to the node, and stores the reason if the node refuses them.
    pub(super) fn hand_to(&self, node: &mut Node, now: Instant) {
        let tags = self.tags.iter().map(|(key, value)| (key.as_str(), value.as_str()));
        let set = if self.are_configured { node.set_configured_tags(tags) } else { node.set_tags(now, tags) };
        if let Err(error) = set {
            // This cannot fail, because the request is carried out only once.
            let _ = self.refused.set(error);
        }
    }
}

impl Handle {
    /// Replaces all tags of the node while it runs. The node begins a new generation, as after a restart, and the other
    /// members report that it is up; see [`Node::set_tags`](crate::Node::set_tags). When this call returns,
    /// [`Handle::members`] has the new tags.
    ///
    /// ```no_run
    /// # fn drain(node: &bruit::net::Handle) -> Result<(), bruit::net::SetTagsError> {
    /// node.set_tags([("role", "db"), ("state", "draining")])
    /// # }
    /// ```
    ///
    /// # Errors
    /// When the node refuses the tags, or the event loop does not accept or answer the request.
    pub fn set_tags<'a>(&self, tags: impl IntoIterator<Item = (&'a str, &'a str)>) -> Result<(), SetTagsError> {
        self.pass_tags(tags, false)
    }

    /// Tells a node with a data folder with which tags it will be started next time; see
    /// [`Node::set_configured_tags`](crate::Node::set_configured_tags). Its present tags stay.
    ///
    /// # Errors
    /// When the node refuses the tags, or the event loop does not accept or answer the request.
    pub fn set_configured_tags<'a>(
        &self,
        tags: impl IntoIterator<Item = (&'a str, &'a str)>,
    ) -> Result<(), SetTagsError> {
        self.pass_tags(tags, true)
    }

    fn pass_tags<'a>(
        &self,
        tags: impl IntoIterator<Item = (&'a str, &'a str)>,
        are_configured: bool,
    ) -> Result<(), SetTagsError> {
        let tags = tags.into_iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
        let new = Arc::new(NewTags { tags, are_configured, refused: OnceLock::new() });
        self.ask(Request::SetTags(Arc::clone(&new))).map_err(SetTagsError::Command)?;
        new.refused.get().map_or(Ok(()), |error| Err(SetTagsError::Tags(*error)))
    }
}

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
