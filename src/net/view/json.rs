//! Typed values, which are stored as JSON so that the command line and programs in other languages can read them.

use serde::{Deserialize, Serialize};

use super::value::ViewValue;

/// A typed value in the form in which it is written: as JSON. [`ViewValue::json`] reads it. Needs the feature `serde`.
///
/// ```no_run
/// # fn share(node: &bruit::net::Handle) -> Result<(), Box<dyn core::error::Error>> {
/// use bruit::net::Json;
///
/// node.set("ports", Json::new(&[80, 443])?)?;
/// let ports: Vec<u16> = node.get("ports").ok_or("no ports")?.json()?;
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Json(String);

impl Json {
    /// Serializes a value. Finite floats are read back exactly. JSON has no NaN and no infinity: these become `null`,
    /// which cannot be read as a float.
    ///
    /// # Errors
    /// If JSON cannot express the value, for example a map whose keys are lists.
    pub fn new<T: Serialize + ?Sized>(value: &T) -> Result<Self, serde_json::Error> {
        serde_json::to_string(value).map(Self)
    }
}

impl AsRef<[u8]> for Json {
    fn as_ref(&self) -> &[u8] {
        self.0.as_bytes()
    }
}

impl ViewValue {
    /// Deserializes a value that was written as [`Json`]. Needs the feature `serde`.
    ///
    /// # Errors
    /// If the value is no JSON, or does not fit the type. Any member may have written it.
    pub fn json<'a, T: Deserialize<'a>>(&'a self) -> Result<T, serde_json::Error> {
        serde_json::from_slice(self.as_bytes())
    }
}
