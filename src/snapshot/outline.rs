//! Judges a snapshot without restoring it.

use super::{Kind, read};
use crate::wire::StatePage;

/// Whether a snapshot is valid, and has neither an entry nor a tag that was changed while running.
pub(crate) fn holds_nothing(snapshot: &[u8]) -> bool {
    let (mut has_entries, mut configured_tags, mut tags) = (false, None, None);
    let result = read(snapshot, |record| {
        if record.kind == Kind::Page {
            let page = record.body.split_first().and_then(|(count, body)| StatePage::checked(*count, body));
            has_entries |= page.ok_or(record.malformed())?.drafts().next().is_some();
        } else if record.kind == Kind::ConfiguredTags {
            configured_tags = Some(record.body);
        } else if record.kind == Kind::Tags {
            tags = Some(record.body);
        }
        Ok(())
    });
    result.is_ok() && !has_entries && tags == configured_tags
}

/// Returns a length that no snapshot with this beginning reaches with its additions, or `None` if no snapshot begins so.
///
/// It follows from the limits of the writer, which may be higher than those of the reader. The factor covers a store
/// that holds three times its limits, and is copied three times because it keeps changing. Its additions are as long,
/// and then comes a last one.
#[cfg(feature = "net")]
pub(crate) fn len_max(beginning: &[u8]) -> Option<u64> {
    use zerocopy::FromBytes;

    /// Room for three lists of 700,000 members.
    const MEMBER_BYTES: u64 = 3 * (32 << 20);
    /// More than the headers of an entry, of a page and a log of its own, and of its removal.
    const BYTES_PER_ENTRY: u64 = 192;
    const FACTOR: u64 = 3 * 16;

    let (begin, _) = super::RawBegin::read_from_prefix(beginning.get(super::RECORD_HEAD..)?).ok()?;
    let [keys, bytes, _, owners] = begin.limits.map(|limit| u64::from(limit.get()));
    (beginning[0] == Kind::Begin as u8).then_some(MEMBER_BYTES + FACTOR * (bytes + BYTES_PER_ENTRY * (keys + owners)))
}
