//! The file with the encryption keys of a cluster: its format, and how it is read and changed.

pub mod key_edit;
pub mod key_file;
pub mod private_file;
