use std::cell::Cell;

use super::*;

const SIZES: [usize; 10] = [1, 1, 2, 5, 6, 7, 17, 33, 257, 530];

struct Random(u64);

impl Random {
    fn below(&mut self, limit: usize) -> usize {
        self.0 = self.0.wrapping_mul(0x5851_f42d_4c95_7f2d).wrapping_add(1);
        (self.0 >> 33) as usize % limit
    }

    /// Appends a matrix with gaps, whose axes are in any order and direction, at any alignment.
    fn matrix<T: Float + From<f32>>(
        &mut self,
        memory: &mut Vec<u8>,
        rows: usize,
        columns: usize,
    ) -> Matrix {
        if self.below(2) == 0 {
            return self.matrix::<T>(memory, columns, rows).transposed();
        }
        let across = size_of::<T>() * (1 + self.below(2));
        let down = across * (columns + self.below(3));
        let mut address = memory.len() + self.below(8);
        memory.resize(address + rows * down, 0xff);
        let strides = [(down, rows), (across, columns)].map(|(stride, count)| {
            if self.below(3) > 0 {
                return stride as i32;
            }
            address += stride * (count - 1);
            -(stride as i32)
        });
        let matrix = Matrix {
            address: address as u32,
            row_stride_bytes: strides[0],
            column_stride_bytes: strides[1],
        };
        for index in 0..rows * columns {
            let value = match self.below(3000) {
                0 => f32::INFINITY,
                1 => f32::NAN,
                number => (number as f32 - 1500.0) / 7.0,
            };
            T::from(value).store(memory, matrix.at(index / columns, index % columns));
        }
        matrix
    }
}

fn assert_equals_the_definition<T: Float + From<f32> + Into<f64>>(seed: u64) {
    let mut random = Random(seed);
    let [rows, terms, columns] = [(); 3].map(|()| SIZES[random.below(SIZES.len())]);
    let mut memory = Vec::new();
    let product = Product {
        is_f32: size_of::<T>() == 4,
        rows,
        terms,
        columns,
        left: random.matrix::<T>(&mut memory, rows, terms),
        right: random.matrix::<T>(&mut memory, terms, columns),
        output: random.matrix::<T>(&mut memory, rows, columns),
    };
    let mut expected = memory.clone();
    assert!(product.compute(&mut memory, &|| ()));
    let block_terms = if T::SUMS_BLOCKS { BLOCK_TERMS } else { terms };
    for index in 0..rows * columns {
        let (row, column) = (index / columns, index % columns);
        let term = |term| {
            T::load(&expected, product.left.at(row, term))
                * T::load(&expected, product.right.at(term, column))
        };
        let sum = chunks(0..terms, block_terms)
            .map(|terms| terms.map(term).fold(T::default(), T::add))
            .fold(T::default(), T::add);
        let address = product.output.at(row, column);
        let actual = T::load(&memory, address);
        // The sign of a NaN is unspecified.
        let are_nan = sum.into().is_nan() && actual.into().is_nan();
        if are_nan { actual } else { sum }.store(&mut expected, address);
    }
    assert!(memory == expected, "seed {seed}: {product:?}");
}

#[test]
fn results_have_the_bits_of_a_plain_loop_and_nothing_else_changes() {
    for seed in 0..150 {
        assert_equals_the_definition::<f32>(seed);
        assert_equals_the_definition::<f64>(seed);
    }
}

fn square(size: usize, matrix: Matrix) -> Product {
    Product {
        is_f32: false,
        rows: size,
        terms: size,
        columns: size,
        left: matrix,
        right: matrix,
        output: matrix,
    }
}

fn matrix(address: u32, row_stride_bytes: i32, column_stride_bytes: i32) -> Matrix {
    Matrix {
        address,
        row_stride_bytes,
        column_stride_bytes,
    }
}

#[test]
fn a_matrix_outside_the_memory_is_refused() {
    let valid = square(2, matrix(0, 16, 8));
    assert!(valid.compute(&mut [1; 32], &|| ()));
    let mut invalid = vec![
        Product { terms: 0, ..valid },
        Product { rows: 3, ..valid },
        Product {
            columns: usize::MAX,
            ..valid
        },
    ];
    for bad in [
        matrix(1, 16, 8),
        matrix(u32::MAX, 0, 0),
        matrix(8, -16, 8),
        matrix(16, i32::MAX, i32::MIN),
    ] {
        invalid.push(Product { left: bad, ..valid });
        invalid.push(Product {
            right: bad,
            ..valid
        });
        invalid.push(Product {
            output: bad,
            ..valid
        });
    }
    for product in invalid {
        let mut memory = [1; 32];
        assert!(!product.compute(&mut memory, &|| ()), "{product:?}");
        assert_eq!(memory, [1; 32]);
    }
}

#[test]
fn every_shape_reaches_checkpoints_often() {
    const LONG: usize = 1 << 21;
    for [rows, terms, columns] in [[LONG, 1, 1], [1, LONG, 1], [1, 1, LONG], [7, 1, LONG]] {
        let product = Product {
            rows,
            terms,
            columns,
            ..square(1, matrix(0, 0, 0))
        };
        let count = Cell::new(0);
        product.compute(&mut [0; 8], &|| count.set(count.get() + 1));
        assert!(count.get() >= LONG / 256, "{product:?}");
    }
}
