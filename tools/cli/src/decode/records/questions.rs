//! Formats the sections of questions.

use bruit::internals::extensions::ExtensionKind;
use bruit::internals::extensions::question_offer::RawOffer;
use bruit::internals::extensions::question_piece::Piece;
use bruit::internals::extensions::question_status::RawStatus;
use bruit::internals::wire::RawExtension;

use super::Record;

/// Returns the record in a section, if that is about questions.
pub fn section(section: RawExtension<'_>) -> Option<Record> {
    let number = |record: Record, name, number: u64| record.hex(name, format_args!("{number:016x}"));
    let between = |to, from| number(number(Record::default(), "to", to), "from", from);
    match ExtensionKind::from_code(section.code)? {
        ExtensionKind::QuestionOffer => RawOffer::parse(section.body).map(|offer| {
            number(number(Record::default(), "from", offer.from.get()), "topic", offer.topic.get())
                .with("length", offer.len.get())
                .with("timeout_ms", offer.timeout_ms.get())
                .with("repeat_ms", offer.repeat_ms.get())
                .with("message", offer.is_message == 1)
        }),
        ExtensionKind::QuestionPiece => Piece::parse(section.body).map(|piece| {
            between(piece.head.to.get(), piece.head.from.get())
                .with("length", piece.head.len.get())
                .with("index", piece.head.index)
                .with("bytes", piece.bytes.len())
        }),
        ExtensionKind::QuestionStatus => RawStatus::parse(section.body).map(|raw| {
            number(between(raw.to.get(), raw.from.get()), "wanted", raw.wanted.get())
                .maybe("status", raw.status().map(|status| status.name()))
        }),
        _ => None,
    }
}
