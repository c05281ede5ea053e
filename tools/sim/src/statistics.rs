//! Statistics of repeated runs: samples with confidence intervals.

/// 0.975 quantiles of Student's t for 1 to 10 degrees of freedom. [`student_t`] has a formula for
/// more.
const STUDENT_T: [f64; 10] =
    [12.70620, 4.30265, 3.18245, 2.77645, 2.57058, 2.44691, 2.36462, 2.30600, 2.26216, 2.22814];

/// Measurements of one quantity, one from each run.
///
/// They are sorted, so that no figure depends on their order. A figure is NaN if the sample is too
/// small for it or has a NaN; tables show NaN as missing. Infinity ("it never happened") is a valid
/// value for percentiles.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Sample {
    sorted: Vec<f64>,
}

impl Sample {
    /// Creates a sample of `values`, in any order. Cost: O(n log n).
    pub fn new(mut values: Vec<f64>) -> Self {
        values.sort_by(f64::total_cmp);
        Self { sorted: values }
    }

    /// Returns the measurements, ascending.
    pub fn values(&self) -> &[f64] {
        &self.sorted
    }

    /// Returns the number of measurements.
    pub fn len(&self) -> usize {
        self.sorted.len()
    }

    /// Returns true if there are no measurements.
    pub fn is_empty(&self) -> bool {
        self.sorted.is_empty()
    }

    /// Returns the arithmetic mean; NaN for an empty sample.
    pub fn mean(&self) -> f64 {
        mean(&self.sorted)
    }

    /// Returns the standard deviation of the population, estimated from the sample (divided by n -
    /// 1); NaN for fewer than two measurements.
    pub fn standard_deviation(&self) -> f64 {
        if self.len() < 2 {
            return f64::NAN;
        }
        if self.sorted.first() == self.sorted.last() {
            return 0.0; // Exact, where the formula has rounding errors.
        }
        let mean = self.mean();
        let squares: f64 = self.sorted.iter().map(|value| (value - mean).powi(2)).sum();
        (squares / (self.len() - 1) as f64).sqrt()
    }

    /// Returns half the width of the 95 % confidence interval of the mean, by Student's t with n -
    /// 1 degrees of freedom; NaN for fewer than two measurements.
    ///
    /// The formula assumes that means of samples of this size are normally distributed. For few and
    /// very skewed measurements the interval is too narrow.
    pub fn half_width(&self) -> f64 {
        if self.len() < 2 {
            return f64::NAN;
        }
        student_t(self.len() - 1) * self.standard_deviation() / (self.len() as f64).sqrt()
    }

    /// Returns the 95 % confidence interval of the mean, `(low, high)`. See
    /// [`half_width`](Self::half_width).
    pub fn confidence_interval(&self) -> (f64, f64) {
        (self.mean() - self.half_width(), self.mean() + self.half_width())
    }

    /// Returns the `percent`-th percentile (0 to 100, else clamped), interpolated linearly between
    /// the closest ranks: the value at rank `percent / 100 * (n - 1)`, counted from 0. (R calls it
    /// type 7; NumPy and spreadsheets do the same.) NaN for an empty sample.
    pub fn percentile(&self, percent: f64) -> f64 {
        if self.is_empty() || percent.is_nan() || self.has_nan() {
            return f64::NAN;
        }
        let rank = percent.clamp(0.0, 100.0) / 100.0 * (self.len() - 1) as f64;
        let (below, above) =
            (self.sorted[rank.floor() as usize], self.sorted[rank.ceil() as usize]);
        // Also needed for correctness: an interpolation between two infinities is NaN.
        if below == above { below } else { below + (above - below) * rank.fract() }
    }

    /// Returns the median, the 50th percentile.
    pub fn median(&self) -> f64 {
        self.percentile(50.0)
    }

    /// Returns the smallest measurement; NaN for an empty sample.
    pub fn min(&self) -> f64 {
        self.percentile(0.0)
    }

    /// Returns the largest measurement; NaN for an empty sample.
    pub fn max(&self) -> f64 {
        self.percentile(100.0)
    }

    /// Looks at both ends, because NaN sorts to either of them by its sign.
    fn has_nan(&self) -> bool {
        [self.sorted.first(), self.sorted.last()].into_iter().flatten().any(|value| value.is_nan())
    }
}

