//! Aligns two short texts. Unlike a diff, the result is always minimal, so a caller can rely on it to preserve text.

/// Maximum product of the two numbers of tokens.
const COMPARISONS_MAX: usize = 1_000_000;

/// Divides two texts into pairs of equal and of differing parts, along the longest common subsequence of their tokens.
/// Returns `None` if the texts are too long.
pub fn align(left: &[&str], right: &[&str]) -> Option<Vec<(String, String)>> {
    if left.len().saturating_mul(right.len()) > COMPARISONS_MAX {
        return None;
    }
    let mut lengths = vec![vec![0_u32; right.len() + 1]; left.len() + 1];
    for (row, left_token) in left.iter().enumerate().rev() {
        for (column, right_token) in right.iter().enumerate().rev() {
            lengths[row][column] = if left_token == right_token {
                lengths[row + 1][column + 1] + 1
            } else {
                lengths[row + 1][column].max(lengths[row][column + 1])
            };
        }
    }
    let mut pairs = Vec::new();
    let mut differing = (String::new(), String::new());
    let mut row = 0;
    let mut column = 0;
    while row < left.len() || column < right.len() {
        if left.get(row) == right.get(column) {
            pairs.push(std::mem::take(&mut differing));
            pairs.push((left[row].to_owned(), right[column].to_owned()));
            row += 1;
            column += 1;
        } else if row < left.len() && lengths[row + 1][column] == lengths[row][column] {
            differing.0 += left[row];
            row += 1;
        } else {
            differing.1 += right[column];
            column += 1;
        }
    }
    pairs.push(differing);
    Some(pairs)
}
