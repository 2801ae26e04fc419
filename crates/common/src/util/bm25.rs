//! The BM25 ranking function. A document's score is the sum of [`rarity`] times [`saturation`] over a query's terms.

/// The customary parameters: how quickly repeats of a term stop counting, and how much length is penalized.
const K1: f64 = 1.2;
const B: f64 = 0.75;

/// The inverse document frequency of a term that `containing` of the `documents` have.
pub fn rarity(documents: usize, containing: usize) -> f64 {
    (((documents - containing) as f64 + 0.5) / (containing as f64 + 0.5)).ln_1p()
}

/// What the occurrences of a term count in a document. `relative_length` is its length divided by the mean.
pub fn saturation(frequency: f64, relative_length: f64) -> f64 {
    frequency * (K1 + 1.0) / (frequency + K1 * (1.0 - B + B * relative_length))
}
