//! The format of a file: a header, and the parts of a snapshot and of its additions, each in a *block*.
//!
//! ```text
//! header   0  "bruitdat"     8  format version u32     12  low half of the XXH3-64 of bytes 0..12     16  sequence u64
//! block    0  number u32     4  length u31, is last u1  8  XXH3-64 of bytes 0..8, the offset and the sequence
//!         16  data          ..  XXH3-64 of the data
//! ```
//! The snapshot has the number 0, and each addition the next one. An addition begins only when the one before it is
//! synced. So a block that is not valid is a torn end, unless a block with a higher number follows it: then it is damage.
//!
//! The upper half of the sequence counts the files. The lower half is the [birth](super::Disk::birth) of the file.
//!
//! In format 1, the header is followed by a snapshot, and by the XXH3-64 of all bytes before.

use std::io;

use xxhash_rust::xxh3::xxh3_64;

const MAGIC: &[u8; 8] = b"bruitdat";
/// The version of the format that this build writes, and the highest one that it reads.
pub(super) const VERSION: u32 = 2;
/// The length of the part of a file that is the same in all versions.
const PREAMBLE_LEN: usize = 16;
const HEADER_LEN: usize = PREAMBLE_LEN + 8;
const BLOCK_HEAD_LEN: usize = 16;
const SUM_LEN: usize = 8;
/// The bit in the length of a block that marks the last one of a snapshot or an addition.
const LAST: u32 = 1 << 31;

fn preamble(version: u32) -> [u8; PREAMBLE_LEN] {
    let mut bytes = [0; PREAMBLE_LEN];
    bytes[..8].copy_from_slice(MAGIC);
    bytes[8..12].copy_from_slice(&version.to_le_bytes());
    let check = xxh3_64(&bytes[..12]) as u32;
    bytes[12..].copy_from_slice(&check.to_le_bytes());
    bytes
}

/// Returns the version of a file's format, if its preamble is intact.
fn version_of(file: &[u8]) -> Option<u32> {
    let version = u32::from_le_bytes(*file.get(8..)?.first_chunk()?);
    file.starts_with(&preamble(version)).then_some(version)
}

/// Returns the bytes from the first record on, if the beginning of a file has a known format.
#[cfg(feature = "net")]
pub(super) fn beginning_of_snapshot(beginning: &[u8]) -> Option<&[u8]> {
    match version_of(beginning)? {
        1 => beginning.get(HEADER_LEN..),
        VERSION => beginning.get(HEADER_LEN + BLOCK_HEAD_LEN..),
        _ => None,
    }
}

/// Returns the offset of the checksum of the first block, which no addition changes. Returns `None` for another format.
#[cfg(feature = "net")]
pub(crate) fn first_checksum_at(beginning: &[u8]) -> Option<u64> {
    let len = u32::from_le_bytes(*beginning.get(HEADER_LEN + 4..)?.first_chunk()?) & !LAST;
    (version_of(beginning)? == VERSION).then_some((HEADER_LEN + BLOCK_HEAD_LEN) as u64 + u64::from(len))
}

/// The head of a block.
#[derive(Clone, Copy, Debug)]
struct Head {
    number: u32,
    len: u32,
    is_last: bool,
}

impl Head {
    /// Returns the bytes of this head at an offset in the file with a sequence number. They are valid nowhere else, so
    /// old data that a crash leaves in a file is no block.
    fn encode(self, sequence: u64, offset: u64) -> [u8; BLOCK_HEAD_LEN] {
        let fields = u64::from(self.number) | u64::from(self.len | if self.is_last { LAST } else { 0 }) << 32;
        let check = xxh3_64([fields, offset, sequence].map(u64::to_le_bytes).as_flattened());
        (u128::from(fields) | u128::from(check) << 64).to_le_bytes()
    }

    /// Returns the head at an offset, if it is valid.
    fn at(file: &[u8], sequence: u64, offset: usize) -> Option<Self> {
        let bytes = *file.get(offset..)?.first_chunk()?;
        let fields = u128::from_le_bytes(bytes) as u64;
        let (number, len) = (fields as u32, (fields >> 32) as u32);
        let head = Self { number, len: len & !LAST, is_last: len & LAST != 0 };
        (head.encode(sequence, offset as u64) == bytes).then_some(head)
    }
}

/// Writes the blocks of one file.
#[derive(Debug)]
pub(super) struct Appender {
    sequence: u64,
    /// The length of the file.
    len: u64,
    /// The number of the snapshot or addition that the next block belongs to.
    number: u32,
}

