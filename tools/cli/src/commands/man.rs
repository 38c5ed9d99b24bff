//! `bruit man [COMMAND..]`: prints the manual page of the program or of one command, in roff. With `--dir`, writes
//! all pages into a folder.

use std::fs;
use std::path::{Path, PathBuf};

use bruit_agent::terminal::failure::{Code, Failure};
use bruit_agent::terminal::output;
use clap::Command;

/// Print a manual page (roff; for example `bruit man agent | man -l -`)
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The command [default: the program itself]
    command: Vec<String>,
    /// Write the pages of the program and of all commands into this folder, such as /usr/local/share/man/man1
    #[arg(long, value_name = "FOLDER", conflicts_with = "command")]
    dir: Option<PathBuf>,
}

/// Prints the manual page, or writes all pages.
pub fn run(args: &Args, command: clap::Command) -> Result<(), Failure> {
    let mut command = command.disable_help_subcommand(args.dir.is_some());
    command.build();
    if let Some(folder) = &args.dir {
        bruit_agent::terminal::slip::check_path(folder, Code::Failed)?;
        fs::create_dir_all(folder).map_err(|error| unwritable(folder, &error))?;
        let pages = write_all(&command, folder)?;
        return output::print(&format!("wrote {} to {}\n", output::count(pages, "page"), folder.display()));
    }
    let mut name = "bruit".to_owned();
    for part in &args.command {
        let found = command.find_subcommand(part).cloned();
        command = found.ok_or_else(|| Failure::new(Code::Usage, format_args!("`{name}` has no command `{part}`")))?;
        name = format!("{name}-{part}");
    }
    output::print(&page(&command)?)
}

fn page(command: &Command) -> Result<String, Failure> {
    let mut page = Vec::new();
    clap_mangen::Man::new(command.clone()).render(&mut page)?;
    // The text after the help gets a heading that cannot be chosen. That of the program itself lists the exit codes.
    let heading = if command.get_name() == "bruit" { ".SH \"EXIT STATUS\"" } else { ".SH NOTES" };
    Ok(String::from_utf8_lossy(&page).replace(".SH EXTRA", heading))
}

/// Writes the pages of a command and of all commands below it. Returns their number.
fn write_all(command: &Command, folder: &Path) -> Result<usize, Failure> {
    let path = folder.join(clap_mangen::Man::new(command.clone()).get_filename());
    fs::write(&path, page(command)?).map_err(|error| unwritable(&path, &error))?;
    let mut pages = 1;
    for below in command.get_subcommands().filter(|below| !below.is_hide_set()) {
        pages += write_all(below, folder)?;
    }
    Ok(pages)
}

fn unwritable(path: &Path, error: &std::io::Error) -> Failure {
    Failure::new(Code::Failed, format_args!("cannot write {}: {error}", path.display()))
        .advise("run the command as root, or choose a folder of your own, such as ~/.local/share/man/man1")
}
