//! Multiplies floating-point matrices that lie in a WebAssembly memory, for NumPy.
//!
//! A result depends only on the operands' values. Vectors span the output's columns, each element's terms are added in
//! order, and no multiplication is fused with an addition. Strides, tile sizes and the CPU therefore change no bit.

#[cfg(test)]
mod tests;

use core::ops::{Add, Mul, Range};

/// The rows of a tile. With two vectors in each row, its sums take 12 of AVX2's 16 registers.
const TILE_ROWS: usize = 6;
/// The terms that are added in one pass over the output. Results in `f32` depend on this number.
const BLOCK_TERMS: usize = 256;
/// The size of one term's values in a panel of the right operand. The panel has 384 KiB, which stay in the L2 cache.
const PANEL_ROW_BYTES: usize = 1536;
/// Fewer results than this would leave most of a tile unused.
const TILED_RESULTS_MIN: usize = 6;

/// The position of a matrix in a memory.
#[derive(Clone, Copy, Debug)]
pub struct Matrix {
    pub address: u32,
    pub row_stride_bytes: i32,
    pub column_stride_bytes: i32,
}

/// The assignment `output = left × right`. The output's values are unspecified if it overlaps an operand or itself.
#[derive(Clone, Copy, Debug)]
pub struct Product {
    pub is_f32: bool,
    pub rows: usize,
    pub terms: usize,
    pub columns: usize,
    pub left: Matrix,
    pub right: Matrix,
    pub output: Matrix,
}

trait Float: Copy + Default + Add<Output = Self> + Mul<Output = Self> {
    /// Whether each block of terms is summed by itself. Otherwise the results equal those of NumPy's own loop.
    const SUMS_BLOCKS: bool;

    fn load(memory: &[u8], address: usize) -> Self;
    fn store(self, memory: &mut [u8], address: usize);
}

macro_rules! float {
    ($type:ty, sums_blocks: $sums_blocks:literal) => {
        impl Float for $type {
            const SUMS_BLOCKS: bool = $sums_blocks;

            #[inline(always)]
            fn load(memory: &[u8], address: usize) -> Self {
                Self::from_le_bytes(*memory[address..].first_chunk().expect("checked bounds"))
            }

            #[inline(always)]
            fn store(self, memory: &mut [u8], address: usize) {
                *memory[address..].first_chunk_mut().expect("checked bounds") = self.to_le_bytes();
            }
        }
    };
}

// One running sum of a million terms would lose half of this type's digits, which a BLAS does not.
float!(f32, sums_blocks: true);
float!(f64, sums_blocks: false);

impl Matrix {
    fn transposed(self) -> Self {
        Self {
            row_stride_bytes: self.column_stride_bytes,
            column_stride_bytes: self.row_stride_bytes,
            ..self
        }
    }

    #[inline(always)]
    fn at(self, row: usize, column: usize) -> usize {
        let offset = row as isize * self.row_stride_bytes as isize
            + column as isize * self.column_stride_bytes as isize;
        (self.address as isize + offset) as usize
    }

    /// Whether all elements of a matrix that is not empty start in `addresses`.
    fn lies_in(self, rows: usize, columns: usize, addresses: &Range<i128>) -> bool {
        let down = (rows - 1) as i128 * i128::from(self.row_stride_bytes);
        let across = (columns - 1) as i128 * i128::from(self.column_stride_bytes);
        [0, down, across, down + across]
            .iter()
            .all(|offset| addresses.contains(&(i128::from(self.address) + offset)))
    }
}

impl Product {
    /// Stores the product, and calls `checkpoint` at short intervals meanwhile. Returns false, and writes nothing, if a
    /// dimension is empty or an element is outside the memory.
    pub fn compute(self, memory: &mut [u8], checkpoint: &dyn Fn()) -> bool {
        if !self.is_valid(memory.len()) {
            return false;
        }
        // A matrix with a vector is faster this way round, because a tile is padded to its full width.
        let product = if self.rows < TILE_ROWS && self.rows < self.columns {
            self.transposed()
        } else {
            self
        };
        // SAFETY: the baseline CPU has the features that the functions enable.
        unsafe {
            if self.is_f32 {
                product.multiply::<f32, 16>(memory, checkpoint);
            } else {
                product.multiply::<f64, 8>(memory, checkpoint);
            }
        }
        true
    }

    fn is_valid(self, memory_bytes: usize) -> bool {
        let item_bytes = if self.is_f32 { 4 } else { 8 };
        let addresses = 0..memory_bytes as i128 - item_bytes + 1;
        ![self.rows, self.terms, self.columns].contains(&0)
            && self.left.lies_in(self.rows, self.terms, &addresses)
            && self.right.lies_in(self.terms, self.columns, &addresses)
            && self.output.lies_in(self.rows, self.columns, &addresses)
    }

    fn transposed(self) -> Self {
        Self {
            rows: self.columns,
            columns: self.rows,
            left: self.right.transposed(),
            right: self.left.transposed(),
            output: self.output.transposed(),
            ..self
        }
    }

