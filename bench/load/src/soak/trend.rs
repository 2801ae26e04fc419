//! Separates the trend of a series of samples from its fluctuation.

/// A burst of console floods raises the node's memory for several seconds, until their executions are evicted.
const WINDOW_SAMPLES_MIN: usize = 10;

/// Returns the medians of the first and the last window, or zeros if there are fewer than two samples.
///
/// A window is a tenth of the samples and at least `WINDOW_SAMPLES_MIN`, but the windows never overlap.
pub fn first_and_last_medians(samples: &[u64]) -> (u64, u64) {
    let count = samples.len();
    let window = (count / 10).max(WINDOW_SAMPLES_MIN).min(count / 2);
    (
        median(&samples[..window]),
        median(&samples[count - window..]),
    )
}

fn median(samples: &[u64]) -> u64 {
    let mut sorted = samples.to_vec();
    sorted.sort_unstable();
    sorted.get(sorted.len() / 2).copied().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::first_and_last_medians;

    #[test]
    fn steady_growth_is_reported() {
        for (count, growth) in [(4, 2), (30, 20), (60, 50), (600, 540)] {
            let samples: Vec<u64> = (0..count).collect();
            let (first, last) = first_and_last_medians(&samples);
            assert_eq!(last - first, growth, "{count} samples");
        }
    }

    #[test]
    fn short_bursts_are_ignored() {
        let mut samples = [60; 30];
        samples[..4].fill(46);
        samples[26..].fill(73);
        assert_eq!(first_and_last_medians(&samples), (60, 60));
    }

    #[test]
    fn too_few_samples_give_no_baseline() {
        assert_eq!(first_and_last_medians(&[]), (0, 0));
        assert_eq!(first_and_last_medians(&[60]), (0, 0));
    }
}