impl FromIterator<f64> for Sample {
    fn from_iter<I: IntoIterator<Item = f64>>(values: I) -> Self {
        Self::new(values.into_iter().collect())
    }
}

fn mean(values: &[f64]) -> f64 {
    values.iter().sum::<f64>() / values.len() as f64
}

/// Returns the 0.975 quantile of Student's t: a table up to 10 degrees of `freedom`, and above four
/// terms of the Cornish-Fisher expansion about the normal quantile (Abramowitz and Stegun 26.7.5),
/// which is then right to 1e-5.
fn student_t(freedom: usize) -> f64 {
    const Z: f64 = 1.959_963_985;
    if let Some(quantile) = freedom.checked_sub(1).and_then(|index| STUDENT_T.get(index)) {
        return *quantile;
    }
    let v = freedom as f64;
    let terms = [
        Z,
        (Z.powi(3) + Z) / 4.0,
        (5.0 * Z.powi(5) + 16.0 * Z.powi(3) + 3.0 * Z) / 96.0,
        (3.0 * Z.powi(7) + 19.0 * Z.powi(5) + 17.0 * Z.powi(3) - 15.0 * Z) / 384.0,
        (79.0 * Z.powi(9) + 776.0 * Z.powi(7) + 1482.0 * Z.powi(5)
            - 1920.0 * Z.powi(3)
            - 945.0 * Z)
            / 92_160.0,
    ];
    terms.iter().rev().fold(0.0, |sum, term| sum / v + term)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn close(actual: f64, expected: f64) {
        assert!((actual - expected).abs() < 1e-5, "{actual} is not {expected}");
    }

    fn sample(values: &[f64]) -> Sample {
        values.iter().copied().collect()
    }

    #[test]
    fn students_t_matches_published_tables() {
        let published = [(1, 12.70620), (5, 2.57058), (10, 2.22814), (11, 2.20099)];
        for (freedom, t) in
            published.into_iter().chain([(30, 2.04227), (60, 2.00030), (100, 1.98397)])
        {
            close(student_t(freedom), t);
        }
    }

    #[test]
    fn sample_figures_match_a_textbook_example() {
        let sample = sample(&[9.0, 2.0, 4.0, 5.0, 4.0, 5.0, 7.0, 4.0]);
        assert_eq!(sample.len(), 8);
        close(sample.mean(), 5.0);
        close(sample.standard_deviation(), (32.0_f64 / 7.0).sqrt());
        // 2.364624 * 2.138090 / sqrt(8)
        close(sample.half_width(), 1.787488);
        let (low, high) = sample.confidence_interval();
        close(low, 3.212512);
        close(high, 6.787488);
        assert_eq!((sample.min(), sample.median(), sample.max()), (2.0, 4.5, 9.0));
    }

    #[test]
    fn equal_measurements_have_no_deviation() {
        assert_eq!(sample(&[0.004; 10]).half_width(), 0.0);
    }

    #[test]
    fn percentiles_interpolate_between_the_closest_ranks() {
        let sample = sample(&[40.0, 10.0, 30.0, 20.0]);
        assert_eq!(sample.values(), [10.0, 20.0, 30.0, 40.0]);
        close(sample.percentile(25.0), 17.5);
        close(sample.percentile(90.0), 37.0);
        close(sample.percentile(-1.0), 10.0);
        close(sample.percentile(101.0), 40.0);
    }

    #[test]
    fn infinite_values_count_in_percentiles() {
        let sample = sample(&[f64::INFINITY, 1.0, 2.0, f64::INFINITY]);
        assert_eq!(sample.percentile(100.0 / 3.0), 2.0);
        assert_eq!(sample.median(), f64::INFINITY);
        assert_eq!(sample.percentile(90.0), f64::INFINITY);
    }

    #[test]
    fn small_samples_have_no_figures() {
        let empty = Sample::default();
        assert!(empty.is_empty());
        assert!(empty.mean().is_nan() && empty.median().is_nan() && empty.max().is_nan());
        let one = sample(&[3.0]);
        assert_eq!((one.mean(), one.median()), (3.0, 3.0));
        assert!(one.standard_deviation().is_nan() && one.half_width().is_nan());
    }

    #[test]
    fn sample_with_nan_has_no_figures() {
        let sample = sample(&[1.0, f64::NAN, 2.0]);
        assert!(sample.mean().is_nan() && sample.median().is_nan() && sample.min().is_nan());
    }
}
