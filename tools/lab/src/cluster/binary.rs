//! Finds the program `bruit`, which runs one node. The user can name its path with `--bin`. Otherwise it is the file in
//! the folder of this program, since cargo builds both into one folder.

use std::path::{Path, PathBuf};

use bruit_agent::terminal::failure::Failure;

/// The file name of the program that runs one node.
const FILE: &str = "bruit";

/// Returns the path `given`, or else the path of `bruit` in the folder of this program.
///
/// # Errors
/// If there is no such program. The message says how to build it.
pub fn find(given: Option<&Path>) -> Result<PathBuf, Failure> {
    let path = match given {
        Some(path) => path.to_owned(),
        None => {
            std::env::current_exe().map_err(Failure::doing("finding the folder of this program"))?.with_file_name(FILE)
        }
    };
    if path.is_file() {
        return Ok(path);
    }
    let path = path.display();
    Err(Failure::because(format_args!(
        "no agent at {path}; build it with `cargo build --release -p bruit-cli`, or give --bin"
    )))
}
