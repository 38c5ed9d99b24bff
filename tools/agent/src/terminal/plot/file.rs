//! Writes a plot to a file. If the write fails, an existing file stays as it was, unless its folder permits no
//! temporary file.

use std::fs::{self, OpenOptions};
use std::io::{self, ErrorKind, Write as _};
use std::path::{Path, PathBuf};

use super::Plot;
use crate::terminal::failure::{Code, Failure};
use crate::terminal::slip;

/// Draws a plot and writes it to a file, if `path` is given. Commands print their result before they call this
/// function, so that the result is not lost if the disk is full.
pub fn save(path: Option<&Path>, draw: impl FnOnce() -> Plot) -> Result<(), Failure> {
    save_svg(path, || draw().svg())
}

/// Writes an SVG document to a file, if `path` is given, in the same way as [`save`].
pub fn save_svg(path: Option<&Path>, draw: impl FnOnce() -> String) -> Result<(), Failure> {
    let Some(path) = path else { return Ok(()) };
    slip::check_path(path, Code::Failed)?;
    write(path, draw().as_bytes()).map_err(|error| cannot_write(path, &error))
}

/// Checks that a plot can be written to a file, if `path` is given. This is for commands that run for a long time
/// before they draw. An existing file stays as it is.
pub fn writable(path: Option<&Path>) -> Result<(), Failure> {
    let Some(path) = path else { return Ok(()) };
    slip::check_path(path, Code::Failed)?;
    let is_new = !path.exists();
    let opened = OpenOptions::new().append(true).create(true).open(path);
    // If the path is a symbolic link, remove the file that was created behind it, not the link.
    let removed = opened.and_then(|_| if is_new { fs::canonicalize(path).and_then(fs::remove_file) } else { Ok(()) });
    removed.map_err(|error| cannot_write(path, &error))
}

/// Writes all bytes, or leaves the existing file as it is. If the folder permits no temporary file, however, a failed
/// write may leave the file incomplete.
fn write(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let target = match fs::metadata(path) {
        // A pipe or a device must not be replaced by a file.
        Ok(there) if !there.is_file() => return fs::write(path, bytes),
        Ok(_) => fs::canonicalize(path)?,
        Err(_) => path.to_owned(),
    };
    let temporary = temporary_path(&target);
    let Ok(mut file) = OpenOptions::new().write(true).create_new(true).open(&temporary) else {
        return write_in_place(&target, bytes);
    };
    let permissions = fs::metadata(&target).map(|there| there.permissions());
    let written = file.write_all(bytes).and_then(|()| match permissions {
        Ok(permissions) => file.set_permissions(permissions),
        Err(_) => Ok(()),
    });
    let moved = written.and_then(|()| fs::rename(&temporary, &target));
    if moved.is_err() {
        // Ignore this error: the one that made the write fail matters more.
        let _ = fs::remove_file(&temporary);
    }
    moved
}

/// Writes directly into the file. This is for folders in which no temporary file can be created. If the write fails, a
/// new file is removed, but an existing one may be left incomplete.
fn write_in_place(target: &Path, bytes: &[u8]) -> io::Result<()> {
    let is_new = !target.exists();
    let written = fs::write(target, bytes);
    if written.is_err() && is_new {
        let _ = fs::remove_file(target);
    }
    written
}

/// Returns the name of a temporary file in the same folder. It is unique as long as this process writes only one plot
/// to a folder at a time.
fn temporary_path(target: &Path) -> PathBuf {
    target.with_file_name(format!(".bruit-{}.svg", std::process::id()))
}

fn cannot_write(path: &Path, error: &io::Error) -> Failure {
    Failure::new(Code::Failed, format_args!("cannot write {}: {error}", path.display())).advise(advice(error.kind()))
}

