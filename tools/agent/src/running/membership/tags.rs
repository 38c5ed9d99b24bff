//! Changes the tags of this agent while it runs: for clients, and when the configuration is reloaded.

use std::collections::BTreeMap;
use std::sync::Mutex;

use bruit::net::{Handle, SetTagsError};

use crate::protocol::view;
use crate::running::convert;
use crate::running::keeping::keep;
use crate::running::threads::locked;
use crate::terminal::failure::{Code, Failure};

/// The tags of a member, by their keys.
type Tags = BTreeMap<String, String>;

/// Lets only one thread at a time change the tags. Each change depends on the present tags, so a second change at the
/// same time could undo the first.
#[derive(Debug)]
pub struct Editor {
    handle: Handle,
    changing: Mutex<()>,
}

impl Editor {
    /// Creates the editor for the tags of this node.
    pub fn new(handle: &Handle) -> Self {
        Self { handle: handle.clone(), changing: Mutex::default() }
    }
}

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
pub fn change(editor: &Editor, set: &Tags, unset: &[String]) -> Result<view::Tags, Failure> {
    if let Some(key) = unset.iter().find(|key| set.contains_key(*key)) {
        return Err(Failure::new(Code::Usage, format_args!("the tag `{key}` cannot be set and unset at once")));
    }
    let tags = replace(editor, |tags| {
        for key in unset {
            if tags.remove(key).is_none() {
                return Err(Failure::new(Code::Failed, format_args!("this agent has no tag `{key}`"))
                    .advise("`bruit tags` lists its tags; none was changed"));
            }
        }
        tags.extend(set.clone());
        Ok(())
    })?;
    // Only the folder brings tags back after a crash. A failing disk must not stop a change of them.
    if editor.handle.storage().is_some_and(|storage| !storage.is_failing)
        && editor.handle.phase() == bruit::Phase::Joined
    {
        keep(&editor.handle, None)?;
    }
    Ok(view::Tags { schema: 1, own: editor.handle.name().to_string(), tags })
}

/// Applies the changes between `before` and `now`, which are the tags in the former and in the new configuration. Other
/// tags that clients have set remain.
pub fn follow(editor: &Editor, before: &Tags, now: &Tags) -> Result<(), Failure> {
    let changed = || now.iter().filter(|(key, value)| before.get(*key) != Some(*value));
    replace(editor, |tags| {
        tags.retain(|key, _| !before.contains_key(key) || now.contains_key(key));
        tags.extend(changed().map(|(key, value)| (key.clone(), value.clone())));
        Ok(())
    })?;
    if before == now {
        return Ok(());
    }
    // The data folder tells the tags of clients from those of the configuration.
    editor.handle.set_configured_tags(now.iter().map(|(key, value)| (key.as_str(), value.as_str()))).map_err(refused)
}

fn refused(error: SetTagsError) -> Failure {
    match error {
        SetTagsError::Command(error) => convert::refused(error),
        error => Failure::new(Code::Failed, error),
    }
}

/// Applies `edit` to the present tags, gives the result to the node, and returns it.
fn replace(editor: &Editor, edit: impl FnOnce(&mut Tags) -> Result<(), Failure>) -> Result<Tags, Failure> {
    let _changing = locked(&editor.changing);
    let former = present(&editor.handle);
    let mut tags = former.clone();
    edit(&mut tags)?;
    if tags != former {
        let pairs = tags.iter().map(|(key, value)| (key.as_str(), value.as_str()));
        editor.handle.set_tags(pairs).map_err(refused)?;
    }
    Ok(tags)
}
