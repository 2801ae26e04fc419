//! The database's file: a sequence of checksummed batches.

use std::io::{self, Read as _};
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use machine::file::File;

use crate::Batch;

/// An open file of batches.
pub(crate) struct Journal {
    file: File,
    length: u64,
    unwritten: Vec<u8>,
}

impl Journal {
    /// Opens the file, truncates it at the first torn batch, and returns the batches before that.
    pub fn open(path: &Path) -> io::Result<(Self, Vec<Batch>)> {
        let mut file = File::options()
            .read(true)
            .write(true)
            .create(true)
            .open(path)?;
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes)?;
        let mut batches = Vec::new();
        let mut rest = &bytes[..];
        while let Some((batch, following)) = decode(rest) {
            batches.push(batch);
            rest = following;
        }
        let length = (bytes.len() - rest.len()) as u64;
        file.set_len(length)?;
        let journal = Self {
            file,
            length,
            unwritten: Vec::new(),
        };
        Ok((journal, batches))
    }

    /// Buffers a batch.
    pub fn append(&mut self, batch: &Batch) {
        let mut body = Vec::new();
        for (key, value) in &batch.0 {
            put_field(&mut body, key);
            body.push(u8::from(value.is_some()));
            put_field(&mut body, value.as_deref().unwrap_or_default());
        }
        put_field(&mut self.unwritten, &crc32fast::hash(&body).to_le_bytes());
        put_field(&mut self.unwritten, &body);
    }

    /// Writes the buffered batches.
    pub fn flush(&mut self) -> io::Result<()> {
        self.file.write_all_at(&self.unwritten, self.length)?;
        self.length += self.unwritten.len() as u64;
        self.unwritten.clear();
        Ok(())
    }

    /// The number of bytes written.
    pub fn length(&self) -> u64 {
        self.length
    }
}

fn put_field(bytes: &mut Vec<u8>, field: &[u8]) {
    bytes.extend((field.len() as u32).to_le_bytes());
    bytes.extend(field);
}

fn take_field<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = u32::from_le_bytes(*bytes.split_off(..4)?.first_chunk()?);
    bytes.split_off(..length as usize)
}

/// Returns the first batch and the bytes after it, unless it is torn.
fn decode(mut bytes: &[u8]) -> Option<(Batch, &[u8])> {
    let checksum = take_field(&mut bytes)?;
    let mut body = take_field(&mut bytes)?;
    if checksum != crc32fast::hash(body).to_le_bytes() {
        return None;
    }
    let mut batch = Batch::default();
    while !body.is_empty() {
        let key = take_field(&mut body)?;
        let has_value = *body.split_off_first()? == 1;
        let value = take_field(&mut body)?;
        batch.0.push((key.into(), has_value.then(|| value.into())));
    }
    Some((batch, bytes))
}
