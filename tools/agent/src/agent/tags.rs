//! Changes the tags of this agent while it runs: for clients, and when the configuration is reloaded.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use bruit::net::{Handle, SetTagsError};
use bruit_terminal::failure::{Code, Failure};

use super::{Shared, answers};
use crate::view;

/// The tags of a member, by their keys.
type Tags = BTreeMap<String, String>;

/// Lets only one thread at a time change the tags. Each change depends on the present tags, so a second change at the
/// same time could undo the first.
#[derive(Debug, Default)]
pub struct Changing(Mutex<()>);

/// Returns the present tags of this agent.
pub fn present(handle: &Handle) -> Tags {
    let own = handle.members().into_iter().find(|member| member.is_self);
    own.map(|own| own.tags.into_iter().collect()).unwrap_or_default()
}

/// Returns the tags as text, for example `rack=7 role=db`.
pub fn text(tags: &Tags) -> String {
    let pairs: Vec<String> = tags.iter().map(|(key, value)| format!("{key}={value}")).collect();
    if pairs.is_empty() { "none".to_owned() } else { pairs.join(" ") }
}

/// Carries out a request to change the tags, and returns all tags. If there is nothing to change, only returns them.
pub fn change(shared: &Shared, set: &Tags, unset: &[String]) -> Result<view::Tags, Failure> {
    if let Some(key) = unset.iter().find(|key| set.contains_key(*key)) {
        return Err(Failure::new(Code::Usage, format_args!("the tag `{key}` cannot be set and unset at once")));
    }
    let tags = replace(shared, |tags| {
        for key in unset {
            if tags.remove(key).is_none() {
                return Err(Failure::new(Code::Failed, format_args!("this agent has no tag `{key}`"))
                    .advise("`bruit tags` lists its tags; none was changed"));
            }
        }
        tags.extend(set.clone());
        Ok(())
    })?;
    Ok(view::Tags { schema: 1, own: shared.handle.name().to_string(), tags })
}

/// Applies the changes between `before` and `now`, which are the tags in the former and in the new configuration. Other
/// tags that clients have set remain.
pub fn follow(shared: &Shared, before: &Tags, now: &Tags) -> Result<(), Failure> {
    let changed = || now.iter().filter(|(key, value)| before.get(*key) != Some(*value));
    replace(shared, |tags| {
        tags.retain(|key, _| !before.contains_key(key) || now.contains_key(key));
        tags.extend(changed().map(|(key, value)| (key.clone(), value.clone())));
        Ok(())
    })?;
    if before == now {
        return Ok(());
    }
    // The data folder tells the tags of clients from those of the configuration.
    shared.handle.set_configured_tags(now.iter().map(|(key, value)| (key.as_str(), value.as_str()))).map_err(refused)
}

fn refused(error: SetTagsError) -> Failure {
    match error {
        SetTagsError::Command(error) => answers::refused(error),
        error => Failure::new(Code::Failed, error),
    }
}

/// Applies `edit` to the present tags, gives the result to the node, and returns it.
fn replace(shared: &Shared, edit: impl FnOnce(&mut Tags) -> Result<(), Failure>) -> Result<Tags, Failure> {
    let _changing = shared.changing_tags.0.lock().unwrap_or_else(PoisonError::into_inner);
    let former = present(&shared.handle);
    let mut tags = former.clone();
    edit(&mut tags)?;
    if tags != former {
        let pairs = tags.iter().map(|(key, value)| (key.as_str(), value.as_str()));
        shared.handle.set_tags(pairs).map_err(refused)?;
    }
    Ok(tags)
}
