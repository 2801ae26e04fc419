//! Resolves abbreviated heap ids (hash prefixes) to full ids.

use base::erased::boxed;
use common::caller::Caller;
use common::util::hex;

use crate::{Error, Sessions};

/// Minimum prefix length. A shorter prefix is too ambiguous and more likely a typo.
const DIGITS_MIN: usize = 4;
const DIGITS: usize = 64;

impl Sessions {
    /// Replaces a heap id prefix with the full id. Text that is not a prefix is left unchanged, so that the code that
    /// parses it later reports the error.
    ///
    /// # Errors
    /// Fails if the prefix matches no heap or more than one, or if the cluster state cannot be read.
    #[boxed]
    pub async fn complete(&self, caller: &Caller, heap: &mut String) -> Result<(), Error> {
        if !is_heap_prefix(heap) {
            return Ok(());
        }
        let bound = |digit: &str| {
            let filled = heap.clone() + &digit.repeat(DIGITS - heap.len());
            hex::decode_hash(&filled).expect("the prefix is padded to 64 hex digits")
        };
        let (first, last) = (bound("0"), bound("f"));
        self.inner.cluster.linearizable(caller.deadline()).await?;
        let found = self
            .accessible_between(&caller.owner, (&first, &last))
            .await?;
        *heap = match &found[..] {
            [] => {
                return Err(Error::NoneBegins {
                    digits: heap.clone(),
                });
            }
            [one] => one.to_string(),
            _ => {
                return Err(Error::SeveralBegin {
                    digits: heap.clone(),
                });
            }
        };
        Ok(())
    }

    /// Like [`Self::complete`], but for a point in a history: `head` and run numbers are left unchanged.
    ///
    /// # Errors
    /// Fails if the prefix matches no heap or more than one, or if the cluster state cannot be read.
    #[boxed]
    pub async fn complete_point(&self, caller: &Caller, point: &mut String) -> Result<(), Error> {
        match point.bytes().all(|byte| byte.is_ascii_digit()) {
            true => Ok(()),
            false => self.complete(caller, point).await,
        }
    }
}

fn is_heap_prefix(text: &str) -> bool {
    let digit = |byte: u8| byte.is_ascii_digit() || (b'a'..=b'f').contains(&byte);
    (DIGITS_MIN..DIGITS).contains(&text.len()) && text.bytes().all(digit)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recognizes_heap_id_prefixes() {
        for beginning in ["0a1f", &"f".repeat(63)] {
            assert!(is_heap_prefix(beginning), "{beginning}");
        }
        for other in ["0a1", "head", "0A1F", &"f".repeat(64)] {
            assert!(!is_heap_prefix(other), "{other}");
        }
    }
}
