//! Replaces a password in a stream with as many asterisks, which keeps the lengths in any protocol valid.

use memchr::memmem::Finder;

/// Minimum length of a password that is masked in query results.
const MASKED_BYTES_MIN: usize = 16;

/// Masks the password in consecutive chunks.
///
/// Nothing is held back, because a reply that ends like the start of the password would never be complete. If a chunk
/// ends inside the password, only the rest is masked.
pub(super) struct PasswordMask {
    finder: Finder<'static>,
    /// The end of the earlier chunks, unmasked. It is shorter than the password.
    tail: Vec<u8>,
}

impl PasswordMask {
    pub fn new(password: &[u8]) -> Self {
        Self {
            finder: Finder::new(password).into_owned(),
            tail: Vec::new(),
        }
    }

    /// The mask for query results. It leaves a short password alone, which ordinary data could contain.
    pub fn for_data(password: &[u8]) -> Self {
        Self::new(if password.len() < MASKED_BYTES_MIN {
            b""
        } else {
            password
        })
    }

    /// Returns whether anything was masked.
    pub fn apply(&mut self, chunk: &mut [u8]) -> bool {
        let length = self.finder.needle().len();
        if length == 0 {
            return false;
        }
        let earlier = self.tail.len();
        let mut joint = std::mem::take(&mut self.tail);
        joint.extend_from_slice(&chunk[..chunk.len().min(length - 1)]);
        let source = if chunk.len() < length {
            &joint[..]
        } else {
            &chunk[..]
        };
        self.tail = source[source.len().saturating_sub(length - 1)..].to_vec();

        let split = self
            .finder
            .find_iter(&joint)
            .map(|start| 0..start + length - earlier);
        let whole = self
            .finder
            .find_iter(chunk)
            .map(|start| start..start + length);
        let ranges: Vec<_> = split.chain(whole).collect();
        for range in &ranges {
            chunk[range.clone()].fill(b'*');
        }
        !ranges.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_chunking_lets_the_password_through_or_changes_other_bytes() {
        let password = b"correct-horse-battery";
        let text = [b"correct-horse ", &password[..], b" and ", password, b"!"].concat();
        for chunk_bytes in 1..=text.len() {
            let mut mask = PasswordMask::for_data(password);
            let mut output = text.clone();
            let chunks = output.chunks_mut(chunk_bytes);
            assert!(
                chunks
                    .filter_map(|chunk| mask.apply(chunk).then_some(()))
                    .count()
                    > 0
            );
            assert_eq!(Finder::new(password).find(&output), None, "{chunk_bytes}");
            assert!(output.starts_with(b"correct-horse "), "{chunk_bytes}");
            assert_eq!(&output[35..40], b" and ", "{chunk_bytes}");
            assert!(output.ends_with(b"*!"), "{chunk_bytes}");
        }
    }

    #[test]
    fn a_short_password_stays_in_data() {
        let mut row = *b"current_user: postgres";
        assert!(!PasswordMask::for_data(b"postgres").apply(&mut row));
        assert!(PasswordMask::new(b"postgres").apply(&mut row));
        assert_eq!(&row, b"current_user: ********");
    }
}