const fn advice(kind: ErrorKind) -> &'static str {
    match kind {
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded | ErrorKind::FileTooLarge => {
            "make room there, or name a file on another disk"
        }
        ErrorKind::IsADirectory => "name a file, not a folder",
        _ => "name a file in a folder that you may write to",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Creates an empty folder with this name.
    fn folder(name: &str) -> PathBuf {
        let folder = std::env::temp_dir().join(format!("bruit-plot-{name}-{}", std::process::id()));
        let _ = fs::remove_dir_all(&folder);
        fs::create_dir_all(&folder).expect("a folder for the test");
        folder
    }

    fn files(folder: &Path) -> Vec<PathBuf> {
        let mut files: Vec<_> =
            fs::read_dir(folder).expect("it is there").map(|entry| entry.expect("readable").path()).collect();
        files.sort();
        files
    }

    #[test]
    fn writable_checks_without_writing() {
        let dir = std::env::temp_dir().join(format!("bruit-plot-{}", std::process::id()));
        std::fs::create_dir_all(&dir).expect("a folder in the temporary folder");
        let (new, old) = (dir.join("new.svg"), dir.join("old.svg"));
        std::fs::write(&old, "precious").expect("a file");
        assert!(writable(Some(&new)).is_ok() && writable(Some(&old)).is_ok() && writable(None).is_ok());
        assert_eq!((new.exists(), std::fs::read_to_string(&old).ok().as_deref()), (false, Some("precious")));
        assert_eq!(writable(Some(&dir.join("none/x.svg"))).expect_err("no such folder").code, Code::Failed);
        assert_eq!(writable(Some(&dir)).expect_err("a folder").code, Code::Failed);
        std::fs::remove_dir_all(&dir).expect("our own folder");
    }

    #[test]
    fn saving_replaces_an_existing_picture() {
        let folder = folder("replaces");
        let path = folder.join("x.svg");
        for text in ["a long picture", "short"] {
            save_svg(Some(&path), || text.to_owned()).expect("there is room");
            assert_eq!(fs::read_to_string(&path).expect("written"), text);
        }
        assert_eq!(files(&folder), [path]);
        fs::remove_dir_all(&folder).expect("our own folder");
    }

    #[test]
    fn failed_writes_leave_no_file() {
        let folder = folder("full");
        let (gone, within) = (folder.join("none").join("x.svg"), folder.join("file").join("x.svg"));
        fs::write(folder.join("file"), "").expect("there is room");
        for path in [&gone, &within] {
            let (before, after) = (writable(Some(path)), save_svg(Some(path), String::new));
            for failure in [before.expect_err("no folder"), after.expect_err("no folder")] {
                assert_eq!(failure.advice.as_deref(), Some("name a file in a folder that you may write to"));
            }
        }
        assert_eq!(files(&folder), [folder.join("file")]);
        let failure = save_svg(Some(&folder), String::new).expect_err("a folder is no file");
        assert_eq!(failure.advice.as_deref(), Some("name a file, not a folder"));
        assert!(writable(Some(&folder.join("new.svg"))).is_ok() && files(&folder).len() == 1, "only looked at");
        fs::remove_dir_all(&folder).expect("our own folder");
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn devices_are_written_in_place() {
        let full = Path::new("/dev/full");
        let failure = save_svg(Some(full), || "x".to_owned()).expect_err("it is always full");
        assert_eq!(failure.advice.as_deref(), Some("make room there, or name a file on another disk"));
        assert!(full.exists() && save_svg(Some(Path::new("/dev/null")), || "x".to_owned()).is_ok());
        assert!(!fs::metadata("/dev/null").expect("it is there").is_file());
    }

    #[cfg(unix)]
    #[test]
    fn symbolic_links_are_preserved() {
        let folder = folder("link");
        let (link, there) = (folder.join("link.svg"), folder.join("there.svg"));
        std::os::unix::fs::symlink(&there, &link).expect("links are known here");
        writable(Some(&link)).expect("it can be written");
        assert!(fs::symlink_metadata(&link).is_ok(), "the link is no file of ours");
        fs::write(&there, "before").expect("there is room");
        save_svg(Some(&link), || "after".to_owned()).expect("there is room");
        assert_eq!(fs::read_to_string(&there).expect("written"), "after");
        assert!(fs::symlink_metadata(&link).expect("it is there").is_symlink());
        fs::remove_dir_all(&folder).expect("our own folder");
    }
}
