//! SHA-1 and SHA-256 (FIPS 180-4) on the compression functions of `arch`. The libraries' own hashers would store their
//! choice of instructions in every image, so they are built with portable code only.

use sha2::digest::array::Array;
use sha2::digest::block_api::{
    Block, BlockSizeUser, Buffer, BufferKindUser, Eager, FixedOutputCore, OutputSizeUser, Reset,
    UpdateCore,
};
use sha2::digest::consts::{U20, U32, U64};
use sha2::digest::{HashMarker, Output, buffer_fixed};

use crate::arch::{compress_sha1, compress_sha256};

const SHA1_INITIAL: [u32; 5] = [0x67452301, 0xefcdab89, 0x98badcfe, 0x10325476, 0xc3d2e1f0];
const SHA256_INITIAL: [u32; 8] = [
    0x6a09e667, 0xbb67ae85, 0x3c6ef372, 0xa54ff53a, 0x510e527f, 0x9b05688c, 0x1f83d9ab, 0x5be0cd19,
];

macro_rules! define_hasher {
    ($hasher:ident, $core:ident, $output:ty, $initial:ident, $compress:ident) => {
        #[derive(Clone)]
        pub struct $core {
            words: [u32; $initial.len()],
            hashed_bytes: u64,
        }

        impl Default for $core {
            fn default() -> Self {
                Self { words: $initial, hashed_bytes: 0 }
            }
        }

        impl UpdateCore for $core {
            fn update_blocks(&mut self, blocks: &[Block<Self>]) {
                $compress(&mut self.words, Array::cast_slice_to_core(blocks));
                self.hashed_bytes += size_of_val(blocks) as u64;
            }
        }

        impl FixedOutputCore for $core {
            fn finalize_fixed_core(&mut self, rest: &mut Buffer<Self>, digest: &mut Output<Self>) {
                let bits = (self.hashed_bytes + rest.get_pos() as u64) * 8;
                rest.len64_padding_be(bits, |block| self.update_blocks(core::slice::from_ref(block)));
                digest.copy_from_slice(self.words.map(u32::to_be_bytes).as_flattened());
            }
        }

        impl Reset for $core {
            fn reset(&mut self) {
                *self = Self::default();
            }
        }

        impl HashMarker for $core {}

        impl BlockSizeUser for $core {
            type BlockSize = U64;
        }

        impl BufferKindUser for $core {
            type BufferKind = Eager;
        }

        impl OutputSizeUser for $core {
            type OutputSize = $output;
        }

        buffer_fixed!(
            pub struct $hasher($core);
            impl: BaseFixedTraits Default Clone HashMarker Reset FixedOutputReset;
        );
    };
}

define_hasher!(Sha1, Sha1Core, U20, SHA1_INITIAL, compress_sha1);
define_hasher!(Sha256, Sha256Core, U32, SHA256_INITIAL, compress_sha256);
