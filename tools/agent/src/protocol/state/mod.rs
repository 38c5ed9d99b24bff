//! The documents about replicated state on the control socket. `asked` holds the requests. `documents` holds the
//! answers, which are also what `--json` prints. `spelling` turns keys into text for people and back.

pub mod asked;
pub mod documents;
pub mod spelling;
