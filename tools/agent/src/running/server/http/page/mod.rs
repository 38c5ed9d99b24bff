//! Serves the page for people, and the documents that only its script reads.

use bruit::internals::net::fresh_boot;
use bruit::{NAME_MAX, Name};

use super::response::Response;
use crate::protocol::hex::from_hex;
use crate::running::shared::Shared;
use crate::terminal::output;

const HTML: &str = include_str!("page.html");
const STYLE: &str = include_str!("page.css");
/// The files share one scope. The last one starts the page.
const SCRIPT: &str = concat!(
    include_str!("text.js"),
    include_str!("overview.js"),
    include_str!("members.js"),
    include_str!("panels.js"),
    include_str!("links.js"),
    include_str!("keys.js"),
    include_str!("detail.js"),
    include_str!("main.js"),
);

/// Returns the page, which contains its styles and its script. The browser uses only those that carry the nonce, a
/// random number that is new in each answer.
pub fn html() -> Response {
    let (Ok(high), Ok(low)) = (fresh_boot(), fresh_boot()) else {
        return Response::text(500, "the system gives no random number");
    };
    let nonce = format!("{high}{low}");
    let policy = format!(
        "default-src 'none'; script-src 'nonce-{nonce}'; style-src 'nonce-{nonce}'; connect-src 'self'; img-src data:; \
         base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
    );
    let page = HTML.replace("NONCE", &nonce).replace("/* STYLE */", STYLE).replace("/* SCRIPT */", SCRIPT);
    Response::new(200, "text/html; charset=utf-8", page).with_policy(policy)
}

/// A document for the script. Names and prefixes are percent-encoded.
#[derive(Clone, Copy, Debug)]
pub enum Route<'a> {
    /// `/links.json`
    Links,
    /// `/members/NAME.json`
    Member(&'a str),
    /// `/keys.json`, or `/keys/PREFIX.json`
    Keys(&'a str),
}

impl<'a> Route<'a> {
    /// Returns the route of a path, if it has one.
    pub fn of(path: &'a str) -> Option<Self> {
        match path.strip_suffix(".json")? {
            "/links" => Some(Self::Links),
            "/keys" => Some(Self::Keys("")),
            path => path.strip_prefix("/members/").map(Self::Member).or(path.strip_prefix("/keys/").map(Self::Keys)),
        }
    }

    /// Returns the document.
    pub fn respond(self, shared: &Shared) -> Response {
        let (page, handle) = (&shared.page, &shared.cx.handle);
        let document = match self {
            Self::Links => output::json(&shared.links.look()),
            Self::Member(name) => match decoded(name).and_then(|name| Name::new(&String::from_utf8(name).ok()?)) {
                Some(name) => output::json(&page.member(handle, name)),
                None => {
                    let why =
                        format!("this is no name of a member; give 1 to {NAME_MAX} bytes of text, percent-encoded");
                    return Response::text(400, &why);
                }
            },
            Self::Keys(prefix) => match decoded(prefix) {
                Some(prefix) => output::json(&page.shared_keys(handle, &prefix)),
                None => {
                    return Response::text(400, "a % in the prefix needs two hexadecimal digits; write %25 for a %");
                }
            },
        };
        Response::new(200, "application/json", document + "\n")
    }
}

/// Undoes the percent-encoding (RFC 3986, 2.1).
fn decoded(text: &str) -> Option<Vec<u8>> {
    let mut pieces = text.split('%');
    let mut bytes = pieces.next()?.as_bytes().to_vec();
    for piece in pieces {
        let (digits, plain) = piece.split_at_checked(2)?;
        bytes.extend(from_hex(digits)?);
        bytes.extend(plain.as_bytes());
    }
    Some(bytes)
}
