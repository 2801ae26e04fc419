//! Reads and writes sequences of integers and raw bytes. Integers use the shortest LEB128 form: seven bits per byte,
//! least significant first.

/// A low-level decoding error.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Malformed {
    /// The input ends too early.
    #[error("the data is truncated")]
    Truncated,
    /// An integer exceeds 64 bits or is not in its shortest form.
    #[error("an integer exceeds 64 bits or is not in its shortest form")]
    Number,
    /// The input continues after the expected end.
    #[error("{bytes} unexpected trailing bytes")]
    Trailing {
        /// The number of extra bytes.
        bytes: usize,
    },
}

/// Appends an integer in LEB128.
#[inline]
pub fn put_number(bytes: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        bytes.push(number as u8 | 0x80);
        number >>= 7;
    }
    bytes.push(number as u8);
}

/// A cursor that decodes integers and bytes from a slice.
pub struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    /// Creates a reader at the start of `bytes`.
    pub fn new(bytes: &'a [u8]) -> Self {
        Self(bytes)
    }

    /// Reads a LEB128 integer.
    #[inline]
    pub fn number(&mut self) -> Result<u64, Malformed> {
        let mut number = 0;
        for shift in (0..64).step_by(7) {
            let (byte, rest) = self.0.split_first().ok_or(Malformed::Truncated)?;
            self.0 = rest;
            let bits = u64::from(byte & 0x7f);
            if bits << shift >> shift != bits {
                return Err(Malformed::Number);
            }
            number |= bits << shift;
            if byte & 0x80 == 0 {
                // A trailing zero byte is redundant, so the encoding is not canonical.
                let shortest = bits != 0 || shift == 0;
                return if shortest {
                    Ok(number)
                } else {
                    Err(Malformed::Number)
                };
            }
        }
        Err(Malformed::Number)
    }

    /// Reads `count` bytes.
    #[inline]
    pub fn take(&mut self, count: usize) -> Result<&'a [u8], Malformed> {
        let (taken, rest) = self.0.split_at_checked(count).ok_or(Malformed::Truncated)?;
        self.0 = rest;
        Ok(taken)
    }

    /// Reads `N` bytes into an array.
    pub fn array<const N: usize>(&mut self) -> Result<[u8; N], Malformed> {
        Ok(self
            .take(N)?
            .try_into()
            .expect("`take` returns exactly N bytes"))
    }

    /// Returns the number of unread bytes.
    pub fn remaining(&self) -> usize {
        self.0.len()
    }

    /// Checks that all input has been read.
    pub fn end(self) -> Result<(), Malformed> {
        match self.0.len() {
            0 => Ok(()),
            bytes => Err(Malformed::Trailing { bytes }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(bytes: &[u8]) -> Result<u64, Malformed> {
        let mut reader = Reader::new(bytes);
        let number = reader.number()?;
        reader.end()?;
        Ok(number)
    }

    #[test]
    fn integers_round_trip() {
        for number in (0..64)
            .flat_map(|bit| [(1_u64 << bit) - 1, 1 << bit])
            .chain([u64::MAX])
        {
            let mut bytes = Vec::new();
            put_number(&mut bytes, number);
            assert_eq!(read(&bytes), Ok(number));
            assert_eq!(read(&bytes[..bytes.len() - 1]), Err(Malformed::Truncated));
        }
    }

    #[test]
    fn rejects_non_canonical_integers() {
        assert_eq!(read(&[0x80, 0]), Err(Malformed::Number));
        assert_eq!(read(&[0xff; 10]), Err(Malformed::Number));
        let mut over = [0xff; 10];
        over[9] = 2;
        assert_eq!(read(&over), Err(Malformed::Number));
        over[9] = 1;
        assert_eq!(read(&over), Ok(u64::MAX));
        assert_eq!(read(&[1, 1]), Err(Malformed::Trailing { bytes: 1 }));
    }
}
