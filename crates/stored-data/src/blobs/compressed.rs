//! Blobs that consist of a prefix and one zstd frame, which states the size of its contents.

use std::io::{self, Write as _};

use zstd::stream::Encoder;
use zstd::zstd_safe::get_frame_content_size;

/// A kind of compressed blob.
pub struct CompressedFormat {
    /// Differs from the prefixes of a pack of files, which a worker may read by its hash.
    magic: &'static [u8; 8],
    level: i32,
    contents_bytes_max: usize,
}

impl CompressedFormat {
    /// A history pack. It is written in the background, and a higher level would save 5% for three times the CPU time.
    pub const HISTORY: Self = Self {
        magic: b"mcpv8hsz",
        level: 3,
        contents_bytes_max: 24 << 20,
    };
    /// The code and the response of one run. The run's caller waits for the compression.
    pub const RECORD: Self = Self {
        magic: b"mcpv8rcz",
        level: 1,
        contents_bytes_max: 64 << 20,
    };

    /// Whether `blob` has this format's prefix.
    pub fn matches(&self, blob: &[u8]) -> bool {
        blob.starts_with(self.magic)
    }

    /// Compresses the concatenated `sections`. Each starts a zstd block, and so gets its own entropy tables.
    ///
    /// # Errors
    /// The contents are too large for this format.
    pub fn compress(&self, sections: &[impl AsRef<[u8]>]) -> io::Result<Vec<u8>> {
        let contents_bytes: usize = sections.iter().map(|section| section.as_ref().len()).sum();
        if contents_bytes > self.contents_bytes_max {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        let mut encoder = Encoder::new(self.magic.to_vec(), self.level)?;
        encoder.set_pledged_src_size(Some(contents_bytes as u64))?;
        for section in sections {
            encoder.write_all(section.as_ref())?;
            encoder.flush()?;
        }
        encoder.finish()
    }

    /// Returns the contents, or `None` if the blob is malformed or has another format.
    pub fn decompress(&self, blob: &[u8]) -> Option<Vec<u8>> {
        let frame = blob.strip_prefix(self.magic)?;
        let contents_bytes = usize::try_from(get_frame_content_size(frame).ok()??).ok()?;
        if contents_bytes > self.contents_bytes_max {
            return None;
        }
        zstd::bulk::decompress(frame, contents_bytes).ok()
    }
}
