//! Dissects one datagram: its header, its checksum, its sections, and the first mistake with its offset.

use bruit::DropReason;
use bruit::internals::extensions::{self, ExtensionKind};
use bruit::internals::wire::{Datagram, Kind, OVERHEAD, OVERHEAD_SEALED, SECTION_HEADER, Sections, VERSION};
use bruit::seal::SealDrop;
use serde::Serialize;

use super::Found;
use super::records::{self, Record};
use super::verify::{Checksum, Known};

/// One dissected datagram.
#[derive(Debug, Serialize)]
pub struct Dissection {
    /// The position of the datagram in the input, counted from 1.
    pub number: usize,
    /// The time at which the datagram was captured.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time: Option<String>,
    /// The sender's address.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
    /// The receiver's address.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub to: Option<String>,
    /// The length of the UDP payload.
    pub bytes: usize,
    /// The header, if it could be read.
    pub header: Option<Record>,
    /// The id of the key that has sealed the datagram, if it is sealed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sealed_by: Option<String>,
    /// Whether the checksum is right, if the header could be read. A sealed datagram has a tag instead of a checksum.
    pub checksum: Option<Checksum>,
    /// The sections before the first mistake. None if the datagram is sealed and could not be opened.
    pub sections: Vec<SectionDoc>,
    /// The first mistake in the datagram, if there is one.
    pub error: Option<Mistake>,
}

/// One section of a datagram.
#[derive(Debug, Serialize)]
pub struct SectionDoc {
    /// The name of the section's kind, or `unknown_N`.
    pub kind: String,
    /// The offset in the datagram at which the section begins.
    pub offset: usize,
    /// The length of the section, including its header.
    pub bytes: usize,
    /// The records in the section.
    pub records: Vec<Record>,
}

/// A mistake because of which a receiver would drop the datagram.
#[derive(Debug, Serialize)]
pub struct Mistake {
    /// The name of the reason for which a receiver drops the datagram, as in the counters of dropped datagrams.
    pub reason: &'static str,
    /// The offset of the mistake in the datagram.
    pub offset: usize,
    /// A sentence for people that says what is wrong with the datagram.
    pub detail: String,
}

impl Mistake {
    fn new(reason: DropReason, offset: usize, detail: impl Into<String>) -> Self {
        Self { reason: reason.name(), offset, detail: detail.into() }
    }
}

/// Dissects one datagram.
pub fn dissect(number: usize, found: &Found, known: &Known) -> Dissection {
    let bytes = &found.bytes[..];
    let mut out = Dissection {
        number,
        time: found.time.map(|t| humantime::format_rfc3339_micros(std::time::UNIX_EPOCH + t).to_string()),
        from: found.route.map(|(from, _)| from.to_string()),
        to: found.route.map(|(_, to)| to.to_string()),
        bytes: bytes.len(),
        header: None,
        sealed_by: None,
        checksum: None,
        sections: Vec::new(),
        error: None,
    };
    if found.missing > 0 {
        out.error = Some(Mistake::new(
            DropReason::Short,
            bytes.len(),
            format!("the capture does not have the last {} bytes; capture whole packets (tcpdump -s 0)", found.missing),
        ));
        return out;
    }
    let datagram = match Datagram::parse(bytes) {
        Ok(datagram) => datagram,
        Err(reason) => {
            out.error = Some(header_mistake(reason, bytes));
            return out;
        }
    };
    out.header = Some(records::header(&datagram.header));
    let (checksum, body) = known.open(&datagram);
    out.sealed_by = datagram.sealed_by().map(|id| id.to_string());
    let check_at = bytes.len() - CHECKSUM_LEN - if out.sealed_by.is_some() { OVERHEAD_SEALED } else { 0 };
    if let Some(body) = body {
        out.error = sections(&body, check_at - body.len(), &mut out.sections).err();
    }
    if out.error.is_none() && checksum == Checksum::Corrupt {
        out.error = Some(match &out.sealed_by {
            None => {
                let detail = "the checksum does not fit the bytes, the label and the boot id before it";
                Mistake::new(DropReason::Corrupt, check_at, detail)
            }
            Some(id) => {
                let detail = format!("the datagram was changed, or sealed with another key that has the id {id}");
                Mistake { reason: SealDrop::Forged.name(), offset: check_at, detail }
            }
        });
    }
    out.checksum = Some(checksum);
    out
}

