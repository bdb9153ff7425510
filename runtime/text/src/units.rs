//! Quantities with their units: durations, sizes, bit rates and shares.
//!
//! Each error is a lowercase fragment that says what is wrong with the text.

use std::time::Duration;

use crate::copied::is_blank;

/// Reads a duration, such as `250ms`, `1.5s`, `2min` or `1h30m`, of at most 2⁶⁴ ns (584 years).
///
/// # Errors
/// What is wrong with the text.
pub fn duration(text: &str) -> Result<Duration, String> {
    DURATION.read(text).map(Duration::from_nanos)
}

/// Reads a duration of at most `max`, which can be above the limit of [`duration`].
///
/// # Errors
/// What is wrong with the text.
pub fn duration_at_most(text: &str, max: Duration) -> Result<Duration, String> {
    let nanos = DURATION.sum(text)?;
    if nanos > max.as_nanos() {
        return Err(format!("the most is {}", written(max)));
    }
    Ok(Duration::from_nanos_u128(nanos))
}

/// Reads a size in bytes, such as `64B`, `64KB` (64,000) or `1MiB` (1,048,576).
///
/// # Errors
/// What is wrong with the text.
pub fn size(text: &str) -> Result<u64, String> {
    SIZE.read(text)
}

/// Reads a percentage of at least 0, such as `8%`, as a share of one.
///
/// # Errors
/// What is wrong with the text.
pub fn percentage(text: &str) -> Result<f64, String> {
    let number = text.trim_end_matches(is_blank).strip_suffix('%').ok_or("the `%` is missing")?;
    Ok(not_negative(number)? / 100.0)
}

/// Reads a share from 0 to 1, written as `5%` or as `0.05`.
///
/// # Errors
/// What is wrong with the text.
pub fn share(text: &str) -> Result<f64, String> {
    let share = if text.contains('%') { percentage(text)? } else { not_negative(text)? };
    if share > 1.0 {
        return Err("a share is at most 100%, which is 1; five percent is `5%` or 0.05".to_owned());
    }
    Ok(share)
}

/// A duration as a file writes it, cut to whole microseconds.
#[must_use]
pub fn written(duration: Duration) -> String {
    let micros = duration.as_micros();
    match micros {
        0 => "0s".to_owned(),
        _ if micros.is_multiple_of(1_000_000) => format!("{}s", micros / 1_000_000),
        _ if micros.is_multiple_of(1_000) => format!("{}ms", micros / 1_000),
        _ => format!("{micros}us"),
    }
}

/// A kind of quantity.
#[derive(Debug)]
pub struct Quantity {
    /// What messages call it.
    pub name: &'static str,
    /// A value, as a file writes it.
    pub example: &'static str,
    units: &'static [Unit],
    /// Whether a value can have several parts, from large to small, as in `1h30m`.
    has_parts: bool,
}

#[derive(Debug)]
struct Unit {
    /// Messages show the first.
    names: &'static [&'static str],
    /// Its size in the smallest unit.
    factor: u128,
}

impl Quantity {
    /// The quantity in its smallest unit, exactly: no float is involved.
    ///
    /// # Errors
    /// What is wrong with the text.
    pub fn read(&self, text: &str) -> Result<u64, String> {
        u64::try_from(self.sum(text)?).map_err(|_| "it is too large".to_owned())
    }

