//! Input and output for the programs around bruit: files, tables, plots, a progress line, and failures.

pub mod failure;
pub mod input;
pub mod journal;
pub mod memory;
pub mod output;
pub mod plain_file;
pub mod plot;
pub mod processor;
pub mod progress;
pub mod screen;
pub mod secrets;
pub mod shell;
pub mod slip;
pub mod text;
