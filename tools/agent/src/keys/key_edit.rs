//! Changes a key file: adds keys, puts another key first, or removes keys. Comments remain with their keys.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::{self, Metadata};
use std::io::{self, Write};
use std::path::Path;

use bruit::seal::{Key, KeyId};
use zeroize::Zeroizing;

use super::key_file::{is_default, is_in_secret, parse, read_text, shared_by_clusters};
use super::private_file;
use crate::terminal::failure::{Code, Failure};
use crate::terminal::input::is_pipe;

/// Changes a key file. Adds the keys in the text `added`, moves the
/// key `first` to the beginning, and removes the keys in `removed`. The new file replaces the old one in one step, and
/// has the same owner and permissions.
///
/// # Errors
/// [`Code::Invalid`] if the old or the new file has no valid keys, and [`Code::Failed`] if the file cannot be replaced.
pub fn edit(path: &Path, added: &str, first: Option<KeyId>, removed: &BTreeSet<KeyId>) -> Result<(), Failure> {
    let name = path.display();
    if is_pipe(path) {
        return Err(Failure::because(format_args!("cannot replace the key file {name}: it is a pipe"))
            .advise("change the keys where they come from, and restart the agent"));
    }
    let before = read_text(path)?;
    let after = edited(&before, added, first, removed)
        .map_err(|wrong| Failure::new(Code::Invalid, format_args!("{name} would not be valid any more: {wrong}")))?;
    if *after != *before {
        if is_default(path) {
            return Err(shared_by_clusters(path));
        }
        replace(path, &after).map_err(|error| {
            let advice = if is_in_secret(path) {
                "change the Secret with kubectl; the agents read it without a restart"
            } else {
                "run the command as root, or as the owner of the file and its folder; change a Secret where it comes from"
            };
            Failure::new(Code::Failed, format_args!("cannot replace the key file {name}: {error}")).advise(advice)
        })?;
    }
    Ok(())
}

/// A part of a key file.
struct Piece<'a> {
    /// The key in this part. `None` for an empty line, and for comments that do not precede a key.
    key: Option<Key>,
    /// The line with the key, and the comments directly above it.
    text: &'a str,
}

impl Piece<'_> {
    fn has(&self, id: KeyId) -> bool {
        self.key.as_ref().is_some_and(|key| key.id() == id)
    }
}

/// Divides the text of a key file into its parts.
fn pieces(text: &str) -> Vec<Piece<'_>> {
    let (mut pieces, mut begin, mut end) = (Vec::new(), 0, 0);
    for line in text.split_inclusive('\n') {
        end += line.len();
        let key = line.split('#').next().unwrap_or_default().trim().parse().ok();
        if key.is_some() || line.trim().is_empty() || end == text.len() {
            pieces.push(Piece { key, text: &text[begin..end] });
            begin = end;
        }
    }
    pieces
}

/// Returns the text of a key file after the changes that [`edit`] describes.
fn edited(
    text: &str,
    added: &str,
    first: Option<KeyId>,
    removed: &BTreeSet<KeyId>,
) -> Result<Zeroizing<String>, String> {
    let mut all = pieces(text);
    all.retain(|piece| !removed.iter().any(|id| piece.has(*id)));
    for piece in pieces(added) {
        if piece.key.is_some() && all.iter().all(|other| other.key != piece.key) {
            all.push(piece);
        }
    }
    let chosen = first.and_then(|id| all.iter().position(|piece| piece.has(id)));
    if let (Some(begin), Some(chosen)) = (all.iter().position(|piece| piece.key.is_some()), chosen) {
        all[begin..=chosen].rotate_right(1);
    }
    // Allocate the full capacity at once. A text that grows would leave copies of the keys in memory.
    let mut new = Zeroizing::new(String::with_capacity(text.len() + added.len() + all.len()));
    for piece in all {
        new.push_str(piece.text);
        if !new.ends_with('\n') {
            new.push('\n');
        }
    }
    parse(&new).map(|_| new)
}

/// Replaces a file by one with another text, in one step. If `path` is a symbolic link, it remains one.
fn replace(path: &Path, text: &str) -> io::Result<()> {
    let path = fs::canonicalize(path)?;
    let mut name = OsString::from(".");
    name.push(path.file_name().unwrap_or_default());
    name.push(format!(".{}", std::process::id()));
    let new = path.with_file_name(name);
    // An agent that was killed may have left this file behind. Ignore the usual error, that there is none.
    let _ = fs::remove_file(&new);
    let replaced = write(&new, &fs::metadata(&path)?, text).and_then(|()| fs::rename(&new, &path));
    if replaced.is_err() {
        let _ = fs::remove_file(&new);
    }
    replaced?;
    path.parent().map_or(Ok(()), private_file::sync_folder)
}

/// Writes a new file with the owner and the permissions of another one.
fn write(path: &Path, like: &Metadata, text: &str) -> io::Result<()> {
    let mut file = private_file::create(path)?;
    private_file::copy_access(&file, like)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the `n`th key as text, and its id.
    fn key(n: u8) -> (String, KeyId) {
        let bytes: [u8; 32] = core::array::from_fn(|i| n.wrapping_mul(37) ^ i as u8);
        let text = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
        (text, Key::from_bytes(&bytes).id())
    }

    #[test]
    fn comments_remain_with_their_keys() {
        let [(a, a_id), (b, b_id), (c, _)] = [key(1), key(2), key(3)];
        let text = format!("# The cluster `orders`.\n\n# old\n{a}\n{b} # new");
        let new = |added: &str, first, removed: &[KeyId]| {
            let removed = removed.iter().copied().collect();
            edited(&text, added, first, &removed).map(|text| text.to_string())
        };
        let head = "# The cluster `orders`.\n\n";
        assert_eq!(new("", None, &[]), Ok(format!("{text}\n")));
        assert_eq!(new("", Some(b_id), &[]), Ok(format!("{head}{b} # new\n# old\n{a}\n")));
        assert_eq!(new("", None, &[a_id]), Ok(format!("{head}{b} # new\n")));
        assert_eq!(new(&format!("# c\n{c}\n{a}\n"), None, &[]), Ok(format!("{text}\n# c\n{c}\n")));
        assert_eq!(new("", None, &[a_id, b_id]), Err("there is no key".to_owned()));
        let more: String = (3..6).map(|n| key(n).0 + "\n").collect();
        assert!(new(&more, None, &[]).is_err_and(|wrong| wrong.contains("more than 4 keys")));
    }

    #[cfg(unix)]
    #[test]
    fn replaced_files_keep_their_permissions() {
        use std::os::unix::fs::{MetadataExt, PermissionsExt};

        let folder = std::env::temp_dir().join(format!("bruit-key-edit-{}", std::process::id()));
        fs::create_dir_all(&folder).expect("a folder of our own");
        let (file, link) = (folder.join("bruit.key"), folder.join("link"));
        let [(a, _), (b, b_id)] = [key(1), key(2)];
        fs::write(&file, format!("{a}\n")).expect("our own file");
        fs::set_permissions(&file, fs::Permissions::from_mode(0o400)).expect("our own file");
        std::os::unix::fs::symlink("bruit.key", &link).expect("a link");
        edit(&link, &b, Some(b_id), &BTreeSet::new()).expect("it is ours");
        assert_eq!(fs::read_to_string(&file).ok(), Some(format!("{b}\n{a}\n")));
        assert_eq!(fs::metadata(&file).expect("a file").mode() & 0o777, 0o400);
        assert_eq!(fs::read_dir(&folder).expect("a folder").count(), 2, "nothing is left behind");
        fs::remove_dir_all(&folder).expect("our own folder");
    }
}
