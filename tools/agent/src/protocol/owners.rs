//! The requests that are answered from the node's view: the view itself, and the owners of a key.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::hex::text_or_hex;
use crate::terminal::failure::{Code, Failure};

/// A request for the view.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct View {
    /// The prefix of the attributes and shared keys that the answer has.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub prefix: String,
    /// Whether the shared keys are left out.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub members_only: bool,
    /// Whether each next view is sent too, until either side closes the connection.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub follow: bool,
}

/// A request for the owners of a key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Owner {
    /// The key as text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// The key as hexadecimal digits, instead of `key`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_hex: Option<String>,
    /// The number of owners; 1 if missing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub count: Option<u32>,
    /// The tags that an owner must have.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub tags: BTreeMap<String, String>,
    /// The attributes that an owner must have.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub attributes: BTreeMap<String, String>,
    /// Whether suspected members own nothing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub skip_suspects: bool,
}

impl Owner {
    /// Returns the bytes of the key, which can have any length.
    ///
    /// # Errors
    /// [`Code::Usage`] unless exactly one of `key` and `key_hex` is present, and it is valid.
    pub fn key(&self) -> Result<Vec<u8>, Failure> {
        if self.key.is_none() && self.key_hex.is_none() {
            return Err(Failure::new(Code::Usage, "key or key_hex is expected"));
        }
        Ok(text_or_hex("key", self.key.as_deref(), self.key_hex.as_deref())?.into_owned())
    }
}

/// The document of `bruit owner`.
#[derive(Debug, Serialize, Deserialize)]
pub struct Owners {
    /// The schema version: 1.
    pub schema: u32,
    /// The key. Bytes that are not text are escaped.
    pub key: String,
    /// The key as hexadecimal digits, if it is not text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_hex: Option<String>,
    /// The id of the view. Agents with the same id name the same owners.
    pub view: String,
    /// The owners, the first owner first.
    pub owners: Vec<Owning>,
}

/// A member that owns a key.
#[derive(Debug, Serialize, Deserialize)]
pub struct Owning {
    /// Its name.
    pub name: String,
    /// The address of its node.
    pub addr: String,
    /// Its zone; may be empty.
    pub zone: String,
}
