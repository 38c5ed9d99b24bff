//! The default data folder of an agent, `bruit/LABEL/NAME` in the user's state folder, and how it follows a new label.
//!
//! A running node cannot move its folder. So a reload only notes the new label in it, and the next start moves it.

use std::fmt::Write as _;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use bruit::NodeId;

use crate::config::{Origin, Resolved, Settings};
use crate::keys::private_file::sync_folder;
use crate::terminal::failure::{Code, Failure};

/// The remedy for a data folder that the agent cannot use.
pub const ADVICE: &str = "give the agent another folder with --data-dir, or do without one: --in-memory";
/// The file in a data folder that has the label under which the folder belongs.
const NEW_LABEL: &str = "new-label";
/// The most bytes of a name or label that a path part shows. File systems permit 255.
const PART_MAX: usize = 200;

/// The folder that has all default data folders of a user.
#[derive(Clone, Debug)]
pub struct DefaultFolders(PathBuf);

impl DefaultFolders {
    /// Returns `None` if the environment names no state folder by an absolute path.
    pub fn of_user() -> Option<Self> {
        // systemd gives a list.
        let first = |list| std::env::split_paths(&list).next();
        let of_systemd = std::env::var_os("STATE_DIRECTORY").and_then(first).filter(|path| path.is_absolute());
        let folder = |variable| std::env::var_os(variable).map(PathBuf::from).filter(|path| path.is_absolute());
        let in_home = || Some(folder(if cfg!(windows) { "USERPROFILE" } else { "HOME" })?.join(".local").join("state"));
        of_systemd.or_else(|| folder("XDG_STATE_HOME")).or_else(in_home).map(|state| Self(state.join("bruit")))
    }

    /// Prepares the start of an agent: moves the folder that it had under an earlier label. Returns `None` if the agent
    /// has no default folder.
    ///
    /// # Errors
    /// If the user has no state folder, or the folder cannot be moved.
    pub fn prepare(resolved: &Resolved) -> Result<Option<Self>, Failure> {
        let settings = &resolved.settings;
        if settings.in_memory || *resolved.origin("data_dir") != Origin::Default {
            return Ok(None);
        }
        let no_home = "there is no default data folder, because neither HOME nor XDG_STATE_HOME names a folder";
        let all = Self::of_user().ok_or_else(|| Failure::new(Code::Invalid, no_home).advise(ADVICE))?;
        // An error means that there are no folders yet, or shows when the agent opens its own.
        for label in fs::read_dir(&all.0).into_iter().flatten().flatten() {
            all.move_to_new_label(&label.path().join(part(&settings.name)), &settings.name)?;
        }
        // The label may also change with a restart.
        let own = all.path(&settings.cluster, &settings.name);
        if let Some(label) = &settings.accept_cluster {
            let former = all.path(label, &settings.name);
            if former.is_dir() && !own.exists() {
                move_folder(&former, &own)?;
            }
        }
        Ok(Some(all))
    }

    /// Returns the folder of the agent with this label and name.
    pub fn path(&self, label: &str, name: &str) -> PathBuf {
        self.0.join(part(label)).join(part(name))
    }

    /// Refuses a new label under which the agent would find another folder than its own after a restart.
    pub fn check_label(&self, running: &Settings, label: &str) -> Result<(), String> {
        let path = self.path(label, &running.name);
        if running.data_dir() == Some(&path) || !path.exists() {
            return Ok(());
        }
        Err(format!("{} is the data folder of another cluster with the label {label:?}; move it away", path.display()))
    }

    /// Notes the label in the folder of a running agent, unless its path has that label.
    pub fn note_label(&self, running: &Settings, label: &str) -> io::Result<()> {
        let Some(dir) = running.data_dir() else { return Ok(()) };
        let (note, draft) = (dir.join(NEW_LABEL), dir.join(NEW_LABEL).with_extension("new"));
        let wanted = (dir != self.path(label, &running.name)).then_some(label);
        if fs::read_to_string(&note).ok().as_deref() == wanted {
            return Ok(());
        }
        if let Some(label) = wanted {
            let mut file = File::create(&draft)?;
            file.write_all(label.as_bytes())?;
            file.sync_all()?;
            fs::rename(draft, note)?;
        } else {
            fs::remove_file(note)?;
        }
        sync_folder(dir)
    }

    /// Moves a folder to the label that is noted in it, if there is one.
    fn move_to_new_label(&self, dir: &Path, name: &str) -> Result<(), Failure> {
        let Ok(label) = fs::read_to_string(dir.join(NEW_LABEL)) else { return Ok(()) };
        let to = self.path(&label, name);
        if to != dir {
            move_folder(dir, &to)?;
        }
        fs::remove_file(to.join(NEW_LABEL)).map_err(|error| Failure::doing(to.display())(error).advise(ADVICE))
    }
}

/// Moves a data folder, unless an agent uses it.
fn move_folder(from: &Path, to: &Path) -> Result<(), Failure> {
    let moved = lock(from).and_then(|_lock| {
        let [old_parent, new_parent] = [from, to].map(|dir| dir.parent().unwrap_or(dir));
        fs::create_dir_all(new_parent)?;
        fs::rename(from, to)?;
        sync_folder(new_parent).and_then(|()| sync_folder(old_parent))
    });
    moved.map_err(|error| {
        let (from, to) = (from.display(), to.display());
        Failure::because(format_args!("cannot move the data folder {from} to its new label, {to}: {error}"))
            .advise(ADVICE)
    })
}

/// Takes the lock that a node holds on its folder. Windows has none, but moves no folder with an open file.
fn lock(dir: &Path) -> io::Result<Option<File>> {
    if !cfg!(unix) {
        return Ok(None);
    }
    let folder = File::open(dir)?;
    match folder.try_lock() {
        Ok(()) => Ok(Some(folder)),
        Err(fs::TryLockError::WouldBlock) => Err(io::Error::other("it is in use by another agent")),
        Err(fs::TryLockError::Error(error)) => Err(error),
    }
}

/// Returns a name or label as one part of a path. Different texts give different parts.
fn part(text: &str) -> String {
    let mut part = String::new();
    for (at, char) in text.char_indices() {
        if part.len() >= PART_MAX {
            return format!("{part}%%{}", NodeId::from_name(text));
        }
        let is_at_edge = at == 0 || at + 1 == text.len();
        if char.is_ascii_control() || r#"%/\:*?"<>|"#.contains(char) || is_at_edge && ". ".contains(char) {
            // Writing to a string cannot fail.
            let _ = write!(part, "%{:02X}", u32::from(char));
        } else {
            part.push(char);
        }
    }
    if part.is_empty() { "%".to_owned() } else { part }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_text_is_one_part_of_its_own() {
        let cases = [
            ("web-1.example.com", "web-1.example.com"),
            ("bruit demo é", "bruit demo é"),
            ("", "%"),
            (".", "%2E"),
            ("..", "%2E%2E"),
            ("/etc", "%2Fetc"),
            (r"..\a/b", "%2E.%5Ca%2Fb"),
            ("%2F", "%252F"),
            ("c: ", "c%3A%20"),
        ];
        for (text, expected) in cases {
            assert_eq!(part(text), expected);
        }
        let [one, other] = ["a", "b"].map(|end| part(&("/é".repeat(200) + end)));
        assert!(one != other && one.len() <= 255, "{one}");
    }
}
