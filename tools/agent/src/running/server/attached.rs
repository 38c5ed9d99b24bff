//! Refuses the requests that cannot work on a node that belongs to a program.

use crate::protocol::Request;
use crate::running::context::Context;
use crate::terminal::failure::Failure;

/// Checks that a request leaves the program its node, its rumors and its keys.
///
/// # Errors
/// The cause and a remedy.
pub fn permit(cx: &Context, request: &Request) -> Result<(), Failure> {
    let (cause, advice) = match request {
        _ if !cx.is_attached() => return Ok(()),
        Request::Leave { .. } => ("decides when it leaves", "stop that program"),
        Request::Subscribe(_) => ("receives its rumors", "subscribe at an agent of the same cluster"),
        Request::Load(_) | Request::LoadStep(_) => {
            ("takes no part in load tests", "run the test through an agent of the same cluster")
        }
        Request::ReloadKeys {} => ("has no key file to reload", "give the keys to that program"),
        Request::Reload {} => ("has no configuration to reload", "change the settings of that program"),
        _ => return Ok(()),
    };
    Err(Failure::because(format_args!("the node {} is part of a program, which {cause}", cx.handle.name()))
        .advise(advice))
}