    /// Every name of every unit.
    pub fn unit_names(&self) -> impl Iterator<Item = &'static str> {
        self.units.iter().flat_map(|unit| unit.names).copied()
    }

    /// A regular expression for the values, for JSON Schema. It has no anchors.
    #[must_use]
    pub fn pattern(&self) -> String {
        let part = format!("[0-9][0-9_.]* *({})", self.unit_names().collect::<Vec<_>>().join("|"));
        if self.has_parts { format!("({part} *)+") } else { part }
    }

    fn sum(&self, text: &str) -> Result<u128, String> {
        let is_of_number = |char: char| char.is_ascii_digit() || matches!(char, '.' | '_' | ',');
        let mut rest = text.trim_matches(is_blank);
        let mut sum = 0;
        let mut last_factor = u128::MAX;

        loop {
            let (number, after) = rest.split_at(rest.find(|char| !is_of_number(char)).unwrap_or(rest.len()));
            if number.is_empty() {
                return Err("it does not begin with a number".to_owned());
            }

            let next_part = after.find(|char: char| self.has_parts && char.is_ascii_digit());
            let (name, after) = after.split_at(next_part.unwrap_or(after.len()));
            let factor = self.factor(name.trim_matches(is_blank))?;
            if factor >= last_factor {
                return Err("its parts do not go from large to small, as in 1h30m".to_owned());
            }

            sum += exact_product(number, factor)?;
            if after.is_empty() {
                return Ok(sum);
            }
            rest = after;
            last_factor = factor;
        }
    }

    fn factor(&self, name: &str) -> Result<u128, String> {
        if let Some(unit) = self.units.iter().find(|unit| unit.names.contains(&name)) {
            return Ok(unit.factor);
        }

        // The case is not guessed: `Mb` is a megabit, and `M` can be a month.
        if let Some(meant) = self.unit_names().find(|known| known.eq_ignore_ascii_case(name)) {
            return Err(format!("`{name}` is not a unit; did you mean `{meant}`?"));
        }

        let names: Vec<_> = self.units.iter().map(|unit| unit.names[0]).collect();
        let (last, names) = names.split_last().expect("a quantity has units");
        let problem =
            if name.is_empty() { "the unit is missing" } else { &format!("`{name}` is not a unit") };
        Err(format!("{problem}: {} or {last}", names.join(", ")))
    }
}

/// A decimal number times a factor, if that is a whole number.
fn exact_product(number: &str, factor: u128) -> Result<u128, String> {
    if number.contains(',') {
        return Err(format!("`{number}` has a comma; write 1.5 for a fraction and 1_500 for thousands"));
    }

    let wrong = || format!("`{number}` is not a number");
    let digits = number.replace('_', "");
    let (whole, fraction) = digits.split_once('.').unwrap_or((&digits, "0"));
    if fraction.is_empty() || fraction.len() > FRACTION_DIGITS_MAX {
        return Err(wrong());
    }

    let whole: u64 = whole.parse().map_err(|_| wrong())?;
    let scale = 10_u128.pow(fraction.len() as u32);
    let fraction = u128::from(fraction.parse::<u64>().map_err(|_| wrong())?) * factor;
    if !fraction.is_multiple_of(scale) {
        return Err(format!("`{number}` is finer than the smallest unit"));
    }
    Ok(u128::from(whole) * factor + fraction / scale)
}

fn not_negative(number: &str) -> Result<f64, String> {
    let number = number.trim_matches(is_blank);
    let value = number.parse().ok().filter(|value: &f64| value.is_finite() && *value >= 0.0);
    value.ok_or_else(|| format!("`{number}` is not a number of at least 0"))
}

/// Durations, in nanoseconds.
pub const DURATION: Quantity = Quantity {
    name: "duration",
    example: "250ms",
    units: &[
        Unit { names: &["ns"], factor: 1 },
        // The micro sign and the Greek letter look alike.
        Unit { names: &["us", "µs", "\u{3bc}s"], factor: 1_000 },
        Unit { names: &["ms"], factor: 1_000_000 },
        Unit { names: &["s", "sec", "secs", "second", "seconds"], factor: SECOND },
        Unit { names: &["m", "min", "mins", "minute", "minutes"], factor: 60 * SECOND },
        Unit { names: &["h", "hr", "hrs", "hour", "hours"], factor: 3_600 * SECOND },
        Unit { names: &["d", "day", "days"], factor: 86_400 * SECOND },
    ],
    has_parts: true,
};

/// Sizes, in bytes.
pub const SIZE: Quantity = Quantity {
    name: "size",
    example: "64B",
    units: &[
        Unit { names: &["B", "byte", "bytes"], factor: 1 },
        Unit { names: &["kB", "KB"], factor: 1_000 },
        Unit { names: &["MB"], factor: 1_000_000 },
        Unit { names: &["GB"], factor: 1_000_000_000 },
        Unit { names: &["KiB"], factor: 1 << 10 },
        Unit { names: &["MiB"], factor: 1 << 20 },
        Unit { names: &["GiB"], factor: 1 << 30 },
    ],
    has_parts: false,
};

