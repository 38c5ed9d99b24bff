//! The top-level help, which lists the commands in groups. clap has no headings for commands, so they are inserted into
//! the text that it renders. Completions and manual pages do not use this text.

use clap::{CommandFactory, Error};

use crate::args::Cli;

/// The headings, each with its commands. clap adds `help` to the end.
const GROUPS: [(&str, &[&str]); 8] = [
    ("Everyday commands", &["agent", "members", "top", "doctor", "set", "get", "publish", "subscribe", "demo"]),
    ("Membership", &["join", "leave", "remove", "tags", "zones", "events", "wait"]),
    ("Replicated keys", &["keys", "watch", "unset", "conflicts", "agg", "export", "import"]),
    ("Owners and questions", &["owner", "ask", "answer"]),
    ("Diagnosis and repair", &["info", "stat", "trace", "views", "decode", "reset-state", "force-voters-gone"]),
    ("Configuration and encryption", &["config", "reload", "keygen", "keyring"]),
    ("Planning and measuring", &["plan", "load", "sim"]),
    ("Shell and manual", &["completions", "man"]),
];

/// Takes the error of a command line, which may be a request for help. Returns it with the commands in groups, if it
/// lists them. The line is parsed again for this, so that valid command lines do not pay for rendering the help.
pub fn grouped(error: Error) -> Error {
    Cli::command().override_help(text()).try_get_matches().err().unwrap_or(error)
}

fn text() -> String {
    let mut command = Cli::command();
    for (position, name) in GROUPS.iter().flat_map(|(_, names)| *names).enumerate() {
        command = command.mut_subcommand(name, |listed| listed.display_order(position));
    }
    let mut text = String::new();
    for line in command.render_help().to_string().replace("\nCommands:\n", "").lines() {
        let name = line.strip_prefix("  ").and_then(|entry| entry.split(' ').next());
        if let Some((heading, _)) = GROUPS.iter().find(|(_, names)| name == Some(names[0])) {
            text.extend(["\n", heading, ":\n"]);
        }
        text.extend([line, "\n"]);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_command_is_in_exactly_one_group() {
        let command = Cli::command();
        let mut all: Vec<&str> = command.get_subcommands().map(clap::Command::get_name).collect();
        let mut listed: Vec<&str> = GROUPS.iter().flat_map(|(_, names)| *names).copied().collect();
        all.sort_unstable();
        listed.sort_unstable();
        assert_eq!(listed, all);
    }
}
