//! `bruit keygen`: makes a key that all agents of a cluster share.

use std::io::{ErrorKind, IsTerminal, Write};
use std::path::{Path, PathBuf};

use bruit::seal::{Cipher, KEYS_MAX, Key, Keyring};
use bruit_agent::config::named;
use bruit_agent::keys::{key_file, private_file};
use bruit_agent::terminal::failure::{Code, Failure};
use bruit_agent::terminal::output;
use bruit_agent::terminal::{shell, slip};
use zeroize::Zeroizing;

/// Make a key with which the agents of a cluster encrypt and authenticate their datagrams
///
/// Copy the file to all hosts, and start the agents with --key-file. Agents without that flag take the default key,
/// ~/.config/bruit/cluster.key. Everybody who has the file can read and forge all datagrams of the cluster. To replace a key while the agents run, see "Replace the key" in docs/encryption.md.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The new file for the key, which only its owner may read. Without it, the key goes to standard output, which must
    /// not be a terminal
    #[arg(value_name = "FILE")]
    file: Option<PathBuf>,
    /// The cipher for which the key is made. AEGIS is faster; AES-GCM is for those who must use approved ciphers
    #[arg(long, value_parser = named(Cipher::ALL, Cipher::name), default_value = Cipher::Aegis128L.name())]
    cipher: Cipher,
    /// Give the new key an id that no key in KEY_FILE has. Otherwise the ids of two keys are the same once in 255 times,
    /// and agents refuse the new key
    #[arg(long, value_name = "KEY_FILE")]
    beside: Option<PathBuf>,
}

/// Makes the key and writes it.
pub fn run(args: &Args) -> Result<(), Failure> {
    if args.file.is_none() && std::io::stdout().is_terminal() {
        return Err(Failure::new(Code::Usage, "a key does not belong on a screen")
            .advise("give a file: `bruit keygen bruit.key`"));
    }
    let present = args.beside.as_deref().map(present_keys).transpose()?;
    let (key, bytes) = draw(args.cipher, present.as_ref(), getrandom::fill)?;
    let text = key_file::write(&key, &bytes);
    let Some(path) = &args.file else {
        return std::io::stdout().write_all(text.as_bytes()).map_err(|error| not_written("standard output", &error));
    };
    slip::check_path(path, Code::Failed)?;
    let name = path.display().to_string();
    if let Some(folder) = path.parent().filter(|_| key_file::is_default(path)) {
        private_file::create_folder(folder).map_err(|error| not_written(&name, &error))?;
    }
    let mut file = private_file::create(path).map_err(|error| {
        if error.kind() == ErrorKind::AlreadyExists {
            let file = shell::word(&name);
            Failure::new(Code::Failed, format_args!("{name} exists already")).advise(format_args!(
                "choose another name, or add a key to the file: `bruit keygen --beside {file} >>{file}`"
            ))
        } else {
            not_written(&name, &error)
        }
    })?;
    file.write_all(text.as_bytes()).and_then(|()| file.sync_all()).map_err(|error| not_written(&name, &error))?;
    output::print(&format!("{name} has the new key {}\n", key.id()))
}

/// Reads the keys in a file. Fails if the file has no room for another one.
fn present_keys(path: &Path) -> Result<Keyring, Failure> {
    let keys = key_file::read(path)?;
    if keys.ids().count() >= KEYS_MAX {
        let cause = format!("{} has {KEYS_MAX} keys, and agents accept no more", path.display());
        return Err(
            Failure::new(Code::Invalid, cause).advise("remove an old key first, with `bruit keyring remove ID`")
        );
    }
    Ok(keys)
}

/// Returns a key whose id none of the `present` keys has, and its bytes. `fill` provides random bytes.
fn draw(
    cipher: Cipher,
    present: Option<&Keyring>,
    mut fill: impl FnMut(&mut [u8]) -> Result<(), getrandom::Error>,
) -> Result<(Key, Zeroizing<[u8; 32]>), Failure> {
    let mut bytes = Zeroizing::new([0; 32]);
    // At most 3 of the 255 ids are taken, so this ends soon.
    loop {
        fill(&mut *bytes)
            .map_err(|error| Failure::new(Code::Failed, format_args!("the system has no random bytes: {error}")))?;
        let key = Key::for_cipher(cipher, &bytes).map_err(|error| Failure::new(Code::Failed, error))?;
        if present.is_none_or(|present| present.get(key.id()).is_none()) {
            return Ok((key, bytes));
        }
    }
}

fn not_written(name: &str, error: &std::io::Error) -> Failure {
    Failure::new(Code::Failed, format_args!("cannot write the key to {name}: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_with_a_taken_id_is_drawn_again() {
        let bytes = |n: u16| -> [u8; 32] { core::array::from_fn(|at| n.to_le_bytes().get(at).map_or(7, |byte| *byte)) };
        let id = |n: u16| Key::from_bytes(&bytes(n)).id();
        let twin = (1..=u16::MAX).find(|n| id(*n) == id(0)).expect("there are only 255 ids");
        let other = (1..=u16::MAX).find(|n| id(*n) != id(0)).expect("there are several ids");
        let drawn = |present: Option<&Keyring>| {
            let mut numbers = [twin, other].into_iter();
            let fill = |to: &mut [u8]| {
                to.copy_from_slice(&bytes(numbers.next().expect("at most two draws")));
                Ok(())
            };
            *draw(Cipher::Aegis128L, present, fill).expect("a key").1
        };
        let present = Keyring::new([Key::from_bytes(&bytes(0))]).expect("one key");
        assert_eq!((drawn(None), drawn(Some(&present))), (bytes(twin), bytes(other)));
    }
}
