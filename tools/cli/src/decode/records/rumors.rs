//! Formats the records about rumors: the rumors themselves, and which of them a node has or lacks.

use bruit::internals::wire::{Batch, Digest, RawRumorSync, RumorIds};

use super::{Record, nonce};

/// Returns a record for each rumor of a batch.
pub(super) fn batch(batch: Batch<'_>) -> impl Iterator<Item = Record> {
    (batch.id.sequence..).zip(batch.contents).map(move |(sequence, (topic, payload))| {
        Record::default()
            .hex("origin", batch.id.origin)
            .hex("boot", format_args!("........{:08x}", batch.id.boot))
            .with("sequence", sequence)
            .hex("topic", topic)
            .with("class", batch.class.name())
            .with("asks", batch.asks)
            .with("age_us", batch.age_us)
            .with("hops", batch.hops)
            .with("bytes", payload.len())
    })
}

pub(super) fn digest(digest: &Digest) -> Record {
    Record::default()
        .hex("origin", digest.origin)
        .hex("boot", format_args!("........{:08x}", digest.boot))
        .with("complete", digest.complete)
        .with("ahead", digest.ahead)
        .with("kept", digest.kept)
        .hex("seen", format_args!("{:016x}", digest.seen))
}

pub(super) fn ids(ids: &RumorIds) -> Record {
    Record::default()
        .hex("origin", ids.origin)
        .hex("boot", format_args!("........{:08x}", ids.boot))
        .with("first", ids.base + 1)
        .with("last", ids.last())
        .with("grafts", ids.grafts)
}

pub(super) fn sync(raw: &RawRumorSync) -> Record {
    nonce(raw.nonce.get()).hex("from", format_args!("{:016x}", raw.from.get()))
}
