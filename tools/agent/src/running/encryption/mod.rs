//! The encryption keys of the running agent, and their rotation by `bruit keyring`.

pub mod following;
pub mod requests;
