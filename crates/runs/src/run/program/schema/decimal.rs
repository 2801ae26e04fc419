//! `multipleOf` in decimal arithmetic: 19.99 is a multiple of 0.01, although 19.99 / 0.01 is 1998.9999999999998.

use serde_json::Number;

/// Whether `number` is a decimal multiple of `divisor` even though their floating-point quotient is not an integer.
pub(super) fn is_missed_multiple(number: &Number, divisor: &Number) -> bool {
    let quotient = number.as_f64().zip(divisor.as_f64()).map(|(a, b)| a / b);
    quotient.is_some_and(|quotient| quotient.fract() != 0.0)
        && is_multiple(number, divisor) == Some(true)
}

fn is_multiple(number: &Number, divisor: &Number) -> Option<bool> {
    let ((digits, exponent), (divisor, divisor_exponent)) = (decimal(number)?, decimal(divisor)?);
    let mut remainder = digits.checked_rem(divisor)?;
    let shift = exponent.abs_diff(divisor_exponent);
    if exponent < divisor_exponent {
        let scaled = 10_u128.checked_pow(shift)?.checked_mul(divisor)?;
        return Some(digits.is_multiple_of(scaled));
    }
    // Powers of ten only add factors 2 and 5, and a divisor has fewer than 64 of each.
    for _ in 0..shift.min(64) {
        remainder = remainder * 10 % divisor;
    }
    Some(remainder == 0)
}

/// The magnitude as digits × 10^exponent, in the shortest form that reads back as the same number.
fn decimal(number: &Number) -> Option<(u128, i32)> {
    if let Some(integer) = number.as_i128() {
        return Some((integer.unsigned_abs(), 0));
    }
    let text = format!("{:e}", number.as_f64()?.abs());
    let (mantissa, exponent) = text.split_once('e')?;
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let exponent = exponent.parse::<i32>().ok()? - fraction.len() as i32;
    Some((format!("{whole}{fraction}").parse().ok()?, exponent))
}
