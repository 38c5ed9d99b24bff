//! Runs a tool of the system, such as `ip`.

use bruit_agent::terminal::failure::Failure;
use std::io::Write;
use std::process::{Command, Stdio};

/// Runs a tool with `input` as its standard input, and returns its output.
pub(crate) fn run(tool: &str, args: &[&str], input: &str) -> Result<String, Failure> {
    let what = || format!("{tool} {}", args.join(" "));
    let mut command = Command::new(tool);
    command.args(args).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().map_err(Failure::doing(what()))?;
    if let Some(mut stdin) = child.stdin.take() {
        // Ignore an error: a tool that does not read its input reports the reason when it ends.
        let _ = stdin.write_all(input.as_bytes());
    }
    let out = child.wait_with_output().map_err(Failure::doing(what()))?;
    if !out.status.success() {
        return Err(Failure::because(format_args!("{}: {}", what(), String::from_utf8_lossy(&out.stderr).trim())));
    }
    Ok(String::from_utf8_lossy(&out.stdout).into_owned())
}