impl Appender {
    /// Writes the header of a new file.
    pub fn begin(sequence: u64, mut write: impl FnMut(&[u8]) -> io::Result<()>) -> io::Result<Self> {
        let mut header = [0; HEADER_LEN];
        header[..PREAMBLE_LEN].copy_from_slice(&preamble(VERSION));
        header[PREAMBLE_LEN..].copy_from_slice(&sequence.to_le_bytes());
        write(&header)?;
        Ok(Self { sequence, len: HEADER_LEN as u64, number: 0 })
    }

    pub const fn sequence(&self) -> u64 {
        self.sequence
    }

    /// Writes a block. After the last one of a snapshot or an addition, the caller must sync the file.
    pub fn append(
        &mut self,
        data: &[u8],
        is_last: bool,
        mut write: impl FnMut(&[u8]) -> io::Result<()>,
    ) -> io::Result<()> {
        let len = u32::try_from(data.len()).ok().filter(|len| *len < LAST).ok_or(io::ErrorKind::FileTooLarge)?;
        write(&Head { number: self.number, len, is_last }.encode(self.sequence, self.len))?;
        write(data)?;
        write(&xxh3_64(data).to_le_bytes())?;
        self.len += (BLOCK_HEAD_LEN + data.len() + SUM_LEN) as u64;
        self.number += u32::from(is_last);
        Ok(())
    }
}

/// The content of a file whose snapshot is intact.
#[derive(Debug)]
pub(super) struct Content {
    pub sequence: u64,
    /// The birth of the file into which the content was written. `None` in format 1.
    pub birth: Option<u32>,
    /// The records of the snapshot, and those of its additions up to the first one that is torn or damaged.
    pub records: Vec<u8>,
    /// Whether an addition that had been synced is damaged.
    pub lacks_additions: bool,
}

/// Returns the sequence of a new file with this birth.
pub(super) const fn sequence_after(former: u64, birth: u32) -> u64 {
    (former | u32::MAX as u64).saturating_add(1) | birth as u64
}

/// Returns the content of a file, or `None` if its snapshot is damaged. The error is the version of a newer format.
pub(super) fn read(file: Vec<u8>) -> Result<Option<Content>, u32> {
    let sequence = file.get(PREAMBLE_LEN..).and_then(<[u8]>::first_chunk).map(|bytes| u64::from_le_bytes(*bytes));
    match (version_of(&file), sequence) {
        (Some(version), _) if version > VERSION => Err(version),
        (Some(1), Some(sequence)) => Ok(read_format_1(file, sequence)),
        (Some(VERSION), Some(sequence)) => Ok(read_blocks(file, sequence)),
        _ => Ok(None),
    }
}

/// Returns the bytes before a checksum, if it is theirs.
fn checked(bytes: &[u8]) -> Option<&[u8]> {
    let (data, sum) = bytes.split_last_chunk::<SUM_LEN>()?;
    (xxh3_64(data) == u64::from_le_bytes(*sum)).then_some(data)
}

fn read_format_1(mut file: Vec<u8>, sequence: u64) -> Option<Content> {
    let len = checked(&file)?.get(HEADER_LEN..)?.len();
    file.copy_within(HEADER_LEN..HEADER_LEN + len, 0);
    file.truncate(len);
    Some(Content { sequence, birth: None, records: file, lacks_additions: false })
}

/// Moves the data of the valid blocks to the beginning of the file's own memory.
fn read_blocks(mut file: Vec<u8>, sequence: u64) -> Option<Content> {
    let (mut offset, mut number, mut len, mut complete_len) = (HEADER_LEN, 0, 0, None);
    while let Some(head) = Head::at(&file, sequence, offset).filter(|head| head.number == number) {
        let begin = offset + BLOCK_HEAD_LEN;
        let Some(data) = file[begin..].get(..head.len as usize + SUM_LEN).and_then(checked) else { break };
        let end = begin + data.len();
        file.copy_within(begin..end, len);
        (offset, len) = (end + SUM_LEN, len + end - begin);
        if head.is_last {
            (number, complete_len) = (number.checked_add(1)?, Some(len));
        }
    }
    let complete_len = complete_len?;
    let lacks_additions =
        (offset..file.len()).any(|at| Head::at(&file, sequence, at).is_some_and(|it| it.number > number));
    file.truncate(complete_len);
    Some(Content { sequence, birth: Some(sequence as u32), records: file, lacks_additions })
}
