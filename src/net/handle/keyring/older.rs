//! The exchange with agents of protocol versions below 4, which know no questions. They describe their keys in an
//! attribute, and expect the same of others. A node has this attribute only while it knows such a member.
//!
//! The value is JSON without spaces: `{"keys":["7a","3f"],"unsealed":true,"file":["3f","7a"]}`. `unsealed` is left out if
//! it is false, and `file` if it equals `keys`.

use super::held::MemberKeys;
use super::orders::parse_id;
use crate::net::channels::member_snapshot::OLDER;
use crate::net::handle::Handle;
use crate::net::view::snapshot::View;
use crate::net::view::value::ViewValue;
use crate::seal::KeyId;
use crate::state::Write;
use crate::types::{Class, Name};

const KEY: &str = "bruit.keyring";

/// Writes or removes the attribute, unless it is up to date. After a failure, the next call tries again.
pub(super) fn tell(handle: &Handle, own: &MemberKeys) {
    // Members that are down count too: one that starts again reads the attribute as soon as it has joined.
    let mut is_needed = false;
    handle.0.shared.snapshot.visit_with_flags(|_, flags| is_needed |= flags & OLDER != 0);
    let text = is_needed.then(|| encode(own));
    let value = text.as_ref().map(String::as_bytes);
    if handle.own_view().me().control_attribute(KEY).map(ViewValue::as_bytes) != value {
        let _ = handle.write(&Write { key: KEY.as_bytes(), value, class: Class::Urgent, durable: false, ttl: None });
    }
}

/// Returns the keys that a member has described in its attribute.
pub(super) fn read(view: &View, name: Name) -> Option<MemberKeys> {
    decode(name, view.member(name.as_str())?.control_attribute(KEY)?.as_str()?)
}

fn encode(held: &MemberKeys) -> String {
    let list = |ids: &[KeyId]| ids.iter().map(|id| format!("\"{id}\"")).collect::<Vec<_>>().join(",");
    let unsealed = if held.sends_unsealed { r#","unsealed":true"# } else { "" };
    let file = if held.stored == held.keys { String::new() } else { format!(r#","file":[{}]"#, list(&held.stored)) };
    format!(r#"{{"keys":[{}]{unsealed}{file}}}"#, list(&held.keys))
}

fn decode(name: Name, text: &str) -> Option<MemberKeys> {
    let list = |field: &str| -> Option<Vec<KeyId>> {
        let (items, _) = text.split_once(field)?.1.split_once(']')?;
        Some(items.split('"').filter_map(|item| parse_id(item.as_bytes())).collect())
    };
    let keys = list(r#""keys":["#)?;
    let stored = list(r#""file":["#).unwrap_or_else(|| keys.clone());
    Some(MemberKeys { name, keys, stored, sends_unsealed: text.contains(r#""unsealed":true"#) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_attribute_has_the_released_form() {
        let name = Name::new("a").expect("a name");
        for text in [r#"{"keys":["7a"]}"#, r#"{"keys":["7a","3f"],"unsealed":true,"file":["3f","7a"]}"#] {
            assert_eq!(decode(name, text).map(|held| encode(&held)).as_deref(), Some(text));
        }
        let strange = decode(name, r#"{"keys":["7a","\u001b[2J","00","+7"],"more":1}"#).expect("it has keys");
        assert_eq!((encode(&strange).as_str(), decode(name, "7a")), (r#"{"keys":["7a"]}"#, None));
    }
}
