//! Runs the command of `bruit answer` for one question, within the limits of time and output.

use std::ffi::OsString;
use std::io::{self, Read, Write};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};
use std::{env, thread};

use bruit::QUESTION_PAYLOAD_MAX;
use bruit_agent::protocol::rumor::printable;
use bruit_agent::terminal::failure::{Code, Failure};

/// The first and the longest pause between two checks whether the command has ended. The pauses double.
const PAUSES: (Duration, Duration) = (Duration::from_micros(100), Duration::from_millis(20));
/// How long the output may stay open after the command has ended.
const OUTPUT_ENDS_WITHIN: Duration = Duration::from_secs(1);

/// A command with its arguments.
pub struct Program {
    path: OsString,
    args: Vec<OsString>,
    is_cancelled: AtomicBool,
}

impl Program {
    /// Checks that the first word names a program, so that a typing error shows before the first question.
    pub fn find(words: Vec<OsString>) -> Result<Self, Failure> {
        let mut words = words.into_iter();
        let path = words.next().ok_or_else(|| Failure::new(Code::Usage, "a command is expected after `--`"))?;
        let program = Self { path, args: words.collect(), is_cancelled: AtomicBool::new(false) };
        let path = Path::new(&program.path);
        let is_found = match env::var_os("PATH") {
            _ if path.components().count() > 1 => is_program(path),
            Some(folders) => env::split_paths(&folders).any(|folder| is_program(&folder.join(path))),
            // The system has a list of its own.
            None => true,
        };
        if is_found {
            return Ok(program);
        }
        Err(Failure::because(format_args!("cannot run `{}`: there is no such executable file", program.name()))
            .advise("check its name, its mode and PATH; for a line of shell code, write `-- sh -c 'CODE'`"))
    }

    /// Returns the name of the program, for messages.
    pub fn name(&self) -> String {
        printable(&self.path.to_string_lossy())
    }

    /// Makes all calls of [`Program::run`] kill their command and return.
    pub fn cancel(&self) {
        self.is_cancelled.store(true, Ordering::Relaxed);
    }

    /// Runs the command with this standard input, and returns its standard output. An error continues a sentence that
    /// begins with the name of the program.
    pub fn run(&self, input: Vec<u8>, asker: &str, deadline: Instant) -> Result<Vec<u8>, String> {
        if Instant::now() >= deadline {
            return Err("was not started, because the time of the question is over".to_owned());
        }
        let not_started = |error| format!("cannot be started: {error}");
        let mut command = Command::new(&self.path);
        command.args(&self.args).env("BRUIT_ASKER", asker).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut guard = Guard::of(&mut command);
        let mut running = Running(command.spawn().map_err(not_started)?);
        guard.watch(&running.0);
        let printed = running.connect(input).map_err(not_started)?;
        let (mut output, mut pause, mut kill_at) = (None, PAUSES.0, None);
        loop {
            if output.is_some() {
                thread::sleep(pause);
                pause = PAUSES.1.min(pause * 2);
            } else if let Ok(read) = printed.recv_timeout(PAUSES.1) {
                output = Some(checked(read)?);
            }
            if let Some(status) = running.0.try_wait().map_err(|error| format!("is lost: {error}"))? {
                if !status.success() {
                    // Too much output closes the pipe, which can be the cause.
                    printed.try_recv().map_or(Ok(()), |read| checked(read).map(drop))?;
                    return Err(format!("has failed ({status})"));
                }
                // Processes that the command has left behind may keep its output open, and a filter may still write it.
                let now = Instant::now();
                let grace = OUTPUT_ENDS_WITHIN.min(deadline.saturating_duration_since(now) / 2);
                if output.is_some() || now >= *kill_at.get_or_insert(now + grace) {
                    guard.kill_group();
                }
                if let Some(output) = output {
                    return Ok(output);
                }
            }
            if self.is_cancelled.load(Ordering::Relaxed) {
                return Err("was killed, because the agent has ended".to_owned());
            }
            if Instant::now() >= deadline {
                return Err("was killed, because the time of the question is over".to_owned());
            }
        }
    }
}

fn checked(read: io::Result<Vec<u8>>) -> Result<Vec<u8>, String> {
    let bytes = read.map_err(|error| format!("has output that cannot be read: {error}"))?;
    if bytes.len() > QUESTION_PAYLOAD_MAX {
        return Err(format!("has printed more than the {QUESTION_PAYLOAD_MAX} bytes that an answer can have"));
    }
    Ok(bytes)
}

#[cfg(unix)]
fn is_program(path: &Path) -> bool {
    use std::os::unix::fs::PermissionsExt;

    path.metadata().is_ok_and(|file| file.is_file() && file.permissions().mode() & 0o111 != 0)
}

#[cfg(not(unix))]
fn is_program(path: &Path) -> bool {
    path.is_file() || path.with_extension(env::consts::EXE_EXTENSION).is_file()
}

/// A command that is killed when this value is dropped.
struct Running(Child);

impl Running {
    /// Starts a thread that writes the input, and one that reads the output up to a byte more than the limit.
    fn connect(&mut self, input: Vec<u8>) -> io::Result<Receiver<io::Result<Vec<u8>>>> {
        let (mut stdin, stdout) = self.0.stdin.take().zip(self.0.stdout.take()).ok_or(io::ErrorKind::BrokenPipe)?;
        // Ignore an error: a command need not read its input.
        thread::Builder::new().spawn(move || drop(stdin.write_all(&input)))?;
        let (sender, printed) = channel();
        thread::Builder::new().spawn(move || {
            let (mut limited, mut bytes) = (stdout.take(QUESTION_PAYLOAD_MAX as u64 + 1), Vec::new());
            // Ignore an error: the question is over.
            let _ = sender.send(limited.read_to_end(&mut bytes).map(|_| bytes));
        })?;
        Ok(printed)
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // Ignore errors: the command may have ended by itself.
        let _ = (self.0.kill(), self.0.wait());
    }
}

/// A process that leads the process group of a command, and kills the group when its standard input is closed. That
/// happens even if this process is killed. The guard sees neither the command nor the payload.
///
/// It also kills the group with the command's own id, because programs such as `timeout` move to that.
struct Guard(Option<Child>);

impl Guard {
    /// Starts a guard, and makes `command` join its group. There is none on a system without `/bin/sh`.
    #[cfg(unix)]
    fn of(command: &mut Command) -> Self {
        use std::os::unix::process::CommandExt;

        let mut shell = Command::new("/bin/sh");
        let script = r#"trap '' HUP INT TERM TSTP TTIN TTOU
read -r own && { read -r _; kill -s KILL -- "-$own"; }; kill -s KILL 0"#;
        shell.args(["-c", script, "bruit_answer_guard"]);
        let guard = shell.process_group(0).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn();
        if let Ok(guard) = &guard {
            command.process_group(guard.id().cast_signed());
        }
        Self(guard.ok())
    }

    #[cfg(not(unix))]
    const fn of(_command: &mut Command) -> Self {
        Self(None)
    }

    /// Tells the guard the id of the command.
    fn watch(&mut self, command: &Child) {
        if let Some(input) = self.0.as_mut().and_then(|guard| guard.stdin.as_mut()) {
            // Ignore an error: the guard has been killed.
            let _ = input.write_all(format!("{}\n", command.id()).as_bytes());
        }
    }

    fn kill_group(&mut self) {
        if let Some(mut guard) = self.0.take() {
            // This closes the guard's standard input first. Ignore an error: the guard has ended then.
            let _ = guard.wait();
        }
    }
}

impl Drop for Guard {
    fn drop(&mut self) {
        self.kill_group();
    }
}