/// The length of the checksum at the end of an unsealed datagram.
const CHECKSUM_LEN: usize = 8;

fn sections(body: &[u8], body_at: usize, into: &mut Vec<SectionDoc>) -> Result<(), Mistake> {
    let mut at = 0;
    while at < body.len() {
        let (section, len) = section(&body[at..], body_at + at)?;
        into.push(section);
        at += len;
    }
    Ok(())
}

fn section(rest: &[u8], offset: usize) -> Result<(SectionDoc, usize), Mistake> {
    let bad = |reason, detail: String| Mistake::new(reason, offset, detail);
    let Some(&[code, count, low, high]) = rest.first_chunk::<SECTION_HEADER>() else {
        let detail = format!("{} bytes are left over; a section's header takes {SECTION_HEADER}", rest.len());
        return Err(bad(DropReason::BadSection, detail));
    };
    let kind = code.checked_sub(1).and_then(|i| Kind::ALL.get(usize::from(i))).map(|kind| kind.name());
    let extension = || ExtensionKind::ALL.iter().find(|kind| **kind as u8 == code).map(|kind| kind.name());
    let name = kind.or_else(extension).map_or_else(|| format!("unknown_{code}"), str::to_owned);
    let len = SECTION_HEADER + usize::from(u16::from_le_bytes([low, high]));
    let Some(bytes) = rest.get(..len) else {
        let detail = format!("a section `{name}` of {len} bytes, but only {} are left", rest.len());
        return Err(bad(DropReason::BadSection, detail));
    };
    let mut sections = Sections::check(bytes)
        .and_then(|sections| extensions::check(sections).map(|()| sections))
        .map_err(|reason| {
            let detail = if reason == DropReason::BadRecord {
                format!("a section `{name}` of {count} records contains an invalid value")
            } else {
                format!("{count} records of `{name}` do not make up {len} bytes")
            };
            bad(reason, detail)
        })?;
    let records = match sections.extensions().next().and_then(records::questions::section) {
        Some(record) => vec![record],
        None => sections.next().map_or_else(Vec::new, |section| records::section(section)),
    };
    Ok((SectionDoc { kind: name, offset, bytes: len, records }, len))
}

/// Returns the mistake in the header, with its offset. `Datagram::parse` fails only for the five reasons listed in this
/// function.
fn header_mistake(reason: DropReason, bytes: &[u8]) -> Mistake {
    let at = |i: usize| bytes.get(i).copied().unwrap_or_default();
    let places = [
        (DropReason::Short, bytes.len(), format!("{} bytes; the smallest datagram has {OVERHEAD}", bytes.len())),
        (
            DropReason::NotBruit,
            0,
            format!("the first byte is {:#04x}, not {:#04x}", at(0), bruit::internals::wire::MAGIC),
        ),
        (DropReason::UnknownVersion, 1, format!("version {}; this build speaks {VERSION}", at(1))),
        (
            DropReason::UnknownSuite,
            2,
            format!("suite {} with key {}; this build knows the suites 0 and 1", at(2), at(3)),
        ),
        (DropReason::ReservedBits, 4, format!("flags {:#04x}, or bytes that must be zero, are not", at(4))),
    ];
    match places.into_iter().find(|(r, ..)| *r == reason) {
        Some((_, offset, detail)) => Mistake::new(reason, offset, detail),
        None => Mistake::new(reason, 0, reason.name()),
    }
}