/// Bit rates, in bits a second.
pub const BIT_RATE: Quantity = Quantity {
    name: "bit rate",
    example: "50Mbit",
    units: &[
        Unit { names: &["bit", "bit/s", "bps"], factor: 1 },
        Unit { names: &["kbit", "Kbit", "kbit/s", "kbps", "Kbps"], factor: 1_000 },
        Unit { names: &["Mbit", "Mbit/s", "Mbps"], factor: 1_000_000 },
        Unit { names: &["Gbit", "Gbit/s", "Gbps"], factor: 1_000_000_000 },
    ],
    has_parts: false,
};

const SECOND: u128 = 1_000_000_000;
/// So many digits fit into 64 bits.
const FRACTION_DIGITS_MAX: usize = 18;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantities_are_exact() {
        assert_eq!(duration("250ms"), Ok(Duration::from_millis(250)));
        assert_eq!(duration("1.5s"), Ok(Duration::from_millis(1500)));
        assert_eq!(duration("0.1s"), Ok(Duration::from_millis(100)));
        assert_eq!(duration("2 m"), Ok(Duration::from_secs(120)));
        assert_eq!(size("64B"), Ok(64));
        assert_eq!(size("1MiB"), Ok(1 << 20));
        assert_eq!(size("1_500kB"), Ok(1_500_000));
        assert_eq!(BIT_RATE.read("50Mbit"), Ok(50_000_000));
        assert_eq!(percentage("8%"), Ok(0.08));
    }

    #[test]
    fn ordinary_spellings_are_read() {
        let seconds =
            [("1h30m", 5_400), ("1h 30min 5s", 5_405), ("2min", 120), ("5 sec", 5), ("30d", 2_592_000)];
        for (text, seconds) in seconds {
            assert_eq!(duration(text), Ok(Duration::from_secs(seconds)), "{text}");
        }
        assert_eq!(duration("5\u{3bc}s"), duration("5\u{b5}s"));
        assert_eq!(duration("5\u{a0}s"), duration("5s"));
        assert_eq!(size("64KB"), Ok(64_000));
        assert_eq!(BIT_RATE.read("50 Mbps"), BIT_RATE.read("50Mbit/s"));
        assert_eq!([share("5%"), share("5 %"), share("0.05")], [Ok(0.05), Ok(0.05), Ok(0.05)]);
    }

    #[test]
    fn what_is_no_quantity_is_refused_with_the_reason() {
        assert_eq!(duration("5"), Err("the unit is missing: ns, us, ms, s, m, h or d".into()));
        assert_eq!(duration("5 sek"), Err("`sek` is not a unit: ns, us, ms, s, m, h or d".into()));
        assert_eq!(duration("s"), Err("it does not begin with a number".into()));
        assert_eq!(duration("-1s"), Err("it does not begin with a number".into()));
        assert_eq!(duration("1.2.3s"), Err("`1.2.3` is not a number".into()));
        assert_eq!(size("1.5B"), Err("`1.5` is finer than the smallest unit".into()));
        assert!(duration("99999999999h").is_err());
        assert!(size("99999999999999999999GB").is_err());
        assert!(percentage("-1%").is_err() && percentage("x%").is_err() && percentage("5").is_err());
    }

    #[test]
    fn what_has_two_meanings_is_not_guessed() {
        assert_eq!(size("64mb"), Err("`mb` is not a unit; did you mean `MB`?".into()));
        assert!(duration("1,500s").expect_err("a comma").contains("1_500"));
        assert!(share("5").expect_err("above 1").contains("`5%`"));
        for wrong in ["1h30", "30m1h", "1m1m", "1 000s", "1M"] {
            assert!(duration(wrong).is_err(), "{wrong}");
        }
        assert!(size("1MB500kB").is_err());
    }

    #[test]
    fn a_caller_can_set_the_longest_duration() {
        let millennium = Duration::from_secs(365_000 * 86_400);
        assert_eq!(duration_at_most("365000d", millennium), Ok(millennium));
        assert_eq!(duration_at_most("4.1s", Duration::from_secs(4)), Err("the most is 4s".into()));
    }
}
