//! `bruit export`: writes all shared keys as JSON lines.

use std::fs;
use std::io::{self, IsTerminal, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use bruit_agent::keys::private_file;
use bruit_agent::protocol::{Client, Control, Request};
use bruit_agent::terminal::failure::{Code, Failure};
use bruit_agent::terminal::output::{self, count};
use bruit_agent::terminal::progress::Line;
use bruit_agent::terminal::slip;

use crate::backup::write::Export;
use crate::backup::{WARNING, held};
use crate::time::Time;

/// Write all shared keys as JSON lines, for a backup or for another cluster
///
/// The keys are sorted. `bruit import` reads them. Exit code 4 if the agent does not hold the keys of its cluster in
/// time, or is stranded and would replace a file that has keys.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    control: Control,
    /// The file to write. An existing one is replaced only by a complete export [default: standard output]
    file: Option<PathBuf>,
    /// Replace a file that has keys even if the agent has none
    #[arg(long)]
    allow_empty: bool,
    /// Export the keys that the agent has, even if it is not ready and may lack some. Also lets a stranded agent replace
    /// a file that has keys
    #[arg(long)]
    allow_unready: bool,
    /// How long to wait until the agent is ready
    #[arg(long, value_name = "TIME", default_value = "30s")]
    timeout: Time,
    /// With FILE, print one JSON document with the number of keys
    #[arg(long)]
    json: bool,
}

/// Reads the keys and writes them.
pub fn run(args: &Args) -> Result<(), Failure> {
    args.file.iter().try_for_each(|path| slip::check_path(path, Code::Failed))?;
    let mut client = Client::connect(&args.control)?;
    // A terminal mixes both outputs, and that of a container may lead into a file.
    let is_to_terminal = args.file.as_deref().is_none_or(is_standard_output) && io::stdout().is_terminal();
    let progress = if is_to_terminal { Line::hidden() } else { Line::new("export") };
    let info = if args.allow_unready {
        client.ask(&Request::Info {})?
    } else {
        held::ready(&mut client, args.timeout, &progress).map_err(|no| match no.code {
            Code::NotMet => {
                no.advise("nothing was written; `bruit doctor` says why, and --allow-unready exports what it has")
            }
            _ => no,
        })?
    };
    let mut export = Export::default();
    held::visit(&mut client, &progress, |name, key| export.add(&name, &key.content))?;
    drop(progress);
    if let Some(stranded) = info.stranded {
        if let Some(path) = args.file.as_deref().filter(|path| !args.allow_unready && has_keys(path)) {
            let (seen, path) = (stranded.seen(), path.display());
            let cause = format!("the agent is stranded: it sees {seen}, so it may lack writes that {path} has");
            return Err(Failure::new(Code::NotMet, cause).advise(
                "that file is kept; export at an agent that is not stranded, name another file, or add --allow-unready",
            ));
        }
        eprintln!(
            "{WARNING}the agent is stranded: it sees {}, so this export may lack writes; if the others run, export there",
            stranded.seen()
        );
    }
    let Some(path) = args.file.as_deref().filter(|path| *path != Path::new("-")) else {
        return Ok(export.write(io::stdout().lock())?);
    };
    if export.keys == 0 && !args.allow_empty && has_keys(path) {
        let cause = format!("the agent has no keys, so {} is kept, which has some", path.display());
        return Err(Failure::new(Code::Failed, cause)
            .advise("export at an agent that has the keys, or add --allow-empty if all keys were unset"));
    }
    save(path, &export).map_err(|error| {
        Failure::new(Code::Failed, format_args!("cannot write {}: {error}", path.display()))
            .advise("name a file in a folder that you may write to and that has room")
    })?;
    if args.json {
        let file = path.display().to_string();
        return output::print_json(&serde_json::json!({"schema": 1, "file": file, "keys": export.keys}));
    }
    // The summary must not become a line of the export, if the file is standard output under another name.
    if path.is_file() && !path.starts_with("/dev") {
        output::print(&format!("wrote {} to {}\n", count(export.keys, "key"), path.display()))?;
    }
    Ok(())
}

/// Whether a path stands for standard output, or another file that the caller has opened.
fn is_standard_output(path: &Path) -> bool {
    path == Path::new("-") || path == Path::new("/dev/stdout") || path.starts_with("/dev/fd")
}

/// Whether a regular file begins like an export with keys, in any encoding that `import` reads.
fn has_keys(path: &Path) -> bool {
    let mut start = Vec::new();
    let is_replaced = path.is_file() && !is_standard_output(path);
    if !is_replaced || fs::File::open(path).and_then(|file| file.take(4_096).read_to_end(&mut start)).is_err() {
        return false;
    }
    // UTF-16 has a zero beside each ASCII character.
    start.retain(|byte| *byte != 0);
    [r#""key""#, r#""key_hex""#].iter().any(|field| String::from_utf8_lossy(&start).contains(field))
}

/// Writes a temporary file and renames it where that is possible, so that a failure or a power cut never costs the
/// previous backup.
fn save(path: &Path, export: &Export) -> io::Result<()> {
    let former = fs::metadata(path).ok();
    if former.as_ref().is_some_and(|former| !former.is_file()) || is_standard_output(path) {
        // The shell may have opened a file for appending, which must not be truncated.
        return export.write(fs::File::options().append(true).open(path)?);
    }
    let target = fs::canonicalize(path).or_else(|_| std::path::absolute(path))?;
    match replace(&target, former.as_ref(), export) {
        Err(error) if former.is_some() && is_fixed_in_place(&error) => overwrite(&target, export),
        replaced => replaced,
    }
}

/// Whether an error says that a file cannot be replaced by another one: it is mounted by itself, or its folder is not
/// writable.
fn is_fixed_in_place(error: &io::Error) -> bool {
    use io::ErrorKind::{CrossesDevices, PermissionDenied, ReadOnlyFilesystem, ResourceBusy};
    matches!(error.kind(), ResourceBusy | CrossesDevices | PermissionDenied | ReadOnlyFilesystem)
}

/// Writes into an existing file. The part beyond its end comes first, so that a full disk leaves its content as it was.
fn overwrite(path: &Path, export: &Export) -> io::Result<()> {
    let mut bytes = Vec::new();
    export.write(&mut bytes)?;
    let mut file = fs::File::options().write(true).open(path)?;
    let former_len = file.seek(SeekFrom::End(0))?;
    let (within, beyond) = bytes.split_at(usize::try_from(former_len).unwrap_or(usize::MAX).min(bytes.len()));
    if let Err(error) = file.write_all(beyond).and_then(|()| file.sync_all()) {
        // Ignore an error: the first one says more.
        let _ = file.set_len(former_len);
        return Err(error);
    }
    file.rewind()?;
    file.write_all(within)?;
    file.set_len(bytes.len() as u64)?;
    file.sync_all()
}

/// Replaces `target` by a new file, with the owner and the permissions of the `former` one.
fn replace(target: &Path, former: Option<&fs::Metadata>, export: &Export) -> io::Result<()> {
    let temporary = target.with_file_name(format!(".bruit-export-{}", std::process::id()));
    let file = private_file::create(&temporary)?;
    if let Some(former) = former {
        // Ignore an error: only root can give a file away, and the file then stays private.
        let _ = private_file::copy_access(&file, former);
    }
    let written = export.write(&file).and_then(|()| file.sync_all());
    drop(file);
    if let Err(error) = written.and_then(|()| fs::rename(&temporary, target)) {
        // Ignore an error: the first one says more.
        let _ = fs::remove_file(&temporary);
        return Err(error);
    }
    target.parent().map_or(Ok(()), private_file::sync_folder)
}