    /// `WIDTH` is the number of columns of a tile.
    ///
    /// # Safety
    /// An x86_64 CPU must have AVX2.
    #[cfg_attr(target_arch = "x86_64", target_feature(enable = "avx2"))]
    unsafe fn multiply<T: Float, const WIDTH: usize>(
        self,
        memory: &mut [u8],
        checkpoint: &dyn Fn(),
    ) {
        if self.rows.saturating_mul(self.columns) < TILED_RESULTS_MIN {
            return self.multiply_singly::<T>(memory, checkpoint);
        }
        let panel_columns = self.columns.min(PANEL_ROW_BYTES / size_of::<T>());
        let block_terms = self.terms.min(BLOCK_TERMS);
        let mut panel = vec![[T::default(); WIDTH]; panel_columns.div_ceil(WIDTH) * block_terms];
        let mut strip = vec![[T::default(); TILE_ROWS]; block_terms];
        let right = self.right.transposed();
        for terms in chunks(0..self.terms, BLOCK_TERMS) {
            let strip = &mut strip[..terms.len()];
            for columns in chunks(0..self.columns, panel_columns) {
                let tiles = chunks(columns, WIDTH);
                for (columns, packed) in tiles.clone().zip(panel.chunks_mut(terms.len())) {
                    pack(memory, right, columns, terms.start, packed);
                }
                for rows in chunks(0..self.rows, TILE_ROWS) {
                    checkpoint();
                    pack(memory, self.left, rows.clone(), terms.start, strip);
                    for (columns, packed) in tiles.clone().zip(panel.chunks(terms.len())) {
                        let mut sums = [[T::default(); WIDTH]; TILE_ROWS];
                        self.visit(&rows, &columns, &mut sums, |sum, address| {
                            *sum = initial_sum(memory, address, &terms);
                        });
                        // SAFETY: the requirement is this function's own.
                        unsafe { add_products(&mut sums, strip, packed) };
                        self.visit(&rows, &columns, &mut sums, |sum, address| {
                            store_sum(memory, address, &terms, *sum);
                        });
                    }
                }
            }
        }
    }

    fn multiply_singly<T: Float>(self, memory: &mut [u8], checkpoint: &dyn Fn()) {
        for terms in chunks(0..self.terms, BLOCK_TERMS) {
            checkpoint();
            for row in 0..self.rows {
                for column in 0..self.columns {
                    let address = self.output.at(row, column);
                    let mut sum: T = initial_sum(memory, address, &terms);
                    for term in terms.clone() {
                        let left = T::load(memory, self.left.at(row, term));
                        sum = sum + left * T::load(memory, self.right.at(term, column));
                    }
                    store_sum(memory, address, &terms, sum);
                }
            }
        }
    }

    /// Passes each sum of a tile that is not padding, with its address in the output.
    #[inline(always)]
    fn visit<T, const WIDTH: usize>(
        self,
        rows: &Range<usize>,
        columns: &Range<usize>,
        sums: &mut [[T; WIDTH]; TILE_ROWS],
        mut visitor: impl FnMut(&mut T, usize),
    ) {
        for (row, sums) in rows.clone().zip(sums) {
            for (column, sum) in columns.clone().zip(sums) {
                visitor(sum, self.output.at(row, column));
            }
        }
    }
}

#[inline(always)]
fn chunks(range: Range<usize>, length: usize) -> impl Iterator<Item = Range<usize>> + Clone {
    let end = range.end;
    range
        .step_by(length)
        .map(move |start| start..end.min(start + length))
}

#[inline(always)]
fn initial_sum<T: Float>(memory: &[u8], address: usize, terms: &Range<usize>) -> T {
    if T::SUMS_BLOCKS || terms.start == 0 {
        T::default()
    } else {
        T::load(memory, address)
    }
}

#[inline(always)]
fn store_sum<T: Float>(memory: &mut [u8], address: usize, terms: &Range<usize>, sum: T) {
    if T::SUMS_BLOCKS && terms.start > 0 {
        (T::load(memory, address) + sum).store(memory, address);
    } else {
        sum.store(memory, address);
    }
}

/// Copies some rows, one column after another. The rest of each array keeps old values, which reach only padding.
#[inline(always)]
fn pack<T: Float, const LENGTH: usize>(
    memory: &[u8],
    matrix: Matrix,
    rows: Range<usize>,
    first_column: usize,
    packed: &mut [[T; LENGTH]],
) {
    for (index, row) in rows.take(LENGTH).enumerate() {
        let mut address = matrix.at(row, first_column);
        for values in packed.iter_mut() {
            values[index] = T::load(memory, address);
            address = address.wrapping_add_signed(matrix.column_stride_bytes as isize);
        }
    }
}

/// The hot loop. It is a function of its own, so that the compiler has all registers for it.
///
/// # Safety
/// An x86_64 CPU must have AVX2.
#[inline(never)]
#[cfg_attr(target_arch = "x86_64", target_feature(enable = "avx2"))]
unsafe fn add_products<T: Float, const WIDTH: usize>(
    tile: &mut [[T; WIDTH]; TILE_ROWS],
    left: &[[T; TILE_ROWS]],
    right: &[[T; WIDTH]],
) {
    let mut sums = *tile;
    for (left, right) in left.iter().zip(right) {
        for (sums, left) in sums.iter_mut().zip(left) {
            for (sum, right) in sums.iter_mut().zip(right) {
                *sum = *sum + *left * *right;
            }
        }
    }
    *tile = sums;
}
